#!/usr/bin/env bash
# etcd-tag.sh            prints the tag of the drop-in image, such as 3.7.3-quorate.0.4.0.
# etcd-tag.sh PROGRAM    checks that the image can carry this etcd, and prints that image's tag, such as 3.6.5-etcd.quorate.0.4.0.
# etcd-tag.sh --after TAG    prints the tag of the drop-in image, with TAG's etcd version if that is higher, so that it replaces TAG.
#
# kubeadm reads the tag as etcd's version. It chooses etcd's flags by that version, and skips an upgrade to a lower tag.
# The order is 3.7.3-0 < 3.7.3-etcd.quorate.X < 3.7.3-quorate.X, and both forms rise with Quorate's version.
set -euo pipefail
die() { echo "etcd-tag.sh: $*" >&2; exit 1; }
# Prints the ELF header's e_machine field.
machine() { od -An -j18 -N2 -tx1 "$1"; }

floor=
if [ "${1:-}" = --after ]; then
  [[ ${2:-} =~ ^(3\.[0-9]+\.[0-9]+)-(etcd\.)?quorate\. ]] || die "--after needs the tag of a Quorate image, such as 3.6.5-etcd.quorate.0.4.0"
  floor=${BASH_REMATCH[1]} carried=
elif [ $# -gt 0 ]; then
  program=$(realpath -m -- "$1")
  [[ -f $program && -x $program ]] || die "$1 is not an executable file"
  cmp -sn4 "$program" "$BASH" || die "$1 is not a Linux binary; use the program from etcd's image"
  [ "$(machine "$program")" = "$(machine "$BASH")" ] || die "$1 is not built for $(uname -m); build the image on the cluster's architecture"
  [[ $(ldd "$program" 2>&1) != *'=>'* ]] || die "$1 is dynamically linked; use the static program from etcd's image or release archive"
  [[ $(timeout 30 "$program" --version 2>&1 </dev/null) =~ etcd\ Version:\ (3\.[5-7]\.[0-9]+) ]] ||
    die "$1 is not etcd 3.5 to 3.7, according to its --version"
  carried=${BASH_REMATCH[1]}-etcd.
else
  carried=
fi
cd "$(dirname "$0")/.."
etcd=$(sed -n 's/^pub const ETCD_VERSION: &str = "\(.*\)";$/\1/p' server/src/config/help.rs)
quorate=$(sed -n '/^\[workspace.package\]/,/^$/s/^version = "\(.*\)"$/\1/p' Cargo.toml)
etcd=$(printf '%s\n' "${etcd:?}" "$floor" | sort -V | tail -n 1)
echo "${carried:-$etcd-}quorate.${quorate:?}"

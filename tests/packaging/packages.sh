#!/usr/bin/env bash
# packages.sh BIN [ARCH]     makes packages of the programs in BIN and installs each on a bare Debian, where a member then serves.
#
# ARCH is what the programs are for: this machine's own, or arm64, which is emulated then. The image's files are tried, too.
# The rpm goes to a Debian, which has the same libraries; what it requires by name is not looked at there. Needs root.
# Prints a line per check and "N passed, N failed".
set -uo pipefail
cd "$(dirname "$0")/../.."
. tests/harness/lib.sh
bin=$(realpath "${1:?usage: packages.sh BIN [ARCH]}")
own=$(dpkg --print-architecture) arch=${2:-$(dpkg --print-architecture)}
scripts/setup.sh debootstrap help2man rpm jq || exit 1
work=$(mktemp -d /var/tmp/quorate-packages.XXXXXX)
. tests/kubernetes/check.sh
# A namespace of their own, so that members of other roots and of this machine do not meet; its end is theirs.
inside() { unshare --net --pid --mount --fork --kill-child --mount-proc="$1/proc" sh -c 'ip link set lo up; exec chroot "$@"' sh "$@"; }
emulator=
trap 'rm -rf "$work"; [ -z "$emulator" ] || echo -1 >"$emulator"' EXIT
if [ "$arch" != "$own" ]; then
  [ "$arch" = arm64 ] || { echo "packages.sh: $arch cannot be emulated here, only arm64" >&2; exit 2; }
  scripts/setup.sh qemu-user-static g++-aarch64-linux-gnu || exit 1
  formats=/proc/sys/fs/binfmt_misc
  [ -e $formats/register ] || mount -t binfmt_misc none $formats || exit 1
  # Until the end of this script the kernel starts programs of that architecture in the emulator.
  if [ ! -e $formats/qemu-aarch64 ]; then cat /usr/lib/binfmt.d/qemu-aarch64.conf >$formats/register && emulator=$formats/qemu-aarch64 || exit 1; fi
fi

build_root() { debootstrap --arch="$arch" --variant=minbase --include=libstdc++6,systemd,iproute2 bookworm "$1/root" >&2; }
bare=$(once "bare-debian-$arch" "$(key_of <(declare -f build_root))" build_root)/root
fresh() { mkdir "$work/$1" && cp -a "$bare/." "$work/$1" && cp "$out"/quorate* "$work/$1/tmp/"; }

out=$work/out
check "packages are made" scripts/packages.sh "$bin" "$out" "$arch"
check "their checksums are right" sh -c "cd '$out' && sha256sum --check SHA256SUMS"
check "the list of parts is CycloneDX with RocksDB in it" jq -e '.bomFormat == "CycloneDX" and any(.components[]; .name == "librocksdb-sys")' "$out/sbom.json"
service='setpriv --reuid quorate --regid quorate --init-groups /usr/bin/quorate --config-file /etc/quorate/quorate.yaml'
serves='set -e
  '$service' >/tmp/log 2>&1 &
  for i in $(seq 60); do quoratectl put greeting hello >/dev/null 2>&1 && break; sleep 1; done
  test "$(quoratectl get greeting --print-value-only)" = hello || { cat /tmp/log; exit 1; }
  kill $!; wait $! || test $? = 143'
for kind in deb rpm; do
  fresh $kind
  case $kind in
  deb) check "the deb installs" inside "$work/deb" sh -c 'dpkg -i /tmp/quorate_*.deb' ;;
  rpm) check "the rpm installs" rpm --root "$work/rpm" --install --nodeps --ignorearch --dbpath /var/lib/rpm "$work"/rpm/tmp/quorate*.rpm ;;
  esac
  install -d -o "$(awk -F: '$1 == "quorate" { print $3 }' "$work/$kind/etc/passwd")" -m 700 "$work/$kind/var/lib/quorate"
  check "after the $kind a member serves as the user quorate, by the settings that came along" inside "$work/$kind" sh -c "$serves"
  check "the $kind has the backup commands" inside "$work/$kind" sh -c 'quorate backups --help && quorate-operator backups --help'
  check "the $kind has the kubectl plugin" inside "$work/$kind" kubectl-quorate --help
  check "the $kind's unit is one that systemd takes" inside "$work/$kind" systemd-analyze verify --man=no /usr/lib/systemd/system/quorate.service
done
check "the deb's member serves a kube-apiserver" env LAB_SERVER="$work/deb/usr/bin/quorate" \
  LAB_STORE="exec unshare --mount-proc=$work/deb/proc chroot $work/deb $service" tests/kubernetes/apiserver.sh
check "removing the deb leaves data and settings" inside "$work/deb" sh -c 'dpkg -r quorate && test -e /etc/quorate/quorate.yaml && test -d /var/lib/quorate/member'
fresh tar
cp "$out"/etcd-v*.tar.gz "$work/tar/tmp/"
check "the archive in etcd's layout has its programs" inside "$work/tar" sh -c 'cd /tmp && tar -xzf etcd-v*.tar.gz && cd etcd-v3.7.3-linux-*/ &&
  ./etcd --version | grep 3.7.3 && ./etcdctl version | grep ^etcdctl && ./etcdutl version | grep ^etcdutl && ./quorate-operator --help'
check "the tar's programs run where they lie" inside "$work/tar" sh -c 'cd /tmp && tar -xzf quorate-*.tar.gz && quorate-*/quorate --version && quorate-*/quoratectl version && quorate-*/quorate-operator --help && quorate-*/kubectl-quorate --help'

# The image's files, read-only, under the user that it names. No runtime lays anything over them here.
image_serves() {
  unshare --net --pid --mount --fork --kill-child bash -ec '
    ip link set lo up
    mount --bind "$1" "$1"; mount -o remount,bind,ro "$1"; mount -t tmpfs -o mode=1777 tmpfs "$1/tmp"
    inside() { chroot --userspec=65532:65532 "$1" "${@:2}"; }
    inside "$1" /usr/bin/quorate --name one --data-dir /tmp/data & server=$!
    for i in $(seq 60); do inside "$1" /usr/bin/quoratectl put greeting hello --command-timeout 2s && break; kill -0 $server; sleep 1; done
    test "$(inside "$1" /usr/bin/etcdctl get greeting --print-value-only)" = hello' sh "$1"
}
check "the image's files are gathered" scripts/cross.sh "$arch" scripts/dist.sh "$bin" "$work/image"
check "a member serves from them, read-only and not as root" image_serves "$work/image"
echo "$passed passed, $failed failed"
[ "$failed" = 0 ]

#!/usr/bin/env bash
# packages.sh BIN OUT [ARCH]     makes installable packages of the programs in BIN, built for ARCH, and puts them into OUT.
#
# Out: a deb, an rpm, a tar and a tar in the layout of etcd's releases for ARCH (amd64 or arm64; default: this machine's), the charts where helm is there, sbom.json (CycloneDX) and SHA256SUMS.
# Fails if the programs need newer libraries than the oldest supported system has.
set -euo pipefail
[ $# = 2 ] || [ $# = 3 ] || { echo "usage: packages.sh BIN OUT [ARCH]" >&2; exit 2; }
cd "$(dirname "$0")/.."
bin=$(realpath "$1") out=$(realpath -m "$2")
programs=(quorate quoratectl kubectl-quorate quorate-operator)
for program in "${programs[@]}"; do [ -x "$bin/$program" ] || { echo "packages.sh: $bin/$program is missing: build it first" >&2; exit 1; }; done
scripts/check-symbols.sh "${programs[@]/#/$bin/}"
version=$(sed -n '/^\[workspace.package\]/,/^$/s/^version = "\(.*\)"$/\1/p' Cargo.toml)
deb_arch=${3:-$(dpkg --print-architecture)}
case $deb_arch in amd64) rpm_arch=x86_64 ;; arm64) rpm_arch=aarch64 ;; *) rpm_arch=$(uname -m) ;; esac
cross= run=()
if [ "$deb_arch" != "$(dpkg --print-architecture)" ]; then
  cross=$rpm_arch-linux-gnu-
  # The programs write their own manual pages and completions.
  run=("qemu-$rpm_arch-static" -L "/usr/$rpm_arch-linux-gnu")
fi
summary="Replicated key-value store that implements the etcd v3 API"
description="The server quorate, the command line quoratectl, the kubectl plugin kubectl-quorate and quorate-operator."
work=$(mktemp -d); trap 'rm -rf "$work"' EXIT
root=$work/root
mkdir -p "$out"
rm -f "$out"/quorate*"$deb_arch"* "$out"/etcd-v*-quorate.*"$deb_arch".tar.gz "$out"/quorate*"$rpm_arch"* "$out"/quorate-{cluster,operator}-*.tgz "$out/sbom.json" "$out/SHA256SUMS"

# What is installed, the same in deb and rpm.
for program in "${programs[@]}"; do
  install -D -m 755 "$bin/$program" "$root/usr/bin/$program"
  "${cross}strip" --strip-debug "$root/usr/bin/$program"
  mkdir -p "$root/usr/share/man/man1"
  printf '#!/bin/sh\nexec %s "$@"\n' "${run[*]} $bin/$program" >"$work/$program"; chmod +x "$work/$program"
  help2man --no-info --no-discard-stderr --version-string="$version" --name="$summary" "$work/$program" | gzip -9n >"$root/usr/share/man/man1/$program.1.gz"
done
install -D -m 644 packaging/quorate.service "$root/usr/lib/systemd/system/quorate.service"
install -D -m 644 packaging/sysusers.conf "$root/usr/lib/sysusers.d/quorate.conf"
install -D -m 640 packaging/quorate.yaml "$root/etc/quorate/quorate.yaml"
install -D -m 644 LICENSE "$root/usr/share/doc/quorate/copyright"
for program in quoratectl 'kubectl-quorate'; do
  mkdir -p "$root"/usr/share/{bash-completion/completions,zsh/vendor-completions,fish/vendor_completions.d}
  "$work/$program" completion bash >"$root/usr/share/bash-completion/completions/$program"
  "$work/$program" completion zsh >"$root/usr/share/zsh/vendor-completions/_$program"
  "$work/$program" completion fish >"$root/usr/share/fish/vendor_completions.d/$program.fish"
done

# The newest symbols that the programs ask the C libraries for.
needs() { objdump -T "$root"/usr/bin/* | grep -oE "$1_[0-9.]+" | sort -uV | tail -n 1 | cut -d_ -f2; }
glibc=$(needs GLIBC)

debian=$work/deb
cp -a "$root" "$debian"
mkdir "$debian/DEBIAN"
install -m 755 packaging/postinst "$debian/DEBIAN/postinst"
echo /etc/quorate/quorate.yaml >"$debian/DEBIAN/conffiles"
cat >"$debian/DEBIAN/control" <<TEXT
Package: quorate
Version: $version
Architecture: $deb_arch
Maintainer: The Quorate project <quorate@localhost>
Section: database
Priority: optional
Depends: libc6 (>= $glibc), libstdc++6 (>= 11), libgcc-s1, passwd
Installed-Size: $(du -sk "$root" | cut -f1)
Description: $summary
 $description
TEXT
dpkg-deb --root-owner-group -Zgzip --build "$debian" "$out/quorate_${version}_$deb_arch.deb" >/dev/null

mkdir -p "$work/rpm"
cat >"$work/quorate.spec" <<TEXT
Name: quorate
Version: $version
Release: 1
Summary: $summary
License: Apache-2.0
Requires: glibc >= $glibc, libstdc++ >= 11, shadow-utils
AutoReqProv: no
%description
$description
%install
cp -a $root/. %{buildroot}
%post
$(tail -n +3 packaging/postinst)
%files
%config(noreplace) /etc/quorate/quorate.yaml
$(cd "$root" && find usr -type f -printf '/%p\n')
TEXT
rpmbuild --quiet -bb --define '_binary_payload w6.gzdio' --define "_topdir $work/rpm" --define "_rpmdir $out" --define '_build_name_fmt %{NAME}-%{VERSION}.%{ARCH}.rpm' \
  --define '__os_install_post %{nil}' --target "$rpm_arch" "$work/quorate.spec"

name=quorate-$version-linux-$deb_arch
mkdir "$work/$name"
cp "$root"/usr/bin/* LICENSE README.md packaging/quorate.service packaging/quorate.yaml "$work/$name/"
tar -C "$work" --sort=name --owner=0 --group=0 --numeric-owner --mtime=@0 -czf "$out/$name.tar.gz" "$name"

# The layout of etcd's releases. kubespray derives the directory's name from the version that `etcd --version` prints.
tag=$(scripts/etcd-tag.sh)
name=etcd-v${tag%%-*}-linux-$deb_arch
mkdir "$work/$name"
cp "$root"/usr/bin/{quorate,quoratectl,quorate-operator} LICENSE "$work/$name/"
for link in quorate:etcd quorate:etcdutl quoratectl:etcdctl; do ln "$work/$name/${link%:*}" "$work/$name/${link#*:}"; done
tar -C "$work" --sort=name --owner=0 --group=0 --numeric-owner --mtime=@0 -czf "$out/etcd-v$tag-linux-$deb_arch.tar.gz" "$name"

if command -v helm >/dev/null; then for chart in charts/*/; do helm package "$chart" -d "$out" >/dev/null; done; fi

cargo metadata --format-version 1 --locked | jq --arg version "$version" '{
  bomFormat: "CycloneDX", specVersion: "1.5", version: 1,
  metadata: {component: {type: "application", name: "quorate", version: $version}},
  components: [.packages[] | select(.source) | {type: "library", name, version, purl: "pkg:cargo/\(.name)@\(.version)",
    licenses: [if .license then {expression: (.license | gsub("/"; " OR "))} else empty end]}]}' >"$out/sbom.json"
(cd "$out" && sha256sum -- * >SHA256SUMS.new && mv SHA256SUMS.new SHA256SUMS)
ls "$out"

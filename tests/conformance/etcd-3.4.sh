#!/usr/bin/env bash
# etcd-3.4.sh     unpacks Debian 12's etcd 3.4 once, without installing its service, and prints the program's path
set -euo pipefail
# shellcheck source=tests/harness/lib.sh
. "$(dirname "$0")/../harness/lib.sh"

unpack() {
  cd "$1"
  apt-get download -qq etcd-{server,client} || { flock "$(command -v apt-get)" apt-get update -qq && apt-get download -qq etcd-{server,client}; }
  for package in *.deb; do dpkg-deb -x "$package" .; done
  usr/bin/etcd --version | grep '^etcd Version: 3[.]4[.]' || die "this distribution's etcd is not 3.4"
}

dir=$(once etcd-old 3.4-with-etcdctl unpack)
echo "$dir/usr/bin/etcd"

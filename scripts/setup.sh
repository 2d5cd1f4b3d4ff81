#!/usr/bin/env bash
# setup.sh [PACKAGE...]     checks for the Rust toolchain, the build tools and these Debian packages.
#
# Installs what is missing with apt-get. If that is not possible, names what is missing and fails.
set -euo pipefail
cd "$(dirname "$0")/.."
want=$(sed -n 's/^channel = "\(.*\)"$/\1/p' rust-toolchain.toml)
if ! command -v cargo >/dev/null; then
  echo "setup: no Rust toolchain found: install Rust $want (rustup toolchain install $want)" >&2; exit 1
fi
have=$(rustc --version 2>/dev/null | cut -d' ' -f2 || true)
if [ -z "$have" ] || [ "$(printf '%s\n%s\n' "$want" "$have" | sort -V | head -n 1)" != "$want" ]; then
  echo "setup: Rust $want is needed, ${have:-none} was found: rustup toolchain install $want" >&2; exit 1
fi

has() { command -v "$1" >/dev/null; }
PATH=$PATH:/usr/sbin:/sbin
exists() { local pattern; for pattern; do compgen -G "$pattern" >/dev/null && return; done; return 1; }
# Returns whether the machine has what the Debian package $1 provides, however it was installed.
is_present() {
  case $1 in
    libclang-dev)
      exists {"${LIBCLANG_PATH:-/usr/lib}",/usr/{,local/}lib{,64},/usr/lib/llvm*{,/*}/lib{,64}}/libclang.so\* \
        "$(clang -print-resource-dir 2>/dev/null)/../../libclang.so*" ;;
    ca-certificates) exists "${SSL_CERT_FILE:-/etc/ssl/cert.pem}" '/etc/ssl/certs/*' '/etc/pki/tls/certs/*' ;;
    python3-venv) python3 -c 'import ensurepip, venv' 2>/dev/null ;;
    python3-pip) python3 -m pip --version >/dev/null 2>&1 ;;
    python3-grpcio) /usr/bin/python3 -c 'import grpc' 2>/dev/null ;;
    python3-*) /usr/bin/python3 -c "import ${1#python3-}" 2>/dev/null ;;
    util-linux) has flock && has unshare && has nsenter && has setpriv ;;
    iproute2) has ip ;;
    procps) has ps ;;
    nftables) has nft ;;
    e2fsprogs) has mkfs.ext4 ;;
    nginx-light) has nginx ;;
    docker.io) has dockerd ;;
    containernetworking-plugins) exists /usr/lib/cni/bridge ;;
    busybox-static) exists /bin/busybox && ! ldd /bin/busybox >/dev/null 2>&1 ;;
    *) has "$1" || [ "$(dpkg-query -W -f='${db:Status-Status}' "$1" 2>/dev/null)" = installed ] ;;
  esac
}

missing=()
for package in libclang-dev clang cmake make g++ ca-certificates "$@"; do is_present "$package" || missing+=("$package"); done
[ ${#missing[@]} -gt 0 ] || exit 0
fail() { echo "setup: missing: ${missing[*]}. Install these Debian packages, or your system's equivalents." >&2; exit 1; }
has apt-get || fail
sudo=()
[ "$(id -u)" = 0 ] || { has sudo && sudo=(sudo); } || fail

# Stages that run concurrently install one after the other.
exec 9<"$(command -v apt-get)"
flock 9
# The tests start their own servers, so a package must not start a service.
policy=/usr/sbin/policy-rc.d
if [ ! -e "$policy" ]; then
  printf '#!/bin/sh\nexit 101\n' | "${sudo[@]}" install -m 755 /dev/stdin "$policy" || fail
  trap '"${sudo[@]}" rm -f "$policy"' EXIT
fi
apt() { "${sudo[@]}" env DEBIAN_FRONTEND=noninteractive apt-get -qq "$@" >&2 9<&-; }
install_missing() { apt install -y --no-install-recommends "${missing[@]}"; }
# The package lists may be absent or outdated.
install_missing || { apt update && install_missing; } || fail

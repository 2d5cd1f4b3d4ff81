#!/usr/bin/env bash
# rocksdb-prebuilt.sh     downloads the RocksDB project's build for Java with Maven, once, and prints its directory.
#
# That library also has the C API, and saves a debug build several minutes. Shipped programs use scripts/rocksdb.sh instead.
# Fails if Maven is missing, or if there is no library for this machine or for the version in Cargo.lock.
set -euo pipefail
VERSION=11.8.1
SHA256=826c39c35f6a59b7ec9833dd0a813188f310506129ef5e19518611ddbc67ad2d
cd "$(dirname "$0")/.."
grep -q "^version = \".*+$VERSION\"\$" Cargo.lock || { echo "rocksdb-prebuilt.sh: Cargo.lock names another version than $VERSION" >&2; exit 1; }
case $(uname -sm) in
  'Linux x86_64') library=librocksdbjni-linux64.so ;;
  'Linux aarch64') library=librocksdbjni-linux-aarch64.so ;;
  *) exit 1 ;;
esac
# It is built for glibc.
getconf GNU_LIBC_VERSION >/dev/null 2>&1 || exit 1
cache=${QUORATE_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/quorate}
dir=$cache/rocksdb-prebuilt-$VERSION
mkdir -p "$cache"
exec 9>"$cache/rocksdb-prebuilt.lock"; flock 9
if [ ! -f "$dir/complete" ]; then
  command -v mvn >/dev/null || { echo "rocksdb-prebuilt.sh: Maven (mvn) is not installed, so RocksDB must be compiled" >&2; exit 1; }
  scripts/setup.sh unzip || exit 1
  work=$(realpath "$(mktemp -d "$cache/rocksdb-prebuilt.XXXXXX")"); trap 'rm -rf "$work"' EXIT
  echo "downloading RocksDB $VERSION once into $dir" >&2
  (cd "$work" && timeout 300 mvn --quiet --batch-mode org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy \
    -Dartifact=org.rocksdb:rocksdbjni:$VERSION:jar:linux64 -DoutputDirectory="$work" >&2 9>&-)
  jar=$work/rocksdbjni-$VERSION-linux64.jar
  echo "$SHA256  $jar" | sha256sum --check --quiet >&2
  mkdir -p "$dir"
  unzip -qo "$jar" "$library" -d "$dir"
  # Named by its place, it is found there when a program starts.
  echo "INPUT(\"$(realpath "$dir")/$library\")" >"$dir/librocksdb.so"
  touch "$dir/complete"
fi
echo "$dir"

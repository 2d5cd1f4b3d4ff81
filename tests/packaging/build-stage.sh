#!/usr/bin/env bash
# build-stage.sh     runs the Dockerfile's compile command with a stub of cargo. Nothing is compiled.
set -uo pipefail
repo=$(cd "$(dirname "$0")/../.." && pwd)
# shellcheck source=../kubernetes/check.sh
. "$repo/tests/kubernetes/check.sh"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$work"/{bin,src/scripts,src/target}
cd "$work/src" || exit 1
instruction=$(sed -z 's/\\\n//g' "$repo/Dockerfile" | sed -n 's/^RUN \(.*cargo build.*\)/\1/p')

# Like rustup, the stub installs components on its first call, and fails if another call is doing so.
cat >../bin/cargo <<'STUB'
#!/bin/sh
if [ ! -e ../installed ]; then
  mkdir ../installing || { echo "two cargo calls install the toolchain concurrently" >&2; exit 1; }
  sleep 2
  touch ../installed
fi
[ "$1" != build ] || find . -name '*.rs' -newer target/cached >../compiled
STUB
printf '#!/bin/sh\ncargo metadata && echo library\n' | tee scripts/jemalloc.sh >scripts/rocksdb.sh
echo '#!/bin/sh' >scripts/dist.sh
printf '#!/bin/sh\nprintenv PGO >../pgo\n' >scripts/pgo.sh
export PGO=yes BUILDPLATFORM=linux/amd64 TARGETPLATFORM=linux/amd64
cp "$repo/scripts/libraries.sh" scripts/
chmod +x ../bin/cargo scripts/*

compile() {
  rm -f ../compiled
  touch -d '2 days ago' main.rs
  touch -d '1 day ago' target/cached
  PATH=$work/bin:$PATH sh -c "$(sed -E 's/--mount=[^ ]+//g' <<<"$instruction")" && [ -e ../compiled ]
}
compiles_older_source() { touch ../installed && compile && grep -x ./main.rs ../compiled; }
trains_only_natively() { compile && grep -x yes ../pgo && TARGETPLATFORM=linux/arm64 compile && grep -x no ../pgo; }
cargo_caches_are_locked() {
  [ "$(grep -oE 'target=(/usr/local/cargo/registry|/src/target)[^ ]*' <<<"$instruction" | grep -c sharing=locked)" = 2 ]
}
base_image_has_toolchain() {
  grep -F "FROM rust:$(sed -n 's/^channel = "\(.*\)"$/\1/p' "$repo/rust-toolchain.toml")-" "$repo/Dockerfile"
}

check "the first cargo call runs alone" compile
check "a source file that is older than the cache is compiled" compiles_older_source
check "the server is trained, except under emulation" trains_only_natively
check "cargo's cache mounts are declared as locked" cargo_caches_are_locked
check "the base image has the version in rust-toolchain.toml" base_image_has_toolchain
verdict

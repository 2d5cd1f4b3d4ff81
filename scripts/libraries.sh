#!/usr/bin/env bash
# libraries.sh [--quick] COMMAND...     runs COMMAND where cargo finds the C and C++ libraries that are built once outside the clone.
#
# --quick: while RocksDB was not built here yet, one that is already built is fetched instead.
set -euo pipefail
scripts=$(dirname "$0")
quick=
if [ "${1:-}" = --quick ]; then quick=1; shift; fi
# On the first cargo call, rustup installs the components in rust-toolchain.toml. Concurrent
# installations fail, so that call must finish before the two builds start.
(cd "$scripts/.." && cargo --version >/dev/null)
# Both at once.
exec {jemalloc}< <("$scripts/jemalloc.sh")
if [ -n "$quick" ] && ! "$scripts/rocksdb.sh" --built >/dev/null && ROCKSDB_LIB_DIR=$("$scripts/rocksdb-prebuilt.sh"); then
  unset ROCKSDB_STATIC
else
  ROCKSDB_LIB_DIR=$("$scripts/rocksdb.sh")
  export ROCKSDB_STATIC=1
fi
read -r JEMALLOC_OVERRIDE <&"$jemalloc" || { echo "libraries.sh: jemalloc was not built" >&2; exit 1; }
exec {jemalloc}<&-
export ROCKSDB_LIB_DIR JEMALLOC_OVERRIDE
exec "$@"

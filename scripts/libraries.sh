#!/usr/bin/env bash
# libraries.sh COMMAND...     runs COMMAND where Cargo finds RocksDB and jemalloc as they are shipped: static, and built from source.
# libraries.sh --configure    writes .cargo/libraries.toml, from which every other Cargo command in this clone takes the two libraries.
#
# --configure prefers RocksDB's source build if the cache has it or ROCKSDB=source is set, and otherwise the published build.
set -euo pipefail
scripts=$(dirname "$0")
[[ ${1:-} = --configure || ${1:--} != -* ]] || { echo "usage: libraries.sh COMMAND... | --configure" >&2; exit 2; }
case ${ROCKSDB:-} in '' | source) ;; *) echo "libraries.sh: ROCKSDB must be 'source' or unset, not '$ROCKSDB'" >&2; exit 2 ;; esac
# On the first cargo call, rustup installs the components in rust-toolchain.toml. Concurrent
# installations fail, so that call must finish before the two builds start.
(cd "$scripts/.." && cargo --version >/dev/null)
# Both at once.
exec {jemalloc}< <("$scripts/jemalloc.sh")
if [ "$1" = --configure ] && [ -z "${ROCKSDB:-}" ] && ! "$scripts/rocksdb.sh" --built && ROCKSDB_LIB_DIR=$("$scripts/rocksdb-prebuilt.sh"); then
  ROCKSDB_STATIC=
else
  ROCKSDB_LIB_DIR=$("$scripts/rocksdb.sh")
  ROCKSDB_STATIC=1
fi
read -r JEMALLOC_OVERRIDE <&"$jemalloc" || { echo "libraries.sh: jemalloc was not built" >&2; exit 1; }
exec {jemalloc}<&-
if [ "$1" != --configure ]; then
  export ROCKSDB_LIB_DIR ROCKSDB_STATIC JEMALLOC_OVERRIDE
  exec "$@"
fi

# Prints the variable named $1 as a TOML entry.
entry() { printf '%s = "%s"\n' "$1" "$(sed 's/["\\]/\\&/g' <<<"${!1}")"; }
config=$scripts/../.cargo/libraries.toml
{
  echo "# Written by 'make setup'. Run it again if these files have been deleted."
  echo '[env]'
  entry ROCKSDB_LIB_DIR
  # server/build.rs reads ROCKSDB_PUBLISHED.
  if [ -n "$ROCKSDB_STATIC" ]; then entry ROCKSDB_STATIC; else echo 'ROCKSDB_PUBLISHED = "1"'; fi
  entry JEMALLOC_OVERRIDE
} >"$config.$$"
mv "$config.$$" "$config"

#!/usr/bin/env bash
# large.sh [OPTIONS]   measures one member of each server with 8 GiB of plain pods, and with 8 GiB of encrypted ones (root).
#
# Half of the store is history. OPTIONS go to `quorate-bench objects`. GIB changes the size; lib.sh has the other variables.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=bench/lib.sh
. bench/lib.sh
need_corpus
# Ciphertext is as incompressible as random bytes.
mkdir -p "$data/encrypted"
for pod in "$data"/corpus/*; do head -c "$(stat -c %s "$pod")" /dev/urandom >"$data/encrypted/${pod##*/}"; done
gib=${GIB:-8}
objects=$(((gib << 29) * 600 / $(cat "$data"/corpus/* | wc -c)))

# in_memory COMMAND...: runs the command with --data set to a new tmpfs. A host can evict one
# server's files from the page cache and keep the other's, which would decide the comparison.
in_memory() {
  mkdir -p "$data/memory"
  # shellcheck disable=SC2016
  unshare --mount sh -c 'mount -t tmpfs -o "size=$1" tmpfs "$0" && shift && exec "$@" --data "$0"' "$data/memory" "$((2 * gib + 2))G" "$@"
}

for values in plain:corpus encrypted:encrypted; do
  in_memory "$bin/quorate-bench" objects "$etcd/etcd" "$bin/quorate" --corpus "$data/${values#*:}" --suite large --objects "$objects" "$@" |
    tee "$data/large-${values%:*}.md"
  publish "large-${values%:*}"
done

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
objects=$(((${GIB:-8} << 29) * 600 / $(cat "$data"/corpus/* | wc -c)))

for values in plain:corpus encrypted:encrypted; do
  "$bin/quorate-bench" objects "$etcd/etcd" "$bin/quorate" --corpus "$data/${values#*:}" --data "$data" --suite large --objects "$objects" "$@" |
    tee "$data/large-${values%:*}.md"
  publish "large-${values%:*}"
done

#!/usr/bin/env bash
# run.sh [compare's options]     measures etcd and Quorate side by side with small values
#
# lib.sh has the variables.
# Examples: bench/run.sh --quick; bench/run.sh --only 'one member: put' --pairs 9
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=bench/lib.sh
. bench/lib.sh
# A build that replaces the programs during a run must not change what is measured.
programs=$data/programs
mkdir -p "$programs"
cp "$bin/quorate" "$bin/quorate-bench" "$programs/"
results=$data/results.jsonl
[ "${KEEP:-}" ] || rm -f "$results"
"$programs/quorate-bench" compare --etcd "$etcd/etcd" --quorate "$programs/quorate" --data "$data" --results "$results" "$@"
if command -v strace >/dev/null; then
  "$programs/quorate-bench" order "$programs/quorate" --data "$data" > "$data/order.txt" || { cat "$data/order.txt" >&2; exit 1; }
  head -n 1 "$data/order.txt"
fi
"$programs/quorate-bench" table --results "$results"

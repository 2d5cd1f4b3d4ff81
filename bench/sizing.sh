#!/usr/bin/env bash
# sizing.sh [OPTIONS]   measures what limits the rate of pod updates, and the load of simulated nodes alongside etcd (root).
#
# OPTIONS go to `quorate-bench sizing`. lib.sh has the variables.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=bench/lib.sh
. bench/lib.sh
need_corpus
on_own_volume "$bin/quorate-bench" sizing "$bin/quorate" --corpus "$data/corpus" "$@" | tee "$data/sizing.md"
publish sizing
"$bin/quorate-bench" kube "$etcd/etcd" "$bin/quorate" --data "$data" --nodes 1000,5000 --seconds 15 | tee "$data/kube.md"
{
  echo '| Server | Nodes | Writes per second | Lease update p99, ms | Page p50, ms | Cores used | Anonymous memory at the end, MiB | Rejected writes |'
  tail -n +2 "$data/kube.md" | cut -d '|' -f 1-3,5,7,8,10,12-
} >"$data/nodes.md"
publish nodes

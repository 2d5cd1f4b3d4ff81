#!/usr/bin/env bash
# shapes.sh [OPTIONS]   measures the CPU time of each type of request on one member with real pods, alongside etcd (root).
#
# OPTIONS go to `quorate-bench objects`. lib.sh has the variables.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=bench/lib.sh
. bench/lib.sh
need_corpus
"$bin/quorate-bench" objects "$etcd/etcd" "$bin/quorate" --corpus "$data/corpus" --data "$data" --suite shapes "$@" |
  grep -E '^\| Measure|^\|---|of CPU' | tee "$data/shapes.md"
publish shapes

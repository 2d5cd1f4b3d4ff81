#!/usr/bin/env bash
# headline.sh [OPTIONS]   measures three members with mutual TLS and real pods alongside etcd (root).
#
# OPTIONS go to `quorate-bench objects`. lib.sh has the variables. With PAGE, the script also draws the chart.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=bench/lib.sh
. bench/lib.sh
need_corpus
"$bin/quorate-bench" objects "$etcd/etcd" "$bin/quorate" --corpus "$data/corpus" --data "$data" --members 3 --tls "$@" |
  tee "$data/headline.md"
publish headline
[ -z "$page" ] || python3 bench/chart.py "$data/headline.md" "$(dirname "$page")/images/benchmark.svg"

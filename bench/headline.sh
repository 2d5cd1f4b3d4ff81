#!/usr/bin/env bash
# headline.sh [OPTIONS]   measures three members with mutual TLS and real pods beside etcd (root), then updates the
#                         first table in docs/performance.md and its chart. OPTIONS go to `quorate-bench objects`.
#
# lib.sh has the variables.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=bench/lib.sh
. bench/lib.sh
need_corpus
"$bin/quorate-bench" objects "$etcd/etcd" "$bin/quorate" --corpus "$data/corpus" --data "$data" --members 3 --tls "$@" |
  tee "$data/headline.md"
[ -z "$page" ] || python3 bench/publish.py "$data/headline.md" "$page" docs/images/benchmark.svg

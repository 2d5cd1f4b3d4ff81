#!/usr/bin/env bash
# headline.sh [OPTIONS]   measures three members with mutual TLS and real pods beside etcd (root), then updates the
#                         first table in docs/performance.md and its chart. OPTIONS go to `quorate-bench objects`.
#
# ETCD: a directory with etcd (default: built by tests/conformance/etcd.sh). BIN: the directory of Quorate's binaries.
# DATA: a directory on the disk to measure; the corpus of pods stays there.
set -euo pipefail
cd "$(dirname "$0")/.."
bin=${BIN:-${CARGO_TARGET_DIR:-target}/dist}
etcd=${ETCD:-$(tests/conformance/etcd.sh)}
data=${DATA:-bench.data}
[ -x "$bin/quorate-bench" ] || { echo "$bin/quorate-bench does not exist; run make ship first" >&2; exit 1; }
[ -f "$data/corpus/600" ] || bench/corpus.sh "$bin" "$data/corpus"
"$bin/quorate-bench" objects "$etcd/etcd" "$bin/quorate" --corpus "$data/corpus" --data "$data" --members 3 --tls "$@" |
  tee "$data/headline.md"
python3 bench/publish.py "$data/headline.md" docs/performance.md docs/images/benchmark.svg

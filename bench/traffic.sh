#!/usr/bin/env bash
# traffic.sh [OPTIONS]   measures sparse requests and streamed lists alongside etcd (root).
#
# OPTIONS go to `quorate-bench traffic`. lib.sh has the variables.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=bench/lib.sh
. bench/lib.sh
need_corpus
"$bin/quorate-bench" traffic "$etcd/etcd" "$bin/quorate" --corpus "$data/corpus" --data "$data" "$@" | tee "$data/traffic.md"
publish traffic

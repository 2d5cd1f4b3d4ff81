#!/usr/bin/env bash
# steady.sh [OPTIONS]   measures the steady state alongside etcd on an ext4 volume of its own (root).
#
# OPTIONS go to `quorate-bench steady`. lib.sh has the variables.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=bench/lib.sh
. bench/lib.sh
on_own_volume "$bin/quorate-bench" steady "$etcd/etcd" "$bin/quorate" "$@" | tee "$data/steady.md"

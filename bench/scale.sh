#!/usr/bin/env bash
# scale.sh [OPTIONS]   measures one Quorate member with 2 GiB and with 20 GiB of values that do not compress.
#
# DATA needs 60 GiB on a block device that nothing else writes to.
# OPTIONS, such as --sizes, go to `quorate-bench scale`. lib.sh has the variables.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=bench/lib.sh
. bench/lib.sh
trap 'rm -rf "$data"/scale-[0-9]*' EXIT
"$bin/quorate-bench" scale "$bin/quorate" --data "$data" "$@" | tee "$data/scale.md"
publish scale

#!/usr/bin/env bash
# availability.sh [OPTION...] [SCENARIO...]   measures what clients of etcd and Quorate see during faults (root)
#
# Prints a Markdown table, and fails if Quorate misses a target. All scenarios take about an hour.
# The arguments go to tests/availability/run.sh. ETCD, BIN and DATA are as in lib.sh.
# The harness command `member` comes from MEMBER_BIN, BIN or the debug build.
set -euo pipefail
cd "$(dirname "$0")/.."
bin=${BIN:-${CARGO_TARGET_DIR:-target}/dist}
etcd=${ETCD:-$(tests/conformance/etcd.sh)}
[ ! -x "$bin/member" ] || export MEMBER_BIN=${MEMBER_BIN:-$bin/member}
exec tests/availability/run.sh -targets -server "$bin/quorate" -etcd "$etcd/etcd" -logs "${DATA:-bench.data}/availability" "$@"

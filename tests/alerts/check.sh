#!/usr/bin/env bash
# check.sh build     only compiles
# check.sh     Prometheus' parser and engine judge the alert rules: on series that are made up (rules_test.go, etcd_test.go) and on what
#              members show that are driven into each state (states_test.go). Compiles both once, a minute or two, and takes another.
#
# In: QUORATE_BIN, the server; else the one in target/debug.
set -euo pipefail
cd "$(dirname "$0")"
. ../harness/lib.sh
need go cc
only=()
if [ "${1:-}" = build ]; then only=(-run '^$'); else need_member; fi
GOFLAGS=-mod=readonly GOWORK=off go test -count=1 -timeout 5m "${only[@]}" ./...

#!/usr/bin/env bash
# failures.sh [SCENARIO...]   summarizes what clients of etcd and Quorate see while one member fails (root).
#
# The default is the manual's scenarios. The script fails if a trial does not complete, finds a violation, or runs on
# busy cores. Unlike availability.sh, it checks no target. lib.sh has the variables.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=bench/lib.sh
. bench/lib.sh
[ $# -gt 0 ] || set -- kill-leader 'disk-stall-*' disk-full-follower 'peers-cut-*' port-in-leader loss-leader pause-leader blackhole-follower \
  slow-leader-one-down all-very-slow
tests/availability/run.sh -server "$bin/quorate" -etcd "$etcd/etcd" -logs "$data/availability" -settle 3s "$@" | tee "$data/trials.md"
awk -F ' *[|] *' '
  function pair(column) { return " | " etcd[column] " / " $column }
  NR == 1 { print "| Scenario | Failed requests | Longest write gap, s | Longest watch delay, s | Controllers lost, of 10 | Failed requests, faulty member only |" }
  NR == 2 { print "|---|---|---|---|---|---|" }
  NR > 2 && $11 != "" { print "failures.sh: " $2 " on " $3 ": " $11 > "/dev/stderr"; exit 1 }
  $3 == "etcd" { split($0, etcd) }
  $3 == "Quorate" { print "| `" $2 "`" pair(4) pair(5) pair(6) pair(8) pair(10) " |" }
' "$data/trials.md" | tee "$data/failures.md"
publish failures

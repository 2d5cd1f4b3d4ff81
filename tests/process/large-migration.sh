#!/usr/bin/env bash
# large-migration.sh BIN [GB]     migrates an etcd of 5 GB under writes, while it is compacted every minute (root)
#
# BIN holds optimized builds of quorate, quoratectl and quorate-bench. /var/tmp needs five times the data's size.
set -uo pipefail
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/harness/lib.sh
. "$here/../harness/lib.sh"
need_member
# shellcheck source=tests/kubernetes/check.sh
. "$here/../kubernetes/check.sh"
bin=$(realpath "${1:?usage: large-migration.sh BIN [GB]}") gigabytes=${2:-5}
if [ -z "${MIGRATION_WORK:-}" ]; then
  need_namespaces
  ETCD_DIR=$("$here/../conformance/etcd.sh") && MIGRATION_WORK=$(mktemp -d /var/tmp/quorate-migration.XXXXXX) || exit 1
  export ETCD_DIR MIGRATION_WORK
  trap 'rm -rf "$MIGRATION_WORK"' EXIT
  timeout 3600 unshare --net --pid --fork --kill-child "$0" "$bin" "$gigabytes"
  exit
fi
cd "$MIGRATION_WORK" || exit 1
export TMPDIR=$PWD
ip link set lo up
from=http://127.0.0.1:2379 to=http://127.0.0.2:2379 quota=--quota-backend-bytes=$((3 * gigabytes << 30))
ctl() { "$bin/quoratectl" --command-timeout 10m --endpoints "$@"; }
revision() { ctl $from get none -w json | jq .header.revision; }
load() { "$bin/quorate-bench" load --value-size 8000 --key-space $((gigabytes * 125000)) --seconds 3600 "$@"; }

"$MEMBER_BIN" run --server "$ETCD_DIR/etcd" --data-dir source -- "$quota" >source.log 2>&1 &
"$MEMBER_BIN" run --server "$bin/quorate" --data-dir destination --client-url $to --peer-url http://127.0.0.2:2380 -- "$quota" >destination.log 2>&1 &
check "both clusters start" "$MEMBER_BIN" wait --seconds 30 $from $to
check "the source is filled with $gigabytes GB" load fill --clients 4
load put --rate 100 --ops 360000 >load.log 2>&1 &
# Each compaction removes all history, so only a watch that keeps up survives it.
while sleep 60; do ctl $from compaction "$(revision)"; done >compactions.log 2>&1 &

migrate() {
  ctl $from migrate --to $to --cutover | while read -r line; do
    echo "$line" >>migrate.log
    [[ $line != copied\ everything* ]] || cp compactions.log during-copy.log
  done
}
check "the migration hands over" migrate
[ "$failed" = 0 ] || tail migrate.log destination.log
grep -E '^(copied everything|handed over)' migrate.log
check "the source was compacted during the copy" grep -q compacted during-copy.log
echo "compactions during the copy: $(grep -c compacted during-copy.log)"
count() { ctl "$1" get '' --prefix --keys-only --limit 1 -w json | jq -c '[.header.revision, .count]'; }
check "the revisions and key counts are equal" test "$(count $from)" = "$(count $to)"
check "the destination accepts writes" ctl $to put after migration
check "an added member gets the same data" "$here/../harness/add-member.sh" "$bin/quoratectl" $to "$bin/quorate" http://127.0.0.3:{2379,2380} "$quota"
verdict

#!/usr/bin/env bash
# recovery.sh   measures how long one member of each server takes to serve again, after SIGKILL and from a snapshot.
#
# The store holds GIB (1) in 8 KiB values of random hexadecimal digits. Each figure is the median of three runs, with a warm page cache.
# lib.sh has the other variables.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=bench/lib.sh
. bench/lib.sh
work=$data/recovery client=http://127.0.0.1:23840 peer=http://127.0.0.1:23841 pid=
keys=$((${GIB:-1} << 17))
member=(--data-dir "$work/data" --name m --initial-cluster "m=$peer" --initial-advertise-peer-urls "$peer")
ctl() { "$etcd/etcdctl" --endpoints $client --command-timeout 600s "$@"; }
kill_member() { [ -z "$pid" ] || { kill -KILL "$pid" && wait "$pid"; } 2>/dev/null || true; pid=; }
trap 'kill_member; rm -rf "$work"' EXIT

# start SERVER: returns when a linearizable read succeeds.
start() {
  local deadline=$((SECONDS + 600))
  "$1" "${member[@]}" --listen-peer-urls $peer --listen-client-urls $client --advertise-client-urls $client \
    --quota-backend-bytes $((1 << 40)) >>"$work/log" 2>&1 &
  pid=$!
  until curl -sf -m 600 -o /dev/null $client/v3/kv/range -d '{"key":"YQ=="}'; do
    if ! kill -0 "$pid" || ((SECONDS > deadline)); then tail "$work/log" >&2; return 1; fi
    sleep 0.05
  done
}
save() { ctl snapshot save "$work/snapshot" >>"$work/log" 2>&1; }
# restore TOOL SERVER
restore() { "$1" snapshot restore "$work/snapshot" "${member[@]}" >>"$work/log" 2>&1; start "$2"; }
# timed NAME COMMAND...: appends the command's duration to the file NAME, and checks that the store has every key.
timed() {
  local began
  # Some machines evict idle pages, so this loads the page cache. A running member can delete a file meanwhile.
  find "$work" -type f -exec cat {} + >/dev/null 2>&1 || true
  began=$EPOCHREALTIME
  "${@:2}"
  awk "BEGIN { printf \"%.1f\n\", $EPOCHREALTIME - $began }" >>"$work/$1"
  echo "$1: $(tail -n 1 "$work/$1") s; the member has read $(awk '/^read_bytes/ { print int($2 / 2 ^ 20) }' "/proc/$pid/io") MiB from disk" >&2
  [ "$(ctl get --prefix /registry/bench/ --limit 1 -w json | jq .count)" = $keys ] || { echo "$1: keys are missing" >&2; return 1; }
}
# measure NAME SERVER TOOL
measure() {
  rm -rf "$work/data"
  start "$2"
  "$bin/quorate-bench" load fill --endpoints $client --key-space $keys --value-size 8192 --clients 4 --seconds 3600 >&2
  for _ in 1 2 3; do
    # etcd takes a Raft snapshot every 10,000 entries. Without these puts, it would replay the whole fill.
    "$bin/quorate-bench" load put --endpoints $client --prefix /small/ --ops 25000 >&2
    kill_member
    timed "$1.crash" start "$2"
    timed "$1.save" save
  done
  for _ in 1 2 3; do
    kill_member
    rm -rf "$work/data"
    sync
    timed "$1.restore" restore "$3" "$2"
  done
  kill_member
}
median() { sort -n "$work/$1" | sed -n 2p; }

rm -rf "$work"
mkdir -p "$work"
measure etcd "$etcd/etcd" "$etcd/etcdutl"
measure quorate "$bin/quorate" "$bin/quorate"
{
  printf '| Seconds for %s GiB | etcd | Quorate |\n|---|---|---|\n' "${GIB:-1}"
  # shellcheck disable=SC2016
  for row in 'crash:From a restart after SIGKILL to the first read' 'save:`etcdctl snapshot save`' 'restore:From that snapshot to the first read'; do
    echo "| ${row#*:} | $(median "etcd.${row%%:*}") | $(median "quorate.${row%%:*}") |"
  done
} | tee "$data/recovery.md"
publish recovery

#!/usr/bin/env bash
# switch.sh [KEYS:BYTES...]   measures the write pause of `quoratectl switch` in both directions, for KEYS values of BYTES.
#
# Three members with mutual TLS and kubeadm's flags hold random values. They start as plain etcd and move to the
# supervisor one at a time. The members share one disk, which needs about 12 times the size. lib.sh has the variables.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=bench/lib.sh
. bench/lib.sh
work=$data/switch pids=()
endpoints=https://127.0.0.1:23851,https://127.0.0.1:23852,https://127.0.0.1:23853
cluster=m1=https://127.0.0.1:23861,m2=https://127.0.0.1:23862,m3=https://127.0.0.1:23863
link=(--endpoints "$endpoints" --cacert "$work/ca.crt" --cert "$work/member.crt" --key "$work/member.key")
(($#)) || set -- 25600:8000 262144:8000 1000000:200

# stop SIGNAL N...
stop() {
  local n
  for n in "${@:2}"; do
    { kill "-$1" "${pids[n]}" && wait "${pids[n]}"; } 2>/dev/null || true
    unset "pids[n]"
  done
}
# The logs stay.
clean() { stop KILL "${!pids[@]}"; rm -rf "$work"/m?; }
trap clean EXIT

# start N PROGRAM: etcd ignores QUORATE_ETCD_PROGRAM.
start() {
  local client=https://127.0.0.1:2385$1 peer=https://127.0.0.1:2386$1
  QUORATE_ETCD_PROGRAM=$etcd/etcd "$2" --name "m$1" --data-dir "$work/m$1" --initial-cluster $cluster \
    --listen-client-urls "$client" --advertise-client-urls "$client" --listen-peer-urls "$peer" --initial-advertise-peer-urls "$peer" \
    --client-cert-auth=true --trusted-ca-file "$work/ca.crt" --cert-file "$work/member.crt" --key-file "$work/member.key" \
    --peer-client-cert-auth=true --peer-trusted-ca-file "$work/ca.crt" --peer-cert-file "$work/member.crt" --peer-key-file "$work/member.key" \
    --listen-metrics-urls "http://127.0.0.1:2387$1" --feature-gates=InitialCorruptCheck=true --snapshot-count=10000 \
    --watch-progress-notify-interval=5s --quota-backend-bytes $((8 << 30)) >>"$work/m$1.log" 2>&1 &
  pids[$1]=$!
}
wait_healthy() {
  local deadline=$((SECONDS + 600))
  until "$etcd/etcdctl" "${link[@]}" endpoint health >"$work/health" 2>&1; do
    if ! kill -0 "${pids[@]}" || ((SECONDS > deadline)); then cat "$work/health" >&2; return 1; fi
    sleep 0.5
  done
}
load() { "$bin/quorate-bench" load "$@" "${link[@]}" --seconds 3600 >&2; }

# measure KEYS BYTES: prints a row for each direction.
measure() {
  local n target pause keys=$1
  for n in 1 2 3; do start $n "$etcd/etcd"; done
  wait_healthy
  load fill --key-space "$keys" --value-size "$2" --random --clients 3
  # etcd takes a Raft snapshot every 10,000 entries. Without these puts, its WAL would hold the whole fill.
  load put --prefix /small/ --key-space 100 --value-size 16 --ops 25000
  for n in 1 2 3; do
    stop TERM $n
    start $n "$bin/quorate"
    wait_healthy
  done
  for target in Quorate etcd; do
    sync
    pause=$("$bin/quorate-bench" pause "${link[@]}" -- "$bin/quoratectl" "${link[@]}" switch --to "${target,}" 2>"$work/output") ||
      { cat "$work/output" >&2; return 1; }
    cat "$work/output" >&2
    wait_healthy
    [ "$("$etcd/etcdctl" "${link[@]}" --command-timeout 60s get --prefix /registry/bench/ --limit 1 -w json | jq .count)" = "$keys" ] ||
      { echo "keys are missing after the switch to $target" >&2; return 1; }
    echo "| $1 | $2 B | $target | $pause s |"
    rm -rf "$work"/m?/member.*
  done
  # The etcd of a killed supervisor would hold its ports into the next run.
  stop TERM 1 2 3
  clean
}

rm -rf "$work"
mkdir -p "$work"
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=ca -keyout "$work/ca.key" -out "$work/ca.crt" 2>/dev/null
openssl req -newkey rsa:2048 -nodes -subj /CN=member -keyout "$work/member.key" 2>/dev/null |
  openssl x509 -req -CA "$work/ca.crt" -CAkey "$work/ca.key" -out "$work/member.crt" 2>/dev/null \
    -extfile <(printf '%s\n' subjectAltName=IP:127.0.0.1 extendedKeyUsage=serverAuth,clientAuth)
# A pipe to tee would run `measure` in a subshell, whose members the trap could not stop.
{
  printf '| Keys | Value | Switch to | Pause |\n|---|---|---|---|\n'
  for size in "$@"; do measure "${size%:*}" "${size#*:}"; done
} >"$data/switch.md"
cat "$data/switch.md"
publish switch

#!/usr/bin/env bash
# confirm.sh     measures writes and gets with etcd's own `benchmark` tool: three members, mutual TLS, 8 kB values.
#
# Prints the members' CPU time per request. ETCD, BIN and DATA are as in lib.sh. PORT is the first of 12 loopback ports.
set -euo pipefail
cd "$(dirname "$0")/.."
bin=${BIN:-${CARGO_TARGET_DIR:-target}/dist}
etcd=${ETCD:-$(tests/conformance/etcd.sh)}
benchmark=$(tests/conformance/etcd.sh --benchmark)/benchmark
port=${PORT:-23900} requests=30000 pids=()
mkdir -p "${DATA:-bench.data}"
work=$(mktemp -d "${DATA:-bench.data}/confirm.XXXXXX")
stop() { [ ${#pids[@]} = 0 ] || { kill -KILL "${pids[@]}" && wait "${pids[@]}"; } 2>/dev/null || true; pids=(); }
trap 'stop; rm -rf "$work"' EXIT

key=(-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1)
openssl req -x509 "${key[@]}" -subj /CN=ca -keyout "$work/ca.key" -out "$work/ca.crt" 2>/dev/null
openssl req -x509 "${key[@]}" -subj /CN=bench -keyout "$work/tls.key" -out "$work/tls.crt" -CA "$work/ca.crt" -CAkey "$work/ca.key" \
  -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE 2>/dev/null

url() { echo "https://127.0.0.1:$((port + 4 * $1 + $2))"; }
ticks() { for pid in "${pids[@]}"; do cat "/proc/$pid/stat"; done | awk '{sum += $14 + $15} END {print sum}'; }

start() {
  for n in 0 1 2; do
    "$1" --name "m$n" --data-dir "$work/data/m$n" --quota-backend-bytes 8000000000 \
      --initial-cluster "m0=$(url 0 1),m1=$(url 1 1),m2=$(url 2 1)" \
      --listen-client-urls "$(url $n 0)" --advertise-client-urls "$(url $n 0)" --listen-client-http-urls "$(url $n 2)" \
      --listen-peer-urls "$(url $n 1)" --initial-advertise-peer-urls "$(url $n 1)" \
      --cert-file "$work/tls.crt" --key-file "$work/tls.key" --trusted-ca-file "$work/ca.crt" --client-cert-auth \
      --peer-cert-file "$work/tls.crt" --peer-key-file "$work/tls.key" --peer-trusted-ca-file "$work/ca.crt" \
      --peer-client-cert-auth >"$work/m$n.log" 2>&1 &
    pids+=($!)
  done
  sleep 5
}

# measure LABEL ARGUMENTS...
measure() {
  local label=$1 before
  shift
  before=$(ticks)
  "$benchmark" --endpoints "$(url 0 0),$(url 1 0),$(url 2 0)" --conns 3 --clients 64 \
    --cacert "$work/ca.crt" --cert "$work/tls.crt" --key "$work/tls.key" "$@" --total $requests >"$work/out" 2>&1
  if grep -A3 'Error distribution' "$work/out" >&2; then exit 1; fi
  sleep 3 # Deferred work counts for the requests that caused it.
  echo "$label: $((($(ticks) - before) * 1000000 / $(getconf CLK_TCK) / requests)) µs of CPU per request"
}

for server in "$etcd/etcd" "$bin/quorate"; do
  start "$server"
  writes=(--key-size 48 --val-size 8134 --key-space-size "$requests")
  measure "${server##*/} put" put "${writes[@]}" --sequential-keys
  measure "${server##*/} transaction" txn-put "${writes[@]}"
  "$etcd/etcdctl" --endpoints "$(url 0 0)" --cacert "$work/ca.crt" --cert "$work/tls.crt" --key "$work/tls.key" \
    put pod "$(openssl rand -hex 4067)" >/dev/null
  measure "${server##*/} get" range pod
  stop
  rm -rf "$work/data"
done

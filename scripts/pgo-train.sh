#!/usr/bin/env bash
# pgo-train.sh SERVER TOOLS WORK     runs the training loads of pgo.sh against the instrumented SERVER, on loopback.
#
# TOOLS is a directory with quorate-bench and quoratectl. The raw profiles go to WORK/sparse and WORK/dense.
# PGO_PORT is the first of 30 ports. Code that no load reaches is optimized for size.
set -euo pipefail
[ $# = 3 ] || { echo "usage: pgo-train.sh SERVER TOOLS WORK" >&2; exit 2; }
server=$1 tools=$2 work=$3 port=${PGO_PORT:-23700}
# The caller's settings could name a real data directory, backup store or cluster.
unset "${!ETCD@}" "${!QUORATE@}"
export LLVM_PROFILE_FILE=$work/dense/%p.profraw
# The loads delete all keys of whatever listens on these ports.
for other in $(seq "$port" $((port + 29))); do
  if grep -qsE "^ *[0-9]+: [0-9A-F]+:$(printf %04X "$other") [0-9A-F:]+ 0A " /proc/net/tcp{,6}; then
    echo "pgo-train.sh: port $other is in use; set PGO_PORT" >&2; exit 1
  fi
done

# Text stands in for pods, whose generator needs a kube-apiserver.
mkdir -p "$work/corpus"
cat "$(dirname "$0")"/../crates/core/src/node/*.rs | split --bytes=8000 - "$work/corpus/"

bench() { "$tools/quorate-bench" "$@" --data "$work/data" --port "$port"; }
traffic() { bench traffic "$server" --corpus "$work/corpus" --pairs 1 "$@"; }
LLVM_PROFILE_FILE=$work/sparse/%p.profraw traffic --seconds 8 --only 'Idle,per second'
traffic --seconds 2 --pods 5000 --only 'Keep-alive,Put of,RangeStream'
bench compare --etcd "$server" --quorate "$server" --results "$work/results" --quick --pairs 1 --only 'one member,three members,many keys'
# `compare` records a failed load and continues.
if grep '"error"' "$work/results"; then exit 1; fi
bench kube "$server" --nodes 10000 --seconds 5
bench fairness "$server" --keys 50000 --seconds 1 --storm 200

# The other interfaces: JSON, v2, the proxies, backups and snapshots.
url=http://127.0.0.1:$port
"$server" --data-dir "$work/member" --listen-client-urls "$url" --advertise-client-urls "$url" --enable-v2 \
  --listen-peer-urls "http://127.0.0.1:$((port + 1))" --backup-url "$work/backups" &
pids=($!)
# A process writes its profile when it exits.
trap 'kill "${pids[@]}"; wait' EXIT
# Brackets in a URL repeat the request.
http() { curl --silent --show-error --fail --fail-early --max-time 60 --noproxy '*' --retry 10 --retry-connrefused "${@:2}" "$url$1" >/dev/null; }
ctl() { "$tools/quoratectl" --command-timeout 1m --endpoints "$url" "$@" >/dev/null; }
http /health
"$server" gateway start --endpoints "$url" --listen-addr "127.0.0.1:$((port + 2))" &
pids+=($!)
"$server" grpc-proxy start --endpoints "$url" --listen-addr "127.0.0.1:$((port + 3))" &
pids+=($!)
for name in aa ab ac; do
  http '/v2/keys/large/[1-1000]' --request PUT --data-urlencode "value@$work/corpus/$name"
  http "/v2/keys/$name/[1-2000]" --request PUT --data value=small
  http '/v3/kv/put?[1-500]' --data "{\"key\":\"a2V5\",\"value\":\"$(base64 --wrap=0 "$work/corpus/$name")\"}"
done
http '/v2/keys/aa/[1-2000]'
http '/v2/keys/{aa,large}?[1-3]'
http '/v3/kv/range?[1-2000]' --data '{"key":"a2V5"}'
http '/v3/kv/range?[1-3]' --data '{"key":"AA==","range_end":"AA=="}'
http '/metrics?[1-100]'
for proxy in $((port + 2)) $((port + 3)); do
  for _ in {1..10}; do url=http://127.0.0.1:$proxy ctl get --from-key '' --write-out protobuf; done
done
ctl endpoint hashkv
for format in etcd quorate; do
  ctl snapshot save --format "$format" "$work/$format.db"
  "$server" snapshot status "$work/$format.db"
  "$server" snapshot restore "$work/$format.db" --data-dir "$work/restored-$format"
done
ctl compaction --physical 10000
ctl del --from-key ''
ctl defrag

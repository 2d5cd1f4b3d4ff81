#!/usr/bin/env bash
# live-migration.sh     a kube-apiserver under load moves from etcd to Quorate and back while it runs.
#
# LAB_SERVER is the quorate program, with quoratectl beside it. Between the API server and its store stands `quorate gateway`, which is given
# the new endpoints after each hand-over. Prints a line per check and "N passed, N failed"; the status is 0 only if none failed.
set -uo pipefail
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../harness/lib.sh"
need_member
. "$here/check.sh"
quorate=$(realpath "${LAB_SERVER:?names the quorate program}")
ctl=$(dirname "$quorate")/quoratectl
etcd=$("$here/../conformance/etcd.sh") || exit 1
export LAB_RUN=${LAB_RUN:-$(mktemp -d /var/tmp/quorate-live.XXXXXX)} LAB_CONTROLLERS=0 LAB_TLS=0
export LAB_SERVER=$etcd/etcd LAB_API_FLAGS='--watch-cache=true'
store=$LAB_RUN/store
# The lab ends its own programs; the clusters beside its store are this script's.
down() {
  local servers
  servers=$(cat "$LAB_RUN/servers" 2>/dev/null)
  # shellcheck disable=SC2086 -- ids
  [ -z "$servers" ] || lab exec kill $servers
  lab down
}
trap down EXIT

# server NAME PROGRAM ADDRESS...: how a cluster runs, one member on each address.
url() { echo "http://127.0.0.$1:$2"; }
server() {
  local name=$1 program=$2 i cluster=
  shift 2
  for i in "$@"; do cluster+="${cluster:+,}$name-$i=$(url "$i" 2380)"; done
  for i in "$@"; do
    echo "$MEMBER_BIN run --server $program --name $name-$i --data-dir $store/$name-$i --client-url $(url "$i" 2379)" \
      "--peer-url $(url "$i" 2380) --initial-cluster $cluster -- --initial-cluster-token $name"
  done
}
# The gateway's other half: whom it leads to. The first store runs with it.
old=$(url 11 2379) new=$(url 21 2379),$(url 22 2379),$(url 23 2379) last=$(url 31 2379)
LAB_STORE="[ -f \$STORE_DIR/to ] || { $(server old "$etcd/etcd" 11) >\$STORE_DIR/old.log 2>&1 & echo $old >\$STORE_DIR/to; }
exec $quorate gateway start --listen-addr 127.0.0.1:2379 --endpoints \"\$(sed 's,http://,,g' \$STORE_DIR/to)\""
export LAB_STORE
run_servers() { # starts what standard input describes, until the end
  local line
  while IFS= read -r line; do
    # shellcheck disable=SC2086 -- a command line of plain words
    lab exec sh -c 'echo $$ >>"$LAB_RUN/servers"; exec "$@"' sh $line >>"$LAB_RUN/log/servers.log" 2>&1 </dev/null &
  done
}
lead_to() { echo "$1" >"$store/to" && lab program store-1 kill && lab program store-1 start; }
move() { lab exec "$ctl" migrate --from "$1" --to "$2" --cutover | tee -a "$LAB_RUN/log/migrate.log" | grep 'handed over at'; }

# Objects one after the other, each made until the API server has it, for as long as the file is there.
load() {
  local i=0
  while [ -f "$LAB_RUN/load" ]; do
    i=$((i + 1))
    until k create configmap "load-$i" --from-literal="i=$i" >/dev/null 2>>"$LAB_RUN/log/load.log" || k get configmap "load-$i" >/dev/null 2>&1; do sleep 0.1; done
    echo "$i" >"$LAB_RUN/made"
  done
}
more() { local before; before=$(cat "$LAB_RUN/made"); within 60 test "$(cat "$LAB_RUN/made")" -gt $((before + ${1:-10})); }
made_more() { [ "$(cat "$LAB_RUN/made")" -ge "$1" ]; }
all_there() { [ "$(k get configmaps -o name | grep -c /load-)" = "$(cat "$LAB_RUN/made")" ]; }
# A client's watch goes on: it tells of each object once, so nothing was listed anew.
watched_once() {
  local made
  made=$(cat "$LAB_RUN/made")
  [ "$(grep -c 'configmap/load-' "$LAB_RUN/watch")" = "$made" ] && [ "$(sort -u "$LAB_RUN/watch" | grep -c /load-)" = "$made" ]
}
lists() { k get --raw /metrics | awk '/^apiserver_watch_cache_initializations_total/ { n += $2 } END { print n + 0 }'; }
no_lists() { local now; now=$(lists); echo "$1 before, $now now"; [ "$now" = "$1" ]; }

check "up: an API server on etcd, behind a gateway" lab up
lab exec kubectl get configmaps --watch-only -o name >"$LAB_RUN/watch" 2>"$LAB_RUN/log/watch.log" &
# What is made before the watch is there is none of its business.
looks_on() { k create configmap "early-$RANDOM$RANDOM" >/dev/null; grep -q configmap/early "$LAB_RUN/watch"; }
check "a client looks on" within 30 looks_on
echo 0 >"$LAB_RUN/made" && touch "$LAB_RUN/load"
load &
loading=$!
check "load" within 60 made_more 20
listed=$(lists)

server new "$quorate" 21 22 23 | run_servers
check "three members of Quorate run" lab exec "$MEMBER_BIN" wait --seconds 30 "$new"
check "etcd's state is handed over" move "$old" "$new"
check "the gateway leads to Quorate" lead_to "$new"
check "the load goes on" within 60 made_more $(($(cat "$LAB_RUN/made") + 20))
check "no watch of the API server began anew" no_lists "$listed"
check "an added member gets the same data" lab exec env REMOVE_MEMBER=1 "$here/../harness/add-member.sh" "$ctl" "${new%%,*}" "$quorate" "$(url 24 2379)" "$(url 24 2380)"

check "a snapshot for the way back" lab exec "$ctl" --endpoints "${new%%,*}" snapshot save "$LAB_RUN/back.db"
check "an etcd is made of it" "$etcd/etcdutl" snapshot restore "$LAB_RUN/back.db" --data-dir "$store/last-31" --name last-31 \
  --initial-cluster "last-31=$(url 31 2380)" --initial-cluster-token last --initial-advertise-peer-urls "$(url 31 2380)"
server last "$etcd/etcd" 31 | run_servers
check "it runs" lab exec "$MEMBER_BIN" wait --seconds 30 "$last"
check "Quorate's state is handed over" move "$new" "$last"
check "the gateway leads to etcd" lead_to "$last"
check "the load goes on" within 60 made_more $(($(cat "$LAB_RUN/made") + 20))
check "no watch of the API server began anew" no_lists "$listed"
rm "$LAB_RUN/load" && wait "$loading"
check "every object is there" all_there
check "a client's watch told of each once" within 20 watched_once
check "an added member gets the same data" lab exec "$here/../harness/add-member.sh" "$ctl" "$last" "$etcd/etcd" "$(url 32 2379)" "$(url 32 2380)"
if verdict; then down && rm -rf --one-file-system "$LAB_RUN"; else echo "logs: $LAB_RUN/log" && exit 1; fi

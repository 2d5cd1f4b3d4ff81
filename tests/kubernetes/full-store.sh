#!/usr/bin/env bash
# full-store.sh QUORATECTL     fills a 32 MiB quota under kube-apiserver, first with history and then with live objects (root)
#
# LAB_SERVER and LAB_MEMBERS are those of lab.sh. The store has no other flag than its quota.
set -uo pipefail
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/kubernetes/check.sh
. "$here/check.sh"
ctl=$(realpath "${1:?usage: full-store.sh QUORATECTL}")
quota=$((32 << 20))
LAB_RUN=$(mktemp -d /var/tmp/quorate-full.XXXXXX)
export LAB_RUN LAB_CONTROLLERS=0 ETCD_QUOTA_BACKEND_BYTES=$quota LAB_API_FLAGS=--disable-admission-plugins=ServiceAccount
trap 'lab down; rm -rf --one-file-system "$LAB_RUN"' EXIT
lab up && cd "$LAB_RUN" || exit 1
# map NAME BYTES: prints a ConfigMap with random data.
map() { printf '{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"%s"},"data":{"v":"%s"}}' "$1" "$(openssl rand -hex $(($2 / 2)))"; }
create() { map "$@" | k create --raw /api/v1/namespaces/default/configmaps -f - >/dev/null; }
replace() { map "$@" | k replace --raw "/api/v1/namespaces/default/configmaps/$1" -f - >/dev/null; }
is_rejected() { local output; ! output=$("$@" 2>&1) && grep 'mvcc: database space exceeded' <<<"$output"; }

objects() {
  within 60 k get namespace default kube-node-lease && k create namespace junk &&
    k create deployment web --image web --replicas 3 && k run pod --image web --overrides '{"spec":{"nodeName":"n1"}}' &&
    create hot 2 && create finalized 2 && k patch configmap finalized -p '{"metadata":{"finalizers":["example.com/x"]}}' &&
    k -n kube-node-lease create -f - <<<'{apiVersion: coordination.k8s.io/v1, kind: Lease, metadata: {name: n1}}'
}
# Writes twice the quota, and a new object after every tenth update.
churn() {
  local i
  for i in $(seq 75); do replace hot 900000 && { ((i % 10)) || create "small-$i" 2; } || return 1; done
}
fill() {
  local size i=0
  for size in 900000 100000 10000 1000 2; do
    while ((++i < 200)) && create "live-$i" $size 2>/dev/null; do :; done
  done
  is_rejected create one-more 20000
}
renew() { k -n kube-node-lease patch lease n1 -p "{\"spec\":{\"holderIdentity\":\"$RANDOM\"}}"; }
# Updates without growth may exhaust their part of the reserve, but not that of the Leases.
renew_under_churn() { for _ in $(seq 8); do replace hot 900000; renew || return 1; done; }
finalize() {
  k delete configmap finalized --wait=false && k patch configmap finalized -p '{"metadata":{"finalizers":null}}' && ! k get configmap finalized
}
restart() { lab program kube-apiserver restart && within 120 k get --raw /readyz && renew; }
is_bounded() {
  [ -z "$(lab exec "$ctl" alarm list)" ] &&
    lab exec "$ctl" endpoint status --cluster -w json | jq -e "all(.Status.dbSize <= $quota * 1.1)"
}

check "objects are created" objects
check "history of twice the quota rejects no write" churn
check "live objects fill the store" fill
check "growth of an object is rejected" is_rejected replace small-10 100000
check "a node renews its Lease" renew
check "a pod is deleted gracefully" k delete pod pod --wait=false
check "a finalizer is removed" finalize
check "a namespace is deleted" k delete namespace junk --wait=false
check "a Deployment is scaled down" k scale deployment web --replicas 0
check "Leases are renewed while a large object is updated" renew_under_churn
check "kube-apiserver restarts" restart
check "no alarm is on, and the reserve is not exceeded" is_bounded
check "objects are deleted" k delete configmap live-{1..5}
check "writes resume" within 60 create after 900000
verdict

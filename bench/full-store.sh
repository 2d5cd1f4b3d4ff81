#!/usr/bin/env bash
# full-store.sh   counts the requests of a real kube-apiserver that succeed in a full store of each server (root).
#
# Each store is one member with default flags, except for a quota of 64 MiB. lib.sh has the variables.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=bench/lib.sh
. bench/lib.sh
LAB_RUN=$(mktemp -d /var/tmp/quorate-full.XXXXXX)
export LAB_RUN LAB_CONTROLLERS=0 LAB_API_FLAGS=--disable-admission-plugins=ServiceAccount
lab() { tests/kubernetes/lab.sh "$@"; }
trap 'lab down; rm -rf --one-file-system "$LAB_RUN"' EXIT
attempts=20 core=api/v1/namespaces/default leases=apis/coordination.k8s.io/v1/namespaces/default/leases

# request METHOD PATH: sends stdin as the body. The response is in LAB_RUN/response.
request() {
  local type=json
  : >"$LAB_RUN/response"
  [ "$1" != PATCH ] || type=merge-patch+json
  lab exec curl -s --fail-with-body -m 30 -o "$LAB_RUN/response" --cacert "$LAB_RUN/keys/ca.crt" -H 'Authorization: Bearer admin-token' \
    -H "Content-Type: application/$type" -X "$1" --data-binary @- "https://127.0.0.1:6443/$2"
}
config_map() { printf '{"metadata":{"name":"%s"},"data":{"v":"%s"}}' "$1" "$(openssl rand -hex $(($2 / 2)))"; }
create_pod() { request POST $core/pods <<<"{\"metadata\":{\"name\":\"p$1\"},\"spec\":{\"nodeName\":\"n\",\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}"; }
create_new_pod() { create_pod "new-$1"; }
renew_lease() { request PATCH $leases/l <<<"{\"spec\":{\"leaseTransitions\":$1}}"; }
delete_pod() { request DELETE "$core/pods/p$1" <<<'{}'; }
update_large() { config_map hot 900000 | request PUT $core/configmaps/hot; }

start() {
  LAB_SERVER=$1 LAB_STORE="exec ${1@Q} --data-dir $LAB_RUN/store --quota-backend-bytes $((64 << 20))" lab up >&2
  for _ in $(seq 100); do if config_map hot 2 | request POST $core/configmaps; then break; fi; sleep 0.2; done
  request POST $leases <<<'{"metadata":{"name":"l"}}'
  for i in $(seq $attempts); do create_pod "$i"; done
}
# Creates objects of falling sizes, until the store rejects the smallest.
fill() {
  local size i=0
  for size in 900000 100000 10000 1000 2; do
    while ((++i < 1000)) && config_map "live-$i" $size | request POST $core/configmaps; do :; done
  done
  grep -q 'database space exceeded' "$LAB_RUN/response" || { echo "the store did not fill" >&2; return 1; }
}
# count LABEL TIMES FUNCTION: prints a row with the number of successes. A failure must be due to the quota.
count() {
  local i successes=0
  for i in $(seq "$2"); do
    if "$3" "$i"; then successes=$((successes + 1)); else grep -q 'database space exceeded' "$LAB_RUN/response"; fi
  done
  printf '| %s | %d of %d |\n' "$1" $successes "$2"
}

for server in "$etcd/etcd" "$bin/quorate"; do
  {
    start "$server"
    count 'History | Updates that write twice the quota' 150 update_large
    count 'History | Lease renewals afterwards' $attempts renew_lease
    count 'History | New Pods afterwards' $attempts create_new_pod
    start "$server"
    fill
    count 'Live objects | Lease renewals' $attempts renew_lease
    count 'Live objects | New Pods' $attempts create_new_pod
    count 'Live objects | Graceful Pod deletions' $attempts delete_pod
  } >"$data/full-store.${server##*/}"
done
{
  printf '| The store is filled by | Request | etcd | Quorate |\n|---|---|---|---|\n'
  cut -d '|' -f 4- "$data/full-store.quorate" | paste -d '' "$data/full-store.etcd" -
} | tee "$data/full-store.md"
publish full-store

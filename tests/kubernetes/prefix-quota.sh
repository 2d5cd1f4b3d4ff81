#!/usr/bin/env bash
# prefix-quota.sh QUORATECTL     floods a custom resource, and one of two API servers that share a store, up to their prefix quotas (root)
#
# LAB_SERVER and LAB_MEMBERS are those of lab.sh.
set -uo pipefail
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/kubernetes/check.sh
. "$here/check.sh"
ctl=$(realpath "${1:?usage: prefix-quota.sh QUORATECTL}")
work=$(mktemp -d /var/tmp/quorate-prefix.XXXXXX)
export LAB_RUN=$work/lab LAB_CONTROLLERS=0 ETCD_QUOTA_BACKEND_BYTES=$((32 << 20)) QUORATE_PREFIX_QUOTA_FILE=$work/quotas
widgets=/registry/example.com/widgets/
printf '%s 4Mi\n/tenant/ 6Mi\n' "$widgets" >"$work/quotas"
trap '[ ! -f "$work/tenant.pid" ] || kill -KILL "$(cat "$work/tenant.pid")"; lab down; rm -rf --one-file-system "$work"' EXIT
lab up || exit 1
keys=$LAB_RUN/keys
# The second API server has the prefix /tenant.
# shellcheck disable=SC2016 # The inner shell expands these.
lab exec sh -c 'echo $$ >"$0"; exec "$@"' "$work/tenant.pid" kube-apiserver --etcd-servers=http://127.0.0.1:2379 --etcd-prefix=/tenant \
  --bind-address=127.0.0.1 --advertise-address=10.90.0.1 --secure-port=6444 --cert-dir="$work/certs" --token-auth-file="$keys/tokens.csv" \
  --service-account-issuer=tenant --service-account-signing-key-file="$keys/accounts.key" --service-account-key-file="$keys/accounts.pub" \
  --service-cluster-ip-range=10.96.0.0/24 >"$work/tenant.log" 2>&1 &
tenant() { k --kubeconfig /dev/null --server https://127.0.0.1:6444 --token admin-token --insecure-skip-tls-verify "$@"; }
# create CLIENT API_PATH VERSION KIND NAME: creates an object of 500 kB.
create() {
  printf '{"apiVersion":"%s","kind":"%s","metadata":{"name":"%s"},"data":{"v":"%s"}}' "$3" "$4" "$5" "$(openssl rand -hex 250000)" |
    "$1" create --raw "$2" -f - >/dev/null
}
widget() { create k /apis/example.com/v1/namespaces/default/widgets example.com/v1 Widget "$1"; }
map() { create "$1" /api/v1/namespaces/default/configmaps v1 ConfigMap "$2"; }
# flood PREFIX COMMAND...: repeats the command until the quota of the prefix rejects it.
flood() {
  local prefix=$1 i output
  shift
  for i in $(seq 20); do output=$("$@" "flood-$i" 2>&1) || break; done
  echo "$output"
  ((i > 5)) && [[ $output == *"database space exceeded: prefix \"$prefix\" has reached its quota of"* ]]
}
renew() { "$1" -n kube-node-lease patch lease n1 -p "{\"spec\":{\"holderIdentity\":\"$RANDOM$RANDOM\"}}"; }
setup() {
  local client
  for client in k tenant; do
    within 120 "$client" get namespace default kube-node-lease &&
      "$client" -n kube-node-lease create -f - <<<'{apiVersion: coordination.k8s.io/v1, kind: Lease, metadata: {name: n1}}' || return 1
  done
  k create -f - <<<'{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: widgets.example.com},
    spec: {group: example.com, scope: Namespaced, names: {plural: widgets, kind: Widget},
    versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]}}' &&
    established widgets.example.com
}
others_work() { map k "other-$RANDOM" && renew k && renew tenant; }
matches_du() { lab exec "$ctl" du "$1" -w json | jq -e '.quotas[0].bytes == .total.bytes and .total.bytes > .quotas[0].limitBytes * 0.85'; }
names_widgets() { lab exec curl -s http://127.0.0.1:2379/metrics | grep -F 'quorate_quota_exhaustion_seconds{resource="widgets.example.com"}'; }
finalize() {
  k patch widget flood-1 --type=merge -p '{"metadata":{"finalizers":["example.com/x"]}}' && k delete widget flood-1 --wait=false &&
    k patch widget flood-1 --type=merge -p '{"metadata":{"finalizers":null}}' && widget after-deletion
}
crash() { lab program store-1 kill && lab program store-1 start && within 60 matches_du "$widgets" && within 30 matches_du /tenant/; }
raise() { sed -i 's/6Mi/12Mi/' "$work/quotas" && within 30 map tenant after-reload; }

check "two API servers share the store" setup
check "a flood of custom resources stops at its quota" flood "$widgets" widget
check "other resources are not affected" others_work
check "du shows the usage and the quota" matches_du "$widgets"
check "the forecast names the resource" within 30 names_widgets
check "an object with a finalizer is deleted, which frees its space" finalize
check "a flood of one API server stops at its quota" flood /tenant/ map tenant
check "both API servers renew Leases, and the other one creates objects" others_work
check "the usage matches du after a crash" crash
check "a higher limit applies without a restart" raise
verdict

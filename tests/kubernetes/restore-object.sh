#!/usr/bin/env bash
# restore-object.sh QUORATECTL     a real API server accepts the output of restore-object, and nothing is left out silently
#
# The store is chosen by lab.sh's variables. Custom resources are stored as CBOR.
set -uo pipefail
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/kubernetes/check.sh
. "$here/check.sh"
ctl=$(realpath "${1:?usage: restore-object.sh QUORATECTL}")
LAB_RUN=$(mktemp -d /var/tmp/quorate-objects.XXXXXX)
export LAB_RUN LAB_CONTROLLERS=0 LAB_API_FLAGS=--feature-gates=CBORServingAndStorage=true
trap 'lab down; rm -rf --one-file-system "$LAB_RUN"' EXIT
lab up && cd "$LAB_RUN" || exit 1
k() { lab exec kubectl -n shop "$@"; }
is() { [ "$(k get "$1" -o "jsonpath={$2}")" = "$3" ]; }

create() {
  head -c 300000 /dev/zero | tr '\0' x >large
  lab exec kubectl create -f "$here/restore-object.yaml" && k create configmap large --from-file large &&
    established orders.example.com &&
    within 30 sh -c "echo '{apiVersion: example.com/v1, kind: Order, metadata: {name: first}, spec: {count: 3}}' |
      '$here/lab.sh' exec kubectl -n shop apply -f -" &&
    lab exec "$ctl" get /registry/example.com/orders/shop/first --print-value-only | head -c 3 | cmp - <(printf '\xd9\xd9\xf7') &&
    lab exec "$ctl" snapshot save - | gzip >before.db.gz
}
# Without controllers, finalizers would keep the objects.
delete() {
  local resource
  # The other Services leave their addresses allocated.
  k delete service fixed || return 1
  for resource in persistentvolumeclaims secrets services/specs services/endpoints jobs configmaps pods example.com/orders; do
    lab exec "$ctl" del --prefix "/registry/$resource/shop/" || return 1
  done
  lab exec "$ctl" del /registry/persistentvolumes/disk && lab exec "$ctl" snapshot save after.db
}
restore() {
  "$ctl" restore-object before.db.gz --namespace shop 2>skipped | k apply --server-side --force-conflicts -f - &&
    "$ctl" restore-object before.db.gz /registry/persistentvolumes/ | k apply --server-side -f -
}
restored() {
  is pvc/data .spec.volumeName disk && is pvc/data .metadata.annotations '' && is pv/disk .spec.claimRef.uid '' &&
    is secret/password .data.password "$(printf generated | base64)" && is secret/token .data.token '' &&
    is endpoints/external '.subsets[0].addresses[0].ip' 192.0.2.1 && is job/report .kind Job &&
    is service/fixed .spec.clusterIP 10.92.0.53 &&
    is configmap/large .data.large "$(<large)" && is order/first .spec.count 3
}
reported() {
  cat skipped
  grep -q 'pods/shop/db-0 is left out: it is controlled by StatefulSet db' skipped && grep -q 'endpoints/shop/web is left out' skipped &&
    grep -q 'Events are left out' skipped && [ "$(wc -l <skipped)" = 3 ]
}
from_history() {
  local revision
  revision=$("$ctl" restore-object after.db /registry/secrets/shop/password 2>&1 | sed -n 's/.*try --rev //p')
  "$ctl" restore-object after.db /registry/secrets/shop/password --rev "$revision" | grep 'name: password'
}
says() { { "$ctl" restore-object after.db "${@:2}" 2>&1 || true; } | grep -F -- "$1"; }

check "objects are created" create
check "they are deleted" delete
check "the API server accepts the output" restore
check "the objects are back" restored
check "the others are reported with their reasons" reported
check "a deleted object is found in the history" from_history
check "a wrong namespace shows the right ones" says kube-system --namespace shpo
check "a wrong prefix shows the right one" says /registry/ --namespace shop --etcd-prefix /kubernetes.io
verdict

#!/usr/bin/env bash
# migration.sh     a kube-apiserver's etcd is replaced by Quorate and back, while clients of the API server look on.
#
# LAB_SERVER is the quorate program. LAB_MEMBERS (default 3) and LAB_TLS (default 1) as lab.sh has them. The steps are those of
# docs/migration.md. Prints a line per check and "N passed, N failed"; the status is 0 only if none failed.
set -uo pipefail
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../harness/lib.sh"
. "$here/check.sh"
quorate=$(realpath "${LAB_SERVER:?names the quorate program}")
etcd=$("$here/../conformance/etcd.sh") || exit 1
export LAB_SERVER=$etcd/etcd LAB_CONTROLLERS=0 LAB_MEMBERS=${LAB_MEMBERS:-3} LAB_TLS=${LAB_TLS:-1}
export LAB_RUN=${LAB_RUN:-$(mktemp -d /var/tmp/quorate-migration.XXXXXX)}
trap 'lab down' EXIT
members=$(seq "$LAB_MEMBERS")
scheme=http tls=()
if [ "$LAB_TLS" = 1 ]; then
  scheme=https tls=(--cacert "$LAB_RUN/keys/ca.crt" --cert "$LAB_RUN/keys/to-store.crt" --key "$LAB_RUN/keys/to-store.key")
fi
cluster=$(for i in $members; do printf '%s' "${sep:-}store-$i=$scheme://127.0.0.$i:2380"; sep=,; done)

each() { local i; for i in $members; do "$@" "$i" || return 1; done; }
stop() { lab program "store-$1" stop; }
start() { lab program "store-$1" start; }
# The member that stopped last has everything that was acknowledged: nothing was without it.
export_last() { "$quorate" snapshot export "$LAB_RUN/store/$LAB_MEMBERS" --out "$1"; }

# restored PROGRAM FILE MEMBER: what is in the file becomes the member's data; what it had is put aside.
restored() {
  local program=$1 file=$2 i=$3
  rm -rf "$LAB_RUN/store/$i.before" && mv "$LAB_RUN/store/$i" "$LAB_RUN/store/$i.before" &&
    "$program" snapshot restore "$file" --data-dir "$LAB_RUN/store/$i" --name "store-$i" --initial-cluster "$cluster" \
      --initial-cluster-token quorate-lab --initial-advertise-peer-urls "$scheme://127.0.0.$i:2380"
}
# What the API server's clients can see of an object; versions are revisions of the store.
seen() { k get configmaps,namespaces,services -A -o json | jq -S '[.items[] | .metadata | {name, namespace, uid, resourceVersion}]'; }
unchanged() { seen > "$LAB_RUN/after" && cmp "$LAB_RUN/before" "$LAB_RUN/after"; }
hashes() {
  lab exec "$etcd/etcdctl" --endpoints "$scheme://127.0.0.1:2379" "${tls[@]}" endpoint hashkv --cluster -w json |
    jq -c '[.[].HashKV.hash] | unique'
}
one_hash() { hashes && [ "$(hashes | jq length)" = 1 ]; }
# added_member_agrees PROGRAM
added_member_agrees() {
  local keys=$LAB_RUN/keys settings=()
  [ "$LAB_TLS" != 1 ] || settings=("ETCDCTL_CACERT=$keys/ca.crt" "ETCDCTL_CERT=$keys/to-store.crt" "ETCDCTL_KEY=$keys/to-store.key"
    ETCD_{,PEER_}"TRUSTED_CA_FILE=$keys/ca.crt" ETCD_{,PEER_}"CERT_FILE=$keys/store.crt" ETCD_{,PEER_}"KEY_FILE=$keys/store.key")
  lab exec env REMOVE_MEMBER=1 "${settings[@]}" "$here/../harness/add-member.sh" "$etcd/etcdctl" "$scheme://127.0.0.1:2379" \
    "$1" "$scheme"://127.0.0.1:{2479,2480}
}

fill() {
  local i
  for i in $(seq 300); do printf -- '---\napiVersion: v1\nkind: ConfigMap\nmetadata: {name: %s-%s}\ndata: {i: "%s"}\n' "$1" "$i" "$i"; done |
    k create -f - >/dev/null && k delete configmap "$1-7" && k patch configmap "$1-8" --type=merge -p '{"data":{"i":"changed"}}'
}
# A watch that began on one store goes on on the other.
watching() { lab exec kubectl get configmaps --watch-only -o name > "$LAB_RUN/watch" 2>"$LAB_RUN/watch.log" & }
watched() { grep -q "configmap/$1-300" "$LAB_RUN/watch"; }

check "up: an API server on etcd" lab up
check "300 objects" fill first
watching
seen > "$LAB_RUN/before"
began=$SECONDS
check "etcd stops" each stop
check "the last member's data become a snapshot" export_last "$LAB_RUN/etcd.db"
check "each member's data are made of the snapshot" each restored "$quorate" "$LAB_RUN/etcd.db"
ln -sfn "$quorate" "$LAB_RUN/path/etcd"
check "Quorate starts by etcd's command line" each start
check "the API server is ready again" within 60 k get --raw /readyz
check "every object is there, in the version it had" unchanged
echo "       the store was away for $((SECONDS - began)) s"
check "the members agree" one_hash
check "an added member gets the same data" added_member_agrees "$quorate"
check "300 more objects" within 20 fill second
check "a watch from before tells of them" within 20 watched second

seen > "$LAB_RUN/before"
began=$SECONDS
check "Quorate stops" each stop
check "the last member's data become a snapshot of etcd" export_last "$LAB_RUN/back.db"
check "each member's data are made of it" each restored "$etcd/etcdutl" "$LAB_RUN/back.db"
ln -sfn "$etcd/etcd" "$LAB_RUN/path/etcd"
check "etcd starts" each start
check "the API server is ready again" within 60 k get --raw /readyz
check "every object is there, in the version it had" unchanged
echo "       the store was away for $((SECONDS - began)) s"
check "an added member gets the same data" added_member_agrees "$etcd/etcd"
check "300 more objects" within 20 fill third
check "the watch tells of them" within 20 watched third
if verdict; then lab down && rm -rf --one-file-system "$LAB_RUN"; else echo "logs: $LAB_RUN/log" && exit 1; fi

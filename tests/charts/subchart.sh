#!/usr/bin/env bash
# subchart.sh           tests charts/quorate as a dependency of parent/, in a one-node lab.
# subchart.sh upgrade   upgrades a release of the chart in OLDER under load.
#
# The namespace enforces the Pod Security Standard `restricted`. Each check continues from the
# state that the previous one left, so the first failure ends the run.
#
#   BIN        directory of quorate, quoratectl, quorate-operator and operator-load (default target/debug)
#   OLDER      an older release: its programs in bin/, its charts in charts/
#   E2E_KEEP   1 leaves the lab running at the end; LAB_RUN=... tests/kubernetes/lab.sh down ends it
# Needs root, containerd, runc and Go.
set -uo pipefail
here=$(cd "$(dirname "$0")" && pwd)
repo=$here/../..
# shellcheck source=tests/kubernetes/check.sh
. "$here/../kubernetes/check.sh"
BIN=$(realpath "${BIN:-$repo/target/debug}")
LAB_BIN=${LAB_BIN:-$("$here/../kubernetes/build.sh" --published)} || exit 1
S3_SERVER=${S3_SERVER:-$("$here/../harness/s3/build.sh")} || exit 1
export LAB_BIN LAB_NODES=1 LAB_SERVER=$BIN/quorate LAB_RUN=${LAB_RUN:-$(mktemp -d /var/tmp/quorate-subchart.XXXXXX)}
work=$LAB_RUN/work
parent=$work/tests/charts/parent
# The checks use this release, whose StatefulSet is $NAME, with these values.
RELEASE=shop NAME=shop-etcd SCHEME=https VALUES=(--values "$here/parent/secure.yaml")
# The longest pause of the writes during a rolling upgrade, in milliseconds.
MAX_GAP=10000
# shellcheck source=tests/charts/subchart_defaults.sh
. "$here/subchart_defaults.sh"
# shellcheck source=tests/charts/subchart_upgrade.sh
. "$here/subchart_upgrade.sh"

# --- Kubernetes

k() { lab exec kubectl -n demo "$@"; }
helm() { lab exec helm -n demo "$@"; }
deploy() { helm upgrade --install "$RELEASE" "$parent" "${VALUES[@]}" "$@"; }
render() { helm template "$RELEASE" "$parent" --skip-tests "${VALUES[@]}" "$@"; }
apply() { render "$@" | k apply -f -; }
pods() { k get pods -l "app.kubernetes.io/name=$NAME" "$@"; }
pod_uids() { pods -o 'jsonpath={range .items[*]}{.metadata.uid}{"\n"}{end}'; }
pods_are_gone() { within 120 is "" pod_uids; }
delete_claims() { k delete pvc -l "app.kubernetes.io/name=$NAME" "$@"; }
uninstall() { helm uninstall "$RELEASE" && pods_are_gone; }
unapply() { render | k delete --ignore-not-found -f - && pods_are_gone; }
ready_pods() {
  pods -o json | jq '[.items[] | select(.metadata.deletionTimestamp == null) | .status.conditions[]? |
    select(.type == "Ready" and .status == "True")] | length'
}
# eventually COMMAND...: like `within`, but polls slowly, because the pods need the cores.
eventually() {
  local deadline=$((SECONDS + 240))
  while [ $SECONDS -lt $deadline ]; do
    "$@" >/dev/null 2>&1 && return
    sleep 2
  done
  "$@"
}
rolled_out() { k rollout status "statefulset/$NAME" --timeout=300s && eventually is "$1" ready_pods; }
has_logged() { k logs "$NAME-$1" -c quorate | grep -F -- "$2"; }
# logs ORDINAL TEXT: waits until that member has logged TEXT.
logs() { eventually has_logged "$@"; }
# The claim goes once its pod has gone. The StatefulSet then creates an empty one.
lose_volume() { k delete pvc "data-$NAME-$1" --wait=false && k delete pod "$NAME-$1"; }
evict() {
  k create --raw "/api/v1/namespaces/demo/pods/$NAME-$1/eviction" -f - \
    <<<"{\"apiVersion\":\"policy/v1\",\"kind\":\"Eviction\",\"metadata\":{\"name\":\"$NAME-$1\"}}"
}

# --- Clients, which run on the node

url() { echo "$SCHEME://$NAME-$1.$NAME-headless.demo.svc.cluster.local:2379"; }
# as USER PROGRAM ARGUMENT...: runs a client, with that user's certificate if the members use TLS.
as() {
  local tls=()
  [ "$SCHEME" = http ] || tls=(--cacert "$work/ca.crt" --cert "$work/$1.crt" --key "$work/$1.key")
  lab node 1 exec "$BIN/$2" "${@:3}" "${tls[@]}"
}
# ctl_as USER ORDINAL ARGUMENT...: runs quoratectl against one member.
ctl_as() { as "$1" quoratectl --endpoints "$(url "$2")" "${@:3}"; }
ctl() { ctl_as root "$@"; }
e2e() { as root operator-load "$@" --endpoints "$(url 0),$(url 1),$(url 2)" --history "$work/history"; }
start_load() { e2e load --period 100 --stop "$work/stop" >"$work/load.log" 2>&1 & }
writes() { grep -c '"end":"ok"' "$work/history"; }
has_more_writes() { [ "$(writes)" -gt "$1" ]; }
writes_continue() { eventually has_more_writes $(($(writes) + 20)); }
history_is_intact() { within 60 e2e judge --from 0 --to 1 "$@"; }
stop_load() { touch "$work/stop" && within 30 grep -qx ended "$work/load.log"; }
rejects_guest() { refused 'permission denied' ctl_as guest "$1" put intruder 1; }
# Prints the ID as text, because jq rounds 64-bit numbers.
member_id() { ctl "$1" member list | awk -F ', ' -v name="$NAME-$2" '$3 == name {print $1}'; }
# add_member THROUGH ORDINAL: the cluster rejects this until its voters have been connected for 5 s.
add_member() {
  eventually ctl "$1" member add "$NAME-$2" "--peer-urls=$SCHEME://$NAME-$2.$NAME-headless.demo.svc:2380" &&
    eventually ctl "$2" endpoint health
}

# --- Setup

import_images() {
  "$repo/scripts/dist.sh" "$BIN" "$work/dist" &&
    "$repo/scripts/pack-image.py" localhost/quorate/quorate:e2e "$work/dist" "$work/quorate.tar" &&
    install -D "$S3_SERVER" "$work/s3/versitygw" &&
    "$here/../kubernetes/image.sh" localhost/s3:e2e "$work/s3" "$work/s3.tar" /versitygw &&
    lab node 1 exec ctr -n k8s.io images import "$work/quorate.tar" &&
    lab node 1 exec ctr -n k8s.io images import "$work/s3.tar" &&
    lab node 1 exec ctr -n k8s.io images tag localhost/quorate/quorate:{e2e,next}
}
# Works on a copy, because Helm writes the dependency into the parent's directory.
build_parent() {
  mkdir -p "$work/charts" "${parent%/*}" && cp -r "$repo/charts/quorate" "$work/charts" && cp -r "$here/parent" "$parent" &&
    helm dependency build --skip-refresh "$parent"
}
# certificate NAME OPENSSL_ARGUMENT...: writes a key and a certificate with the common name NAME.
certificate() {
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj "/CN=$1" \
    -keyout "$work/$1.key" -out "$work/$1.crt" "${@:2}"
}
tls_secret() {
  certificate "$@" -CA "$work/ca.crt" -CAkey "$work/ca.key" -addext basicConstraints=CA:FALSE &&
    k create secret generic "$RELEASE-$1" --from-file="tls.crt=$work/$1.crt,tls.key=$work/$1.key,ca.crt=$work/ca.crt"
}
bucket() { echo "$LAB_RUN/volumes/$(k get pvc bucket -o 'jsonpath={.spec.volumeName}')"; }
create_namespace() {
  local domain=$NAME-headless.demo.svc
  k create namespace demo && k label namespace demo pod-security.kubernetes.io/enforce=restricted &&
    certificate ca && tls_secret root && tls_secret guest &&
    tls_secret member -addext "subjectAltName=DNS:$NAME,DNS:*.$domain,DNS:*.$domain.cluster.local" &&
    k create secret generic bucket-keys --from-literal=AWS_ACCESS_KEY_ID=testing --from-literal=AWS_SECRET_ACCESS_KEY=testing-secret &&
    k create secret generic backup-key --from-literal="key=$(openssl rand -hex 32)" &&
    k apply -f - <<<'{"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "bucket"},
      "spec": {"accessModes": ["ReadWriteMany"], "storageClassName": "shared", "resources": {"requests": {"storage": "1Gi"}}}}' &&
    k wait --for=jsonpath='{.status.phase}'=Bound pvc/bucket --timeout=60s &&
    install -d -o 65532 "$(bucket)"/{meta,objects,objects/backups}
}

# --- Three members with TLS, authentication and backups

# A client without a user writes to each member from before its start until it is denied.
failed_installation_is_retried_and_never_open() {
  local i clients=()
  refused 'deadline exceeded' deploy --set etcd.image.tag=mistyped --wait --timeout 15s || return
  for i in 0 1 2; do
    within 240 rejects_guest "$i" &
    clients+=($!)
  done
  deploy && k delete pods -l "app.kubernetes.io/name=$NAME" || return
  for i in "${clients[@]}"; do wait "$i" || return; done
  rolled_out 3 && is "" ctl 0 get intruder
}
parent_reaches_store() {
  helm test "$RELEASE" --timeout 120s && is reached ctl 0 get service --print-value-only && is reached ctl 0 get members --print-value-only
}
# rolling_upgrade_keeps_serving HELM_ARGUMENT...
rolling_upgrade_keeps_serving() {
  local before from result
  before=$(pod_uids) from=$(date +%s%3N)
  deploy "$@" && rolled_out 3 && writes_continue || return
  result=$(e2e judge --from "$from" --to "$(date +%s%3N)") || return
  echo "longest gap in ms, acknowledged, unknown, lost, violations: $result" | tee "$work/rollout"
  ! pod_uids | grep -Fx "$before" && [ "${result%%$'\t'*}" -le $MAX_GAP ]
}
budget_allows_one_eviction() {
  eventually evict 0 && refused 'disruption budget' evict 1 && rolled_out 3 && writes_continue && history_is_intact
}
all_pods_restart() {
  k delete pods -l "app.kubernetes.io/name=$NAME" --grace-period=1 && rolled_out 3 && writes_continue && history_is_intact
}
FIXED_VALUES=(etcd.replicaCount=1 etcd.replicaCount=5 'etcd.auth.enabled=false,etcd.auth.rootPassword='
  'etcd.tls.peer.enabled=false,etcd.tls.peer.existingSecret=,etcd.allowUnauthenticated=true')
helm_rejects_fixed_values() {
  local value
  for value in "${FIXED_VALUES[@]}"; do refused 'with replicaCount=3,tls.peer.enabled=true,auth.enabled=true, and cannot change' deploy --set "$value" || return; done
}
generation() { k get statefulset "$NAME" -o 'jsonpath={.metadata.generation}'; }
api_server_rejects_fixed_values() {
  local value before
  before=$(generation)
  for value in "${FIXED_VALUES[@]}"; do refused 'size-peer-tls-and-auth-cannot-change" is invalid' apply --set "$value" || return; done
  is "$before" generation
}
helm_rejects_recovery_of_running_members() { refused 'first delete the StatefulSet' deploy --set etcd.recovery.id=early; }
member_without_volume_is_replaced() {
  lose_volume 0 && logs 0 'its data is missing' && is 2 ready_pods && writes_continue &&
    eventually ctl 1 member remove "$(member_id 1 0)" && add_member 1 0 && rolled_out 3 && history_is_intact
}
member_rejects_volume_of_another_size() {
  apply --set etcd.replicaCount=1 && logs 0 'with replicaCount=3' && is 0 ready_pods && unapply
}
reinstallation_keeps_data() { deploy && rolled_out 3 && writes_continue && history_is_intact && rejects_guest 0 && parent_reaches_store; }
# Member 2 is the only one with data, and it cannot start.
two_empty_members_form_no_cluster() {
  ctl 2 get last && uninstall && k delete pvc "data-$NAME-0" "data-$NAME-1" &&
    apply --set etcd.replicaCount=5 && logs 2 'with replicaCount=3' && logs 0 'not joined' &&
    sleep 10 && is 0 ready_pods && unapply && k delete pvc "data-$NAME-"{0,1,3,4}
}
quorum_is_recovered() {
  deploy && logs 2 'no leader' && is 0 ready_pods && k delete statefulset "$NAME" --cascade=foreground &&
    deploy --set etcd.recovery.id=first,etcd.recovery.member=2 && add_member 2 0 && add_member 2 1 &&
    refused 'cannot change from "first/2"' deploy --set etcd.recovery.id=first &&
    rolled_out 3 && history_is_intact --ended && rejects_guest 0
}
patch_volumes() { k patch pv "${@:2}" --type=merge -p "{\"spec\": $1}"; }
deleted_claims_are_rescued() {
  local volumes recovery=(--set "etcd.recovery.id=first,etcd.recovery.member=2")
  read -ra volumes < <(k get pvc -l "app.kubernetes.io/name=$NAME" -o 'jsonpath={.items[*].spec.volumeName}{"\n"}') &&
    delete_claims --wait=false && refused 'is being deleted' deploy "${recovery[@]}" &&
    patch_volumes '{"persistentVolumeReclaimPolicy": "Retain"}' "${volumes[@]}" &&
    k delete statefulset "$NAME" --cascade=foreground && delete_claims &&
    patch_volumes '{"claimRef": {"uid": null, "resourceVersion": null}}' "${volumes[@]}" &&
    deploy "${recovery[@]}" && rolled_out 3 && patch_volumes '{"persistentVolumeReclaimPolicy": "Delete"}' "${volumes[@]}" &&
    history_is_intact --ended
}
backups() { k exec "$NAME-0" -- quorate backups "$1" 's3://backups/shop?endpoint=http://127.0.0.1:7070&region=us-east-1' "${@:2}"; }
has_backed_up() { backups verify --keys=/etc/quorate/backup-keys --revision "$1"; }
backups_are_encrypted() {
  ctl 0 put marker kept -w json | jq .header.revision > "$work/revision" && eventually has_backed_up "$(cat "$work/revision")" &&
    refused encrypted backups verify && date -u +%FT%T.%3NZ > "$work/time" && sleep 3 && ctl 0 put marker overwritten
}
# The volume of member 2 stays. Helm rejects that; without Helm, the member must not serve its old data.
backup_is_restored() {
  local recovery=(--set etcd.recovery.id=second) restore
  restore=(--set "etcd.recovery.restore.enabled=true,etcd.recovery.restore.args={--revision=$(cat "$work/revision")}")
  uninstall && k delete pvc "data-$NAME-0" "data-$NAME-1" && refused 'Delete it before the restore' deploy "${recovery[@]}" "${restore[@]}" &&
    apply "${recovery[@]}" "${restore[@]}" && rolled_out 1 && k logs "$NAME-0" -c restore | grep 'restored into' && apply "${recovery[@]}" &&
    logs 2 'recovered without this member' && lose_volume 2 && add_member 0 1 && add_member 0 2 && rolled_out 3 &&
    is kept ctl 2 get marker --print-value-only && history_is_intact --ended && rejects_guest 1
}
backup_is_restored_as_one_member() {
  local values=(--set "etcd.replicaCount=1,etcd.recovery.id=third")
  unapply && delete_claims &&
    deploy "${values[@]}" --set "etcd.recovery.restore.enabled=true,etcd.recovery.restore.args={--time=$(cat "$work/time")}" &&
    rolled_out 1 && deploy "${values[@]}" && rolled_out 1 && eventually is kept ctl 0 get marker --print-value-only && uninstall
}

# step NAME COMMAND...: like `check`, but a failure ends the run.
step() {
  check "$@"
  [ "$failed" = 0 ] && return
  k get statefulsets,pods,pvc
  k logs -l "app.kubernetes.io/name=$NAME" --all-containers --prefix --tail=8 | cut -c 1-400
  verdict
  echo "logs: $LAB_RUN/log"
  exit 1
}
finish() {
  [ ! -d "$work" ] || touch "$work/stop"
  if [ "${E2E_KEEP:-0}" = 1 ]; then echo "kept: LAB_RUN=$LAB_RUN"; else lab down; fi
}
conclude() {
  verdict || exit 1
  [ "${E2E_KEEP:-0}" = 1 ] || { lab down && rm -rf --one-file-system "$LAB_RUN"; }
}
trap finish EXIT

step "the lab is up" lab up
step "the images are imported" import_images
step "the parent chart has its dependency" build_parent
step "a restricted namespace has the Secrets" create_namespace
if [ "${1:-}" = upgrade ]; then
  upgrade_from_older
  conclude
  exit
fi

step "a failed installation is retried, and denies the first request" failed_installation_is_retried_and_never_open
step "the parent's pod writes with the root password" parent_reaches_store
start_load
step "the clients write" eventually has_more_writes 20
step "a rolling upgrade loses no write" rolling_upgrade_keeps_serving --set etcd.image.tag=next
sed 's/^/                  /' "$work/rollout"
step "the budget allows one eviction at a time" budget_allows_one_eviction
step "all pods restart at once" all_pods_restart
step "helm upgrade rejects another size, peer TLS or authentication" helm_rejects_fixed_values
step "kubectl apply rejects them too" api_server_rejects_fixed_values
step "helm upgrade rejects a recovery of running members" helm_rejects_recovery_of_running_members
step "a member that lost its volume stays out until it is replaced" member_without_volume_is_replaced
step "helm uninstalls the release" uninstall
step "helm install rejects claims of other values" helm_rejects_fixed_values
step "without Helm's check, the member rejects its volume" member_rejects_volume_of_another_size
step "a reinstallation keeps the data and the password" reinstallation_keeps_data
step "the clients end" stop_load
step "empty members form no cluster while one with data is down" two_empty_members_form_no_cluster
step "the quorum is recovered from the last volume" quorum_is_recovered
step "deleted claims block an upgrade, and are rescued" deleted_claims_are_rescued
step "the backups are current and encrypted" backups_are_encrypted
step "a backup is restored to a revision" backup_is_restored
step "a backup is restored to a time, in another size" backup_is_restored_as_one_member
step "its claims are deleted" delete_claims

default_values
conclude

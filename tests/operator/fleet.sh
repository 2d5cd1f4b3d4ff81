# shellcheck shell=bash
# fleet.sh     ten tenants under one operator: installation, paced rollouts, healing, and getting a deleted namespace back.
#
# To be sourced after tenants.sh.
# shellcheck disable=SC2154,SC2015 # run.sh sets the variables, and show_fleet is meant to follow any failure

FLEET=$(seq -f 't%g' 0 9)
plugin() { lab exec "$BIN/kubectl-quorate" -n "$@"; }
tenant_ctl() { plugin "$1" ctl kv -- "${@:2}"; }
release() { helm upgrade --install kv "$here/../../charts/quorate-cluster" -n "$1" --create-namespace --reuse-values "${@:2}" >/dev/null; }
of_tenant() { t "$1" get quoratecluster kv -o json | jq -r "$2"; }
# count RESOURCE FILTER: the number of objects in all namespaces for which the jq filter holds.
count() { lab exec kubectl get "$1" -A -o json | jq "[.items[] | select($2)] | length"; }
holds() { echo "any(.status.conditions[]?; .type == \"$1\" and .status == \"True\") and .status.observedGeneration == .metadata.generation"; }
is_ready() { is true of_tenant "$1" "$(holds Ready) and .status.summary == \"3/3\""; }
show_fleet() { lab exec kubectl get quorateclusters,quoraterestores -A; plugin demo rollouts -A; return 1; }
is_backed_up() {
  local covered
  covered=$(t "$1" get quoratebackupschedule kv -o 'jsonpath={.status.incremental.coveredUntil}') && [ "$(date -d "${covered:-@0}" +%s)" -gt "$2" ]
}

fleet_is_installed() {
  local tenant
  k apply -f "$here/objects/s3.yaml" && k wait --for=condition=Ready pod/s3 --timeout=120s || return 1
  for tenant in $FLEET; do
    release "$tenant" --set storage.size=8Gi,storage.storageClassName=shared,resources.requests.cpu=10m,resources.requests.memory=32Mi \
      --set backup.s3.bucket=backups,backup.s3.endpoint=http://s3.demo.svc:7070,backup.pods.resources.requests.cpu=10m \
      --set backup.credentials.AWS_ACCESS_KEY_ID=testing,backup.credentials.AWS_SECRET_ACCESS_KEY=testing-secret \
      --set-string "backup.encryptionKey=$(openssl rand -hex 32)" || return 1
  done
  within 400 is 10 count quorateclusters "$(holds Ready)" &&
    within 300 is 10 count quoratebackupschedules "($(holds ContinuousBackup)) and ($(holds Verified))" || show_fleet || return 1
  refused 'the existing backups need' release t0 --set-string "backup.encryptionKey=$(openssl rand -hex 32)" || return 1
  refused 'encryption cannot be removed' t t0 patch quoratebackupstore kv --type=merge -p '{"spec":{"encryption":null}}' || return 1
  [ "$(lab exec kubectl get quoratebackupschedules -A -o json | jq '[.items[].status.nextAt] | unique | length')" -gt 7 ]
}

ctl_reaches_every_member() {
  local endpoints
  endpoints=$(t t1 get secret kv-client-tls -o 'jsonpath={.data.endpoints}' | base64 -d) &&
    is "$endpoints" of_tenant t1 '.status.endpoints | select(length == 4) | join(",")' &&
    tenant_ctl t1 put greeting hello && is hello tenant_ctl t1 get greeting --print-value-only &&
    tenant_ctl t1 endpoint status --cluster -w json | jq -e 'map(.Status.header.member_id) | unique | length == 3' &&
    tenant_ctl t1 snapshot save "$work/t1.db" && ! tenant_ctl t1 lease revoke 1
}

# The certificate is checked against the node's address, and each port leads to its own member.
members_have_own_services() {
  local address key endpoints
  address=$(lab exec kubectl get node node1 -o 'jsonpath={.status.addresses[?(@.type=="InternalIP")].address}') &&
    release t5 --set service.type=NodePort --set-literal "service.members.address=$address:3238{ordinal}" && within 200 is_ready t5 || show_fleet || return 1
  for key in ca.crt tls.crt tls.key externalEndpoints; do
    t t5 get secret kv-client-tls -o json | jq -r ".data[\"$key\"] | @base64d" >"$KEYS/$key" || return 1
  done
  endpoints=$(<"$KEYS/externalEndpoints")
  local ctl=(lab exec "$BIN/quoratectl" --cacert "$KEYS/ca.crt" --cert "$KEYS/tls.crt" --key "$KEYS/tls.key" --endpoints "$endpoints")
  within 30 "${ctl[@]}" endpoint health && "${ctl[@]}" endpoint status -w json | jq -e 'map(.Status.header.member_id) | unique | length == 3' &&
    "${ctl[@]}" member list | grep "kv-2,.*https://$address:32382" &&
    t t5 patch quoratecluster kv --type=merge -p '{"spec":{"service":{"members":null}}}' &&
    within 30 is '' t t5 get services -l quorate.io/member -o name && within 200 is_ready t5
}

in_state() { count quorateclusters ".status.rollout.state == \"$1\""; }
failed_rollout_halts_the_fleet() {
  local tenant
  release t0 --set image.tag=nowhere && within 120 is 1 in_state Failed || show_fleet || return 1
  for tenant in $FLEET; do release "$tenant" --set config.logLevel=warn || return 1; done
  within 60 is 9 in_state Waiting && plugin demo rollouts -A | grep 't9/kv *Waiting *rollouts are halted until t0/kv' && still 10 is 0 in_state Running || show_fleet
}
repair_does_not_wait() {
  local before
  before=$(of_tenant t1 '.status.members[1].id') && t t1 delete pvc/data-kv-1 pod/kv-1 --wait=false &&
    within 120 is true of_tenant t1 ".status.summary == \"3/3\" and .status.members[1].id != \"$before\"" && is 1 in_state Failed || show_fleet
}
fleet_rolls_three_at_once() {
  local most=0 running deadline=$((SECONDS + 600))
  release t0 --set image.tag=e2e || return 1
  until plugin demo rollouts -A | grep '^10 of 10'; do
    running=$(in_state Running) && ((SECONDS < deadline)) || show_fleet || return 1
    most=$((running > most ? running : most))
    sleep 2
  done
  is 3 echo "$most"
}

tolerance() { of_tenant t2 '.status.conditions[] | select(.type == "FaultTolerant") | .reason'; }
voter_returns_after_a_drain() {
  local node
  within 200 is SpreadOverZones tolerance && node=$(t t2 get pod kv-1 -o 'jsonpath={.spec.nodeName}') &&
    lab exec kubectl cordon "$node" && t t2 delete pod kv-1 && within 120 is QuorumOnOneNode tolerance && within 60 is_ready t2 &&
    lab exec kubectl uncordon "$node" && within 150 is SpreadOverZones tolerance && within 60 is_ready t2 || show_fleet
}

# The operator keeps the volumes of claims that are deleted under their pods, and those prevent a restore.
total_loss_is_restored() {
  local volumes written
  tenant_ctl t3 put survivor yes && written=$(date +%s) && within 90 is_backed_up t3 "$written" &&
    mapfile -t volumes < <(of_tenant t3 '.status.volumes[].volume') && t t3 delete pvc --all --wait=false &&
    within 30 is Retain lab exec kubectl get pv "${volumes[2]}" -o 'jsonpath={.spec.persistentVolumeReclaimPolicy}' &&
    t t3 delete pods kv-0 kv-1 kv-2 && still 30 is '' t t3 get quoraterestores -o name && lab exec kubectl delete pv "${volumes[@]}" &&
    within 300 is Succeeded t t3 get quoraterestores -o 'jsonpath={.items[*].status.phase}' && within 60 is_ready t3 &&
    is yes tenant_ctl t3 get survivor --print-value-only || show_fleet
}

restore_object() { plugin t4 restore-object kv --etcd-prefix /guest "$@"; }
# Creates ConfigMaps until $work/stop exists, and counts them in $work/written. Ends at the first failure.
write_elsewhere() {
  local count=0
  until [ -e "$work/stop" ]; do a t4 create configmap "later-$((++count))" >/dev/null && echo "$count" >"$work/written" || return 1; done
}
later_writes() { a t4 get configmaps -o name | grep -c /later-; }
# The tenant has no controllers, so this does the namespace controller's part.
delete_namespace() {
  a t4 delete namespace web --wait=false && a t4 -n web delete configmaps,secrets,deployments --all &&
    a t4 get namespace web -o json | jq '.spec.finalizers = []' | a t4 replace --raw /api/v1/namespaces/web/finalize -f - >/dev/null &&
    ! a t4 get namespace web
}
deleted_namespace_comes_back() {
  local writer before deleted result=0
  guest_keys && t t4 create secret generic guest-keys --from-file="$work/guest" &&
    sed "s/NAME/kv/g; s/demo/t4/g" "$here/objects/guest.yaml" | t t4 apply -f - && tenant_serves t4 && a t4 create namespace web &&
    a t4 -n web create configmap settings --from-literal=color=red && a t4 -n web create secret generic login --from-literal=password=topsecret &&
    a t4 -n web create deployment shop --image=shop && sleep 2 && before=$(date -u +%FT%TZ) && sleep 2 &&
    a t4 -n web patch configmap settings -p '{"data":{"color":"blue"}}' || return 1
  write_elsewhere &
  writer=$!
  delete_namespace && deleted=$(date +%s) && within 90 is_backed_up t4 "$deleted" &&
    restore_object --namespace web 2>"$work/notes" | a t4 apply -f - && grep 'secrets/web/login was deleted at' "$work/notes" &&
    is blue a t4 -n web get configmap settings -o 'jsonpath={.data.color}' && a t4 -n web get secret/login deployment/shop &&
    restore_object --time "$before" --namespace web --resource ConfigMap --name settings | grep 'color: red' || result=1
  touch "$work/stop"
  cat "$work/notes"
  wait "$writer" && [ $result = 0 ] && is "$(<"$work/written")" later_writes &&
    ! { t t4 logs -l app.kubernetes.io/name=quorate-agent --tail=-1; t t4 get events,pods,jobs,quoratebackupstores -o yaml; } | grep -E 'dG9wc2VjcmV0|color'
}
restore_object_needs_the_secret() {
  t t4 create role all-but-secrets --verb='*' --resource=quorateclusters,quoratebackupstores,quoratebackupschedules,jobs,pods,pods/portforward &&
    t t4 create rolebinding visitor --role=all-but-secrets --user=visitor && refused kv-client-tls restore_object --namespace web --as visitor
}
# The spec does not know of this authentication.
restore_object_follows_the_members_authentication() {
  t t6 create role client --verb='*' --resource=quorateclusters,quoratebackupstores,quoratebackupschedules,jobs,pods,pods/portforward &&
    t t6 create role client-secret --verb=get --resource=secrets --resource-name=kv-client-tls &&
    t t6 create rolebinding client --role=client --user=visitor && t t6 create rolebinding client-secret --role=client-secret --user=visitor &&
    refused 'found no deleted object' plugin t6 restore-object kv --namespace web --as visitor &&
    refused kv-operator-tls plugin t6 restore-object kv --namespace web --time 2020-01-01T00:00:00Z --as visitor &&
    tenant_ctl t6 user add root --no-password && tenant_ctl t6 auth enable &&
    refused kv-operator-tls plugin t6 restore-object kv --namespace web --as visitor &&
    refused 'found no deleted object' plugin t6 restore-object kv --namespace web
}

fleet() {
  check "helm installs the operator" install_operator
  check "one command installs each of ten tenants, with verified backups at different times" fleet_is_installed
  check "kubectl quorate ctl reaches every member" ctl_reaches_every_member
  check "a deleted namespace comes back while its API server serves" deleted_namespace_comes_back
  check "  only for someone who may read the client Secret" restore_object_needs_the_secret
  check "  or the operator's, once someone has enabled authentication" restore_object_follows_the_members_authentication
  check "each member gets a Service of its own" members_have_own_services
  check "a failed rollout halts the others" failed_rollout_halts_the_fleet
  check "  but not a repair" repair_does_not_wait
  check "  they then roll three at once" fleet_rolls_three_at_once
  check "a voter leaves a shared node after a drain" voter_returns_after_a_drain
  check "a cluster is restored once all its volumes are gone" total_loss_is_restored
  check "the operator was refused nothing and did not panic" operator_log_is_clean
}

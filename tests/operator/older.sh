# older.sh     an upgrade from an older release, where its programs and charts are at hand (OLDER): its clusters serve on, and its backups
#              are restored.
#
# To be sourced after certificates.sh. To be run when no operator is installed.

image_of_older() {
  local i
  "$here/../../scripts/dist.sh" "$OLDER/bin" "$work/older" && "$here/../../scripts/pack-image.py" localhost/quorate:older "$work/older" "$work/older.tar" || return 1
  for i in 1 2 3; do lab node "$i" exec ctr -n k8s.io images import "$work/older.tar" || return 1; done
  rm -rf "$work/older" "$work/older.tar"
}
# older_cluster NAME SETTINGS: made by the older chart.
older_cluster() {
  KEYS=$work/keys-$CLUSTER
  mkdir -p "$KEYS" && helm install "$CLUSTER" "$OLDER/charts/quorate-cluster" -n demo --set "storage.size=1Gi,storage.whenDeleted=Delete,$1" &&
    k wait --for=condition=Ready "quoratecluster/$CLUSTER" --timeout=180s && take_keys
}
# The clients of the cluster that is upgraded lose no write, and wait for at most 15 s.
load_was_served() {
  local gap lost violations
  stop_load && read -r gap _ _ lost violations < <(judged "$1" "$(milliseconds)" --ended) &&
    echo "longest gap $gap ms, $lost lost, $violations violations" && [ "$gap" -le 15000 ] && [ "$lost $violations" = '0 0' ]
}
# Prints what newer defaults would change: the action for a full store, the quota and the open ports.
defaults_in_effect() { resource '(.spec.maintenance | .quotaExceeded // .fullStore), .status.defaultQuotaBytes' && has "networkpolicy/$CLUSTER" '[.spec.ingress[] | select(.from == null) | .ports[].port] | sort'; }
# A schedule and a cluster of the older release use the fields that this one has renamed.
renamed_fields_in_use() {
  k apply -f - <<<'{"apiVersion": "quorate.io/v1alpha1", "kind": "QuorateBackupSchedule", "metadata": {"name": "elder"},
    "spec": {"clusterRef": {"name": "elder"}, "storeRef": {"name": "'"$(k get quoratebackup elder-before -o 'jsonpath={.spec.storeRef.name}')"'"},
    "schedule": "0 3 1 1 *", "deltas": {"interval": "2s"}}}' && within 120 is True schedule_condition ContinuousBackup
}
schedule_condition() { k get quoratebackupschedule elder -o json | jq -r ".status.conditions[]? | select(.type == \"$1\") | .status"; }
fields_moved() {
  has quoratecluster/elder '.spec.maintenance == {quotaExceeded: {action: "Heal", keepRevisions: 77}}' &&
    has quoratebackupschedule/elder '.spec.incremental.interval == "2s" and .spec.deltas == null' &&
    has deployment/elder-deltas '.spec.template.spec.containers[0].image == "localhost/quorate:e2e" and .status.updatedReplicas == .status.availableReplicas' &&
    k get quoratecluster elder --show-managed-fields -o json | jq -e 'all(.metadata.managedFields[]; .manager != "quorate-migration")' &&
    is '' schedule_condition Flowing && is True schedule_condition ContinuousBackup &&
    grep 'rename deltas to incremental' <<<"$(k patch quoratebackupschedule elder --type=merge -p '{"spec": {"deltas": {}}}' 2>&1)"
}
older_release_upgraded() {
  local CLUSTER=elder KEYS before defaults from result
  image_of_older && install_operator "$OLDER/charts" older && older_cluster replicas=3,networkPolicy.enabled=true,maintenance.fullStore.keepRevisions=77 && fill 1 50 && store_here &&
    backed_up elder-before && renamed_fields_in_use && fill 51 60 && before=$(pod_uids) && defaults=$(defaults_in_effect) || return 1
  cert_manager_up && (CLUSTER=issued && older_cluster 'replicas=3,tls.mode=CertManager,tls.issuerRef.name=own' && fill 1 10) || return 1
  start_load && within 30 more_writes 50 && from=$(milliseconds) || return 1
  helm upgrade quorate-operator "$here/../../charts/quorate-operator" -n quorate-system --wait --timeout 120s --reuse-values --set image.tag=e2e &&
    still 30 is "$before" pod_uids && within 60 fields_moved && within 90 settled 3 && is localhost/quorate:older images_used && rejects 2380 elder-client-tls && fill 61 70 && is 70 keys_held &&
    within 60 has pvc/data-elder-0 '.metadata.annotations["argocd.argoproj.io/sync-options"]' || { shown quoratecluster elder; return 1; }
  (CLUSTER=issued KEYS=$work/keys-issued && within 60 is Steady rotation && within 60 settled 3 && is 10 keys_held && take_keys && is 10 keys_held && drop)
  cert_manager_down $? || return 1
  helm get values elder -n demo -o yaml | sed s/fullStore/quotaExceeded/ > "$work/elder.yaml" &&
    helm upgrade elder "$here/../../charts/quorate-cluster" -n demo -f "$work/elder.yaml" --set image.tag=e2e && within 240 is localhost/quorate:e2e images_used && within 120 settled 3 &&
    is "$defaults" defaults_in_effect && is 70 keys_held && load_was_served "$from" && within 30 hashes_match || { shown quoratecluster elder; return 1; }
  k delete quoratebackupschedule elder && (CLUSTER=again && own replicas=3,bootstrap.restore.backupRef.name=elder-before && take_keys && is 50 keys_held && added_members_agree && drop) && drop && k delete quoratebackup elder-before
  result=$?
  helm uninstall quorate-operator -n quorate-system --wait --timeout 60s && return $result
}

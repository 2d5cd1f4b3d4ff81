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
# pods_follow_the_upgrade UIDS: the operator restarts the members that 0.1.0 created once, and no others.
pods_follow_the_upgrade() {
  if grep -qx 'version: 0.1.0' "$OLDER/charts/quorate-operator/Chart.yaml"; then within 240 all_new; else still 30 is "$1" pod_uids; fi
}
older_release_upgraded() {
  local CLUSTER=elder KEYS before result
  image_of_older && install_operator "$OLDER/charts" older &&
    older_cluster replicas=3 && fill 1 50 && store_here && backed_up elder-before && fill 51 60 && before=$(pods -o 'jsonpath={.items[*].metadata.uid}') || return 1
  cert_manager_up && (CLUSTER=issued && older_cluster 'replicas=3,tls.mode=CertManager,tls.issuerRef.name=own' && fill 1 10) || return 1
  helm upgrade quorate-operator "$here/../../charts/quorate-operator" -n quorate-system --wait --timeout 120s --set image.repository=localhost/quorate,image.tag=e2e,image.pullPolicy=Never &&
    tr ' ' '\n' <<<"$before" > "$work/uids" && pods_follow_the_upgrade "$before" && within 90 settled 3 && is localhost/quorate:older images_used && rejects 2380 elder-client-tls && fill 61 70 && is 70 keys_held || { shown quoratecluster elder; return 1; }
  (CLUSTER=issued KEYS=$work/keys-issued && within 60 is Steady rotation && within 60 settled 3 && is 10 keys_held && take_keys && is 10 keys_held && drop)
  cert_manager_down $? || return 1
  change '{"image":{"tag":"e2e"}}' && within 240 is localhost/quorate:e2e images_used && within 120 settled 3 && is 70 keys_held && within 30 hashes_match || { shown quoratecluster elder; return 1; }
  (CLUSTER=again && own replicas=3,bootstrap.restore.backupRef.name=elder-before && take_keys && is 50 keys_held && added_members_agree && drop) && drop && k delete quoratebackup elder-before
  result=$?
  helm uninstall quorate-operator -n quorate-system --wait --timeout 60s && return $result
}

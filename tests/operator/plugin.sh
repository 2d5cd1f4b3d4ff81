# plugin.sh     steps by `kubectl quorate`, as a person types them.
#
# To be sourced after disaster_recovery.sh.

kq() { lab exec "$BIN/kubectl-quorate" -n demo "$@"; }
# On the cluster that clients write to: what stops nobody. On one of its own: sleep, a restart, and a restore that takes writes back.
plugin_used() {
  local to=2 backup uid
  [ "$(leader)" != "$CLUSTER-2" ] || to=1
  kq status "$CLUSTER" | grep -E "^demo/$CLUSTER: .*3/3" && kq promote "$CLUSTER" "$CLUSTER-$to" && is "$CLUSTER-$to" leader && kq logs "$CLUSTER" --tail 3 | grep -q "^$CLUSTER-0 {" &&
    kq report "$CLUSTER" -o "$work/report" && grep -q 'kind: QuorateCluster' "$work/report/quorateclusters.yaml" && [ -s "$work/report/$CLUSTER-0.log" ] && [ ! -e "$work/report/secrets.yaml" ] || return 1
  local CLUSTER=nap KEYS
  store_here && own replicas=1 && take_keys && fill 1 5 && backup=$(kq backup nap --store here | tee /dev/stderr | sed -n 's/^QuorateBackup //p') && fill 6 9 &&
    kq hibernate nap && within 60 no_pods && kq wake nap && within 90 settled 1 && is 9 keys_held || { shown quoratecluster nap; return 1; }
  uid=$(uid_of pod nap-0) && kq restart nap && within 90 replaced pod nap-0 "$uid" && within 90 settled 1 &&
    [[ $(kq restore nap --backup "$backup" <<<other 2>&1) == *'replaces all data'* ]] || { shown quoratecluster nap; return 1; }
  is 9 keys_held && kq restore nap --backup "$backup" --yes && within 60 settled 1 && is 5 keys_held && added_members_agree && drop || { shown quoratecluster nap; return 1; }
  k delete quoratebackups --all && k delete quoraterestores --all
}

# Helm upgrades a cluster that the plugin has hibernated or woken. The hibernation and the deletion each take a backup first.
planned_stops_wait_for_backups() {
  local CLUSTER=idle KEYS
  local upgrade=(helm upgrade idle "$here/../../charts/quorate-cluster" -n demo --reuse-values)
  store_here && own replicas=1,hibernated=false && take_keys && fill 1 5 &&
    resource_of QuorateBackupSchedule idle '{clusterRef: {name: idle}, storeRef: {name: here}, schedule: "@yearly"}' &&
    kq hibernate idle && within 180 no_pods && is True condition BackedUp && "${upgrade[@]}" --set config.logLevel=warn && still 5 no_pods &&
    kq wake idle && "${upgrade[@]}" --set replicas=3 && within 240 settled 3 && is '' condition BackedUp && fill 6 9 || { shown quoratecluster idle; return 1; }
  k delete quoratecluster idle --timeout=240s && drop && within 60 is '' volumes && k delete quoratebackupschedule idle &&
    own 'replicas=1,bootstrap.restore.storeRef.name=here,bootstrap.restore.clusterName=idle' && take_keys && is 9 keys_held &&
    is 268435456 resource .status.quotaBytes || { shown quoratecluster idle; return 1; }
  # The deletion of a hibernated cluster verifies its backup instead.
  resource_of QuorateBackupSchedule idle '{clusterRef: {name: idle}, storeRef: {name: here}, schedule: "@yearly"}' &&
    kq hibernate idle && within 180 no_pods && is True condition BackedUp && k delete quoratecluster idle --cascade=foreground --timeout=240s &&
    drop && within 60 is '' volumes && k delete quoratebackupschedule idle && k delete quoratebackups -l quorate.io/schedule=idle || { shown quoratecluster idle; return 1; }
}

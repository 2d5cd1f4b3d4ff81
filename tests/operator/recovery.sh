# shellcheck shell=bash
# recovery.sh     steps that recover a cluster by its name, and follow the advice in its status.
#
# Sourced by run.sh, after disaster_recovery.sh.
: "${work:?}"

has() { k get "$1" -o json | jq -e "$2"; }
stalled_with() { resource '.status.conditions[]? | select(.type == "Stalled" and .status == "True") | .message' | grep -F -- "$1"; }
serves_keys() { within 180 is True condition Ready && take_keys && within 30 settled 1 && within 30 is "$1" keys_held; }
delete_cluster() { k delete quoratecluster "$CLUSTER" && within 90 no_pods; }
auto_cluster() { resource_of QuorateCluster "$CLUSTER" "{replicas: 1, bootstrap: {auto: {storeRef: {name: $1}}}}"; }
accepts_loss() { k patch quoratecluster "$CLUSTER" --type=merge -p "{\"spec\":{\"bootstrap\":{\"auto\":{\"acceptDataLoss\":$1}}}}"; }

# One manifest starts empty, adopts its volumes, and restores its backups.
one_manifest_recovers() {
  local CLUSTER=auto KEYS=$work/keys-auto
  mkdir -p "$KEYS" && store_here &&
    auto_cluster typo && within 30 stalled_with 'QuorateBackupStore typo does not exist' && auto_cluster here && serves_keys 0 &&
    fill 1 5 && backed_up auto-five && fill 6 7 && delete_cluster && auto_cluster here && serves_keys 7 &&
    delete_cluster && k delete pvc data-auto-0 && kq backups auto --store here | grep -F 'auto-five' &&
    unreadable_backup_stops_bootstrap && serves_keys 5 && has qc/auto '.status.bootstrap.plan.revision == 2' &&
    refused 'bootstrap cannot be changed' auto_cluster other && accepts_loss true && accepts_loss null && copies_do_not_run &&
    delete_cluster && k delete pvc/data-auto-0 quoratebackup/auto-five quoratetask/auto-compact && return
  shown quoratecluster auto
}

unreadable_backup_stops_bootstrap() {
  local job
  object_away auto-five && auto_cluster here && within 90 stalled_with 'has no object' && ! k get pvc data-auto-0 &&
    job=$(stalled_with 'delete job' | sed 's/.*delete job \([^ ]*\).*/\1/') && object_back auto-five && k delete job "$job"
}

# Recreates a backup and a task as Velero does: with their annotations, and without their status.
copies_do_not_run() {
  local objects=(quoratebackup/auto-five quoratetask/auto-compact) location
  resource_of QuorateTask auto-compact '{clusterRef: {name: auto}, type: Compact}' && within 60 is Succeeded phase_of quoratetask auto-compact &&
    location=$(has "${objects[0]}" .status.location) &&
    k get "${objects[@]}" -o json | jq '.items[] |= (del(.status) | .metadata |= {name, annotations})' >"$work/copies.json" &&
    k delete "${objects[@]}" && k create -f "$work/copies.json" && within 30 is Failed phase_of quoratetask auto-compact &&
    within 30 has "${objects[0]}" ".status.phase == \"Succeeded\" and .status.location == $location"
}

# A follower misses writes that are backed up, and the others are lost. The recovery overtakes a waiting
# task and stops. The restore that it advises returns those writes.
recovery_defers_to_newer_backups() {
  local CLUSTER=ahead KEYS nodes=(node1 node2 node3) status=0
  store_here && own replicas=3 && take_keys && fill 1 5 || return 1
  resource_of QuorateBackupSchedule ahead '{clusterRef: {name: ahead}, storeRef: {name: here}, schedule: "0 3 1 1 *", incremental: {interval: 1s}}' &&
    within 120 has qbs/ahead '.status.incremental.revision == 2 and (.status.windows | length) == 1' &&
    k cordon "${nodes[@]}" && k delete pod ahead-2 && within 20 fill 6 9 && within 90 has qbs/ahead '.status.incremental.revision > 2' &&
    k delete pvc data-ahead-0 data-ahead-1 --wait=false && k delete pod ahead-0 ahead-1 || status=1
  k uncordon "${nodes[@]}" && [ $status = 0 ] && within 120 is False condition QuorumHealthy &&
    resource_of QuorateTask waiting '{clusterRef: {name: ahead}, type: Defragment}' && sleep 1 &&
    resource_of QuorateTask recover "{clusterRef: {name: ahead}, type: RecoverQuorum, confirm: \"$(id_of)\"}" &&
    within 120 has quoratetask/recover '.status.step | contains("the backups reach revision")' &&
    within 20 has quoratetask/waiting '.status.step | contains("waiting for recover")' &&
    resource_of QuorateRestore ahead "{clusterRef: {name: ahead}, confirm: \"$(id_of)\", source: $(stalled_with backups | grep -o '{.*}')}" &&
    within 360 is Succeeded phase_of quoraterestore ahead && within 30 is 9 keys_held &&
    k delete quoratetask/{waiting,recover} quoraterestore/ahead qbs/ahead && drop_with_kept_claims && k delete quoratebackups -l quorate.io/schedule=ahead && return
  shown quoratetask recover
}

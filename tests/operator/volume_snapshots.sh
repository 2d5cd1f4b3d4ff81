# volume_snapshots.sh     backups that the storage provider takes.
#
# To be sourced after disaster_recovery.sh.

# A follower's volume is copied in the middle of its work. A server reads all of the copy and shows the same as the cluster; a cluster that
# begins with it has what was acknowledged before the backup was asked for.
volumes_snapshotted() {
  lab exec kubectl apply -k "$SNAPSHOT_CRDS" && within 30 lab exec kubectl get volumesnapshots -A && cp "$HISTORY" "$work/history-before" &&
    k apply -f "$here/objects/snapshots.yaml" && within 60 is Succeeded phase_of quoratebackup disk && within 120 is True verified disk &&
    k get quoratebackup disk -o json | jq -e '.status | .keys > 0 and .hashKV > 0 and any(.conditions[]; .message | contains("same HashKV"))' ||
    { k get volumesnapshots,jobs,pods -o wide; k get quoratebackup disk -o json | jq -c .status; return 1; }
  local CLUSTER=again KEYS=$work/keys-again HISTORY=$work/history-before
  mkdir -p "$KEYS" && helm install "$CLUSTER" "$here/../../charts/quorate-cluster" -n demo --set storage.size=1Gi,storage.whenDeleted=Delete,replicas=3,bootstrap.restore.backupRef.name=disk &&
    k wait --for=condition=Ready "quoratecluster/$CLUSTER" --timeout=240s && take_keys && judged 0 1 && added_members_agree && drop || { shown quoratecluster again; return 1; }
  k delete quoratebackup/disk && k delete volumesnapshots --all --timeout=30s
}
# A schedule keeps no more than it should, and a cluster goes back to what it took, in place.
back_to_a_volume_snapshot() {
  local CLUSTER=again KEYS
  lab exec kubectl apply -k "$SNAPSHOT_CRDS" && within 30 lab exec kubectl get volumesnapshots -A && k apply -f "$here/objects/snapshots.yaml" &&
    own replicas=1 && take_keys && fill 1 20 && scheduled_to_disks && fill 21 40 && restore_of "$(newest_of disks)" back && within 240 is Succeeded phase_of quoraterestore back && is 20 keys_held && added_members_agree || { shown quoraterestore back; return 1; }
  is disks k get quoratebackup back-safety -o 'jsonpath={.spec.storeRef.name}' && drop_with_kept_claims && k delete quoraterestore/back quoratebackup/disk quoratebackup/back-safety quoratebackupschedule/disks &&
    k delete volumesnapshots --all --timeout=30s
}
verified() { k get quoratebackup "$1" -o json | jq -r '.status.conditions[]? | select(.type == "Verified") | .status'; }
# One a minute, of which one is kept: the older VolumeSnapshot goes with its backup.
scheduled_to_disks() {
  local first
  k apply -f - <<<'{"apiVersion": "quorate.io/v1alpha1", "kind": "QuorateBackupSchedule", "metadata": {"name": "disks"}, "spec": {"clusterRef": {"name": "again"}, "storeRef": {"name": "disks"}, "schedule": "* * * * *", "keepLast": 1}}' &&
    within 90 newest_of disks && first=$(snapshot_of "$(newest_of disks)") && within 90 gone volumesnapshot "$first" &&
    k patch quoratebackupschedule disks --type=merge -p '{"spec":{"suspend":true}}' && within 30 none_under_way disks
}
none_under_way() { k get quoratebackups -l "quorate.io/schedule=$1" -o json | jq -e '(.items | length) > 0 and all(.items[]; .status.phase == "Succeeded")'; }
newest_of() { k get quoratebackups -l "quorate.io/schedule=$1" -o json | jq -er '[.items[] | select(.status.phase == "Succeeded") | .metadata.name] | sort | last'; }
snapshot_of() { k get quoratebackup "$1" -o 'jsonpath={.status.location}'; }

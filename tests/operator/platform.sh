# shellcheck shell=bash disable=SC2034 # ask.sh reads CLUSTER and KEYS.
# platform.sh     steps that follow the manual's rescue of deleted claims, and retry installations.
#
# Sourced by run.sh, after mistakes.sh.
: "${work:?}"

eviction_of() {
  k create --raw "/api/v1/namespaces/demo/pods/$1/eviction?dryRun=All" -f - <<<"{\"apiVersion\":\"policy/v1\",\"kind\":\"Eviction\",\"metadata\":{\"name\":\"$1\"}}"
}
volume_of() { k get pvc "data-$CLUSTER-$1" -o 'jsonpath={.spec.volumeName}'; }
prune_claims() { k delete pvc -l "app.kubernetes.io/instance=$CLUSTER" --wait=false && within 20 stalled_with 'is Retain'; }

# The pending rollout replaces the first member as soon as the others hold the data.
deleted_claims_are_replaced() {
  local CLUSTER=pruned KEYS before
  own replicas=1 && take_keys && fill 1 5 && before=$(pod_uids) && prune_claims &&
    within 20 refused 'disruption budget' eviction_of pruned-0 && refused 'cannot hibernate' kq hibernate pruned &&
    change '{"replicas":0,"config":{"logLevel":"warn"}}' && still 10 is "$before" pod_uids &&
    change '{"replicas":3}' && within 240 settled 3 && is 5 keys_held && drop && return
  shown quoratecluster pruned
}

retained_volumes_are_bound_again() {
  local CLUSTER=rebound KEYS volume uid
  own replicas=1 && take_keys && fill 1 5 && volume=$(volume_of 0) && uid=$(uid_of pvc data-rebound-0) && prune_claims &&
    k delete pod rebound-0 && within 60 replaced pvc data-rebound-0 "$uid" &&
    kq hibernate rebound && k wait --for=delete pod/rebound-0 --timeout=60s && k delete pvc data-rebound-0 &&
    k patch pv "$volume" --type=merge -p '{"spec":{"claimRef":{"uid":null,"resourceVersion":null}}}' &&
    kq wake rebound && within 120 settled 1 && is "$volume" volume_of 0 && is 5 keys_held && drop && return
  shown quoratecluster rebound
}

# retried BOOTSTRAP: the first installation creates its claim, but its member is never scheduled.
retried() {
  resource_of QuorateCluster "$CLUSTER" "{replicas: 1, pod: {overrides: {schedulingGates: [{name: late}]}}, bootstrap: $1}" &&
    within 90 has "pvc/data-$CLUSTER-0" '.metadata.annotations["quorate.io/contents"] and .spec.volumeName' &&
    within 90 k get pod "$CLUSTER-0" && delete_cluster &&
    resource_of QuorateCluster "$CLUSTER" "{replicas: 1, bootstrap: $1}"
}
delete_cluster_and_claim() { delete_cluster && k delete pvc "data-$CLUSTER-0"; }
installations_are_retried() {
  local CLUSTER=retry KEYS=$work/keys-retry
  local import='{importFrom: {endpoints: ["http://127.0.0.1:1"]}}'
  mkdir -p "$KEYS" && store_here &&
    retried null && serves_keys 0 && fill 1 5 && backed_up retry-five && delete_cluster &&
    resource_of QuorateCluster retry '{replicas: 1}' && within 30 stalled_with 'belongs to another cluster' && delete_cluster_and_claim &&
    retried '{restore: {backupRef: {name: retry-five}}}' && serves_keys 5 && delete_cluster_and_claim &&
    retried "$import" && within 90 has pvc/data-retry-0 '.metadata.annotations["quorate.io/contents"] == "Incomplete"' && delete_cluster &&
    resource_of QuorateCluster retry "{replicas: 1, bootstrap: $import}" && within 90 has qc/retry '.status.dataStep == "Import"' && delete_cluster &&
    auto_cluster here && serves_keys 5 && delete_cluster_and_claim &&
    k delete quoratebackup retry-five && return
  shown quoratecluster retry
}

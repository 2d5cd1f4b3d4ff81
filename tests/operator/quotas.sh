# shellcheck shell=bash
# quotas.sh     the default quota, prefix quotas and the preferred leader zone. run.sh sources it.

zone_of_leader() { k get node "$(k get pod "$(leader)" -o 'jsonpath={.spec.nodeName}')" -o 'jsonpath={.metadata.labels.topology\.kubernetes\.io/zone}'; }

# Only the first use of the two fields restarts the members.
quotas_and_leader_zone_follow_the_spec() {
  # shellcheck disable=SC2034 # The sourced functions read KEYS.
  local CLUSTER=zoned KEYS before
  own replicas=3,scheduling.antiAffinity=Required && take_keys && is $((256 << 20)) quota && is $((256 << 20)) resource .status.defaultQuotaBytes || return 1
  change '{"preferredLeaderZone":"zone2","prefixQuotas":[{"prefix":"/a b/","limit":10}]}' && within 240 settled 3 &&
    within 120 is zone2 zone_of_leader && refused 'prefix "/a b/" has reached its quota' ctl 0 put '/a b/key' value || return 1
  before=$(pod_uids) && change '{"preferredLeaderZone":"zone3","prefixQuotas":[{"prefix":"/a b/","limit":"1Mi"}]}' &&
    within 180 ctl 0 put '/a b/key' value && within 180 is zone3 zone_of_leader && is "$before" pod_uids && drop
}

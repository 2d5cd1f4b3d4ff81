# lifecycle.sh     the steps of `run.sh lifecycle`. Source it after disaster_recovery.sh.
# shellcheck shell=bash

# Expects a cluster of three members with the guest API server and the clients running on it.
lifecycle() {
  step "scale 3 to 5" 5 grows
  step "scale 5 to 3" 8 shrinks
  check "the clients end" stop_load
  check "every acknowledged write is there, and nothing else" judged 0 1 --ended
  check "back up the API server's cluster" guest_backed_up
  check "restore it in place" guest_restored
  check "  the API server has the objects of the backup, and stores new ones" guest_matches_backup
  check "  every acknowledged write is still there" judged 0 1
  check "  the checker detects a deleted write" judge_bites
  check "the operator was refused nothing and did not panic" operator_log_is_clean
}

guest_backed_up() {
  g create namespace restored && g create configmap before -n restored && store_here && backed_up guest &&
    g delete configmap before -n restored && g create configmap after -n restored
}

guest_restored() {
  restore_of guest guest && within 300 is Succeeded phase_of quoraterestore guest && within 60 settled 3 &&
    within 30 hashes_match && return
  shown quoraterestore guest
}

# resourceVersion=0 reads the API server's watch cache, which must notice the restore without a restart.
guest_matches_backup() {
  within 120 is before guest_configmaps '' && within 60 is before guest_configmaps 0 && guest_serves
}

guest_configmaps() {
  g get --raw "/api/v1/namespaces/restored/configmaps?resourceVersion=$1" | jq -r '[.items[].metadata.name] | join(" ")'
}

#!/usr/bin/env bash
# run.sh [lifecycle|short|full|cert-manager|upgrade|endurance|quick-start|fleet]     the operator in a real Kubernetes on this machine, whose own API server runs on Quorate.
#
# Brings up the lab with three nodes, builds and imports the image, installs the operator by its chart, makes a cluster of three,
# puts a second kube-apiserver on it, and works on the cluster, step by step, while clients write and read. After each step every
# acknowledged write must be there. Prints a line a step: seconds, longest time without an acknowledged write, lost writes.
# lifecycle (CI) scales the cluster, backs it up and restores it in place under that API server.
# short (make test-system) includes scaling, a rollout, a repair, quorum recovery and a restore in place. full runs every step.
# cert-manager, upgrade, endurance, quick-start and fleet each run one scenario, without those clients.
#
#   BIN            folder of the release programs (default target/release), quorate-operator and operator-load among them
#   E2E_KEEP       1 leaves the lab running at the end; LAB_RUN=... tests/kubernetes/lab.sh down ends it
#   CERT_MANAGER, CERT_MANAGER_CRDS   cert-manager's controller, and the folder of its definitions, for cert-manager and upgrade
#   OLDER          an older release: its programs in bin/, its charts in charts/, for upgrade and endurance
#   OPERATOR_STEPS       a pattern: of the steps that work on the running cluster, only those whose name matches
# Needs what tests/kubernetes needs: root with CAP_SYS_ADMIN, containerd, runc, Go.
set -uo pipefail
here=$(cd "$(dirname "$0")" && pwd)
tier=${1:-full}
case $tier in
  lifecycle|short|full|endurance|quick-start|fleet) ;;
  upgrade) : "${OLDER:?must name the directory of an older release}" ;&
  cert-manager) : "${CERT_MANAGER:?must name the controller}" "${CERT_MANAGER_CRDS:?must name the directory of its CRDs}" ;;
  *) echo "usage: run.sh [lifecycle|short|full|cert-manager|upgrade|endurance|quick-start|fleet]" >&2; exit 2 ;;
esac
. "$here/../kubernetes/check.sh"
BIN=$(realpath "${BIN:-$here/../../target/release}")
E2E=${E2E:-$BIN/operator-load}
for program in "$BIN"/{quorate,quoratectl,quorate-operator} "$E2E"; do [ -x "$program" ] || { echo "run.sh: $program is missing: make build" >&2; exit 1; }; done
export LAB_NODES=3 LAB_RUN=${LAB_RUN:-$(mktemp -d /var/tmp/quorate-e2e.XXXXXX)} LAB_SERVER=$BIN/quorate
LAB_BIN=${LAB_BIN:-$("$here/../kubernetes/build.sh")} || exit 1
export LAB_BIN
# A build or a download inside a step competes with the writes that the step times.
if [[ $tier = short || $tier = full ]]; then
  KSTATUS=$("$here/../kubernetes/build.sh" --kstatus) && SNAPSHOT_CRDS=$("$here/../kubernetes/build.sh" --snapshots) || exit 1
fi
work=$(mktemp -d /var/tmp/quorate-e2e-work.XXXXXX)
mkdir -p "$work/keys"
. "$here/ask.sh"
. "$here/steps.sh"
. "$here/disaster_recovery.sh"
. "$here/plugin.sh"
. "$here/recovery.sh"
. "$here/certificates.sh"
. "$here/import.sh"
. "$here/users.sh"
. "$here/isolation.sh"
. "$here/mistakes.sh"
. "$here/platform.sh"
. "$here/tenants.sh"
. "$here/fleet.sh"
. "$here/quotas.sh"
. "$here/volume_snapshots.sh"
. "$here/older.sh"
. "$here/connections.sh"
. "$here/endurance.sh"
. "$here/quick_start.sh"
. "$here/lifecycle.sh"
load=
finish() {
  [ -z "$load" ] || touch "$work/stop"
  if [ "${E2E_KEEP:-0}" = 1 ]; then echo "kept: LAB_RUN=$LAB_RUN, $work"; else lab down; fi
}
trap finish EXIT

images() {
  local i loader
  "$here/../../scripts/dist.sh" "$BIN" "$work/dist" || return 1
  [ "$tier" != endurance ] || preload_shifted_clock "$work/dist" || return 1
  "$here/../packaging/build.sh" localhost/quorate:e2e "$work/dist" "$work/quorate.tar" || return 1
  # A published kube-apiserver is position-independent, so it needs the loader, but no library.
  loader=$(readelf --program-headers "$LAB_BIN/kube-apiserver" 2>/dev/null | sed -n 's/.*interpreter: \(.*\)]$/\1/p')
  [ -z "$loader" ] || install -D "$loader" "$work/kube$loader" || return 1
  mkdir -p "$work/kube" && cp "$LAB_BIN/kube-apiserver" "$work/kube/kube-apiserver" && ln -s kube-apiserver "$work/kube/kube-scheduler" &&
    "$here/../kubernetes/image.sh" localhost/kube-apiserver:e2e "$work/kube" "$work/kube.tar" || return 1
  for i in 1 2 3; do
    lab node "$i" exec ctr -n k8s.io images import "$work/quorate.tar" && lab node "$i" exec ctr -n k8s.io images tag localhost/quorate:e2e localhost/quorate:next || return 1
  done
  lab node 1 exec ctr -n k8s.io images import "$work/kube.tar"
  rm -rf "$work/kube" "$work/kube.tar"
  [ "$tier" != full ] || image_of_etcd || return 1
  [[ $tier = full || $tier = endurance || $tier = fleet ]] || return 0
  mkdir -p "$work/s3" && cp "$("$here/../harness/s3/build.sh")" "$work/s3/versitygw" && "$here/../kubernetes/image.sh" localhost/s3:e2e "$work/s3" "$work/s3.tar" /versitygw || return 1
  for i in 1 2 3; do lab node "$i" exec ctr -n k8s.io images import "$work/s3.tar" || return 1; done
  rm -rf "$work/s3" "$work/s3.tar"
}

# step NAME BUDGET COMMAND...: like check, and then the clients' history is judged. BUDGET: longest time without a write, in seconds.
rows=()
step() {
  local name=$1 budget=$2 from to output word=ok gap acknowledged unknown lost violations
  shift 2
  [[ $name =~ ${OPERATOR_STEPS:-.} ]] || return 0
  from=$(milliseconds)
  output=$("$@" 2>&1) || word=FAILED
  to=$(milliseconds)
  IFS=$'\t' read -r gap acknowledged unknown lost violations < <(judged "$from" "$to" 2>"$work/judge.log") || true
  if [ -z "${violations:-}" ]; then word=FAILED gap=0 lost=? violations=? acknowledged=0 unknown=0; output+=$'\n'"the history could not be judged: $(tail -n 3 "$work/judge.log")"; fi
  if [ "$lost" != 0 ] || [ "$violations" != 0 ]; then word=FAILED; output+=$'\n'"lost: $lost, violations: $violations"$'\n'$(head -n 20 "$work/judge.log"); fi
  if [ "$gap" -gt $((budget * 1000)) ]; then word=FAILED; output+=$'\n'"no write for $gap ms, allowed are $budget s"; fi
  if [ $word = ok ]; then passed=$((passed + 1)); else failed=$((failed + 1)); fi
  rows+=("$(printf '| %s | %s | %d.%d | %d.%03d | %s | %s | %s | %s |' "$name" "$word" $(((to - from) / 1000)) $(((to - from) % 1000 / 100)) $((gap / 1000)) $((gap % 1000)) "$acknowledged" "$unknown" "$lost" "$violations")")
  printf '%-6s %6d ms  %s (longest gap %d ms, %s writes, %s lost)\n' "$word" $((to - from)) "$name" "$gap" "$acknowledged" "$lost"
  operator_log > "$work/operator-$(milliseconds).log" 2>/dev/null
  note_connections 2>/dev/null
  [ $word = ok ] || { tail -n 30 <<<"$output" | sed 's/^/       /'; operator_log 15 | cut -c 1-300 | sed 's/^/       operator: /'; }
}

operator_log_is_clean() { operator_log > "$work/operator-last.log" && operator_was_content; }
# Prints the counts and exits. A failed run keeps its logs.
conclude() {
  verdict || { echo "logs: $LAB_RUN/log, $work"; exit 1; }
  [ "${E2E_KEEP:-0}" = 1 ] || { lab down && rm -rf --one-file-system "$LAB_RUN" "$work"; }
  exit
}

check "up: three nodes, their API server on Quorate" lab up
check "the image is packed and imported" images
[ "$tier" = quick-start ] || check "namespaces that take restricted pods only" namespaces
[ "$failed" = 0 ] || exit 1
case $tier in
  cert-manager)
    check "helm installs the operator" install_operator
    check "cert-manager issues and renews the certificates" issued_by_cert_manager
    check "the operator was refused nothing and did not panic" operator_log_is_clean
    conclude ;;
  upgrade)
    check "clusters and backups of an older release survive an upgrade under load" older_release_upgraded
    touch "$work/stop"
    conclude ;;
  endurance)
    endurance
    conclude ;;
  fleet)
    fleet
    conclude ;;
  quick-start)
    check "the quick start's commands create three members" quick_start
    check "the README's commands create three members" readme_installation
    conclude ;;
esac
[ "$tier" != full ] || check "the API server takes what the charts render" charts_accepted
check "helm installs the operator" install_operator
check "helm installs a cluster of three, with TLS" cluster_up
check "a kube-apiserver comes up on it, by the Secret for clients" guest_up
check "  kubectl works with that API server" guest_used
check "  it connects to each member by name" within 30 guest_connects_to_each_member
if [ "$failed" != 0 ]; then
  k get quorateclusters,statefulsets,pods,pvc -o wide; resource . | tail -n 80; operator_log 40
  pods -o name | while read -r pod; do echo "== $pod"; k logs "$pod" --tail=15; done
  verdict; echo "logs: $LAB_RUN/log, $work"; exit 1
fi
start_load
check "clients write" within 30 more_writes 50
if [ "$tier" = lifecycle ]; then
  lifecycle
  load=
  conclude
fi
[ "$tier" = short ] || check "the definition refuses what cannot be" resources_are_guarded
step "kill the leader's pod" 15 leader_killed
[ -z "${LAB_KUBE:-}" ] || step "without in-place resize, new resources restart the pods" 5 resized_by_restart
step "users and roles as resources" 5 users_and_roles
step "snapshots of volumes" 5 volumes_snapshotted
step "peers accept only peers" 5 peers_accept_only_peers
step "a mistyped storage class, and back" 5 mistyped_class_removes_no_member
step "a rejected spec, and back" 8 rejected_spec_leaves_the_last_valid_one
if [ "$tier" = short ]; then
  step "scale 3 to 5" 5 grows
  step "scale 5 to 3" 8 shrinks
  step "roll a change, leader last" 5 rolls
  step "delete a volume and its pod" 8 volume_lost
else
  step "clusters that share an issuer" 5 shared_issuer_keeps_clusters_apart
  step "revoked credentials, also after a restore" 5 revoked_credentials_stay_revoked
  step "members that do not start say why" 5 members_that_do_not_start_say_why
  step "a sidecar, a pod template, a removed limit, and back" 5 pod_changes_are_applied_and_reverted
  step "a restore is rehearsed before members stop" 5 restore_is_rehearsed_before_members_stop
  step "Helm and Flux judge every kind correctly" 5 every_kind_is_judged_correctly
  step "storage settings change around a restore" 5 claim_template_survives_a_restore
  step "an adopted claim that is pending is kept" 5 pending_adopted_claim_is_kept
  step "deleted claims are replaced" 5 deleted_claims_are_replaced
  step "retained volumes are bound again" 5 retained_volumes_are_bound_again
  step "installations are retried in every bootstrap mode" 5 installations_are_retried
  step "OpenShift assigns the IDs" 5 openshift_assigns_the_ids
  step "a watched namespace with a user is deleted" 5 watched_namespace_with_a_user_is_deleted
  step "scale 3 to 5" 5 grows
  step "scale 5 to 3" 8 shrinks
  step "roll a change, leader last" 5 rolls
  step "a change waits for its window" 5 waits_for_its_window
  step "other processors, in place" 5 resized_in_place
  step "another storage class, and back" 8 volumes_move
  step "another image" 5 image_changed
  step "an image that is nowhere, and back" 5 bad_image_halts
  step "a name more in the certificates" 5 certificate_renewed
  step "rotate the CA under a kube-apiserver that keeps running" 5 ca_rotated_under_the_api_server
  step "tasks: compact, reclaim, move the leader" 5 asked_to_compact_and_lead
  step "scale 3 to 1 to 3" 8 one_and_three
  step "delete a volume and its pod" 8 volume_lost
  step "damage a volume" 15 volume_damaged
  step "cut a member's node" 20 node_lost cut heal
  step "switch a member's node off and on" 20 node_lost kill start
  step "a member's node stays off" 20 node_off
  step "kill the operator while it scales" 8 operator_killed
  step "lose the quorum" 300 quorum_lost
  step "sleep and wake" 300 sleeps_and_wakes
  step "back up, and begin another cluster with it" 5 backed_up_and_restored
  step "back up each minute, keep one" 5 scheduled
  step "deltas to S3, and a cluster as of a revision" 5 flowed_and_restored
  step "tenants: an API server and three members each, one bucket" 5 tenants_served
  step "a schedule of volume snapshots, and back to one in place" 5 back_to_a_volume_snapshot
  step "recover a lost quorum from one member" 5 quorum_recovered
  step "restore in place, and give a restore up" 5 restored_in_place
  step "one manifest installs, adopts and restores" 5 one_manifest_recovers
  step "a recovery defers to newer backups" 5 recovery_defers_to_newer_backups
  step "kill the operator while it recovers a quorum" 5 killed_while_recovering
  step "kill the operator while it restores in place" 5 killed_while_restoring
  step "a full store, maintenance windows, a larger volume" 5 full_store_healed
  step "prefix quotas and a preferred leader zone" 5 quotas_and_leader_zone_follow_the_spec
  step "kubectl quorate" 5 plugin_used
  step "hibernation and deletion wait for the backups" 5 planned_stops_wait_for_backups
  step "plain text, and certificates of one's own" 5 other_certificates
  step "an operator that members do not trust" 5 operator_locked_out
  step "take over a running etcd" 5 imported
  step "take over from an etcd that is out of reach" 5 failed_over
  step "a cluster deleted without its objects, taken up again" 5 orphans_adopted
  step "upgrade the operator" 5 operator_upgraded
  step "uninstall and install the operator" 5 operator_reinstalled
  check "the second API server serves after all that" within 60 guest_serves
fi
[ "$tier" = short ] || check "every connection that was seen is one that the NetworkPolicies allow" connections_allowed
[ -z "${OPERATOR_STEPS:-}" ] || check "OPERATOR_STEPS matches a step" test ${#rows[@]} -gt 0
check "the clients end" stop_load
load=
check "every acknowledged write is there, and nothing else" judged 0 1 --ended
check "  a write that is taken away by hand is missed" judge_bites
if [ "$tier" = full ]; then
  check "delete the cluster, volumes kept" deleted_volumes_kept
  check "a cluster of its name goes on with them" kept_volumes_taken_up
  check "delete a cluster with its volumes" deleted_volumes_removed
  operator_log > "$work/operator-last.log" 2>/dev/null
  check "delete a cluster whose operator is gone" deleted_without_operator
else
  # These use clusters of their own, and finish sooner without the clients' load.
  if [ -z "${OPERATOR_STEPS:-}" ]; then
    check "recover a lost quorum from one member" quorum_recovered
    check "restore in place, and give a restore up" restored_in_place
    check "one manifest installs, adopts and restores" one_manifest_recovers
  fi
  operator_log > "$work/operator-last.log" 2>/dev/null
  check "helm uninstalls the cluster" helm uninstall "$CLUSTER" -n demo --wait --timeout 90s
fi
check "the operator was refused nothing and did not panic" operator_was_content
echo
echo '| step | result | seconds | longest gap, s | writes | unknown | lost | violations |'
echo '|---|---|---|---|---|---|---|---|'
printf '%s\n' "${rows[@]}"
echo
conclude

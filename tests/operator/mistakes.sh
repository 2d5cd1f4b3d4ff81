# shellcheck shell=bash disable=SC2154,SC2034 # run.sh sets the variables, and ask.sh reads CLUSTER and KEYS.
# mistakes.sh     steps that make an ordinary mistake, read the status, and revert it. Source it after isolation.sh.

# condition_says TYPE TEXT: the message of the cluster's condition contains TEXT.
condition_says() { resource ".status.conditions[]? | select(.type == \"$1\") | .message" | grep -F -- "$2"; }
# verdict_on KIND NAME: prints how Helm and Flux judge the object.
verdict_on() { k get "$1" "$2" -o json | "$KSTATUS"; }
sorted_member_ids() { members | jq -r '[.members[].ID] | sort | join(" ")'; }

# Works on the cluster that clients write to.
mistyped_class_removes_no_member() {
  local before volumes
  before=$(sorted_member_ids) && volumes=$(volumes) && change '{"storage":{"storageClassName":"shraed"}}' &&
    within 40 condition_says Stalled '"shraed" not found' && is "$before" sorted_member_ids &&
    change '{"storage":{"storageClassName":null}}' && within 90 settled 3 && within 30 is "$volumes" volumes && is "$before" sorted_member_ids
}

# Works on the cluster that clients write to. No member may restart, and repair and backups continue.
rejected_spec_leaves_the_last_valid_one() {
  local before uid overrides
  before=$(pod_uids) || return 1
  for overrides in '{"hostNetwork":true}' '{"dnsPolcy":"Default"}' '{"dnsPolicy":"Sometimes"}' '{"containers":[{"name":"quorate","\u0024patch":"delete"}]}'; do
    change '{"pod":{"overrides":null}}' && within 30 settled 3 && change "{\"pod\":{\"overrides\":$overrides}}" &&
      within 30 condition_says Stalled 'The last valid spec stays in effect' && ! condition_says Stalled 'Status {' && is True condition Available || return 1
  done
  is Failed verdict_on quoratecluster "$CLUSTER" && is "$before" pod_uids && store_here && backed_up despite &&
    uid=$(uid_of pod "$CLUSTER-1") && k delete pod "$CLUSTER-1" && within 60 replaced pod "$CLUSTER-1" "$uid" && within 60 is 3 ready_pods &&
    change '{"pod":{"overrides":null}}' && within 60 settled 3 && k delete quoratebackup despite
}

# cannot_start SPEC TEXT REVERT: a new cluster names the cause, and forms once the mistake is reverted.
cannot_start() {
  resource_of QuorateCluster "$CLUSTER" "{replicas: 1, $1}" && within 30 condition_says Ready "$2" && condition_says Stalled "$2" &&
    change "$3" && within 90 is True condition Ready && change '{"storage":{"whenDeleted":"Delete"}}' && within 30 is_reconciled &&
    k delete quoratecluster "$CLUSTER" --cascade=foreground && within 60 is '' volumes
}
is_reconciled() { is true resource '.status.observedGeneration == .metadata.generation'; }
members_that_do_not_start_say_why() {
  local CLUSTER=stuck
  cannot_start 'storage: {storageClassName: shraed, size: 8Ti}' '"shraed" not found' '{"storage":{"storageClassName":null,"size":"1Gi"}}' &&
    cannot_start 'image: {tag: nowhere, pullPolicy: Never}' ErrImageNeverPull '{"image":{"tag":null}}' &&
    cannot_start 'scheduling: {nodeSelector: {a: b}}' "didn't match Pod's node affinity" '{"scheduling":{"nodeSelector":null}}' &&
    cannot_start 'podTemplate: {spec: {hostPID: true}}' 'violates PodSecurity' '{"podTemplate":null}'
}

container_names() { k get pod "$CLUSTER-0" -o json | jq -r '[.spec.containers[].name] | join(" ")'; }
of_server() { k get pod "$CLUSTER-0" -o json | jq -r ".spec.containers[0] | $1"; }
pod_changes_are_applied_and_reverted() {
  local CLUSTER=shape KEYS image
  local sidecar='{"name":"sidecar","image":"localhost/shell:1","command":["sleep","3600"],
    "securityContext":{"allowPrivilegeEscalation":false,"capabilities":{"drop":["ALL"]}}}'
  local template='{"metadata":{"labels":{"team":"a"}},"spec":{"terminationGracePeriodSeconds":3,"volumes":[{"name":"extra","emptyDir":{}}],"containers":[
    {"name":"quorate","env":[{"name":"ROLE","value":"server"}],"volumeMounts":[{"name":"extra","mountPath":"/extra"}]},
    {"name":"agent","env":[{"name":"ROLE","value":"agent"}],"resources":{"limits":{"memory":4294967296}}}]}}'
  store_here && own 'replicas=1,resources.limits.cpu=500m,resources.requests.cpu=10m' && take_keys && fill 1 5 && image=$(of_server .image) || return 1
  lab exec kubectl apply -f "$here/objects/owned-pods.yaml" || return 1
  change '{"resources":{"limits":null}}' && within 90 is null of_server .resources.limits.cpu && within 60 settled 1 || return 1
  change "{\"podTemplate\":$template,\"pod\":{\"overrides\":{\"containers\":[$sidecar]}}}" && within 90 is 'quorate sidecar' container_names &&
    within 60 settled 1 && is 'POD_NAME ROLE' of_server '[.env[].name] | join(" ")' && is 5 keys_held || return 1
  backed_up shaped && k get job shaped-backup -o json | jq -e '.spec.template |
    .metadata.labels.team == "a" and (.spec.containers | length == 1 and .[0].env[0].value == "agent" and .[0].resources.limits.memory != null)' || return 1
  change '{"storage":{"labels":{"tier":"gold"}},"service":{"type":"NodePort","nodePort":32379,"labels":{"tier":"gold"}}}' &&
    within 30 is gold k get pvc data-shape-0 -o 'jsonpath={.metadata.labels.tier}' &&
    within 30 is 32379 k get service -l tier=gold -o 'jsonpath={.items[0].spec.ports[0].nodePort}' || return 1
  change '{"image":{"tag":"nowhere","pullPolicy":"Never"}}' && within 90 condition_says Stalled ErrImageNeverPull &&
    change '{"image":{"tag":null},"pod":{"overrides":null}}' && within 120 settled 1 && is "$image" of_server .image && is 5 keys_held &&
    drop && k delete quoratebackup shaped && lab exec kubectl delete -f "$here/objects/owned-pods.yaml"
}

# The store's limit is below the member's request, and then a policy rejects the pod that would restore.
restore_is_rehearsed_before_members_stop() {
  local CLUSTER=careful KEYS before
  local policy='{"apiVersion":"v1","kind":"LimitRange","metadata":{"name":"small"},"spec":{"limits":[{"type":"PersistentVolumeClaim","max":{"storage":"1Mi"}}]}}'
  store_here && k patch quoratebackupstore here --type=merge -p '{"spec":{"pods":{"resources":{"limits":{"memory":"256Mi"}}}}}' &&
    own 'replicas=1,resources.requests.memory=300Mi' && take_keys && fill 1 5 && backed_up five && fill 6 9 && before=$(pod_uids) || return 1
  k apply -f - <<<"$policy" && restore_of five denied && within 90 is Failed phase_of quoraterestore denied && is Failed verdict_on quoraterestore denied &&
    is "$before" pod_uids && is 9 keys_held && k delete limitrange small || return 1
  restore_of five allowed && within 240 is Succeeded phase_of quoraterestore allowed && is Current verdict_on quoraterestore allowed && is 5 keys_held && added_members_agree &&
    drop && k delete quoraterestores denied allowed && k delete quoratebackups five allowed-safety && k delete quoratebackupstore here
}

every_kind_is_judged_correctly() {
  local CLUSTER=judged KEYS
  resource_of QuorateBackupStore late '{s3: {bucket: b, endpoint: "http://127.0.0.1:1", credentialsSecretRef: {name: absent}}}' &&
    resource_of QuorateBackupSchedule late '{clusterRef: {name: judged}, storeRef: {name: here}, schedule: "@yearly"}' &&
    resource_of QuorateRole late '{clusterRef: {name: judged}}' && resource_of QuorateUser late '{clusterRef: {name: judged}, deletionPolicy: Retain}' &&
    resource_of QuorateBackup late '{clusterRef: {name: judged}, storeRef: {name: here}, verify: true}' &&
    resource_of QuorateTask late '{clusterRef: {name: judged}, type: Compact}' || return 1
  local kind kinds=(quoratebackupschedule quoraterole quorateuser quoratebackup quoratetask)
  for kind in quoratebackupstore "${kinds[@]}"; do is InProgress verdict_on "$kind" late || return 1; done
  store_here && own replicas=1,auth.enabled=true && within 30 is Current verdict_on quoratebackupstore here || return 1
  for kind in "${kinds[@]}"; do within 120 is Current verdict_on "$kind" late || return 1; done
  resource_of QuorateTask wrong '{clusterRef: {name: judged}, type: Compact, confirm: abc, ttlSecondsAfterFinished: 8}' &&
    k wait --for=condition=Failed quoratetask/wrong --timeout=30s && is Failed verdict_on quoratetask wrong && within 30 gone quoratetask wrong || return 1
  refused 'not found' kq backup judged --store nope && refused 'cannot list' kq status --as nobody &&
    kq status judged -o json | jq -e '.items | map(.kind) == ["QuorateCluster", "QuorateBackupSchedule"]' &&
    refused 'timed out' kq backup judged --store late --timeout 2s || return 1
  local upgrade=(helm upgrade judged "$here/../../charts/quorate-cluster" -n demo --reuse-values --wait --timeout 60s)
  "${upgrade[@]}" --set 'update.window.schedule=0 0 29 2 *,update.window.duration=1h,config.logLevel=warn' && is False condition UpToDate &&
    "${upgrade[@]}" --set replicas=0 && no_pods && k delete quorateuser late --timeout=10s && drop &&
    k delete quoratebackups --all && k delete quoratebackupstore,quoratebackupschedule,quoraterole,quoratetask late --timeout=60s
}

# An empty selector is normalized by the API server, and a restore leaves a cluster of one without claims.
claim_template_survives_a_restore() {
  local CLUSTER=lone KEYS uid
  store_here && own 'replicas=1,storage.storageClassName=node-local' && take_keys && fill 1 5 && backed_up lone && uid=$(uid_of statefulset lone) &&
    change '{"storage":{"storageClassName":null,"selector":{"matchLabels":{}}}}' && within 30 replaced statefulset lone "$uid" && within 30 settled 1 &&
    uid=$(uid_of statefulset lone) && still 6 is "$uid" uid_of statefulset lone && change '{"storage":{"selector":null}}' && within 30 settled 1 || return 1
  # The pod keeps an owner while its StatefulSet is replaced.
  k get pod lone-0 -o 'jsonpath={.metadata.ownerReferences[*].kind}' | grep -w QuorateCluster || return 1
  restore_of lone lone && within 90 is Running phase_of quoraterestore lone && change '{"storage":{"labels":{"a":"b"}}}' &&
    within 240 is Succeeded phase_of quoraterestore lone && is node-local classes && is 5 keys_held && added_members_agree && drop || return 1
  # A corrected mistake must not keep authentication off.
  CLUSTER=guarded
  resource_of QuorateCluster guarded '{replicas: 1, auth: {enabled: true}, storage: {storageClassName: shraed, whenDeleted: Delete}, bootstrap: {restore: {backupRef: {name: lone}}}}' &&
    within 30 k get pvc data-guarded-0 && change '{"storage":{"storageClassName":"shared"}}' && within 120 is True condition Ready && take_keys &&
    refused 'permission denied' ctl 0 get /own/ && k delete quoratecluster/guarded quoraterestore/lone quoratebackup/{lone,lone-safety}
}

# A claim that a backup tool is still filling is left alone.
pending_adopted_claim_is_kept() {
  local CLUSTER=late uid
  k apply -f - <<<'{"apiVersion":"v1","kind":"PersistentVolumeClaim","metadata":{"name":"data-late-0",
    "labels":{"app.kubernetes.io/name":"quorate","app.kubernetes.io/instance":"late","quorate.io/cluster-uid":"earlier"}},
    "spec":{"accessModes":["ReadWriteOnce"],"storageClassName":"","selector":{"matchLabels":{"a":"b"}},"resources":{"requests":{"storage":"1Gi"}}}}' &&
    uid=$(uid_of pvc data-late-0) && sleep 1 && resource_of QuorateCluster late '{replicas: 1, bootstrap: {fromVolumes: true}}' &&
    within 30 k get pod late-0 && still 10 is "$uid" uid_of pvc data-late-0 && k delete quoratecluster/late pvc/data-late-0
}

# The lab cannot assign IDs, so this checks only that the pods leave them open.
openshift_assigns_the_ids() {
  local CLUSTER=shifted KEYS
  lab exec kubectl apply -f "$here/objects/openshift-crd.yaml" && established securitycontextconstraints.security.openshift.io &&
    resource_of QuorateCluster shifted '{replicas: 0}' && within 30 k get statefulset shifted &&
    k get statefulset shifted -o json | jq -e '.spec.template.spec.securityContext | .runAsNonRoot and ([.runAsUser, .runAsGroup, .fsGroup] | all(. == null))' &&
    k delete quoratecluster shifted && lab exec kubectl delete -f "$here/objects/openshift-crd.yaml"
}

# watch_namespaces LIST: reconfigures the operator.
watch_namespaces() { helm upgrade quorate-operator "$here/../../charts/quorate-operator" -n quorate-system --reuse-values --wait --timeout 120s --set-json "watchNamespaces=$1"; }
# Deleting a namespace also deletes the operator's Role in it.
watched_namespace_with_a_user_is_deleted() {
  local result
  lab exec kubectl create namespace brief && watch_namespaces '["demo","brief"]' &&
    lab exec kubectl -n brief apply -f "$here/objects/user.yaml" &&
    within 60 is '["quorate.io/store"]' lab exec kubectl -n brief get quorateuser app -o 'jsonpath={.metadata.finalizers}' &&
    lab exec kubectl -n brief delete role quorate-operator && lab exec kubectl delete namespace brief --timeout=90s
  result=$?
  watch_namespaces '[]' && return $result
}

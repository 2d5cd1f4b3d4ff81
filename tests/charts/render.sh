#!/usr/bin/env bash
# render.sh           lints the charts, compares their renderings with those kept in renderings/, and tries values that must be refused
# render.sh --write   keeps the renderings anew
#
# Needs Helm, which tests/kubernetes/build.sh provides. Each renderings/CHART.CASE.values.yaml has a renderings/CHART.CASE.golden.yaml beside it;
# the definitions are left out of the renderings, a test of its own compares them. tests/operator/run.sh also has a real API server
# judge them.
set -uo pipefail
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../kubernetes/check.sh"
LAB_BIN=${LAB_BIN:-$("$here/../kubernetes/build.sh" --published)} || exit 1
helm() { "$LAB_BIN/helm" "$@"; }
charts=$here/../../charts

# render CHART VALUES: as for a release `trial` in the namespace `ops`. Drops the blank lines after each document,
# which only some versions of Helm keep.
render() {
  local own=()
  [ "$1" != quorate-operator ] || own=(--set crds.enabled=false)
  helm template trial "$charts/$1" --namespace ops --values "$2" "${own[@]}" | sed -zE 's/\n+(---\n|$)/\n\1/g'
}
as_kept() {
  local case=$1 chart
  chart=$(basename "$case"); chart=${chart%%.*}
  diff -u "$case.golden.yaml" <(render "$chart" "$case.values.yaml")
}
# unrenderable TEXT CHART ARGUMENT...: rendering fails and says TEXT.
unrenderable() { refused "$1" helm template trial "$charts/$2" "${@:3}"; }
definitions() { helm template trial "$charts/quorate-operator" "$@" | grep -c '^kind: CustomResourceDefinition'; }
definitions_kept() {
  local want kept
  want=$(find "$charts/../crds" -name '*.yaml' | wc -l)
  kept=$(helm template trial "$charts/quorate-operator" | grep -c 'helm.sh/resource-policy: keep')
  [ "$(definitions)" = "$want" ] && [ "$kept" = "$want" ] &&
    [ "$(helm template trial "$charts/quorate-operator" --set crds.keep=false | grep -c 'helm.sh/resource-policy: keep')" = 0 ] &&
    [ "$(definitions --set crds.enabled=false)" = 0 ]
}

# By the status the operator is told which volumes to keep and to claim: whoever may edit a namespace must not write it.
editors_leave_the_status() {
  local rules
  rules=$(helm template trial "$charts/quorate-operator" -s templates/rbac.yaml | sed -n '/^  name: .*-edit$/,/^---/p') &&
    grep -q 'quorateclusters/scale' <<<"$rules" && ! grep -qE '"\*"|status' <<<"$rules"
}

alerts_link_to_their_sections() {
  local rules
  rules=$(helm template trial "$charts/quorate-operator" --set prometheusRule.enabled=true,prometheusRule.runbookURL=https://docs.example/alerts) &&
    grep -qF 'runbook_url: https://docs.example/alerts#quoratenoleader' <<<"$rules" &&
    [ "$(grep -c 'alert: ' <<<"$rules")" = "$(grep -c 'runbook_url: ' <<<"$rules")" ]
}
release_refused() { grep -q 'set nameOverride' <(helm template "$1" "$charts/quorate-cluster" 2>&1); }
# What is said at the end of an installation. A cluster with certificates of somebody's own has no Secret for clients.
notes() { helm install trial "$charts/quorate-cluster" -n ops --dry-run=client "$@" | sed -n '/^NOTES:/,$p'; }
notes_name_secrets_that_are_there() {
  local own=(--set "tls.mode=Secret,tls.secretRefs.server.name=a,tls.secretRefs.peer.name=b,tls.secretRefs.client.name=c")
  grep -q trial-client-tls <(notes) && ! grep -q trial-client-tls <(notes "${own[@]}") && grep -q https: <(notes "${own[@]}") && grep -q http: <(notes --set tls.mode=Disabled)
}
notes_wait_for_what_comes() { grep -q condition=Ready <(notes) && ! grep -q condition=Ready <(notes --set replicas=0); }
# taken CHART ARGUMENT...: rendering succeeds.
taken() { local chart=$1; shift; helm template trial "$charts/$chart" "$@"; }
# A label that comes twice is refused by server-side apply and by tools that read what is rendered.
labels_come_once() {
  local rendered
  rendered=$(helm template trial "$charts/quorate-operator" --set podMonitor.enabled=true,prometheusRule.enabled=true,dashboard.enabled=true --set-json "podLabels=$1,podMonitor.labels=$1,prometheusRule.labels=$1,dashboard.labels=$1" &&
    echo --- && helm template trial "$charts/quorate-cluster" --set keep=true --set-json "labels=$1" --set 'annotations.helm\.sh/resource-policy=keep') || return 1
  # A key of a map stands once between two lines that are less indented.
  awk '/^ *[a-z.]+[.][a-z]+\/[a-z-]+:/ { if (seen[$1]++) { print "twice: " $0; bad = 1 } next } { delete seen } END { exit bad }' <<<"$rendered"
}
# The Deployment's pods are those that it selects, whatever labels somebody adds.
selector_holds() {
  local rendered
  rendered=$(helm template trial "$charts/quorate-operator" -s templates/deployment.yaml --set-json 'podLabels={"app.kubernetes.io/name":"mine"}') && ! grep -q mine <<<"$rendered"
}
# Two releases have two leases, also in one namespace.
lease_of() { helm template "$1" "$charts/quorate-operator" -n ops -s templates/deployment.yaml | grep -A1 QUORATE_LEASE | tail -n 1; }
leases_differ() { [ -n "$(lease_of one)" ] && [ "$(lease_of one)" != "$(lease_of two)" ] && [ "$(lease_of quorate-operator)" = "              value: quorate-operator" ]; }
# Without a lease the former pod has to be gone first.
one_at_a_time() { grep -qx '  strategy: {type: Recreate}' <(helm template trial "$charts/quorate-operator" -s templates/deployment.yaml --set leaderElection=false); }

# --- The chart without the operator
# renders TEXT ARGUMENT...: the rendering contains TEXT.
renders() { local rendered; rendered=$(taken quorate "${@:2}") && grep -qF -- "$1" <<<"$rendered"; }
# in_parent RELEASE ARGUMENT...: renders parent/, in which the chart has the alias etcd.
in_parent() {
  local parent status
  parent=$(mktemp -d) && cp -r "$here/parent/." "$parent" && mkdir "$parent/charts" && cp -r "$charts/quorate" "$parent/charts" || return
  helm template "$1" "$parent" --skip-tests "${@:2}"
  status=$?
  rm -rf "$parent"
  return $status
}
service_names() { in_parent "$@" | awk '/^kind:/ {kind = $2} kind == "Service" && /^  name:/ {print $2}' | xargs; }
long_names_fit_and_differ() {
  local release=a-release-name-of-the-53-characters-that-helm-permits first second
  read -r first _ < <(service_names $release) && read -r second _ < <(service_names $release --set etcd.nameOverride=other) &&
    [ ${#first} -le 52 ] && [ "$first" != "$second" ]
}
password_renders_identically() {
  local values=(--values "$here/parent/secure.yaml") first
  first=$(in_parent shop "${values[@]}") && is "$first" in_parent shop "${values[@]}"
}
openshift_gets_no_ids() {
  local openshift=(--api-versions security.openshift.io/v1)
  renders 65532 && renders runAsNonRoot "${openshift[@]}" && ! renders 65532 "${openshift[@]}"
}
# The operator selects the pods of a QuorateCluster by this label and the cluster's name.
operator_selects_no_member() { renders app.kubernetes.io/name && ! taken quorate | grep -E 'app.kubernetes.io/name: "?quorate"?$'; }
# With --reuse-values, a removed default is no longer among the chart's values, so its null remains.
removed_defaults_are_reusable() {
  local chart status keys=(resources startupProbe livenessProbe podSecurityContext securityContext topologySpreadConstraints)
  chart=$(mktemp -d) && cp -r "$charts/quorate/." "$chart" && printf '%s: null\n' "${keys[@]}" > "$chart/nulls" || return
  awk 'NR == FNR {removed[$1]; next} /^[a-z]/ {skip = $1 in removed} !skip' "$chart/nulls" "$charts/quorate/values.yaml" > "$chart/values.yaml"
  helm template trial "$chart" --values "$chart/nulls"
  status=$?
  rm -rf "$chart"
  return $status
}
# has_security AUTH PEER_TLS ARGUMENT...: the values select that authentication and peer TLS.
has_security() { renders "tls.peer.enabled=$2,auth.enabled=$1" "${@:3}"; }
renders_no_credential() { local rendered; rendered=$(taken quorate) && ! grep -x 'kind: Secret' <<<"$rendered"; }
values_are_templates() {
  local rendered
  rendered=$(render quorate "$here/renderings/quorate.templates.values.yaml") && ! grep -F .Release <<<"$rendered"
}
versions() { sed -n 's/^\(version\|appVersion\): //p' "$charts"/*/Chart.yaml | sort -u; }

if [ "${1:-}" = --write ]; then
  for values in "$here"/renderings/*.values.yaml; do
    case=${values%.values.yaml} chart=$(basename "$values"); chart=${chart%%.*}
    render "$chart" "$values" > "$case.golden.yaml" || exit 1
  done
  exit
fi
for chart in quorate quorate-operator quorate-cluster; do
  check "$chart: lint" helm lint --strict "$charts/$chart"
done
for values in "$here"/renderings/*.values.yaml; do
  case=${values%.values.yaml}
  check "$(basename "$case") renders as kept" as_kept "$case"
done
check "definitions come with the operator, kept unless told otherwise" definitions_kept
check "who edits a namespace does not write the status" editors_leave_the_status
check "refused: a value that nobody reads" unrenderable "additional properties 'replica'" quorate-operator --set replica=2
check "refused: two operators without a lease" unrenderable leaderElection quorate-operator --set replicas=2,leaderElection=false
check "refused: a digest that is none" unrenderable digest quorate-operator --set image.digest=latest
check "refused: no service account at all" unrenderable 'serviceAccount.name is needed' quorate-operator --set serviceAccount.create=false
check "refused: a field that a QuorateCluster does not have" unrenderable "additional properties 'sise'" quorate-cluster --set storage.sise=1Gi
check "refused: an unknown policy" unrenderable whenDeleted quorate-cluster --set storage.whenDeleted=Maybe
check "refused: a name that is too long" unrenderable 'maxLength' quorate-cluster --set nameOverride=a-name-that-is-longer-than-forty-characters-is
check "refused: a registry with a scheme" unrenderable registry quorate-operator --set image.registry=https://mirror.example.com
check "refused: environment that the chart sets itself" unrenderable extraEnv quorate-operator --set 'extraEnv[0].name=RUST_LOG,extraEnv[0].value=debug'
check "refused: a name that no object may have" unrenderable fullnameOverride quorate-operator --set fullnameOverride=Not_This
for value in replicas=2 replicas=-1 storage.size=abc storage.size=-1Gi storage.size=0Gi tls.mode=Secret tls.mode=CertManager tls.issuerRef.name=ca image.digest=latest 'config.extraArgs={--data-dir=/x}' \
  config.autoCompaction.mode=periodic,config.autoCompaction.retention=soon bootstrap.fromVolumes=false bootstrap.restore.location=a/ \
  bootstrap.restore.backupRef.name=b,bootstrap.restore.time=yesterday nameOverride=kv.x nameOverride=1kv; do
  check "refused: $value, as by the API server" unrenderable "${value%%[.=]*}" quorate-cluster --set "$value"
done
check "refused: a release whose name cannot be a cluster's" release_refused 1kv
for value in replicas=0 storage.size=1.5Ti storage.size=100e9 tls.mode=CertManager,tls.issuerRef.name=ca 'config.extraArgs={--pre-vote=true}' bootstrap.fromVolumes=true \
  bootstrap.restore.backupRef.name=b,bootstrap.restore.time=2026-11-21T10:15:00Z bootstrap.restore.storeRef.name=s,bootstrap.restore.location=a/ nameOverride=kv-1 pod.overrides.securityContext.fsGroup=null; do
  check "taken: $value" taken quorate-cluster --set "$value"
done
for value in podMonitor.interval=1m30s image.registry=mirror.example.com:5000/team 'logLevel=info\,kube=warn' podSecurityContext.runAsUser=null; do
  check "taken: $value" taken quorate-operator --set "$value"
done
check "the notes name Secrets that are there" notes_name_secrets_that_are_there
check "the notes do not wait for a cluster that sleeps" notes_wait_for_what_comes
check "no label comes twice" labels_come_once '{"team":"a","app.kubernetes.io/name":"mine","app.kubernetes.io/part-of":"mine","helm.sh/chart":"mine"}'
check "the Deployment selects its own pods" selector_holds
check "alerts link to where their page is published" alerts_link_to_their_sections
check "each release has a lease of its own" leases_differ
check "without a lease one pod goes before the next comes" one_at_a_time
check "all charts have the workspace's version" is "$(sed -n 's/^version = "\(.*\)"$/\1/p' "$charts/../Cargo.toml")" versions

check "quorate: an alias names the Services" is "shop-etcd shop-etcd-headless" service_names shop
check "quorate: the parent's condition turns it off" is "" service_names shop --set etcd.enabled=false
check "quorate: long names fit a StatefulSet and stay different" long_names_fit_and_differ
check "quorate: a release name that no Service can have is rejected" refused 'set fullnameOverride' in_parent 1.shop
check "quorate: two renderings with a password are identical" password_renders_identically
check "quorate: a QuorateCluster with the release's name selects no member" operator_selects_no_member
check "quorate: --reuse-values accepts removed defaults" removed_defaults_are_reusable
check "quorate: OpenShift assigns the IDs" openshift_gets_no_ids
check "quorate: both ports need credentials by default" has_security true true
check "quorate: the generated credentials are not in the rendering" renders_no_credential
check "quorate: a given password does not overwrite the generated one" renders 'name: "trial-quorate-auth"' --set auth.rootPassword=a
check "quorate: one value opens the store" has_security false false --set allowUnauthenticated=true
check "quorate: a password enables authentication in an open store" has_security true false --set allowUnauthenticated=true,auth.existingSecret=a
check "quorate: client certificates replace the password" has_security false true --set tls.client.enabled=true,tls.client.existingSecret=a
check "quorate: client TLS alone does not" has_security true true --set tls.client.enabled=true,tls.client.existingSecret=a,tls.client.clientCertAuth=false
check "quorate: a migration to peer TLS keeps the fixed values" has_security true false --set tls.peer.migration=Strict
check "quorate: free-form values are templates" values_are_templates
check "quorate: the password is no template" renders "$(printf '{{ a' | base64)" --set-literal 'auth.rootPassword={{ a'
check "quorate: global.storageClass wins, as with Bitnami" renders 'storageClassName: "a"' --set global.storageClass=a,persistence.storageClass=b
check "quorate: global.defaultStorageClass loses" renders 'storageClassName: "b"' --set global.defaultStorageClass=a,persistence.storageClass=b
check "quorate: Azure's workload identity gets its pod label" renders 'azure.workload.identity/use: "true"' \
  --set-json 'serviceAccount.annotations={"azure.workload.identity/client-id": "a"}'
check "quorate: a restore runs only member 0" renders 'replicas: 1' --set recovery.id=a,recovery.restore.enabled=true,backup.url=s3://b/p
check "quorate: another member means another recovery" renders 'quorate.io/recovery: a/2' --set recovery.id=a,recovery.member=2
while read -r text value; do
  check "quorate: rejects $value" unrenderable "$text" quorate --set "$value"
done <<'VALUES'
replicaCount replicaCount=2
livenessProbe livenessProbe.enabled=false
replicaCount replicaCount=0
rbac auth.rbac.rootPassword=bitnami
enabled persistence.enabled=false
size persistence.size=0Gi
allowUnauthenticated auth.enabled=false
allowUnauthenticated tls.peer.enabled=false
allowUnauthenticated tls.peer.migration=Permissive
allowUnauthenticated auth.enabled=false,tls.client.enabled=true,tls.client.existingSecret=a,tls.client.clientCertAuth=false
allowUnauthenticated extraArgs={--listen-client-http-urls=http://0.0.0.0:2382}
allowUnauthenticated extraEnv[0].name=ETCD_PEER_TRUSTED_CA_FILE
serviceAccount.name serviceAccount.create=false
auth.rootPassword auth.enabled=true,auth.rootPassword=a,auth.existingSecret=b
auth.enabled auth.enabled=false,auth.rootPassword=a,allowUnauthenticated=true
auth.enabled auth.enabled=false,auth.existingSecret=a,allowUnauthenticated=true
tls.client.existingSecret tls.client.enabled=true
tls.peer.enabled tls.peer.enabled=false,tls.peer.existingSecret=a,allowUnauthenticated=true
backup.url backup.credentialsSecret=a
url backup.url=bucket/prefix
ReadWriteMany backup.url=/backups2,extraVolumeMounts[0].name=a,extraVolumeMounts[0].mountPath=/backups
retention backup.url=s3://b/p,backup.retention=1w
recovery.member recovery.id=a,recovery.member=3
recovery.id recovery.restore.enabled=true,backup.url=s3://b/p
backup.url recovery.id=a,recovery.restore.enabled=true
--data-dir extraArgs={--data-dir=/tmp}
--force-new-cluster extraArgs={--force-new-cluster}
extraArgs extraArgs={-data-dir=/tmp}
ETCD_CONFIG_FILE extraEnv[0].name=ETCD_CONFIG_FILE
ETCD_ROOT_PASSWORD extraEnv[0].name=ETCD_ROOT_PASSWORD
VALUES
verdict

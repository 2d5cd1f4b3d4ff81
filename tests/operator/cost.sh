#!/usr/bin/env bash
# cost.sh [MANY]     the operator's memory, CPU time and API calls with MANY idle clusters (default 100), each of one member and with
#                    continuous backups. Then a fifth of them freezes and the others roll, while one more cluster needs a repair.
#
# Brings up the lab with three nodes and an API server that keeps an audit log, from which the operator's calls are counted. Prints a
# table. The status is not 0 when the operator takes more than the bounds below. Needs what run.sh needs.
#
#   BIN            folder of the release programs (default target/release)
#   COST_BACKUPS   0 omits the backups, for a machine that twice as many pods would saturate
#   COST_SECONDS   how long is measured (default 120)
set -uo pipefail
here=$(cd "$(dirname "$0")" && pwd)
many=${1:-100} seconds=${COST_SECONDS:-120} backups=${COST_BACKUPS:-1} tier=short
# Bounds: resident MiB of the operator, its calls per second for each idle cluster, and milliseconds until a repair starts.
most_memory=128 most_calls=0.1 most_delay=10000
. "$here/../kubernetes/check.sh"
BIN=$(realpath "${BIN:-$here/../../target/release}") E2E=$BIN/operator-load
export LAB_NODES=3 LAB_MAX_PODS=$((many + 50)) LAB_RUN=${LAB_RUN:-$(mktemp -d /var/tmp/quorate-cost.XXXXXX)} LAB_SERVER=$BIN/quorate
LAB_BIN=${LAB_BIN:-$("$here/../kubernetes/build.sh")} || exit 1
export LAB_BIN
work=$(mktemp -d /var/tmp/quorate-cost-work.XXXXXX)
audit=$work/audit.log
cat > "$work/policy.yaml" <<EOF
apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived, ResponseStarted]
rules:
  - {level: Request, verbs: [update], resources: [{group: quorate.io, resources: [quorateclusters/status], resourceNames: [kv]}]}
  - {level: Metadata, verbs: [delete], resources: [{resources: [persistentvolumeclaims], resourceNames: [data-kv-1]}]}
  - {level: Metadata, users: ["system:serviceaccount:quorate-system:quorate-operator"]}
  - {level: None}
EOF
export LAB_API_FLAGS="--audit-policy-file=$work/policy.yaml --audit-log-path=$audit --audit-log-maxsize=100000"
. "$here/ask.sh"
. "$here/steps.sh"
trap 'lab down; rm -rf --one-file-system "$LAB_RUN" "$work"' EXIT

images() {
  local i
  "$here/../../scripts/dist.sh" "$BIN" "$work/dist" && "$here/../../scripts/pack-image.py" localhost/quorate:e2e "$work/dist" "$work/quorate.tar" || return 1
  for i in 1 2 3; do lab node "$i" exec ctr -n k8s.io images import "$work/quorate.tar" || return 1; done
}
# tenant NAME REPLICAS CPU
tenant() {
  local options=(--set "replicas=$2,storage.size=1Gi,resources.requests.cpu=$3,resources.requests.memory=16Mi")
  [ "$backups" = 0 ] ||
    options+=(--set "backup.volume.claimName=backups,backup.pods.resources.requests.cpu=1m,backup.verify.schedule=@yearly,backup.schedule=@yearly")
  helm template "$1" "$here/../../charts/quorate-cluster" -n demo "${options[@]}" | k apply -f - >/dev/null
}
# The lab cannot start all their pods at once.
clusters() {
  local i
  store_here && tenant kv 3 100m || return 1
  for i in $(seq 2 "$many"); do
    tenant "idle-$i" 1 1m || return 1
    ((i % 10)) || within 300 are_ready $((i - 10)) || return 1
  done
  within 600 are_ready "$many"
}
are_ready() {
  local kind=quoratebackupschedules condition=ContinuousBackup
  [ "$backups" != 0 ] || kind=quorateclusters condition=Ready
  sleep 3
  [ "$(k get $kind -o json | jq --arg type $condition '[.items[] | select(any(.status.conditions[]?; .type == $type and .status == "True"))] | length')" -ge "$1" ]
}
# A frozen member accepts connections, so each probe of it takes a whole timeout.
disturb() {
  local i node
  for node in 1 2 3; do
    lab node "$node" exec bash -c 'for p in /proc/[0-9]*; do ! grep -qzE "^--name=idle-[0-9]*[05]-0$" "$p/cmdline" 2>/dev/null || kill -STOP "${p#/proc/}"; done'
  done
  for i in $(seq 2 "$many"); do k patch quoratecluster "idle-$i" --type=merge -p '{"spec":{"config":{"logLevel":"warn"}}}' >/dev/null || return 1; done
}
# The API server's clock times both ends, because each kubectl takes seconds under this load.
repair_starts() {
  k delete pvc/data-kv-1 pod/kv-1 --wait=false && within 120 is Replace resource .status.operation.type || return 1
  jq -n 'def ms: (.[:19] + "Z" | fromdate) * 1000 + (.[20:23] | tonumber);
    [inputs | select(.responseStatus.code == 200)] as $calls
    | first($calls[] | select(.verb == "delete" and .objectRef.name == "data-kv-1") | .requestReceivedTimestamp | ms) as $began
    | first($calls[] | select(.objectRef.name == "kv" and .requestObject.status.operation.type == "Replace") | .stageTimestamp | ms) - $began' \
    <(grep -E '"name":"(data-kv-1|kv)"' "$audit") > "$work/delay" && [ "$(<"$work/delay")" -le "$most_delay" ]
}
# The operator's process, as its node sees it.
of_operator() {
  local node
  node=$(lab exec kubectl -n quorate-system get pods -l app.kubernetes.io/name=quorate-operator -o 'jsonpath={.items[0].spec.nodeName}') &&
    lab node "${node#node}" exec bash -c 'for p in /proc/[0-9]*; do [ "$(tr "\0" " " < "$p/cmdline" 2>/dev/null | cut -d " " -f 1-2)" = "/usr/bin/quorate-operator run" ] && { '"$1"'; break; }; done'
}
memory() { of_operator 'awk "/^VmHWM/ {print int(\$2 / 1024)}" "$p/status"'; }
memory_is_bounded() { [ "$(memory)" -le "$most_memory" ]; }
ticks() { of_operator 'awk "{print \$14 + \$15}" "$p/stat"'; }
calls() { wc -l < "$audit"; }
# Waits until what was begun has settled, then counts.
measure() {
  local before after ticks_before ticks_after
  sleep 60
  before=$(calls) ticks_before=$(ticks)
  sleep "$seconds"
  after=$(calls) ticks_after=$(ticks)
  tail -n "$((after - before))" "$audit" | jq -r '"\(.verb) \(.objectRef.resource)"' | sort | uniq -c | sort -rn > "$work/calls"
  awk -v n="$many" -v s="$seconds" -v c="$((after - before))" -v t="$((ticks_after - ticks_before))" -v hz="$(getconf CLK_TCK)" -v most="$most_calls" \
    'BEGIN { printf "%d | %.1f | %.3f", n, 100 * t / hz / s, c / s / n; exit !(c / s / n < most) }' > "$work/row"
}

check "up: three nodes, their API server on Quorate" lab up
check "the image is packed and imported" images
check "namespaces" namespaces
check "helm installs the operator" install_operator
check "$many clusters are ready" clusters
check "while idle, they cause few calls" measure
cat "$work/calls"
check "a fifth freezes, and all get a change" disturb
check "a repair starts soon" repair_starts
check "the peak memory is within its bound" memory_is_bounded
echo
echo '| Clusters | CPU while idle, % of one core | API calls per second and cluster | Peak memory, MiB | A repair starts after, ms |'
echo '|---|---|---|---|---|'
echo "| $(<"$work/row") | $(memory) | $(cat "$work/delay" 2>/dev/null) |"
verdict

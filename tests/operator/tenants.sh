# tenants.sh     hosted control planes: for each tenant a namespace with three members and an API server, and one bucket for all.
#
# To be sourced after steps.sh.

TENANTS='red green blue'
t() { local tenant=$1; shift; lab exec kubectl -n "$tenant" "$@"; }
# The tenant's own API server.
a() {
  local tenant=$1 address
  shift
  address=$(t "$tenant" get pods -l app=guest -o 'jsonpath={.items[0].status.podIP}') &&
    lab exec kubectl --kubeconfig /dev/null --server "https://$address:6443" --token guest-token --insecure-skip-tls-verify "$@"
}
tenant_begins() {
  lab exec kubectl create namespace "$1" && lab exec kubectl label namespace "$1" pod-security.kubernetes.io/enforce=restricted &&
    t "$1" create secret generic guest-keys --from-file="$work/guest" && t "$1" apply -f "$here/objects/tenant.yaml" &&
    sed "s/NAME/kv/g; s/demo/$1/g" "$here/objects/guest.yaml" | t "$1" apply -f -
}
tenant_serves() { t "$1" wait --for=condition=Ready quoratecluster/kv --timeout=180s && t "$1" rollout status deployment/guest --timeout=180s && within 30 a "$1" get --raw /readyz; }
backed_up_whole() { t "$1" get quoratebackups -o json | jq -e 'any(.items[]; .status.phase == "Succeeded" and (.status.location | startswith("tenants/'"$1"'/kv/")))'; }
hibernates() { is Hibernated t "$1" get quoratecluster kv -o 'jsonpath={.status.phase}' && is 0 pods_of "$1"; }
pods_of() { t "$1" get pods -l app.kubernetes.io/instance=kv,app.kubernetes.io/component!=deltas -o name | wc -l; }

# Each has its own objects and its own folder in the bucket. One that nobody uses sleeps, and has everything when it wakes.
tenants_served() {
  local tenant began
  k apply -f "$here/objects/s3.yaml" || return 1
  for tenant in $TENANTS; do tenant_begins "$tenant" || return 1; done
  for tenant in $TENANTS; do tenant_serves "$tenant" && within 10 a "$tenant" create configmap "of-$tenant" || { t "$tenant" get pods,quorateclusters -o wide; return 1; }; done
  for tenant in $TENANTS; do
    is "configmap/of-$tenant" own_maps "$tenant" && within 120 backed_up_whole "$tenant" || { t "$tenant" get quoratebackups,quoratebackupschedules,pods -o wide; return 1; }
  done
  t red scale deployment guest --replicas=0 && t red patch quoratecluster kv --type=merge -p '{"spec":{"replicas":0}}' && within 90 hibernates red || { t red get pods -o wide; return 1; }
  began=$(milliseconds)
  t red patch quoratecluster kv --type=merge -p '{"spec":{"replicas":3}}' && t red scale deployment guest --replicas=1 && tenant_serves red && is configmap/of-red own_maps red || return 1
  echo "awake after $(($(milliseconds) - began)) ms" | tee "$work/awake"
  # shellcheck disable=SC2086 -- a word each
  lab exec kubectl delete namespace $TENANTS --timeout=120s && k delete pod s3 --now
}
own_maps() { a "$1" get configmaps -o name | grep /of-; }

# shellcheck shell=bash disable=SC2154,SC2034
# The checks of subchart.sh with default values, applied as Argo CD does, under the longest release name.

in_pod() { k exec -i "$NAME-$1" -- quoratectl "${@:2}"; }
generated_password() { k get secret "$NAME-root-password" -o 'jsonpath={.data.password}' | base64 -d; }
# Prints the identity and the version of each object that the pods created.
generated_objects() {
  k get "secret/$NAME-"{root-password,peer-tls} "configmap/$NAME-formed" -o 'jsonpath={.items[*].metadata.uid} {.items[*].metadata.resourceVersion}'
}
has_marker() { eventually is "$2" ctl "$1" --user "root:$(generated_password)" get marker --print-value-only; }
# The member accepts the connection, but sends no HTTP response.
peer_port_is_closed() {
  local scheme result
  for scheme in http https; do
    result=$(lab node 1 exec curl --noproxy '*' --insecure --silent --max-time 10 --output /dev/null \
      --write-out '%{num_connects} %{http_code}' "$scheme://$NAME-$1.$NAME-headless.demo.svc.cluster.local:2380/members")
    is '1 000' echo "$result" || return
  done
}
waits_without_cluster() { logs 0 'none of the listed members serves a cluster' && sleep 10 && is 0 ready_pods; }

one_member_serves() {
  apply --set etcd.replicaCount=1 && rolled_out 1 && in_pod 0 put marker kept && has_marker 0 kept && generated_objects > "$work/generated"
}
anonymous_clients_are_rejected() {
  local command
  for command in 'get marker' 'put marker changed' 'del marker' 'compact 1' "snapshot save $work/stolen" 'auth disable' \
    'user add intruder:password' 'member add intruder --peer-urls=http://intruder:2380'; do
    # shellcheck disable=SC2086
    refused 'user name is empty' ctl 0 $command || return
  done
  peer_port_is_closed 0
}
can() { k auth can-i "--as=system:serviceaccount:demo:$NAME" "$@"; }
account_is_limited() {
  can get "secret/$NAME-root-password" && ! can get secret/backup-key && ! can create secrets && ! can delete "configmap/$NAME-formed"
}
claim_is_protected() { is Prune=false,Delete=false k get pvc "data-$NAME-0" -o 'jsonpath={.metadata.annotations.argocd\.argoproj\.io/sync-options}'; }
lost_password_is_replaced() {
  in_pod 0 user passwd root --interactive=false <<<other && generated_password | in_pod 0 user passwd root --interactive=false && has_marker 0 kept
}
added_members_form_no_cluster() {
  unapply && apply && logs 0 'with replicaCount=1' && logs 1 'not joined' && logs 2 'not joined' && sleep 10 && is 0 ready_pods
}
old_size_serves_again() {
  unapply && apply --set etcd.replicaCount=1 && rolled_out 1 && has_marker 0 kept && is "$(cat "$work/generated")" generated_objects
}
# Only the server's container restarts, so the init container does not run.
emptied_volume_yields_no_empty_store() {
  local volume container
  volume=$LAB_RUN/volumes/$(k get pvc "data-$NAME-0" -o 'jsonpath={.spec.volumeName}') &&
    container=$(k get pod "$NAME-0" -o 'jsonpath={.status.containerStatuses[0].containerID}') && rm -r "$volume/data/member" &&
    lab node 1 exec ctr -n k8s.io tasks kill --signal KILL "${container#*//}" && waits_without_cluster
}
lost_volume_yields_no_empty_store() { lose_volume 0 && apply --set etcd.replicaCount=1 && waits_without_cluster; }
installation_without_claims_is_rejected() { unapply && delete_claims && refused 'has formed before' deploy; }
five_members_serve() {
  k delete pvc,secret,configmap -l "app.kubernetes.io/name=$NAME" && apply --set etcd.replicaCount=5 && rolled_out 5 &&
    in_pod 4 put marker five && has_marker 2 five
}
all_volumes_are_lost() { delete_claims --wait=false && k delete pods -l "app.kubernetes.io/name=$NAME" && waits_without_cluster; }

default_values() {
  RELEASE=a-release-name-of-the-53-characters-that-helm-permits SCHEME=http VALUES=()
  NAME=$(render | k create --dry-run=client -o name -f - | sed -n 's|^statefulset.apps/||p')
  step "one member serves with a generated password" one_member_serves
  step "neither port serves a client without credentials" anonymous_clients_are_rejected
  step "the pods' account reaches only their own objects" account_is_limited
  step "the claim is protected from pruning" claim_is_protected
  step "a member's pod can set the password without knowing it" lost_password_is_replaced
  step "two added members form no cluster without its volume" added_members_form_no_cluster
  step "the old size serves again, with the same credentials" old_size_serves_again
  step "an emptied volume yields no empty store" emptied_volume_yields_no_empty_store
  step "a new volume yields no empty store" lost_volume_yields_no_empty_store
  step "helm install explains how to start again" installation_without_claims_is_rejected
  step "five members start again empty" five_members_serve
  step "five new volumes yield no empty store" all_volumes_are_lost
}

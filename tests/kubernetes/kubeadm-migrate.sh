# shellcheck shell=bash
# kubeadm-migrate.sh     the scenario `migrate` of kubeadm.sh, which sources this file.
#
# Three control planes switch from etcd to Quorate, back and again, while a client creates objects through each API server.
# They then drop etcd from the image, and finally return to etcd's own image.
# The store has STORE_MIB (default 1024) of other keys. The controllers must keep their elections in a switch to Quorate.
: "${bin:?}" "${here:?}" "${pki:?}" "${repository:?}" "${tag:?}" "${carrying_tag:?}" "${etcd_version:?}" "${etcd_image:?}" "${failed:?}"
hosts=(10.90.0.1{1,2,3})
forward='Switch to Quorate'

all_run() { runs 1 "$1" && runs 2 "$1" && runs 3 "$1"; }
# all_serve quorate|etcd: that program answers on every member's metrics port.
all_serve() {
  local i metrics program
  for i in 1 2 3; do
    metrics=$(on "$i" curl -sfm 5 http://127.0.0.1:2381/metrics) || return 1
    if grep -q '^quorate_' <<<"$metrics"; then program=quorate; else program=etcd; fi
    [ "$program" = "$1" ] || { echo "node$i runs $program"; return 1; }
  done
}
# Prints the container ID and the PID of each machine's running etcd container.
etcd_containers() {
  local i
  for i in 1 2 3; do
    on "$i" ctr -n k8s.io tasks ls | awk '$3 == "RUNNING" { print $1, $2 }' |
      grep -F "$(on "$i" ctr -n k8s.io containers ls -q 'labels."io.kubernetes.container.name"==etcd' | grep . || echo none)" || return 1
  done
}

# all_acknowledge_after TIME: every API server has acknowledged an object after that Unix time.
all_acknowledge_after() { [ "$(awk -v time="$1" '$1 > time { print $2 }' acknowledged | sort -u | wc -l)" = 3 ]; }
# longest_pause TIME: prints the longest interval between two objects of one API server since that Unix time.
longest_pause() {
  awk -v time="$1" '$1 > time && last[$2] && $1 - last[$2] > gap { gap = $1 - last[$2] } { last[$2] = $1 } END { printf "%.1f", gap }' acknowledged
}
# has_acknowledged COMMAND...: the command lists every acknowledged object as "NAME RESOURCE_VERSION".
has_acknowledged() {
  local expected listed
  expected=$(cut -d' ' -f3,4 acknowledged | sort) && listed=$("$@" | sort) && [ -n "$expected" ] &&
    ! comm -23 <(echo "$expected") <(echo "$listed") | grep .
}
objects_in_member() {
  store_host=$1 store get --prefix /registry/configmaps/load/ -w json |
    jq -r '.kvs[] | "\(.key | @base64d | split("/")[-1]) \(.mod_revision)"'
}
objects_in_api_server() {
  on 1 kubectl --server "https://$1:6443" get --raw /api/v1/namespaces/load/configmaps?resourceVersion=0 |
    jq -r '.items[].metadata | "\(.name) \(.resourceVersion)"'
}
# An API server's watch cache could hide a lost object, so this also reads every member.
no_object_is_lost() {
  local host
  for host in "${hosts[@]}"; do
    within 60 has_acknowledged objects_in_member "$host" && within 60 has_acknowledged objects_in_api_server "$host" || return 1
  done
}

leader_leases() { on 1 kubectl -n kube-system get lease kube-controller-manager kube-scheduler -o json --request-timeout 5s; }
# leaders_renew_after TIME. A controller that loses its election exits, so a later renewal shows the outcome.
leaders_renew_after() { leader_leases | jq -e --argjson time "$1" 'all(.items[]; (.spec.renewTime[:19] + "Z" | fromdate) > $time)'; }
settle() {
  local now
  now=$(date +%s)
  within 180 all_acknowledge_after "$now" && within 180 leaders_renew_after "$now" &&
    within 300 on 1 kubectl -n kube-system wait pod -l tier=control-plane --for=condition=Ready --timeout 5s
}
# election COMPONENT: prints its leader, the number of transitions, and its containers' restart counts.
election() {
  leader_leases | jq -j --arg name "$1" '.items[] | select(.metadata.name == $name).spec
    | "holderIdentity \(.holderIdentity), leaseTransitions \(.leaseTransitions // 0), restarts "'
  on 1 kubectl -n kube-system get pod -l "component=$1" -o 'jsonpath={.items[*].status.containerStatuses[0].restartCount}'
}

# observe_switch quorate|etcd SECTION STEP: runs that step of the manual, checks the result, and prints its effects.
observe_switch() {
  local began containers cluster component after
  local -A before
  check "the control plane is stable" settle
  containers=$(etcd_containers) cluster=$(ids)
  for component in kube-controller-manager kube-scheduler; do before[$component]=$(election $component); done
  began=$(date +%s.%N)
  check "switch to $1" logged typed 1 "$2" "$3"
  sed 's/^/       /' log/last-step.log
  [ "$failed" = 0 ] || return
  check "all members run $1" within 60 all_serve "$1"
  check "Kubernetes writes and has leaders" settle
  echo "longest API pause: $(longest_pause "$began") s, switch to $1"
  for component in kube-controller-manager kube-scheduler; do
    after=$(election $component)
    if [ "$after" = "${before[$component]}" ]; then
      echo "$component kept its election: $after"
    else
      echo "$component changed: ${before[$component]} -> $after"
    fi
    [ "$1" = etcd ] || check "$component kept its election" test "$after" = "${before[$component]}"
  done
  check "no etcd container restarted" is "$containers" etcd_containers
  check "the cluster and member IDs are unchanged" has_ids "$cluster"
  check "no acknowledged object is lost" no_object_is_lost
}

logged() { "$@" >log/last-step.log 2>&1; }
# typed I SECTION STEP: runs the step, and records its commands.
typed() { step_commands "$2" "$3" >>commands && manual "$@"; }
# report_commands TEXT: prints the number of commands since the last report.
report_commands() { echo "commands: $(grep -cvE '(\\|&&)$' commands), $1" && rm commands; }

upgrade_to_carrying_image() {
  local i
  tag=$carrying_tag typed 1 "$forward" 1 || return 1
  for i in 1 2 3; do typed "$i" "$forward" 2 && within 120 runs "$i" "$repository/etcd:$carrying_tag" || return 1; done
}
fill_store() {
  "$bin/quorate-bench" load fill --prefix /filler/ --key-space $((${STORE_MIB:-1024} * 128)) --value-size 8000 --random --clients 1 \
    --seconds 3600 --endpoints "https://${hosts[0]}:2379" \
    --cacert "$pki/etcd/ca.crt" --cert "$pki/etcd/healthcheck-client.crt" --key "$pki/etcd/healthcheck-client.key"
}
switch_under_load() {
  local writer cluster
  cluster=$(ids)
  check "a namespace is created" within 60 on 1 kubectl create namespace load
  write_admin_certificate
  "$here/create-objects.py" "$pki/ca.crt" admin.pem load "${hosts[@]}" >acknowledged &
  writer=$!
  check "rolling upgrade to the image that carries etcd" upgrade_to_carrying_image
  check "all members still run etcd" all_serve etcd
  check "the cluster and member IDs are unchanged" has_ids "$cluster"
  check "the store is filled" fill_store
  check "a backup and switch --check" logged typed 1 "$forward" 3
  sed 's/^/       /' log/last-step.log
  check "the check switched no member" all_serve etcd
  [ "$failed" != 0 ] || { observe_switch quorate "$forward" 4; report_commands "from etcd's image to Quorate, after Prepare"; }
  [ "$failed" != 0 ] || { observe_switch etcd 'Switch back' 1; report_commands "back to etcd"; }
  [ "$failed" != 0 ] || { observe_switch quorate "$forward" 4; report_commands "to Quorate again"; }
  kill "$writer"
  echo "acknowledged objects: $(wc -l <acknowledged)"
}

connect_to_all_members() {
  local section='Connect the API servers to all members'
  endpoints=$all_endpoints manual 1 "$section" 1 && on_three "$section" 2
}
all_endpoints=https://10.90.0.11:2379,https://10.90.0.12:2379,https://10.90.0.13:2379
all_list_every_member() {
  local i
  for i in 1 2 3; do grep -Fq -- "--etcd-servers=$all_endpoints" "node$i/etc/kubernetes/manifests/kube-apiserver.yaml" || return 1; done
}
# Stops the member on machine 1, writes through that machine's API server, and starts the member again.
writes_without_local_member() {
  local status=0
  on 1 mv /etc/kubernetes/manifests/etcd.yaml /etc/kubernetes/ || return 1
  within 120 on 1 sh -c '! pgrep -x etcd' && write without-local-member || status=1
  on 1 mv /etc/kubernetes/etcd.yaml /etc/kubernetes/manifests/ && within 120 store endpoint health && return "$status"
}
# edit_manifests IMAGE: sets the image on one machine at a time, without kubeadm.
edit_manifests() {
  local i
  for i in 1 2 3; do image=$1 manual "$i" 'Switch back' 2 && within 180 runs "$i" "$1" || return 1; done
}
return_to_etcd_image() {
  edit_manifests "$repository/etcd:$carrying_tag" && manual 1 'Switch back' 1 &&
    edit_manifests "$etcd_image" && manual 1 'Switch back' 3
}

migrate() {
  machines 1 2 3
  # As in a real cluster, the tag names the program's version. Only the suffix makes the carrying image an upgrade.
  check "kubeadm init with etcd" init "etcd: {local: {imageTag: $etcd_version-0}}"
  check "kubeadm join" join 2
  check "kubeadm join" join 3
  [ "$failed" = 0 ] || return
  switch_under_load
  [ "$failed" = 0 ] || return
  check "the API servers are connected to all members" connect_to_all_members
  check "an API server writes while its local member is down" writes_without_local_member
  check "all pods run again" within 300 all_run "$repository/etcd:$carrying_tag"
  check "kubeadm upgrade" upgrade 3
  check "it kept the image" within 120 all_run "$repository/etcd:$carrying_tag"
  measured "three control planes: kubeadm upgrade to the plain image" upgrade_to "$tag" 1 2 3
  check "the upgrades kept the list of members" all_list_every_member
  measured "three control planes: back to etcd's image" return_to_etcd_image
  check "all members run etcd" all_serve etcd
  check "no acknowledged object is lost" no_object_is_lost
  check "kubeadm upgrade" upgrade 3
  check "it kept etcd" within 120 all_run "$etcd_image"
  check "an added member gets the same data" added_member_agrees "$ETCD_DIR/etcd"
}

#!/usr/bin/env bash
# kubeadm.sh BIN SCENARIO     real kubeadm, kubelet and containerd with the drop-in image of the programs in BIN (root)
#
#   switch      one control plane: from etcd by a change of the image, and back
#   lifecycle   init, join, upgrade and reset on the drop-in image
#   migrate     three control planes: `quoratectl switch` in both directions under load, API servers on all members, and kubeadm upgrade
#   recover     two control planes: one is lost, the other recovers the quorum, and the lost one joins again
#   backup      three control planes: continuous backups are turned on, and a deleted namespace is restored by time
#
# The scenarios run the commands of docs/kubeadm.md, and print how long the API server could not read.
# KEEP=1 keeps the run directory, which has the logs. LAB_BIN selects other builds of Kubernetes; see build.sh.
# ETCD_DIR selects another etcd, of version 3.6 or later.
set -uo pipefail
here=$(cd "$(dirname "$0")" && pwd)
repo=$here/../..
# shellcheck source=tests/harness/lib.sh
. "$here/../harness/lib.sh"
# shellcheck source=tests/kubernetes/check.sh
. "$here/check.sh"
case $#:${2:-} in 2:switch | 2:lifecycle | 2:migrate | 2:recover | 2:backup) ;; *) die "usage: kubeadm.sh BIN switch|lifecycle|migrate|recover|backup" ;; esac
bin=$(realpath "$1")

if [ -z "${KUBEADM_NAMESPACE:-}" ]; then
  need_namespaces
  need containerd runc curl python3
  LAB_BIN=${LAB_BIN:-$("$here/build.sh")} && ETCD_DIR=${ETCD_DIR:-$("$here/../conformance/etcd.sh")} || exit 1
  if [ "$2" = backup ]; then S3_SERVER=$("$here/../harness/s3/build.sh") || exit 1; fi
  LAB_RUN=$(mktemp -d /var/tmp/quorate-kubeadm.XXXXXX)
  export LAB_BIN ETCD_DIR S3_SERVER LAB_RUN LAB_CGROUP=quorate-${LAB_RUN##*/}
  # `lab.sh down` removes the cgroups.
  trap '"$here/lab.sh" down; [ -n "${KEEP:-}" ] || rm -rf --one-file-system "$LAB_RUN"' EXIT
  KUBEADM_NAMESPACE=1 unshare --net --mount --pid --fork --kill-child --mount-proc "$0" "$bin" "$2"
  exit
fi

cd "$LAB_RUN" || exit 1
mkdir path log images manual
# The lab's own build is one program, `kube`. The published builds are separate programs.
for name in kubeadm kubelet kubectl; do
  if [ -e "$LAB_BIN/kube" ]; then ln -s "$LAB_BIN/kube" "path/$name"; else ln -s "$LAB_BIN/$name" path/; fi
done
ln -s "$bin"/{quorate,quoratectl} path/
export PATH=$LAB_RUN/path:$PATH KUBECONFIG=/etc/kubernetes/admin.conf
unset http_proxy https_proxy HTTP_PROXY HTTPS_PROXY
version=$(kubeadm version -o short)
# The variables of the manual.
tag=$("$repo/scripts/etcd-tag.sh")
etcd_image=localhost/etcd:$(kubeadm config images list --kubernetes-version "$version" | sed -n 's/.*etcd://p')
export repository=localhost/quorate tag
carrying_tag=$("$repo/scripts/etcd-tag.sh" "$ETCD_DIR/etcd") || exit 1
etcd_version=${carrying_tag%%-*}
scenario=$2

images() {
  local name
  mkdir -p kube/usr/bin etcd/usr/bin && cp "$ETCD_DIR/etcd" etcd/usr/bin/ || return 1
  if [ -e "$LAB_BIN/kube" ]; then
    cp "$LAB_BIN/kube" kube/usr/bin/
  else
    # The published builds need the dynamic loader, but no library.
    cp --parents "$(readelf -l "$LAB_BIN/kube-apiserver" 2>/dev/null | grep -oP 'interpreter: \K[^]]+')" kube/
  fi || return 1
  for name in kube-apiserver kube-controller-manager kube-scheduler; do
    if [ -e "$LAB_BIN/kube" ]; then ln -s kube "kube/usr/bin/$name"; else cp "$LAB_BIN/$name" kube/usr/bin/; fi
    echo "localhost/kube:1 localhost/$name:$version"
  done >images/tags
  printf '%s %s\n' "$repository/etcd:$tag"{,.1} "$etcd_image" "localhost/etcd:$etcd_version-0" | awk '$1 != $2' >>images/tags
  "$here/image.sh" localhost/kube:1 kube images/kube.tar && "$here/image.sh" "$etcd_image" etcd images/etcd.tar &&
    "$repo/scripts/dist.sh" "$bin" dist && "$repo/tests/packaging/build.sh" --target=etcd "$repository/etcd:$tag" dist images/quorate.tar ||
    return 1
  if [ "$scenario" = migrate ]; then
    "$repo/tests/packaging/build.sh" --etcd-program="$ETCD_DIR/etcd" "$repository/etcd:$carrying_tag" dist images/with-etcd.tar || return 1
  fi
  rm -r kube etcd dist
}

machines() {
  local i
  mount -t tmpfs tmpfs /run
  ip -batch - <<<$'link set lo up\nlink add lab0 type bridge\naddr add 10.90.0.1/24 dev lab0\nlink set lab0 up'
  for i in "$@"; do
    ip netns add "node$i"
    ip link add "cable$i" master lab0 up type veth peer name eth0 netns "node$i"
    printf '%s\n' 'link set lo up' 'link set eth0 up' "addr add 10.90.0.1$i/24 dev eth0" 'route add default via 10.90.0.1' |
      ip -n "node$i" -batch -
    nsenter "--net=/run/netns/node$i" unshare --mount --uts --ipc --pid --fork --kill-child --mount-proc \
      "$here/kubeadm-node.sh" "$i" >"log/node$i.log" 2>&1 &
    echo $! >"node$i.pid"
  done
  for i in "$@"; do check "machine $i starts" within 300 test -e "node$i/ready"; done
}

# on I COMMAND...: runs the command on machine I. All machines share the working directory.
on() {
  local parent first
  parent=$(<"$LAB_RUN/node$1.pid") && first=$(<"/proc/$parent/task/$parent/children") || return 1
  nsenter -t "${first%% *}" -m -u -i -n -p env --chdir="$LAB_RUN/manual" "${@:2}"
}

# step_commands SECTION STEP: prints the bash blocks of that numbered step of the manual.
step_commands() {
  awk -v section="## $1" -v step="$2." '
    /^## / { in_section = $0 == section; in_step = 0 }
    /^[0-9]+[.] / { in_step = in_section && $1 == step }
    /^ *```/ { in_block = in_step && $1 == "```bash"; next }
    in_block { print substr($0, 4) }' "$repo/docs/kubeadm.md" | grep . ||
    { echo "docs/kubeadm.md has no commands in step $2 of $1" >&2; return 1; }
}

# manual I SECTION STEP: runs that step on machine I, with the manual's functions.
manual() {
  local commands
  commands=$(step_commands Prepare 3 && step_commands "$2" "$3") || return 1
  on "$1" env "node=node$1" "address=10.90.0.1$1" "members=$(printf 'node%s=https://10.90.0.1%s:2380,' 1 1 2 2 3 3 | sed 's/,$//')" \
    timeout 600 bash -euo pipefail -c "$commands"
}
on_three() { manual 1 "$@" && manual 2 "$@" && manual 3 "$@"; }
stopped='Work on a stopped control plane'

registration='nodeRegistration: {criSocket: "unix:///run/containerd/containerd.sock", imagePullPolicy: Never, ignorePreflightErrors: [all]}'

# init [ETCD]: creates the cluster on machine 1, with ETCD as the ClusterConfiguration's `etcd`.
init() {
  cat >init.yaml <<YAML
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: 10.90.0.11}
bootstrapTokens: [{token: tester.0123456789abcdef}]
skipPhases: [preflight, addon]
$registration
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: $version
controlPlaneEndpoint: 10.90.0.11:6443
imageRepository: localhost
encryptionAlgorithm: ECDSA-P256
${1:-}
---
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupDriver: cgroupfs
failCgroupV1: false
failSwapOn: false
fileCheckFrequency: 1s
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: 100Mi, nodefs.available: 200Mi, imagefs.available: 200Mi}
YAML
  on 1 kubeadm init --config "$LAB_RUN/init.yaml" && write before && kubelet_has_synced 1
}

join() {
  (cd node1/etc/kubernetes && cp --parents pki/{ca,front-proxy-ca,etcd/ca}.{crt,key} pki/sa.{key,pub} "$LAB_RUN/node$1/etc/kubernetes/") || return 1
  cat >join.yaml <<YAML
apiVersion: kubeadm.k8s.io/v1beta4
kind: JoinConfiguration
controlPlane: {localAPIEndpoint: {advertiseAddress: 10.90.0.1$1}}
discovery: {file: {kubeConfigPath: $LAB_RUN/node1/etc/kubernetes/admin.conf}, tlsBootstrapToken: tester.0123456789abcdef}
$registration
YAML
  on "$1" kubeadm join --config "$LAB_RUN/join.yaml" && kubelet_has_synced "$1"
}

# A kubelet stops no static pod until it has listed its pods. It then reports the status of the mirror pods.
kubelet_has_synced() { within 180 on 1 kubectl -n kube-system wait "pod/etcd-node$1" --for=condition=Ready --timeout 5s; }

write() { within 180 on 1 sh -c "kubectl create configmap $1 --request-timeout 5s || kubectl get configmap $1 --request-timeout 5s"; }
has() { within 180 on 1 kubectl get configmap "$@" --request-timeout 5s; }
pki=$LAB_RUN/node1/etc/kubernetes/pki
store() {
  quoratectl --endpoints "https://${store_host:-10.90.0.11}:2379" --cacert "$pki/etcd/ca.crt" --cert "$pki/etcd/healthcheck-client.crt" \
    --key "$pki/etcd/healthcheck-client.key" "$@"
}
# added_member_agrees PROGRAM: the new member runs on machine 1 with that machine's peer certificate.
added_member_agrees() {
  on 1 env {ETCDCTL_CACERT,ETCD_TRUSTED_CA_FILE,ETCD_PEER_TRUSTED_CA_FILE}="$pki/etcd/ca.crt" \
    {ETCDCTL_CERT,ETCD_CERT_FILE,ETCD_PEER_CERT_FILE}="$pki/etcd/peer.crt" {ETCDCTL_KEY,ETCD_KEY_FILE,ETCD_PEER_KEY_FILE}="$pki/etcd/peer.key" \
    "$repo/tests/harness/add-member.sh" quoratectl https://10.90.0.11:2379 "$1" https://10.90.0.11:{2479,2480}
}
ids() { store member list -w json --hex | jq -c '[.header.cluster_id, .members[].ID]'; }
has_ids() { [ "$(ids)" = "$1" ]; }
has_voters() { [ "$(store member list | grep -c 'started.*false$')/$(store member list | wc -l)" = "$1/$1" ]; }
# runs I IMAGE: the mirror pod of the store on machine I is ready with that image.
runs() {
  on 1 kubectl -n kube-system get pod "etcd-node$1" --request-timeout 5s \
    -o 'jsonpath={.spec.containers[0].image} {.status.containerStatuses[0].ready}' | grep -Fx "$2 true"
}

write_admin_certificate() {
  sed -n 's/^ *client-\(certificate\|key\)-data: //p' node1/etc/kubernetes/admin.conf | base64 -d >admin.pem
}

# measured NAME COMMAND...: runs the command as a check, and prints the longest time without a successful read.
measured() {
  write_admin_certificate
  while sleep 0.2; do
    curl -sfm 1 -o /dev/null --cacert "$pki/ca.crt" --cert admin.pem \
      https://10.90.0.11:6443/api/v1/namespaces/default/configmaps/before && date +%s.%N
  done >reads &
  local prober=$!
  check "the probe reads" within 30 test -s reads
  check "$@"
  sleep 2
  kill "$prober"
  date +%s.%N >>reads
  awk -v name="$1" 'NR > 1 && $1 - last > gap { gap = $1 - last } { last = $1 } END { printf "downtime: %.0f s, %s\n", gap, name }' reads
}

one='Convert one control plane without carrying etcd'
switch_one() { manual 1 "$one" 1 && manual 1 "$one" 2 && has before; }
back_one() {
  manual 1 "$stopped" 1 && manual 1 "$one" 3 && image=$etcd_image manual 1 "$stopped" 3 && manual 1 "$stopped" 4 &&
    has before after && manual 1 'Switch back' 3
}
# Without its conversion, etcd must not serve: its own files are stale, and an empty store would be worse.
etcd_refuses() {
  cp -a node1/var/lib/etcd copy &&
    ! timeout 30 "$ETCD_DIR/etcd" --data-dir copy >copy.log 2>&1 && grep -q 'snapshot directory' copy.log
}
switch() {
  machines 1
  check "kubeadm init with etcd" init
  [ "$failed" = 0 ] || return
  local before
  before=$(ids)
  check "a backup" store snapshot save before-quorate.db
  measured "one control plane: the image is switched" switch_one
  check "the pod runs the drop-in image" within 120 runs 1 "$repository/etcd:$tag"
  check "the cluster and member IDs are unchanged" has_ids "$before"
  check "Kubernetes writes" write after
  check "etcd does not start on the converted directory" etcd_refuses
  measured "one control plane: back to etcd" back_one
  check "the pod runs etcd" within 120 runs 1 "$etcd_image"
  check "the IDs are still unchanged" has_ids "$before"
  check "an added member gets the same data" added_member_agrees "$ETCD_DIR/etcd"
}

# upgrade I: kubeadm regenerates the manifests of machine I from the ClusterConfiguration.
upgrade() { on "$1" kubeadm upgrade node phase control-plane --certificate-renewal=false; }
# upgrade_to TAG I...: names that drop-in image, and upgrades these machines.
upgrade_to() {
  local i
  tag=$1 manual 1 'Upgrade Quorate' 1 || return 1
  for i in "${@:2}"; do manual "$i" 'Upgrade Quorate' 2 && within 120 runs "$i" "$repository/etcd:$1" || return 1; done
  has before
}
init_on_quorate() { init "$(sed -n '/^etcd:/,/imageTag:/{s#registry.example.com#localhost#;p}' "$repo/docs/kubeadm.md")"; }
lifecycle() {
  machines 1 2
  check "kubeadm init" init_on_quorate
  [ "$failed" = 0 ] || return
  check "the pod runs the drop-in image" within 120 runs 1 "$repository/etcd:$tag"
  check "kubeadm join" join 2
  check "two voters" has_voters 2
  check "kubeadm reset" on 2 kubeadm reset phase remove-etcd-member
  check "one voter" within 60 has_voters 1
  kill -KILL "$(<node2.pid)"
  check "Kubernetes writes" write after
  check "the node is deleted" within 60 on 1 sh -c 'kubectl delete node node2 --ignore-not-found &&
    kubectl -n kube-system delete pod --field-selector spec.nodeName=node2 --force'
  measured "one control plane: kubeadm upgrade to a newer Quorate" upgrade_to "$tag.1" 1
}

# shellcheck source=tests/kubernetes/kubeadm-migrate.sh
. "$here/kubeadm-migrate.sh"

# reset I: runs `kubeadm reset`, and stops the kubelet as kubeadm does under systemd.
reset() { on "$1" kubeadm reset --force --cri-socket unix:///run/containerd/containerd.sock && on "$1" sh -c "kill \$(pidof kubelet)"; }
# force_stop I: the manual's procedure for a kubelet that started without an API server.
force_stop() {
  on "$1" mv /etc/kubernetes/manifests/{etcd,kube-apiserver}.yaml /etc/kubernetes/ && on "$1" pkill -x kubelet || return 1
  sleep 5
  on "$1" sh -c 'pkill -KILL -x kube-apiserver; pkill -x etcd'
  within 60 on "$1" sh -c '! pgrep -x "etcd|kube-apiserver"'
}
recover() {
  local section='Recover from a lost quorum'
  machines 1 2
  check "kubeadm init" init_on_quorate
  check "kubeadm join" join 2
  [ "$failed" = 0 ] || return
  check "two voters" has_voters 2
  check "the second control plane fails" manual 2 "$stopped" 1
  check "the first one's kubelet restarts" on 1 sh -c 'pkill -x kubelet && sleep 10'
  check "the first one stops" force_stop 1
  check "the first one recovers" manual 1 "$section" 2
  check "no write is lost" has before
  check "one voter" has_voters 1
  check "the other Node is deleted" within 60 manual 1 "$section" 3
  check "kubeadm reset" reset 2
  check "kubeadm join" join 2
  check "two voters" has_voters 2
  check "Kubernetes writes" write after
  check "an added member gets the same data" added_member_agrees quorate
}

# start_s3: each machine serves the same bucket on its loopback address.
start_s3() {
  local i
  unset "${!AWS_@}"
  export backup_url=s3://backups/lab AWS_ENDPOINT_URL=http://127.0.0.1:7070 AWS_REGION=us-east-1 \
    AWS_EC2_METADATA_DISABLED=true access_key=tester secret_key=test-secret
  AWS_SHARED_CREDENTIALS_FILE=$(grep -m 1 -oP 'export AWS_SHARED_CREDENTIALS_FILE=\K\S+' "$repo/docs/kubeadm.md")
  export AWS_SHARED_CREDENTIALS_FILE
  mkdir -p s3/objects/backups s3/meta
  for i in 1 2 3; do
    on "$i" env ROOT_ACCESS_KEY="$access_key" ROOT_SECRET_KEY="$secret_key" "$S3_SERVER" --port 127.0.0.1:7070 \
      posix --sidecar "$LAB_RUN/s3/meta" "$LAB_RUN/s3/objects" >"log/s3-$i.log" 2>&1 &
  done
}
# covers SECONDS: the leader reports that the writes before this Unix time are backed up.
covers() {
  local i
  for i in 1 2 3; do on "$i" curl -sfm 5 http://127.0.0.1:2381/metrics; done |
    awk -v time="$1" '$1 == "quorate_backup_covered_timestamp_seconds" && $2 > time { found = 1 } END { exit !found }'
}
turn_on_backups() {
  local section='Turn on continuous backups'
  # Keys that the administrator has exported must not reach the configuration.
  on_three "$section" 2 && AWS_ACCESS_KEY_ID=$access_key AWS_SECRET_ACCESS_KEY=$secret_key manual 1 "$section" 3 &&
    on_three "$section" 4 && within 120 covers "$(date +%s)" && manual 1 "$section" 5
}
api_hides_bucket_keys() {
  on 1 kubectl -n kube-system get configmaps,pods -o yaml --request-timeout 5s >objects.yaml &&
    grep -qF "$AWS_SHARED_CREDENTIALS_FILE" objects.yaml && ! grep -F "$secret_key" objects.yaml
}
create_namespace() {
  { on 1 kubectl create namespace precious || on 1 kubectl get namespace precious; } &&
    on 1 kubectl -n precious create configmap data --from-literal answer=42
}
# go_back TIME
go_back() {
  local section='Restore three control planes to a time'
  local -x time=$1 bump
  on_three "$stopped" 1 && manual 1 "$section" 2 2>&1 | tee log/restore.log &&
    bump=$(grep -m 1 -oP -- '--bump-revision \K[0-9]+' log/restore.log) &&
    manual 2 "$section" 3 && manual 3 "$section" 3 && on_three "$stopped" 2 && on_three "$stopped" 4 && has before
}
revision() { store endpoint status -w json | jq '.[0].Status.header.revision'; }
members_agree() {
  store endpoint hashkv --cluster --rev "$(revision)" -w json | jq -e 'map(.HashKV.hash) | length == 3 and (unique | length) == 1'
}
backup() {
  local moment last_revision
  machines 1 2 3
  start_s3
  check "kubeadm init" init_on_quorate
  check "kubeadm join" join 2
  check "kubeadm join" join 3
  [ "$failed" = 0 ] || return
  check "backups are turned on" turn_on_backups
  check "no ConfigMap or pod shows the bucket's keys" within 60 api_hides_bucket_keys
  check "a namespace is created" within 60 create_namespace
  [ "$failed" = 0 ] || return
  sleep 2
  moment=$(date -u +%FT%TZ)
  sleep 1
  check "the namespace is deleted" within 300 on 1 kubectl delete namespace precious --ignore-not-found --timeout 120s
  check "Kubernetes writes" write later
  check "the deletion is backed up" within 120 covers "$(date +%s)"
  last_revision=$(revision)
  measured "three control planes: back to a time" go_back "$moment"
  [ "$failed" = 0 ] || return
  check "the namespace is back" within 60 is Active on 1 kubectl get namespace precious -o 'jsonpath={.status.phase}'
  check "so is its data" is 42 on 1 kubectl -n precious get configmap data -o 'jsonpath={.data.answer}'
  check "the later write is gone" refused NotFound on 1 kubectl get configmap later
  check "the revision has not decreased" test "$(revision)" -gt "$last_revision"
  check "Kubernetes writes" write after
  check "the members have the same data" within 120 members_agree
  check "backups continue" within 120 covers "$(date +%s)"
}

check "images" images
"$scenario"
verdict

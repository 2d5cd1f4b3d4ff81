#!/usr/bin/env bash
# docs.sh BIN ETCD     the command lines of the manual, run word for word on the addresses that they name (root)
#
# BIN holds quorate and quoratectl, ETCD etcd, etcdctl and etcdutl. The addresses are those of a network namespace. Only what stands for a
# user's own (folders, ids, words left out as "...") is replaced. A command that is in the manual and not in here fails the last check.
set -uo pipefail
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../harness/lib.sh"
need_member
[ $# -eq 2 ] || { echo "usage: docs.sh BIN ETCD" >&2; exit 2; }
bin=$(realpath "$1") etcd=$(realpath "$2")
if [ -z "${DOCS_NAMESPACE:-}" ]; then
  need_namespaces
  need openssl
  need jq
  DOCS_NAMESPACE=1 exec unshare --net --pid --fork --kill-child "$0" "$bin" "$etcd"
fi
. "$here/../kubernetes/check.sh"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work" || exit 1
mkdir bin && ln -s "$bin"/{quorate,quoratectl} "$etcd"/{etcd,etcdctl,etcdutl} bin/
export PATH=$work/bin:$PATH
for name in $(compgen -e ETCDCTL_) $(compgen -e QUORATE_) $(compgen -e ETCD_); do unset "$name"; done
ip link set lo up
for address in 10.0.0.{1..4} 10.0.1.{1..3} 10.0.9.1; do ip address add "$address/32" dev lo; done

# Prints the commands in a page's indented and "sh" blocks, with continued lines joined and without comments or "target/debug/".
# The "bash" blocks of docs/kubeadm.md are run by tests/kubernetes/kubeadm.sh.
commands() {
  awk '
    /^ *```/ { fence = fence == "" ? $1 : ""; next }
    fence == "" ? !/^    / : fence != "```sh" { next }
    { sub(/^ +/, ""); line = line $0 }
    /\\$/ { sub(/\\$/, "", line); next }
    { print line; line = "" }' "$here/../../$1" |
    sed -E 's/ +# .*//; s#^target/(debug|release)/##; s/ +/ /g' | grep -E '^(quorate|quoratectl|etcdctl|etcdutl|curl) '
}
# said PAGE TEXT [SED]: the one command of the page that has the text (a $ is its end), with what stands for the user's own replaced.
said() {
  local found
  found=$(commands "$1" | sed 's/$/$/' | grep -F -- "$2" | sed 's/.$//')
  [ "$(grep -c . <<<"$found")" = 1 ] || { echo "$1: not one command with: $2" >&2; return 1; }
  printf '%s: %s\n' "$1" "$found" >>"$work/asked"
  sed -E "s#/var/lib/|/root/|/disks/#$work/#g; ${3:-}" <<<"$found"
}
# run PAGE TEXT [SED]: that command. What it reads comes from standard input.
run() { local command; command=$(said "$@") && bash -c "$command"; }
# serve NAME PAGE TEXT [SED]: that command, until `stop NAME`.
serve() {
  local name=$1 command; shift
  command=$(said "$@") || return 1
  bash -c "exec $command" >"$name.log" 2>&1 </dev/null &
  echo $! >"$name.pid"
}
stop() {
  local name pid
  for name; do
    pid=$(cat "$name.pid") && kill "$pid" && within 30 sh -c "! kill -0 $pid" || return 1
  done
}
# shows TEXT COMMAND...: the command ends well and says the text.
shows() { local text=$1 output; shift; output=$("$@" 2>&1) && grep -qF -- "$text" <<<"$output" || { echo "$output"; return 1; }; }

keys() {
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout ca.key -out ca.crt -days 3 -subj /CN=authority || return 1
  local name
  for name in server peer client; do
    openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout $name.key -out $name.csr -subj / &&
      openssl x509 -req -in $name.csr -CA ca.crt -CAkey ca.key -CAcreateserial -days 3 -out $name.crt \
        -extfile <(echo 'subjectAltName=IP:127.0.0.1,IP:10.0.0.1,IP:10.0.0.2,IP:10.0.0.3,IP:10.0.0.4,IP:10.0.1.1,IP:10.0.1.2,IP:10.0.1.3,DNS:proxy-1') || return 1
  done
  # The names that the pages give them.
  local pair
  for pair in ca.crt:new-ca.crt client.crt:new.crt client.key:new.key ca.crt:ca.pem ca.crt:clients.pem client.crt:proxy.pem client.key:proxy.key server.crt:server.pem \
    client.crt:tls.crt client.key:tls.key; do
    cp "${pair%:*}" "${pair#*:}"
  done
}


keys_named="--cacert ca.crt --cert client.crt --key client.key"
secure() { quoratectl --command-timeout 2s --endpoints "https://10.0.0.$1:2379" $keys_named "${@:2}"; }
# For commands that the manual gives without: as a user's profile would.
with_keys() {
  ETCDCTL_ENDPOINTS=https://10.0.0.1:2379 ETCDCTL_CACERT=ca.crt ETCDCTL_CERT=client.crt ETCDCTL_KEY=client.key "$@"
}
# member NAME NUMBER: makes the manual's first member of three another one.
member() {
  echo "s/--name m1/--name $1/; s#--data-dir [^ ]*#--data-dir $work/$1#
    s#((listen|advertise)-(client|peer)-urls https://10[.]0[.]0[.])1#\1$2#g"
}
three() { serve "$1" docs/operations.md "--initial-cluster-token my-cluster" "$(member "$1" "$2"); ${3:-}"; }

one_member() {
  serve one docs/operations.md "--data-dir /var/lib/quorate$" &&
    within 30 quoratectl endpoint health && run README.md "put greeting" && shows hello run README.md "get greeting"
}
users() {
  printf 'secret\nsecret\n' >twice
  run docs/security.md "user add root" "s/$/ <twice/" && run docs/security.md "user add app" "s/$/ <twice/" &&
    run docs/security.md "role add app" && run docs/security.md "role grant-permission app" &&
    run docs/security.md "user grant-role app app" && run docs/security.md "auth enable" &&
    quoratectl --user app:secret put /app/x 1 && ! quoratectl --user app:secret put x 1
}
salvage() {
  cp -a quorate damaged && rm -r damaged/member/wal &&
    shows "may be lost" run docs/operations.md "snapshot salvage" "s#$work/quorate #damaged #" &&
    run docs/operations.md "restore salvaged.db" "s#quorate/new#salvaged#"
}
configuration() {
  printf '\xef\xbb\xbfname: m1\r\ndata-dir: quorate\r\n' >quorate.yaml
  shows "is valid" run docs/operations.md "--check-config"
}
three_members() { three m1 1 && three m2 2 && three m3 3 && within 30 secure 1 endpoint health --cluster; }
a_fourth() {
  local id flags
  with_keys within 30 run docs/operations.md "member add m4" || return 1
  flags="--data-dir m4 --cert-file server.crt --key-file server.key --peer-cert-file peer.crt --peer-key-file peer.key"
  flags+=" --peer-trusted-ca-file ca.crt --listen-client-urls https://10.0.0.4:2379 --advertise-client-urls https://10.0.0.4:2379"
  flags+=" --listen-peer-urls https://10.0.0.4:2380 --initial-advertise-peer-urls https://10.0.0.4:2380"
  serve m4 docs/operations.md "--name m4" "s#m([123])=[.]{3}#m\1=https://10.0.0.\1:2380#g; s# [.]{3} # $flags #" || return 1
  id=$(secure 1 member list | sed -n 's/, .*10.0.0.4:2380.*//p')
  with_keys within 30 run docs/operations.md "member promote" "s/ID/$id/"
}
gateway() {
  serve gateway docs/proxy.md "gateway start" &&
    within 30 quoratectl --endpoints https://127.0.0.1:23790 $keys_named put through gateway && stop gateway
}
grpc_proxy() {
  serve proxy docs/proxy.md "grpc-proxy start" &&
    within 30 quoratectl --endpoints https://127.0.0.1:23790 $keys_named put through proxy && stop proxy
}
# Two disks of four members are left.
lost_quorum() {
  stop m1 m2 m3 m4
  shows "m3" run docs/troubleshooting.md "--dry-run" && run docs/troubleshooting.md "--yes"
}
by_token() {
  local i
  serve service docs/operations.md "--data-dir /var/lib/quorate$" \
    "s#m1 .*#registry --listen-client-urls http://10.0.9.1:2379 --advertise-client-urls http://10.0.9.1:2379#" &&
    within 30 run docs/operations.md "_config/size" || return 1
  for i in 1 2 3; do
    serve token-$i docs/operations.md "--discovery-token" "s/--name m1/--name m$i/; s/10[.]0[.]0[.]1/10.0.0.$i/
      s# [.]{3} # --data-dir token-$i --listen-client-urls http://10.0.0.$i:2379 --advertise-client-urls http://10.0.0.$i:2379 --listen-peer-urls http://10.0.0.$i:2380 #" || return 1
  done
  within 30 quoratectl --endpoints http://10.0.0.1:2379 endpoint health --cluster && stop token-1 token-2 token-3 service
}
traced() {
  serve traced docs/monitoring.md "--enable-distributed-tracing" "s/$/ --data-dir traced/" &&
    within 30 quoratectl put followed anyway && stop traced
}
# The cluster of before goes to another one while it runs.
live() {
  local i
  for i in 1 2 3; do
    three new$i $i "s/10[.]0[.]0[.]/10.0.1./g; s/my-cluster/new-cluster/; s/m([123]=)/new\\1/g" || return 1
  done
  within 30 quoratectl --endpoints https://10.0.1.1:2379 $keys_named endpoint health --cluster &&
    shows "handed over" run docs/migration.md "--dest-cacert" "s/$/ --cutover/" &&
    shows etcd quoratectl --endpoints https://10.0.1.2:2379 $keys_named get from && ! secure 1 put from elsewhere &&
    secure 1 alarm disarm && stop new1 new2 new3
}
# A standby follows a cluster until that one is gone, takes its place, and closes it when it is back.
standby() {
  local i there="--endpoints https://10.0.1.1:2379 $keys_named"
  local failover="s# [.]{3} # $keys_named --dest-cacert new-ca.crt --dest-cert new.crt --dest-key new.key #; s#,[.]{3}#,https://10.0.1.2:2379,https://10.0.1.3:2379#"
  for i in 1 2 3; do
    three standby$i $i "s/10[.]0[.]0[.]/10.0.1./g; s/my-cluster/standby/; s/m([123]=)/standby\\1/g" || return 1
  done
  within 30 quoratectl $there endpoint health --cluster && serve follows docs/migration.md "--dest-cacert" &&
    within 30 grep -q " 0 behind" follows.log && within 30 shows etcd quoratectl $there get from && stop follows cp1 cp2 cp3 &&
    shows "took over" run docs/migration.md "--failover" "$failover" && quoratectl $there put standby leads || return 1
  for i in 1 2 3; do three cp$i $i "s/m([123]=)/cp\\1/g" || return 1; done
  within 30 secure 1 endpoint health --cluster && shows "refuses writes from now on" run docs/migration.md "--failover" "$failover" &&
    ! secure 1 put from elsewhere && secure 1 alarm disarm && stop standby1 standby2 standby3
}
added_member_agrees() {
  env REMOVE_MEMBER=1 {ETCDCTL_CACERT,ETCD_TRUSTED_CA_FILE,ETCD_PEER_TRUSTED_CA_FILE}=ca.crt \
    {ETCDCTL_CERT,ETCD_CERT_FILE,ETCD_PEER_CERT_FILE}=peer.crt {ETCDCTL_KEY,ETCD_KEY_FILE,ETCD_PEER_KEY_FILE}=peer.key \
    "$here/../harness/add-member.sh" quoratectl https://10.0.0.1:2379 quorate https://10.0.0.4:{2479,2480}
}
# An etcd with data, its snapshot, three members of Quorate on it, and back.
from_etcd() {
  etcd --data-dir "$work/etcd" >etcd.log 2>&1 &
  echo $! >etcd.pid
  within 30 etcdctl put from etcd && run docs/migration.md "endpoint health" && run docs/migration.md "alarm list" && stop etcd &&
    run docs/migration.md "etcd.db$" || return 1
  local i
  for i in 1 2 3; do
    run docs/migration.md "quorate snapshot restore" \
      "s/--name cp1/--name cp$i/; s#--data-dir [^ ]*#--data-dir $work/cp$i#; s#(advertise-peer-urls https://10[.]0[.]0[.])1#\1$i#" &&
      three cp$i $i "s/m([123]=)/cp\1/g" || return 1
  done
  with_keys within 30 run docs/migration.md "endpoint hashkv" && shows etcd secure 2 get from && added_member_agrees
}
# A single etcd becomes a data directory while it runs, and a member starts there.
into_a_directory() {
  local there="--endpoints https://127.0.0.1:2379 $keys_named"
  "$MEMBER_BIN" run --server etcd --data-dir "$work/single" --client-url https://127.0.0.1:2379 -- \
    --cert-file server.crt --key-file server.key --trusted-ca-file ca.crt --client-cert-auth >single.log 2>&1 &
  echo $! >single.pid
  within 30 quoratectl $there put from single &&
    shows "handed over" run docs/migration.md "--to-data-dir" "s/$/ --cutover/" && ! quoratectl $there put from late && stop single &&
    serve taken docs/operations.md "--data-dir /var/lib/quorate$" "s#--data-dir .*#--data-dir $work/etcd.new#" &&
    within 30 quoratectl put after it && shows single quoratectl get from && stop taken
}
# The same for an etcd whose user root has only a certificate.
into_a_directory_as_root() {
  local root="--endpoints https://127.0.0.1:2379 --cacert ca.crt --cert root.crt --key root.key"
  local tls="--listen-client-urls https://127.0.0.1:2379 --advertise-client-urls https://127.0.0.1:2379"
  tls+=" --cert-file server.crt --key-file server.key --trusted-ca-file ca.crt --client-cert-auth"
  openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout root.key -out root.csr -subj /CN=root &&
    openssl x509 -req -in root.csr -CA ca.crt -CAkey ca.key -days 3 -out root.crt -extfile <(echo extendedKeyUsage=clientAuth) || return 1
  etcd --data-dir rooted $tls >rooted.log 2>&1 &
  echo $! >rooted.pid
  within 30 quoratectl $root put from root && quoratectl $root user add root --no-password && quoratectl $root auth enable &&
    shows "handed over" run docs/migration.md "--to-data-dir" "s/client[.]/root./g; s/etcd[.]new/rooted.new/; s/$/ --cutover/" && stop rooted &&
    serve rooted docs/operations.md "--data-dir /var/lib/quorate$" "s#--data-dir .*#--data-dir rooted.new $tls#" &&
    within 30 shows root quoratectl $root get from && ! quoratectl --endpoints https://127.0.0.1:2379 $keys_named get from && stop rooted
}
# A single etcd is converted in place, and back with a later write.
in_place() {
  local there="s#--data-dir [^ ]*#--data-dir $work/in-place#"
  etcd --data-dir in-place >in-place.log 2>&1 &
  echo $! >in-place.pid
  within 30 etcdctl put from etcd && stop in-place && serve converted docs/migration.md "--convert-etcd-data" "$there" &&
    within 30 shows etcd quoratectl get from && quoratectl put from quorate && stop converted &&
    run docs/migration.md "convert-to-etcd" "$there" || return 1
  etcd --data-dir in-place >in-place.log 2>&1 &
  echo $! >in-place.pid
  within 30 shows quorate etcdctl get from && stop in-place
}
# replace_members SED: restarts the three members of `switch_cluster` one at a time, with that change to their command.
replace_members() {
  local i
  for i in 1 2 3; do
    stop switch$i && three switch$i $i "s/m([123]=)/switch\\1/g; $1" && within 60 secure 1 endpoint health --cluster || return 1
  done
}
# Three etcd members get the manual's systemd override, switch in both directions, and lose the override again.
switch_cluster() {
  local i variable
  variable=$(sed -n "s#^ *Environment=\(.*\)=/usr/bin/#\1=$etcd/#p" "$here/../../docs/migration.md")
  for i in 1 2 3; do three switch$i $i "s/m([123]=)/switch\\1/g; s/^quorate/etcd/" || return 1; done
  within 30 secure 1 endpoint health --cluster && secure 1 put written-by etcd && replace_members "s#^#env $variable #" &&
    with_keys shows "estimated pause" run docs/migration.md "switch --check" && ! ls switch?/member/identity &&
    with_keys shows "estimated pause" run README.md "switch --check" &&
    is "$(said docs/migration.md "quoratectl switch$")" said README.md "quoratectl switch$" &&
    with_keys shows "switched to Quorate" run docs/migration.md "quoratectl switch$" &&
    within 30 ls -d switch{1,2,3}/{member/identity,member.etcd} &&
    within 30 shows etcd secure 2 get written-by && within 30 secure 2 put written-by quorate &&
    with_keys shows "switched to etcd" run docs/migration.md "switch --to etcd" && within 30 ls -d switch{1,2,3}/member.quorate &&
    within 30 secure 1 endpoint health --cluster && replace_members "s/^quorate/etcd/" &&
    shows quorate secure 3 get written-by && stop switch1 switch2 switch3
}
back_to_etcd() {
  stop cp1 cp2 cp3 && run docs/migration.md "back.db$" "s#$work/quorate#$work/cp3#" &&
    run docs/migration.md "etcdutl snapshot restore" "s#--data-dir [^ ]*#--data-dir $work/back#" && test -e back/member/snap/db
}
v2_keys() {
  mkdir v2 && serve v2 docs/v2-api.md "--enable-v2" "s/$/ --data-dir v2/" &&
    within 30 quoratectl endpoint health && run docs/v2-api.md "-X PUT" && shows "Hello world" run docs/v2-api.md "keys/message$" &&
    quoratectl role add name && run docs/v2-api.md "grant-permission NAME" "s/NAME/name/" && stop v2
}
insight() {
  local map='{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"a","namespace":"web"},"data":{"a":"b"}}'
  serve insight docs/operations.md "--data-dir /var/lib/quorate$" "s#--data-dir .*#--data-dir insight#" &&
    within 30 quoratectl put /registry/configmaps/default/kube-root-ca.crt "$map" && quoratectl put /registry/configmaps/web/a "$map" &&
    quoratectl put /registry/deployments/default/web "$map" && shows configmaps run docs/insight.md "quoratectl du$" &&
    shows WRITES/S run docs/insight.md "quoratectl top$" "s/$/ --count 1/" && shows ConfigMap run docs/insight.md "get --decode" &&
    shows created run docs/insight.md "quoratectl history" && quoratectl snapshot save backup.db &&
    shows configmaps run docs/insight.md "du --file" && shows "namespace: web" run docs/insight.md "restore-object backup.db" && stop insight
}
deleted_object() {
  local map='{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"settings","namespace":"web"}}' store="s#s3://my-backups/kv#file://$work/object-bucket#"
  serve objects docs/backup.md "quorate --backup-url" "$store; s#\$# --data-dir objects#" &&
    within 30 quoratectl put /registry/configmaps/web/settings "$map" && within 30 run docs/insight.md "restore-object s3" "$store; s/$/ --rev 2/" &&
    quoratectl del /registry/configmaps/web/settings && within 30 shows "was deleted" run docs/insight.md "restore-object s3" "$store" && stop objects
}
# A member with TLS on 127.0.0.1:2379 replaces the port that kubectl forwards.
forwarded_port() {
  local tls="--listen-client-urls https://127.0.0.1:2379 --advertise-client-urls https://127.0.0.1:2379"
  tls+=" --cert-file server.crt --key-file server.key --trusted-ca-file ca.crt --client-cert-auth"
  serve forwarded docs/operations.md "--data-dir /var/lib/quorate$" "s#--data-dir .*#--data-dir forwarded $tls#" &&
    within 30 shows OK run docs/kubernetes.md "put greeting" s/:23790/:2379/ && stop forwarded
}
# Saves a snapshot of one member, and restores it to three members.
backup_and_restore() {
  local i
  rm -f backup.db
  serve saved docs/operations.md "--data-dir /var/lib/quorate$" "s#--data-dir .*#--data-dir saved#" &&
    within 30 quoratectl put from backup && run docs/backup.md "snapshot save" && run docs/backup.md "snapshot status" &&
    stop saved || return 1
  for i in 1 2 3; do
    run docs/backup.md "quorate snapshot restore" "s/--name m1/--name restored$i/; s/m([123]=)/restored\\1/g
      s#--data-dir [^ ]*#--data-dir $work/restored$i#; s#(advertise-peer-urls https://10[.]0[.]0[.])1#\\1$i#" &&
      three restored$i $i "s/m([123]=)/restored\\1/g" || return 1
  done
  within 30 shows backup secure 2 get from && added_member_agrees && stop restored1 restored2 restored3
}
# Backs up one member continuously, and restores a time to three members. A directory stands for the user's bucket.
restore_to_a_time() {
  local i time bump store="s#s3://my-backups/kv#$work/bucket#"
  serve continuous docs/backup.md "quorate --backup-url" "$store; s#\$# --data-dir continuous#" &&
    within 30 shows "restorable  " run docs/backup.md "backups list" "$store" && quoratectl put state wanted &&
    sleep 0.3 && time=$(date -u +%FT%T.%3NZ) && quoratectl put state damaged && stop continuous || return 1
  store+="; s/--time [^ ]*/--time $time/"
  shows "verified 1 keys" run docs/backup.md "backups verify" "$store" || return 1
  for i in 1 2 3; do
    run docs/backup.md "backups restore" "$store; $(member timed$i $i); s/m([123]=)/timed\\1/g; s/\$/ ${bump:-}/" >restore.log &&
      bump=$(grep -oE -- '--bump-revision [0-9]+' restore.log) || return 1
  done
  for i in 1 2 3; do three timed$i $i "s/m([123]=)/timed\\1/g" || return 1; done
  within 30 shows wanted secure 3 get state && stop timed1 timed2 timed3
}
# The README's commands back up one member, and restore a time to a directory that a member then serves.
readme_restore() {
  local time store="s#s3://my-backups/kv#$work/readme-bucket#"
  serve readme README.md "quorate --backup-url" "$store; s#\$# --data-dir readme#" &&
    within 30 shows "restorable  " quorate backups list "$work/readme-bucket" && quoratectl put state wanted &&
    sleep 0.3 && time=$(date -u +%FT%T.%3NZ) && quoratectl put state damaged && stop readme &&
    run README.md "backups restore" "$store; s/--time [^ ]*/--time $time/" &&
    serve readme docs/operations.md "--data-dir /var/lib/quorate$" "s#--name .*#--data-dir restored#" &&
    within 30 shows wanted quoratectl get state && stop readme
}
# Every build command of the quick start must name the image that its `helm install` selects.
quick_start_image() {
  local page=$here/../../docs/kubernetes.md chart=$here/../../charts/quorate-operator registry repository version
  registry=$(sed -n 's/.*--set image.registry=//p' "$page" "$here/../../README.md" | sort -u)
  repository=$(awk '$1 == "repository:" {print $2; exit}' "$chart/values.yaml")
  version=$(sed -n 's/^appVersion: //p' "$chart/Chart.yaml" | tr -d '"')
  diff <(echo "$registry/$repository:$version") <(sed -n 's/^ *IMAGE=//p' "$page" | sort -u) &&
    grep 'DOCKER_BUILDKIT=1 docker build --platform .* -t "$IMAGE"' "$page" && grep -Fx 'make image IMAGE="$IMAGE"' "$page"
}
# Nothing is in the manual that this file does not know.
whole() {
  local page unasked=0
  for page in README.md $(cd "$here/../.." && ls docs/*.md); do
    while read -r command; do
      grep -qxF -- "$page: $command" "$work/asked" || { echo "$page: nobody runs: $command"; unasked=1; }
    done < <(commands "$page")
  done
  return $unasked
}

check "certificates" keys
check "one member, a put and a get" one_member
check "users and roles" users
check "a configuration is checked" configuration
check "one member stops" stop one
check "a member without its WAL is salvaged" salvage
check "three members with TLS" three_members
check "a fourth member" a_fourth
check "the gateway" gateway
check "the gRPC proxy" grpc_proxy
check "a quorum lost for good" lost_quorum
check "members that find each other by a token" by_token
check "the v2 keys API" v2_keys
check "traces" traced
check "what fills a store, and who writes" insight
check "etcdctl through a forwarded port" forwarded_port
check "a snapshot is saved and restored" backup_and_restore
check "a deleted object comes from the backups" deleted_object
check "continuous backups are restored to a time" restore_to_a_time
check "the README's backups are restored to a time" readme_restore
check "three etcd members are switched, and back" switch_cluster
check "from etcd, by a snapshot" from_etcd
check "from one cluster to another while it runs" live
check "a standby takes over" standby
check "from one etcd into a data directory" into_a_directory
check "the same with root by certificate" into_a_directory_as_root
check "one etcd in place, and back" in_place
check "back to etcd" back_to_etcd
check "the quick start builds the image that the chart installs" quick_start_image
check "every command line of the manual was run" whole
verdict

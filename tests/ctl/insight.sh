#!/usr/bin/env bash
# insight.sh BIN ETCD     du, top, get --decode, history and restore-object on a running member, on files, and on an etcd (root)
#
# BIN holds quorate and quoratectl, ETCD etcd and etcdctl. Sizes and rates are held against what this script wrote. The servers live in a
# network namespace. Prints a line per check and "N passed, N failed"; the status is 0 only if none failed.
set -uo pipefail
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../harness/lib.sh"
need_member
[ $# -eq 2 ] || { echo "usage: insight.sh BIN ETCD" >&2; exit 2; }
bin=$(realpath "$1") etcd=$(realpath "$2")
if [ -z "${INSIGHT_NAMESPACE:-}" ]; then
  need_namespaces
  need jq python3
  INSIGHT_NAMESPACE=1 exec unshare --net --pid --fork --kill-child "$0" "$bin" "$etcd"
fi
. "$here/../kubernetes/check.sh"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work" || exit 1
for name in $(compgen -e ETCDCTL_) $(compgen -e ETCD_); do unset "$name"; done
ip link set lo up
ctl=$bin/quoratectl
ours() { "$ctl" --endpoints 127.0.0.1:2379 "$@"; }
theirs() { "$ctl" --endpoints 127.0.0.2:2379 "$@"; }

"$MEMBER_BIN" run --server "$bin/quorate" --data-dir ours >ours.log 2>&1 &
"$MEMBER_BIN" run --server "$etcd/etcd" --data-dir theirs --client-url http://127.0.0.2:2379 --peer-url http://127.0.0.2:2380 >theirs.log 2>&1 &
check "both servers answer" "$MEMBER_BIN" wait --seconds 20 http://127.0.0.{1,2}:2379

# 60 keys in three groups, each written twice, the second time larger.
fill() {
  local i group
  for i in $(seq 20); do
    for group in /registry/configmaps/a/ /registry/test.io/kettles/b/ /app/; do
      "$@" put "$group$i" "$(head -c $((i * 50)) /dev/zero | tr '\0' x)" && "$@" put "$group$i" "$(head -c $((i * 100)) /dev/zero | tr '\0' x)" || return 1
    done
  done >/dev/null
}
check "keys are written to both" bash -c "$(declare -f fill ours theirs); ctl=$ctl; fill ours && fill theirs"

# What was written, added up here: names, values, and what a row has besides, 17 bytes and up to 40 of numbers.
sizes_are_right() {
  "$@" du -w json | tee du.json | jq -e '
    (.groups | length) == 3 and (.total.keys == 60) and
    all(.groups[]; .keys == 20 and (.bytes - 21000 - 20 * (.prefix | length)) as $rest | $rest > 20 * 17 and $rest < 20 * 60)' ||
    { cat du.json; return 1; }
}
old_sizes_are_right() {
  ours du -w json | jq -e 'all(.groups[]; .oldVersions == 20 and .oldBytes > 10500 and .oldBytes < 12700 and .writes == 40)'
}
check "du tells what was written" sizes_are_right ours
check "  and what is old" old_sizes_are_right
check "du tells of an etcd what can be read" sizes_are_right theirs
check "  and not what cannot" jq -e '.groups[0] | has("oldBytes") | not' du.json
check "resources are named as kubectl does" is 'configmaps a kettles.test.io b' bash -c \
  "'$ctl' du /registry/ | awk '\$2 == \"a\" || \$2 == \"b\" {print \$1, \$2}' | sort | xargs"
check "a prefix alone" is 20 bash -c "'$ctl' du /app/ -w json | jq .total.keys"
check "snapshots are saved" bash -c "'$ctl' snapshot save ours.db && '$ctl' --endpoints 127.0.0.2:2379 snapshot save theirs.db"
same_as_file() { diff <(ours du -w json | jq -S 'del(.mostWrittenKeys)') <("$ctl" du --file "$1" -w json | jq -S 'del(.mostWrittenKeys)'); }
check "du of a snapshot is du of the member" same_as_file ours.db
etcd_file() { "$ctl" du --file theirs.db -w json | jq -e '.total.keys == 60 and .total.oldVersions == 60'; }
check "du of a snapshot of etcd" etcd_file
check "du of a file that is none" bash -c "! '$ctl' du --file du.json"

# 10 writes while top looks.
rates_are_right() {
  rm -f top.json
  "$@" top --interval 1s --count 8 --output json >top.json & local pid=$! i
  within 10 test -s top.json
  for i in $(seq 10); do "$@" put "/registry/configmaps/a/$i" 0123456789 >/dev/null || return 1; done
  wait $pid || return 1
  jq -se 'map(.groups[] | select(.resource == "configmaps")) | (map(.writes) | add) == 10' top.json || { cat top.json; return 1; }
}
check "top counts what is written" rates_are_right ours
check "  and by whom" jq -se 'any(.[]; any(.groups[]; .address == "127.0.0.1"))' top.json
check "top counts what is written to an etcd" rates_are_right theirs
check "  and names nobody" jq -se 'all(.[]; all(.groups[]; has("address") | not))' top.json

story() {
  "$@" put story '{"a":1}' && "$@" put story '{"a":2}' && "$@" del story && "$@" put story "$(printf 'x\033[2J')" || return 1
  "$@" history story | tee history.txt
  [ "$(grep -c ^revision history.txt)" = 4 ] && grep -qF 'a: 1 -> 2' history.txt && grep -q deleted history.txt &&
    ! grep -q "$(printf '\033')" history.txt
}
check "history tells each version" story ours
check "  of an etcd, too" story theirs
compacted() {
  local revision
  revision=$("$@" get story -w json | jq .header.revision)
  "$@" compaction "$revision" && "$@" put story y || return 1
  "$@" history story | tee history.txt
  [ "$(grep -c ^revision history.txt)" = 2 ] && grep -q 'kept by the compaction\|created' history.txt && grep -q 'changed' history.txt
}
check "history begins at the compaction" compacted ours
check "  of an etcd, too" compacted theirs
check "a key without history is an error" bash -c "! '$ctl' history nothing"

cr='{"apiVersion":"test.io/v1","kind":"Kettle","metadata":{"name":"blue","namespace":"b","uid":"u","managedFields":[]},"spec":{"text":"yes","odd":"a\u001b[2J"},"status":{"hot":true}}'
decoded() {
  ours put /registry/test.io/kettles/b/blue "$cr" && ours get --decode /registry/test.io/kettles/b/blue | tee cr.yaml
  grep -qF 'text: "yes"' cr.yaml && grep -qF 'odd: "a\x1b[2J"' cr.yaml && grep -q 'resourceVersion' cr.yaml && ! grep -q managedFields cr.yaml
}
check "a custom resource as YAML" decoded
encrypted() {
  ours put /registry/secrets/b/x 'k8s:enc:aescbc:v1:key1:abcdef' && ours get --decode /registry/secrets/b/x | tee secret.yaml
  grep -q '^# /registry/secrets/b/x: .*aescbc.*key1' secret.yaml
}
check "an encrypted value is named" encrypted
restored() {
  ours snapshot save later.db && "$ctl" restore-object later.db -n b | tee restored.yaml
  grep -q 'name: blue' restored.yaml && ! grep -qE 'uid|resourceVersion|status|hot' restored.yaml &&
    "$ctl" restore-object later.db /registry/test.io/kettles/b/blue | cmp - restored.yaml
}
check "a namespace comes back as YAML" restored
omissions_are_explained() {
  local route=/openshift.io/routes/b/web
  ours put $route '{"apiVersion":"route.openshift.io/v1","kind":"Route","metadata":{"name":"web","namespace":"b"}}' &&
    ours snapshot save route.db && "$ctl" restore-object route.db -n b 2>&1 | grep "$route.* is left out" &&
    ours del $route && ours snapshot save deleted.db && refused "try --rev" "$ctl" restore-object deleted.db $route
}
check "an object under another prefix and a deleted object are reported" omissions_are_explained
verdict

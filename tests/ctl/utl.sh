#!/usr/bin/env bash
# Runs the same etcdutl commands through ours and etcd's and compares what they print, byte by byte.
#
#   utl.sh OURS CTL ETCD_DIR
#
# OURS is quorate, CTL quoratectl, ETCD_DIR the folder of etcd, etcdctl and etcdutl. An etcd of its own, in a network namespace, fills a
# database and stops; its snapshot, a copy of its database and its data directory are what the commands are about.
#
# Compared: exit code, standard output, and the `Error:` line. Where ours does otherwise it is held against what is right instead. Prints
# each difference and ends with a count; exit code 1 when there was one. RECORD names a file for the command lines and their outcome.
set -u
. "$(dirname "$0")/../harness/lib.sh"
need_member
[ $# -eq 3 ] || { echo "usage: utl.sh OURS CTL ETCD_DIR" >&2; exit 2; }
if [ -z "${UTL_INSIDE:-}" ]; then
  UTL_INSIDE=1 exec unshare --net --pid --mount-proc --fork --kill-child "$0" "$(realpath "$1")" "$(realpath "$2")" "$(realpath "$3")"
fi
quorate=$1 ctl=$2 etcd=$3 work=$(mktemp -d)
add_member=$(realpath "$(dirname "$0")/../harness/add-member.sh")
trap 'rm -rf "$work"' EXIT
cd "$work" || exit 2
ip link set lo up
for name in $(compgen -e ETCDCTL_); do unset "$name"; done
mkdir ours theirs linked alone
ln -s "$quorate" ours/etcdutl; ln -s "$etcd/etcdutl" theirs/etcdutl
# Of a link to quoratectl the program with the engine lies beside what it leads to.
ln -s "$ctl" linked/etcdutl
cp "$ctl" alone/etcdutl

passed=0 failed=0
pass() { passed=$((passed + 1)); }
fail() { failed=$((failed + 1)); echo "$1"; head -n 20 "${@:2}" | sed 's/^/  /'; }
record() { [ -z "${RECORD:-}" ] || { printf '%s\tetcdutl' "$1"; printf ' %q' "${@:2}"; echo; } >>"$RECORD"; }
errors() { grep '^Error:' "$1" | head -n 1; }

# same WORDS...: ours and theirs do the same. WHO in a word stands for a name of each one's own. Etcd's tool changes the files that it
# hashes, so each begins with fresh ones.
same() {
  local who
  for who in ours theirs; do
    cp files/* .
    timeout 60 "./$who/etcdutl" "${@//WHO/$who}" >out.$who 2>err.$who </dev/null
    echo "exit code $?" >>out.$who
    { cat out.$who; errors err.$who; } | sed "s/$who/WHO/g" >text.$who
  done
  record same "$@"
  if cmp -s text.ours text.theirs; then pass; else
    diff text.ours text.theirs | sed 's/^</ours:  /; s/^>/theirs:/' >difference
    fail "DIFFERENT: etcdutl $*" difference
  fi
}
# better CODE OUTPUT ERROR WORDS...: ours ends with this code, writes this to standard output, and the pattern ERROR is in standard error.
better() {
  local code=$1 output=$2 error=$3 ended=0; shift 3
  timeout 60 "./${PROGRAM:-ours}/etcdutl" "$@" >out.ours 2>err.ours </dev/null || ended=$?
  record better "$@"
  if [ $ended = "$code" ] && [ "$(cat out.ours)" = "$output" ] && { [ -z "$error" ] || grep -qe "$error" err.ours; }; then pass; else
    fail "WRONG: etcdutl $*: exit code $ended" out.ours err.ours
  fi
}
# right WHAT COMMAND...: the command succeeds.
right() { local what=$1; shift; if "$@" >out 2>err; then pass; else fail "WRONG: $what" out err; fi; }
is() { [ "$1" = "$2" ] || { echo "$1, not $2"; false; }; }

# serve PROGRAM FOLDER: a member alone, until it answers.
serve() {
  "$MEMBER_BIN" run --server "$1" --data-dir "$2" -- --log-level error >>log 2>&1 &
  server=$!
  "$MEMBER_BIN" wait http://127.0.0.1:2379 || { tail -n 5 log >&2; exit 2; }
}
stop() { kill "$server"; wait "$server"; }
hash_of() { "$etcd/etcdctl" endpoint hashkv -w json "$@" | sed -E 's/.*"hash":([0-9]+).*/\1/'; }

# --- an etcd's files --------------------------------------------------------------------------------------------------------
serve "$etcd/etcd" theirs.data
for n in $(seq 40); do "$etcd/etcdctl" put "key $((n % 17))" "value $n"; done >/dev/null
"$etcd/etcdctl" del "key 3" >/dev/null
"$etcd/etcdctl" compaction 20 >/dev/null
hash=$(hash_of) old=$(hash_of --rev 30)
"$etcd/etcdctl" snapshot save saved.db >/dev/null 2>&1
stop
mkdir files
cp theirs.data/member/snap/db files/copy.db
mv saved.db files/
cp files/* .
head -c 9000 saved.db >short.db
: >empty.db
echo "no snapshot" >text.db
sed 's/$/\r/' saved.db >crlf.db

# --- snapshots --------------------------------------------------------------------------------------------------------------
for w in simple fields json protobuf table bogus; do
  same snapshot status saved.db -w $w
  same hashkv saved.db -w $w
done
same snapshot status copy.db
same --write-out=json snapshot status saved.db
same snapshot status
same snapshot status saved.db copy.db
same snapshot status missing.db
same hashkv copy.db
same hashkv saved.db --rev 30
same hashkv saved.db --rev 20
same hashkv saved.db --rev 5
same hashkv saved.db --rev 1000
same hashkv saved.db --rev x
same hashkv
same hashkv saved.db copy.db
same hashkv missing.db
cp files/* .
ours/etcdutl hashkv saved.db >out
right "a snapshot that was hashed is as it was" cmp saved.db files/saved.db
right "a hash is that of the member" is "$(ours/etcdutl hashkv saved.db | cut -d, -f1)" "$hash"
right "a hash at a revision is that of the member" is "$(ours/etcdutl hashkv saved.db --rev 30 | cut -d, -f1)" "$old"
for file in short empty text crlf; do
  for command in "snapshot status" hashkv "snapshot restore --data-dir never"; do
    better 1 "" "^Error: .*$file.db: " $command $file.db
  done
done
right "nothing was restored of a damaged file" [ ! -e never ]

# --- restore ----------------------------------------------------------------------------------------------------------------
same snapshot restore saved.db --data-dir WHO.made
same snapshot restore copy.db --data-dir WHO.copy --skip-hash-check
same snapshot restore saved.db --data-dir WHO.raised --bump-revision 1000 --mark-compacted
same snapshot restore saved.db --data-dir WHO.named --name m1 --initial-cluster m1=http://127.0.0.1:2380 \
  --initial-advertise-peer-urls http://127.0.0.1:2380 --initial-cluster-token t --wal-dir WHO.wal --initial-memory-map-size 0
same snapshot restore
same snapshot restore saved.db copy.db
same snapshot restore saved.db --bump-revision 5
same snapshot restore saved.db --mark-compacted
same snapshot restore missing.db --data-dir never
better 1 "" "^Error: snapshot missing hash but --skip-hash-check=false: copy.db: " snapshot restore copy.db --data-dir never
cp files/copy.db wrong.db
head -c 32 /dev/zero >>wrong.db
better 1 "" "^Error: expected sha256 .*wrong.db" snapshot restore wrong.db --data-dir never
same snapshot restore saved.db --data-dir WHO.made
better 1 "" "^Error: couldn't find local name \"x\" in the initial cluster configuration" snapshot restore saved.db --data-dir never \
  --name x --initial-cluster y=http://localhost:2380
mkdir nothing
for command in "snapshot status" "snapshot restore --data-dir never"; do
  better 1 "" "^Error: nothing is a directory" $command nothing
  better 1 "" "^Error: ours.made is a member's data directory" $command ours.made
done
right "what was restored has the snapshot's hash" is "$(ours/etcdutl hashkv ours.made)" "$(theirs/etcdutl hashkv theirs.made/member/snap/db)"

# --- data directories -------------------------------------------------------------------------------------------------------
serve "$quorate" ours.made
"$etcd/etcdctl" put more "$(head -c 100000 /dev/zero | tr '\0' x)" >/dev/null
hash=$(hash_of)
better 1 "" "^Error: Failed to defragment etcd data" defrag --data-dir ours.made --timeout 10ms
better 1 "" "^Error: .*ours.made/.* in use" hashkv ours.made --timeout 10ms
stop
right "a stopped member has the hash that it had" is "$(ours/etcdutl hashkv ours.made | cut -d, -f1)" "$hash"
for moment in 0.05 0.1 0.15 0.2 0.3; do
  ours/etcdutl defrag --data-dir ours.made &
  sleep $moment; kill -9 $!; wait $!
done 2>/dev/null
right "a defragmentation that is killed changes no hash" is "$(ours/etcdutl hashkv ours.made | cut -d, -f1)" "$hash"
same defrag --data-dir WHO.made
right "a defragmentation changes no hash" is "$(ours/etcdutl hashkv ours.made | cut -d, -f1)" "$hash"
serve "$quorate" ours.made
right "a member starts on defragmented data" is "$(hash_of)" "$hash"
stop
better 1 "" "only etcd's own etcdutl rewrites" defrag --data-dir theirs.data
same defrag
same defrag --data-dir missing
same migrate
same migrate --data-dir WHO.made
same migrate --data-dir WHO.made --target-version 3
same migrate --data-dir WHO.made --target-version x.y
same migrate --data-dir WHO.made --target-version 3.4
same migrate --data-dir missing --target-version 3.7
same migrate --data-dir WHO.made --target-version 3.7
better 1 "" "^Error: ours.made holds Quorate's data" migrate --data-dir ours.made --target-version 3.6
better 1 "" "^Error: theirs.data holds an etcd's data" migrate --data-dir theirs.data --target-version 3.6
better 0 "" "up-to-date" migrate --data-dir theirs.data --target-version 3.7

# --- the words around the commands ------------------------------------------------------------------------------------------
same version
same nonsense
same snap stat saved.db
same hashkv saved.db --nonsense
same completion
same completion nonsense
for shell in bash zsh fish powershell; do
  right "there is a completion for $shell" sh -c 'ours/etcdutl completion "$1" | grep -q etcdutl' sh $shell
  record better completion $shell
done

# --- other ways to call it --------------------------------------------------------------------------------------------------
cp files/* .
status=$(theirs/etcdutl snapshot status saved.db)
right "a link to quoratectl is etcdutl" is "$(linked/etcdutl snapshot status saved.db)" "$status"
right "quorate etcdutl is etcdutl" is "$("$quorate" etcdutl snapshot status saved.db)" "$status"
right "quoratectl has the commands" is "$("$ctl" snapshot status saved.db; "$ctl" hashkv saved.db)" "$status
$(theirs/etcdutl hashkv copy.db)"
right "quoratectl takes the format from its environment" is "$(ETCDCTL_WRITE_OUT=json "$ctl" snapshot status saved.db)" "$(theirs/etcdutl snapshot status saved.db -w json)"
right "quoratectl restores" "$ctl" snapshot restore saved.db --data-dir ctl.made --name m1 --initial-cluster m1=http://localhost:2380
right "quoratectl defragments a data directory" "$ctl" defrag --data-dir ctl.made
PATH=/usr/bin:/bin PROGRAM=alone better 1 "" "needs the program quorate" snapshot status saved.db

serve "$quorate" ours.made
right "an added member gets the same data" "$add_member" "$ctl" 127.0.0.1:2379 "$quorate" http://127.0.0.2:{2379,2380}

echo "$passed passed, $failed failed"
[ "$failed" = 0 ]

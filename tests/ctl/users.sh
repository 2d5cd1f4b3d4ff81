#!/usr/bin/env bash
# Gives two servers the same commands about users and roles, and what these may and may not do, and compares the answers.
#
#   users.sh OURS THEIRS ETCDCTL
#
# OURS is quorate, THEIRS etcd, ETCDCTL etcd's client. Each server starts anew, in a network namespace of its own, once with simple and
# once with signed tokens. Compared: exit code, standard output and the `Error:` line of each command. Prints the differences and ends with
# a count; exit code 1 when there was one.
set -euo pipefail
. "$(dirname "$0")/../harness/lib.sh"
need_member
[ $# -eq 3 ] || { echo "usage: users.sh OURS THEIRS ETCDCTL" >&2; exit 2; }
ours=$(realpath "$1") theirs=$(realpath "$2") ETCDCTL=$(realpath "$3")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
for name in $(compgen -e ETCDCTL_); do unset "$name"; done
export ETCDCTL

# ask WORDS...: one command. Ids, terms and leases differ from server to server.
ask() {
  local status=0
  echo "$ $*"
  timeout -s INT 5 "$ETCDCTL" "$@" >out 2>err </dev/null || status=$?
  { cat out; grep -E '^(Error:|watch was canceled)' err || true; } |
    sed -E 's/("(cluster_id|member_id|raft_term|lease|ID)":)[0-9]+/\1N/g; s/lease [0-9a-f]{16}/lease N/g'
  echo "exit code $status"
}
as() { local user=$1; shift; ask --user "$user:$user" "$@"; }

commands() {
  ask auth status -w json
  ask auth enable
  ask get a --user root:root
  for user in root ann bob; do ask user add $user:$user; ask role add $user; ask user grant-role $user $user; done
  ask user add cert --no-password
  ask user add "$(printf 'x%.0s' $(seq 80)):$(printf 'x%.0s' $(seq 80))"
  ask role grant-permission ann readwrite a c
  ask role grant-permission ann read a c
  ask role grant-permission ann readwrite a c
  ask role grant-permission ann readwrite c e
  ask role grant-permission ann write z --from-key
  ask role grant-permission bob read a
  ask role grant-permission bob read b a
  ask role get ann -w json
  ask put a 1
  ask put secret 1
  ask auth enable
  ask auth enable
  ask auth status -w json
  for words in "get a" "put a 2" "put a 2 --prev-kv" "get a e" "get a f" "get a --prefix" "get --from-key a" "get secret" "put z 1" "get z" \
    "put z 1 --prev-kv" "del z" "del z --prev-kv" "del a" "del a e" "del a f" "compaction 1" "lease grant 100" "lease list" "member list -w json" \
    "member remove 1" "endpoint status" "endpoint health" "endpoint hashkv" "alarm list" "alarm disarm" "defrag" "move-leader 1" \
    "downgrade validate 3.6.0" "user list" "user get ann" "user get bob" "user get nobody" "role list" "role get ann" "role get bob" \
    "role get root" "user add x:x" "user delete x" "role add x" "role delete x" "auth disable --command-timeout 1s" "auth enable"; do
    for user in ann bob; do as $user $words; done
    ask $words
    [[ $words == *disable* ]] || as root $words
  done
  as nobody get a
  ask get a --user cert:cert
  ask get a --user ann --password wrong
  ask get a --auth-jwt-token nonsense
  as ann watch secret --command-timeout 1s
  as ann watch a f --command-timeout 1s
  as root user passwd ann --interactive=false
  as root user revoke-role root root
  as root role delete root
  as root user delete root
  as root role delete ann
  as ann get a
  as root auth disable
  ask get a
}

# serve SERVER OUTPUT FLAGS...: a fresh server, all commands, its end.
serve() {
  local server=$1 output=$2; shift 2
  local dir; dir=$(mktemp -d "$work/server.XXXXXX")
  ip link set lo up
  cd "$dir"
  "$MEMBER_BIN" run --server "$server" -- --log-level error --bcrypt-cost 4 "$@" >log 2>&1 &
  "$MEMBER_BIN" wait http://127.0.0.1:2379 || exit 1
  commands >"$output" 2>&1
}
export work
export -f ask as commands serve

openssl genrsa -out "$work/key" 2048 2>/dev/null
openssl rsa -in "$work/key" -pubout -out "$work/pub" 2>/dev/null
different=0 same=0
for tokens in simple "jwt,pub-key=$work/pub,priv-key=$work/key,sign-method=PS256"; do
  for who in ours theirs; do
    unshare --net --pid --fork --kill-child bash -c 'serve "$@"' bash "${!who}" "$work/$who" --auth-token "$tokens"
    # Times, sizes and Raft's positions are each server's own.
    sed -E 's/took = .*|took [0-9.]+.?s.*/took T/; s/[0-9.]+ [kKMG]?i?B/SIZE/g; s/(^127[^,]*, )[0-9a-f]+, .*/\1STATUS/; s/^[0-9a-f]{16}(, |$)/ID\1/' "$work/$who" >"$work/$who.text"
  done
  diff "$work/ours.text" "$work/theirs.text" || different=$((different + 1))
  same=$((same + $(grep -c '^exit code' "$work/ours.text")))
done
echo "$same commands, $different kinds of tokens with differences"
[ "$different" = 0 ]

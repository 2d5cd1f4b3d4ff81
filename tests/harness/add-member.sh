#!/usr/bin/env bash
# add-member.sh CTL ENDPOINT SERVER CLIENT_URL PEER_URL [SERVER_FLAG...]
#
# Adds an empty member to the cluster at ENDPOINT, and fails unless it gets the same HashKV. This
# detects restored or converted data that neither the Raft log nor a Raft snapshot accounts for.
#
# CTL is etcdctl or quoratectl, and takes credentials from ETCDCTL_* variables. SERVER is etcd or
# quorate. The script writes one key. The new member stops with the script, which can cost the
# quorum: set REMOVE_MEMBER=1 to remove it first, which takes etcd 5 s.
set -euo pipefail
# shellcheck source=tests/harness/lib.sh
. "$(dirname "$0")/lib.sh"
need_member
# shellcheck source=tests/kubernetes/check.sh
. "$(dirname "$0")/../kubernetes/check.sh"
ctl=$1 endpoint=$2 server=$3 client_url=$4 peer_url=$5
shift 5
work=$(mktemp -d) pid=

clean_up() {
  local status=$?
  if [ -n "$pid" ]; then
    { kill -KILL "$pid" && wait "$pid"; } 2>/dev/null || true
    [ "$status" = 0 ] || tail -n 5 "$work/log" >&2
  fi
  rm -rf "$work"
}
trap clean_up EXIT

at() { "$ctl" --endpoints "$@"; }
add() { at "$endpoint" member add added --peer-urls "$peer_url" >"$work/added"; }
put() { at "$endpoint" put member-added yes -w json >"$work/put"; }
hash_at() { at "$1" --command-timeout 10m endpoint hashkv --rev "$revision" -w json | jq -ce '.[0].HashKV | {hash, compact_revision}'; }
hashes_match() {
  local old new
  old=$(hash_at "$endpoint") && new=$(hash_at "$client_url") && [ "$old" = "$new" ] && return
  echo "at revision $revision, the cluster has ${old:-no hash} and the added member has ${new:-no hash}" >&2
  return 1
}

within 60 add
"$MEMBER_BIN" run --server "$server" --name added --data-dir "$work/data" --client-url "$client_url" --peer-url "$peer_url" \
  --initial-cluster "$(sed -n 's/^ETCD_INITIAL_CLUSTER="\(.*\)"$/\1/p' "$work/added")" \
  -- --initial-cluster-state existing "$@" >"$work/log" 2>&1 &
pid=$!
within 120 at "$client_url" get member-added
# Compares a new revision, because a member may return a cached hash for the revision of a compaction.
within 60 put
revision=$(jq .header.revision "$work/put")
within 20 hashes_match
[ -z "${REMOVE_MEMBER:-}" ] || within 60 at "$endpoint" member remove "$(awk '/^Member/ { print $2 }' "$work/added")"

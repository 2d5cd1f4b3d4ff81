#!/usr/bin/env bash
# ctl-compare.sh OURS THEIRS ETCD     quoratectl and quorate, which lies beside it, against etcd's etcdctl and etcdutl, which lies beside that.
#
# tests/ctl/compare.sh against a real etcd that lives in a network namespace for as long, tests/ctl/utl.sh, tests/ctl/long.sh, and then
# tests/ctl/commands.py, which holds docs/commands.md against what the first two saw; QUORATE_WRITE=1 writes that page.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../tests/harness/lib.sh"
need_member
ours=$(realpath "$1") theirs=$(realpath "$2") etcd=$(realpath "$3") work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export RECORD=$work/outcomes
unshare --net --pid --mount-proc --fork --kill-child sh -c '
  ip link set lo up
  "$MEMBER_BIN" run --server "$1" --data-dir "$2/etcd" -- --log-level error >"$2/log" 2>&1 &
  "$MEMBER_BIN" wait http://127.0.0.1:2379 || exit 1
  "$4" "$5" "$3" http://127.0.0.1:2379' sh "$etcd" "$work" "$theirs" "$here/../tests/ctl/compare.sh" "$ours"
"$here/../tests/ctl/utl.sh" "$(dirname "$ours")/quorate" "$ours" "$(dirname "$theirs")"
"$here/../tests/ctl/long.sh" "$ours" "$etcd"
mkdir "$work/ours"
ln -s "$ours" "$work/ours/etcdctl"
ln -s "$(dirname "$ours")/quorate" "$work/ours/etcdutl"
"$here/../tests/ctl/commands.py" "$work/ours" "$(dirname "$theirs")" "$RECORD" "$here/../docs/commands.md"

#!/usr/bin/env bash
# status-page.sh BIN [OUT]     the status page of real members in a real browser: healthy, with a member down, and without a quorum (root)
#
# Needs Chromium and Node.js. Pictures go to OUT (default: they are thrown away). Prints a line per check and "N passed, N failed".
set -uo pipefail
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../harness/lib.sh"
need_member
[ $# -ge 1 ] || { echo "usage: status-page.sh BIN [OUT]" >&2; exit 2; }
bin=$(realpath "$1") out=$(realpath -m "${2:-/nonexistent}")
if [ -z "${PAGE_NAMESPACE:-}" ]; then
  need_namespaces
  need node npm
  "$here/../../scripts/setup.sh" chromium fonts-dejavu-core || exit 1
  install_packages() { cp "$here"/status_page/package*.json "$1" && (cd "$1" && npm ci --no-audit --no-fund); }
  PAGE_NAMESPACE=$(once status-page "$(cat "$here"/status_page/package-lock.json | sha256sum | cut -c1-16)" install_packages) || exit 1
  export PAGE_NAMESPACE
  exec unshare --net --pid --fork --kill-child "$0" "$bin" "$out"
fi
. "$here/../kubernetes/check.sh"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
[ "$out" != /nonexistent ] || out=$work
mkdir -p "$out"
cp "$here/status_page/check.mjs" "$work/" && ln -s "$PAGE_NAMESPACE/node_modules" "$work/node_modules"
ip link set lo up
for n in 1 2 3; do ip address add "10.0.0.$n/32" dev lo; done

list=m1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380,m3=http://10.0.0.3:2380
for n in 1 2 3; do
  "$MEMBER_BIN" run --server "$bin/quorate" --name "m$n" --data-dir "$work/m$n" --client-url "http://10.0.0.$n:2379" --peer-url "http://10.0.0.$n:2380" \
    --initial-cluster "$list" -- --listen-metrics-urls "http://10.0.0.$n:2381" >"$work/m$n.log" 2>&1 </dev/null &
  pids[n]=$!
done
shows() { local name=$1; shift; mkdir -p "$work/$name" && node "$work/check.mjs" http://10.0.0.1:2381/ "$work/$name" "$@" && cp "$work/$name/status-page-light.png" "$out/$name-light.png" && cp "$work/$name/status-page-dark.png" "$out/$name-dark.png"; }
check "three members serve" "$MEMBER_BIN" wait --seconds 30 http://10.0.0.{1..3}:2379
check "a healthy cluster" shows healthy "The cluster is healthy" "leader" "10.0.0.3:2379"
kill -9 "${pids[3]}"
check "a member is down" shows one-down "The cluster is available, with 2 warnings" "If one more fails" "m3 is unreachable"
kill -9 "${pids[2]}"
leaderless() { grep -q '^etcd_server_has_leader 0' <(curl -s http://10.0.0.1:2381/metrics); }
check "the last one sees no leader" within 20 leaderless
check "the quorum is gone" shows no-quorum "The cluster needs immediate attention" "only 1 of 3 voting members are reachable"
verdict

# shellcheck shell=bash
# Runs the sourcing script in new network, mount and PID namespaces, in an empty directory.
# BIN is the directory of the programs. ROWS is a pattern that selects rows by name.
if [ $$ != 1 ]; then exec unshare --net --mount-proc --pid --fork --kill-child "$0" "$@"; fi
set -uo pipefail
repository=$(realpath "$(dirname "${BASH_SOURCE[0]}")/../../..")
# shellcheck source=tests/kubernetes/check.sh
. "$repository/tests/kubernetes/check.sh"
unset {HTTP,HTTPS,ALL,NO}_PROXY {http,https,all,no}_proxy
ip link set lo up
work=$(mktemp -d)
trap 'umount -l "$work" && rmdir "$work"' EXIT
# Unprivileged users can reach the programs through this mount.
mount -t tmpfs -o mode=755 work "$work" && mount --mkdir --bind "${BIN:?}" "$work/bin" && cd "$work" || exit 1
PATH=$work/bin:$PATH
printf '%s\n' '127.0.0.1 localhost m1.etcd m2.etcd' >hosts && mount --bind hosts /etc/hosts

# row NAME COMMAND...: checks COMMAND in a directory of its own. Its first failing step fails it.
row() {
  [[ $1 =~ ${ROWS:-.} ]] || return 0
  mount --mkdir -t tmpfs -o mode=755 row "$work/row"
  (
    set -eE
    trap 'echo "failed: $BASH_COMMAND" >&2' ERR
    trap kill_all EXIT
    cd "$work/row"
    "${@:2}"
  ) >"$work/output" 2>&1
  check "$1" show_output $?
  umount -l "$work/row"
}
show_output() { tail -qn 2 "$work"/row/*.log 2>/dev/null | cut -c 1-400; tail -n 8 "$work/output"; return "$1"; }
kill_all() { jobs -p | xargs -r kill -KILL && wait; true; } 2>/dev/null

# run_member N FLAG...: becomes member mN, with the data directory dN and the ports N379 and N380.
# SERVER selects the program, and AS_USER the user.
run_member() {
  exec setpriv --reuid "${AS_USER:-0}" --regid "${AS_USER:-0}" --clear-groups \
    member run --server "${SERVER:-quorate}" --name "m$1" --data-dir "d$1" --client-url "http://127.0.0.1:${1}379" \
    --peer-url "http://127.0.0.1:${1}380" -- --heartbeat-interval 30 --election-timeout 300 "${@:2}"
}
check_member() { (run_member "$@" --check-config); }
pids=()
start() { : >"m$1.log"; run_member "$@" >>"m$1.log" 2>&1 & pids[$1]=$!; }
# stop N [SIGNAL]
stop() { kill "-${2:-TERM}" "${pids[$1]}" && { wait "${pids[$1]}" || true; }; } 2>/dev/null
ctl() { quoratectl --endpoints "127.0.0.1:${1}379" --command-timeout "${TIMEOUT:-30s}" "${@:2}"; }
is_running() { kill -0 "${pids[$1]}" 2>/dev/null; }
is_settled() { grep -q 'ready to serve client requests' "m$1.log" || ! is_running "$1"; }
# ready N: succeeds once the member serves, and fails if it exits.
ready() { within 60 is_settled "$1" && is_running "$1"; }
serve() { start "$@" && ready "$1"; }
fails() { ! "$@"; }
# prints TEXT COMMAND...
prints() { local output; { output=$("${@:2}" 2>&1) && grep -F -- "$1" <<<"$output"; } || { echo "$output"; return 1; }; }
# Prints the names and checksums of the files under the arguments.
fingerprint() { find "$@" ! -name '*.log' \( -type f -exec cksum {} + -o -print \) | sort; }

# issue NAME EXTENSION...: writes NAME.crt and NAME.key, signed by the CA that CA names. Creates that CA if needed.
issue() {
  local ca=${CA:-ca} key=(-newkey ec -pkeyopt "ec_paramgen_curve:${CURVE:-P-256}" -nodes)
  [ -e "$ca.crt" ] || openssl req -x509 "${key[@]}" -keyout "$ca.key" -subj "/CN=$ca" -out "$ca.crt"
  [ ! -e "$1.key" ] && key+=(-keyout "$1.key") || key=(-new -key "$1.key")
  openssl req "${key[@]}" -subj "/CN=$1" |
    openssl x509 -req -CA "$ca.crt" -CAkey "$ca.key" -days "${DAYS:-2}" "-${DIGEST:-sha256}" -extfile <(printf '%s\n' "${@:2}") -out "$1.crt"
} 2>/dev/null

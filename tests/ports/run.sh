#!/usr/bin/env bash
# run.sh BIN_DIR [UNITTEST_ARGUMENT...]     tests the network ports with bad input and heavy load (root)
#
# BIN_DIR contains quorate. The tests run in a network namespace and a PID namespace of their own.
# Each test prints the peak RSS of the server and the longest wait of a second client.
#
#   run.sh target/debug                           all tests
#   run.sh target/debug test_shutdown -k Proxy    selected tests
#
# PORTS_MAX_WAIT_SECONDS is the longest wait that the second client may see. The default is 5, which
# suits an unoptimised build on a busy machine. Use 1 for an optimised build.
#
# Without unittest arguments, PORTS_JOBS test modules run at a time (default 3), because the tests
# spend much of their time waiting for the server's timers.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../harness/lib.sh"
need_member

MAX_RUN_SECONDS=600
MIN_OPEN_FILES=8192

[ $# -ge 1 ] || { echo "usage: run.sh BIN_DIR [UNITTEST_ARGUMENT...]" >&2; exit 2; }
bin=$(realpath "$1")
shift
[ -x "$bin/quorate" ] || die "$bin/quorate does not exist; build it first"

if [ -z "${PORTS_NAMESPACE:-}" ]; then
  [ "$(id -u)" = 0 ] || die "needs root to install packages and to create namespaces"
  "$here/../../scripts/setup.sh" python3-hpack python3-grpcio haproxy nginx-light >/dev/null
  need_namespaces
  export PORTS_NAMESPACE=1
  isolated=(unshare --net --pid --fork --kill-child --mount-proc "$here/run.sh" "$bin")
  [ $# -eq 0 ] || exec "${isolated[@]}" "$@"
  # Prints the output of each module in one piece. The largest modules start first.
  # shellcheck disable=SC2016
  find "$here" -name 'test_*.py' -printf '%s %f\n' | sort -rn | cut -d' ' -f2 |
    xargs -n 1 -P "${PORTS_JOBS:-3}" bash -c 'output=$("$@" 2>&1); status=$?; echo "$output"; [ $status = 0 ]' module "${isolated[@]}" ||
    die "some tests failed after $SECONDS s"
  echo "all tests passed in $SECONDS s"
  exit 0
fi

ip link set lo up
# The member addresses in docs/reverse-proxies.md.
for address in 10.0.0.{1..3}; do ip address add "$address/32" dev lo; done
ulimit -n "$(ulimit -Hn)"
[ "$(ulimit -n)" -ge $MIN_OPEN_FILES ] || die "needs $MIN_OPEN_FILES open files; raise the hard limit (ulimit -Hn)"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$here"
# Debian's Python modules are installed for /usr/bin/python3 only.
env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin TMPDIR="$work" PYTHONDONTWRITEBYTECODE=1 PORTS_BIN_DIR="$bin" MEMBER_BIN="$MEMBER_BIN" \
  PORTS_MAX_WAIT_SECONDS="${PORTS_MAX_WAIT_SECONDS:-5}" \
  timeout --foreground $MAX_RUN_SECONDS /usr/bin/python3 -m unittest --verbose "$@"

#!/usr/bin/env bash
# with-docker.sh COMMAND...     runs COMMAND with a temporary Docker engine (root).
#
# The engine and COMMAND share new network, mount and PID namespaces. They have only a loopback
# interface, and all their processes end with COMMAND.
set -euo pipefail
# shellcheck source=../harness/lib.sh
. "$(dirname "$0")/../harness/lib.sh"
START_SECONDS=120

if [ "${1:-}" != --inside ]; then
  [ $# -gt 0 ] || die "usage: with-docker.sh COMMAND..."
  need_namespaces
  need dockerd
  work=$(mktemp -d /var/tmp/quorate-docker.XXXXXX)
  trap 'rm -rf --one-file-system "$work"
    find /sys/fs/cgroup/{,*/}"${work##*/}" -depth -type d -delete 2>/dev/null || true' EXIT
  unshare --net --mount --pid --fork --kill-child --mount-proc "$0" --inside "$work" "$@"
  exit
fi
work=$2
shift 2

ip link set lo up
# Hides the sockets and configuration of an installed engine.
mount -t tmpfs tmpfs /run
[ ! -d /etc/docker ] || mount -t tmpfs tmpfs /etc/docker
# Prefers the client from the engine's package. A standalone client may lack the buildx plugin.
mkdir "$work/bin"
[ ! -x /usr/bin/docker ] || ln -s /usr/bin/docker "$work/bin/"
unset "${!DOCKER_@}" "${!BUILDX_@}"
export PATH=$work/bin:$PATH DOCKER_HOST=unix://$work/docker.sock DOCKER_CONFIG=$work/client DOCKER_BUILDKIT=1

dockerd --host "$DOCKER_HOST" --data-root "$work/data" --bridge none --iptables=false \
  --exec-opt native.cgroupdriver=cgroupfs --cgroup-parent "/${work##*/}" >"$work/log" 2>&1 &
engine=$!
trap 'kill "$engine" 2>/dev/null || true' EXIT
until timeout "$START_SECONDS" docker version >/dev/null 2>&1; do
  if [ $SECONDS -ge $START_SECONDS ] || ! kill -0 "$engine" 2>/dev/null; then
    die "dockerd did not start: $(tail -n 10 "$work/log")"
  fi
  sleep 0.2
done
"$@"

#!/usr/bin/env bash
# availability.sh [OPTION...] [SCENARIO...]   injects faults and checks what clients see (root)
#
# A SCENARIO is a name, a glob pattern or a group; the default is all. -list prints the scenarios,
# and -help prints the options. QUORATE_BIN is the default for -server.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/harness/lib.sh
. "$here/../harness/lib.sh"
need_namespaces
need tc
need_member
program=$("$here/../kubernetes/build.sh" --availability)
unset http_proxy https_proxy HTTP_PROXY HTTPS_PROXY
exec "$program" -server "${QUORATE_BIN:-${MEMBER_BIN%/*}/quorate}" "$@"

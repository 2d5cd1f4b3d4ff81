#!/usr/bin/env bash
# decode.sh QUORATECTL     every object that an API server stores, read by `get --decode`, is what `kubectl get -o yaml` shows.
#
# Objects of many kinds are made, with times, quantities, numbers that may be text, and maps in them; all that the API server has
# beside them (roles, flow schemas, namespaces, leases) is compared, too. The store comes by lab.sh's variables. Prints what differs
# and a closing count; the status is 0 only if nothing did.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../harness/lib.sh"
[ $# -eq 1 ] || die "usage: decode.sh QUORATECTL"
ctl=$(realpath "$1")
export LAB_CONTROLLERS=${LAB_CONTROLLERS:-0} LAB_RUN=${LAB_RUN:-$(mktemp -d /var/tmp/quorate-decode.XXXXXX)}
lab() { "$here/lab.sh" "$@"; }
trap 'lab down; rm -rf --one-file-system "$LAB_RUN"' EXIT
lab up
lab exec kubectl create serviceaccount default >/dev/null 2>&1 || true
lab exec kubectl apply --server-side -f "$here/decode.yaml" >/dev/null
lab exec /usr/bin/python3 "$here/decode.py" "$ctl"

#!/usr/bin/env bash
# corpus.sh QUORATE_BIN_DIR OUT     has a real kube-apiserver store 600 generated pods, and writes each stored value to a file in OUT (root)
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
[ $# = 2 ] || { echo "usage: corpus.sh QUORATE_BIN_DIR OUT" >&2; exit 2; }
bin=$(realpath "$1") out=$2
LAB_RUN=$(mktemp -d /var/tmp/quorate-corpus.XXXXXX)
export LAB_RUN LAB_CONTROLLERS=0 LAB_SERVER=$bin/quorate LAB_API_FLAGS=--disable-admission-plugins=ServiceAccount
# Starts the store directly, so that benchmarks do not need a debug build of the test harness.
export LAB_STORE="exec ${LAB_SERVER@Q} --data-dir $LAB_RUN/store"
lab() { "$here/../tests/kubernetes/lab.sh" "$@"; }
trap 'lab down; rm -rf --one-file-system "$LAB_RUN"' EXIT
lab up >&2
python3 "$here/pods.py" 600 >"$LAB_RUN/pods.json"
lab exec kubectl apply --server-side --field-manager=kube-controller-manager --validate=false -f "$LAB_RUN/pods.json" >/dev/null
lab exec kubectl apply --server-side --field-manager=kubelet --subresource=status --force-conflicts --validate=false -f "$LAB_RUN/pods.json" >/dev/null
mkdir -p "$out"
count=0
while read -r value; do
  count=$((count + 1))
  base64 -d <<<"$value" >"$out/$count"
done < <(lab exec "$bin/quoratectl" get /registry/pods/ --prefix -w json | jq -r '.kvs[].value')
[ "$count" = 600 ] || { echo "corpus.sh: the store has $count pods instead of 600" >&2; exit 1; }

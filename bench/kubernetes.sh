#!/usr/bin/env bash
# kubernetes.sh timings|requests [OPTIONS]   runs a real kube-apiserver on three members with mutual TLS (root).
#
# timings    measures etcd and Quorate under a fixed workload, and during a restart of the API server.
# requests   counts the requests that the API server sends to Quorate. It needs no idle cores.
#
# OPTIONS go to `quorate-bench kubernetes`. LAB_BIN is the directory of kube-apiserver (default: built
# by tests/kubernetes/build.sh). lib.sh has the other variables.
set -euo pipefail
cd "$(dirname "$0")/.."
case ${1:-} in
timings) table=kubernetes options=() ;;
# The run includes each watch cache's first consistency check, which comes after 300 to 450 s. With
# the default interval, the first compaction would come only after 10 minutes.
requests) table=kubernetes-requests options=(--requests --pods 25000 --seconds 460 --api-flag=--etcd-compaction-interval=2m) ;;
*) echo "usage: kubernetes.sh timings|requests [OPTIONS]" >&2; exit 2 ;;
esac
# shellcheck source=bench/lib.sh
. bench/lib.sh
need_corpus
kube=${LAB_BIN:-$(tests/kubernetes/build.sh)}
python3 bench/pods.py 600 >"$data/pods.json"
# Without a limit, Go lets the API server's heap grow to twice its live size.
GOMEMLIMIT=${GOMEMLIMIT:-12GiB} "$bin/quorate-bench" kubernetes "$etcd/etcd" "$bin/quorate" --api-server "$kube/kube-apiserver" \
  --corpus "$data/corpus" --templates "$data/pods.json" --data "$data" "${options[@]}" "${@:2}" | tee "$data/$table.md"
[ "$1" = requests ] || publish "$table"

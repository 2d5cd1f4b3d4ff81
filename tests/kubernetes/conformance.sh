#!/usr/bin/env bash
# conformance.sh QUORATE ETCD OUT     runs Kubernetes' sig-api-machinery conformance tests on both servers.
#
# Each server runs as three members with mutual TLS, in a lab of its own. The script fails if a test
# passes on etcd but not on Quorate. OUT receives each run's log and report.
set -euo pipefail
[ $# = 3 ] || { echo "usage: conformance.sh QUORATE ETCD OUT" >&2; exit 2; }
here=$(cd "$(dirname "$0")" && pwd)
out=$(realpath -m "$3")
suite=$("$here/build.sh" --e2e)
LAB_BIN=$("$here/build.sh")
LAB_RUN=$(mktemp -d /var/tmp/quorate-conformance.XXXXXX)
# One test waits for a compaction.
export LAB_BIN LAB_RUN LAB_NODES=1 LAB_MEMBERS=3 LAB_TLS=1 LAB_API_FLAGS=--etcd-compaction-interval=1m
lab() { "$here/lab.sh" "$@"; }
trap 'lab down && rm -rf --one-file-system "$LAB_RUN"' EXIT

# These tests run a webhook or an API server from an image that the lab cannot pull.
needs_image='\] (AdmissionWebhook|Aggregator|CustomResourceConversionWebhook|CustomResourceFieldSelectors) '

# run_on NAME SERVER: writes the state and the name of each selected test to OUT/NAME.tsv.
run_on() {
  local name=$1 pause
  LAB_SERVER=$2 lab up
  pause=$("$suite" --list-images | grep '/pause:')
  lab node 1 exec ctr -n k8s.io images tag localhost/pause:1 "$pause" >/dev/null
  rm -f "$out/$name.json"
  # The report decides, because a test may fail on both servers.
  lab exec "$suite" --provider=skeleton --kubectl-path="$LAB_RUN/path/kubectl" --disable-log-dump --ginkgo.no-color --ginkgo.v \
    --ginkgo.focus='\[sig-api-machinery\].*\[Conformance\]' --ginkgo.skip="$needs_image" \
    --ginkgo.seed=1 --ginkgo.timeout=1h --ginkgo.json-report="$out/$name.json" >"$out/$name.log" 2>&1 || true
  cp -r "$LAB_RUN/log" "$out/$name-lab"
  jq -e 'all(.SpecialSuiteFailureReasons | length == 0)' "$out/$name.json" >/dev/null || { echo "the suite was interrupted: see $out/$name.log"; exit 1; }
  jq -r '.[].SpecReports[] | select(.LeafNodeType == "It" and .State != "skipped" and .State != "pending")
    | [.State, (.ContainerHierarchyTexts + [.LeafNodeText] | join(" "))] | @tsv' "$out/$name.json" | sort >"$out/$name.tsv"
  echo "$name: $(passed "$name" | wc -l) of $(wc -l <"$out/$name.tsv") tests passed; those that need a pulled image were not run"
  sed '/^passed/d' "$out/$name.tsv"
}
passed() { sed -n 's/^passed\t//p' "$out/$1.tsv"; }

mkdir -p "$out"
rm -rf "$out"/{quorate,etcd}-lab
run_on quorate "$1"
run_on etcd "$2"
# A broken lab fails on both servers, which must not count as agreement.
[ $((10 * $(passed etcd | wc -l))) -gt $((9 * $(wc -l <"$out/etcd.tsv"))) ] || { echo "too few tests pass on etcd: see $out/etcd.log"; exit 1; }
diff <(cut -f 2 "$out/quorate.tsv" | sort) <(cut -f 2 "$out/etcd.tsv" | sort)
missing=$(comm -13 <(passed quorate) <(passed etcd))
[ -z "$missing" ] || { printf 'These tests pass only on etcd:\n%s\n' "$missing"; exit 1; }

# shellcheck shell=bash
# lib.sh     the settings and helpers of the benchmark scripts. Sourced in the repository's root.
#
# BIN is the directory of Quorate's binaries, and ETCD that of etcd's (default: built by tests/conformance/etcd.sh).
# DATA is a directory on the disk to measure; the corpus of pods stays there. An empty PAGE leaves the manual unchanged.
bin=$(realpath -m "${BIN:-${CARGO_TARGET_DIR:-target}/dist}")
[ -x "$bin/quorate-bench" ] || { echo "$bin/quorate-bench does not exist; run make ship first" >&2; exit 1; }
etcd=${ETCD:-$(tests/conformance/etcd.sh)}
etcd=$(realpath "$etcd")
data=$(realpath -m "${DATA:-bench.data}")
page=${PAGE-docs/performance.md}
mkdir -p "$data"

need_corpus() { [ -f "$data/corpus/600" ] || bench/corpus.sh "$bin" "$data/corpus"; }

# publish NAME: copies DATA/NAME.md between the page's marks of that name.
publish() {
  [ -n "$page" ] || return 0
  grep -q "<!-- $1: begin -->" "$page" || { echo "$page has no marks for $1" >&2; return 1; }
  sed -i -e "/<!-- $1: begin -->/,/<!-- $1: end -->/{/<!-- $1/!d}" -e "/<!-- $1: begin -->/r $data/$1.md" "$page"
}

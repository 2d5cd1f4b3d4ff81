# shellcheck shell=bash
# lib.sh     the settings and helpers of the benchmark scripts. Sourced in the repository's root.
#
# BIN is the directory of Quorate's binaries, and ETCD that of etcd's (default: built by tests/conformance/etcd.sh).
# DATA is a directory on the disk to measure; the corpus of pods and the results stay there.
# PAGE is a Markdown file that receives the tables. `make bench` sets it, because its options match the page's text.
bin=$(realpath -m "${BIN:-${CARGO_TARGET_DIR:-target}/dist}")
[ -x "$bin/quorate-bench" ] || { echo "$bin/quorate-bench does not exist; run make ship first" >&2; exit 1; }
etcd=${ETCD:-$(tests/conformance/etcd.sh)}
etcd=$(realpath "$etcd")
data=$(realpath -m "${DATA:-bench.data}")
page=${PAGE:-}
mkdir -p "$data"

need_corpus() { [ -f "$data/corpus/600" ] || bench/corpus.sh "$bin" "$data/corpus"; }

# on_own_volume COMMAND...: runs the command with --data set to a new ext4 volume, which takes up to 12 GiB in DATA.
on_own_volume() (
  mkdir -p "$data/volume"
  trap 'rm -f "$data/volume.img"' EXIT
  truncate -s 12G "$data/volume.img"
  mkfs.ext4 -q -F -m0 -E lazy_itable_init=0,lazy_journal_init=0 "$data/volume.img"
  # shellcheck disable=SC2016
  unshare --mount sh -c 'mount -o loop "$0.img" "$0" && exec "$@" --data "$0"' "$data/volume" "$@"
)

# publish NAME: copies the table in DATA/NAME.md between the page's marks of that name.
publish() {
  [ -n "$page" ] || return 0
  grep -q "<!-- $1: begin -->" "$page" || { echo "$page has no marks for $1" >&2; return 1; }
  grep -q '^|' "$data/$1.md" || { echo "$data/$1.md has no table" >&2; return 1; }
  sed -n 's/| quorate |/| Quorate |/; /^|/p' "$data/$1.md" |
    sed -i -e "/<!-- $1: begin -->/,/<!-- $1: end -->/{/<!-- $1/!d}" -e "/<!-- $1: begin -->/r /dev/stdin" "$page"
}

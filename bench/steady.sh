#!/usr/bin/env bash
# steady.sh [OPTIONS]   measures the steady state beside etcd on an ext4 volume of its own (root), then updates its
#                       table in docs/performance.md. OPTIONS go to `quorate-bench steady`.
#
# ETCD, BIN and DATA are as in headline.sh. The volume takes up to 12 GiB in DATA.
set -euo pipefail
cd "$(dirname "$0")/.."
bin=${BIN:-${CARGO_TARGET_DIR:-target}/dist}
etcd=${ETCD:-$(tests/conformance/etcd.sh)}
data=${DATA:-bench.data}
mkdir -p "$data/volume"
trap 'rm -f "$data/volume.img"' EXIT
truncate -s 12G "$data/volume.img"
mkfs.ext4 -q -F -m0 -E lazy_itable_init=0,lazy_journal_init=0 "$data/volume.img"
# shellcheck disable=SC2016
unshare --mount sh -c 'mount -o loop "$0.img" "$0" && exec "$@" --data "$0"' "$data/volume" \
  "$bin/quorate-bench" steady "$etcd/etcd" "$bin/quorate" "$@" | tee "$data/steady.md"
sed -i -e '/<!-- steady: begin -->/,/<!-- steady: end -->/{/<!-- steady/!d}' -e "/<!-- steady: begin -->/r $data/steady.md" docs/performance.md

#!/usr/bin/env bash
# steady.sh [OPTIONS]   measures the steady state beside etcd on an ext4 volume of its own (root), then updates its
#                       table in docs/performance.md. OPTIONS go to `quorate-bench steady`.
#
# lib.sh has the variables. The volume takes up to 12 GiB in DATA.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=bench/lib.sh
. bench/lib.sh
mkdir -p "$data/volume"
trap 'rm -f "$data/volume.img"' EXIT
truncate -s 12G "$data/volume.img"
mkfs.ext4 -q -F -m0 -E lazy_itable_init=0,lazy_journal_init=0 "$data/volume.img"
# shellcheck disable=SC2016
unshare --mount sh -c 'mount -o loop "$0.img" "$0" && exec "$@" --data "$0"' "$data/volume" \
  "$bin/quorate-bench" steady "$etcd/etcd" "$bin/quorate" "$@" | tee "$data/steady.md"
publish steady

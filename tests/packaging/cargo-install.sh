#!/usr/bin/env bash
# cargo-install.sh     installs the checked-out commit with `cargo install --git`, and runs a kube-apiserver on that server (root).
#
# Cargo runs outside the checkout, with the default toolchain, and compiles RocksDB itself, as it does for a user.
set -euo pipefail
unset ROCKSDB_LIB_DIR ROCKSDB_STATIC JEMALLOC_OVERRIDE
repository=$(cd "$(dirname "$0")/../.." && pwd)
work=$(mktemp -d /var/tmp/quorate-install.XXXXXX)
trap 'rm -rf "$work"' EXIT
cd "$work"
cargo install --locked --git "file://$repository" --rev "$(git -C "$repository" rev-parse HEAD)" \
  --root "$work" --target-dir "$work/target" quorate quoratectl
# The programs must not depend on the build directory.
rm -rf "$work/target"
bin/quoratectl version
LAB_SERVER=$work/bin/quorate "$repository/tests/kubernetes/apiserver.sh"

#!/usr/bin/env bash
# nextest.sh build [--quick]          builds all programs and tests, and records the test binaries
# nextest.sh run|list [OPTION...]     runs cargo-nextest on the recorded binaries
#
# --quick builds only the workspace's default members. `run` and `list` do not call Cargo, so they
# do not wait for its lock.
set -euo pipefail
cd "$(dirname "$0")/.."
nextest=$(scripts/lint-tool.sh cargo-nextest)
metadata=${CARGO_TARGET_DIR:-target}/nextest
case ${1:-} in
  build)
    targets=(--bins --tests)
    [ "${2:-}" = --quick ] || targets+=(--workspace)
    scripts/libraries.sh --configure
    cargo build --lib "${targets[@]}"
    mkdir -p "$metadata"
    cargo metadata --format-version=1 --all-features >"$metadata/cargo.json.$$"
    "$nextest" nextest list "${targets[@]}" --list-type=binaries-only --message-format=json >"$metadata/binaries.json.$$"
    for file in cargo binaries; do mv "$metadata/$file.json.$$" "$metadata/$file.json"; done
    ;;
  run | list)
    # Some tests hold thousands of descriptors, and the usual soft limit is 1,024.
    ulimit -n "$(ulimit -Hn)"
    exec "$nextest" nextest "$1" --cargo-metadata="$metadata/cargo.json" --binaries-metadata="$metadata/binaries.json" "${@:2}"
    ;;
  *) echo "usage: nextest.sh build [--quick] | run|list [OPTION...]" >&2; exit 2 ;;
esac

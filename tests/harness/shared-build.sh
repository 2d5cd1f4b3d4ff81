#!/usr/bin/env bash
# shared-build.sh     checks that no documented command compiles a crate after `scripts/nextest.sh build`.
set -euo pipefail
cd "$(dirname "$0")/../.."
export CARGO_TERM_COLOR=never CARGO_TERM_QUIET=false

compiles_nothing() {
  local output
  output=$("$@" 2>&1) || { echo "$output"; echo "error: '$*' failed"; exit 1; }
  if grep '^ *Compiling ' <<<"$output"; then
    echo "error: '$*' does not share the build of the tests. If the dependencies changed, run scripts/pin_features.py."
    exit 1
  fi
  passed=$((passed + 1))
}

passed=0
packages=$(cargo metadata --no-deps --format-version=1 | jq -r '.packages[].name')
compiles_nothing make programs
compiles_nothing make sim SEEDS=1..1
compiles_nothing cargo test --workspace --no-run
for package in $packages; do compiles_nothing cargo test --no-run -p "$package"; done
echo "$passed passed"

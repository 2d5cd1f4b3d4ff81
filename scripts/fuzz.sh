#!/usr/bin/env bash
# fuzz.sh [TARGET...]     builds the libFuzzer targets and runs each in turn. The default is all.
#
# FUZZ_MINUTES is the time per target (default 20). With 0, the targets are only built.
# The corpus and the failing inputs of a target are kept in fuzz/TARGET/ below cargo's target
# directory. All targets run even if one fails.
set -euo pipefail
cd "$(dirname "$0")/.."

crate=tests/fuzz/libfuzzer
minutes=${FUZZ_MINUTES:-20}
output=$(realpath -m "${CARGO_TARGET_DIR:-target}/fuzz")
if [[ ! $minutes =~ ^(0|[1-9][0-9]*)$ ]]; then
  echo "fuzz: FUZZ_MINUTES must be a whole number, not '$minutes'" >&2
  exit 2
fi

scripts/setup.sh
cargo_fuzz=$(scripts/lint-tool.sh cargo-fuzz)
all_targets=$("$cargo_fuzz" list --fuzz-dir "$crate")
targets=("$@")
[ $# -gt 0 ] || mapfile -t targets <<<"$all_targets"
for target in "${targets[@]}"; do
  if ! grep -qxF -- "$target" <<<"$all_targets"; then
    echo "fuzz: unknown target '$target'; choose from: ${all_targets//$'\n'/ }" >&2
    exit 2
  fi
done

# Starting from the workspace's lock file selects the dependency versions that are shipped.
cp Cargo.lock "$crate/Cargo.lock"
host=$(rustc --print host-tuple)
# The parsers are safe Rust, so no sanitizer is needed and the stable toolchain is sufficient.
scripts/libraries.sh "$cargo_fuzz" build --dev --sanitizer none --fuzz-dir "$crate" --target "$host" --target-dir "$output/build"
[ "$minutes" -gt 0 ] || exit 0

results=()
exit_status=0
for target in "${targets[@]}"; do
  mkdir -p "$output/$target/corpus" "$output/$target/failures"
  if FUZZ_SEED_DIR=$output/$target/corpus "$output/build/$host/debug/$target" "$output/$target/corpus" \
    -artifact_prefix="$output/$target/failures/" -max_total_time=$((minutes * 60)) -timeout=20 -print_final_stats=1; then
    results+=("$target passed")
  else
    results+=("$target FAILED: the input is in $output/$target/failures")
    exit_status=1
  fi
done
printf 'fuzz: %s\n' "${results[@]}"
exit $exit_status

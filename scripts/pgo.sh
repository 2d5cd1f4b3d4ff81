#!/usr/bin/env bash
# pgo.sh OUT     builds the server with profile-guided optimisation, as OUT/quorate. Run by libraries.sh; OUT must hold quorate-bench
# and quoratectl.
#
# An instrumented server runs the loads of pgo-train.sh, and the server is compiled again for what they ran most. The profile is
# recreated whenever that server or the training changes. PGO=no builds without a profile.
set -euo pipefail
[ $# = 1 ] || { echo "usage: pgo.sh OUT" >&2; exit 2; }
case ${PGO:-} in no | 0 | false) exec cargo build --locked --profile dist -p quorate --bin quorate ;; esac
out=$(realpath "$1")
cd "$(dirname "$0")/.."
work=$(dirname "$out")/pgo
skip='to build without a profile, pass PGO=no to make, or --build-arg PGO=no to docker build'
host=$(rustc --print host-tuple)
profdata=$(rustc --print sysroot)/lib/rustlib/$host/bin/llvm-profdata
[ -x "$profdata" ] || rustup component add llvm-tools || { echo "pgo.sh: llvm-tools cannot be installed; $skip" >&2; exit 1; }

# Both builds need the same cargo profile and features, on which the names of functions depend. With --target, build scripts stay as they are.
build() {
  # An instrumented link would keep RocksDB's unreachable code, whose callees rocksdb.sh omits. The second option groups the hot functions.
  local flags
  read -ra flags <<<"${RUSTFLAGS:-}"
  flags+=("$@")
  # Unlike RUSTFLAGS, this variable can hold a path with a space.
  CARGO_ENCODED_RUSTFLAGS=$(IFS=$'\x1f'; echo "${flags[*]}") cargo rustc --locked --profile dist --target "$host" -p quorate --bin quorate -- \
    -Clink-arg=-Wl,--gc-sections,-z,keep-text-section-prefix
}
server=$(dirname "$out")/$host/dist/quorate

build -Cprofile-generate -Cdebuginfo=0 --cfg pgo_training
profile=$work/$(cat "$server" "$out/quorate-bench" scripts/pgo*.sh | sha256sum | cut -c1-16).profdata
if [ ! -f "$profile" ]; then
  echo "training the server: about 5 minutes" >&2
  train() {
    rm -rf "$work"; mkdir -p "$work/run"
    scripts/pgo-train.sh "$server" "$out" "$work/run" >"$work/log" 2>&1 || { tail -n 20 "$work/log" >&2; false; }
  }
  # On a shared builder, a stalled disk can fail a request.
  train || train || { echo "pgo.sh: the training failed twice; $skip" >&2; exit 1; }
  # The sparse loads send few requests, so their paths would otherwise count as cold.
  "$profdata" merge -o "$work/merged" --weighted-input="50,$work/run/sparse" "$work/run/dense"
  mv "$work/merged" "$profile"
  rm -rf "$work/run"
fi
build "-Cprofile-use=$profile"
cp --remove-destination "$server" "$out/quorate"

#!/usr/bin/env bash
# pgo.sh OUT     builds the server with profile-guided optimisation, as OUT/quorate. Run by libraries.sh; OUT must hold quorate-bench.
#
# An instrumented server runs the benchmarks' loads on loopback, and the server is compiled again for what they ran most. The profile is
# taken anew whenever that server changes. PGO_PORT is the first of 30 ports that the loads use. PGO=no builds without a profile.
set -euo pipefail
[ $# = 1 ] || { echo "usage: pgo.sh OUT" >&2; exit 2; }
case ${PGO:-} in no | 0 | false) exec cargo build --locked --profile dist -p quorate --bin quorate ;; esac
out=$(realpath "$1")
cd "$(dirname "$0")/.."
work=$(dirname "$out")/pgo
host=$(rustc --print host-tuple)
profdata=$(rustc --print sysroot)/lib/rustlib/$host/bin/llvm-profdata
[ -x "$profdata" ] || rustup component add llvm-tools || { echo "pgo.sh: llvm-tools cannot be installed; PGO=no builds without" >&2; exit 1; }

# Both builds need the same cargo profile and features, on which the names of functions depend. With --target, build scripts stay as they are.
build() { RUSTFLAGS="${RUSTFLAGS:-} $*" cargo build --locked --profile dist --target "$host" -p quorate --bin quorate; }
server=$(dirname "$out")/$host/dist/quorate

build -Cprofile-generate -Cdebuginfo=0 --cfg pgo_training
profile=$work/$(sha256sum <"$server" | cut -c1-16).profdata
if [ ! -f "$profile" ]; then
  echo "training the server: about 5 minutes" >&2
  rm -rf "$work"; mkdir -p "$work/corpus"
  # Text stands in for pods, whose generator needs a kube-apiserver.
  cat crates/core/src/node/*.rs | split --bytes=8000 - "$work/corpus/"
  bench() { LLVM_PROFILE_FILE=$work/${load:-dense}/%p.profraw "$out/quorate-bench" "$@" --data "$work/data" --port "${PGO_PORT:-23700}"; }
  traffic() { bench traffic "$server" --corpus "$work/corpus" --pairs 1 "$@"; }
  # `compare` notes a load that fails and goes on.
  { load=sparse traffic --seconds 8 --only 'Idle,per second' &&
    traffic --seconds 2 --pods 5000 --only 'Keep-alive,Put of,RangeStream,proxy' &&
    bench compare --etcd "$server" --quorate "$server" --results "$work/results" --quick --pairs 1 --only 'one member,three members,many keys' &&
    ! grep '"error"' "$work/results" &&
    bench kube "$server" --nodes 10000 --seconds 5 &&
    bench fairness "$server" --keys 50000 --seconds 1 --storm 200
  } >"$work/log" 2>&1 || { tail -n 5 "$work/log" >&2; echo "pgo.sh: the training failed, see $work/log; PGO=no builds without" >&2; exit 1; }
  # The sparse loads send few requests, so their paths would otherwise count as cold.
  "$profdata" merge -o "$work/merged" --weighted-input="50,$work/sparse" "$work/dense"
  mv "$work/merged" "$profile"
  rm -rf "$work"/{data,corpus,sparse,dense}
fi
# The linker option keeps the hot functions together.
build "-Cprofile-use=$profile" -Clink-arg=-Wl,-z,keep-text-section-prefix
cp --remove-destination "$server" "$out/quorate"

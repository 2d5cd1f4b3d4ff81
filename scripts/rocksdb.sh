#!/usr/bin/env bash
# rocksdb.sh             builds RocksDB once as a static library outside the clone and prints the folder that holds it.
# rocksdb.sh --built     fails where that was not done yet.
#
# Every profile, target folder and clone of this project shares one build of it, keyed by the crate's version, its features and
# the compiler. QUORATE_CACHE moves the cache (default: the user's cache folder). Without `make setup`, `cargo build` works too: it compiles
# RocksDB into its own target folder, one source file at a time, which takes four times as long.
#
# Half of RocksDB's compile time is its headers, so its sources are compiled as a few large files, one or more for each core. What
# the C interface never reaches is left out. Settings are those of the crate's build script.
set -euo pipefail
ROCKSDB_CRATE=0.25.0
FEATURES='"lz4", "zstd", "bindgen-runtime"'
# RHEL 9's libstdc++ lacks GCC 12's version of std::condition_variable::wait, so this object is linked
# statically. All of libstdc++ would need glibc 2.36, which RHEL 9 lacks too.
STATIC_OBJECT=condition_variable.o
UNREACHED='^(tools/|test_util/|util/(crc32c_arm64|coro_stats|types)|db/blob/blob_log_sequential|db/db_impl/db_impl_(debug|follower)|monitoring/thread_status_util_debug|utilities/(agg_merge|blob_db|cache_dump|cassandra|debug|env_mirror|fault_injection|leveldb_options|option_change|persistent_cache|secondary_index|simulator_cache|sorted_run|types_util)|utilities/convenience/)'

cd "$(dirname "$0")/.."
cache=${QUORATE_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/quorate}
# What cross.sh builds for, if anything.
machine=${CROSS:-$(uname -m)}; machine=${machine%%-*}
key=$(printf '%s %s %s %s' "$ROCKSDB_CRATE" "$FEATURES $STATIC_OBJECT" "$(c++ --version | head -n 1)" "$machine" | sha256sum | cut -c1-16)
dir=$cache/rocksdb-$ROCKSDB_CRATE-$key
if [ "${1:-}" = --built ]; then [ -f "$dir/complete" ]; exit; fi
# What is there need not wait for a build of another kind.
if [ -f "$dir/complete" ]; then echo "$dir"; exit; fi
mkdir -p "$cache"
exec 9>"$cache/rocksdb.lock"; flock 9
if [ -f "$dir/complete" ]; then echo "$dir"; exit; fi

crate=$(scripts/crate-source.sh librocksdb-sys)
flags=(-std=c++20 -O3 -fPIC -ffunction-sections -fdata-sections -w -include cstdint
  -I"$crate/rocksdb/include" -I"$crate/rocksdb" -I"$crate" -I"$(scripts/crate-source.sh zstd-sys)/zstd/lib" -I"$(scripts/crate-source.sh lz4-sys)/liblz4/lib"
  -DLZ4=1 -DZSTD=1 -DNDEBUG=1 -DHAVE_ALIGNED_NEW -DHAVE_UINT128_EXTENSION -DOS_LINUX -DROCKSDB_PLATFORM_POSIX -DROCKSDB_LIB_IO_POSIX
  -DROCKSDB_SCHED_GETCPU_PRESENT -DROCKSDB_AUXV_GETAUXVAL_PRESENT -DROCKSDB_FALLOCATE_PRESENT -DROCKSDB_RANGESYNC_PRESENT)
if [ "$machine" = aarch64 ]; then flags+=(-march=armv8-a+crc+aes+crypto); UNREACHED=${UNREACHED/crc32c_arm64|/}; fi
[ -z "${CROSS:-}" ] || flags+=("--target=$CROSS")

work=$(mktemp -d "$cache/rocksdb-build.XXXXXX"); trap 'kill $(jobs -p) 2>/dev/null || true; rm -rf "$work"' EXIT
parts=$(nproc); [ "$parts" -ge 2 ] || parts=2; [ "$parts" -le 8 ] || parts=8
# Neighbours stay together, since they share headers; the parts are of one size.
{ tr -d '\r' <"$crate/rocksdb_lib_sources.txt"; echo; } | grep -E '\.cc$' | grep -vE "$UNREACHED|^util/build_version.cc" |
  (cd "$crate/rocksdb" && xargs wc -c) | awk -v parts="$parts" -v work="$work" '
    $2 == "total" { next }
    { size[NR] = $1; file[NR] = $2; all += $1 }
    END { for (i = 1; i in file; i++) { printf "#include \"%s\"\n", file[i] > (work "/part" int(seen * parts / all) ".cc"); seen += size[i] } }'
echo '#include "build_version.cc"' >>"$work/part0.cc"

began=$SECONDS
echo "building RocksDB (crate $ROCKSDB_CRATE) once into $dir: about 4 minutes on two cores" >&2
pids=()
for part in "$work"/part*.cc; do clang++ "${flags[@]}" -c "$part" -o "${part%.cc}.o" 2>"${part%.cc}.log" 9>&- & pids+=($!); done
if [ -t 2 ]; then
  while [ -n "$(jobs -pr)" ]; do printf '\r  RocksDB: %d:%02d' $(((SECONDS - began) / 60)) $(((SECONDS - began) % 60)) >&2; sleep 1; done
  printf '\r\e[K' >&2
fi
for pid in "${pids[@]}"; do wait "$pid" || { cat "$work"/part*.log >&2; echo "RocksDB does not compile with $(clang++ --version | head -n 1)" >&2; exit 1; }; done
mkdir -p "$dir"
rm -f "$dir/librocksdb.a"
libstdcxx=$("${CROSS:+$CROSS-}g++" -print-file-name=libstdc++.a || true)
[ ! -f "$libstdcxx" ] || (cd "$work" && ar x "$libstdcxx" $STATIC_OBJECT)
ar crs "$dir/librocksdb.a" "$work"/*.o
touch "$dir/complete"
echo "$dir"

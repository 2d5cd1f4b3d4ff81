#!/usr/bin/env bash
# memory-limit.sh [OPTIONS]   finds the smallest cgroup memory limit with which one member of each server sustains a load of pods (root).
#
# A limit sustains the load if every request succeeds, and the run takes at most twice as long as with the highest limit.
# OPTIONS go to `quorate-bench objects`. lib.sh has the variables.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=bench/lib.sh
. bench/lib.sh
need_corpus
options=("$@")
limits=(4096 3072 2048 1536 1024 768 512 384 256 192 128 96 64)
if [ -d /sys/fs/cgroup/memory ]; then
  cgroup=/sys/fs/cgroup/memory/quorate-bench-$$ limit_file=memory.limit_in_bytes no_swap=memory.swappiness events=memory.oom_control
else
  cgroup=/sys/fs/cgroup/quorate-bench-$$ limit_file=memory.max no_swap=memory.swap.max events=memory.events
fi

remove_cgroup() {
  local attempt
  for ((attempt = 0; attempt < 100; attempt++)); do
    if [ ! -d "$cgroup" ] || rmdir "$cgroup" 2>/dev/null; then return; fi
    xargs -r kill -KILL <"$cgroup/cgroup.procs" 2>/dev/null || true
    sleep 0.1
  done
  rmdir "$cgroup"
}
trap remove_cgroup EXIT

# prepare SERVER MIB: writes the program DATA/limited, which runs the server in a new cgroup.
# Quorate reads the cgroup's limit by itself, and Go's garbage collector needs GOMEMLIMIT.
prepare() {
  remove_cgroup
  mkdir "$cgroup"
  echo $(($2 << 20)) >"$cgroup/$limit_file"
  [ ! -f "$cgroup/$no_swap" ] || echo 0 >"$cgroup/$no_swap"
  printf '#!/bin/bash\necho $$ >%q && GOMEMLIMIT=%dMiB exec %q "$@"\n' "$cgroup/cgroup.procs" $(($2 * 8 / 10)) "$1" >"$data/limited"
  chmod +x "$data/limited"
}

# is_short_of_memory STATUS: succeeds if the run was too slow, the kernel killed the server, or the server rejected or timed out a request.
is_short_of_memory() {
  [ "$1" = 124 ] || grep -q '^oom_kill [1-9]' "$cgroup/$events" || grep -qE 'short of memory|request timed out' "$data/limited.log"
}

# search SERVER SUITE: sets `smallest` by a binary search that starts with the highest limit.
# Fails if that limit is too low, or if a run fails for another reason than memory.
search() {
  local began status seconds=3600 at=0 enough=-1 too_low=${#limits[@]}
  for (( ; too_low - enough > 1; at = (enough + too_low) / 2)); do
    prepare "$1" "${limits[at]}"
    began=$SECONDS status=0
    timeout "$seconds" "$bin/quorate-bench" objects "$data/limited" --corpus "$data/corpus" --data "$data" --pairs 1 --suite "$2" \
      "${options[@]}" >"$data/limited.log" 2>&1 || status=$?
    echo "${1##*/}, $2, ${limits[at]} MiB: exit status $status after $((SECONDS - began)) s" >&2
    if [ $status = 0 ]; then
      ((at > 0)) || seconds=$((2 * (SECONDS - began)))
      enough=$at
    else
      tail -n 1 "$data/limited.log" >&2
      if ((at == 0)) || ! is_short_of_memory $status; then return 1; fi
      too_low=$at
    fi
  done
  smallest=${limits[enough]}
}

printf '| Load | etcd, MiB | Quorate, MiB |\n|---|---|---|\n' >"$data/memory-limit.md"
for load in 'large:Create, update, list and compact' 'common:Also get, and replay all updates in a watch'; do
  row="| ${load#*:} |"
  for server in "$etcd/etcd" "$bin/quorate"; do
    search "$server" "${load%%:*}"
    row+=" $smallest |"
  done
  echo "$row" >>"$data/memory-limit.md"
done
cat "$data/memory-limit.md"
publish memory-limit

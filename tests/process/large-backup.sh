#!/usr/bin/env bash
# large-backup.sh BIN [GB]     a store of so many GB (default 200) goes to a bucket, is restored for proof, and equals what it was, by the agent that
#                              runs in pods of backups
#
# Values are zeros, which neither the member nor the bucket (sparse_s3.py) spends disk on: a tenth of the size is enough. Prints a line a step:
# seconds, and the most memory that the step's program took. BIN is the folder of the programs, optimised.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../harness/lib.sh"
need_member
bin=$(realpath "${1:?usage: large-backup.sh BIN [GB]}") size=${2:-200}
value=131072
keys=$((size * 1000000000 / value))
work=$(mktemp -d "${TMPDIR:-/var/tmp}/quorate-large.XXXXXX")
running=()
finish() {
  local pid
  for pid in "${running[@]}"; do kill "$pid" 2>/dev/null && wait "$pid" || true; done
  rm -rf --one-file-system "$work"
}
trap finish EXIT

# step NAME COMMAND...: what it prints goes to $work/told.
step() {
  local name=$1 began=$SECONDS
  shift
  /usr/bin/time -f %M -o "$work/memory" "$@" >"$work/told" 2>"$work/log" || { echo "FAILED  $name"; tail -n 20 "$work/log" "$work/told"; exit 1; }
  printf '%5d s  %5d MiB  %s\n' $((SECONDS - began)) $(($(tail -n 1 "$work/memory") / 1024)) "$name"
}
told() { jq -r ".$1" "$work/backup.json"; }

mkdir "$work"/{bucket,scratch}
python3 "$here/sparse_s3.py" 7070 "$work/bucket" >"$work/bucket.log" 2>&1 & running+=($!)
# While it is filled its log is nobody's: no follower wants it, and no power cut is waited for.
"$MEMBER_BIN" run --server "$bin/quorate" --data-dir "$work/member" --client-url http://127.0.0.1:7379 --peer-url http://127.0.0.1:7380 -- --unsafe-no-fsync \
  --snapshot-catchup-entries 10 --quota-backend-bytes $((size * 2000000000)) --max-request-bytes 16777216 >"$work/member.log" 2>&1 & running+=($!)
"$MEMBER_BIN" wait http://127.0.0.1:7379

export AWS_ACCESS_KEY_ID=anybody AWS_SECRET_ACCESS_KEY=anything
store=(--bucket backups --s3-endpoint http://127.0.0.1:7070)
step "fill: $keys keys of 128 KiB" "$bin/quorate-bench" load fill --endpoints http://127.0.0.1:7379 --zeros --value-size $value --key-space "$keys" --clients 4 --seconds 7200
step "back up" "$bin/quorate-operator" agent backup "${store[@]}" --object kv/full --endpoint http://127.0.0.1:7379
cp "$work/told" "$work/backup.json"
kill "${running[1]}" && wait "${running[1]}" || true
rm -rf "$work/member"
step "restore and compare" "$bin/quorate-operator" agent verify "${store[@]}" --object kv/full --scratch "$work/scratch" --server "$bin/quorate" \
  --expect-revision "$(told revision)" --expect-hash "$(told hash)" --expect-compacted "$(told compacted)" --expect-keys "$(told keys)"
printf '%s bytes, %s keys, revision %s; %s on disk\n' "$(told size)" "$(told keys)" "$(told revision)" "$(du -sh "$work/bucket" | cut -f 1)"

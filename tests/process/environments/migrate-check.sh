#!/usr/bin/env bash
# migrate-check.sh ETCD     compares the verdict of `migrate --check` with the outcome of a cutover, for each row.
# shellcheck source=tests/process/environments/lib.sh
. "$(dirname "$0")/lib.sh"
etcd=$1

migrate() { timeout "${LIMIT:-100}" quoratectl migrate --from 127.0.0.1:1379 "$@" </dev/null; }
# agrees works|ERROR SETUP FLAG...: member 1 is the source, an etcd.
agrees() {
  local before
  SERVER=$etcd serve 1 --bcrypt-cost 4
  ctl 1 put key value
  eval "$2"
  before=$(fingerprint new 2>&1 || true)
  if [ "$1" = works ]; then migrate --check "${@:3}"; else refused "$1" migrate --check "${@:3}"; fi
  is_running 3 || diff <(echo "$before") <(fingerprint new 2>&1 || true)
  if [ "$1" = works ]; then migrate --cutover "${@:3}"; else refused Error migrate --cutover "${@:3}"; fi
}
pids[3]=none
# Copies the source, and stops before the cutover.
copy() {
  quoratectl migrate --from 127.0.0.1:1379 -w json "$@" </dev/null >copy.log 2>&1 &
  within 60 grep Following copy.log
  kill $!
  within 60 test ! -e new/.migrate.sock
  [ ! -e new ] || flock new/member/wal/lock true
}
enable_auth() { ctl "$1" user add "root:${2:-secret}" && ctl "$1" user add app:secret && ctl "$1" auth enable; }
to=--to=127.0.0.1:2379 root=--user=root:secret
row "an empty destination" agrees works "serve 2" $to
row "a destination with a separate HTTP port" agrees works "serve 2 --listen-client-http-urls http://127.0.0.1:2381" $to
row "a destination with low limits" agrees works "serve 2 --max-txn-ops 1 --max-request-bytes 1KiB --auto-compaction-retention 1s" $to
row "an empty etcd as the destination" agrees "cannot receive a copy" "SERVER=$etcd serve 2" $to
row "a destination with other data" agrees "other data" "serve 2; ctl 2 put other value" $to
row "a destination with a lease" agrees "of its own" "serve 2; ctl 2 lease grant 900" $to
row "a small quota" agrees quota "serve 2 --quota-backend-bytes 10000" $to
row "a small quota with --failover" agrees quota "serve 2 --quota-backend-bytes 10000; ctl 1 put a $(printf %020000d 0)" $to --failover
row "the source as the destination" agrees "same cluster" : --to 127.0.0.1:1379
row "endpoints of two destinations" agrees "different clusters" "serve 2; serve 3" $to,127.0.0.1:3379
row "an earlier copy" agrees works "serve 2; copy $to; ctl 1 put later value" $to
row "a user added after the copy" agrees works "serve 2; copy $to; ctl 1 user add app:secret" $to
row "a compaction after the copy" agrees compacted "serve 2; copy $to; ctl 1 put a 1; ctl 1 put a 2; ctl 1 compaction 4" $to
row "a completed cutover" agrees works "serve 2; migrate $to --cutover; ctl 2 put later value" $to
row "a source with authentication" agrees works "serve 2; enable_auth 1" $to $root
row "a source user without the role root" agrees "role root" "serve 2; enable_auth 1" $to --user app:secret
row "a destination user that the source lacks" agrees --dest-user "serve 2; enable_auth 1" $to $root --dest-user admin:secret
row "a destination with another password" agrees --dest-user "serve 2; enable_auth 1; enable_auth 2 other" $to $root --dest-user root:other
row "a destination with the same password" agrees "of its own" "serve 2; enable_auth 1; enable_auth 2" $to $root
row "a destination with one role" agrees "of its own" "serve 2; ctl 2 role add app" $to
row "a destination user without the role root" agrees "role root" "serve 2; enable_auth 2" $to --dest-user app:secret
row "a failover with a mistyped source password" agrees "authentication failed" \
  "serve 2; enable_auth 1; copy $to $root" $to --user root:typo --dest-user root:secret --failover
row "a failover without source credentials" agrees "user name is empty" "serve 2; enable_auth 1; copy $to $root" $to --dest-user root:secret --failover
row "a failover with an invalid token" agrees "correct the credentials" \
  "serve 2; enable_auth 1; copy $to $root" $to --auth-jwt-token bad.1 --dest-user root:secret --failover
row "a failover as a user without a password" agrees "correct the credentials" \
  "serve 2; ctl 1 user add np --no-password; enable_auth 1; copy $to $root" $to --user np:x --dest-user root:secret --failover
paused_source() {
  SERVER=$etcd serve 1 && ctl 1 put key value && enable_auth 1 && serve 2 && copy $to $root && ctl 1 $root put last written
  kill -STOP "${pids[1]}"
  { sleep 4; kill -CONT "${pids[1]}"; } &
  timeout 200 quoratectl migrate --from 127.0.0.1:1379 $to $root --failover </dev/null
  prints written ctl 2 $root get last
}
row "a failover from a paused source with authentication" paused_source
row "a failover with an unknown destination user" agrees --dest-user "serve 2; enable_auth 1" $to $root --dest-user x:y --failover
row "a failover without a temporary directory" agrees TMPDIR "serve 2; export TMPDIR=absent" $to --failover
row "a dead destination endpoint" agrees works "serve 2; LIMIT=55" --to 127.0.0.1:9,127.0.0.1:2379
outgrown() {
  SERVER=$etcd serve 1 && ctl 1 put key value && serve 2 --quota-backend-bytes 1MB && copy $to
  for key in a b c; do printf %0800000d 0 | ctl 1 put $key; done
  within 30 prints "may not fit" migrate --check $to
}
row "a source that outgrew its copy" outgrown

serve_tls() { serve "$@" --{listen,advertise}-client-urls="https://127.0.0.1:${1}379" --cert-file app.crt --key-file app.key --trusted-ca-file ca.crt; }
by_certificate() {
  issue root subjectAltName=IP:127.0.0.1 && issue app subjectAltName=IP:127.0.0.1 && enable_auth 1 && stop 1
  SERVER=$etcd serve_tls 1 --client-cert-auth
}
tls=("$to" --cacert ca.crt --cert root.crt --key root.key) dest=(--dest-cacert ca.crt --dest-cert root.crt --dest-key root.key)
row "certificates at both clusters" agrees works "by_certificate; serve_tls 2 --client-cert-auth" "${tls[@]}" "${dest[@]}"
row "a certificate only at the source" agrees --dest-cert "by_certificate; serve 2" "${tls[@]}"
row "a destination that ignores common names" agrees --client-cert-auth "by_certificate; serve_tls 2" "${tls[@]}" "${dest[@]}"
row "a certificate without the role root" agrees "lacks the role" "by_certificate; serve_tls 2 --client-cert-auth" "${tls[@]}" "${dest[@]/root/app}"

dir=--to-data-dir=new
row "a new directory" agrees works : $dir
row "a directory that is a file" agrees "Not a directory" "touch new" $dir
row "a read-only directory" agrees Read-only "mount --mkdir -t tmpfs -o ro none new" $dir
row "another program's directory" agrees PostgreSQL "mkdir new; touch new/PG_VERSION" $dir
row "a path too long for a socket" agrees "cannot listen" : "$dir/$(printf %0100d 0)"
row "a malformed peer URL" agrees initial-advertise-peer-urls : $dir --initial-advertise-peer-urls host:2380
row "a member list with another URL" agrees initial-cluster : $dir --initial-cluster default=http://127.0.0.1:9
row "a member list with two members" agrees alone : $dir --initial-cluster default=http://localhost:2380,b=http://127.0.0.1:9
row "a directory with an earlier copy" agrees works "copy $dir; ctl 1 put later value" $dir
row "a directory with other data" agrees "other data" "serve 2 --data-dir new; ctl 2 put other value; stop 2" $dir
pair=--initial-cluster=m2=http://127.0.0.1:2380,m4=http://127.0.0.1:4380
row "a directory with a member of a larger cluster" agrees larger "start 4 $pair; serve 2 $pair --data-dir new; stop 2" $dir
# Each command in these rows waits 15 s for the source or the directory.
if [ "${2:-}" = --slow ]; then
  row "a directory with a running member" agrees running "serve 3 --data-dir new" $dir
  row "a failover with a copy" agrees works "serve 2; copy $to; stop 1" $to --failover
  row "a failover from a source without a quorum" agrees works \
    "serve 2; copy $to; ctl 1 member add m4 --peer-urls http://127.0.0.1:4380; within 30 grep 'lost leader' m1.log" $to --failover
  frozen_endpoint() {
    SERVER=$etcd serve 1 && ctl 1 put key value && enable_auth 1 && serve 2 && copy $to $root && ctl 1 $root put last written
    serve 3 && kill -STOP "${pids[3]}"
    timeout 200 quoratectl migrate --from 127.0.0.1:3379,127.0.0.1:1379 $to $root --failover </dev/null
    prints written ctl 2 $root get last
  }
  row "a failover with one frozen source endpoint" frozen_endpoint
  row "a failover with the wrong CA" agrees "correct the certificates" \
    "by_certificate; serve_tls 2 --client-cert-auth; copy ${tls[*]} ${dest[*]}" "${tls[@]/ca.crt/root.crt}" "${dest[@]}" --failover
  row "a failover without a client certificate" agrees "correct the certificates" \
    "by_certificate; serve_tls 2 --client-cert-auth; copy ${tls[*]} ${dest[*]}" $to --cacert ca.crt $root "${dest[@]}" --failover
  row "a failover without a copy" agrees "no copy" "serve 2; ctl 2 put other value; stop 1" $to --failover
fi
verdict

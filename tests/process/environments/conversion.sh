#!/usr/bin/env bash
# conversion.sh DIR...     converts data directories with a past. Each DIR holds one etcd release, oldest first.
#
# The real etcd produces each directory. Quorate must then serve what that etcd serves from a copy.
# shellcheck source=tests/process/environments/lib.sh
. "$(dirname "$0")/lib.sh"
releases=("$@")
# With this flag, the latest writes are only in the WAL.
lazy=--backend-batch-interval=1h

etcd() { SERVER=$release/etcd serve "$@" --strict-reconfig-check=false && within 30 ctl "$1" get key; }
write() {
  local lease
  lease=$(ctl "$1" lease grant 9000 | cut -d ' ' -f 2)
  ctl "$1" put "leased-$RANDOM" value --lease "$lease" && ctl "$1" put gone value && ctl "$1" del gone && ctl "$1" put key "$RANDOM"
}
id_of() { ctl "$1" member list | grep -F ":${2}380" | cut -d , -f 1; }
# join N VIA [FLAG...]: adds member N as a learner, and promotes it.
join() {
  within 30 ctl "$2" member add "m$1" --learner --peer-urls "http://127.0.0.1:${1}380"
  SERVER=$release/etcd serve "$1" --initial-cluster-state existing --strict-reconfig-check=false "${@:3}" \
    --initial-cluster m1=http://127.0.0.1:1380,m2=http://127.0.0.1:2380
  within 30 ctl "$2" member promote "$(id_of "$2" "$1")"
}
# Replaces the cluster with a restore of its snapshot, as member 1 under a new ID.
restore() {
  local tool=$release/etcdutl
  [ -x "$tool" ] || tool=$release/etcdctl
  ctl 1 snapshot save backup
  kill_all
  rm -r d1
  "$tool" snapshot restore backup --name m1 --data-dir d1 --initial-cluster m1=http://127.0.0.1:1380 \
    --initial-advertise-peer-urls http://127.0.0.1:1380 --initial-cluster-token "$RANDOM"
}
describe() {
  ctl 1 get "" --prefix -w fields | grep -v RaftTerm
  ctl 1 member list
  ctl 1 lease list | sort
  ctl 1 user list
  ctl 1 alarm list
  TIMEOUT=5s ctl 1 get key --rev 2 2>&1 || true
}
convert() { (run_member 1 --convert-etcd-data "$@"); }
# converts PAST: the check passes and changes nothing, and the conversion keeps everything.
converts() {
  local before
  "$1"
  kill_all
  cp -aL d1 copy
  etcd 1 --data-dir copy "${flags[@]}"
  describe >expected
  kill_all
  before=$(fingerprint d1/)
  convert --check-config "${flags[@]}"
  diff <(echo "$before") <(fingerprint d1/)
  serve 1 --convert-etcd-data "${flags[@]}"
  describe | diff expected -
  write 1
}
applied_index() { ctl 1 endpoint status -w json | jq '.[0].Status.raftAppliedIndex'; }
# etcd holds a request until it has applied the index in the request's token, so no conversion may lower the index.
keeps_the_raft_index() {
  local index
  etcd 1
  for _ in 1 2 3 4; do write 1; done
  index=$(applied_index)
  stop 1
  serve 1 --convert-etcd-data
  [ "$(applied_index)" -gt "$index" ]
  for _ in 1 2 3 4; do write 1; done
  index=$(applied_index)
  stop 1
  quorate convert-to-etcd --data-dir d1
  etcd 1
  [ "$(applied_index)" -gt "$index" ]
  write 1
  stop 1
  etcd 1
  join 2 1
  diff <(ctl 1 get "" --prefix) <(ctl 2 get "" --prefix)
}
# is_refused ERROR PAST: the check and the start both fail, and change nothing.
is_refused() {
  local before
  eval "$2"
  kill_all
  before=$(fingerprint .)
  refused "$1" convert --check-config
  fails serve 1 --convert-etcd-data
  grep -F "$1" m1.log
  diff <(echo "$before") <(fingerprint .)
}

flags=()
plain() { etcd 1; write 1; stop 1; }
pair() { etcd 1 "$@"; write 1; join 2 1 "$@"; write 1; }
empty() { etcd 1 $lazy; }
only_restored() { pair; restore; }
restored() { only_restored; etcd 1 $lazy; write 1; }
restored_twice() { restored; stop 1; etcd 1; restore; etcd 1 --snapshot-count 3; write 1; stop 1; }
shrunk() { pair $lazy; ctl 1 member remove "$(id_of 1 2)"; write 1; }
forced() { pair; kill_all; etcd 1 --force-new-cluster $lazy; write 1; }
forced_twice() { forced; stop 1; etcd 1 --force-new-cluster --snapshot-count 3; write 1; stop 1; }
# The survivor joined a restored cluster, so it started from a Raft snapshot.
replaced() {
  etcd 1; write 1; restore; etcd 1; join 2 1
  ctl 2 member remove "$(id_of 2 1)" || true
  within 30 ctl 2 put key value
  stop 2; kill_all; rm -r d1; mv d2 d1
}
changed_without_writes() {
  etcd 1 "${1:---snapshot-count=2}"; write 1
  for _ in 1 2; do
    # Within one second, the same URL gets the removed ID again, and etcd rejects it.
    ctl 1 member add m2 --learner --peer-urls http://127.0.0.1:2380 || break
    fails ctl 1 member add m3 --learner --peer-urls http://127.0.0.1:3380
    fails ctl 1 member add m3 --peer-urls http://127.0.0.1:1380
    ctl 1 member remove "$(id_of 1 2)"
  done
  fails ctl 1 member update 1234 --peer-urls http://127.0.0.1:4380
  ctl 1 member update "$(id_of 1 1)" --peer-urls http://localhost:1380
}
rejected_changes_in_the_wal() { changed_without_writes $lazy; }
maintained() {
  etcd 1 --snapshot-count 3; write 1
  ctl 1 user add app:secret; ctl 1 compaction 4 --physical; ctl 1 defrag; ctl 1 user add old:secret; ctl 1 user delete old
  ctl 1 lease revoke "$(ctl 1 lease grant 900 | cut -d ' ' -f 2)"
  stop 1
  cp d1/member/snap/db d1/member/snap/db.tmp.123
  echo torn | tee d1/member/snap/{tmp123,0000000000000009-0000000000000099.snap.broken} d1/member/wal/0000000000000000-0000000000000000.wal.broken
}
self_signed() { flags=(--auto-tls --listen-metrics-urls https://127.0.0.1:1381); etcd 1 "${flags[@]}"; write 1; }
for release in "${releases[@]}"; do
  version=$("$release/etcd" --version | grep -om 1 '3[.][0-9]*')
  for past in empty only_restored restored restored_twice shrunk forced forced_twice replaced changed_without_writes \
    rejected_changes_in_the_wal maintained self_signed; do
    row "etcd $version: $past" converts $past
  done
  row "etcd $version: the Raft index" keeps_the_raft_index
  row "etcd $version: a restored cluster that grew" is_refused "cannot be mixed" "etcd 1; restore; etcd 1 $lazy; join 2 1"
done

has_version() { curl -s 127.0.0.1:1379/version | grep -E '"etcdserver":"(3[.][0-9]+)[.].*"etcdcluster":"\1'; }
upgraded() {
  release=${releases[0]}
  "${origin:?}"
  for release in "${releases[@]:1:steps}"; do kill_all; etcd 1 --snapshot-count 3; within 30 has_version; write 1; stop 1; done
}
# etcd upgrades by one minor version at a time, so these rows need all four.
if [ $# = 4 ]; then
  for steps in 1 2 3; do origin=shrunk row "etcd 3.4, upgraded $steps times" converts upgraded; done
  steps=1 origin=restored row "etcd 3.4, restored and upgraded" converts upgraded
fi

on_disk() { mount --mkdir -t tmpfs none disk && mv "$1" disk/moved; }
linked() { on_disk "$1" && ln -s "$PWD/disk/moved" "$1"; }
mounted() { on_disk "$1" && mount --mkdir --bind disk/moved "$1"; }
for path in d1/member d1/member/{wal,snap}; do
  row "$path is a mount" is_refused "$path is a mount" "plain; mounted $path"
  row "$path is a link" is_refused "$path is a symbolic link" "plain; linked $path"
done
row "the database is a link" is_refused "snap/db is a symbolic link" "plain; linked d1/member/snap/db"
row "a bind mount of the same disk" is_refused "is a mount" "plain; mount --bind d1/member/wal d1/member/wal"
row "a damaged WAL record" is_refused checksum "plain; sed -i s/gone/GONE/ d1/member/wal/*.wal"
row "a damaged WAL length" is_refused "longer than" "plain; printf xxxx | dd of=\$(echo d1/member/wal/*.wal) bs=1 seek=18 conv=notrunc"
row "a removal without a quorum" is_refused "cannot be mixed" "pair; id=\$(id_of 1 2); stop 2 KILL; TIMEOUT=1s fails ctl 1 member remove \$id"
no_learners() { etcd 1 --max-learners 0; fails ctl 1 member add m2 --learner --peer-urls http://127.0.0.1:2380; write 1; stop 1; }
row "a learner that the limit rejected" converts no_learners
row "a CORRUPT alarm" is_refused CORRUPT \
  "etcd 1; curl -sf 127.0.0.1:1379/v3/maintenance/alarm -d '{\"action\":1,\"alarm\":2,\"memberID\":1}'; stop 1"
mounted_directory() { plain; mounted d1; }
linked_directory() { plain; linked d1; }
row "the data directory is a mount" converts mounted_directory
row "the data directory is a link" converts linked_directory
back_from_a_mount() { serve 1; stop 1; mounted d1/member/wal; refused "is a mount" quorate convert-to-etcd --data-dir d1; }
row "convert-to-etcd with a mounted WAL" back_from_a_mount
restored_onto_a_link() { etcd 1; restore; linked d1/member; fails serve 1; grep "symbolic link" m1.log; }
row "a start on a restored directory with a link" restored_onto_a_link
# rejected_restore SETUP FLAG...: a failed start must leave the restored member where etcd finds it.
rejected_restore() {
  local before
  etcd 1; restore
  eval "$1"
  before=$(fingerprint d1/member)
  fails serve 1 "${@:2}"
  diff <(echo "$before") <(fingerprint d1/member)
}
row "a restored directory with a stale WAL" rejected_restore "serve 2 --wal-dir wal; stop 2" --wal-dir wal
row "a restored directory with a read-only WAL disk" rejected_restore "mount --mkdir -t tmpfs -o ro none wal" --wal-dir wal
interrupted_restore() {
  etcd 1; ctl 1 put key restored; restore
  QUORATE_FAILPOINT=found-log=kill:1 fails serve 1 --wal-dir wal
  check_member 1 --wal-dir wal
  serve 1 --wal-dir wal
  prints restored ctl 1 get key
}
row "an interrupted start on a restored directory" interrupted_restore
# is_refused_as_restored ERROR SETUP: like is_refused, without --convert-etcd-data.
is_refused_as_restored() {
  local before
  etcd 1; restore
  eval "$2"
  before=$(fingerprint d1/)
  refused "$1" check_member 1
  fails serve 1
  grep -F "$1" m1.log
  diff <(echo "$before") <(fingerprint d1/)
}
interrupt() { QUORATE_FAILPOINT=found-log=kill:1 fails serve 1; }
row "a restored directory with a relative link" is_refused_as_restored "relative symbolic link" "mv d1/member d1/real; ln -s real d1/member"
row "a restored directory with files of root" is_refused_as_restored "check its owner" "chown 65534 . d1 d1/member; chmod -R a+rX d1; AS_USER=65534"
row "a restored directory after an interrupted start by root" is_refused_as_restored "check its owner" "chown -R 65534 .; interrupt; AS_USER=65534"
row "an interrupted start whose restored member is gone" is_refused_as_restored "it is damaged" "interrupt; rm -r d1/restored-by-etcdutl/member"
etcd_after_an_interrupted_start() {
  is_refused "holds a restored snapshot" "etcd 1; ctl 1 put key restored; restore; interrupt; plain"
  mv d1/member unwanted
  serve 1 --convert-etcd-data
  prints restored ctl 1 get key
}
row "etcd ran after an interrupted start on a restored directory" etcd_after_an_interrupted_start
after_a_check_by_root() { plain; chown -R 65534 .; mkdir -p d1/.checking-0/member; AS_USER=65534 convert --check-config; }
row "a check after an interrupted check by root" after_a_check_by_root
while_running() { etcd 1; refused "a running etcd" convert --check-config; }
row "a check while etcd runs" while_running
verdict

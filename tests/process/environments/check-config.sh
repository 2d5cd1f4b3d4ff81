#!/usr/bin/env bash
# Compares the verdict of --check-config with the outcome of a real start, for each row.
# shellcheck source=tests/process/environments/lib.sh
. "$(dirname "$0")/lib.sh"

# one works|ERROR SETUP FLAG...: tries one member. Without `works`, both runs must fail with the same exit code.
one() {
  local before checked=0 started=0 output
  eval "$2"
  before=$(fingerprint .)
  output=$(check_member 1 "${@:3}" 2>&1) || checked=$?
  echo "$output"
  diff <(echo "$before") <(fingerprint .)
  serve 1 "${@:3}" || { fails is_running 1 && wait "${pids[1]}"; } || started=$?
  is "$started" echo "$checked"
  if [ "$1" = works ]; then [ $checked = 0 ]; else [ $checked != 0 ] && grep -qF -- "$1" <<<"$output"; fi
}
existing() { serve 1 "$@" && ctl 1 put key value && stop 1; }
nobody='chown 65534 . && AS_USER=65534'
row "defaults" one works :
row "a nested data directory" one works : --data-dir a/b/c
row "a data directory that is a file" one "Not a directory" "touch d1"
row "a data directory below a file" one "Not a directory" "touch f" --data-dir f/d
row "a dangling link as the data directory" one data-dir "ln -s absent/d d1"
row "a read-only file system" one "Read-only" "mount --mkdir -t tmpfs -o ro none d1"
row "a directory of another user" one "Permission denied" "mkdir d1; $nobody"
row "a member of another user" one "Permission denied" "existing; chown 65534 d1 d1/member; $nobody"
row "a database of another user" one "Permission denied" "existing; chown -R 65534 d1; chown root d1/member/db/LOCK; $nobody"
row "a member below a directory of root" one works "existing; chmod 755 d1; chown -R 65534 d1/member; $nobody"
row "another program's data" one PostgreSQL "mkdir d1; touch d1/PG_VERSION"
row "a killed member" one works "serve 1; ctl 1 put a b; stop 1 KILL"
row "a member with a stale member list" one works existing --initial-cluster other=http://127.0.0.1:9
row "a member without its WAL" one "log of this member is missing" "existing --wal-dir wal"
row "a WAL without its member" one "data directory is missing" "existing --wal-dir wal; rm -r d1" --wal-dir wal
row "a WAL without its member, after a failed start" one "data directory is missing" \
  "existing --wal-dir wal; rm -r d1; fails serve 1 --wal-dir wal" --wal-dir wal
restored() {
  serve 1 && ctl 1 snapshot save backup && stop 1 && rm -r d1
  quorate snapshot restore backup --name m1 --data-dir d1 --initial-cluster m1=http://127.0.0.1:1380 \
    --initial-advertise-peer-urls http://127.0.0.1:1380 "$@"
}
row "a restored WAL without its member" one "data directory is missing" "restored --wal-dir wal; rm -r d1" --wal-dir wal
interrupted='QUORATE_FAILPOINT=found-log=kill:1 fails serve 1 --wal-dir wal; rm -r d1'
row "the WAL of an interrupted first start" one works "$interrupted" --wal-dir wal
row "such a WAL of another cluster" one "belongs to" "$interrupted" --wal-dir wal --initial-cluster-token other
row "the default WAL directory through a link" one works "mkdir real; ln -s real d1" --wal-dir real/member/wal
row "the default WAL directory through its parent" one works : --wal-dir d1/../d1/member/wal
row "an empty member directory" one "is empty" "mkdir -p d1/member"
row "an interrupted conversion by root" one "check its owner" "existing; chown -R 65534 d1; mkdir -p d1/converting-to-etcd/member; $nobody"
row "a WAL directory that is a file" one wal-dir "touch wal" --wal-dir wal
row "the default WAL directory by name" one works : --wal-dir ./d1/member/wal
row "a WAL directory inside the staging directory" one "must be outside" : --wal-dir d1/member.new/log
row "another WAL directory inside the member" one "must be outside" : --wal-dir d1/member/log
row "a backup of another user in the member" one works "existing; chown -R 65534 d1; mkdir d1/member/wal.bak; $nobody"
row "a full disk" one "No space" "mount --mkdir -t tmpfs -o size=4k none d1; echo >d1/filler"
row "an interrupted check by root" one works "existing; chown -R 65534 d1; mkdir -p d1/.checking-0/member; $nobody"
row "a damaged database" one CURRENT "existing; rm d1/member/db/CURRENT"
row "a removed member" one removed "existing; touch d1/member/removed"
row "an audit log in a new directory" one works : --audit-log-path a/b/audit
row "an audit log on a device" one works : --audit-log-path /dev/null
row "an audit log that is a directory" one audit-log-path "mkdir audit" --audit-log-path audit
row "an audit log that is the data directory" one audit-log-path : --audit-log-path d1
row "an audit log inside a new member" one audit-log-path : --audit-log-path d1/member/audit
row "an audit log that is the WAL directory" one audit-log-path : --audit-log-path w --wal-dir w
row "a log that is the data directory" one log-outputs : --log-outputs stderr,d1
row "a log inside a new member" one log-outputs : --log-outputs stderr,d1/member/log --enable-log-rotation
row "a log inside the staging directory" one works : --log-outputs stderr,d1/member.new/log --enable-log-rotation
row "an audit log of another user" one "Permission denied" "touch audit; $nobody" --audit-log-path audit
row "a log in a missing directory" one log-outputs : --log-outputs stderr,absent/log
row "a rotated log in a missing directory" one works : --log-outputs stderr,absent/log --enable-log-rotation
row "an address of another host" one "Cannot assign" : --listen-metrics-urls http://192.0.2.1:2381
row "a privileged port" one "Permission denied" "$nobody" --listen-metrics-urls http://127.0.0.1:81
row "a port that two settings name" one "two settings" : --listen-metrics-urls http://127.0.0.1:1380
row "a port that a wildcard covers" one "in use" : --listen-metrics-urls http://0.0.0.0:1379
row "a wildcard beside an IPv6 address" one works : --listen-metrics-urls 'http://0.0.0.0:81,http://[::1]:81'
row "a port of another process" one "in use" "serve 2 --data-dir ../other" --listen-metrics-urls http://127.0.0.1:2379
row "a socket in the new data directory" one works : --listen-metrics-urls "unix://$work/row/d/s" --data-dir "$work/row/d"
row "a socket in a missing directory" one "No such file" : --listen-metrics-urls "unix://$work/absent/s"
row "a socket with a long path" one "cannot listen" : --listen-metrics-urls "unix://$work/row/$(printf %0110d 0)"
row "a missing discovery certificate" one absent.crt : --discovery-token t --discovery-endpoints https://127.0.0.1:9 --discovery-cacert absent.crt
https=(--{listen,advertise}-client-urls=https://127.0.0.1:1379) address=subjectAltName=IP:127.0.0.1
row "self-signed certificates" one works : "${https[@]}" --auto-tls
row "a damaged self-signed certificate" one cert.pem "mkdir -p d1/fixtures/client; touch d1/fixtures/client/{cert,key}.pem" "${https[@]}" --auto-tls
row "self-signed certificates below a directory of root" one fixtures \
  "existing; chmod 755 d1; chown -R 65534 d1/member; $nobody" "${https[@]}" --auto-tls
https+=(--cert-file a.crt --key-file a.key)
row "a server certificate for another name" one works "issue a subjectAltName=DNS:other" "${https[@]}"
row "a key of another user" one "Permission denied" "issue a $address; $nobody" "${https[@]}"
row "a key of another certificate" one "do not match" "issue a $address; cp ca.key a.key" "${https[@]}"
row "an RSA key of 1024 bits" one "use RSA with 2048" "openssl genrsa -out a.key 1024; issue a $address" "${https[@]}"
row "critical policies" one works "issue a $address certificatePolicies=critical,1.2.3.4" "${https[@]}"
row "backups with too little memory" one "at least 96 MiB" true --memory-limit 95MiB --backup-url /unused

running() { serve 1 && prints "a running member" check_member 1 && ctl 1 put still serving; }
row "a running member" running
running_warns() { serve 1 && prints "$1" check_member 1 "${@:2}"; }
row "a running member with another peer listener" running_warns "does not include" --listen-peer-urls http://127.0.0.1:1390
row "a running member's addresses" running_warns "were assumed to belong"
bare_duration() { echo 'corrupt-check-time: 60' >file && prints nanoseconds quorate --check-config --config-file file; }
row "a duration without a unit" bare_duration
unusable_for_clients() {
  eval "$2"
  refused "$1" check_member 1 "${https[@]}" "${@:3}"
  serve 1 "${https[@]}" "${@:3}"
  TIMEOUT=1s fails ctl 1 --cacert ca.crt get key
}
row "an expired server certificate" unusable_for_clients xpired "DAYS=-1 issue a $address"
row "a server certificate for clients only" unusable_for_clients "cannot connect" "issue a $address extendedKeyUsage=clientAuth"
row "cipher suites for another key" unusable_for_clients "cannot connect" "issue a $address" \
  --tls-max-version TLS1.2 --cipher-suites TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256

# peer COMMAND N FLAG...: adds the flags of member N of two with mutual TLS. In FLAG, % stands for N.
peer() {
  local flags=("${@:3}")
  "$1" "$2" --listen-peer-urls "https://127.0.0.1:${2}380" --initial-advertise-peer-urls "https://m$2.etcd:${2}380" \
    --initial-cluster m1=https://m1.etcd:1380,m2=https://m2.etcd:2380 --peer-cert-file a.crt --peer-key-file a.key \
    --peer-trusted-ca-file ca.crt "${flags[@]//%/$2}"
}
# two works|ERROR SETUP FLAG...
two() {
  eval "$2"
  if [ "$1" = works ]; then peer check_member 1 "${@:3}"; else refused "$1" peer check_member 1 "${@:3}"; fi
  peer start 1 "${@:3}" && peer start 2 "${@:3}"
  if [ "$1" = works ]; then ready 1 && ctl 1 put key value; else TIMEOUT=1500ms fails ctl 1 put key value; fi
}
names=subjectAltName=DNS:m1.etcd,DNS:m2.etcd
row "peers: both names" two works "issue a $names"
row "peers: a short wildcard" two works "issue a 'subjectAltName=DNS:*.etcd'"
row "peers: P-256 with SHA-512" two works "DIGEST=sha512 issue a $names"
row "peers: P-384 with SHA-512" two works "CURVE=P-384 DIGEST=sha512 issue a $names"
row "peers: P-521" two works "CURVE=P-521 DIGEST=sha512 issue a $names"
row "peers: P-521 with TLS 1.2" two works "CURVE=P-521 issue a $names" --tls-max-version TLS1.2
row "peers: RSA with 5120 bits" two works "openssl genrsa -out a.key 5120; issue a $names"
row "peers: an EC key without its public part, as from keytool" two works \
  "issue a $names; openssl ec -in a.key -no_public | openssl pkcs8 -topk8 -nocrypt -out k; mv k a.key"
row "peers: anyExtendedKeyUsage" two works "issue a $names extendedKeyUsage=anyExtendedKeyUsage"
row "peers: pinned certificates" two works "issue a1 subjectAltName=DNS:m1.etcd; issue a2 subjectAltName=DNS:m2.etcd; cp a1.crt t2; cp a2.crt t1" \
  --peer-cert-file a%.crt --peer-key-file a%.key --peer-trusted-ca-file t%
row "peers: self-signed" two works : --peer-{cert,key}-file= --peer-auto-tls
row "peers: another name" two "not valid for name" "issue a $address"
row "peers: another CA" two UnknownIssuer "issue b $names; CA=other issue a $names"
row "peers: expired" two xpired "DAYS=-1 issue a $names"
row "peers: for servers only" two "client authentication" "issue a $names extendedKeyUsage=serverAuth"
row "peers: a CA as the leaf" two works "issue a $names basicConstraints=CA:TRUE"
constrained_ca() { openssl req -x509 -newkey rsa:2048 -nodes -keyout ca.key -subj /CN=ca -out ca.crt -addext "nameConstraints=critical,$1"; }
row "peers: a CA with a DNS constraint" two works "constrained_ca 'permitted;DNS:etcd'; issue a $names"
row "peers: a short wildcard below a DNS constraint" two MalformedDnsIdentifier \
  "constrained_ca 'permitted;DNS:etcd'; issue a 'subjectAltName=DNS:*.etcd'"
row "peers: a CA with a URI constraint" two NameConstraintViolation "constrained_ca 'permitted;URI:etcd'; issue a $names,URI:spiffe://etcd/a"
version_1() { issue a "$names" && openssl req -new -key a.key -subj /CN=a | openssl x509 -req -CA ca.crt -CAkey ca.key -out a.crt; }
row "peers: X.509 version 1, which has no names" two "not valid for name" version_1
row "peers: a name that is not allowed" two "is allowed" "issue a $names" --peer-cert-allowed-cn b
row "peers: a client certificate for another address" two "not 127.0.0.1" "issue a $names; issue b subjectAltName=IP:192.0.2.1" \
  --peer-client-cert-file b.crt --peer-client-key-file b.key
row "peers: a listener without TLS" two "the listener is" "issue a $names" --listen-peer-urls http://127.0.0.1:%380
row "peers: no TLS settings" two "needs TLS" : --listen-peer-urls http://127.0.0.1:%380 --peer-{cert,key,trusted-ca}-file=
row "peers: a listener on another address" two "does not include" "issue a $address" --listen-peer-urls https://127.0.0.2:%380 \
  --initial-advertise-peer-urls https://127.0.0.1:%380 --initial-cluster m1=https://127.0.0.1:1380,m2=https://127.0.0.1:2380
row "peers: stale initial flags" two works "two works 'issue a $names'; stop 1; stop 2" --initial-advertise-peer-urls http://localhost:%380
row "peers: none to join" two "no other member" "issue a $names" --initial-cluster m%=https://m%.etcd:%380 --initial-cluster-state existing
verdict

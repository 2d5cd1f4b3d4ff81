#!/usr/bin/env bash
# trusted-certificates.sh SERVER CTL CLIENT_PORT PEER_PORT [OPERATOR]
#
# Checks which chains the client listener, the peer listener, CTL and the backup agent accept.
# etcd and etcdctl pass this test too.
set -uo pipefail
# shellcheck source=tests/harness/lib.sh
. "$(dirname "$0")/../harness/lib.sh"
need_member
# shellcheck source=tests/kubernetes/check.sh
. "$(dirname "$0")/../kubernetes/check.sh"
server=$1 ctl=$2 client_url=https://127.0.0.1:$3 peer_url=https://127.0.0.1:$4 operator=${5:-}
work=$(mktemp -d) pid=
stop() { [ -z "$pid" ] || { kill -KILL "$pid" && wait "$pid"; } 2>/dev/null; }
trap 'stop; rm -rf "$work"' EXIT
cd "$work" || exit 1

# issue NAME ISSUER EXTENSION...: writes NAME.key, and NAME.crt with the whole chain.
issue() {
  local name=$1 issuer=$2 flags=(-CA "$2.crt" -CAkey "$2.key")
  shift 2
  [ "$issuer" != self ] || flags=(-key "$name.key")
  printf '%s\n' "$@" >extensions
  [ $# = 0 ] || flags+=(-extfile extensions)
  # Not a pipeline: `openssl x509` opens the key of a self-signed certificate before it reads the request.
  {
    openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout "$name.key" -subj "/CN=$name" -out request &&
      openssl x509 -req -in request -days "${DAYS:-2}" "${flags[@]}" -out "$name.crt"
  } 2>log || die "cannot issue $name: $(<log)"
  [ "$issuer" = self ] || cat "$issuer.crt" >>"$name.crt"
}
trust() { issue "$@" && openssl x509 -in "$1.crt" >>trusted.crt; }
ca=basicConstraints=CA:TRUE not_ca=basicConstraints=CA:FALSE address=subjectAltName=IP:127.0.0.1
trust ca self $ca keyUsage=keyCertSign
trust version-1 self
trust pinned self $not_ca $address
trust pinned-ca self $ca $address
trust no-constraints self $address
trust no-cert-sign self $ca keyUsage=digitalSignature
trust other-purpose self $ca extendedKeyUsage=codeSigning
trust pinned-for-other-purpose self $not_ca $address extendedKeyUsage=codeSigning
trust unknown-extension self $ca 1.2.3.4=critical,ASN1:NULL
trust length-0 self $ca,pathlen:0
trust length-1 self $ca,pathlen:1
DAYS=-1 trust expired self $ca
issue untrusted self $ca
trust pinned-without-its-ca untrusted $not_ca $address
issue below-length-0 length-0 $ca
issue below-length-1 length-1 $ca
issue below-pinned pinned $ca
issue intermediate-no-cert-sign ca $ca keyUsage=digitalSignature
issue any-purpose ca $address extendedKeyUsage=anyExtendedKeyUsage
valid=(any-purpose pinned pinned-ca no-constraints pinned-without-its-ca by-{ca,version-1,length-0,below-length-1})
invalid=(pinned-for-other-purpose by-{untrusted,pinned,pinned-without-its-ca,below-pinned,no-constraints,no-cert-sign}
  by-{intermediate-no-cert-sign,other-purpose,unknown-extension,below-length-0,expired})
for name in "${valid[@]}" "${invalid[@]}"; do
  [[ $name != by-* ]] || issue "$name" "${name#by-}" $not_ca $address
done

get_as() { curl -fsSk --http1.1 -m 10 --noproxy '*' --cert "$1.crt" --key "$1.key" "$2/version"; }
# serve NAME FLAG...: starts a member that presents the certificate NAME.
serve() {
  stop
  "$MEMBER_BIN" run --server "$server" --data-dir "$1.data" --client-url "$client_url" --peer-url "$peer_url" -- --unsafe-no-fsync \
    --cert-file "$1.crt" --key-file "$1.key" --peer-cert-file by-ca.crt --peer-key-file by-ca.key "${@:2}" >log 2>&1 &
  pid=$!
  within 60 get_as by-ca "$client_url" || { cat log; exit 1; }
}
fails() { ! "$@"; }
# fails_with PATTERN COMMAND...
fails_with() {
  local output
  output=$("${@:2}" 2>&1) && return 1
  echo "$output"
  grep -qiE "$1" <<<"$output"
}
read_key() { "$ctl" --endpoints "$client_url" --cacert trusted.crt --dial-timeout "$1" --command-timeout "$1" get key; }
# The member stands in for an object store, and responds with 404 after the handshake.
read_object() {
  env -i QUORATE_STORE_CA="$(<trusted.crt)" AWS_ACCESS_KEY_ID=test AWS_SECRET_ACCESS_KEY=test \
    "$operator" agent preflight --bucket bucket --s3-endpoint "$client_url" --object folder/
}

serve by-ca --client-cert-auth --trusted-ca-file trusted.crt --peer-client-cert-auth --peer-trusted-ca-file trusted.crt
for url in "$client_url" "$peer_url"; do
  for name in "${invalid[@]}"; do check "$url rejects $name" fails get_as "$name" "$url"; done
  for name in "${valid[@]}"; do check "$url accepts $name" get_as "$name" "$url"; done
done
for name in pinned by-ca; do
  serve $name
  check "the client accepts $name" read_key 30s
  [ -z "$operator" ] || check "the agent accepts $name" fails_with '404 Not Found' read_object
done
for name in by-pinned by-below-length-0; do
  serve $name
  check "the client rejects $name" fails read_key 2s
  [ -z "$operator" ] || check "the agent rejects $name" fails_with 'invalid peer certificate' read_object
done
verdict

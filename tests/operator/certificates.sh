# certificates.sh     steps about where certificates come from, and who is kept out when they do not fit: plain text, certificates of the
#                     user's own, cert-manager's, an operator that members do not trust, a change of authority.
#
# To be sourced after disaster_recovery.sh. The steps about a change of the operator's own authority work on the cluster that clients write to.
# The others make clusters of their own; each leaves none behind.

# Plain text, with a NetworkPolicy; then certificates of the user's own.
other_certificates() {
  local CLUSTER=plain KEYS
  own 'replicas=1,tls.mode=Disabled,networkPolicy.enabled=true' && k get networkpolicy plain && plain_put && drop || return 1
  CLUSTER=mine KEYS=$work/keys-mine
  own_authority && own 'replicas=3,tls.mode=Secret,tls.secretRefs.server.name=mine-own,tls.secretRefs.peer.name=mine-own,tls.secretRefs.client.name=mine-own' && settled_plainly 3 && fill 1 10 && is 10 keys_held && drop && k delete secret mine-own
}
settled_plainly() { within 30 settled "$1"; }
plain_put() { lab node 1 exec "$BIN/quoratectl" --endpoints "http://plain-0.plain-peer.demo.svc.cluster.local:2379" put a b; }
# sign NAME SUBJECTS [AUTHORITY]: a certificate by the authority of that name in KEYS (default ca).
sign() {
  openssl req -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -keyout "$KEYS/$1.key" -out "$KEYS/$1.csr" -subj /CN=mine 2>/dev/null &&
    openssl x509 -req -in "$KEYS/$1.csr" -CA "$KEYS/${3:-ca}.crt" -CAkey "$KEYS/${3:-ca}.key" -CAcreateserial -days 2 -out "$KEYS/$1.crt" -extfile <(printf 'subjectAltName=%s\nextendedKeyUsage=serverAuth,clientAuth\n' "$2") 2>/dev/null
}
# authority FILE [DAYS]
# authority FILE [DAYS]: one that signs.
authority() { openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -keyout "$1.key" -out "$1.crt" -days "${2:-3}" -subj /CN=mine -addext keyUsage=critical,keyCertSign 2>/dev/null; }
# secret_of NAME CERTIFICATE: a Secret with that one of KEYS, or what it holds from now on.
secret_of() { k create secret generic "$1" --type=kubernetes.io/tls --from-file=tls.crt="$KEYS/$2.crt" --from-file=tls.key="$KEYS/$2.key" --from-file=ca.crt="$KEYS/ca.crt" --dry-run=client -o yaml | k apply -f -; }
own_authority() {
  mkdir -p "$KEYS" && authority "$KEYS/ca" && sign tls 'DNS:*.mine-peer.demo.svc,DNS:*.mine-peer.demo.svc.cluster.local,DNS:mine-client.demo.svc,DNS:localhost,IP:127.0.0.1' && secret_of mine-own tls
}

# The operator shows a certificate that members do not trust. They serve on, and nobody is told that the quorum is lost; a recovery is
# refused, also one that names its member. With a certificate that is trusted all is as before.
operator_locked_out() {
  local CLUSTER=mine KEYS=$work/keys-mine before
  own_authority && secret_of mine-operator tls && own 'replicas=3,tls.mode=Secret,tls.secretRefs.server.name=mine-own,tls.secretRefs.peer.name=mine-own,tls.secretRefs.client.name=mine-operator' &&
    fill 1 10 && before=$(pods -o 'jsonpath={.items[*].metadata.uid}') && authority "$KEYS/other" && sign stranger DNS:localhost other && secret_of mine-operator stranger || return 1
  within 120 is OperatorLockedOut reason QuorumHealthy && is True condition Available && is AuthorityUnknown reason CertificatesReady && fill 11 20 && is 20 keys_held || { shown quoratecluster mine; return 1; }
  sed "s/CONFIRM/$(id_of)/" <<<'{"apiVersion": "quorate.io/v1alpha1", "kind": "QuorateTask", "metadata": {"name": "panic"}, "spec": {"clusterRef": {"name": "mine"}, "type": "RecoverQuorum", "confirm": "CONFIRM", "recoverQuorum": {"slot": 1}}}' | k apply -f - &&
    within 150 is Failed phase_of quoratetask panic && within 60 is OperatorLockedOut stalled_for || { shown quoratetask panic; return 1; }
  secret_of mine-operator tls && within 120 settled 3 && is "$before" pods -o 'jsonpath={.items[*].metadata.uid}' && is 20 keys_held && k delete quoratetask panic && drop && k delete secret mine-own mine-operator
}

# A rotation has waited for longer than a month, and the members restart with a renewed certificate. The kube-apiserver that loaded
# the old CA connects again without a restart. After its restart, the user completes the rotation.
ca_rotated_under_the_api_server() {
  local guest
  guest=$(guest_process) && k annotate quoratecluster "$CLUSTER" quorate.io/rotate-authority=first && within 60 is Announcing rotation &&
    within 30 told_of Announcing && kq status "$CLUSTER" | grep -F 'restart the clients' && served_serial > "$work/serial" &&
    k annotate secret "$CLUSTER-ca" --overwrite "quorate.io/rotation-since=$(date -d '31 days ago' +%s)" &&
    change '{"tls":{"extraSANs":["rotated.example.com"]}}' && within 90 settled 3 && members_restarted && another_serial && is Announcing rotation &&
    guest_reconnected && is "$guest" guest_process || { shown quoratecluster "$CLUSTER"; return 1; }
  take_keys && k rollout restart deployment/guest && k rollout status deployment/guest --timeout=180s &&
    k annotate quoratecluster "$CLUSTER" --overwrite quorate.io/rotate-authority=now-1 && within 60 is Retiring rotation &&
    members_restarted && served_by_the_new && guest_reconnected && take_keys && writes_go_on || { shown quoratecluster "$CLUSTER"; return 1; }
}
guest_process() { k get pods -l app=guest -o 'jsonpath={.items[*].status.containerStatuses[*].containerID}'; }
guest_reconnected() { within 120 guest_connects_to_each_member && within 60 guest_serves; }
members_restarted() { pod_uids | tr ' ' '\n' > "$work/uids" && kq restart "$CLUSTER" && within 300 all_new && within 120 settled 3; }
rotation() { resource '.status.tls.rotation'; }
served_by_the_new() {
  local slot
  k get secret "$CLUSTER-ca" -o 'jsonpath={.data.ca\.crt}' | base64 -d > "$work/new-authority" || return 1
  for slot in 0 1 2; do
    lab node 1 exec bash -c 'openssl s_client -connect "$1:2379" -CAfile "$2" -verify_return_error -cert "$3/tls.crt" -key "$3/tls.key" </dev/null 2>&1 | grep -q "Verify return code: 0"' \
      served "$CLUSTER-$slot.$CLUSTER-peer.demo.svc.cluster.local" "$work/new-authority" "$KEYS" || return 1
  done
}

# --- cert-manager: CERT_MANAGER is its controller, and CERT_MANAGER_CRDS the directory of its CRDs
# It runs beside the control plane, as one more program, with an issuer whose authority is the test's.
cert_manager_up() {
  mkdir -p "$work/issuer" && lab exec kubectl apply --server-side -f "$CERT_MANAGER_CRDS" && within 30 lab exec kubectl get issuers.cert-manager.io -A || return 1
  lab exec bash -c 'echo $$ > "$1"; shift; exec "$@"' cert-manager "$work/cert-manager.pid" "$CERT_MANAGER" --leader-elect=false --kubeconfig "$(lab exec bash -c 'echo $KUBECONFIG')" >"$work/cert-manager.log" 2>&1 &
  authority "$work/issuer/ca" 365 && issuer_signs && k apply -f - <<<'{"apiVersion": "cert-manager.io/v1", "kind": "Issuer", "metadata": {"name": "own"}, "spec": {"ca": {"secretName": "issuer"}}}'
}
issuer_signs() { k create secret tls issuer --cert="$work/issuer/ca.crt" --key="$work/issuer/ca.key" --dry-run=client -o yaml | k apply -f -; }
# cert_manager_down RESULT: shows what it did, if the step failed.
cert_manager_down() {
  [ "$1" = 0 ] || { tail -n 20 "$work/cert-manager.log"; k get certificates,certificaterequests,issuers; shown quoratecluster issued; }
  kill "$(cat "$work/cert-manager.pid")" 2>/dev/null
  return "$1"
}
# The operator asks for the certificates, the members serve with them, and another name renews them without a restart.
issued_by_cert_manager() {
  local CLUSTER=issued KEYS before
  cert_manager_up && own 'replicas=3,tls.mode=CertManager,tls.issuerRef.name=own' && take_keys && fill 1 10 && is 10 keys_held && before=$(pods -o 'jsonpath={.items[*].metadata.uid}') && is Issued reason CertificatesReady &&
    served_serial > "$work/serial" && change '{"tls":{"extraSANs":["kv.example.com"]}}' && within 180 another_serial && is 10 keys_held && issuer_renewed && is "$before" pods -o 'jsonpath={.items[*].metadata.uid}' && drop &&
    within 30 is '' secrets_of
  cert_manager_down $?
}
# The issuer gets another authority, and signs one certificate with it. Everybody trusts both, and the members go on with the old one,
# until who cannot wait deletes the Secret that they read. Clients that have read it since are served all the time.
issuer_renewed() {
  authority "$work/issuer/ca" 365 && issuer_signs && served_serial > "$work/serial" &&
    change '{"tls":{"extraSANs":["other.example.com"]}}' && within 180 is Announcing rotation && is 10 keys_held && take_keys && [ "$(grep -c BEGIN "$KEYS/ca.crt")" = 2 ] && is 10 keys_held && ! another_serial &&
    within 30 settled 3 && k delete secret issued-server-tls && within 240 another_serial && is 10 keys_held && within 30 settled 3 && is Steady rotation
}
secrets_of() { k get secrets -l "app.kubernetes.io/instance=$CLUSTER" -o name; }
reason() { resource ".status.conditions[]? | select(.type == \"$1\") | .reason"; }
served_serial() {
  lab node 1 exec bash -c 'openssl s_client -connect "$1:2379" -CAfile "$2/ca.crt" -cert "$2/tls.crt" -key "$2/tls.key" </dev/null 2>/dev/null | openssl x509 -noout -serial' \
    serial "$CLUSTER-0.$CLUSTER-peer.demo.svc.cluster.local" "$KEYS"
}
another_serial() { local now; now=$(served_serial) && [ -n "$now" ] && [ "$now" != "$(cat "$work/serial")" ]; }

# shellcheck shell=bash disable=SC2154,SC2034 # run.sh sets the variables, and ask.sh reads CLUSTER and KEYS.
# isolation.sh     steps that check which certificates a cluster accepts. Source it after users.sh.

# resource_of KIND NAME SPEC: applies an object whose spec is YAML in one line.
resource_of() { printf 'apiVersion: quorate.io/v1alpha1\nkind: %s\nmetadata: {name: %s}\nspec: %s\n' "$@" | k apply -f -; }
# accepts PORT SECRET: succeeds if member 0 responds to a client with the certificate in SECRET.
accepts() {
  local KEYS=$work/keys-probe
  mkdir -p "$KEYS" && take_keys_of "$2" && presents "$1" "$KEYS"
}
# presents PORT FOLDER
presents() {
  lab node 1 exec curl -sSf --max-time 5 --cacert "$2/ca.crt" --cert "$2/tls.crt" --key "$2/tls.key" \
    "https://$CLUSTER-0.$CLUSTER-peer.demo.svc.cluster.local:$1/version"
}
rejects() { if accepts "$@"; then echo "port $1 accepts $2"; return 1; fi; }

peers_accept_only_peers() {
  local CLUSTER=gate KEYS
  own replicas=1,auth.enabled=true && resource_of QuorateUser reader '{clusterRef: {name: gate}}' && k wait --for=condition=Ready quorateuser/reader --timeout=60s &&
    within 20 accepts 2380 gate-peer-tls && accepts 2379 gate-user-reader &&
    rejects 2380 gate-user-reader && rejects 2380 gate-client-tls && rejects 2380 gate-operator-tls &&
    k delete quorateuser/reader --timeout=60s && drop
}

# issue NAME SUBJECT SANS: writes a Secret with a certificate of the shared CA.
issue() {
  local KEYS=$work/shared-issuer
  openssl req -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -keyout "$KEYS/$1.key" -subj "/CN=$2" 2>/dev/null |
    openssl x509 -req -CA "$KEYS/ca.crt" -CAkey "$KEYS/ca.key" -days 90 -out "$KEYS/$1.crt" 2>/dev/null \
      -extfile <(echo extendedKeyUsage=serverAuth,clientAuth; [ -z "$3" ] || echo "subjectAltName=$3") &&
    k create secret generic "$1" --from-file=tls.crt="$KEYS/$1.crt" --from-file=tls.key="$KEYS/$1.key" --from-file=ca.crt="$KEYS/ca.crt" \
      --dry-run=client -o json | jq --argjson labels "${4:-null}" '.metadata.labels = $labels' | k apply -f -
}
# Signs the cluster's Certificates as a CA issuer does, so that the step needs no cert-manager.
issue_certificates() {
  local name subject labels names
  [ "$(k get certificates -l "app.kubernetes.io/instance=$CLUSTER" -o name | wc -l)" = 4 ] || return 1
  while IFS=$'\t' read -r name subject labels names <&3; do
    issue "$name" "$subject" "$names" "$labels" || return 1
  done 3< <(k get certificates -l "app.kubernetes.io/instance=$CLUSTER" -o json | jq -r '.items[].spec |
    [.secretName, .commonName, (.secretTemplate.labels | tojson), ([("DNS:" + .dnsNames[]?), ("IP:" + .ipAddresses[]?)] | join(","))] | @tsv')
}
# Two clusters share a ClusterIssuer, and the second also asks for the first one's host names.
shared_issuer_keeps_clusters_apart() {
  local CLUSTER port secret tls='mode: CertManager, issuerRef: {name: shared, kind: ClusterIssuer}'
  mkdir -p "$work/shared-issuer" && authority "$work/shared-issuer/ca" 365 &&
    lab exec kubectl apply -f "$here/objects/certificate-crd.yaml" && established certificates.cert-manager.io || return 1
  resource_of QuorateCluster victim "{replicas: 1, storage: {whenDeleted: Delete}, tls: {$tls}}" &&
    resource_of QuorateCluster tenant "{replicas: 0, tls: {$tls, extraSANs: ['*.victim-peer.demo.svc']}}" || return 1
  for CLUSTER in tenant victim; do within 90 issue_certificates || return 1; done
  k wait --for=condition=Ready quoratecluster/victim --timeout=180s && issue application app '' &&
    within 20 accepts 2379 victim-client-tls && accepts 2379 application && rejects 2380 application || return 1
  for port in 2379 2380; do
    for secret in operator client server peer; do rejects "$port" "tenant-$secret-tls-issued" || return 1; done
  done
  k delete quoratecluster victim tenant && k delete secret application && lab exec kubectl delete -f "$here/objects/certificate-crd.yaml"
}

# The kubelet updates a mounted Secret at once when its pod changes.
is_revoked() { k annotate pod "$CLUSTER-0" --overwrite "example.com/sync=$(milliseconds)" && ! presents 2379 "$1"; }
user_names() { take_keys_of "$CLUSTER-operator-tls" && ctl 0 user list | sort | paste -sd ' '; }
# Covers the rotation of a Secret, the deletion of a user and a role, and a restore from before that.
revoked_credentials_stay_revoked() {
  local CLUSTER=locks KEYS first=$work/keys-first second=$work/keys-second
  local role='{clusterRef: {name: locks}, permissions: [{prefix: /own/, access: ReadWrite}]}'
  mkdir -p "$first" "$second" && store_here && own replicas=1 && take_keys && fill 1 3 && change '{"auth":{"enabled":true}}' &&
    within 30 is AuthNeedsClientUser reason Stalled && is 3 keys_held || return 1
  resource_of QuorateRole own "$role" && resource_of QuorateUser default '{clusterRef: {name: locks}, name: client, roles: [own]}' &&
    resource_of QuorateUser app '{clusterRef: {name: locks}, name: the_app, roles: [own]}' &&
    k wait --for=condition=Ready quorateuser/default quorateuser/app --timeout=60s && within 30 settled 1 && is 3 keys_held &&
    within 30 refused 'permission denied' ctl 0 put /other a || return 1
  resource_of QuorateUser twin '{clusterRef: {name: locks}, name: the_app}' && within 30 is NameConflict reason_of_user twin &&
    k delete quorateuser/twin --timeout=60s && is 'client root the_app' user_names || return 1
  k delete quoraterole/own --timeout=60s && within 30 is NoRole reason_of_user app && resource_of QuorateRole own "$role" &&
    within 15 is AsWished reason_of_user app || return 1
  KEYS=$first take_keys_of locks-user-app && presents 2379 "$first" && k delete secret locks-user-app && within 90 is_revoked "$first" &&
    KEYS=$second take_keys_of locks-user-app && presents 2379 "$second" || return 1
  backed_up with-app && k delete quorateuser/app --timeout=60s && restore_of with-app back && within 240 is Succeeded phase_of quoraterestore back &&
    within 30 is 'client root' user_names && ! presents 2379 "$second" || return 1
  drop && k delete quorateuser/default quoraterole/own quoraterestore/back quoratebackup/{with-app,back-safety} --timeout=60s
}

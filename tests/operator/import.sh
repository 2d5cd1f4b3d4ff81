# import.sh     steps about a running etcd that a new cluster takes over: while somebody writes to it, and when it is out of reach.
#
# To be sourced after certificates.sh. The etcd is a real one, with certificates and users; it and the new cluster are the step's own.

image_of_etcd() {
  mkdir -p "$work/etcd" && cp "$("$here/../conformance/etcd.sh")/etcd" "$work/etcd/etcd" && "$here/../kubernetes/image.sh" localhost/etcd:e2e "$work/etcd" "$work/etcd.tar" /etcd &&
    lab node 1 exec ctr -n k8s.io images import "$work/etcd.tar" && rm -rf "$work/etcd" "$work/etcd.tar"
}
OLD=$work/keys-old
# shellcheck disable=SC2046
old_ctl() { local KEYS=$OLD; lab node 1 exec "$BIN/quoratectl" --endpoints https://old-etcd.demo.svc.cluster.local:2379 $(keys) "$@"; }
old_etcd_up() {
  local KEYS=$OLD
  mkdir -p "$KEYS" && authority "$KEYS/ca" && sign tls 'DNS:old-etcd.demo.svc,DNS:old-etcd.demo.svc.cluster.local' && secret_of old-server tls && k apply -f "$here/objects/old-etcd.yaml" &&
    k wait --for=condition=Ready pod/old-etcd --timeout=60s && within 20 old_ctl put /own/0 value-0 && old_ctl user add root:secret &&
    certificate_of_root mine && certificate_of_root client && old_ctl auth enable
}
# A user by the name in a certificate: that of the etcd's clients, and that which the operator gives to clients of the new cluster.
certificate_of_root() { old_ctl user add "$1" --no-password && old_ctl user grant-role "$1" root; }
# One key after the other, to whichever store takes it; each acknowledgement is noted with its time. Ends when import-stop is there.
import_load() {
  lab node 1 exec bash -c '
    work=$1 ctl=$2 i=0
    to() { echo --endpoints "https://$1.demo.svc.cluster.local:2379" --cacert "$2/ca.crt" --cert "$2/tls.crt" --key "$2/tls.key"; }
    stores=("$(to old-etcd "$work/keys-old")" "$(to taker-client "$work/keys-taker")") at=0
    while [ ! -e "$work/import-stop" ]; do
      i=$((i + 1))
      until "$ctl" ${stores[at]} --dial-timeout 2s --command-timeout 2s put "/own/$i" "value-$i" >/dev/null 2>>"$work/import-refused"; do
        [ ! -e "$work/import-stop" ] || exit 0
        at=$((1 - at))
      done
      echo "$(date +%s%3N) $i $at" >>"$work/import-written"
    done' load "$work" "$BIN/quoratectl"
}
written() { [ "$(wc -l <"$work/import-written")" -gt "$1" ]; }
clients_led_to() { k get endpointslices -l kubernetes.io/service-name=taker-client -o json | jq '[.items[].endpoints[]? | select(.conditions.ready)] | length'; }
import_pod_killed() {
  local before
  before=$(import_pod) && k delete pod -l app.kubernetes.io/component=import --grace-period=0 --force && within 60 another_import_pod "$before" && within 60 caught_up
}
import_pod() { k get pods -l app.kubernetes.io/component=import -o json | jq -er '[.items[] | select(.metadata.deletionTimestamp == null and any(.status.conditions[]?; .type == "Ready" and .status == "True"))][0].metadata.uid'; }
another_import_pod() { local now; now=$(import_pod) && [ "$now" != "$1" ]; }
# Told after the moment at which this is first asked.
caught_up() { resource '.status.import | select(.error == null and .phase == "Following" and .behind < 100) | .reportedAt' | grep .; }
# Every key that was acknowledged by either store is there with its value.
all_taken_over() {
  local last missing
  last=$(awk 'END { print $2 }' "$work/import-written") && ctl 0 get /own/ --prefix --print-value-only | grep . | sort >"$work/import-held" &&
    missing=$(seq 0 "$last" | sed 's/^/value-/' | sort | comm -23 - "$work/import-held") && [ -z "$missing" ] || { echo "missing: $missing"; return 1; }
}
longest_pause() { awk 'NR > 1 && $1 - last > most { most = $1 - last } { last = $1 } END { print most + 0 }' "$work/import-written"; }

# Without its Secret the import says what is missing, and goes on once it is there. The agent is killed in between. Until the task asks for
# it clients are led nowhere; then the new cluster has every write, and goes on without the etcd and its Secrets.
imported() { taken_over; local result=$?; touch "$work/import-stop"; return $result; }
taken_over() {
  local CLUSTER=taker KEYS=$work/keys-taker pause
  mkdir -p "$KEYS" && rm -f "$work"/import-* && old_etcd_up || return 1
  import_load &
  within 20 written 20 && k apply -f "$here/objects/imported.yaml" && within 60 is ImportFailed stalled_for && resource '.status.import.error' | grep 'secret old-client is not there' || { shown quoratecluster taker; return 1; }
  (KEYS=$OLD secret_of old-client tls) && k create secret generic old-root --from-literal=username=root --from-literal=password=secret && within 180 caught_up && take_keys &&
    is 0 clients_led_to && is False condition Available && within 30 is True condition Ready && import_pod_killed || { shown quoratecluster taker; return 1; }
  k apply -f - <<<'{"apiVersion": "quorate.io/v1alpha1", "kind": "QuorateTask", "metadata": {"name": "take-over"}, "spec": {"clusterRef": {"name": "taker"}, "type": "Cutover"}}' &&
    within 120 is Succeeded phase_of quoratetask take-over && within 60 settled 3 && is 3 clients_led_to || { shown quoratetask take-over; k logs -l app.kubernetes.io/component=import --tail=20; return 1; }
  within 20 written $(($(wc -l <"$work/import-written") + 20)) && touch "$work/import-stop" && wait $! && pause=$(longest_pause) && echo "longest pause $pause ms; $(resource '.status.import | tojson')" | tee "$work/import-pause" &&
    [ "$pause" -lt 10000 ] && [ "$(awk 'END { print $3 }' "$work/import-written")" = 1 ] && all_taken_over || return 1
  k delete pod old-etcd --now && k delete service old-etcd && k delete secret old-server old-client old-root && within 90 gone deployment taker-import && k delete pod taker-1 && within 120 settled 3 &&
    ctl 1 put /own/after all && k delete quoratetask take-over && k delete quoratecluster taker --timeout=60s && within 90 no_pods
}

copied_all() { resource '.status.import | select(.phase == "Following" and .behind == 0) | .revision' | grep -x "$1"; }
# The etcd is out of reach: the cluster that followed it goes on with what was copied, lets clients in, and closes the etcd once it answers.
failed_over() {
  local CLUSTER=taker KEYS=$work/keys-taker revision id
  mkdir -p "$KEYS" && old_etcd_up && (KEYS=$OLD secret_of old-client tls) && k create secret generic old-root --from-literal=username=root --from-literal=password=secret &&
    k apply -f "$here/objects/imported.yaml" && within 180 caught_up && take_keys && old_ctl put /own/1 value-1 && revision=$(old_ctl get /own/1 -w json | jq .header.revision) &&
    within 60 copied_all "$revision" || { shown quoratecluster taker; return 1; }
  k delete service old-etcd && id=$(resource .status.clusterID) &&
    k apply -f - <<<'{"apiVersion": "quorate.io/v1alpha1", "kind": "QuorateTask", "metadata": {"name": "fail-over"}, "spec": {"clusterRef": {"name": "taker"}, "type": "Failover", "confirm": "'"$id"'"}}' &&
    within 180 is Succeeded phase_of quoratetask fail-over && within 60 is True condition Ready && within 20 is 3 clients_led_to && is true resource .status.import.sourceOpen &&
    ctl 0 get /own/1 --print-value-only | grep -x value-1 && ctl 1 put /own/2 here || { shown quoratetask fail-over; k logs -l app.kubernetes.io/component=import --tail=20; return 1; }
  k apply -f "$here/objects/old-etcd.yaml" && within 120 is false resource .status.import.sourceOpen && { ! old_ctl put /own/3 there; } && within 90 gone deployment taker-import &&
    k delete pod old-etcd --now && k delete service old-etcd && k delete secret old-server old-client old-root && k delete quoratetask fail-over && k delete quoratecluster taker --timeout=60s && within 90 no_pods
}

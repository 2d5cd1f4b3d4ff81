# shellcheck shell=bash disable=SC2154,SC2034
# The checks of `subchart.sh upgrade`: an open release of the older chart upgrades, and gains peer TLS, under load.

older_release_serves() {
  local older=$work/older
  "$repo/scripts/dist.sh" "${OLDER:?must name the directory of an older release}/bin" "$work/dist" &&
    "$repo/scripts/pack-image.py" localhost/quorate/quorate:older "$work/dist" "$work/older.tar" &&
    lab node 1 exec ctr -n k8s.io images import "$work/older.tar" &&
    cp -r "$here/parent" "$older" && mkdir "$older/charts" && cp -r "$OLDER/charts/quorate" "$older/charts" &&
    helm install "$RELEASE" "$older" --set etcd.image.tag=older && rolled_out 3 && eventually ctl 0 endpoint health
}
# Helm does not adopt the objects that the rejected `kubectl apply` has created.
upgrade_needs_its_step() {
  local before
  before=$(generation)
  refused allowUnauthenticated=true deploy && refused allowUnauthenticated=true deploy --reuse-values &&
    refused 'cannot-change" is invalid' apply && is "$before" generation &&
    k delete role,rolebinding "$NAME-prepare"
}
peer_urls_change() {
  local i
  for i in 0 1 2; do
    eventually ctl 0 member update "$(member_id 0 "$i")" "--peer-urls=https://$NAME-$i.$NAME-headless.demo.svc:2380" || return
  done
}
# upgrade_step NAME HELM_ARGUMENT...
upgrade_step() {
  step "$1" rolling_upgrade_keeps_serving "${@:2}"
  sed 's/^/                  /' "$work/rollout"
}

upgrade_from_older() {
  SCHEME=http VALUES=()
  step "the older chart serves with its default values" older_release_serves
  start_load
  step "the clients write" eventually has_more_writes 20
  step "an upgrade without allowUnauthenticated changes no member" upgrade_needs_its_step
  upgrade_step "the upgrade loses no write" --reuse-values --set etcd.allowUnauthenticated=true,etcd.image.tag=e2e
  step "the claim is protected from pruning" claim_is_protected
  VALUES=(--set etcd.allowUnauthenticated=true)
  upgrade_step "the members accept peers with TLS" --set etcd.tls.peer.migration=Permissive
  step "their peer URLs change" peer_urls_change
  upgrade_step "the members require peer TLS" --set etcd.tls.peer.migration=Strict
  step "the peer port is closed" peer_port_is_closed 1
  step "the clients end" stop_load
  step "every acknowledged write is there" history_is_intact --ended
  step "three new volumes yield no empty store" all_volumes_are_lost
}

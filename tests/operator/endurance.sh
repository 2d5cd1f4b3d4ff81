# shellcheck shell=bash
# endurance.sh     installs a hosted control plane with backups, and runs tests/kubernetes/programs/endurance on it.
#
# Sourced by run.sh. README.md describes the test and its variables.
# The load saturates the cores, which the pods of a node share in proportion to their CPU requests.
# A pod whose request is much smaller than the others starves and can lose its Lease.
: "${here:?}" "${work:?}"

endurance_programs() {
  (cd "$here/../alerts" && GOFLAGS=-mod=readonly GOWORK=off go build -buildvcs=false -o "$work/active-alerts" ./active) &&
    ln -s "$("$here/../kubernetes/build.sh" --endurance)" "$work/endurance"
}

# preload_shifted_clock DIST     lets the test shift the clock of each container of this root file system.
preload_shifted_clock() {
  cc -std=gnu2x -O1 -Wall -shared -fPIC -o "$1/shifted_clock.so" "$here/shifted_clock.c" && chmod 644 "$1/shifted_clock.so" &&
    install -m 644 /dev/stdin "$1/etc/ld.so.preload" <<</shifted_clock.so
}

endurance_cluster() {
  local charts=${OLDER:-$here/../..}/charts tag=e2e cpu=100m
  # With large volumes, a member shares its node with three busy backup agents for minutes.
  [ "${VOLUME_GIB:-1}" = 1 ] || cpu=250m
  if [ -n "${OLDER:-}" ]; then tag=older; image_of_older || return 1; fi
  k apply -f "$here/objects/s3.yaml" &&
    install_operator "$charts" "$tag" &&
    helm install kv "$charts/quorate-cluster" -n demo \
      --set "config.quotaBackendBytes=$((${VOLUME_GIB:-1} << 29))" \
      --set "storage.size=${VOLUME_GIB:-1}Gi,storage.storageClassName=limited,resources.limits.memory=512Mi,resources.requests.cpu=$cpu" &&
    k wait --for=condition=Ready quoratecluster/kv pod/s3 --timeout=180s
}

endurance_control_plane() {
  mkdir -p "$work/guest" && cat >"$work/guest/encryption.yaml" <<YAML || return 1
apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources: [{resources: [configmaps], providers: [{aesgcm: {keys: [{name: first, secret: "$(openssl rand -base64 32)"}]}}]}]
YAML
  # Two API servers that each cache 4 GiB of objects must fit in 24 GiB.
  local settings='resources: {requests: {cpu: 250m}}\n          env: [{name: GOMEMLIMIT, value: 9GiB}]'
  # A list must end before its revision is compacted. Under this load, a list of 4 GiB takes minutes.
  local interval=5m
  [ "${VOLUME_GIB:-1}" != 1 ] || interval=15s
  # A stopping API server serves until kube-proxy has removed it, and then ends its watches.
  GUEST_SETTINGS=$settings guest_up --encryption-provider-config=/keys/encryption.yaml "--etcd-compaction-interval=$interval" \
    --shutdown-delay-duration=3s --shutdown-watch-termination-grace-period=2s &&
    k apply -f "$here/objects/endurance.yaml" && within 90 g get lease kube-scheduler -n kube-system
}

endurance_backups() {
  sed '/^  s3:/a\  pods: {resources: {requests: {cpu: 150m, memory: 128Mi}}}' "$here/objects/flowing.yaml" | k apply -f - &&
    k patch quoratebackupschedule flowing --type=merge -p '{"spec":{"schedule":"*/'"${VOLUME_GIB:-1}"' * * * *","verify":{"schedule":null}}}'
}

# Prints the commands that upgrade both charts and the members.
endurance_upgrade() {
  local charts=$here/../../charts
  printf '%q ' helm upgrade quorate-operator "$charts/quorate-operator" -n quorate-system --wait --timeout 120s --reset-then-reuse-values --set image.tag=e2e
  printf '&& '
  printf '%q ' helm upgrade kv "$charts/quorate-cluster" -n demo --reset-then-reuse-values --set image.tag=e2e
}

endurance() {
  local release=${OLDER:-$here/../..} upgrade=
  if [ "${UPGRADE:-0}" = 1 ]; then
    : "${OLDER:?must name the release to upgrade from}"
    release=$here/../.. upgrade=$(endurance_upgrade)
  fi
  check "the test programs are built" endurance_programs
  check "helm installs the operator, and three members on size-limited volumes" endurance_cluster
  check "a kube-apiserver with encryption at rest, and a kube-scheduler" endurance_control_plane
  check "scheduled, incremental and verified backups" endurance_backups
  [ "${failed:?}" = 0 ] || return
  lab exec "$work/endurance" -minutes "${MINUTES:-5}" -seed "${SEED:-1}" -events "${EVENTS:-}" -samples "${LOGS:-$BIN/..}/endurance.csv" \
    -evaluator "$work/active-alerts" -rules "$release/charts/quorate-operator/files/alerts.yaml" -upgrade "$upgrade" 2>"$work/endurance.log"
  check "the run found no fault" test $? = 0
  check "the operator was refused nothing and did not panic" operator_log_is_clean
}

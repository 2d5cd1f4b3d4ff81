#!/usr/bin/env bash
# Checks the programs against what surrounds them on a host: address families, proxies, logrotate and scrapers.
# shellcheck source=tests/process/environments/lib.sh
. "$(dirname "$0")/lib.sh"

put_at() { quoratectl --endpoints "$1" put key value; }
wildcards() {
  serve 1 --listen-client-urls http://0.0.0.0:1379 --listen-peer-urls http://0.0.0.0:1380 --listen-metrics-urls http://0.0.0.0:1381 --audit-log-path audit
  quorate gateway start --endpoints 127.0.0.1:1379 --listen-addr 0.0.0.0:2379 2>gateway.log &
  quorate grpc-proxy start --endpoints 127.0.0.1:1379 --listen-addr 0.0.0.0:3379 2>proxy.log &
  for url in {127.0.0.1,'[::1]'}:{1379,1380,1381,2379,3379}; do within 30 curl -sg "$url/version"; done
  ctl 1 put key value
  within 30 grep -F '"127.0.0.1:' audit
}
row "0.0.0.0 accepts both families" wildcards

# pair HOST: starts two members that reach each other as HOST.
pair() {
  for n in 1 2; do start $n --initial-advertise-peer-urls "http://$1:${n}380" --initial-cluster "m1=http://$1:1380,m2=http://$1:2380"; done
  ready 1 && ctl 1 put key value
}
# through_each_program HOST
through_each_program() {
  pair "$1"
  put_at "$1:1379"
  quorate grpc-proxy start --endpoints "$1:1379" --listen-addr 127.0.0.1:3379 2>proxy.log &
  within 30 ctl 3 put key value
}
dead_addresses() {
  printf '%s many.test\n' ::1 127.0.0.1 >>"$work/hosts"
  nft 'add table ip6 t; add chain ip6 t c { type filter hook input priority 0; policy drop; }'
  through_each_program many.test
  quorate gateway start --endpoints many.test:1379 --listen-addr 127.0.0.1:4379 2>gateway.log &
  within 30 ctl 4 put key value
  nft delete table ip6 t
}
row "a name whose first address drops packets" dead_addresses

start_proxy() {
  python3 "$repository/tests/process/environments/connect_proxy.py" >requests 2>/dev/null &
  within 30 grep ready requests
}
behind_a_proxy() {
  start_proxy
  export http_proxy=127.0.0.1:3128 HTTPS_PROXY=http://user:p%40ss@127.0.0.1:3128
  through_each_program hidden.test
  grep "Basic $(printf user:p@ss | base64)" requests
  NO_PROXY=.etcd put_at m1.etcd:1379
  fails grep -E 'CONNECT (127|m1)' requests
  put_at m1.etcd:1379
  grep 'CONNECT m1.etcd:1379' requests
}
refused_directly() { start_proxy; echo '127.0.0.2 refusing.test' >>"$work/hosts"; HTTP_PROXY=127.0.0.1:3128 pair refusing.test; }
row "members whose direct connections are refused" refused_directly
refused_later() {
  start_proxy
  echo '127.0.0.3 firewalled.test' >>"$work/hosts"
  nft 'add table ip t; add chain ip t c { type nat hook output priority -100; }; add rule ip t c ip daddr 127.0.0.3 dnat to 127.0.0.1'
  HTTP_PROXY=127.0.0.1:3128 pair firewalled.test
  nft 'add chain ip t f { type filter hook output priority -150; }; add rule ip t f ip daddr 127.0.0.3 meta l4proto tcp reject with tcp reset'
  TIMEOUT=2s within 30 ctl 1 put key value
  grep 'CONNECT firewalled.test' requests
  nft delete table ip t
}
row "members whose direct connections are refused later" refused_later
row "members, clients and grpc-proxy behind a proxy" behind_a_proxy
broken_proxy() { HTTP_PROXY=127.0.0.1:9 HTTPS_PROXY=127.0.0.1:9 through_each_program m1.etcd; }
row "a proxy that does not reach the members" broken_proxy

# plugin HOST [FIELD]: the member stands in for an API server, and responds with 404.
plugin() {
  echo "# YAML
    {apiVersion: v1, kind: Config, current-context: c, users: [{name: c, user: {}}], contexts: [{name: c, context: {cluster: c, user: c}}],
    clusters: [{name: c, cluster: {server: 'https://$1:1379', insecure-skip-tls-verify: true, ${2:-}}}]}" >config
  KUBECONFIG=config refused 404 kubectl-quorate status
}
plugin_with_a_proxy() {
  start_proxy
  serve 1 --listen-client-urls https://127.0.0.1:1379 --auto-tls
  HTTPS_PROXY=127.0.0.1:9 NO_PROXY='<local>,,10.0.0.0/33,*.etcd,' plugin m1.etcd
  HTTPS_PROXY=http://127.0.0.1:9 plugin 127.0.0.1
  HTTPS_PROXY=127.0.0.1:3128/ NO_PROXY=127.0.0.1 plugin hidden.test
  NO_PROXY='*' plugin hidden.test "proxy-url: 'http://127.0.0.1:3128'"
}
row "the plugin with proxy variables and proxy-url" plugin_with_a_proxy

# store_request TEXT: one server is the store and its proxy. It logs a whole URL for a request to a proxy.
store_request() { : >store.log; refused 404 quorate backups list s3://b/kv && grep -aF "\"GET $1" store.log; }
store_with_a_proxy() {
  python3 -m http.server --bind 127.0.0.1 9000 >>store.log 2>&1 &
  within 30 curl -s 127.0.0.1:9000
  unset "${!AWS_@}"
  export AWS_EC2_METADATA_DISABLED=true AWS_ENDPOINT_URL=http://m1.etcd:9000 HTTP_PROXY=127.0.0.1:9000
  printf dummy >token
  export AWS_CONTAINER_CREDENTIALS_FULL_URI=http://m2.etcd:9000/role AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=token
  store_request http://m2.etcd:9000/role
  NO_PROXY='*.etcd' store_request /role
  export AWS_ACCESS_KEY_ID=dummy AWS_SECRET_ACCESS_KEY=dummy
  NO_PROXY=m1.etcd:1 store_request http://m1.etcd:9000/b
  for list in '*.etcd' m1.etcd:9000; do NO_PROXY=$list store_request /b; done
  refused '/b through the proxy in HTTP_PROXY' quorate backups list s3://b/kv
  HTTP_PROXY=socks5://127.0.0.1:9 refused 'HTTP_PROXY is not an http://' quorate backups list s3://b/kv
  start_proxy
  serve 1 --listen-client-urls https://127.0.0.1:1379 --auto-tls
  export HTTPS_PROXY=http://user:p%40ss@127.0.0.1:3128
  refused 'invalid peer certificate' quorate backups list 's3://b/kv?endpoint=https://hidden.test:1379'
  grep "Basic $(printf user:p@ss | base64)" requests
}
row "the backup store with proxy variables" store_with_a_proxy

# rotation DIRECTIVE FLAG...
rotation() {
  serve 1 --audit-log-path audit --log-outputs stderr,server "${@:2}"
  printf '%s\n' "$PWD/audit $PWD/server {" "rotate 5" compress missingok "$1" "}" >rotation
  for n in 1 2 3; do
    ctl 1 del "key-$n"
    within 30 grep "key-$n" audit
    logrotate --force --state state rotation
  done
  kill -HUP "${pids[1]}"
  within 30 grep SIGHUP server
  within 30 test -e audit
  ctl 1 put still serving
  is 3 grep -c key- <(zcat -f audit*)
}
for directive in create nocreate copytruncate; do row "logrotate with $directive" rotation $directive; done
row "logrotate beside the member's own rotation" rotation nocreate --enable-log-rotation

# Mounts /var as the unit's ProtectSystem does, and uses the manual's paths.
within_the_unit() {
  local unit=$repository/packaging/quorate.service data audit
  data=$(grep -m 1 -oP 'snapshot restore backup.db --data-dir \K\S+' "$repository/docs/backup.md")
  audit=$(grep -m 1 -oP '/var/log/[a-z/.]+' "$repository/docs/audit.md")
  serve 1 && ctl 1 put key restored && ctl 1 snapshot save backup && stop 1
  for writable in "/var/lib/$(sed -n 's/^StateDirectory=//p' "$unit")" "/var/log/$(sed -n 's/^LogsDirectory=//p' "$unit")"; do
    mount -t tmpfs none "${writable%/*}"
    mount --mkdir -t tmpfs -o uid=65534,mode=700 none "$writable"
    mount -o remount,ro "${writable%/*}"
  done
  quorate snapshot restore backup --data-dir "$data"
  chown -R 65534 "$data"
  AS_USER=65534 serve 1 --data-dir "$data" --audit-log-path "$audit"
  prints restored ctl 1 get key
  within 30 grep Range "$audit"
}
row "the manual's restore and audit paths are writable for the service" within_the_unit
row "the programs need no newer libraries than RHEL 9 has" "$repository/scripts/check-symbols.sh" "$BIN"/{quorate,quoratectl,kubectl-quorate,quorate-operator}

leased_key() {
  serve 1 --audit-log-path audit
  lease=$(ctl 1 lease grant 900 | cut -d ' ' -f 2)
  ctl 1 put /leased value --lease "$lease" && ctl 1 lease revoke "$lease" && stop 1
  jq -es '(map(.keys[0].lease // empty) | unique) == [last.lease]' audit
}
row "the audit log links a revocation to its keys" leased_key

pages() { curl -sf 127.0.0.1:1379/{metrics,status,debug/quorate}; }
grows() { ctl 1 put $'/customer\e-42/'"$RANDOM" "$(printf %09000d 0)" && prints 'quorate_fastest_growth_bytes_per_second{' pages; }
key_names() {
  echo '/customer-7/ 0' >quotas
  serve 1 --prefix-quota-file quotas "$@"
  fails ctl 1 put /customer-7/a b
  within 30 grows
  prints '{prefix="/customer-7/"} 1' pages
  fails prints $'\e' pages >/dev/null
  ctl 1 user add root:secret && ctl 1 auth enable
  if [ $# = 0 ]; then within 5 fails prints customer pages && prints '{prefix="rule-1"} 1' pages; else prints '{resource="/customer' pages; fi
}
row "authentication hides key names" key_names
row "--expose-key-names shows them" key_names --expose-key-names
verdict

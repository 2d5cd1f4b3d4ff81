#!/usr/bin/env bash
# patroni.sh BIN etcd3|etcd     two PostgreSQL servers under Patroni, on three members, over the v3 or the v2 API (root)
set -uo pipefail
# shellcheck source=tests/products/products.sh
. "$(dirname "$0")/products.sh"
case $#:${2:-} in 2:etcd3 | 2:etcd) ;; *) die "usage: patroni.sh BIN etcd3|etcd" ;; esac
isolate "$@"
api=$2
postgres=$(compgen -G '/usr/lib/postgresql/*/bin' | sort -V | tail -n 1)

patroni() {
  install -d -o postgres "pg$1"
  cat >"pg$1.yaml" <<YAML
{scope: test, name: pg$1, watchdog: {mode: "off"},
 $api: {hosts: "127.0.0.1:2379,127.0.0.2:2379,127.0.0.3:2379"},
 restapi: {listen: "127.0.1.$1:8008", connect_address: "127.0.1.$1:8008"},
 bootstrap: {dcs: {ttl: 20, loop_wait: 2, retry_timeout: 9}, initdb: [no-sync]},
 postgresql: {listen: "127.0.1.$1:5432", connect_address: "127.0.1.$1:5432", bin_dir: $postgres, data_dir: $PWD/pg$1/data,
   pgpass: $PWD/pg$1/pgpass, parameters: {unix_socket_directories: $PWD/pg$1, shared_buffers: 16MB},
   pg_hba: [host all all 127.0.0.0/8 trust, host replication all 127.0.0.0/8 trust],
   authentication: {superuser: {username: postgres}, replication: {username: replicator, password: test}}}}
YAML
  setpriv --reuid postgres --regid postgres --clear-groups /usr/bin/python3 -m patroni "pg$1.yaml" >>"pg$1.log" 2>&1 </dev/null &
  echo $! >"pg$1.pid"
}
has_role() { curl -sfm 3 -o /dev/null "http://127.0.1.$1:8008/$2" || { tail -n 5 "pg$1.log"; return 1; }; }
sql() { "$postgres/psql" -h "127.0.1.$1" -U postgres -Atqc "$2"; }
has_rows() { [ "$(sql "$1" 'select count(*) from rows')" = "$2" ]; }
never_demoted() { has_role 1 primary && ! grep -i demot pg1.log; }
# restart SIGNAL I...: stops these members and starts them again.
restart() {
  local signal=$1 i
  shift
  for i; do kill "-$signal" "$(<"m$i.pid")" && wait "$(<"m$i.pid")" 2>/dev/null; done
  for i; do member "$i"; done
  for i; do check "member $i is back" within 60 is_healthy "$i"; done
}

for i in 1 2 3; do member $i; done
check "the store is healthy" within 60 is_healthy 1
patroni 1
check "pg1 becomes the primary" within 120 has_role 1 primary
[ "$failed" = 0 ] || { verdict; exit; }
patroni 2
check "pg2 becomes a replica" within 120 has_role 2 replica
check "a row is written" sql 1 'create table rows as select 1'
check "it reaches the replica" within 30 has_rows 2 1
for i in 1 2 3; do restart TERM $i; done
restart KILL 1 2 3
# One TTL, after which a lock that was not renewed is gone.
sleep 22
check "the primary kept its lock" never_demoted
for i in 1 2 3; do
  cut_off $i
  check "member $i reports an outage" within 15 has_outage $i
  sleep 22
  reconnect
  check "member $i is back" within 60 is_healthy $i
done
check "the primary kept its lock through the outages" never_demoted
check "patronictl switchover" /usr/bin/python3 "$packages/site/bin/patronictl" -c pg1.yaml switchover --force --leader pg1 --candidate pg2
check "pg2 is the primary" within 60 has_role 2 primary
check "a second row is written" within 30 sql 2 'insert into rows values (2)'
check "pg1 follows" within 120 has_rows 1 2
check "pg1 is a replica" within 60 has_role 1 replica
kill -KILL "$(<pg2.pid)" "$(head -n 1 pg2/data/postmaster.pid)"
check "pg1 takes over from the killed primary" within 90 has_role 1 primary
check "it has both rows" has_rows 1 2
verdict

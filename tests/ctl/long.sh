#!/usr/bin/env bash
# Commands that live long: their member restarts under them, and what they hold is lost.
#
#   long.sh OURS SERVER
#
# OURS is quoratectl, SERVER quorate or etcd. Prints what is wrong and ends with a count; exit code 1 when something is.
set -u
. "$(dirname "$0")/../harness/lib.sh"
need_member
[ $# -eq 2 ] || { echo "usage: long.sh OURS SERVER" >&2; exit 2; }
if [ -z "${LONG_INSIDE:-}" ]; then
  LONG_INSIDE=1 exec unshare --net --pid --mount-proc --fork --kill-child "$0" "$(realpath "$1")" "$(realpath "$2")"
fi
ctl=$1 server=$2 work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work" || exit 2
ip link set lo up
for name in $(compgen -e ETCDCTL_); do unset "$name"; done

passed=0 failed=0
# check WHAT COMMAND...: waits until the command succeeds, for 20 s at most.
check() {
  local what=$1 end=$((SECONDS + 20)); shift
  until "$@" >/dev/null 2>&1; do
    if [ $SECONDS -ge $end ]; then
      failed=$((failed + 1)); echo "WRONG: $what"
      return 1
    fi
    sleep 0.05
  done
  passed=$((passed + 1))
}
has() { grep -qe "$1" "$2"; }
over() { [ ! -e "/proc/$1" ] || grep -q '^State:.Z' "/proc/$1/status"; }
# ends WHAT PID CODE: the process ends by itself, with this exit code.
ends() { check "$1 ends" over "$2" && { wait "$2"; check "$1 ends with $3" [ $? = "$3" ]; }; }

# serve PORT: a member on this port, which is to be ready.
declare -A pids
serve() {
  local client=http://127.0.0.1:$1 peer=http://127.0.0.1:$(($1 + 1))
  "$MEMBER_BIN" run --server "$server" --data-dir "data-$1" --client-url "$client" --peer-url "$peer" -- --log-level error >>"log-$1" 2>&1 &
  pids[$1]=$!
  check "the server on $1 starts" "$ctl" --endpoints "$client" endpoint health
}
restart() { kill -s "$2" "${pids[$1]}"; wait "${pids[$1]}"; serve "$1"; }

serve 2379
serve 2479

# --- members restart --------------------------------------------------------------------------------------------------------
mkfifo asks
"$ctl" watch -i <asks >watch 2>watch.err &
watching=$!
exec 3>asks
printf 'watch a --prefix\nwatch b --prefix\nwatch c --prefix -- sh -c "echo program for $ETCD_WATCH_KEY"\n' >&3

"$ctl" elect -l e >listen 2>listen.err &
listening=$!
"$ctl" elect e first >elect 2>elect.err &
leading=$!
"$ctl" lock l >lock 2>lock.err &
holding=$!
check "a lock is held" has ^l/ lock
"$ctl" lock l -- sh -c 'echo mine' >next 2>next.err &
waiting=$!
lease=$("$ctl" lease grant 5 | cut -d' ' -f2)
"$ctl" lease keep-alive "$lease" >renewals 2>renewals.err &
renewing=$!
"$ctl" make-mirror --prefix a http://127.0.0.1:2479 >mirror 2>mirror.err &
mirroring=$!
check "the leader is shown" has ^first listen
check "someone waits for the lock" sh -c "[ \$('$ctl' get l/ --prefix --keys-only | grep -c .) = 2 ]"

round=0
for signal in TERM KILL; do
  for port in 2379 2479; do
    round=$((round + 1))
    restart $port $signal
    # At once, before anybody can be back.
    for key in a b c; do "$ctl" put $key$round "value $key$round" >/dev/null; done
    for key in a b; do check "$key$round is seen after SIG$signal on $port" has "value $key$round" watch; done
    check "the program runs for c$round after SIG$signal on $port" has "program for" watch
    check "a$round is copied after SIG$signal on $port" sh -c "'$ctl' --endpoints 127.0.0.1:2479 get a$round | grep value"
  done
done
for key in a b; do
  check "each change of $key is shown once" [ "$(grep -c "value $key" watch)" = $round ]
done
renewed=$(wc -l <renewals)
check "the lease is renewed again" sh -c "[ \$(wc -l <renewals) -gt $((renewed + 1)) ]"
printf 'progress\n' >&3
check "progress is told" has "^progress notify: " watch

kill -INT $holding
check "the lock goes to who waits" has ^mine next
ends "a holder that is interrupted" $holding 0
ends "the next owner" $waiting 0
kill -INT $leading
"$ctl" elect e second >/dev/null 2>&1 &
check "the next leader is shown" has ^second listen
for pid in $watching $listening $renewing $mirroring; do check "$(tr '\0' ' ' <"/proc/$pid/cmdline") goes on" kill -0 $pid; done

# --- what is held is lost ---------------------------------------------------------------------------------------------------
leases() { "$ctl" get "$1/" --prefix --keys-only | sed -n 's,.*/,,p'; }
lose() { check "$1 is held" sh -c "'$ctl' get $1/ --prefix | grep -q ."; "$ctl" lease revoke "$(leases "$1")" >/dev/null; }

"$ctl" lock --ttl 60 p -- sh -c 'until [ -e go ]; do sleep 0.05; done' >program 2>program.err &
owner=$!
lose p
check "the loss is said while the program runs" has "lock p was lost" program.err
touch go
ends "a program that lost its lock" $owner 1
check "it says why" has "^Error: the lock was lost while the program ran" program.err
# For the page that commands.py makes.
[ -z "${RECORD:-}" ] || printf 'better\tetcdctl lock p\n' >>"$RECORD"
check "nothing of it is for programs" [ ! -s program ]

"$ctl" lock --ttl 60 --stop-on-loss s -- sh -c 'sleep 1000 & echo $! >child; wait' 2>stopped.err &
owner=$!
check "the program started" [ -s child ]
lose s
ends "a program that is to be stopped" $owner 1
check "what it started is ended, too" over "$(cat child)"

"$ctl" lock --ttl 60 h >/dev/null 2>held.err &
owner=$!
lose h
ends "a lock without a program" $owner 1

# --- a member cannot serve --------------------------------------------------------------------------------------------------
# Three members; the one that the commands talk to lives behind a wire of its own, hears the others no more, and still answers clients.
if command -v nft >/dev/null; then
  unshare --net sleep infinity &
  room=$!
  check "a room for one member" sh -c "[ \$(readlink /proc/$room/ns/net) != \$(readlink /proc/self/ns/net) ]"
  ip link add wire type veth peer name eth0 netns $room
  ip addr add 10.7.0.1/24 dev wire && ip link set wire up
  inside() { nsenter -t $room -n "$@"; }
  inside ip addr add 10.7.0.2/24 dev eth0 && inside ip link set eth0 up && inside ip link set lo up
  list=a=http://10.7.0.2:10012,b=http://10.7.0.1:10022,c=http://10.7.0.1:10032
  all=10.7.0.2:10011,10.7.0.1:10021,10.7.0.1:10031
  member() {
    local name=$1 at=http://$2; shift 2
    "$@" "$MEMBER_BIN" run --server "$server" --name "$name" --data-dir "data-$name" --client-url "${at}1" --peer-url "${at}2" \
      --initial-cluster $list -- --log-level error >>"log-$name" 2>&1 &
  }
  member a 10.7.0.2:1001 inside
  member b 10.7.0.1:1002 env
  member c 10.7.0.1:1003 env
  check "three members start" "$ctl" --endpoints $all endpoint health
  three=("$ctl" --endpoints $all)
  lease=$("${three[@]}" lease grant 6 | cut -d' ' -f2)
  "${three[@]}" lease keep-alive "$lease" >renewals 2>&1 &
  renewing=$!
  "${three[@]}" watch k >watch 2>&1 &
  "${three[@]}" elect -l e >listen 2>&1 &
  "${three[@]}" lock --ttl 6 l -- sh -c 'until [ -e enough ]; do sleep 0.05; done' >program 2>&1 &
  owner=$!
  check "the lease is renewed" [ -s renewals ]
  check "the lock is held" sh -c "'$ctl' --endpoints $all get l/ --prefix | grep -q ."
  for way in input output; do
    nft "add table inet cut; add chain inet cut $way { type filter hook $way priority 0; }"
    for port in sport dport; do nft "add rule inet cut $way ${way:0:1}ifname wire tcp $port { 10012, 10022, 10032 } drop"; done
  done
  renewed=$(wc -l <renewals) others=${all#*,}
  # More than the lease lasts: each renewal is for six seconds, and two seconds after the one before.
  check "the lease is renewed elsewhere" sh -c "[ \$(wc -l <renewals) -gt $((renewed + 5)) ]"
  check "others write" "$ctl" --endpoints "$others" put k after
  check "the watch tells of it" has ^after watch
  "$ctl" --endpoints "$others" elect e boss >/dev/null 2>&1 &
  check "the leader is shown" has ^boss listen
  check "the lease is there" sh -c "'$ctl' --endpoints $others lease timetolive $lease | grep -q remaining"
  check "its renewals go on" kill -0 $renewing
  touch enough
  ends "a program that kept its lock" $owner 0
else
  check "nft is installed (Debian package nftables), to test a member that cannot serve" false
fi

echo "$passed passed, $failed failed"
[ $failed = 0 ]

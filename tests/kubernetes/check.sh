# check.sh     how the lab's scripts check: a line per check, a deadline instead of a sleep, a closing count.
#
# To be sourced. The caller must not set errexit: a failing check is counted, and the next one runs.
passed=0 failed=0
lab_script=$(realpath "$(dirname "${BASH_SOURCE[0]}")/lab.sh")
lab() { "$lab_script" "$@"; }
k() { lab exec kubectl "$@"; }

# check NAME COMMAND...: counts it; what a failing command said is shown below its line.
check() {
  local name=$1 began output word=ok
  shift
  began=$(date +%s%N)
  if output=$("$@" 2>&1); then passed=$((passed + 1)); else failed=$((failed + 1)) word=FAILED; fi
  printf '%-6s %6d ms  %s\n' "$word" $((($(date +%s%N) - began) / 1000000)) "$name"
  [ "$word" = ok ] || tail -n 12 <<<"$output" | sed 's/^/       /'
}

# within SECONDS COMMAND...: tries until it succeeds; the last try's output is the one kept.
within() {
  local deadline=$((SECONDS + $1))
  shift
  while [ $SECONDS -lt $deadline ]; do
    "$@" >/dev/null 2>&1 && return 0
    sleep 0.2
  done
  "$@"
}
# is WANT COMMAND...: the command succeeds and prints WANT.
is() { local want=$1 got; shift; got=$("$@") && [ "$got" = "$want" ] || { echo "got: $got, want: $want"; return 1; }; }
# refused TEXT COMMAND...: the command fails and prints TEXT.
refused() {
  local text=$1 output
  shift
  if output=$("$@" 2>&1); then echo "not refused: $output"; return 1; fi
  grep -qF -- "$text" <<<"$output" || { echo "$output"; return 1; }
}
# established DEFINITION...: the API server serves them. Until it has written a new one's status, kubectl ends with an error instead of waiting.
established() { within 30 k wait --for=condition=Established crd "$@" --timeout=10s; }

verdict() {
  echo "$passed passed, $failed failed"
  [ "$failed" = 0 ] && [ "$passed" -gt 0 ]
}

#!/usr/bin/env bash
# test.sh ci|full     the project's tests, in stages; every stage runs even when an earlier one failed.
#
# ci: unit tests and a fixed slice of each long suite, what CI runs. full: every suite whole.
# A stage that needs what this machine lacks (root for namespaces, Go for other projects' suites) says so and counts as skipped.
# ONLY names stages, with blanks between, and no others are run: ONLY='robustness e2e' make test-full.
# Logs of the stages are kept in target/test-logs. The last line is "stages: N passed, N failed, N skipped".
set -uo pipefail
cd "$(dirname "$0")/.."
tier=${1:-ci}
case $tier in ci|full) ;; *) echo "usage: test.sh ci|full" >&2; exit 2 ;; esac
if [ -z "${JEMALLOC_OVERRIDE:-}" ]; then
  scripts/setup.sh jq || exit 1
  exec scripts/libraries.sh scripts/test.sh "$tier"
fi
[ -z "${CI:-}" ] || export CARGO_INCREMENTAL=0
target=${CARGO_TARGET_DIR:-target}
logs=$target/test-logs
[ -n "${ONLY:-}" ] || rm -rf "$logs"
mkdir -p "$logs"
logs=$(realpath "$logs")
: >"$logs/results"

wanted() { [ -z "${ONLY:-}" ] || [[ " build $ONLY " == *" $1 "* ]]; }
# stage NAME COMMAND...: runs it, shows the end of what it printed, and its whole output when it failed.
stage() {
  local name=$1 began=$SECONDS TIMEFORMAT='%0U + %0S s of processor' outcome=passed shown; shift
  wanted "$name" || return 0
  echo "=== $name"
  { time "$@" >"$logs/$name.log" 2>&1; } 2>"$logs/$name.time" || outcome=failed
  echo "$outcome $name" >>"$logs/results"
  if [ $outcome = passed ]; then
    shown=$(grep -aE '^(test result:|[0-9]+ passed|[0-9]+ faults|lint: |downtime: |path hits: |- (memory limit|[a-z-]+ reads at|bulk deletions|leases on))' "$logs/$name.log" | tail -n 40)
  else
    shown=$(tail -n 150 "$logs/$name.log")
  fi
  # In one piece, since others may speak at the same time.
  printf '%s--- %s %s in %d s (%s)\n' "${shown:+$shown
}" "$name" "${outcome/failed/FAILED}" $((SECONDS - began)) "$(tail -n 1 "$logs/$name.time")"
  [ $outcome = passed ]
}
skip() { ! wanted "$1" || { echo "=== $1: skipped: $2"; echo "skipped $1" >>"$logs/results"; }; }
# The lines of a failed stage's log that name the cause, or its last ones: said again at the end, where whoever looks sees them first.
causes() {
  local lines; lines=$(grep -aE 'violation|panicked at|FAILED|^error|^[a-z0-9-]+: ' "$1" | grep -vE '^(test result|warning|note): ' | awk '!seen[$0]++' | head -n 6)
  [ -n "$lines" ] || lines=$(tail -n 4 "$1")
  cut -c1-400 <<<"$lines" | sed 's/^/  /'
}
# By their names: a build of their crate alone would choose other features, and compile half of all anew.
crash_tests() {
  local file names=()
  for file in tests/crash/tests/*.rs; do names+=(--test "$(basename "$file" .rs)"); done
  cargo test --no-fail-fast --workspace "${names[@]}" -- --test-threads=2
}
unit_tests() {
  local outcome=0
  cargo test --no-fail-fast --workspace --lib --bins --exclude differential || outcome=1
  cargo test --no-fail-fast --workspace --test '*' --exclude differential --exclude crash-tests || outcome=1
  # Doctests, such as the client crate's example. --workspace keeps the features of the build stage.
  cargo test --no-fail-fast --workspace --doc || outcome=1
  return $outcome
}
isolates() { [ "$(id -u)" = 0 ] && unshare --net true 2>/dev/null; }
goes() { command -v go >/dev/null; }

# Packages for the stages that need them. Without Go this fails at its very end, and the stages that need Go are skipped.
if isolates; then tests/setup.sh >"$logs/setup.log" 2>&1 || ! goes || { cat "$logs/setup.log"; exit 1; }; fi
# Other projects' programs and suites are built by what our own build leaves of the processors.
if isolates && goes; then nice -n 19 tests/build.sh >"$logs/others.log" 2>&1 & fi

# Programs and tests in one go: cargo then settles on one set of features, and nothing is compiled twice.
# What earlier clones built of the registry's crates is taken over; without it, or without room for it, the build takes longer.
scripts/crates.sh take "$target" || true
built=
if stage build cargo build --workspace --bins --tests; then built=yes; fi
# Clippy uses every core and locks the target directory, so it runs before the timing-sensitive stages.
# It also runs before the crates are cached, so that later clones reuse its results for them.
stage lint scripts/lint.sh
[ -z "$built" ] || scripts/crates.sh keep "$target" || true
server=$(realpath "$target/debug/quorate")
ctl=$(realpath "$target/debug/quoratectl")
export QUORATE_BIN=$server

own_suites() {
  # Backups go to real servers of each protocol too, where there is what builds them.
  if goes; then
    stage s3 tests/s3/build.sh && S3_SERVER=$(tests/s3/build.sh 2>/dev/null) && export S3_SERVER
    stage gcs tests/gcs/build.sh && GCS_SERVER=$(tests/gcs/build.sh 2>/dev/null) && export GCS_SERVER
  else
    skip buckets "needs Go, to build servers of objects"
  fi
  if [ "$tier" != full ]; then :
  elif command -v npm >/dev/null; then stage azure tests/azure/build.sh && AZURITE=$(tests/azure/build.sh 2>/dev/null) && export AZURITE
  else skip azure "needs Node.js and npm, for Azurite"; fi
  stage unit unit_tests
  stage crash crash_tests
  # Whole clusters from seeds, in virtual time: about two minutes on two cores.
  local seeds=1..2000 minutes=3 older
  [ "$tier" = ci ] || seeds=1..20000 minutes=30
  stage sim "$target/debug/sim" --seeds "$seeds" --require-all-paths
  if isolates; then stage ports tests/ports_under_load/run.sh "$target/debug"
  else skip ports "needs root with CAP_SYS_ADMIN, for network namespaces"; fi
  if ! isolates; then
    skip robustness "needs root with CAP_SYS_ADMIN, for network namespaces"
  elif ! command -v nft >/dev/null || ! command -v mkfs.ext4 >/dev/null; then
    skip robustness "needs nft and mkfs.ext4 (Debian packages nftables and e2fsprogs)"
  else
    stage robustness "$target/debug/robustness" --server "$server" --minutes "$minutes" --seed "${ROBUSTNESS_SEED:-1}" --out "$logs/robustness"
    [ "$tier" = full ] || return 0
    # Members of the oldest build that counts as released, beside this one's; the clone may be too shallow for it.
    if ! wanted upgrade && ! wanted mixed; then :
    elif older=$(scripts/older.sh 2>"$logs/older.log"); then
      stage upgrade "$target/debug/robustness" --server "$server" --older "$older" --out "$logs/upgrade"
      stage mixed env OLDER_BIN="$older" cargo test --workspace --test mixed --test leases -- --ignored
    elif [ $? -ne 3 ]; then
      report_older_build() { cat "$logs/older.log"; return 1; }
      stage upgrade report_older_build
      stage mixed report_older_build
    else
      skip upgrade "no older build: $(tail -n 1 "$logs/older.log")"
      skip mixed "as before"
    fi
  fi
}

beside_etcd() {
  if ! goes; then skip conformance "needs Go, to build other people's suites"; return; fi
  if ! isolates; then skip conformance "needs root with CAP_SYS_ADMIN, for network namespaces"; return; fi
  local bins=$logs/bin etcd suite
  stage etcd tests/conformance/etcd.sh
  etcd=$(tests/conformance/etcd.sh 2>/dev/null)
  export ETCD_DIR=$etcd
  # 2,000 operations a seed on a fresh pair of servers, or of clusters whose leader changes at each restart.
  local alone=1..45 three=301..305
  [ "$tier" = ci ] || alone=1..300 three=301..500
  stage differential env ETCD_BIN="$etcd/etcd" "$target/debug/differential" --seeds "$alone" --ops 2000 --out "$logs/differential"
  stage differential-3 env ETCD_BIN="$etcd/etcd" "$target/debug/differential" --members 3 --seeds "$three" --ops 2000 --out "$logs/differential"
  # From the real etcd and back, run one after the other.
  stage etcd-3.4 tests/conformance/etcd-3.4.sh
  OLD_ETCD_BIN=$(tests/conformance/etcd-3.4.sh 2>/dev/null) && export OLD_ETCD_BIN
  stage migration cargo test --workspace --test migration -- --ignored --skip make --test-threads=1
  stage ctl scripts/ctl-compare.sh "$ctl" "$etcd/etcdctl" "$etcd/etcd"
  stage users tests/ctl/users.sh "$server" "$etcd/etcd" "$etcd/etcdctl"
  stage insight tests/ctl/insight.sh "$(dirname "$server")" "$etcd"
  # etcd's tests of its offline tool, with nothing but our programs.
  stage own-bin-dir tests/conformance/bin-dir.sh "$server" "$logs/own-bin" "$ctl" "$server"
  stage etcdutl tests/conformance/etcd-suites.sh e2e --bin-dir "$logs/own-bin" --list tests/conformance/lists/etcdutl.txt
  stage certificates env ETCD_BIN="$etcd/etcd" cargo test --workspace --test certificates -- --ignored
  stage h2spec env H2SPEC="$(tests/conformance/h2spec.sh 2>/dev/null)" cargo test --workspace --lib -- --ignored net::tests::h2spec
  stage docs tests/docs.sh "$(dirname "$server")" "$etcd"
  stage bin-dir tests/conformance/bin-dir.sh "$server" "$bins"
  if [ "$tier" = full ]; then
    for suite in common e2e; do stage "$suite" tests/conformance/etcd-suites.sh "$suite" --bin-dir "$bins"; done
    stage apiserver-storage env ETCD_BIN="$server" tests/conformance/apiserver-storage.sh
  else
    stage common tests/conformance/etcd-suites.sh common --bin-dir "$bins" --list tests/conformance/lists/ci-common.txt
    stage e2e tests/conformance/etcd-suites.sh e2e --bin-dir "$bins" --list tests/conformance/lists/ci-e2e.txt
    stage apiserver-storage env ETCD_BIN="$server" tests/conformance/apiserver-storage.sh -run 'TestCreate|TestGet|TestListWithoutPaging|TestGuaranteedUpdate|TestWatch|TestCompact'
  fi
  stage proxy tests/conformance/etcd-suites.sh proxy --bin-dir "$bins" --list tests/conformance/lists/ci-proxy.txt
  stage leasing env ETCD_DIR="$etcd" cargo test --workspace --test proxy -- --ignored beside_etcds_proxy
}

an_api_server() {
  if ! goes || ! isolates; then skip kubernetes "needs Go, and root with CAP_SYS_ADMIN: it starts API servers"; return; fi
  if [ "$tier" = full ]; then
    stage objects env LAB_MEMBERS=3 LAB_TLS=1 LAB_SERVER="$server" tests/kubernetes/objects.sh
    stage smoke env LAB_SERVER="$server" tests/kubernetes/smoke.sh
  fi
  stage kubernetes env LAB_SERVER="$server" tests/kubernetes/apiserver.sh
  stage definitions env LAB_SERVER="$server" tests/e2e/definitions.sh
  stage decode env LAB_SERVER="$server" tests/kubernetes/decode.sh "$ctl"
  stage restore-object env LAB_SERVER="$server" tests/kubernetes/restore-object.sh "$ctl"
  stage full-store env LAB_SERVER="$server" tests/kubernetes/full-store.sh "$ctl"
  stage full-store-3 env LAB_MEMBERS=3 LAB_SERVER="$server" tests/kubernetes/full-store.sh "$ctl"
  stage prefix-quota env LAB_SERVER="$server" tests/kubernetes/prefix-quota.sh "$ctl"
  stage prefix-quota-3 env LAB_MEMBERS=3 LAB_SERVER="$server" tests/kubernetes/prefix-quota.sh "$ctl"
  stage kubernetes-tls-3 env LAB_MEMBERS=3 LAB_TLS=1 LAB_SERVER="$server" tests/kubernetes/apiserver.sh
  stage kubernetes-migration env LAB_SERVER="$server" tests/kubernetes/migration.sh
  stage live-migration env LAB_SERVER="$server" tests/kubernetes/live-migration.sh
}

images() {
  stage image-build tests/image/build-stage.sh
  if isolates; then stage image tests/image/run.sh "$target/debug"
  else skip image "needs root with CAP_SYS_ADMIN, to start a Docker engine"; fi
}

the_operator() {
  if ! goes || ! isolates; then skip operator "needs Go, and root with CAP_SYS_ADMIN: it brings up a Kubernetes"; return; fi
  if ! command -v containerd >/dev/null || ! command -v runc >/dev/null; then
    skip operator "needs containerd and runc (tests/setup.sh installs them)"; return
  fi
  stage charts tests/e2e/charts.sh
  stage alerts tests/e2e/rules/check.sh
  [ "$tier" = ci ] || stage olm tests/e2e/olm.sh
  # The operator in a Kubernetes whose own API server runs on Quorate: short is one cluster, full every step.
  local slice=short
  [ "$tier" = ci ] || slice=full
  stage operator env BIN="$target/debug" tests/e2e/run.sh "$slice"
  stage kubeadm tests/kubernetes/kubeadm.sh "$target/debug" switch
  [ "$tier" = full ] || return 0
  stage kubeadm-lifecycle tests/kubernetes/kubeadm.sh "$target/debug" lifecycle
  stage kubeadm-migrate tests/kubernetes/kubeadm.sh "$target/debug" migrate
  stage kubeadm-recover tests/kubernetes/kubeadm.sh "$target/debug" recover
}

# Most stages wait for timers and for each other's answers, so two run at a time.
{ beside_etcd; an_api_server; } &
beside=$!
own_suites
images
the_operator
wait "$beside"
if [ "$tier" = full ] && isolates; then
  stage packages tests/packages.sh "$target/debug"
  stage patroni-v3 tests/products/patroni.sh "$target/debug" etcd3
  stage patroni-v2 tests/products/patroni.sh "$target/debug" etcd
  stage python-etcd tests/products/python-etcd.sh "$target/debug"
  stage status-page tests/status-page.sh "$target/debug"
fi
# Last, for it builds the server anew, with mistakes that the simulation must find.
[ "$tier" = ci ] || stage sim-mutations cargo run -p sim --features mutations -- --mutation all --seeds 1..2000
failures=$(sed -n 's/^failed //p' "$logs/results" | tr '\n' ' ')
for name in $failures; do echo "why $name failed:"; causes "$logs/$name.log"; done
[ -z "$failures" ] || echo "failed: $failures; their logs are in $logs"
count() { grep -c "^$1 " "$logs/results"; }
echo "stages: $(count passed) passed, $(count failed) failed, $(count skipped) skipped"
[ -z "$failures" ]

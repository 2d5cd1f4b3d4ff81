# shellcheck shell=bash
# products.sh     shared by the tests of third-party products: Python packages, a private network, and members.
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/harness/lib.sh
. "$here/../harness/lib.sh"
# shellcheck source=tests/kubernetes/check.sh
. "$here/../kubernetes/check.sh"

install_packages() {
  /usr/bin/python3 -m pip install -q --target "$1/site" -r "$here/requirements.txt"
  # Only the source archive has the tests.
  /usr/bin/python3 -m pip download -q --no-deps --no-binary python-etcd -d "$1" "$(grep '^python-etcd' "$here/requirements.txt")"
  tar -C "$1" --strip-components 1 -xf "$1"/python-etcd-*.tar.gz
}

# isolate BIN ARGUMENT...: runs the script again in its own network and PID namespaces, which end with it.
# Sets $bin and $packages, and enters a temporary directory.
isolate() {
  if [ -z "${PRODUCT_PACKAGES:-}" ]; then
    need_namespaces
    need_member
    "$here/../../scripts/setup.sh" python3-pip postgresql >/dev/null || exit 1
    PRODUCT_PACKAGES=$(once products "$(key_of "$here/requirements.txt")" install_packages) || exit 1
    PRODUCT_WORK=$(mktemp -d)
    export PRODUCT_PACKAGES PRODUCT_WORK
    trap 'rm -rf "$PRODUCT_WORK"' EXIT
    unshare --net --pid --fork --kill-child --mount --mount-proc "$0" "$@"
    exit
  fi
  bin=$(realpath "$1")
  ip link set lo up
  unset http_proxy https_proxy HTTP_PROXY HTTPS_PROXY
  chmod 755 "$PRODUCT_WORK" && cd "$PRODUCT_WORK" || exit 1
  # PostgreSQL's user cannot enter root's cache directory.
  mkdir packages && mount --bind "$PRODUCT_PACKAGES" packages || exit 1
  packages=$PWD/packages
  export PYTHONPATH=$packages/site PYTHONDONTWRITEBYTECODE=1
}

# member I: starts member I of three.
member() {
  "$MEMBER_BIN" run --server "$bin/quorate" --name "m$1" --client-url "http://127.0.0.$1:2379" --peer-url "http://127.0.0.$1:2380" \
    --initial-cluster m1=http://127.0.0.1:2380,m2=http://127.0.0.2:2380,m3=http://127.0.0.3:2380 -- --enable-v2 >>"m$1.log" 2>&1 </dev/null &
  echo $! >"m$1.pid"
}

# cut_off I: member I receives no connection from its peers, until `reconnect`.
cut_off() {
  nft -f - <<RULES
table ip outage { chain input { type filter hook input priority 0; ip daddr 127.0.0.$1 tcp dport 2380 drop; }; }
RULES
}
reconnect() { nft delete table ip outage; }
is_healthy() { "$bin/quoratectl" --endpoints "127.0.0.$1:2379" endpoint health; }
has_outage() { curl -sm 3 "http://127.0.0.$1:2379/readyz" | grep -F "this member cannot serve"; }

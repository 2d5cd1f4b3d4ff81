#!/usr/bin/env bash
# python-etcd.sh BIN     python-etcd's own integration tests of the v2 API, which start and stop members themselves (root)
set -uo pipefail
# shellcheck source=tests/products/products.sh
. "$(dirname "$0")/products.sh"
isolate "$@"
mkdir path
printf '#!/bin/sh\nexec %s --enable-v2 "$@" 2>>%s\n' "$bin/quorate" "$PWD/members.log" >path/etcd
chmod +x path/etcd
PATH=$PWD/path:$PATH PYTHONPATH=$packages/src:$PYTHONPATH timeout 900 /usr/bin/python3 -m pytest -q -p no:cacheprovider --tb=short --disable-warnings \
  "$packages/src/etcd/tests/integration/test_simple.py"

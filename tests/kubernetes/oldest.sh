#!/usr/bin/env bash
# oldest.sh     installs conda-forge's build of the oldest supported Kubernetes once, and prints the directory for LAB_KUBE.
set -euo pipefail
# shellcheck source=tests/harness/lib.sh
. "$(dirname "$0")/../harness/lib.sh"
command -v micromamba >/dev/null || { echo "needs micromamba" >&2; exit 77; }
version=1.30
install_kubernetes() { micromamba create --yes --quiet --prefix "$1/env" --channel conda-forge kubernetes-{server,node,client}=$version; }
dir=$(once kubernetes $version install_kubernetes)
echo "$dir/env/bin"

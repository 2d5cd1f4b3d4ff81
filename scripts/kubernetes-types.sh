#!/usr/bin/env bash
# kubernetes-types.sh     writes crates/insight/src/kubernetes/types.txt.gz: how Kubernetes' built-in objects are encoded and named.
#
# The facts are read off the types of k8s.io/api and k8s.io/apimachinery (Apache-2.0, The Kubernetes Authors) in the version that
# tests/kubernetes/programs/go.mod names; tests/kubernetes/programs/types does it. To be run when that version changes.
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)
cd "$root/tests/kubernetes/programs"
version=$(go list -mod=readonly -m -f '{{.Version}}' k8s.io/api)
facts=$(go run -mod=readonly ./types)
{ echo "# Read off the types of k8s.io/api $version (Apache-2.0, The Kubernetes Authors)"; echo "$facts"; } |
  gzip -9n > "$root/crates/insight/src/kubernetes/types.txt.gz"

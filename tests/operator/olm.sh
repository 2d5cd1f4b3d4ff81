#!/usr/bin/env bash
# olm.sh     makes the bundle for the Operator Lifecycle Manager and has that project's own verifier judge it.
#
# Builds the verifier once; olm/go.mod pins it. Needs Go, and Helm, which tests/kubernetes/build.sh provides.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../harness/lib.sh"
need go flock python3
build_verifier() {
  echo "building operator-verify once into $1: two minutes" >&2
  go_build "$here/olm" "$1/operator-verify" github.com/operator-framework/api/cmd/operator-verify
}
verifier=$(once olm "$(key_of "$here"/olm/go.{mod,sum} <(declare -f build_verifier))" build_verifier)/operator-verify
LAB_BIN=${LAB_BIN:-$("$here/../kubernetes/build.sh" --published)}
bundle=$(mktemp -d); trap 'rm -rf "$bundle"' EXIT
HELM=$LAB_BIN/helm "$here/../../scripts/olm-bundle.py" registry.example.com/quorate/quorate:0.4.0 "$bundle"
said=$("$verifier" manifests "$bundle" 2>&1) || { echo "$said"; exit 1; }
if grep -v '^$' <<<"$said"; then echo "the verifier has something to say"; exit 1; fi
echo "$(find "$bundle/manifests" -type f | wc -l) manifests, nothing to say against them"

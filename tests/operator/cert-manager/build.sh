#!/usr/bin/env bash
# build.sh     builds cert-manager's controllers once, and prints the directory with `controller` and `crds/`.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/harness/lib.sh
. "$here/../../harness/lib.sh"
need go flock
build() {
  go_build "$here" "$1/controller" .
  mkdir "$1/crds"
  cp "$(go -C "$here" list -m -f '{{.Dir}}' github.com/cert-manager/cert-manager)"/deploy/crds/*.yaml "$1/crds/"
}
once cert-manager "$(key_of "$here"/{go.mod,go.sum,main.go} <(declare -f build))" build

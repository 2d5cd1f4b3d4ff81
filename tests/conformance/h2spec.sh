#!/usr/bin/env bash
# h2spec.sh     builds h2spec, the conformance suite of HTTP/2, once and prints where it is; h2spec/go.mod pins it
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../harness/lib.sh"
need go flock
build_h2spec() {
  echo "building h2spec once into $1: under a minute" >&2
  go_build "$here/h2spec" "$1/h2spec" github.com/summerwind/h2spec/cmd/h2spec
}
echo "$(once h2spec "$(key_of "$here"/h2spec/go.{mod,sum} <(declare -f build_h2spec))" build_h2spec)/h2spec"

#!/usr/bin/env bash
# build.sh     builds gcs-server, which speaks Google Cloud Storage's protocol, once and prints the program's path.
#
# go.mod and go.sum pin what it is made of. Cold: about two minutes on two cores.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../lib.sh"
need go flock
build() {
  echo "building gcs-server once into $1" >&2
  go_build "$here" "$1/gcs-server" .
}
dir=$(once gcs-server "$(key_of "$here"/{go.mod,go.sum,main.go} <(declare -f build))" build)
echo "$dir/gcs-server"

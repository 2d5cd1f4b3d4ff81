#!/usr/bin/env bash
# build.sh     installs Azurite, which speaks Azure Blob Storage's protocol, once and prints the path of its program, which Node.js runs.
#
# package-lock.json pins it. Cold: about a minute, and 190 MB.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../lib.sh"
need node npm flock
build() {
  echo "installing Azurite once into $1" >&2
  cp "$here"/package{,-lock}.json "$1"
  (cd "$1" && npm ci --ignore-scripts --no-audit --no-fund --omit=optional)
}
dir=$(once azurite "$( (cat "$here"/package{,-lock}.json; declare -f build) | sha256sum | cut -c1-16)" build)
echo "$dir/node_modules/azurite/dist/src/blob/main.js"

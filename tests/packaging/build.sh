#!/usr/bin/env bash
# build.sh [--target=STAGE | --etcd-program=FILE] NAME:TAG DIST OUT.tar     builds an image archive with BuildKit (root).
#
# DIST, a directory from scripts/dist.sh, replaces the output of the Dockerfile's build stage.
# The later stages are built unchanged. The arguments are those of scripts/pack-image.py.
set -euo pipefail
here=$(dirname "$0")
context=$(mktemp -d)
trap 'rm -rf "$context"' EXIT
options=()
case ${1:-} in
--target=*) options=("$1"); shift ;;
--etcd-program=*) cp "${1#*=}" "$context/etcd"; options=(--target=with-etcd); shift ;;
esac
[ $# = 3 ] || { echo "usage: build.sh [--target=STAGE | --etcd-program=FILE] NAME:TAG DIST OUT.tar" >&2; exit 2; }
cp -a "$2/." "$context/dist"

# shellcheck disable=SC2016 # The inner shell expands its arguments.
{
  printf 'FROM scratch AS build\nCOPY dist /dist\n'
  sed -n '/^FROM scratch AS dist$/,$p' "$here/../../Dockerfile" | grep .
} | "$here/with-docker.sh" bash -c \
  'docker build --quiet --file - --tag "$1" "${@:4}" "$2" && docker save --output "$3" "$1"' build "$1" "$context" "$3" "${options[@]}"

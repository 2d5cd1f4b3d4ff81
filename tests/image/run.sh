#!/usr/bin/env bash
# run.sh BIN     builds both images with BuildKit, compares them with pack-image.py's, and runs them (root).
#
# BIN contains quorate, quoratectl and quorate-operator.
set -uo pipefail
here=$(cd "$(dirname "$0")" && pwd)
repo=$here/../..
[ $# = 1 ] || [ "${1:-}" = --inside ] || { echo "usage: run.sh BIN" >&2; exit 2; }
[ "$1" = --inside ] || exec "$here/with-docker.sh" "$0" --inside "$(realpath "$1")"
bin=$2
# shellcheck source=../kubernetes/check.sh
. "$here/../kubernetes/check.sh"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work" || exit 1

# The caller's umask must not make the files unreadable for the image's user.
collect_files() (umask 077 && "$repo/scripts/dist.sh" "$bin" dist)

# builders_agree NAME [--target=STAGE]: leaves BuildKit's image in NAME.tar, described in NAME.buildkit.
builders_agree() {
  "$here/build.sh" "${@:2}" "localhost/$1:test" dist "$1.tar" && "$here/describe.py" "$1.tar" >"$1.buildkit" &&
    "$repo/scripts/pack-image.py" "${@:2}" "localhost/$1:test" dist packed.tar && "$here/describe.py" packed.tar >"$1.packed" &&
    grep -q '^/usr/bin/quorate ' "$1.buildkit" && diff -U0 "$1.buildkit" "$1.packed"
}

user_owns_only_data_directory() {
  diff <(echo '/var/lib/quorate 65532:65532 700 directory') <(awk '/^\// && $2 != "0:0"' quorate.buildkit)
}

# stores_key NAME UID DIRECTORY: runs the image's default command, which must store its data in DIRECTORY as UID.
stores_key() {
  local status=0
  docker load --input "$1.tar" && docker run --detach --name "$1" --pull never --network none "localhost/$1:test" || return 1
  within 30 docker exec "$1" etcdctl put greeting hello &&
    [ "$(docker exec "$1" etcdctl get greeting --print-value-only)" = hello ] &&
    diff <(echo "$2/$2") <(docker cp "$1:$3/default.etcd" - | tar --numeric-owner -tv | awk '{print $2}' | sort -u) || status=1
  docker logs --tail 3 "$1"
  docker rm --force --volumes "$1" >/dev/null
  return $status
}

# Creates a file for each pattern of .gitignore. None of them may reach the build stage.
context_omits_ignored_files() {
  local pattern
  mkdir context && cp "$repo"/{.dockerignore,Cargo.lock} context/ || return 1
  while read -r pattern; do
    install -D /dev/null "context/${pattern//\*/example}" || return 1
    [[ $pattern == /* ]] || install -D /dev/null "context/nested/${pattern//\*/example}" || return 1
  done < <(grep '^[^#!]' "$repo/.gitignore")
  docker build --quiet --file - --output copied context <<<$'FROM scratch\nCOPY . /' &&
    diff <(echo Cargo.lock) <(find copied -type f ! -name .dockerignore -printf '%P\n')
}

check "dist.sh collects the files" collect_files
check "quorate: BuildKit and pack-image.py produce the same image" builders_agree quorate
check "quorate: the user owns the data directory and nothing else" user_owns_only_data_directory
check "quorate: the server stores a key as the image's user" stores_key quorate 65532 /var/lib/quorate
check "etcd: BuildKit and pack-image.py produce the same image" builders_agree etcd --target=etcd
check "etcd: the server stores a key as root" stores_key etcd 0 /var/lib/etcd
check "the build context omits the files that git ignores" context_omits_ignored_files
verdict

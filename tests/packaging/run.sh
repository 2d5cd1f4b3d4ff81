#!/usr/bin/env bash
# run.sh BIN     builds the images with BuildKit, compares them with pack-image.py's, and runs them (root).
#
# BIN contains quorate, quoratectl and quorate-operator.
set -uo pipefail
here=$(cd "$(dirname "$0")" && pwd)
repo=$here/../..
[ $# = 1 ] || [ "${1:-}" = --inside ] || { echo "usage: run.sh BIN" >&2; exit 2; }
if [ "$1" != --inside ]; then
  etcd=$("$here/../conformance/etcd.sh") || exit 1
  exec "$here/with-docker.sh" "$0" --inside "$(realpath "$1")" "$etcd"
fi
bin=$2 etcd=$3
# shellcheck source=../kubernetes/check.sh
. "$here/../kubernetes/check.sh"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work" || exit 1

# The caller's umask must not make the files unreadable for the image's user.
collect_files() (umask 077 && "$repo/scripts/dist.sh" "$bin" dist)

# builders_agree NAME [OPTION]: leaves BuildKit's image in NAME.tar, described in NAME.buildkit.
builders_agree() {
  "$here/build.sh" "${@:2}" "localhost/$1:test" dist "$1.tar" && "$here/describe.py" "$1.tar" >"$1.buildkit" &&
    "$repo/scripts/pack-image.py" "${@:2}" "localhost/$1:test" dist packed.tar && "$here/describe.py" packed.tar >"$1.packed" &&
    grep -q '^/usr/bin/quorate ' "$1.buildkit" && diff -U0 "$1.buildkit" "$1.packed"
}

user_owns_only_data_directory() {
  diff <(echo '/var/lib/quorate 65532:65532 700 directory') <(awk '/^\// && $2 != "0:0"' quorate.buildkit)
}

# stores_key NAME UID DIRECTORY [COMMAND...]: runs the image's default command, which must store its data in DIRECTORY as UID.
# COMMAND is a further check of the running container.
stores_key() {
  local status=0
  docker load --input "$1.tar" && docker run --detach --name "$1" --pull never --network none "localhost/$1:test" || return 1
  within 30 docker exec "$1" etcdctl put greeting hello &&
    [ "$(docker exec "$1" etcdctl get greeting --print-value-only)" = hello ] &&
    diff <(echo "$2/$2") <(docker cp "$1:$3/default.etcd" - | tar --numeric-owner -tv | awk '{print $2}' | sort -u) &&
    "${@:4}" || status=1
  docker logs --tail 3 "$1"
  docker rm --force --volumes "$1" >/dev/null
  return $status
}

# Runs the manual's commands twice on one volume. This engine has no bridge, so no port is published.
# shellcheck disable=SC2016 # The backticks are a code fence.
manual_container_keeps_its_data() {
  local commands
  commands=$(sed -n '/^docker run /,/^```/{/```/!p}' "$repo/docs/operations.md" | sed 's/--publish [^ ]*/--network none/; s/^docker exec/within 30 &/')
  IMAGE=localhost/quorate:test eval "$commands" && docker rm --force quorate &&
    IMAGE=localhost/quorate:test eval "${commands/put greeting hello/endpoint health}" &&
    is hello docker exec quorate quoratectl get greeting --print-value-only && docker rm --force quorate
}

# Runs the manual's command on an image with the layout of etcd's. It leaves the program in ./etcd.
extract_etcd() {
  local command
  command=$(grep -o 'docker cp .*' "$repo/docs/kubeadm.md") && install -D "$etcd/etcd" current/usr/local/bin/etcd &&
    tar -C current -c . | docker import - localhost/current:test &&
    etcd_image=localhost/current:test bash -c "$command" && cmp etcd "$etcd/etcd"
}

carrier_adds_only_etcd() {
  diff <(diff etcd.buildkit with-etcd.buildkit | grep '^[<>] /' | grep -v ' 0:0 755 directory$') \
    <(echo "> /usr/lib/etcd/etcd 0:0 755 $(sha256sum <etcd | cut -d' ' -f1)")
}

# Only Quorate's data directory has an identity file.
container_switches() {
  local identity=with-etcd:/var/lib/etcd/default.etcd/member/identity
  ! docker cp "$identity" - >/dev/null && docker exec with-etcd quoratectl switch && docker cp "$identity" - >/dev/null &&
    is hello docker exec with-etcd etcdctl get greeting --print-value-only
}

# make_image ARGUMENT...: prints the commands of `make image` without running them.
make_image() { make --no-print-directory --dry-run -C "$repo" image "$@"; }
make_selects_stage_and_tag() {
  local version plain
  version=$(./etcd --version | sed -n 's/^etcd Version: //p') && plain=$("$repo/scripts/etcd-tag.sh") &&
    make_image | grep -F -- "--target=etcd localhost/quorate/etcd:$plain dist" &&
    make_image ETCD_PROGRAM="$work/etcd" | grep -F -- "--etcd-program=\"$work/etcd\" localhost/quorate/etcd:$version-etcd.${plain#*-} dist"
}

rejects_unsuitable_programs() {
  local machine='\267'
  [ "$(uname -m)" != aarch64 ] || machine='\076'
  cp etcd foreign && printf %b "$machine" | dd of=foreign bs=1 seek=18 conv=notrunc status=none &&
    refused "not an executable file" make_image ETCD_PROGRAM="$work/missing" &&
    refused "not a Linux binary" make_image ETCD_PROGRAM="$here/run.sh" &&
    refused "not etcd" make_image ETCD_PROGRAM="$etcd/etcdctl" ETCD_IMAGE=localhost/named:1 &&
    refused "dynamically linked" make_image ETCD_PROGRAM="$bin/quorate" &&
    refused "not built for" make_image ETCD_PROGRAM="$work/foreign" &&
    refused "not built for" "$repo/scripts/pack-image.py" --etcd-program=foreign localhost/foreign:test dist foreign.tar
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
check "quorate: the manual's container keeps its data in a volume" manual_container_keeps_its_data
check "etcd: BuildKit and pack-image.py produce the same image" builders_agree etcd --target=etcd
check "etcd: the server stores a key as root" stores_key etcd 0 /var/lib/etcd
check "with-etcd: the manual's command extracts etcd from an image" extract_etcd
check "with-etcd: make selects the stage, and a tag with etcd's version" make_selects_stage_and_tag
check "with-etcd: unsuitable programs are rejected" rejects_unsuitable_programs
check "with-etcd: BuildKit and pack-image.py produce the same image" builders_agree with-etcd --etcd-program=etcd
check "with-etcd: the only added file is the program" carrier_adds_only_etcd
check "with-etcd: etcd stores a key, and Quorate has it after a switch" stores_key with-etcd 0 /var/lib/etcd container_switches
check "the build context omits the files that git ignores" context_omits_ignored_files
verdict

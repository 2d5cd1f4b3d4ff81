#!/usr/bin/env bash
# build.sh             builds once what the lab is made of and prints the folder that holds it:
#                      the Kubernetes programs (links to kube), dns (CoreDNS), helm, and images/*.tar for the nodes
# build.sh --published the same with conda-forge's builds, which are older. If micromamba is missing or fails, it builds as above.
# build.sh --objects|--endurance|--availability|--kstatus   builds that program of programs/ and prints its path
# build.sh --e2e       builds Kubernetes' e2e.test and prints its path
# build.sh --snapshots prints the folder with the definitions of VolumeSnapshots, as their makers publish them
#
# programs/go.mod and go.sum pin Kubernetes, CoreDNS and Helm to one client-go, so that they share most of the compiling.
# Compiling them needs 3.5 GB of memory.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../harness/lib.sh"
need go flock jq tar
[ -x /bin/busybox ] || die "needs /bin/busybox (Debian package busybox-static); run scripts/setup.sh busybox-static"

# Without these the programs call themselves v0.0.0, and a chart's kubeVersion constraint would refuse the cluster.
version_flags() {
  local kube helm minor package flags=
  kube=$(cd "$here/programs" && go list -mod=readonly -m -f '{{.Version}}' k8s.io/kubernetes)
  helm=$(cd "$here/programs" && go list -mod=readonly -m -f '{{.Version}}' helm.sh/helm/v4)
  minor=$(cut -d. -f2 <<<"$kube")
  for package in k8s.io/component-base/version k8s.io/client-go/pkg/version; do
    flags+=" -X $package.gitVersion=$kube -X $package.gitMajor=1 -X $package.gitMinor=$minor -X $package.gitTreeState=clean"
  done
  for package in pkg/chart/common.k8sVersion pkg/chart/v2/lint/rules.k8sVersion internal/version.kubeClientVersion; do
    flags+=" -X helm.sh/helm/v4/${package}Major=1 -X helm.sh/helm/v4/${package}Minor=$minor"
  done
  echo "$flags -X helm.sh/helm/v4/internal/version.version=$helm"
}

# The sandbox container of every pod, and a shell for test pods: Debian's static busybox with a link per applet.
build_images() {
  local bin=$1 out=$1/images work applet
  work=$(mktemp -d)
  mkdir -p "$out" "$work/pause" "$work/shell/bin" "$work/shell/etc" "$work/shell/tmp"
  mv "$bin/pause" "$work/pause/pause"
  "$here/image.sh" localhost/pause:1 "$work/pause" "$out/pause.tar" /pause
  cp /bin/busybox "$work/shell/bin/busybox"
  for applet in $(/bin/busybox --list); do
    [ "$applet" = busybox ] || ln -s busybox "$work/shell/bin/$applet"
  done
  echo 'root:x:0:0:root:/:/bin/sh' > "$work/shell/etc/passwd"
  chmod 1777 "$work/shell/tmp"
  "$here/image.sh" localhost/shell:1 "$work/shell" "$out/shell.tar" /bin/sh
  rm -rf "$work"
}

build_lab() {
  local bin=$1/bin name
  echo "building Kubernetes, CoreDNS and Helm once into $1" >&2
  mkdir -p "$bin"
  GO_LDFLAGS=$(version_flags)
  export GO_LDFLAGS
  go_build "$here/programs" "$bin/" ./kube ./dns ./pause helm.sh/helm/v4/cmd/helm
  for name in kube-{apiserver,controller-manager,scheduler,proxy} kubelet kubectl; do ln -s kube "$bin/$name"; done
  build_images "$bin"
}

install_lab() {
  mkdir -p "$1/bin"
  micromamba create --yes --quiet --prefix "$1/env" --override-channels --channel conda-forge \
    kubernetes-{server,node,client}=1.34.3 kubernetes-helm=4.2.0 coredns=1.8.4
  ln -sr "$1"/env/bin/{kube*,helm} "$1/bin/"
  ln -sr "$1/env/bin/coredns" "$1/bin/dns"
  go_build "$here/programs" "$1/bin/" ./pause
  build_images "$1/bin"
}

# The project's own test programs change more often than Kubernetes, so each has a key of its own.
build_program() { go_build "$here/programs" "$1/" "./$program"; }

build_e2e() {
  (cd "$here/programs" && CGO_ENABLED=0 GOFLAGS=-mod=readonly GOWORK=off \
    go test -c -vet=off -trimpath -buildvcs=false -ldflags "-s -w $(version_flags)" -o "$1/e2e.test" k8s.io/kubernetes/test/e2e)
}

case ${1:-} in
'')
  dir=$(once lab "$(key_of "$here"/programs/go.{mod,sum} "$here"/programs/{kube,dns,pause}/main.go "$here/image.sh" <(declare -f version_flags build_images build_lab))" build_lab)
  echo "$dir/bin"
  ;;
--published)
  command -v micromamba >/dev/null || exec "$0"
  # In a condition, Bash would ignore errexit inside `once` too, and mark a failed installation complete.
  set +e
  dir=$(once lab-published "$(key_of "$here/programs/pause/main.go" "$here/image.sh" <(declare -f build_images install_lab))" install_lab)
  [ -n "$dir" ] || { echo "cannot install the published builds, so they are compiled" >&2; exec "$0"; }
  echo "$dir/bin"
  ;;
--objects | --endurance | --availability | --kstatus)
  program=${1#--}
  dir=$(once "lab-$program" "$(key_of "$here"/programs/go.{mod,sum} "$here/programs/$program"/*.go <(declare -f build_program))" build_program)
  echo "$dir/$program"
  ;;
--e2e)
  dir=$(once lab-e2e "$(key_of "$here"/programs/go.{mod,sum} <(declare -f version_flags build_e2e))" build_e2e)
  echo "$dir/e2e.test"
  ;;
--snapshots)
  module=$(cd "$here/snapshots" && go mod download -json github.com/kubernetes-csi/external-snapshotter/client/v8 | jq -er .Dir) || die "cannot get the definitions of VolumeSnapshots"
  echo "$module/config/crd"
  ;;
*) die "usage: build.sh [--published|--objects|--endurance|--availability|--kstatus|--e2e|--snapshots]" ;;
esac

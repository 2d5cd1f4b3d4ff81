# shellcheck shell=bash
# quick_start.sh     runs the commands of the quick start in docs/kubernetes.md and of the README as they are written. Sourced by run.sh.
: "${here:?}"

# quick_start_commands STEP: prints the shell blocks of that numbered step.
quick_start_commands() {
  sed -n '/^## Quick start/,/^Without Docker/p' "$here/../../docs/kubernetes.md" | awk -v wanted="$1." '
    /^[0-9]+[.] / { step = $1 }
    /^   ```/ { is_code = $1 == "```sh"; next }
    is_code && step == wanted { print substr($0, 4) }'
}

# The nodes already have the image, so steps 1 and 2 only supply its name.
quick_start() {
  local image node commands
  image=$(quick_start_commands 1 | sed -n 's/^IMAGE=//p')
  for node in 1 2 3; do lab node "$node" exec ctr -n k8s.io images tag localhost/quorate:e2e "$image" || return 1; done
  commands=$(for number in 3 4 5; do quick_start_commands $number; done)
  (cd "$here/../.." && lab exec bash -euo pipefail -c "$commands") | tee /dev/stderr | grep -c ' https://kv-[012][.]kv-peer' | grep -x 3
}

# Removes that installation, and repeats it with the README's commands.
readme_installation() {
  local commands
  commands=$(awk '/^## / { section = $0 } /^```/ { is_code = !is_code; next } is_code && section == "## Install on Kubernetes"' "$here/../../README.md")
  lab exec kubectl delete namespace demo --timeout=2m && helm uninstall quorate-operator -n quorate-system --wait &&
    (cd "$here/../.." && lab exec bash -euo pipefail -c "$commands") && within 60 has_three_ready_members
}

has_three_ready_members() { [ "$(k get statefulset kv -o 'jsonpath={.status.readyReplicas}')" = 3 ]; }

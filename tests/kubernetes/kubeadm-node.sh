#!/usr/bin/env bash
# kubeadm-node.sh I     process 1 of a machine for kubeadm: containerd, and a kubelet once kubeadm has configured one.
set -euo pipefail
i=$1 home=$LAB_RUN/node$1
# shellcheck source=tests/kubernetes/node-setup.sh
. "$(dirname "$0")/node-setup.sh"
for fixed in /etc/kubernetes /var/lib/etcd; do
  mkdir -p "$fixed" "$home$fixed"
  mount --bind "$home$fixed" "$fixed"
done
chmod 0700 /var/lib/etcd
for image in "$LAB_RUN"/images/*.tar; do ctr -n k8s.io images import "$image" >/dev/null; done
while read -r source name; do ctr -n k8s.io images tag "$source" "$name" >/dev/null; done <"$LAB_RUN/images/tags"
touch "$home/ready"

# systemd restarts the kubelet in the same way.
while sleep 1; do
  if [ ! -e /var/lib/kubelet/config.yaml ] || ! compgen -G '/etc/kubernetes/*kubelet.conf' >/dev/null; then continue; fi
  kubelet --config /var/lib/kubelet/config.yaml --node-ip "10.90.0.1$i" --cgroup-root "/$LAB_CGROUP/node$i" \
    --kubeconfig /etc/kubernetes/kubelet.conf --bootstrap-kubeconfig /etc/kubernetes/bootstrap-kubelet.conf \
    >>"$LAB_RUN/log/kubelet$i.log" 2>&1 || true
done

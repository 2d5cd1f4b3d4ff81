#!/usr/bin/env bash
# node.sh I     node I of the lab: containerd, kubelet and kube-proxy inside mount, UTS, IPC, PID and network namespaces.
#
# Nothing outside these namespaces is written but the run folder and this node's cgroups. Ends when one of the three ends.
set -euo pipefail
i=$1 home=$LAB_RUN/node$1
export PATH=$LAB_RUN/path:$PATH
# shellcheck source=tests/kubernetes/node-setup.sh
. "$(dirname "$0")/node-setup.sh"

# The lease is renewed every 2 s and the controllers wait 16 s: quick to notice a dead node, slow enough for a busy machine.
cat > "$home/kubelet.yaml" <<Y
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: false}, webhook: {enabled: true}, x509: {clientCAFile: $LAB_RUN/keys/ca.crt}}
authorization: {mode: Webhook}
cgroupDriver: cgroupfs
cgroupRoot: /$LAB_CGROUP/node$i
failCgroupV1: false
failSwapOn: false
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
clusterDNS: [10.90.0.1]
clusterDomain: cluster.local
resolvConf: /etc/resolv.conf
nodeLeaseDurationSeconds: 8
nodeStatusUpdateFrequency: 2s
nodeStatusReportFrequency: 60s
maxPods: ${LAB_MAX_PODS:-110}
imageGCHighThresholdPercent: 100    # imported images could not be pulled again
evictionHard: {memory.available: 100Mi, nodefs.available: 200Mi, imagefs.available: 200Mi}
Y
cat > "$home/proxy.yaml" <<Y
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
mode: iptables
hostnameOverride: node$i
clientConnection: {kubeconfig: $LAB_RUN/proxy.conf}
clusterCIDR: 10.91.0.0/16
detectLocalMode: ClusterCIDR
conntrack: {maxPerCore: 0, tcpEstablishedTimeout: 0s, tcpCloseWaitTimeout: 0s}    # not ours to set in this namespace
Y
until curl -sk https://10.90.0.1:6443/livez >/dev/null; do sleep 0.2; done
kube-proxy --config "$home/proxy.yaml" >>"$LAB_RUN/log/kube-proxy$i.log" 2>&1 &
kubelet --config "$home/kubelet.yaml" --kubeconfig "$LAB_RUN/node$i.conf" --hostname-override "node$i" --node-ip "10.90.0.$((10 + i))" \
  --node-labels "topology.kubernetes.io/zone=zone$i" >>"$LAB_RUN/log/kubelet$i.log" 2>&1 &
wait -n || true
echo "a program of node$i ended; its last words are in containerd$i.log, kubelet$i.log or kube-proxy$i.log"
exit 1

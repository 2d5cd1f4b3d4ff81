---
# Source: quorate-cluster/templates/cluster.yaml
apiVersion: quorate.io/v1alpha1
kind: QuorateCluster
metadata:
  name: kv
  namespace: ops
  labels:
    app.kubernetes.io/instance: kv
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: quorate
    helm.sh/chart: quorate-cluster-0.4.0
    team: storage
  annotations:
    example.com/owner: storage
    helm.sh/resource-policy: keep
spec:
  config:
    autoCompaction:
      mode: periodic
      retention: 1h
    extraArgs:
    - --snapshot-rate=0
    quotaBackendBytes: 8589934592
  image:
    pullSecrets:
    - name: mirror
    repository: mirror.example.com/quorate/quorate
    tag: 0.1.0
  replicas: 5
  resources:
    limits:
      memory: 4Gi
    requests:
      cpu: 500m
      memory: 1Gi
  scheduling:
    antiAffinity: Required
  service:
    type: LoadBalancer
  storage:
    size: 20Gi
    storageClassName: fast
    whenDeleted: Delete
  tls:
    extraSANs:
    - kv.example.com

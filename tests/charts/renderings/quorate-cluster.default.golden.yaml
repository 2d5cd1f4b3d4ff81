---
# Source: quorate-cluster/templates/cluster.yaml
apiVersion: quorate.io/v1alpha1
kind: QuorateCluster
metadata:
  name: trial
  namespace: ops
  labels:
    app.kubernetes.io/instance: trial
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: quorate
    helm.sh/chart: quorate-cluster-0.4.0
spec:
  replicas: 3
  storage:
    size: 10Gi
    whenDeleted: Retain

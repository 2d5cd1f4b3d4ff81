---
# Source: quorate-cluster/templates/backup.yaml
apiVersion: v1
kind: Secret
metadata:
  name: trial-backup-credentials
  namespace: ops
  labels:
    app.kubernetes.io/instance: trial
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: quorate
    helm.sh/chart: quorate-cluster-0.4.0
data:
  "AWS_ACCESS_KEY_ID": "dGVzdGluZw=="
  "AWS_SECRET_ACCESS_KEY": "dGVzdGluZy1zZWNyZXQ="
---
# Source: quorate-cluster/templates/backup.yaml
apiVersion: v1
kind: Secret
metadata:
  name: trial-backup-key
  namespace: ops
  labels:
    app.kubernetes.io/instance: trial
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: quorate
    helm.sh/chart: quorate-cluster-0.4.0
  annotations:
    helm.sh/resource-policy: keep
immutable: true
data:
  key: "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWYwMTIzNDU2Nzg5YWJjZGVmMDEyMzQ1Njc4OWFiY2RlZg=="
---
# Source: quorate-cluster/templates/backup.yaml
apiVersion: quorate.io/v1alpha1
kind: QuorateBackupSchedule
metadata:
  name: trial
  namespace: ops
  labels:
    app.kubernetes.io/instance: trial
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: quorate
    helm.sh/chart: quorate-cluster-0.4.0
spec:
  clusterRef:
    name: trial
  incremental:
    interval: 5s
  keepFor: 7d
  schedule: '@daily'
  storeRef:
    name: trial
  verify:
    every: 1
---
# Source: quorate-cluster/templates/backup.yaml
apiVersion: quorate.io/v1alpha1
kind: QuorateBackupStore
metadata:
  name: trial
  namespace: ops
  labels:
    app.kubernetes.io/instance: trial
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: quorate
    helm.sh/chart: quorate-cluster-0.4.0
spec:
  encryption:
    secretRef:
      name: trial-backup-key
  s3:
    bucket: backups
    credentialsSecretRef:
      name: trial-backup-credentials
    region: eu-west-1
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
  bootstrap:
    auto:
      storeRef:
        name: trial
  replicas: 3
  service:
    members:
      address: kv-{ordinal}.example.com
    type: LoadBalancer
  storage:
    size: 10Gi
    whenDeleted: Retain

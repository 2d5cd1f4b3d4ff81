# A tenant's store, and its backups in the bucket that all tenants share. The schedule names a minute a year: the first full backup is made
# because the incremental ones lack one.
apiVersion: v1
kind: Secret
metadata: {name: bucket-keys}
stringData: {AWS_ACCESS_KEY_ID: testing, AWS_SECRET_ACCESS_KEY: testing-secret}
---
apiVersion: quorate.io/v1alpha1
kind: QuorateCluster
metadata: {name: kv}
spec:
  replicas: 3
  storage: {size: 1Gi, whenDeleted: Delete}
  resources: {requests: {cpu: 100m, memory: 32Mi}}
---
apiVersion: quorate.io/v1alpha1
kind: QuorateBackupStore
metadata: {name: bucket}
spec:
  s3: {bucket: backups, prefix: tenants, endpoint: "http://s3.demo.svc:7070", credentialsSecretRef: {name: bucket-keys}}
---
apiVersion: quorate.io/v1alpha1
kind: QuorateBackupSchedule
metadata: {name: nightly}
spec:
  clusterRef: {name: kv}
  storeRef: {name: bucket}
  schedule: "0 3 1 1 *"
  incremental: {interval: 2s}

# A store in the bucket of s3.yaml with a key, and a schedule whose incremental backups go there. The schedule itself names a minute a year:
# the first full backup is made because the incremental ones lack one.
apiVersion: v1
kind: Secret
metadata:
  name: sealing
stringData: {key: 9f1c0b7e55aa03d2c6e8f4b1907a2d3c4e5f60718293a4b5c6d7e8f901122334}
---
apiVersion: quorate.io/v1alpha1
kind: QuorateBackupStore
metadata:
  name: bucket
spec:
  s3: {bucket: backups, prefix: lab, endpoint: "http://s3.demo.svc:7070", credentialsSecretRef: {name: bucket-keys}}
  encryption: {secretRef: {name: sealing}}
---
apiVersion: quorate.io/v1alpha1
kind: QuorateBackupSchedule
metadata:
  name: flowing
spec:
  clusterRef: {name: kv}
  storeRef: {name: bucket}
  schedule: "0 3 1 1 *"
  keepLast: 2
  verify: {every: 1, schedule: "* * * * *"}
  incremental: {interval: 2s}

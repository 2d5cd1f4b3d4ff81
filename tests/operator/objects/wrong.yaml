# Stores on the S3 server of s3.yaml that cannot be used: one with wrong credentials, one that is nowhere; a backup to each.
apiVersion: v1
kind: Secret
metadata:
  name: wrong-keys
stringData: {AWS_ACCESS_KEY_ID: testing, AWS_SECRET_ACCESS_KEY: not-the-secret}
---
apiVersion: quorate.io/v1alpha1
kind: QuorateBackupStore
metadata:
  name: stranger
spec:
  s3: {bucket: backups, prefix: lab, endpoint: "http://s3.demo.svc:7070", credentialsSecretRef: {name: wrong-keys}}
---
apiVersion: quorate.io/v1alpha1
kind: QuorateBackupStore
metadata:
  name: unreachable
spec:
  s3: {bucket: backups, prefix: lab, endpoint: "http://nowhere.demo.svc:7070", credentialsSecretRef: {name: bucket-keys}}
---
apiVersion: quorate.io/v1alpha1
kind: QuorateBackup
metadata:
  name: to-stranger
spec:
  clusterRef: {name: kv}
  storeRef: {name: stranger}
---
apiVersion: quorate.io/v1alpha1
kind: QuorateBackup
metadata:
  name: to-nowhere
spec:
  clusterRef: {name: kv}
  storeRef: {name: unreachable}

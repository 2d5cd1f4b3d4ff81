# Stores that cannot be used: one on a claim that is not there, one whose key is not there.
apiVersion: quorate.io/v1alpha1
kind: QuorateBackupStore
metadata:
  name: nowhere
spec:
  volume: {claimName: no-such-claim}
---
apiVersion: quorate.io/v1alpha1
kind: QuorateBackupStore
metadata:
  name: locked
spec:
  volume: {claimName: backups}
  encryption: {secretRef: {name: no-such-key}}

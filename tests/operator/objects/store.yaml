# A place for backups on a volume.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: backups
spec:
  accessModes: [ReadWriteMany]
  resources: {requests: {storage: 1Gi}}
---
apiVersion: quorate.io/v1alpha1
kind: QuorateBackupStore
metadata:
  name: here
spec:
  volume: {claimName: backups}

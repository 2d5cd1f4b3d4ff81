# A backup of the cluster kv that is a snapshot of a member's volume, read through afterwards.
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata:
  name: folder
driver: quorate.test/folder
deletionPolicy: Delete
---
apiVersion: quorate.io/v1alpha1
kind: QuorateBackupStore
metadata:
  name: disks
spec:
  volumeSnapshot: {className: folder}
---
apiVersion: quorate.io/v1alpha1
kind: QuorateBackup
metadata:
  name: disk
spec:
  clusterRef: {name: kv}
  storeRef: {name: disks}
  verify: true

# A backup each minute, the newest one kept.
apiVersion: quorate.io/v1alpha1
kind: QuorateBackupSchedule
metadata:
  name: often
spec:
  clusterRef: {name: kv}
  storeRef: {name: here}
  schedule: "* * * * *"
  keepLast: 1

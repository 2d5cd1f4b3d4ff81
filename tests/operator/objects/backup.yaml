# One backup of the cluster kv, in the place that store.yaml makes.
apiVersion: quorate.io/v1alpha1
kind: QuorateBackup
metadata:
  name: first
spec:
  clusterRef: {name: kv}
  storeRef: {name: here}

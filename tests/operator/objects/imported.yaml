# A cluster that takes that etcd over.
apiVersion: quorate.io/v1alpha1
kind: QuorateCluster
metadata:
  name: taker
spec:
  storage: {size: 1Gi, whenDeleted: Delete}
  bootstrap:
    importFrom:
      endpoints: ["https://old-etcd.demo.svc:2379"]
      tlsSecretRef: {name: old-client}
      credentialsSecretRef: {name: old-root}

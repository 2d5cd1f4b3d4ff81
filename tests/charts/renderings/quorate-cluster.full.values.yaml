# Most fields of a QuorateCluster.
nameOverride: kv
labels: {team: storage}
annotations: {example.com/owner: storage}
keep: true
replicas: 5
image: {repository: mirror.example.com/quorate/quorate, tag: 0.1.0, pullSecrets: [{name: mirror}]}
storage: {size: 20Gi, storageClassName: fast, whenDeleted: Delete}
resources: {requests: {cpu: 500m, memory: 1Gi}, limits: {memory: 4Gi}}
scheduling: {antiAffinity: Required}
config: {quotaBackendBytes: 8589934592, autoCompaction: {mode: periodic, retention: 1h}, extraArgs: [--snapshot-rate=0]}
tls: {extraSANs: [kv.example.com]}
service: {type: LoadBalancer}

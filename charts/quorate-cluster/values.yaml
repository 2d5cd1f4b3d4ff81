# Values of the quorate-cluster chart. Except for nameOverride, labels, annotations and keep, each
# value is a field of the QuorateCluster spec. See `kubectl explain quoratecluster.spec`.

# Name of the cluster, and prefix of its Services and Secrets. Defaults to the release name.
nameOverride: ""
# Additional labels and annotations for the QuorateCluster.
labels: {}
annotations: {}
# Keep the cluster running when the release is uninstalled.
keep: false

# Number of members: 1, 3, 5 or 7. Set 0 to hibernate the cluster.
replicas: 3

storage:
  # Size of each member's volume.
  size: 10Gi
  # Whether to keep the volumes when the cluster is deleted: Retain or Delete.
  whenDeleted: Retain

# Examples of other fields:
#
# image: {repository: mirror.example.com/quorate/quorate, pullSecrets: [{name: mirror}]}
# resources: {requests: {cpu: 500m, memory: 1Gi}, limits: {memory: 4Gi}}
# scheduling: {antiAffinity: Required}
# inheritedMetadata: {labels: {team: platform}}
# config: {quotaBackendBytes: 2147483648}
# tls: {extraSANs: [kv.example.com]}
# service: {type: LoadBalancer}

# Values of the quorate-cluster chart. Except for nameOverride, labels, annotations, keep and
# backup, each value is a field of the QuorateCluster spec.
# See `kubectl explain quoratecluster.spec`.

# Name of the cluster, and prefix of its Services and Secrets. Defaults to the release name.
nameOverride: ""
# Additional labels and annotations for the objects of this chart.
labels: {}
annotations: {}
# Keep the cluster and its backups running when the release is uninstalled.
keep: false

# Number of members: 1, 3, 5 or 7. Set 0 to hibernate the cluster.
replicas: 3

storage:
  # Size of each member's volume.
  size: 10Gi
  # Whether to keep the volumes when the cluster is deleted: Retain or Delete.
  whenDeleted: Retain

# With one of s3, gcs, azure and volume, the cluster gets continuous, verified backups and
# bootstrap.auto. Any field of a QuorateBackupStore or QuorateBackupSchedule spec can be set here.
backup: {}
#   s3: {bucket: backups, region: eu-west-1}
#   credentials: {AWS_ACCESS_KEY_ID: ..., AWS_SECRET_ACCESS_KEY: ...}  # default: the pod's identity
#   encryptionKey: ...        # 64 hexadecimal digits; default: no encryption
#   schedule: "@daily"
#   keepFor: 7d

# Examples of other fields:
#
# hibernated: true            # keeps replicas; false does not undo `kubectl quorate hibernate`
# image: {repository: mirror.example.com/quorate/quorate, pullSecrets: [{name: mirror}]}
# resources: {requests: {cpu: 500m, memory: 1Gi}, limits: {memory: 4Gi}}
# scheduling: {antiAffinity: Required}
# inheritedMetadata: {labels: {team: platform}}
# config: {quotaBackendBytes: 2147483648}
# tls: {extraSANs: [kv.example.com]}
# service: {type: LoadBalancer}

# Values of the quorate-operator chart. values.schema.json rejects unknown values.

# Override the object names, which are derived from the chart name and the release name.
nameOverride: ""
fullnameOverride: ""

# Image of the operator. Clusters use it too, unless clusterImage is set.
image:
  registry: ""                # registry host, prepended to the repository
  repository: quorate/quorate
  tag: ""                     # defaults to the chart's appVersion
  digest: ""                  # sha256:...; takes precedence over the tag
  pullPolicy: IfNotPresent
  pullSecrets: []             # for the operator pod: [{name: ...}], in the release namespace

# Default image for clusters that do not set spec.image. Empty fields default to those of `image`.
clusterImage:
  registry: ""
  repository: ""
  tag: ""
  digest: ""

# Namespaces in which the operator manages clusters. Empty means all namespaces. With a list, the
# operator gets a Role in each listed namespace. The README lists its cluster-wide permissions.
watchNamespaces: []

# Additional node labels that a storage driver uses to bind a volume to a single node. If that node
# is deleted, the operator replaces the member. The labels of local volumes, OpenEBS, TopoLVM and
# the hostpath driver are built in. Never list a zone label: a zonal disk outlives its node.
volumeNodeLabels: []

# Number of clusters that may restart healthy members at once. With 0, no rollout starts. Repairs
# do not count, and never wait.
maxRollouts: 3

# Number of operator pods. Only the pod that holds the Lease is active; the others are standbys.
# More than one replica requires leaderElection.
replicas: 1
leaderElection: true

# Assigns the operator's Lease requests to the API server's leader-election priority level, so that
# the operator keeps its Lease when the API server is overloaded. The installer must be able to
# create FlowSchemas.
flowSchema:
  enabled: false

# The CRDs are templates, so `helm upgrade` updates them.
crds:
  # Set to false if another release or tool installs the CRDs.
  enabled: true
  # Keep the CRDs on uninstall. WARNING: if false, uninstalling deletes every cluster.
  keep: true

rbac:
  create: true
  # Adds Quorate's resources to the built-in admin, edit and view ClusterRoles.
  aggregate: true

serviceAccount:
  create: true
  name: ""                    # defaults to the release's full name
  annotations: {}

logLevel: info                # error, warn, info, debug, trace, or a filter such as info,kube=warn
extraEnv: []                  # cannot override the variables that the chart sets

resources:
  requests: {cpu: 100m, memory: 48Mi}
  limits: {memory: 256Mi}

podLabels: {}
podAnnotations: {}
# On OpenShift, the default IDs are omitted.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
nodeSelector: {}
tolerations: []
affinity: {}
topologySpreadConstraints: []
priorityClassName: ""

# Port of the operator's health and metrics endpoints.
metrics:
  port: 8080

# podMonitor and prometheusRule require the CRDs of the Prometheus Operator. podMonitor scrapes the
# operator and all members. Set the labels that your Prometheus selects.
podMonitor:
  enabled: false
  interval: 30s
  labels: {}
prometheusRule:
  enabled: false
  labels: {}
  # URL at which you publish docs/alerts.md. Each alert gets a runbook_url link to its section.
  runbookURL: ""

# Installs the dashboard as a ConfigMap for Grafana's sidecar.
dashboard:
  enabled: false
  labels: {grafana_dashboard: "1"}

# Allows ingress to the operator only on its metrics port, which also serves the probes. Requires a
# network plugin that enforces NetworkPolicies.
networkPolicy:
  enabled: false
  # The sources that may reach that port, such as Prometheus. Empty admits the pods of the namespace.
  metricsPeers: []

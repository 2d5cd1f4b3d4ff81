# Values of the chart quorate-operator. The README lists them; values.schema.json refuses what is not here.

# Names of the release's objects. Empty: the chart's and the release's.
nameOverride: ""
fullnameOverride: ""

# The image of the operator, and of the clusters unless clusterImage says otherwise.
image:
  registry: ""                # a mirror's host, put before the repository
  repository: quorate/quorate
  tag: ""                     # empty: the chart's appVersion
  digest: ""                  # sha256:...; wins over the tag
  pullPolicy: IfNotPresent
  pullSecrets: []             # of the operator: [{name: ...}], Secrets in the release's namespace

# The image of clusters that name none themselves. Empty fields: as in `image`.
clusterImage:
  registry: ""
  repository: ""
  tag: ""
  digest: ""

# Namespaces whose clusters are looked after. Empty: all of them. With a list the operator gets a Role in each, and elsewhere
# only what it needs to remove the finalizers of users and roles.
watchNamespaces: []

# Labels of nodes by which a storage driver names the one node whose disk a volume is on, beside those of local volumes, OpenEBS,
# TopoLVM and the hostpath driver. A member whose node is gone is then replaced. Never a zone's label: disks there outlive nodes.
volumeNodeLabels: []

# 2 gives a standby that takes over when the first stops; only the holder of the lease acts.
replicas: 1
leaderElection: true

# Puts the lease's requests into the API server's level for leader elections, so that a busy API server does not cost the lease.
flowSchema:
  enabled: false

# The custom resource definitions as templates, so that upgrades reach them. `keep` leaves them, and thereby every cluster, in
# place when the release is uninstalled. Turn `enabled` off when something else installs them.
crds:
  enabled: true
  keep: true

rbac:
  create: true
  # Lets the roles admin, edit and view of namespaces' users reach Quorate's resources.
  aggregate: true

serviceAccount:
  create: true
  name: ""                    # empty: the release's full name
  annotations: {}

logLevel: info                # error, warn, info, debug, trace
extraEnv: []

resources:
  requests: {cpu: 20m, memory: 48Mi}
  limits: {memory: 256Mi}

podLabels: {}
podAnnotations: {}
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

# Health and metrics of the operator.
metrics:
  port: 8080

# The rest needs the definitions of the Prometheus operator in the cluster.
podMonitor:
  enabled: false
  interval: 30s
  labels: {}
prometheusRule:
  enabled: false
  labels: {}
  # Where you publish docs/alerts.md: each alert then has the annotation runbook_url, which leads to its section.
  runbookURL: ""

# The dashboard as a ConfigMap that Grafana's sidecar picks up.
dashboard:
  enabled: false
  labels: {grafana_dashboard: "1"}

# Lets only metrics and probes reach the operator. Needs a network plugin that obeys policies.
networkPolicy:
  enabled: false

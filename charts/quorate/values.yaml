# Values of the quorate chart. values.schema.json rejects unknown values.
# Free-form strings are templates, except auth.rootPassword.
# replicaCount, tls.peer.enabled and auth.enabled cannot change after the first installation.

nameOverride: ""              # suffix of the objects' names; defaults to the chart's name or alias
fullnameOverride: ""          # name of the StatefulSet and the client Service, and the label app.kubernetes.io/name

replicaCount: 3               # 1, 3 or 5

# The members form a cluster only once. With false, they never do.
allowNewCluster: true

# Lets any pod read and change the data: turns off the generated password and peer certificate.
allowUnauthenticated: false

image:
  registry: ""                # global.imageRegistry takes precedence
  repository: quorate/quorate
  tag: ""                     # defaults to the chart's appVersion
  digest: ""                  # sha256:...; takes precedence over the tag
  pullPolicy: IfNotPresent
  pullSecrets: []             # names, or [{name: ...}]; added to global.imagePullSecrets

persistence:
  size: 8Gi                   # at least four times the quota, which is 2 GiB by default
  storageClass: ""            # global.storageClass takes precedence; defaults to global.defaultStorageClass; "-" for none
  labels: {}
  annotations: {}

# Each Secret needs tls.crt, tls.key and ca.crt.
tls:
  client:
    enabled: false
    existingSecret: ""
    clientCertAuth: true      # require client certificates; false needs no ca.crt
  peer:
    # enabled: true           # defaults to false only with allowUnauthenticated and without a Secret
    existingSecret: ""        # defaults to a generated certificate
    migration: ""             # Permissive, then Strict: adds peer TLS to a running cluster

# The cluster starts with authentication and the user root. Without a password or a Secret, it generates one.
auth:
  # enabled: true             # defaults to false only with client certificates or allowUnauthenticated, and without a password
  rootPassword: ""
  existingSecret: ""
  existingSecretKey: password

backup:
  url: ""                     # s3://BUCKET/PREFIX, gs://..., az://..., or a ReadWriteMany volume of extraVolumes
  credentialsSecret: ""       # its keys become variables, such as AWS_ACCESS_KEY_ID
  encryptionSecret: ""        # its values are encryption keys
  retention: 168h
  fullInterval: 24h

# Replaces the cluster with the data of one member or of a backup. Follow the steps in README.md.
recovery:
  id: ""                      # a name that no earlier recovery has used; keep it afterwards
  member: 0                   # ordinal of the member whose data is kept
  restore:
    enabled: false            # run only member 0, and first restore its volume
    url: ""                   # defaults to backup.url
    args: []                  # such as --time=2026-11-21T10:15:00Z

extraArgs: []                 # server flags, as --name=value
extraEnv: []                  # for the server and the restore
extraVolumes: []
extraVolumeMounts: []         # for the server and the restore
initContainers: []            # or sidecars, with restartPolicy: Always

# The server sizes its caches from the memory limit: see docs/sizing.md#memory.
resources:
  requests: {cpu: 100m, memory: 256Mi}

# /livez does not depend on the other members, so a network partition restarts no member.
startupProbe:
  httpGet: {path: /livez, port: metrics}
  periodSeconds: 2
  timeoutSeconds: 5
  failureThreshold: 1800
livenessProbe:
  httpGet: {path: /livez, port: metrics}
  periodSeconds: 15
  timeoutSeconds: 5
  failureThreshold: 8
# /readyz makes a linearizable read, so a rollout waits until the member has caught up.
readinessProbe:
  httpGet: {path: /readyz, port: metrics}
  periodSeconds: 5
  timeoutSeconds: 5
  failureThreshold: 2
# Pause between two restarts of a rollout. Kubernetes before 1.34 waits only for readiness.
minReadySeconds: 5
# Time to transfer leadership and finish requests.
terminationGracePeriodSeconds: 30

# On OpenShift, the default IDs are omitted.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}

antiAffinity: Preferred       # Preferred, Required or None; between nodes, and added to affinity
affinity: {}
topologySpreadConstraints:    # labelSelector defaults to the members
  - {maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: ScheduleAnyway}
nodeSelector: {}
tolerations: []
priorityClassName: ""

commonLabels: {}              # on every object except the volume claims
commonAnnotations: {}
podLabels: {}
podAnnotations: {}

service:
  type: ClusterIP
  labels: {}
  annotations: {}

# Do not share the account, because it can read the generated credentials.
serviceAccount:
  create: true
  name: ""
  annotations: {}

rbac:
  create: true                # the Role of the init container, as in templates/rbac.yaml

# Allows one eviction at a time, and counts a pod with an unready sidecar as down. A single member has none.
podDisruptionBudget:
  enabled: true

# Needs the Prometheus Operator. The alert rules are in the chart quorate-operator.
serviceMonitor:
  enabled: false
  interval: 30s
  labels: {}

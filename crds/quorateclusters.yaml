# Printed by `quorate-operator crd`; do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: quorateclusters.quorate.io
spec:
  group: quorate.io
  names:
    categories:
    - quorate
    kind: QuorateCluster
    plural: quorateclusters
    shortNames:
    - qc
    singular: quoratecluster
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.phase
      name: Status
      type: string
    - jsonPath: .status.summary
      name: Members
      type: string
    - jsonPath: .status.leader
      name: Leader
      type: string
    - jsonPath: .status.version
      name: Version
      type: string
    - jsonPath: .status.dbSize
      name: DB
      priority: 1
      type: string
    - jsonPath: .status.operation.step
      name: Operation
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: 'A Quorate cluster: a replicated store that speaks etcd''s v3 API.'
        properties:
          spec:
            description: 'A Quorate cluster: a replicated store that speaks etcd''s v3 API.'
            properties:
              auth:
                description: Authentication of clients.
                nullable: true
                properties:
                  allowMissingClientUser:
                    description: Enable authentication on a cluster in use even though it has no user `client`. This locks out the clients that use NAME-client-tls.
                    nullable: true
                    type: boolean
                  enabled:
                    description: |-
                      True: clients may do what the roles of their user permit, and nothing without one. The user is the one of their password, or else the
                      common name of their certificate; that in the Secret NAME-client-tls is `client`. Default: as `quoratectl auth` has left it.
                    type: boolean
                required:
                - enabled
                type: object
              bootstrap:
                description: Where the initial data comes from. Only the fields of `importFrom` can change later.
                nullable: true
                properties:
                  fromVolumes:
                    description: |-
                      Adopt the volumes of a deleted cluster of this name (`storage.whenDeleted: Retain`): the same cluster id, members and revisions.
                      `tls.mode` must be the same as before.
                    type: boolean
                  importFrom:
                    description: 'Take over a running etcd: with its revisions, leases and users, and a pause of about a second.'
                    nullable: true
                    properties:
                      credentialsSecretRef:
                        description: Secret with `username` and `password` of a user with the role root, where it asks for one.
                        nullable: true
                        properties:
                          name:
                            description: Its name.
                            type: string
                        required:
                        - name
                        type: object
                      cutover:
                        default: Manual
                        description: When it is handed over.
                        enum:
                        - Manual
                        - Automatic
                        type: string
                      endpoints:
                        description: Its client URLs, all members', such as `https://10.0.0.1:2379`.
                        items:
                          maxLength: 512
                          type: string
                        maxItems: 32
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: atomic
                        x-kubernetes-validations:
                        - message: an endpoint is http:// or https://, a host and a port, such as https://10.0.0.1:2379
                          rule: self.all(url, url.matches('^https?://[^/,[:space:]]+$'))
                      tlsSecretRef:
                        description: |-
                          Secret with `ca.crt`, the authority that signed its certificate, and `tls.crt` and `tls.key`, a certificate that it lets in. Default:
                          none is shown, and the system's authorities are trusted.
                        nullable: true
                        properties:
                          name:
                            description: Its name.
                            type: string
                        required:
                        - name
                        type: object
                    required:
                    - endpoints
                    type: object
                  restore:
                    description: Start from a backup. The revision is raised far above the backup's, so that clients that have seen later revisions notice.
                    nullable: true
                    properties:
                      backupRef:
                        description: A QuorateBackup of this namespace.
                        nullable: true
                        properties:
                          name:
                            description: Its name.
                            minLength: 1
                            type: string
                        required:
                        - name
                        type: object
                      location:
                        description: |-
                          The object's name in the store, as in a QuorateBackup's status; or its directory, ending in a slash, for the newest full backup in
                          it.
                        maxLength: 1024
                        minLength: 1
                        nullable: true
                        type: string
                      revision:
                        description: |-
                          Restore the state at this revision instead of the backup's: from the newest full backup at or below it in the same directory, and
                          the incremental backups after it.
                        format: int64
                        minimum: 1.0
                        nullable: true
                        type: integer
                      storeRef:
                        description: A QuorateBackupStore of this namespace.
                        nullable: true
                        properties:
                          name:
                            description: Its name.
                            minLength: 1
                            type: string
                        required:
                        - name
                        type: object
                      time:
                        description: Restore the newest recorded state at or before this time, by the cluster's clock, in the same way.
                        format: date-time
                        nullable: true
                        type: string
                    type: object
                    x-kubernetes-validations:
                    - message: set either backupRef, or storeRef and location
                      rule: has(self.backupRef) != (has(self.storeRef) && has(self.location)) && has(self.storeRef) == has(self.location)
                    - message: set either revision or time
                      rule: '!has(self.revision) || !has(self.time)'
                type: object
                x-kubernetes-validations:
                - message: 'bootstrap cannot be changed after creation: create a new cluster'
                  rule: 'has(self.importFrom) ? has(oldSelf.importFrom) : self == oldSelf'
                - message: 'name a backup to restore or a store to import from, or set fromVolumes to true: one of these'
                  rule: '[has(self.restore), has(self.importFrom), has(self.fromVolumes) && self.fromVolumes].exists_one(given, given)'
              config:
                default: {}
                description: Settings of the server. A change restarts the members one by one, the leader last.
                properties:
                  autoCompaction:
                    description: Compaction by the server itself. Not needed under a kube-apiserver, which compacts by itself.
                    nullable: true
                    properties:
                      mode:
                        description: By time or by number of revisions.
                        enum:
                        - periodic
                        - revision
                        type: string
                      retention:
                        description: 'History to keep: a duration such as `1h`, or a number of revisions.'
                        maxLength: 32
                        type: string
                        x-kubernetes-validations:
                        - message: retention is a duration such as 1h, or a number
                          rule: self.matches('^[0-9]+(h|m|s)?$')
                    required:
                    - mode
                    - retention
                    type: object
                  electionTimeout:
                    description: 'Time without a leader after which members start an election, in milliseconds; at least five heartbeats. Default: the server''s.'
                    format: int32
                    maximum: 60000.0
                    minimum: 50.0
                    nullable: true
                    type: integer
                  extraArgs:
                    description: Further flags of the server, each as one argument (`--flag=value`).
                    items:
                      maxLength: 512
                      type: string
                    maxItems: 64
                    type: array
                    x-kubernetes-list-type: atomic
                    x-kubernetes-validations:
                    - message: 'this flag is set by the operator: use its field in spec instead'
                      rule: self.all(arg, !arg.matches('^--?(name|data-dir|boot-ticket|bootstrap-config|config-file|listen-[a-z-]+|initial-[a-z-]+|advertise-[a-z-]+|force-new-cluster|cert-file|key-file|trusted-ca-file|client-cert-auth|peer-[a-z-]+|auto-tls|quota-backend-bytes|auto-compaction-[a-z]+|max-request-bytes|heartbeat-interval|election-timeout|log-level)(=|$)'))
                  heartbeatInterval:
                    description: 'Time between heartbeats, milliseconds. Default: the server''s.'
                    format: int32
                    maximum: 60000.0
                    minimum: 10.0
                    nullable: true
                    type: integer
                  logLevel:
                    description: Log level of the server.
                    enum:
                    - debug
                    - info
                    - warn
                    - error
                    - null
                    nullable: true
                    type: string
                  maxRequestBytes:
                    description: 'Largest request, in bytes or as a quantity. Default: the server''s.'
                    minimum: 1.0
                    nullable: true
                    pattern: ^[1-9][0-9]{0,17}$|^[1-9][0-9]{0,5}([.][0-9]{1,3})?([kMGT]|[KMGT]i)$
                    x-kubernetes-int-or-string: true
                  quotaBackendBytes:
                    description: 'Quota of the data, in bytes or as a quantity such as 8Gi; beyond it writes are refused. Default: the server''s.'
                    minimum: 1.0
                    nullable: true
                    pattern: ^[1-9][0-9]{0,17}$|^[1-9][0-9]{0,5}([.][0-9]{1,3})?([kMGT]|[KMGT]i)$
                    x-kubernetes-int-or-string: true
                type: object
                x-kubernetes-validations:
                - message: electionTimeout (default 1000) must be at least five times heartbeatInterval (default 100)
                  rule: '(has(self.electionTimeout) ? self.electionTimeout : 1000) >= 5 * (has(self.heartbeatInterval) ? self.heartbeatInterval : 100)'
              image:
                default: {}
                description: Where the server's image comes from.
                properties:
                  digest:
                    description: Digest, such as `sha256:...`; wins over the tag.
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: 'a digest is sha256: and 64 hexadecimal digits'
                      rule: self.matches('^sha256:[0-9a-f]{64}$')
                  pullPolicy:
                    description: 'When the image is pulled. Default: as Kubernetes decides by the tag.'
                    enum:
                    - Always
                    - IfNotPresent
                    - Never
                    - null
                    nullable: true
                    type: string
                  pullSecrets:
                    description: Secrets with registry credentials.
                    items:
                      description: Another object of the same namespace.
                      properties:
                        name:
                          description: Its name.
                          type: string
                      required:
                      - name
                      type: object
                    type: array
                    x-kubernetes-list-type: atomic
                  repository:
                    description: Registry and path, without a tag.
                    nullable: true
                    type: string
                  tag:
                    description: 'Tag. Default: `spec.version`.'
                    nullable: true
                    type: string
                type: object
              maintenance:
                default:
                  fullStore:
                    action: Heal
                    keepRevisions: 1000
                description: Scheduled compaction and defragmentation, and what to do when the quota is exceeded.
                properties:
                  compaction:
                    description: Compaction. Not needed under a kube-apiserver, which compacts by itself.
                    nullable: true
                    properties:
                      keepFor:
                        description: How long to keep revisions, such as 30m, 12h or 7d; as exact as the schedule is frequent.
                        maxLength: 16
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: keepFor is a number and m, h or d, such as 12h
                          rule: self.matches('^[1-9][0-9]{0,5}[mhd]$')
                      keepRevisions:
                        description: Number of newest revisions to keep.
                        format: int64
                        minimum: 0.0
                        nullable: true
                        type: integer
                      schedule:
                        description: 'Five fields as in crontab: minute, hour, day of month, month, day of week.'
                        maxLength: 128
                        type: string
                        x-kubernetes-validations:
                        - message: a schedule is five fields as in crontab, such as 0 3 * * *, or a macro such as @daily
                          rule: self.matches('^[[:space:]]*(@yearly|@annually|@monthly|@weekly|@daily|@midnight|@hourly|([*]|0*([0-5]?[0-9])(-0*([0-5]?[0-9]))?)(/0*[1-9][0-9]*)?(,([*]|0*([0-5]?[0-9])(-0*([0-5]?[0-9]))?)(/0*[1-9][0-9]*)?)*[[:space:]]+([*]|0*(1?[0-9]|2[0-3])(-0*(1?[0-9]|2[0-3]))?)(/0*[1-9][0-9]*)?(,([*]|0*(1?[0-9]|2[0-3])(-0*(1?[0-9]|2[0-3]))?)(/0*[1-9][0-9]*)?)*[[:space:]]+([*]|0*([1-9]|[12][0-9]|3[01])(-0*([1-9]|[12][0-9]|3[01]))?)(/0*[1-9][0-9]*)?(,([*]|0*([1-9]|[12][0-9]|3[01])(-0*([1-9]|[12][0-9]|3[01]))?)(/0*[1-9][0-9]*)?)*[[:space:]]+([*]|0*([1-9]|1[0-2])(-0*([1-9]|1[0-2]))?)(/0*[1-9][0-9]*)?(,([*]|0*([1-9]|1[0-2])(-0*([1-9]|1[0-2]))?)(/0*[1-9][0-9]*)?)*[[:space:]]+([*]|0*([0-7])(-0*([0-7]))?)(/0*[1-9][0-9]*)?(,([*]|0*([0-7])(-0*([0-7]))?)(/0*[1-9][0-9]*)?)*)[[:space:]]*$')
                    required:
                    - schedule
                    type: object
                    x-kubernetes-validations:
                    - message: set exactly one of keepRevisions and keepFor
                      rule: has(self.keepRevisions) != has(self.keepFor)
                  fullStore:
                    default:
                      action: Heal
                      keepRevisions: 1000
                    description: 'Deprecated: use quotaExceeded, which wins.'
                    properties:
                      action:
                        default: Heal
                        description: '`Heal`: compact, defragment and disarm the alarm if that frees enough space. `Report`: only report it in the status.'
                        enum:
                        - Heal
                        - Report
                        type: string
                      keepRevisions:
                        default: 1000
                        description: Number of newest revisions to keep.
                        format: int64
                        minimum: 0.0
                        type: integer
                    type: object
                  quotaExceeded:
                    description: 'What to do when the quota is exceeded (alarm NOSPACE). Default: `{action: Heal, keepRevisions: 1000}`.'
                    nullable: true
                    properties:
                      action:
                        default: Heal
                        description: '`Heal`: compact, defragment and disarm the alarm if that frees enough space. `Report`: only report it in the status.'
                        enum:
                        - Heal
                        - Report
                        type: string
                      keepRevisions:
                        default: 1000
                        description: Number of newest revisions to keep.
                        format: int64
                        minimum: 0.0
                        type: integer
                    type: object
                  reclaim:
                    description: Defragmentation of the members, one by one, the leader last.
                    nullable: true
                    properties:
                      minFreeBytes:
                        default: 104857600
                        description: Skip members with less free space than this, in bytes.
                        format: int64
                        minimum: 0.0
                        type: integer
                      minFreePercent:
                        default: 45
                        description: Skip members with less free space than this percentage of their size on disk.
                        format: int32
                        maximum: 100.0
                        minimum: 0.0
                        type: integer
                      schedule:
                        description: 'Five fields as in crontab: minute, hour, day of month, month, day of week.'
                        maxLength: 128
                        type: string
                        x-kubernetes-validations:
                        - message: a schedule is five fields as in crontab, such as 0 3 * * *, or a macro such as @daily
                          rule: self.matches('^[[:space:]]*(@yearly|@annually|@monthly|@weekly|@daily|@midnight|@hourly|([*]|0*([0-5]?[0-9])(-0*([0-5]?[0-9]))?)(/0*[1-9][0-9]*)?(,([*]|0*([0-5]?[0-9])(-0*([0-5]?[0-9]))?)(/0*[1-9][0-9]*)?)*[[:space:]]+([*]|0*(1?[0-9]|2[0-3])(-0*(1?[0-9]|2[0-3]))?)(/0*[1-9][0-9]*)?(,([*]|0*(1?[0-9]|2[0-3])(-0*(1?[0-9]|2[0-3]))?)(/0*[1-9][0-9]*)?)*[[:space:]]+([*]|0*([1-9]|[12][0-9]|3[01])(-0*([1-9]|[12][0-9]|3[01]))?)(/0*[1-9][0-9]*)?(,([*]|0*([1-9]|[12][0-9]|3[01])(-0*([1-9]|[12][0-9]|3[01]))?)(/0*[1-9][0-9]*)?)*[[:space:]]+([*]|0*([1-9]|1[0-2])(-0*([1-9]|1[0-2]))?)(/0*[1-9][0-9]*)?(,([*]|0*([1-9]|1[0-2])(-0*([1-9]|1[0-2]))?)(/0*[1-9][0-9]*)?)*[[:space:]]+([*]|0*([0-7])(-0*([0-7]))?)(/0*[1-9][0-9]*)?(,([*]|0*([0-7])(-0*([0-7]))?)(/0*[1-9][0-9]*)?)*)[[:space:]]*$')
                    required:
                    - schedule
                    type: object
                  timeZone:
                    description: 'The time zone of both schedules, such as Europe/Berlin. Default: UTC.'
                    maxLength: 64
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: use a time zone such as Europe/Berlin
                      rule: '!self.matches(''^[A-Z][a-z]+/[A-Z][a-z]+(_[A-Z][a-z]+)?$'') || timestamp(''2000-01-01T00:00:00Z'').getHours(self) >= 0'
                type: object
              networkPolicy:
                default:
                  enabled: false
                description: A NetworkPolicy for the members.
                properties:
                  enabled:
                    default: false
                    description: 'True: only members can reach the peer port; everyone can reach the client and metrics ports. Off by default.'
                    type: boolean
                type: object
              paused:
                default: false
                description: |-
                  True: the operator changes nothing in this cluster and only updates its status. Certificates are not renewed either; the condition
                  CertificatesReady tells when one is overdue.
                type: boolean
              pod:
                default: {}
                description: Labels, annotations and other settings of the pods.
                properties:
                  annotations:
                    additionalProperties:
                      type: string
                    description: Annotations; the operator's own win.
                    type: object
                  labels:
                    additionalProperties:
                      type: string
                    description: Labels; the operator's own win.
                    type: object
                  overrides:
                    description: |-
                      An untyped patch of the members' pod spec, merged after `podTemplate` and in the same way. A null removes a field, which needs
                      `kubectl apply --server-side`, and `$patch: delete` removes an item of a list.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  serviceAccountName:
                    description: 'Service account. Default: one created for the cluster, without permissions.'
                    nullable: true
                    type: string
                  terminationGracePeriodSeconds:
                    description: 'How long a member may take to hand over leadership and stop, seconds. Default: 30.'
                    format: int64
                    maximum: 3600.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                type: object
              podTemplate:
                description: |-
                  A pod template that is merged into the members and into the pods for backups, restores and imports. Containers, variables and
                  volumes are matched by name. The container `quorate` is the server, `agent` is the container of the other pods, and any further
                  container is a sidecar of the members.
                properties:
                  metadata:
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        type: object
                      labels:
                        additionalProperties:
                          type: string
                        type: object
                    type: object
                  spec:
                    properties:
                      activeDeadlineSeconds:
                        format: int64
                        type: integer
                      affinity:
                        properties:
                          nodeAffinity:
                            properties:
                              preferredDuringSchedulingIgnoredDuringExecution:
                                items:
                                  properties:
                                    preference:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchFields:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                      type: object
                                    weight:
                                      format: int32
                                      type: integer
                                  required:
                                  - preference
                                  - weight
                                  type: object
                                type: array
                              requiredDuringSchedulingIgnoredDuringExecution:
                                properties:
                                  nodeSelectorTerms:
                                    items:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchFields:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                      type: object
                                    type: array
                                required:
                                - nodeSelectorTerms
                                type: object
                            type: object
                          podAffinity:
                            properties:
                              preferredDuringSchedulingIgnoredDuringExecution:
                                items:
                                  properties:
                                    podAffinityTerm:
                                      properties:
                                        labelSelector:
                                          properties:
                                            matchExpressions:
                                              items:
                                                properties:
                                                  key:
                                                    type: string
                                                  operator:
                                                    type: string
                                                  values:
                                                    items:
                                                      type: string
                                                    type: array
                                                required:
                                                - key
                                                - operator
                                                type: object
                                              type: array
                                            matchLabels:
                                              additionalProperties:
                                                type: string
                                              type: object
                                          type: object
                                        matchLabelKeys:
                                          items:
                                            type: string
                                          type: array
                                        mismatchLabelKeys:
                                          items:
                                            type: string
                                          type: array
                                        namespaceSelector:
                                          properties:
                                            matchExpressions:
                                              items:
                                                properties:
                                                  key:
                                                    type: string
                                                  operator:
                                                    type: string
                                                  values:
                                                    items:
                                                      type: string
                                                    type: array
                                                required:
                                                - key
                                                - operator
                                                type: object
                                              type: array
                                            matchLabels:
                                              additionalProperties:
                                                type: string
                                              type: object
                                          type: object
                                        namespaces:
                                          items:
                                            type: string
                                          type: array
                                        topologyKey:
                                          type: string
                                      required:
                                      - topologyKey
                                      type: object
                                    weight:
                                      format: int32
                                      type: integer
                                  required:
                                  - podAffinityTerm
                                  - weight
                                  type: object
                                type: array
                              requiredDuringSchedulingIgnoredDuringExecution:
                                items:
                                  properties:
                                    labelSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                    matchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    mismatchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    namespaceSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                    namespaces:
                                      items:
                                        type: string
                                      type: array
                                    topologyKey:
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                type: array
                            type: object
                          podAntiAffinity:
                            properties:
                              preferredDuringSchedulingIgnoredDuringExecution:
                                items:
                                  properties:
                                    podAffinityTerm:
                                      properties:
                                        labelSelector:
                                          properties:
                                            matchExpressions:
                                              items:
                                                properties:
                                                  key:
                                                    type: string
                                                  operator:
                                                    type: string
                                                  values:
                                                    items:
                                                      type: string
                                                    type: array
                                                required:
                                                - key
                                                - operator
                                                type: object
                                              type: array
                                            matchLabels:
                                              additionalProperties:
                                                type: string
                                              type: object
                                          type: object
                                        matchLabelKeys:
                                          items:
                                            type: string
                                          type: array
                                        mismatchLabelKeys:
                                          items:
                                            type: string
                                          type: array
                                        namespaceSelector:
                                          properties:
                                            matchExpressions:
                                              items:
                                                properties:
                                                  key:
                                                    type: string
                                                  operator:
                                                    type: string
                                                  values:
                                                    items:
                                                      type: string
                                                    type: array
                                                required:
                                                - key
                                                - operator
                                                type: object
                                              type: array
                                            matchLabels:
                                              additionalProperties:
                                                type: string
                                              type: object
                                          type: object
                                        namespaces:
                                          items:
                                            type: string
                                          type: array
                                        topologyKey:
                                          type: string
                                      required:
                                      - topologyKey
                                      type: object
                                    weight:
                                      format: int32
                                      type: integer
                                  required:
                                  - podAffinityTerm
                                  - weight
                                  type: object
                                type: array
                              requiredDuringSchedulingIgnoredDuringExecution:
                                items:
                                  properties:
                                    labelSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                    matchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    mismatchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    namespaceSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                    namespaces:
                                      items:
                                        type: string
                                      type: array
                                    topologyKey:
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                type: array
                            type: object
                        type: object
                      automountServiceAccountToken:
                        type: boolean
                      containers:
                        items:
                          properties:
                            args:
                              items:
                                type: string
                              type: array
                            command:
                              items:
                                type: string
                              type: array
                            env:
                              items:
                                properties:
                                  name:
                                    type: string
                                  value:
                                    type: string
                                  valueFrom:
                                    properties:
                                      configMapKeyRef:
                                        properties:
                                          key:
                                            type: string
                                          name:
                                            type: string
                                          optional:
                                            type: boolean
                                        required:
                                        - key
                                        - name
                                        type: object
                                      fieldRef:
                                        properties:
                                          apiVersion:
                                            type: string
                                          fieldPath:
                                            type: string
                                        required:
                                        - fieldPath
                                        type: object
                                      resourceFieldRef:
                                        properties:
                                          containerName:
                                            type: string
                                          divisor:
                                            nullable: true
                                            x-kubernetes-int-or-string: true
                                          resource:
                                            type: string
                                        required:
                                        - resource
                                        type: object
                                      secretKeyRef:
                                        properties:
                                          key:
                                            type: string
                                          name:
                                            type: string
                                          optional:
                                            type: boolean
                                        required:
                                        - key
                                        - name
                                        type: object
                                    type: object
                                required:
                                - name
                                type: object
                              type: array
                            envFrom:
                              items:
                                properties:
                                  configMapRef:
                                    properties:
                                      name:
                                        type: string
                                      optional:
                                        type: boolean
                                    required:
                                    - name
                                    type: object
                                  prefix:
                                    type: string
                                  secretRef:
                                    properties:
                                      name:
                                        type: string
                                      optional:
                                        type: boolean
                                    required:
                                    - name
                                    type: object
                                type: object
                              type: array
                            image:
                              type: string
                            imagePullPolicy:
                              type: string
                            lifecycle:
                              properties:
                                postStart:
                                  properties:
                                    exec:
                                      properties:
                                        command:
                                          items:
                                            type: string
                                          type: array
                                      type: object
                                    httpGet:
                                      properties:
                                        host:
                                          type: string
                                        httpHeaders:
                                          items:
                                            properties:
                                              name:
                                                type: string
                                              value:
                                                type: string
                                            required:
                                            - name
                                            - value
                                            type: object
                                          type: array
                                        path:
                                          type: string
                                        port:
                                          x-kubernetes-int-or-string: true
                                        scheme:
                                          type: string
                                      required:
                                      - port
                                      type: object
                                    sleep:
                                      properties:
                                        seconds:
                                          format: int64
                                          type: integer
                                      required:
                                      - seconds
                                      type: object
                                    tcpSocket:
                                      properties:
                                        host:
                                          type: string
                                        port:
                                          x-kubernetes-int-or-string: true
                                      required:
                                      - port
                                      type: object
                                  type: object
                                preStop:
                                  properties:
                                    exec:
                                      properties:
                                        command:
                                          items:
                                            type: string
                                          type: array
                                      type: object
                                    httpGet:
                                      properties:
                                        host:
                                          type: string
                                        httpHeaders:
                                          items:
                                            properties:
                                              name:
                                                type: string
                                              value:
                                                type: string
                                            required:
                                            - name
                                            - value
                                            type: object
                                          type: array
                                        path:
                                          type: string
                                        port:
                                          x-kubernetes-int-or-string: true
                                        scheme:
                                          type: string
                                      required:
                                      - port
                                      type: object
                                    sleep:
                                      properties:
                                        seconds:
                                          format: int64
                                          type: integer
                                      required:
                                      - seconds
                                      type: object
                                    tcpSocket:
                                      properties:
                                        host:
                                          type: string
                                        port:
                                          x-kubernetes-int-or-string: true
                                      required:
                                      - port
                                      type: object
                                  type: object
                                stopSignal:
                                  type: string
                              type: object
                            livenessProbe:
                              properties:
                                exec:
                                  properties:
                                    command:
                                      items:
                                        type: string
                                      type: array
                                  type: object
                                failureThreshold:
                                  format: int32
                                  type: integer
                                grpc:
                                  properties:
                                    port:
                                      format: int32
                                      type: integer
                                    service:
                                      type: string
                                  required:
                                  - port
                                  type: object
                                httpGet:
                                  properties:
                                    host:
                                      type: string
                                    httpHeaders:
                                      items:
                                        properties:
                                          name:
                                            type: string
                                          value:
                                            type: string
                                        required:
                                        - name
                                        - value
                                        type: object
                                      type: array
                                    path:
                                      type: string
                                    port:
                                      x-kubernetes-int-or-string: true
                                    scheme:
                                      type: string
                                  required:
                                  - port
                                  type: object
                                initialDelaySeconds:
                                  format: int32
                                  type: integer
                                periodSeconds:
                                  format: int32
                                  type: integer
                                successThreshold:
                                  format: int32
                                  type: integer
                                tcpSocket:
                                  properties:
                                    host:
                                      type: string
                                    port:
                                      x-kubernetes-int-or-string: true
                                  required:
                                  - port
                                  type: object
                                terminationGracePeriodSeconds:
                                  format: int64
                                  type: integer
                                timeoutSeconds:
                                  format: int32
                                  type: integer
                              type: object
                            name:
                              type: string
                            ports:
                              items:
                                properties:
                                  containerPort:
                                    format: int32
                                    type: integer
                                  hostIP:
                                    type: string
                                  hostPort:
                                    format: int32
                                    type: integer
                                  name:
                                    type: string
                                  protocol:
                                    type: string
                                required:
                                - containerPort
                                type: object
                              type: array
                            readinessProbe:
                              properties:
                                exec:
                                  properties:
                                    command:
                                      items:
                                        type: string
                                      type: array
                                  type: object
                                failureThreshold:
                                  format: int32
                                  type: integer
                                grpc:
                                  properties:
                                    port:
                                      format: int32
                                      type: integer
                                    service:
                                      type: string
                                  required:
                                  - port
                                  type: object
                                httpGet:
                                  properties:
                                    host:
                                      type: string
                                    httpHeaders:
                                      items:
                                        properties:
                                          name:
                                            type: string
                                          value:
                                            type: string
                                        required:
                                        - name
                                        - value
                                        type: object
                                      type: array
                                    path:
                                      type: string
                                    port:
                                      x-kubernetes-int-or-string: true
                                    scheme:
                                      type: string
                                  required:
                                  - port
                                  type: object
                                initialDelaySeconds:
                                  format: int32
                                  type: integer
                                periodSeconds:
                                  format: int32
                                  type: integer
                                successThreshold:
                                  format: int32
                                  type: integer
                                tcpSocket:
                                  properties:
                                    host:
                                      type: string
                                    port:
                                      x-kubernetes-int-or-string: true
                                  required:
                                  - port
                                  type: object
                                terminationGracePeriodSeconds:
                                  format: int64
                                  type: integer
                                timeoutSeconds:
                                  format: int32
                                  type: integer
                              type: object
                            resizePolicy:
                              items:
                                properties:
                                  resourceName:
                                    type: string
                                  restartPolicy:
                                    type: string
                                required:
                                - resourceName
                                - restartPolicy
                                type: object
                              type: array
                            resources:
                              properties:
                                claims:
                                  items:
                                    properties:
                                      name:
                                        type: string
                                      request:
                                        type: string
                                    required:
                                    - name
                                    type: object
                                  type: array
                                limits:
                                  additionalProperties:
                                    pattern: ^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][+-]?[0-9]+)?$
                                    x-kubernetes-int-or-string: true
                                  type: object
                                requests:
                                  additionalProperties:
                                    pattern: ^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][+-]?[0-9]+)?$
                                    x-kubernetes-int-or-string: true
                                  type: object
                              type: object
                            restartPolicy:
                              type: string
                            securityContext:
                              properties:
                                allowPrivilegeEscalation:
                                  type: boolean
                                appArmorProfile:
                                  properties:
                                    localhostProfile:
                                      type: string
                                    type:
                                      type: string
                                  required:
                                  - type
                                  type: object
                                capabilities:
                                  properties:
                                    add:
                                      items:
                                        type: string
                                      type: array
                                    drop:
                                      items:
                                        type: string
                                      type: array
                                  type: object
                                privileged:
                                  type: boolean
                                procMount:
                                  type: string
                                readOnlyRootFilesystem:
                                  type: boolean
                                runAsGroup:
                                  format: int64
                                  type: integer
                                runAsNonRoot:
                                  type: boolean
                                runAsUser:
                                  format: int64
                                  type: integer
                                seLinuxOptions:
                                  properties:
                                    level:
                                      type: string
                                    role:
                                      type: string
                                    type:
                                      type: string
                                    user:
                                      type: string
                                  type: object
                                seccompProfile:
                                  properties:
                                    localhostProfile:
                                      type: string
                                    type:
                                      type: string
                                  required:
                                  - type
                                  type: object
                                windowsOptions:
                                  properties:
                                    gmsaCredentialSpec:
                                      type: string
                                    gmsaCredentialSpecName:
                                      type: string
                                    hostProcess:
                                      type: boolean
                                    runAsUserName:
                                      type: string
                                  type: object
                              type: object
                            startupProbe:
                              properties:
                                exec:
                                  properties:
                                    command:
                                      items:
                                        type: string
                                      type: array
                                  type: object
                                failureThreshold:
                                  format: int32
                                  type: integer
                                grpc:
                                  properties:
                                    port:
                                      format: int32
                                      type: integer
                                    service:
                                      type: string
                                  required:
                                  - port
                                  type: object
                                httpGet:
                                  properties:
                                    host:
                                      type: string
                                    httpHeaders:
                                      items:
                                        properties:
                                          name:
                                            type: string
                                          value:
                                            type: string
                                        required:
                                        - name
                                        - value
                                        type: object
                                      type: array
                                    path:
                                      type: string
                                    port:
                                      x-kubernetes-int-or-string: true
                                    scheme:
                                      type: string
                                  required:
                                  - port
                                  type: object
                                initialDelaySeconds:
                                  format: int32
                                  type: integer
                                periodSeconds:
                                  format: int32
                                  type: integer
                                successThreshold:
                                  format: int32
                                  type: integer
                                tcpSocket:
                                  properties:
                                    host:
                                      type: string
                                    port:
                                      x-kubernetes-int-or-string: true
                                  required:
                                  - port
                                  type: object
                                terminationGracePeriodSeconds:
                                  format: int64
                                  type: integer
                                timeoutSeconds:
                                  format: int32
                                  type: integer
                              type: object
                            stdin:
                              type: boolean
                            stdinOnce:
                              type: boolean
                            terminationMessagePath:
                              type: string
                            terminationMessagePolicy:
                              type: string
                            tty:
                              type: boolean
                            volumeDevices:
                              items:
                                properties:
                                  devicePath:
                                    type: string
                                  name:
                                    type: string
                                required:
                                - devicePath
                                - name
                                type: object
                              type: array
                            volumeMounts:
                              items:
                                properties:
                                  mountPath:
                                    type: string
                                  mountPropagation:
                                    type: string
                                  name:
                                    type: string
                                  readOnly:
                                    type: boolean
                                  recursiveReadOnly:
                                    type: string
                                  subPath:
                                    type: string
                                  subPathExpr:
                                    type: string
                                required:
                                - mountPath
                                - name
                                type: object
                              type: array
                            workingDir:
                              type: string
                          required:
                          - name
                          type: object
                        type: array
                      dnsConfig:
                        properties:
                          nameservers:
                            items:
                              type: string
                            type: array
                          options:
                            items:
                              properties:
                                name:
                                  type: string
                                value:
                                  type: string
                              type: object
                            type: array
                          searches:
                            items:
                              type: string
                            type: array
                        type: object
                      dnsPolicy:
                        type: string
                      enableServiceLinks:
                        type: boolean
                      ephemeralContainers:
                        items:
                          properties:
                            args:
                              items:
                                type: string
                              type: array
                            command:
                              items:
                                type: string
                              type: array
                            env:
                              items:
                                properties:
                                  name:
                                    type: string
                                  value:
                                    type: string
                                  valueFrom:
                                    properties:
                                      configMapKeyRef:
                                        properties:
                                          key:
                                            type: string
                                          name:
                                            type: string
                                          optional:
                                            type: boolean
                                        required:
                                        - key
                                        - name
                                        type: object
                                      fieldRef:
                                        properties:
                                          apiVersion:
                                            type: string
                                          fieldPath:
                                            type: string
                                        required:
                                        - fieldPath
                                        type: object
                                      resourceFieldRef:
                                        properties:
                                          containerName:
                                            type: string
                                          divisor:
                                            nullable: true
                                            x-kubernetes-int-or-string: true
                                          resource:
                                            type: string
                                        required:
                                        - resource
                                        type: object
                                      secretKeyRef:
                                        properties:
                                          key:
                                            type: string
                                          name:
                                            type: string
                                          optional:
                                            type: boolean
                                        required:
                                        - key
                                        - name
                                        type: object
                                    type: object
                                required:
                                - name
                                type: object
                              type: array
                            envFrom:
                              items:
                                properties:
                                  configMapRef:
                                    properties:
                                      name:
                                        type: string
                                      optional:
                                        type: boolean
                                    required:
                                    - name
                                    type: object
                                  prefix:
                                    type: string
                                  secretRef:
                                    properties:
                                      name:
                                        type: string
                                      optional:
                                        type: boolean
                                    required:
                                    - name
                                    type: object
                                type: object
                              type: array
                            image:
                              type: string
                            imagePullPolicy:
                              type: string
                            lifecycle:
                              properties:
                                postStart:
                                  properties:
                                    exec:
                                      properties:
                                        command:
                                          items:
                                            type: string
                                          type: array
                                      type: object
                                    httpGet:
                                      properties:
                                        host:
                                          type: string
                                        httpHeaders:
                                          items:
                                            properties:
                                              name:
                                                type: string
                                              value:
                                                type: string
                                            required:
                                            - name
                                            - value
                                            type: object
                                          type: array
                                        path:
                                          type: string
                                        port:
                                          x-kubernetes-int-or-string: true
                                        scheme:
                                          type: string
                                      required:
                                      - port
                                      type: object
                                    sleep:
                                      properties:
                                        seconds:
                                          format: int64
                                          type: integer
                                      required:
                                      - seconds
                                      type: object
                                    tcpSocket:
                                      properties:
                                        host:
                                          type: string
                                        port:
                                          x-kubernetes-int-or-string: true
                                      required:
                                      - port
                                      type: object
                                  type: object
                                preStop:
                                  properties:
                                    exec:
                                      properties:
                                        command:
                                          items:
                                            type: string
                                          type: array
                                      type: object
                                    httpGet:
                                      properties:
                                        host:
                                          type: string
                                        httpHeaders:
                                          items:
                                            properties:
                                              name:
                                                type: string
                                              value:
                                                type: string
                                            required:
                                            - name
                                            - value
                                            type: object
                                          type: array
                                        path:
                                          type: string
                                        port:
                                          x-kubernetes-int-or-string: true
                                        scheme:
                                          type: string
                                      required:
                                      - port
                                      type: object
                                    sleep:
                                      properties:
                                        seconds:
                                          format: int64
                                          type: integer
                                      required:
                                      - seconds
                                      type: object
                                    tcpSocket:
                                      properties:
                                        host:
                                          type: string
                                        port:
                                          x-kubernetes-int-or-string: true
                                      required:
                                      - port
                                      type: object
                                  type: object
                                stopSignal:
                                  type: string
                              type: object
                            livenessProbe:
                              properties:
                                exec:
                                  properties:
                                    command:
                                      items:
                                        type: string
                                      type: array
                                  type: object
                                failureThreshold:
                                  format: int32
                                  type: integer
                                grpc:
                                  properties:
                                    port:
                                      format: int32
                                      type: integer
                                    service:
                                      type: string
                                  required:
                                  - port
                                  type: object
                                httpGet:
                                  properties:
                                    host:
                                      type: string
                                    httpHeaders:
                                      items:
                                        properties:
                                          name:
                                            type: string
                                          value:
                                            type: string
                                        required:
                                        - name
                                        - value
                                        type: object
                                      type: array
                                    path:
                                      type: string
                                    port:
                                      x-kubernetes-int-or-string: true
                                    scheme:
                                      type: string
                                  required:
                                  - port
                                  type: object
                                initialDelaySeconds:
                                  format: int32
                                  type: integer
                                periodSeconds:
                                  format: int32
                                  type: integer
                                successThreshold:
                                  format: int32
                                  type: integer
                                tcpSocket:
                                  properties:
                                    host:
                                      type: string
                                    port:
                                      x-kubernetes-int-or-string: true
                                  required:
                                  - port
                                  type: object
                                terminationGracePeriodSeconds:
                                  format: int64
                                  type: integer
                                timeoutSeconds:
                                  format: int32
                                  type: integer
                              type: object
                            name:
                              type: string
                            ports:
                              items:
                                properties:
                                  containerPort:
                                    format: int32
                                    type: integer
                                  hostIP:
                                    type: string
                                  hostPort:
                                    format: int32
                                    type: integer
                                  name:
                                    type: string
                                  protocol:
                                    type: string
                                required:
                                - containerPort
                                type: object
                              type: array
                            readinessProbe:
                              properties:
                                exec:
                                  properties:
                                    command:
                                      items:
                                        type: string
                                      type: array
                                  type: object
                                failureThreshold:
                                  format: int32
                                  type: integer
                                grpc:
                                  properties:
                                    port:
                                      format: int32
                                      type: integer
                                    service:
                                      type: string
                                  required:
                                  - port
                                  type: object
                                httpGet:
                                  properties:
                                    host:
                                      type: string
                                    httpHeaders:
                                      items:
                                        properties:
                                          name:
                                            type: string
                                          value:
                                            type: string
                                        required:
                                        - name
                                        - value
                                        type: object
                                      type: array
                                    path:
                                      type: string
                                    port:
                                      x-kubernetes-int-or-string: true
                                    scheme:
                                      type: string
                                  required:
                                  - port
                                  type: object
                                initialDelaySeconds:
                                  format: int32
                                  type: integer
                                periodSeconds:
                                  format: int32
                                  type: integer
                                successThreshold:
                                  format: int32
                                  type: integer
                                tcpSocket:
                                  properties:
                                    host:
                                      type: string
                                    port:
                                      x-kubernetes-int-or-string: true
                                  required:
                                  - port
                                  type: object
                                terminationGracePeriodSeconds:
                                  format: int64
                                  type: integer
                                timeoutSeconds:
                                  format: int32
                                  type: integer
                              type: object
                            resizePolicy:
                              items:
                                properties:
                                  resourceName:
                                    type: string
                                  restartPolicy:
                                    type: string
                                required:
                                - resourceName
                                - restartPolicy
                                type: object
                              type: array
                            resources:
                              properties:
                                claims:
                                  items:
                                    properties:
                                      name:
                                        type: string
                                      request:
                                        type: string
                                    required:
                                    - name
                                    type: object
                                  type: array
                                limits:
                                  additionalProperties:
                                    pattern: ^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][+-]?[0-9]+)?$
                                    x-kubernetes-int-or-string: true
                                  type: object
                                requests:
                                  additionalProperties:
                                    pattern: ^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][+-]?[0-9]+)?$
                                    x-kubernetes-int-or-string: true
                                  type: object
                              type: object
                            restartPolicy:
                              type: string
                            securityContext:
                              properties:
                                allowPrivilegeEscalation:
                                  type: boolean
                                appArmorProfile:
                                  properties:
                                    localhostProfile:
                                      type: string
                                    type:
                                      type: string
                                  required:
                                  - type
                                  type: object
                                capabilities:
                                  properties:
                                    add:
                                      items:
                                        type: string
                                      type: array
                                    drop:
                                      items:
                                        type: string
                                      type: array
                                  type: object
                                privileged:
                                  type: boolean
                                procMount:
                                  type: string
                                readOnlyRootFilesystem:
                                  type: boolean
                                runAsGroup:
                                  format: int64
                                  type: integer
                                runAsNonRoot:
                                  type: boolean
                                runAsUser:
                                  format: int64
                                  type: integer
                                seLinuxOptions:
                                  properties:
                                    level:
                                      type: string
                                    role:
                                      type: string
                                    type:
                                      type: string
                                    user:
                                      type: string
                                  type: object
                                seccompProfile:
                                  properties:
                                    localhostProfile:
                                      type: string
                                    type:
                                      type: string
                                  required:
                                  - type
                                  type: object
                                windowsOptions:
                                  properties:
                                    gmsaCredentialSpec:
                                      type: string
                                    gmsaCredentialSpecName:
                                      type: string
                                    hostProcess:
                                      type: boolean
                                    runAsUserName:
                                      type: string
                                  type: object
                              type: object
                            startupProbe:
                              properties:
                                exec:
                                  properties:
                                    command:
                                      items:
                                        type: string
                                      type: array
                                  type: object
                                failureThreshold:
                                  format: int32
                                  type: integer
                                grpc:
                                  properties:
                                    port:
                                      format: int32
                                      type: integer
                                    service:
                                      type: string
                                  required:
                                  - port
                                  type: object
                                httpGet:
                                  properties:
                                    host:
                                      type: string
                                    httpHeaders:
                                      items:
                                        properties:
                                          name:
                                            type: string
                                          value:
                                            type: string
                                        required:
                                        - name
                                        - value
                                        type: object
                                      type: array
                                    path:
                                      type: string
                                    port:
                                      x-kubernetes-int-or-string: true
                                    scheme:
                                      type: string
                                  required:
                                  - port
                                  type: object
                                initialDelaySeconds:
                                  format: int32
                                  type: integer
                                periodSeconds:
                                  format: int32
                                  type: integer
                                successThreshold:
                                  format: int32
                                  type: integer
                                tcpSocket:
                                  properties:
                                    host:
                                      type: string
                                    port:
                                      x-kubernetes-int-or-string: true
                                  required:
                                  - port
                                  type: object
                                terminationGracePeriodSeconds:
                                  format: int64
                                  type: integer
                                timeoutSeconds:
                                  format: int32
                                  type: integer
                              type: object
                            stdin:
                              type: boolean
                            stdinOnce:
                              type: boolean
                            targetContainerName:
                              type: string
                            terminationMessagePath:
                              type: string
                            terminationMessagePolicy:
                              type: string
                            tty:
                              type: boolean
                            volumeDevices:
                              items:
                                properties:
                                  devicePath:
                                    type: string
                                  name:
                                    type: string
                                required:
                                - devicePath
                                - name
                                type: object
                              type: array
                            volumeMounts:
                              items:
                                properties:
                                  mountPath:
                                    type: string
                                  mountPropagation:
                                    type: string
                                  name:
                                    type: string
                                  readOnly:
                                    type: boolean
                                  recursiveReadOnly:
                                    type: string
                                  subPath:
                                    type: string
                                  subPathExpr:
                                    type: string
                                required:
                                - mountPath
                                - name
                                type: object
                              type: array
                            workingDir:
                              type: string
                          required:
                          - name
                          type: object
                        type: array
                      hostAliases:
                        items:
                          properties:
                            hostnames:
                              items:
                                type: string
                              type: array
                            ip:
                              type: string
                          required:
                          - ip
                          type: object
                        type: array
                      hostIPC:
                        type: boolean
                      hostNetwork:
                        type: boolean
                      hostPID:
                        type: boolean
                      hostUsers:
                        type: boolean
                      hostname:
                        type: string
                      imagePullSecrets:
                        items:
                          properties:
                            name:
                              type: string
                          required:
                          - name
                          type: object
                        type: array
                      initContainers:
                        items:
                          properties:
                            args:
                              items:
                                type: string
                              type: array
                            command:
                              items:
                                type: string
                              type: array
                            env:
                              items:
                                properties:
                                  name:
                                    type: string
                                  value:
                                    type: string
                                  valueFrom:
                                    properties:
                                      configMapKeyRef:
                                        properties:
                                          key:
                                            type: string
                                          name:
                                            type: string
                                          optional:
                                            type: boolean
                                        required:
                                        - key
                                        - name
                                        type: object
                                      fieldRef:
                                        properties:
                                          apiVersion:
                                            type: string
                                          fieldPath:
                                            type: string
                                        required:
                                        - fieldPath
                                        type: object
                                      resourceFieldRef:
                                        properties:
                                          containerName:
                                            type: string
                                          divisor:
                                            nullable: true
                                            x-kubernetes-int-or-string: true
                                          resource:
                                            type: string
                                        required:
                                        - resource
                                        type: object
                                      secretKeyRef:
                                        properties:
                                          key:
                                            type: string
                                          name:
                                            type: string
                                          optional:
                                            type: boolean
                                        required:
                                        - key
                                        - name
                                        type: object
                                    type: object
                                required:
                                - name
                                type: object
                              type: array
                            envFrom:
                              items:
                                properties:
                                  configMapRef:
                                    properties:
                                      name:
                                        type: string
                                      optional:
                                        type: boolean
                                    required:
                                    - name
                                    type: object
                                  prefix:
                                    type: string
                                  secretRef:
                                    properties:
                                      name:
                                        type: string
                                      optional:
                                        type: boolean
                                    required:
                                    - name
                                    type: object
                                type: object
                              type: array
                            image:
                              type: string
                            imagePullPolicy:
                              type: string
                            lifecycle:
                              properties:
                                postStart:
                                  properties:
                                    exec:
                                      properties:
                                        command:
                                          items:
                                            type: string
                                          type: array
                                      type: object
                                    httpGet:
                                      properties:
                                        host:
                                          type: string
                                        httpHeaders:
                                          items:
                                            properties:
                                              name:
                                                type: string
                                              value:
                                                type: string
                                            required:
                                            - name
                                            - value
                                            type: object
                                          type: array
                                        path:
                                          type: string
                                        port:
                                          x-kubernetes-int-or-string: true
                                        scheme:
                                          type: string
                                      required:
                                      - port
                                      type: object
                                    sleep:
                                      properties:
                                        seconds:
                                          format: int64
                                          type: integer
                                      required:
                                      - seconds
                                      type: object
                                    tcpSocket:
                                      properties:
                                        host:
                                          type: string
                                        port:
                                          x-kubernetes-int-or-string: true
                                      required:
                                      - port
                                      type: object
                                  type: object
                                preStop:
                                  properties:
                                    exec:
                                      properties:
                                        command:
                                          items:
                                            type: string
                                          type: array
                                      type: object
                                    httpGet:
                                      properties:
                                        host:
                                          type: string
                                        httpHeaders:
                                          items:
                                            properties:
                                              name:
                                                type: string
                                              value:
                                                type: string
                                            required:
                                            - name
                                            - value
                                            type: object
                                          type: array
                                        path:
                                          type: string
                                        port:
                                          x-kubernetes-int-or-string: true
                                        scheme:
                                          type: string
                                      required:
                                      - port
                                      type: object
                                    sleep:
                                      properties:
                                        seconds:
                                          format: int64
                                          type: integer
                                      required:
                                      - seconds
                                      type: object
                                    tcpSocket:
                                      properties:
                                        host:
                                          type: string
                                        port:
                                          x-kubernetes-int-or-string: true
                                      required:
                                      - port
                                      type: object
                                  type: object
                                stopSignal:
                                  type: string
                              type: object
                            livenessProbe:
                              properties:
                                exec:
                                  properties:
                                    command:
                                      items:
                                        type: string
                                      type: array
                                  type: object
                                failureThreshold:
                                  format: int32
                                  type: integer
                                grpc:
                                  properties:
                                    port:
                                      format: int32
                                      type: integer
                                    service:
                                      type: string
                                  required:
                                  - port
                                  type: object
                                httpGet:
                                  properties:
                                    host:
                                      type: string
                                    httpHeaders:
                                      items:
                                        properties:
                                          name:
                                            type: string
                                          value:
                                            type: string
                                        required:
                                        - name
                                        - value
                                        type: object
                                      type: array
                                    path:
                                      type: string
                                    port:
                                      x-kubernetes-int-or-string: true
                                    scheme:
                                      type: string
                                  required:
                                  - port
                                  type: object
                                initialDelaySeconds:
                                  format: int32
                                  type: integer
                                periodSeconds:
                                  format: int32
                                  type: integer
                                successThreshold:
                                  format: int32
                                  type: integer
                                tcpSocket:
                                  properties:
                                    host:
                                      type: string
                                    port:
                                      x-kubernetes-int-or-string: true
                                  required:
                                  - port
                                  type: object
                                terminationGracePeriodSeconds:
                                  format: int64
                                  type: integer
                                timeoutSeconds:
                                  format: int32
                                  type: integer
                              type: object
                            name:
                              type: string
                            ports:
                              items:
                                properties:
                                  containerPort:
                                    format: int32
                                    type: integer
                                  hostIP:
                                    type: string
                                  hostPort:
                                    format: int32
                                    type: integer
                                  name:
                                    type: string
                                  protocol:
                                    type: string
                                required:
                                - containerPort
                                type: object
                              type: array
                            readinessProbe:
                              properties:
                                exec:
                                  properties:
                                    command:
                                      items:
                                        type: string
                                      type: array
                                  type: object
                                failureThreshold:
                                  format: int32
                                  type: integer
                                grpc:
                                  properties:
                                    port:
                                      format: int32
                                      type: integer
                                    service:
                                      type: string
                                  required:
                                  - port
                                  type: object
                                httpGet:
                                  properties:
                                    host:
                                      type: string
                                    httpHeaders:
                                      items:
                                        properties:
                                          name:
                                            type: string
                                          value:
                                            type: string
                                        required:
                                        - name
                                        - value
                                        type: object
                                      type: array
                                    path:
                                      type: string
                                    port:
                                      x-kubernetes-int-or-string: true
                                    scheme:
                                      type: string
                                  required:
                                  - port
                                  type: object
                                initialDelaySeconds:
                                  format: int32
                                  type: integer
                                periodSeconds:
                                  format: int32
                                  type: integer
                                successThreshold:
                                  format: int32
                                  type: integer
                                tcpSocket:
                                  properties:
                                    host:
                                      type: string
                                    port:
                                      x-kubernetes-int-or-string: true
                                  required:
                                  - port
                                  type: object
                                terminationGracePeriodSeconds:
                                  format: int64
                                  type: integer
                                timeoutSeconds:
                                  format: int32
                                  type: integer
                              type: object
                            resizePolicy:
                              items:
                                properties:
                                  resourceName:
                                    type: string
                                  restartPolicy:
                                    type: string
                                required:
                                - resourceName
                                - restartPolicy
                                type: object
                              type: array
                            resources:
                              properties:
                                claims:
                                  items:
                                    properties:
                                      name:
                                        type: string
                                      request:
                                        type: string
                                    required:
                                    - name
                                    type: object
                                  type: array
                                limits:
                                  additionalProperties:
                                    pattern: ^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][+-]?[0-9]+)?$
                                    x-kubernetes-int-or-string: true
                                  type: object
                                requests:
                                  additionalProperties:
                                    pattern: ^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][+-]?[0-9]+)?$
                                    x-kubernetes-int-or-string: true
                                  type: object
                              type: object
                            restartPolicy:
                              type: string
                            securityContext:
                              properties:
                                allowPrivilegeEscalation:
                                  type: boolean
                                appArmorProfile:
                                  properties:
                                    localhostProfile:
                                      type: string
                                    type:
                                      type: string
                                  required:
                                  - type
                                  type: object
                                capabilities:
                                  properties:
                                    add:
                                      items:
                                        type: string
                                      type: array
                                    drop:
                                      items:
                                        type: string
                                      type: array
                                  type: object
                                privileged:
                                  type: boolean
                                procMount:
                                  type: string
                                readOnlyRootFilesystem:
                                  type: boolean
                                runAsGroup:
                                  format: int64
                                  type: integer
                                runAsNonRoot:
                                  type: boolean
                                runAsUser:
                                  format: int64
                                  type: integer
                                seLinuxOptions:
                                  properties:
                                    level:
                                      type: string
                                    role:
                                      type: string
                                    type:
                                      type: string
                                    user:
                                      type: string
                                  type: object
                                seccompProfile:
                                  properties:
                                    localhostProfile:
                                      type: string
                                    type:
                                      type: string
                                  required:
                                  - type
                                  type: object
                                windowsOptions:
                                  properties:
                                    gmsaCredentialSpec:
                                      type: string
                                    gmsaCredentialSpecName:
                                      type: string
                                    hostProcess:
                                      type: boolean
                                    runAsUserName:
                                      type: string
                                  type: object
                              type: object
                            startupProbe:
                              properties:
                                exec:
                                  properties:
                                    command:
                                      items:
                                        type: string
                                      type: array
                                  type: object
                                failureThreshold:
                                  format: int32
                                  type: integer
                                grpc:
                                  properties:
                                    port:
                                      format: int32
                                      type: integer
                                    service:
                                      type: string
                                  required:
                                  - port
                                  type: object
                                httpGet:
                                  properties:
                                    host:
                                      type: string
                                    httpHeaders:
                                      items:
                                        properties:
                                          name:
                                            type: string
                                          value:
                                            type: string
                                        required:
                                        - name
                                        - value
                                        type: object
                                      type: array
                                    path:
                                      type: string
                                    port:
                                      x-kubernetes-int-or-string: true
                                    scheme:
                                      type: string
                                  required:
                                  - port
                                  type: object
                                initialDelaySeconds:
                                  format: int32
                                  type: integer
                                periodSeconds:
                                  format: int32
                                  type: integer
                                successThreshold:
                                  format: int32
                                  type: integer
                                tcpSocket:
                                  properties:
                                    host:
                                      type: string
                                    port:
                                      x-kubernetes-int-or-string: true
                                  required:
                                  - port
                                  type: object
                                terminationGracePeriodSeconds:
                                  format: int64
                                  type: integer
                                timeoutSeconds:
                                  format: int32
                                  type: integer
                              type: object
                            stdin:
                              type: boolean
                            stdinOnce:
                              type: boolean
                            terminationMessagePath:
                              type: string
                            terminationMessagePolicy:
                              type: string
                            tty:
                              type: boolean
                            volumeDevices:
                              items:
                                properties:
                                  devicePath:
                                    type: string
                                  name:
                                    type: string
                                required:
                                - devicePath
                                - name
                                type: object
                              type: array
                            volumeMounts:
                              items:
                                properties:
                                  mountPath:
                                    type: string
                                  mountPropagation:
                                    type: string
                                  name:
                                    type: string
                                  readOnly:
                                    type: boolean
                                  recursiveReadOnly:
                                    type: string
                                  subPath:
                                    type: string
                                  subPathExpr:
                                    type: string
                                required:
                                - mountPath
                                - name
                                type: object
                              type: array
                            workingDir:
                              type: string
                          required:
                          - name
                          type: object
                        type: array
                      nodeName:
                        type: string
                      nodeSelector:
                        additionalProperties:
                          type: string
                        type: object
                      os:
                        properties:
                          name:
                            type: string
                        required:
                        - name
                        type: object
                      overhead:
                        additionalProperties:
                          pattern: ^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][+-]?[0-9]+)?$
                          x-kubernetes-int-or-string: true
                        type: object
                      preemptionPolicy:
                        type: string
                      priority:
                        format: int32
                        type: integer
                      priorityClassName:
                        type: string
                      readinessGates:
                        items:
                          properties:
                            conditionType:
                              type: string
                          required:
                          - conditionType
                          type: object
                        type: array
                      resourceClaims:
                        items:
                          properties:
                            name:
                              type: string
                            resourceClaimName:
                              type: string
                            resourceClaimTemplateName:
                              type: string
                          required:
                          - name
                          type: object
                        type: array
                      resources:
                        properties:
                          claims:
                            items:
                              properties:
                                name:
                                  type: string
                                request:
                                  type: string
                              required:
                              - name
                              type: object
                            type: array
                          limits:
                            additionalProperties:
                              pattern: ^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][+-]?[0-9]+)?$
                              x-kubernetes-int-or-string: true
                            type: object
                          requests:
                            additionalProperties:
                              pattern: ^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][+-]?[0-9]+)?$
                              x-kubernetes-int-or-string: true
                            type: object
                        type: object
                      restartPolicy:
                        type: string
                      runtimeClassName:
                        type: string
                      schedulerName:
                        type: string
                      schedulingGates:
                        items:
                          properties:
                            name:
                              type: string
                          required:
                          - name
                          type: object
                        type: array
                      securityContext:
                        properties:
                          appArmorProfile:
                            properties:
                              localhostProfile:
                                type: string
                              type:
                                type: string
                            required:
                            - type
                            type: object
                          fsGroup:
                            format: int64
                            type: integer
                          fsGroupChangePolicy:
                            type: string
                          runAsGroup:
                            format: int64
                            type: integer
                          runAsNonRoot:
                            type: boolean
                          runAsUser:
                            format: int64
                            type: integer
                          seLinuxChangePolicy:
                            type: string
                          seLinuxOptions:
                            properties:
                              level:
                                type: string
                              role:
                                type: string
                              type:
                                type: string
                              user:
                                type: string
                            type: object
                          seccompProfile:
                            properties:
                              localhostProfile:
                                type: string
                              type:
                                type: string
                            required:
                            - type
                            type: object
                          supplementalGroups:
                            items:
                              format: int64
                              type: integer
                            type: array
                          supplementalGroupsPolicy:
                            type: string
                          sysctls:
                            items:
                              properties:
                                name:
                                  type: string
                                value:
                                  type: string
                              required:
                              - name
                              - value
                              type: object
                            type: array
                          windowsOptions:
                            properties:
                              gmsaCredentialSpec:
                                type: string
                              gmsaCredentialSpecName:
                                type: string
                              hostProcess:
                                type: boolean
                              runAsUserName:
                                type: string
                            type: object
                        type: object
                      serviceAccount:
                        type: string
                      serviceAccountName:
                        type: string
                      setHostnameAsFQDN:
                        type: boolean
                      shareProcessNamespace:
                        type: boolean
                      subdomain:
                        type: string
                      terminationGracePeriodSeconds:
                        format: int64
                        type: integer
                      tolerations:
                        items:
                          properties:
                            effect:
                              type: string
                            key:
                              type: string
                            operator:
                              type: string
                            tolerationSeconds:
                              format: int64
                              type: integer
                            value:
                              type: string
                          type: object
                        type: array
                      topologySpreadConstraints:
                        items:
                          properties:
                            labelSelector:
                              properties:
                                matchExpressions:
                                  items:
                                    properties:
                                      key:
                                        type: string
                                      operator:
                                        type: string
                                      values:
                                        items:
                                          type: string
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  type: array
                                matchLabels:
                                  additionalProperties:
                                    type: string
                                  type: object
                              type: object
                            matchLabelKeys:
                              items:
                                type: string
                              type: array
                            maxSkew:
                              format: int32
                              type: integer
                            minDomains:
                              format: int32
                              type: integer
                            nodeAffinityPolicy:
                              type: string
                            nodeTaintsPolicy:
                              type: string
                            topologyKey:
                              type: string
                            whenUnsatisfiable:
                              type: string
                          required:
                          - maxSkew
                          - topologyKey
                          - whenUnsatisfiable
                          type: object
                        type: array
                      volumes:
                        items:
                          properties:
                            awsElasticBlockStore:
                              properties:
                                fsType:
                                  type: string
                                partition:
                                  format: int32
                                  type: integer
                                readOnly:
                                  type: boolean
                                volumeID:
                                  type: string
                              required:
                              - volumeID
                              type: object
                            azureDisk:
                              properties:
                                cachingMode:
                                  type: string
                                diskName:
                                  type: string
                                diskURI:
                                  type: string
                                fsType:
                                  type: string
                                kind:
                                  type: string
                                readOnly:
                                  type: boolean
                              required:
                              - diskName
                              - diskURI
                              type: object
                            azureFile:
                              properties:
                                readOnly:
                                  type: boolean
                                secretName:
                                  type: string
                                shareName:
                                  type: string
                              required:
                              - secretName
                              - shareName
                              type: object
                            cephfs:
                              properties:
                                monitors:
                                  items:
                                    type: string
                                  type: array
                                path:
                                  type: string
                                readOnly:
                                  type: boolean
                                secretFile:
                                  type: string
                                secretRef:
                                  properties:
                                    name:
                                      type: string
                                  required:
                                  - name
                                  type: object
                                user:
                                  type: string
                              required:
                              - monitors
                              type: object
                            cinder:
                              properties:
                                fsType:
                                  type: string
                                readOnly:
                                  type: boolean
                                secretRef:
                                  properties:
                                    name:
                                      type: string
                                  required:
                                  - name
                                  type: object
                                volumeID:
                                  type: string
                              required:
                              - volumeID
                              type: object
                            configMap:
                              properties:
                                defaultMode:
                                  format: int32
                                  type: integer
                                items:
                                  items:
                                    properties:
                                      key:
                                        type: string
                                      mode:
                                        format: int32
                                        type: integer
                                      path:
                                        type: string
                                    required:
                                    - key
                                    - path
                                    type: object
                                  type: array
                                name:
                                  type: string
                                optional:
                                  type: boolean
                              required:
                              - name
                              type: object
                            csi:
                              properties:
                                driver:
                                  type: string
                                fsType:
                                  type: string
                                nodePublishSecretRef:
                                  properties:
                                    name:
                                      type: string
                                  required:
                                  - name
                                  type: object
                                readOnly:
                                  type: boolean
                                volumeAttributes:
                                  additionalProperties:
                                    type: string
                                  type: object
                              required:
                              - driver
                              type: object
                            downwardAPI:
                              properties:
                                defaultMode:
                                  format: int32
                                  type: integer
                                items:
                                  items:
                                    properties:
                                      fieldRef:
                                        properties:
                                          apiVersion:
                                            type: string
                                          fieldPath:
                                            type: string
                                        required:
                                        - fieldPath
                                        type: object
                                      mode:
                                        format: int32
                                        type: integer
                                      path:
                                        type: string
                                      resourceFieldRef:
                                        properties:
                                          containerName:
                                            type: string
                                          divisor:
                                            nullable: true
                                            x-kubernetes-int-or-string: true
                                          resource:
                                            type: string
                                        required:
                                        - resource
                                        type: object
                                    required:
                                    - path
                                    type: object
                                  type: array
                              type: object
                            emptyDir:
                              properties:
                                medium:
                                  type: string
                                sizeLimit:
                                  nullable: true
                                  x-kubernetes-int-or-string: true
                              type: object
                            ephemeral:
                              properties:
                                volumeClaimTemplate:
                                  properties:
                                    metadata:
                                      properties:
                                        annotations:
                                          additionalProperties:
                                            type: string
                                          type: object
                                        creationTimestamp:
                                          format: date-time
                                          type: string
                                        deletionGracePeriodSeconds:
                                          format: int64
                                          type: integer
                                        deletionTimestamp:
                                          format: date-time
                                          type: string
                                        finalizers:
                                          items:
                                            type: string
                                          type: array
                                        generateName:
                                          type: string
                                        generation:
                                          format: int64
                                          type: integer
                                        labels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                        managedFields:
                                          items:
                                            properties:
                                              apiVersion:
                                                type: string
                                              fieldsType:
                                                type: string
                                              fieldsV1:
                                                type: object
                                              manager:
                                                type: string
                                              operation:
                                                type: string
                                              subresource:
                                                type: string
                                              time:
                                                format: date-time
                                                type: string
                                            type: object
                                          type: array
                                        name:
                                          type: string
                                        namespace:
                                          type: string
                                        ownerReferences:
                                          items:
                                            properties:
                                              apiVersion:
                                                type: string
                                              blockOwnerDeletion:
                                                type: boolean
                                              controller:
                                                type: boolean
                                              kind:
                                                type: string
                                              name:
                                                type: string
                                              uid:
                                                type: string
                                            required:
                                            - apiVersion
                                            - kind
                                            - name
                                            - uid
                                            type: object
                                          type: array
                                        resourceVersion:
                                          type: string
                                        selfLink:
                                          type: string
                                        uid:
                                          type: string
                                      type: object
                                    spec:
                                      properties:
                                        accessModes:
                                          items:
                                            type: string
                                          type: array
                                        dataSource:
                                          properties:
                                            apiGroup:
                                              type: string
                                            kind:
                                              type: string
                                            name:
                                              type: string
                                          required:
                                          - kind
                                          - name
                                          type: object
                                        dataSourceRef:
                                          properties:
                                            apiGroup:
                                              type: string
                                            kind:
                                              type: string
                                            name:
                                              type: string
                                            namespace:
                                              type: string
                                          required:
                                          - kind
                                          - name
                                          type: object
                                        resources:
                                          properties:
                                            limits:
                                              additionalProperties:
                                                pattern: ^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][+-]?[0-9]+)?$
                                                x-kubernetes-int-or-string: true
                                              type: object
                                            requests:
                                              additionalProperties:
                                                pattern: ^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][+-]?[0-9]+)?$
                                                x-kubernetes-int-or-string: true
                                              type: object
                                          type: object
                                        selector:
                                          properties:
                                            matchExpressions:
                                              items:
                                                properties:
                                                  key:
                                                    type: string
                                                  operator:
                                                    type: string
                                                  values:
                                                    items:
                                                      type: string
                                                    type: array
                                                required:
                                                - key
                                                - operator
                                                type: object
                                              type: array
                                            matchLabels:
                                              additionalProperties:
                                                type: string
                                              type: object
                                          type: object
                                        storageClassName:
                                          type: string
                                        volumeAttributesClassName:
                                          type: string
                                        volumeMode:
                                          type: string
                                        volumeName:
                                          type: string
                                      type: object
                                  required:
                                  - spec
                                  type: object
                              type: object
                            fc:
                              properties:
                                fsType:
                                  type: string
                                lun:
                                  format: int32
                                  type: integer
                                readOnly:
                                  type: boolean
                                targetWWNs:
                                  items:
                                    type: string
                                  type: array
                                wwids:
                                  items:
                                    type: string
                                  type: array
                              type: object
                            flexVolume:
                              properties:
                                driver:
                                  type: string
                                fsType:
                                  type: string
                                options:
                                  additionalProperties:
                                    type: string
                                  type: object
                                readOnly:
                                  type: boolean
                                secretRef:
                                  properties:
                                    name:
                                      type: string
                                  required:
                                  - name
                                  type: object
                              required:
                              - driver
                              type: object
                            flocker:
                              properties:
                                datasetName:
                                  type: string
                                datasetUUID:
                                  type: string
                              type: object
                            gcePersistentDisk:
                              properties:
                                fsType:
                                  type: string
                                partition:
                                  format: int32
                                  type: integer
                                pdName:
                                  type: string
                                readOnly:
                                  type: boolean
                              required:
                              - pdName
                              type: object
                            gitRepo:
                              properties:
                                directory:
                                  type: string
                                repository:
                                  type: string
                                revision:
                                  type: string
                              required:
                              - repository
                              type: object
                            glusterfs:
                              properties:
                                endpoints:
                                  type: string
                                path:
                                  type: string
                                readOnly:
                                  type: boolean
                              required:
                              - endpoints
                              - path
                              type: object
                            hostPath:
                              properties:
                                path:
                                  type: string
                                type:
                                  type: string
                              required:
                              - path
                              type: object
                            image:
                              properties:
                                pullPolicy:
                                  type: string
                                reference:
                                  type: string
                              type: object
                            iscsi:
                              properties:
                                chapAuthDiscovery:
                                  type: boolean
                                chapAuthSession:
                                  type: boolean
                                fsType:
                                  type: string
                                initiatorName:
                                  type: string
                                iqn:
                                  type: string
                                iscsiInterface:
                                  type: string
                                lun:
                                  format: int32
                                  type: integer
                                portals:
                                  items:
                                    type: string
                                  type: array
                                readOnly:
                                  type: boolean
                                secretRef:
                                  properties:
                                    name:
                                      type: string
                                  required:
                                  - name
                                  type: object
                                targetPortal:
                                  type: string
                              required:
                              - iqn
                              - lun
                              - targetPortal
                              type: object
                            name:
                              type: string
                            nfs:
                              properties:
                                path:
                                  type: string
                                readOnly:
                                  type: boolean
                                server:
                                  type: string
                              required:
                              - path
                              - server
                              type: object
                            persistentVolumeClaim:
                              properties:
                                claimName:
                                  type: string
                                readOnly:
                                  type: boolean
                              required:
                              - claimName
                              type: object
                            photonPersistentDisk:
                              properties:
                                fsType:
                                  type: string
                                pdID:
                                  type: string
                              required:
                              - pdID
                              type: object
                            portworxVolume:
                              properties:
                                fsType:
                                  type: string
                                readOnly:
                                  type: boolean
                                volumeID:
                                  type: string
                              required:
                              - volumeID
                              type: object
                            projected:
                              properties:
                                defaultMode:
                                  format: int32
                                  type: integer
                                sources:
                                  items:
                                    properties:
                                      clusterTrustBundle:
                                        properties:
                                          labelSelector:
                                            properties:
                                              matchExpressions:
                                                items:
                                                  properties:
                                                    key:
                                                      type: string
                                                    operator:
                                                      type: string
                                                    values:
                                                      items:
                                                        type: string
                                                      type: array
                                                  required:
                                                  - key
                                                  - operator
                                                  type: object
                                                type: array
                                              matchLabels:
                                                additionalProperties:
                                                  type: string
                                                type: object
                                            type: object
                                          name:
                                            type: string
                                          optional:
                                            type: boolean
                                          path:
                                            type: string
                                          signerName:
                                            type: string
                                        required:
                                        - path
                                        type: object
                                      configMap:
                                        properties:
                                          items:
                                            items:
                                              properties:
                                                key:
                                                  type: string
                                                mode:
                                                  format: int32
                                                  type: integer
                                                path:
                                                  type: string
                                              required:
                                              - key
                                              - path
                                              type: object
                                            type: array
                                          name:
                                            type: string
                                          optional:
                                            type: boolean
                                        required:
                                        - name
                                        type: object
                                      downwardAPI:
                                        properties:
                                          items:
                                            items:
                                              properties:
                                                fieldRef:
                                                  properties:
                                                    apiVersion:
                                                      type: string
                                                    fieldPath:
                                                      type: string
                                                  required:
                                                  - fieldPath
                                                  type: object
                                                mode:
                                                  format: int32
                                                  type: integer
                                                path:
                                                  type: string
                                                resourceFieldRef:
                                                  properties:
                                                    containerName:
                                                      type: string
                                                    divisor:
                                                      nullable: true
                                                      x-kubernetes-int-or-string: true
                                                    resource:
                                                      type: string
                                                  required:
                                                  - resource
                                                  type: object
                                              required:
                                              - path
                                              type: object
                                            type: array
                                        type: object
                                      secret:
                                        properties:
                                          items:
                                            items:
                                              properties:
                                                key:
                                                  type: string
                                                mode:
                                                  format: int32
                                                  type: integer
                                                path:
                                                  type: string
                                              required:
                                              - key
                                              - path
                                              type: object
                                            type: array
                                          name:
                                            type: string
                                          optional:
                                            type: boolean
                                        required:
                                        - name
                                        type: object
                                      serviceAccountToken:
                                        properties:
                                          audience:
                                            type: string
                                          expirationSeconds:
                                            format: int64
                                            type: integer
                                          path:
                                            type: string
                                        required:
                                        - path
                                        type: object
                                    type: object
                                  type: array
                              type: object
                            quobyte:
                              properties:
                                group:
                                  type: string
                                readOnly:
                                  type: boolean
                                registry:
                                  type: string
                                tenant:
                                  type: string
                                user:
                                  type: string
                                volume:
                                  type: string
                              required:
                              - registry
                              - volume
                              type: object
                            rbd:
                              properties:
                                fsType:
                                  type: string
                                image:
                                  type: string
                                keyring:
                                  type: string
                                monitors:
                                  items:
                                    type: string
                                  type: array
                                pool:
                                  type: string
                                readOnly:
                                  type: boolean
                                secretRef:
                                  properties:
                                    name:
                                      type: string
                                  required:
                                  - name
                                  type: object
                                user:
                                  type: string
                              required:
                              - image
                              - monitors
                              type: object
                            scaleIO:
                              properties:
                                fsType:
                                  type: string
                                gateway:
                                  type: string
                                protectionDomain:
                                  type: string
                                readOnly:
                                  type: boolean
                                secretRef:
                                  properties:
                                    name:
                                      type: string
                                  required:
                                  - name
                                  type: object
                                sslEnabled:
                                  type: boolean
                                storageMode:
                                  type: string
                                storagePool:
                                  type: string
                                system:
                                  type: string
                                volumeName:
                                  type: string
                              required:
                              - gateway
                              - secretRef
                              - system
                              type: object
                            secret:
                              properties:
                                defaultMode:
                                  format: int32
                                  type: integer
                                items:
                                  items:
                                    properties:
                                      key:
                                        type: string
                                      mode:
                                        format: int32
                                        type: integer
                                      path:
                                        type: string
                                    required:
                                    - key
                                    - path
                                    type: object
                                  type: array
                                optional:
                                  type: boolean
                                secretName:
                                  type: string
                              type: object
                            storageos:
                              properties:
                                fsType:
                                  type: string
                                readOnly:
                                  type: boolean
                                secretRef:
                                  properties:
                                    name:
                                      type: string
                                  required:
                                  - name
                                  type: object
                                volumeName:
                                  type: string
                                volumeNamespace:
                                  type: string
                              type: object
                            vsphereVolume:
                              properties:
                                fsType:
                                  type: string
                                storagePolicyID:
                                  type: string
                                storagePolicyName:
                                  type: string
                                volumePath:
                                  type: string
                              required:
                              - volumePath
                              type: object
                          required:
                          - name
                          type: object
                        type: array
                    type: object
                type: object
              repair:
                default:
                  afterSeconds: 300
                  mode: Auto
                description: What happens when a member has lost its data.
                properties:
                  afterSeconds:
                    default: 300
                    description: Seconds after which a member on a lost or unreachable node is replaced, on another node and with a new volume.
                    format: int64
                    minimum: 0.0
                    type: integer
                  mode:
                    default: Auto
                    description: |-
                      `Auto`: a member whose volume is lost or damaged is replaced, as long as the others have a quorum. `Manual`: the operator only
                      reports it in the status.
                    enum:
                    - Auto
                    - Manual
                    type: string
                type: object
              replicas:
                default: 3
                description: |-
                  Number of voting members: 1, 3, 5 or 7. 0 hibernates the cluster: no pods run, volumes are kept, and any other number starts it
                  again.
                format: int32
                type: integer
                x-kubernetes-validations:
                - message: use 1, 3, 5 or 7 members (an even number survives no more failures than one member less), or 0 to hibernate
                  rule: self in [0, 1, 3, 5, 7]
              resources:
                default: {}
                description: CPU and memory of each member. Pods are resized in place if possible; changing the memory limit or removing an entry restarts them.
                properties:
                  limits:
                    additionalProperties:
                      maxLength: 32
                      pattern: ^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][+-]?[0-9]+)?$
                      x-kubernetes-int-or-string: true
                    description: 'Limits. Default: none.'
                    type: object
                  requests:
                    additionalProperties:
                      maxLength: 32
                      pattern: ^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][+-]?[0-9]+)?$
                      x-kubernetes-int-or-string: true
                    description: 'Requests. Default: 100m of cpu and 256Mi of memory.'
                    type: object
                type: object
                x-kubernetes-validations:
                - message: the request of cpu exceeds its limit
                  rule: '!(has(self.requests) && has(self.requests.cpu) && has(self.limits) && has(self.limits.cpu)) || (type(self.requests[''cpu'']) == string ? quantity(self.requests[''cpu'']) : quantity(''0'').add(int(self.requests[''cpu'']))).compareTo((type(self.limits[''cpu'']) == string ? quantity(self.limits[''cpu'']) : quantity(''0'').add(int(self.limits[''cpu''])))) <= 0'
                - message: the request of memory exceeds its limit
                  rule: '!(has(self.requests) && has(self.requests.memory) && has(self.limits) && has(self.limits.memory)) || (type(self.requests[''memory'']) == string ? quantity(self.requests[''memory'']) : quantity(''0'').add(int(self.requests[''memory'']))).compareTo((type(self.limits[''memory'']) == string ? quantity(self.limits[''memory'']) : quantity(''0'').add(int(self.limits[''memory''])))) <= 0'
              scheduling:
                default:
                  antiAffinity: Preferred
                description: Where members may run.
                properties:
                  affinity:
                    description: Affinity; replaces the one made from `antiAffinity`.
                    properties:
                      nodeAffinity:
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                preference:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                            x-kubernetes-list-type: atomic
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    matchFields:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                            x-kubernetes-list-type: atomic
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                      x-kubernetes-list-type: atomic
                                  type: object
                                weight:
                                  format: int32
                                  type: integer
                              required:
                              - preference
                              - weight
                              type: object
                            type: array
                            x-kubernetes-list-type: atomic
                          requiredDuringSchedulingIgnoredDuringExecution:
                            properties:
                              nodeSelectorTerms:
                                items:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                            x-kubernetes-list-type: atomic
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    matchFields:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                            x-kubernetes-list-type: atomic
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                      x-kubernetes-list-type: atomic
                                  type: object
                                type: array
                                x-kubernetes-list-type: atomic
                            required:
                            - nodeSelectorTerms
                            type: object
                        type: object
                      podAffinity:
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                podAffinityTerm:
                                  properties:
                                    labelSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                                x-kubernetes-list-type: atomic
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                          x-kubernetes-list-type: atomic
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                    matchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    mismatchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    namespaceSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                                x-kubernetes-list-type: atomic
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                          x-kubernetes-list-type: atomic
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                    namespaces:
                                      items:
                                        type: string
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    topologyKey:
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                weight:
                                  format: int32
                                  type: integer
                              required:
                              - podAffinityTerm
                              - weight
                              type: object
                            type: array
                            x-kubernetes-list-type: atomic
                          requiredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                labelSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                            x-kubernetes-list-type: atomic
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                matchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                  x-kubernetes-list-type: atomic
                                mismatchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                  x-kubernetes-list-type: atomic
                                namespaceSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                            x-kubernetes-list-type: atomic
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                namespaces:
                                  items:
                                    type: string
                                  type: array
                                  x-kubernetes-list-type: atomic
                                topologyKey:
                                  type: string
                              required:
                              - topologyKey
                              type: object
                            type: array
                            x-kubernetes-list-type: atomic
                        type: object
                      podAntiAffinity:
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                podAffinityTerm:
                                  properties:
                                    labelSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                                x-kubernetes-list-type: atomic
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                          x-kubernetes-list-type: atomic
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                    matchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    mismatchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    namespaceSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                                x-kubernetes-list-type: atomic
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                          x-kubernetes-list-type: atomic
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                    namespaces:
                                      items:
                                        type: string
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    topologyKey:
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                weight:
                                  format: int32
                                  type: integer
                              required:
                              - podAffinityTerm
                              - weight
                              type: object
                            type: array
                            x-kubernetes-list-type: atomic
                          requiredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                labelSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                            x-kubernetes-list-type: atomic
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                matchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                  x-kubernetes-list-type: atomic
                                mismatchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                  x-kubernetes-list-type: atomic
                                namespaceSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                            x-kubernetes-list-type: atomic
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                namespaces:
                                  items:
                                    type: string
                                  type: array
                                  x-kubernetes-list-type: atomic
                                topologyKey:
                                  type: string
                              required:
                              - topologyKey
                              type: object
                            type: array
                            x-kubernetes-list-type: atomic
                        type: object
                    type: object
                  antiAffinity:
                    default: Preferred
                    description: Whether two members may share a node.
                    enum:
                    - Preferred
                    - Required
                    - None
                    type: string
                  nodeSelector:
                    additionalProperties:
                      type: string
                    description: Labels that nodes must have.
                    type: object
                  priorityClassName:
                    description: Priority class.
                    nullable: true
                    type: string
                  spread:
                    description: Spread constraints; replace the default one over zones.
                    items:
                      properties:
                        labelSelector:
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    type: string
                                  operator:
                                    type: string
                                  values:
                                    items:
                                      type: string
                                    type: array
                                    x-kubernetes-list-type: atomic
                                required:
                                - key
                                - operator
                                type: object
                              type: array
                              x-kubernetes-list-type: atomic
                            matchLabels:
                              additionalProperties:
                                type: string
                              type: object
                          type: object
                        matchLabelKeys:
                          items:
                            type: string
                          type: array
                          x-kubernetes-list-type: atomic
                        maxSkew:
                          format: int32
                          type: integer
                        minDomains:
                          format: int32
                          type: integer
                        nodeAffinityPolicy:
                          type: string
                        nodeTaintsPolicy:
                          type: string
                        topologyKey:
                          type: string
                        whenUnsatisfiable:
                          type: string
                      required:
                      - maxSkew
                      - topologyKey
                      - whenUnsatisfiable
                      type: object
                    type: array
                    x-kubernetes-list-type: atomic
                  tolerations:
                    description: Tolerations.
                    items:
                      properties:
                        effect:
                          type: string
                        key:
                          type: string
                        operator:
                          type: string
                        tolerationSeconds:
                          format: int64
                          type: integer
                        value:
                          type: string
                      type: object
                    type: array
                    x-kubernetes-list-type: atomic
                  topologyKey:
                    description: 'Topology key of `antiAffinity`. Default: kubernetes.io/hostname.'
                    nullable: true
                    type: string
                type: object
              service:
                default:
                  type: ClusterIP
                description: The Service that clients use, NAME-client, port 2379.
                properties:
                  annotations:
                    additionalProperties:
                      type: string
                    description: Annotations, for example of a load balancer.
                    type: object
                  externalTrafficPolicy:
                    description: Cluster or Local, for the types NodePort and LoadBalancer.
                    nullable: true
                    pattern: ^(Cluster|Local)$
                    type: string
                  ipFamilies:
                    description: 'Its families, the first of which cannot change. Default: as Kubernetes decides.'
                    items:
                      description: A family of addresses.
                      enum:
                      - IPv4
                      - IPv6
                      type: string
                    maxItems: 2
                    type: array
                    x-kubernetes-list-type: atomic
                  ipFamilyPolicy:
                    description: |-
                      Whether it has addresses of one family or of both, as in any Service; also that of the members among themselves. Default: as Kubernetes
                      decides, which is one.
                    enum:
                    - SingleStack
                    - PreferDualStack
                    - RequireDualStack
                    - null
                    nullable: true
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: Labels. The operator's own take precedence.
                    type: object
                  loadBalancerClass:
                    description: The implementation of a load balancer.
                    nullable: true
                    type: string
                  loadBalancerSourceRanges:
                    description: The CIDR ranges that a load balancer admits.
                    items:
                      type: string
                    type: array
                    x-kubernetes-list-type: atomic
                  nodePort:
                    description: 'The port on each node, for the types NodePort and LoadBalancer. Default: Kubernetes chooses one.'
                    format: int32
                    maximum: 65535.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  trafficDistribution:
                    description: Whom a Service leads to first.
                    enum:
                    - PreferClose
                    - PreferSameZone
                    - PreferSameNode
                    nullable: true
                    type: string
                  type:
                    default: ClusterIP
                    description: Type of the Service.
                    enum:
                    - ClusterIP
                    - NodePort
                    - LoadBalancer
                    type: string
                type: object
                x-kubernetes-validations:
                - message: two ipFamilies need the ipFamilyPolicy PreferDualStack or RequireDualStack
                  rule: '!has(self.ipFamilies) || size(self.ipFamilies) < 2 || !has(self.ipFamilyPolicy) || self.ipFamilyPolicy != ''SingleStack'''
              storage:
                default:
                  size: 8Gi
                  whenDeleted: Retain
                  whenScaled: Delete
                description: The members' volumes.
                properties:
                  accessModes:
                    description: 'Access modes of new claims. Default: ReadWriteOnce.'
                    items:
                      description: How a volume can be mounted.
                      enum:
                      - ReadWriteOnce
                      - ReadWriteOncePod
                      - ReadWriteMany
                      type: string
                    type: array
                    x-kubernetes-list-type: atomic
                  annotations:
                    additionalProperties:
                      type: string
                    description: Annotations of the claims. Existing claims keep annotations that are removed here.
                    type: object
                  labels:
                    additionalProperties:
                      type: string
                    description: Labels of the claims. The operator's own take precedence. Existing claims keep labels that are removed here.
                    type: object
                  selector:
                    description: Selects the PersistentVolumes that new claims may bind to.
                    properties:
                      matchExpressions:
                        items:
                          properties:
                            key:
                              type: string
                            operator:
                              type: string
                            values:
                              items:
                                type: string
                              type: array
                              x-kubernetes-list-type: atomic
                          required:
                          - key
                          - operator
                          type: object
                        type: array
                        x-kubernetes-list-type: atomic
                      matchLabels:
                        additionalProperties:
                          type: string
                        type: object
                    type: object
                  size:
                    default: 8Gi
                    description: Size of each volume. It can be increased later if the storage class allows expansion; a refused increase can be reverted.
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: size is a quantity above zero, such as 8Gi
                      rule: isQuantity(self) && quantity(self).isGreaterThan(quantity('0'))
                  spareMember:
                    description: |-
                      False changes the storage class without a spare member. The cluster then lacks one voter during each replacement, and until the
                      change is reverted if the class does not work. Default: true.
                    nullable: true
                    type: boolean
                  storageClassName:
                    description: |-
                      Storage class. Default: the cluster's default class. When it changes, a spare member joins with a volume of the new class, and
                      then the members are replaced one by one. A cluster of one must be scaled to three first.
                    nullable: true
                    type: string
                  volumeAttributesClassName:
                    description: The VolumeAttributesClass of new claims.
                    nullable: true
                    type: string
                  whenDeleted:
                    default: Retain
                    description: What happens to the volumes when the QuorateCluster is deleted.
                    enum:
                    - Retain
                    - Delete
                    type: string
                  whenScaled:
                    default: Delete
                    description: |-
                      What happens to a member's volume when the cluster is scaled in. A kept volume must be deleted by hand before scaling out again: the
                      data of a removed member cannot join.
                    enum:
                    - Retain
                    - Delete
                    type: string
                type: object
              tls:
                default:
                  authorityDays: 3650
                  certificateDays: 90
                  mode: SelfSigned
                description: Certificates.
                properties:
                  authorityDays:
                    default: 3650
                    description: Validity of the CA in days; it is replaced, with an overlap, after two thirds of it. For mode SelfSigned.
                    format: int32
                    maximum: 36500.0
                    minimum: 2.0
                    type: integer
                  caBundleRef:
                    description: |-
                      For mode CertManager: additional CAs that members, clients and the operator trust, such as a bundle of trust-manager. If an issuer's
                      next CA is in it before it signs, its rotation needs no waiting.
                    nullable: true
                    properties:
                      key:
                        default: ca.crt
                        description: The entry, as PEM.
                        type: string
                      name:
                        description: Its name.
                        type: string
                    required:
                    - name
                    type: object
                  certificateDays:
                    default: 90
                    description: |-
                      Validity of certificates in days; in mode SelfSigned at most a third of the CA's. They are renewed after two thirds of it. For modes
                      SelfSigned and CertManager.
                    format: int32
                    maximum: 3650.0
                    minimum: 1.0
                    type: integer
                  extraSANs:
                    description: Additional names and addresses (SANs) of the server certificate. For modes SelfSigned and CertManager.
                    items:
                      maxLength: 253
                      pattern: ^[ -~]*$
                      type: string
                    maxItems: 64
                    type: array
                    x-kubernetes-list-type: atomic
                  issuerRef:
                    description: 'For mode CertManager: the issuer. It must provide its CA (ca.crt), as a CA issuer does.'
                    nullable: true
                    properties:
                      group:
                        default: cert-manager.io
                        description: Its API group.
                        type: string
                      kind:
                        default: Issuer
                        description: Issuer, of this namespace, or ClusterIssuer, or what another group calls it.
                        type: string
                      name:
                        description: Its name.
                        type: string
                    required:
                    - name
                    type: object
                  mode:
                    default: SelfSigned
                    description: |-
                      `SelfSigned`: the operator runs a CA for this cluster and renews all certificates. `Secret`: you provide them. `CertManager`:
                      cert-manager issues and renews them. `Disabled`: no TLS.
                    enum:
                    - SelfSigned
                    - Secret
                    - CertManager
                    - Disabled
                    type: string
                  secretRefs:
                    description: For mode Secret.
                    nullable: true
                    properties:
                      client:
                        description: Client certificate of the operator.
                        properties:
                          name:
                            description: Its name.
                            type: string
                        required:
                        - name
                        type: object
                      peer:
                        description: 'Certificate between members: valid for `*.NAME-peer.NAMESPACE.svc`, for server and client use.'
                        properties:
                          name:
                            description: Its name.
                            type: string
                        required:
                        - name
                        type: object
                      server:
                        description: 'Server certificate for clients: valid for `*.NAME-peer.NAMESPACE.svc` and NAME-client.NAMESPACE.svc, for server and client use.'
                        properties:
                          name:
                            description: Its name.
                            type: string
                        required:
                        - name
                        type: object
                    required:
                    - client
                    - peer
                    - server
                    type: object
                type: object
                x-kubernetes-validations:
                - message: 'TLS cannot be enabled or disabled on a running cluster: create a new cluster from a backup of this one (spec.bootstrap.restore)'
                  rule: self.mode == oldSelf.mode || (self.mode != 'Disabled' && oldSelf.mode != 'Disabled')
                - message: secretRefs is required for mode Secret, and allowed for no other
                  rule: (self.mode == 'Secret') == has(self.secretRefs)
                - message: caBundleRef is for mode CertManager only
                  rule: '!has(self.caBundleRef) || has(self.issuerRef)'
                - message: issuerRef is required for mode CertManager, and allowed for no other
                  rule: (self.mode == 'CertManager') == has(self.issuerRef)
                - message: 'a cluster cannot be switched to or from mode CertManager: create a new cluster from a backup of this one (spec.bootstrap.restore)'
                  rule: (self.mode == 'CertManager') == (oldSelf.mode == 'CertManager')
              update:
                default:
                  deadlineSeconds: 600
                  strategy: Automatic
                description: How pod changes are rolled out.
                properties:
                  deadlineSeconds:
                    default: 600
                    description: A restarted member that is not ready after this many seconds halts the rollout.
                    format: int64
                    minimum: 10.0
                    type: integer
                  dryRun:
                    description: |-
                      False skips the dry runs of pods, Jobs and claims before a member is stopped. Set it if an admission policy accepts them only from
                      Kubernetes' own controllers. Default: true.
                    nullable: true
                    type: boolean
                  strategy:
                    default: Automatic
                    description: |-
                      `Automatic`: members are restarted one by one, the leader last. `Supervised`: healthy members are not restarted until you delete
                      their pods.
                    enum:
                    - Automatic
                    - Supervised
                    type: string
                  window:
                    description: 'When members may be restarted for a change. Default: at any time. Broken members are repaired at any time.'
                    nullable: true
                    properties:
                      duration:
                        description: How long it stays open, such as 90m or 4h.
                        maxLength: 16
                        type: string
                        x-kubernetes-validations:
                        - message: duration is a number and m, h or d, such as 4h
                          rule: self.matches('^[1-9][0-9]{0,5}[mhd]$')
                      schedule:
                        description: 'When it opens: five fields as in crontab: minute, hour, day of month, month, day of week.'
                        maxLength: 128
                        type: string
                        x-kubernetes-validations:
                        - message: a schedule is five fields as in crontab, such as 0 3 * * *, or a macro such as @daily
                          rule: self.matches('^[[:space:]]*(@yearly|@annually|@monthly|@weekly|@daily|@midnight|@hourly|([*]|0*([0-5]?[0-9])(-0*([0-5]?[0-9]))?)(/0*[1-9][0-9]*)?(,([*]|0*([0-5]?[0-9])(-0*([0-5]?[0-9]))?)(/0*[1-9][0-9]*)?)*[[:space:]]+([*]|0*(1?[0-9]|2[0-3])(-0*(1?[0-9]|2[0-3]))?)(/0*[1-9][0-9]*)?(,([*]|0*(1?[0-9]|2[0-3])(-0*(1?[0-9]|2[0-3]))?)(/0*[1-9][0-9]*)?)*[[:space:]]+([*]|0*([1-9]|[12][0-9]|3[01])(-0*([1-9]|[12][0-9]|3[01]))?)(/0*[1-9][0-9]*)?(,([*]|0*([1-9]|[12][0-9]|3[01])(-0*([1-9]|[12][0-9]|3[01]))?)(/0*[1-9][0-9]*)?)*[[:space:]]+([*]|0*([1-9]|1[0-2])(-0*([1-9]|1[0-2]))?)(/0*[1-9][0-9]*)?(,([*]|0*([1-9]|1[0-2])(-0*([1-9]|1[0-2]))?)(/0*[1-9][0-9]*)?)*[[:space:]]+([*]|0*([0-7])(-0*([0-7]))?)(/0*[1-9][0-9]*)?(,([*]|0*([0-7])(-0*([0-7]))?)(/0*[1-9][0-9]*)?)*)[[:space:]]*$')
                      timeZone:
                        description: 'The time zone of the schedule, such as Europe/Berlin. Default: UTC.'
                        maxLength: 64
                        minLength: 1
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: use a time zone such as Europe/Berlin
                          rule: '!self.matches(''^[A-Z][a-z]+/[A-Z][a-z]+(_[A-Z][a-z]+)?$'') || timestamp(''2000-01-01T00:00:00Z'').getHours(self) >= 0'
                    required:
                    - duration
                    - schedule
                    type: object
                type: object
              version:
                description: |-
                  The server's version, used as the image's tag unless `image` sets another; upgrade by one minor version at a time. Default: the
                  operator's version when the cluster was created. A newer operator does not change it.
                nullable: true
                type: string
            type: object
          status:
            default:
              observedGeneration: -1
            description: Observed state of the cluster.
            nullable: true
            properties:
              activeTask:
                description: The QuorateTask or QuorateRestore in progress.
                nullable: true
                properties:
                  keep:
                    description: Old volumes are kept.
                    type: boolean
                  name:
                    description: The name of the resource.
                    type: string
                  note:
                    description: What may be lost, for people.
                    type: string
                  old:
                    description: The volumes that hold the old data.
                    items:
                      description: A volume that holds what was there before.
                      properties:
                        claim:
                          description: UID of the PersistentVolumeClaim.
                          type: string
                        slot:
                          description: The pod's number.
                          format: int32
                          type: integer
                        volume:
                          default: ''
                          description: The PersistentVolume; empty for a claim that never got one.
                          type: string
                      required:
                      - claim
                      - slot
                      type: object
                    type: array
                    x-kubernetes-list-type: atomic
                  revision:
                    default: 0
                    description: A revision that the cluster had reached.
                    format: int64
                    type: integer
                  slot:
                    description: The number of the pod whose data is used.
                    format: int32
                    type: integer
                  stage:
                    description: Stopping, Filling, Starting, Retiring or GoingBack.
                    type: string
                  startedAt:
                    description: Start time.
                    format: date-time
                    type: string
                  type:
                    description: RecoverQuorum or Restore.
                    type: string
                  uid:
                    description: Its UID.
                    type: string
                required:
                - keep
                - name
                - slot
                - stage
                - startedAt
                - type
                - uid
                type: object
              alarms:
                description: 'Alarms of the store: NOSPACE, CORRUPT.'
                items:
                  type: string
                type: array
                x-kubernetes-list-type: atomic
              appliedSpec:
                description: The last valid spec. It stays in effect while `spec` is invalid.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              assignedUserIDs:
                description: True if the platform (OpenShift) assigns the user and group IDs of the pods.
                nullable: true
                type: boolean
              clusterID:
                description: The cluster id, hexadecimal. Once set, empty volumes never form a new cluster under this resource.
                nullable: true
                type: string
              conditions:
                description: Ready, Available, Progressing, Degraded, QuorumHealthy, CertificatesReady, Paused, Stalled, UpToDate; Imported where there is an import.
                items:
                  description: Condition contains details for one aspect of the current state of this API Resource.
                  properties:
                    lastTransitionTime:
                      description: lastTransitionTime is the last time the condition transitioned from one status to another. This should be when the underlying condition changed.  If that is not known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: message is a human readable message indicating details about the transition. This may be an empty string.
                      type: string
                    observedGeneration:
                      description: observedGeneration represents the .metadata.generation that the condition was set based upon. For instance, if .metadata.generation is currently 12, but the .status.conditions[x].observedGeneration is 9, the condition is out of date with respect to the current state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: reason contains a programmatic identifier indicating the reason for the condition's last transition. Producers of specific condition types may define expected values and meanings for this field, and whether the values are considered a guaranteed API. The value should be a CamelCase string. This field may not be empty.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              dbSize:
                description: The largest size of a member's data as the quota counts it, such as 24 MiB.
                nullable: true
                type: string
              endpoints:
                description: Where clients find the cluster.
                items:
                  type: string
                type: array
                x-kubernetes-list-type: atomic
              errand:
                description: 'Deprecated: use activeTask.'
                nullable: true
                properties:
                  keep:
                    description: Old volumes are kept.
                    type: boolean
                  name:
                    description: The name of the resource.
                    type: string
                  note:
                    description: What may be lost, for people.
                    type: string
                  old:
                    description: The volumes that hold the old data.
                    items:
                      description: A volume that holds what was there before.
                      properties:
                        claim:
                          description: UID of the PersistentVolumeClaim.
                          type: string
                        slot:
                          description: The pod's number.
                          format: int32
                          type: integer
                        volume:
                          default: ''
                          description: The PersistentVolume; empty for a claim that never got one.
                          type: string
                      required:
                      - claim
                      - slot
                      type: object
                    type: array
                    x-kubernetes-list-type: atomic
                  revision:
                    default: 0
                    description: A revision that the cluster had reached.
                    format: int64
                    type: integer
                  slot:
                    description: The number of the pod whose data is used.
                    format: int32
                    type: integer
                  stage:
                    description: Stopping, Filling, Starting, Retiring or GoingBack.
                    type: string
                  startedAt:
                    description: Start time.
                    format: date-time
                    type: string
                  type:
                    description: RecoverQuorum or Restore.
                    type: string
                  uid:
                    description: Its UID.
                    type: string
                required:
                - keep
                - name
                - slot
                - stage
                - startedAt
                - type
                - uid
                type: object
              import:
                description: How far the import of another store's data is (`bootstrap.importFrom`).
                nullable: true
                properties:
                  behind:
                    description: How many revisions the other store was ahead.
                    format: int64
                    nullable: true
                    type: integer
                  error:
                    description: Why it does not go on, and what to do. It is tried again all the while.
                    nullable: true
                    type: string
                  handedOverAt:
                    description: When this cluster took over.
                    format: date-time
                    nullable: true
                    type: string
                  lostRevisions:
                    description: 'After a failover, once the other store has answered: how many revisions it had taken that are not here.'
                    format: int64
                    nullable: true
                    type: integer
                  pauseMilliseconds:
                    description: For how long neither store took writes, milliseconds.
                    format: int64
                    nullable: true
                    type: integer
                  phase:
                    description: Waiting, Copying, Following, CuttingOver or HandedOver.
                    type: string
                  reportedAt:
                    description: When that was so.
                    format: date-time
                    nullable: true
                    type: string
                  revision:
                    description: The newest revision that has been copied.
                    format: int64
                    nullable: true
                    type: integer
                  sourceOpen:
                    description: |-
                      After a failover: whether the other store may still take writes. It is closed as soon as it answers; for that it is looked for during a
                      week.
                    nullable: true
                    type: boolean
                required:
                - phase
                type: object
              lastErrand:
                description: 'Deprecated: use lastTask.'
                nullable: true
                properties:
                  done:
                    description: True if it succeeded.
                    type: boolean
                  kept:
                    description: Volumes that were replaced and kept.
                    items:
                      description: A volume that holds what was there before.
                      properties:
                        claim:
                          description: UID of the PersistentVolumeClaim.
                          type: string
                        slot:
                          description: The pod's number.
                          format: int32
                          type: integer
                        volume:
                          default: ''
                          description: The PersistentVolume; empty for a claim that never got one.
                          type: string
                      required:
                      - claim
                      - slot
                      type: object
                    type: array
                    x-kubernetes-list-type: atomic
                  message:
                    description: The outcome, for people.
                    type: string
                  uid:
                    description: UID of the resource.
                    type: string
                required:
                - done
                - message
                - uid
                type: object
              lastTask:
                description: The result of the last QuorateTask or QuorateRestore.
                nullable: true
                properties:
                  done:
                    description: True if it succeeded.
                    type: boolean
                  kept:
                    description: Volumes that were replaced and kept.
                    items:
                      description: A volume that holds what was there before.
                      properties:
                        claim:
                          description: UID of the PersistentVolumeClaim.
                          type: string
                        slot:
                          description: The pod's number.
                          format: int32
                          type: integer
                        volume:
                          default: ''
                          description: The PersistentVolume; empty for a claim that never got one.
                          type: string
                      required:
                      - claim
                      - slot
                      type: object
                    type: array
                    x-kubernetes-list-type: atomic
                  message:
                    description: The outcome, for people.
                    type: string
                  uid:
                    description: UID of the resource.
                    type: string
                required:
                - done
                - message
                - uid
                type: object
              leader:
                description: The leader's name.
                nullable: true
                type: string
              maintenance:
                description: 'Scheduled maintenance: when it was done last and is due next.'
                nullable: true
                properties:
                  compactedRevision:
                    description: The revision it compacted to.
                    format: int64
                    nullable: true
                    type: integer
                  healedAt:
                    description: The last time that space was freed after the quota was exceeded, or could not be.
                    format: date-time
                    nullable: true
                    type: string
                  lastCompactionAt:
                    description: The last scheduled compaction.
                    format: date-time
                    nullable: true
                    type: string
                  lastReclaimAt:
                    description: The last scheduled defragmentation.
                    format: date-time
                    nullable: true
                    type: string
                  marks:
                    description: Revisions and their times, for compaction by age. Oldest first.
                    items:
                      description: A revision and its time.
                      properties:
                        at:
                          description: When.
                          format: date-time
                          type: string
                        revision:
                          description: The revision.
                          format: int64
                          type: integer
                      required:
                      - at
                      - revision
                      type: object
                    type: array
                    x-kubernetes-list-type: atomic
                  nextCompactionAt:
                    description: The next one.
                    format: date-time
                    nullable: true
                    type: string
                  nextReclaimAt:
                    description: The next one.
                    format: date-time
                    nullable: true
                    type: string
                  note:
                    description: Why due maintenance is waiting.
                    nullable: true
                    type: string
                type: object
              members:
                description: The members, as in the cluster's own member list, and their state.
                items:
                  description: A member.
                  properties:
                    appliedIndex:
                      description: The last log entry it had applied when last seen. After a lost quorum the member with the highest one is the most recent.
                      format: int64
                      nullable: true
                      type: integer
                    id:
                      description: The member's id, hexadecimal.
                      type: string
                    name:
                      description: The pod's name; the peer URL of a member without a pod.
                      type: string
                    phase:
                      description: Joining, Ready, Unhealthy, Restarting, Replacing or Leaving.
                      type: string
                    role:
                      description: Leader, Voter or Learner.
                      type: string
                    slot:
                      description: The pod's number.
                      format: int32
                      nullable: true
                      type: integer
                    version:
                      description: The version it runs, as its image says.
                      nullable: true
                      type: string
                  required:
                  - id
                  - name
                  - phase
                  - role
                  type: object
                type: array
                x-kubernetes-list-type: atomic
              observedGeneration:
                description: The generation of the spec that this status is based on.
                format: int64
                nullable: true
                type: integer
              operation:
                description: The current operation. There is never more than one.
                nullable: true
                properties:
                  attempt:
                    description: How often this step was tried.
                    format: int32
                    type: integer
                  revision:
                    description: 'For compactions: up to which revision.'
                    format: int64
                    nullable: true
                    type: integer
                  slot:
                    description: The pod's number.
                    format: int32
                    nullable: true
                    type: integer
                  startedAt:
                    description: Start time.
                    format: date-time
                    type: string
                  step:
                    description: The current step, for people.
                    type: string
                  stepAt:
                    description: Start time of the current step.
                    format: date-time
                    type: string
                  stepID:
                    description: The current step, for programs, such as AddLearner or WaitForReady.
                    nullable: true
                    type: string
                  stepSlot:
                    description: The pod's number of the step, if it differs from the operation's.
                    format: int32
                    nullable: true
                    type: integer
                  type:
                    description: |-
                      Form, ScaleOut, ScaleIn, Replace, Rollout, Hibernate, Wake, Restore, RecoverQuorum, HealSpace, Compact, Defragment, MoveLeader or
                      Cutover.
                    type: string
                required:
                - attempt
                - startedAt
                - step
                - stepAt
                - type
                type: object
              origin:
                description: |-
                  The UID of the deleted cluster whose volumes this one adopted (`bootstrap.fromVolumes`). The bootstrap config always contains it,
                  since the members' data carries it.
                nullable: true
                type: string
              phase:
                description: Short state for people. Programs should use `conditions`.
                nullable: true
                type: string
              quorum:
                description: How many voters answer, and how many must.
                nullable: true
                properties:
                  healthy:
                    description: Voters that answer and know a leader.
                    format: int32
                    type: integer
                  needed:
                    description: The majority of all voters.
                    format: int32
                    type: integer
                required:
                - healthy
                - needed
                type: object
              readyReplicas:
                default: 0
                description: Pods that are ready.
                format: int32
                type: integer
              recovery:
                description: 'The last recovery of a lost quorum. The bootstrap config always contains it: members reject data from before it.'
                nullable: true
                properties:
                  id:
                    description: UID of the QuorateTask.
                    type: string
                  member:
                    description: The pod whose data was used.
                    type: string
                required:
                - id
                - member
                type: object
              replicas:
                default: 0
                description: Desired number of pods at this moment.
                format: int32
                type: integer
              revision:
                description: A revision that the cluster has reached; it may be up to a million higher.
                format: int64
                nullable: true
                type: integer
              revocationsAppliedTo:
                description: The `clusterID` of the data from which deleted users and roles were last removed.
                nullable: true
                type: string
              secrets:
                description: Secrets for clients.
                nullable: true
                properties:
                  client:
                    description: 'A client certificate, its key and the CA: tls.crt, tls.key, ca.crt.'
                    type: string
                required:
                - client
                type: object
              selector:
                description: Selects the members' pods, for the scale subresource.
                nullable: true
                type: string
              servedWithoutAuth:
                description: True if the cluster has served under a spec without authentication, so that enabling it could lock clients out.
                nullable: true
                type: boolean
              summary:
                description: Healthy voters of all voters, such as 3/3.
                nullable: true
                type: string
              tls:
                description: Validity of certificates, for modes SelfSigned and CertManager.
                nullable: true
                properties:
                  authorityNotAfter:
                    description: When the CA expires, unless replaced.
                    format: date-time
                    type: string
                  notAfter:
                    description: When the first certificate expires, unless renewed.
                    format: date-time
                    type: string
                  rotation:
                    description: |-
                      Steady, Announcing (the next CA is being distributed: restart clients that read it only at start, such as kube-apiserver) or
                      Retiring (the next CA signs; the old one is still trusted).
                    type: string
                  rotationSince:
                    description: Start of that step.
                    format: date-time
                    type: string
                required:
                - authorityNotAfter
                - notAfter
                - rotation
                - rotationSince
                type: object
              version:
                description: The version of all members, from their image's tag or digest; the lowest while they differ, the last known while none runs.
                nullable: true
                type: string
              volumeSize:
                description: The size of the largest volume.
                maxLength: 32
                nullable: true
                type: string
              volumes:
                description: Which member used which volume.
                items:
                  description: A volume that a member used.
                  properties:
                    member:
                      description: Id of the member, hexadecimal.
                      type: string
                    slot:
                      description: The pod's number.
                      format: int32
                      type: integer
                    uid:
                      description: UID of the PersistentVolumeClaim.
                      type: string
                  required:
                  - member
                  - slot
                  - uid
                  type: object
                type: array
                x-kubernetes-list-type: atomic
            type: object
        required:
        - spec
        title: QuorateCluster
        type: object
        x-kubernetes-validations:
        - message: 'auth needs TLS: the operator shows who it is by its certificate'
          rule: '!has(self.spec.auth) || !self.spec.auth.enabled || !has(self.spec.tls) || !has(self.spec.tls.mode) || self.spec.tls.mode != ''Disabled'''
        - message: 'metadata.name becomes part of host names: use at most 40 lower-case letters, digits and dashes, a letter first'
          rule: self.metadata.name.size() <= 40 && self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')
        - fieldPath: .spec.storage.size
          message: 'size cannot be reduced below status.volumeSize: volumes only grow'
          rule: quantity(self.spec.storage.size).compareTo(quantity(oldSelf.spec.storage.size)) >= 0 || (has(self.status) && has(self.status.volumeSize) && quantity(self.spec.storage.size).compareTo(quantity(self.status.volumeSize)) >= 0) || (has(self.status) && has(self.status.phase) && !has(self.status.volumeSize) && !has(self.status.clusterID))
        - fieldPath: .spec.bootstrap
          message: 'bootstrap cannot be removed during an import: cut over or fail over first'
          rule: has(self.spec.bootstrap) || !has(oldSelf.spec.bootstrap) || !has(self.status) || !has(self.status.__import__) || self.status.__import__.phase == 'HandedOver'
        - fieldPath: .spec.bootstrap
          message: the source cannot change once the cutover has begun
          rule: '!has(self.status) || !has(self.status.__import__) || !(self.status.__import__.phase in [''CuttingOver'', ''HandedOver'']) || !has(self.spec.bootstrap) || !has(self.spec.bootstrap.importFrom) || (has(oldSelf.spec.bootstrap) && has(oldSelf.spec.bootstrap.importFrom) && self.spec.bootstrap.importFrom.endpoints == oldSelf.spec.bootstrap.importFrom.endpoints)'
    served: true
    storage: true
    subresources:
      scale:
        labelSelectorPath: .status.selector
        specReplicasPath: .spec.replicas
        statusReplicasPath: .status.replicas
      status: {}

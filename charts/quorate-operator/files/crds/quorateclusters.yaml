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
    - jsonPath: .status.operation.stepID
      name: Operation
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: 'A Quorate cluster: a replicated key-value store that implements etcd''s v3 API.'
        properties:
          spec:
            description: Desired state of the cluster.
            properties:
              auth:
                description: |-
                  Authentication of clients. If omitted, the operator does not change the cluster's
                  authentication setting.
                nullable: true
                properties:
                  allowMissingClientUser:
                    description: |-
                      Enable authentication on a cluster in use even though it has no user `client`. This locks
                      out the clients that use NAME-client-tls. Default: false.
                    nullable: true
                    type: boolean
                  enabled:
                    description: |-
                      If true, clients must authenticate and have only the permissions of their roles. A client
                      authenticates with a password, or else with its certificate's common name. The common name
                      in the Secret NAME-client-tls is `client`.
                    type: boolean
                required:
                - enabled
                type: object
              bootstrap:
                description: |-
                  Source of the initial data. Once members have started, only the fields of `importFrom` can change. Default: the
                  cluster starts empty.
                nullable: true
                properties:
                  auto:
                    description: |-
                      Adopt the volumes of a deleted cluster with the same name. If there are none, restore the newest
                      backup of that name. Start empty only if the backup store has nothing under that name. If the
                      cluster later loses all its volumes, restore its newest backup, unless `repair.mode` is Manual.
                    nullable: true
                    properties:
                      acceptDataLoss:
                        description: |-
                          Restore even if the backups lack a part of the newest state, which the condition
                          `TargetCovered` then describes. Remove it once the cluster has formed, or it also applies to
                          the next restore. Default: false.
                        type: boolean
                      storeRef:
                        description: The QuorateBackupStore that the cluster's schedule writes to. Volume snapshots are not supported.
                        properties:
                          name:
                            description: Name of the referenced object.
                            minLength: 1
                            type: string
                        required:
                        - name
                        type: object
                    required:
                    - storeRef
                    type: object
                  fromVolumes:
                    description: |-
                      Adopt the volumes of a deleted cluster with the same name (`storage.whenDeleted: Retain`).
                      The cluster keeps its ID, members and revisions. `tls.mode` must be the same as before.
                      Default: false.
                    type: boolean
                  importFrom:
                    description: |-
                      Import a running etcd or Quorate cluster with its revisions, leases and users. Writes pause
                      at the cutover for a few seconds and one HashKV, which grows with the store.
                    nullable: true
                    properties:
                      acceptUnverifiedCopy:
                        description: 'Let a failover use a copy that may have outdated users or writes that are not the source''s. Default: false.'
                        nullable: true
                        type: boolean
                      credentialsSecretRef:
                        description: |-
                          Secret with the `username` and `password` of a source user with the root role, if the source
                          requires authentication. Default: none.
                        nullable: true
                        properties:
                          name:
                            description: Name of the referenced object.
                            type: string
                        required:
                        - name
                        type: object
                      cutover:
                        default: Manual
                        description: |-
                          When to cut over. `Manual` keeps replicating until you create a QuorateTask of type Cutover.
                          `Automatic` cuts over as soon as the copy has caught up. Default: Manual.
                        enum:
                        - Manual
                        - Automatic
                        type: string
                      discardV2Keys:
                        description: 'Import although the source has or may have keys in its v2 store, which are not copied. Default: false.'
                        nullable: true
                        type: boolean
                      endpoints:
                        description: Client URLs of all members of the source, such as `https://10.0.0.1:2379`.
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
                          Secret with the source's CA (`ca.crt`), and a client certificate (`tls.crt`) and key
                          (`tls.key`) that the source accepts. Default: no client certificate, and the system's CAs.
                        nullable: true
                        properties:
                          name:
                            description: Name of the referenced object.
                            type: string
                        required:
                        - name
                        type: object
                    required:
                    - endpoints
                    type: object
                  restore:
                    description: |-
                      Start from a backup. The restore raises the revision far above the backup's, so that clients
                      detect the change and list again.
                    nullable: true
                    properties:
                      acceptDataLoss:
                        description: |-
                          Restore even if the backups lack a part of the requested state, which the condition
                          `TargetCovered` then describes. Default: false.
                        type: boolean
                      backupRef:
                        description: A QuorateBackup in the same namespace.
                        nullable: true
                        properties:
                          name:
                            description: Name of the referenced object.
                            minLength: 1
                            type: string
                        required:
                        - name
                        type: object
                      clusterName:
                        description: |-
                          The cluster in the same namespace whose backups to restore. It need not exist any more. Default:
                          the restored cluster's own name, unless `backupRef` or `location` is set.
                        maxLength: 40
                        minLength: 1
                        nullable: true
                        pattern: ^[a-z]([-a-z0-9]*[a-z0-9])?$
                        type: string
                      location:
                        description: |-
                          Name of the backup object in the store, as in a QuorateBackup's `status.location`. A
                          directory that ends in a slash, such as `NAMESPACE/NAME/`, selects its newest state. Requires `storeRef`.
                        maxLength: 1024
                        minLength: 1
                        nullable: true
                        type: string
                      revision:
                        description: |-
                          Restore the state at this revision. The restore uses the newest full backup at or below it
                          in the same directory, and the incremental backups after that. Default: the state that
                          `backupRef` or `location` selects.
                        format: int64
                        minimum: 1.0
                        nullable: true
                        type: integer
                      storeRef:
                        description: |-
                          A QuorateBackupStore in the same namespace. Default: the store of the cluster's schedule, or the
                          namespace's only store.
                        nullable: true
                        properties:
                          name:
                            description: Name of the referenced object.
                            minLength: 1
                            type: string
                        required:
                        - name
                        type: object
                      time:
                        description: |-
                          Restore the state that the cluster had at this time (RFC 3339, by the cluster's clock).
                          Cannot be combined with `revision`. Default: the state that `backupRef` or `location`
                          selects.
                        format: date-time
                        nullable: true
                        type: string
                    type: object
                    x-kubernetes-validations:
                    - message: set time, revision or clusterName, or set either backupRef, or storeRef and location
                      rule: '[has(self.backupRef), has(self.location), has(self.clusterName), has(self.time), has(self.revision)].exists(given, given)'
                    - message: set either backupRef, or storeRef and location
                      rule: '!has(self.backupRef) || !has(self.storeRef)'
                    - message: set either backupRef, or storeRef and location
                      rule: '!has(self.location) || has(self.storeRef)'
                    - message: set either clusterName or backupRef
                      rule: '!has(self.clusterName) || !has(self.backupRef)'
                    - message: set either clusterName or location
                      rule: '!has(self.clusterName) || !has(self.location)'
                    - message: set either revision or time
                      rule: '!has(self.revision) || !has(self.time)'
                type: object
                x-kubernetes-validations:
                - message: 'set exactly one of restore, importFrom and fromVolumes: true, or set only auto'
                  rule: '[has(self.auto), has(self.restore), has(self.importFrom), has(self.fromVolumes) && self.fromVolumes].exists_one(given, given)'
              config:
                default: {}
                description: Settings of the server. A change restarts the members one by one, the leader last.
                properties:
                  autoCompaction:
                    description: |-
                      Automatic compaction by the server. Not needed for kube-apiserver, which runs its own
                      compactions. Default: disabled.
                    nullable: true
                    properties:
                      mode:
                        description: '`periodic` retains history by age, and `revision` by number of revisions.'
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
                          rule: self.matches('^([0-9]+|([0-9]+([.][0-9]+)?[smhd])+)$')
                    required:
                    - mode
                    - retention
                    type: object
                  electionTimeout:
                    description: |-
                      Time without a leader after which members start an election, in milliseconds. Must be at
                      least five times `heartbeatInterval`. Default: 1000.
                    format: int32
                    maximum: 50000.0
                    minimum: 50.0
                    nullable: true
                    type: integer
                  extraArgs:
                    description: 'Additional server flags, each as one argument (`--flag=value`). Default: none.'
                    items:
                      maxLength: 512
                      type: string
                    maxItems: 64
                    type: array
                    x-kubernetes-list-type: atomic
                    x-kubernetes-validations:
                    - message: 'this flag is set by the operator: use its field in spec instead'
                      rule: self.all(arg, !arg.matches('^--?(name|data-dir|bootstrap-config|config-file|listen-[a-z-]+|initial-[a-z-]+|advertise-[a-z-]+|force-new-cluster|cert-file|key-file|trusted-ca-file|client-cert-auth|peer-[a-z-]+|auto-tls|quota-backend-bytes|auto-compaction-[a-z]+|max-request-bytes|heartbeat-interval|election-timeout|log-level)(=|$)'))
                  heartbeatInterval:
                    description: 'Interval between Raft heartbeats, in milliseconds. Default: 100.'
                    format: int32
                    maximum: 60000.0
                    minimum: 10.0
                    nullable: true
                    type: integer
                  logLevel:
                    description: 'Log level of the server. Default: info.'
                    enum:
                    - debug
                    - info
                    - warn
                    - error
                    - null
                    nullable: true
                    type: string
                  maxRequestBytes:
                    description: 'Maximum request size, in bytes or as a quantity. Default: 1572864 (1.5Mi).'
                    maxLength: 32
                    minimum: 1.0
                    nullable: true
                    pattern: ^[1-9][0-9]{0,17}$|^[1-9][0-9]{0,5}([.][0-9]{1,3})?([kMGT]|[KMGT]i)$
                    x-kubernetes-int-or-string: true
                  quotaBackendBytes:
                    description: |-
                      The store's quota, in bytes or as a quantity such as 8Gi. Writes that add data beyond it are rejected. It
                      must not exceed `storage.size`. Default:
                      `status.defaultQuotaBytes`, or 2Gi if that is not set.
                    maxLength: 32
                    minimum: 1.0
                    nullable: true
                    pattern: ^[1-9][0-9]{0,17}$|^[1-9][0-9]{0,5}([.][0-9]{1,3})?([kMGT]|[KMGT]i)$
                    x-kubernetes-int-or-string: true
                type: object
                x-kubernetes-validations:
                - message: electionTimeout (default 1000) must be at least five times heartbeatInterval (default 100)
                  rule: '(has(self.electionTimeout) ? self.electionTimeout : 1000) >= 5 * (has(self.heartbeatInterval) ? self.heartbeatInterval : 100)'
              disruptionBudget:
                description: 'The PodDisruptionBudget of the members. Default: enabled.'
                nullable: true
                properties:
                  enabled:
                    description: 'If false, the operator deletes its budget, and node drains can then cost the quorum. Default: true.'
                    nullable: true
                    type: boolean
                type: object
              hibernated:
                description: |-
                  If true, the cluster hibernates as with `replicas: 0`, and `replicas` keeps its size. The members
                  first wait for the backups. Default: false.
                nullable: true
                type: boolean
              image:
                default: {}
                description: The server's container image.
                properties:
                  digest:
                    description: 'Image digest, such as `sha256:...`. Takes precedence over the tag. Default: none.'
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: 'a digest is sha256: and 64 hexadecimal digits'
                      rule: self.matches('^sha256:[0-9a-f]{64}$')
                  pullPolicy:
                    description: 'Image pull policy. Default: the Kubernetes default for the tag.'
                    enum:
                    - Always
                    - IfNotPresent
                    - Never
                    - null
                    nullable: true
                    type: string
                  pullSecrets:
                    description: 'Secrets with registry credentials. Default: none.'
                    items:
                      description: A reference to an object in the same namespace.
                      properties:
                        name:
                          description: Name of the referenced object.
                          type: string
                      required:
                      - name
                      type: object
                    type: array
                    x-kubernetes-list-type: atomic
                  repository:
                    description: |-
                      Registry and path, without a tag. Default: the repository of the operator's `--image` when
                      the cluster was created.
                    nullable: true
                    type: string
                  tag:
                    description: 'Tag. Default: `spec.version`.'
                    nullable: true
                    pattern: ^([A-Za-z0-9_][-A-Za-z0-9_.]{0,127}(@sha256:[0-9a-f]{64})?)?$
                    type: string
                type: object
              inheritedMetadata:
                description: |-
                  Labels and annotations of every object that the operator creates for the cluster. More
                  specific fields, such as `pod.labels`, take precedence. A change restarts no member. Jobs that
                  have started, QuorateBackups and VolumeSnapshots keep their entries. Default: none.
                properties:
                  annotations:
                    additionalProperties:
                      type: string
                    description: 'Annotations, with the same reserved keys. Default: none.'
                    type: object
                  labels:
                    additionalProperties:
                      type: string
                    description: |-
                      Labels. Keys that the operator or Kubernetes manages, such as `app.kubernetes.io/name` and
                      `quorate.io/*`, are rejected. Default: none.
                    type: object
                type: object
              maintenance:
                default: {}
                description: Scheduled compaction and defragmentation, and what to do when the quota is exceeded.
                properties:
                  compaction:
                    description: |-
                      Scheduled compaction. Not needed for kube-apiserver, which runs its own compactions.
                      Default: disabled.
                    nullable: true
                    properties:
                      keepFor:
                        description: |-
                          How long to keep revisions, such as 30m, 12h or 7d. The precision is one interval of the
                          schedule.
                        maxLength: 16
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: use a duration such as 30s, 1h30m or 7d
                          rule: self.matches('^(0[smhd])*[1-9][0-9]*([.][0-9]+)?[smhd]([0-9]+([.][0-9]+)?[smhd])*$')
                      keepRevisions:
                        description: Number of newest revisions to keep. Set either this field or `keepFor`.
                        format: int64
                        minimum: 0.0
                        nullable: true
                        type: integer
                      schedule:
                        description: |-
                          Cron schedule with five fields (minute, hour, day of month, month, day of week), or a macro
                          such as @daily.
                        maxLength: 128
                        type: string
                        x-kubernetes-validations:
                        - message: a schedule is five fields as in crontab, such as 0 3 * * *, or a macro such as @daily
                          rule: self.matches('(?i)^[[:space:]]*(@(yearly|annually|monthly|weekly|daily|midnight|hourly)|([*]|0*([0-5]?[0-9])(-0*([0-5]?[0-9]))?)(/0*[1-9][0-9]*)?(,([*]|0*([0-5]?[0-9])(-0*([0-5]?[0-9]))?)(/0*[1-9][0-9]*)?)*[[:space:]]+([*]|0*(1?[0-9]|2[0-3])(-0*(1?[0-9]|2[0-3]))?)(/0*[1-9][0-9]*)?(,([*]|0*(1?[0-9]|2[0-3])(-0*(1?[0-9]|2[0-3]))?)(/0*[1-9][0-9]*)?)*[[:space:]]+([*]|0*([1-9]|[12][0-9]|3[01])(-0*([1-9]|[12][0-9]|3[01]))?)(/0*[1-9][0-9]*)?(,([*]|0*([1-9]|[12][0-9]|3[01])(-0*([1-9]|[12][0-9]|3[01]))?)(/0*[1-9][0-9]*)?)*[[:space:]]+([*]|0*([1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)(-0*([1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec))?)(/0*[1-9][0-9]*)?(,([*]|0*([1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)(-0*([1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec))?)(/0*[1-9][0-9]*)?)*[[:space:]]+([*]|0*([0-7]|sun|mon|tue|wed|thu|fri|sat)(-0*([0-7]|sun|mon|tue|wed|thu|fri|sat))?)(/0*[1-9][0-9]*)?(,([*]|0*([0-7]|sun|mon|tue|wed|thu|fri|sat)(-0*([0-7]|sun|mon|tue|wed|thu|fri|sat))?)(/0*[1-9][0-9]*)?)*)[[:space:]]*$')
                    required:
                    - schedule
                    type: object
                    x-kubernetes-validations:
                    - message: set exactly one of keepRevisions and keepFor
                      rule: has(self.keepRevisions) != has(self.keepFor)
                  fullStore:
                    description: Renamed to quotaExceeded. The operator moves the value there.
                    nullable: true
                    properties:
                      action:
                        default: Heal
                        description: |-
                          `Heal`: compact, defragment and disarm the alarm if that frees enough space. `Report`: only
                          report it in the status. Default: Heal.
                        enum:
                        - Heal
                        - Report
                        type: string
                      keepRevisions:
                        default: 1000
                        description: 'Number of newest revisions that the compaction keeps. Default: 1000.'
                        format: int64
                        minimum: 0.0
                        type: integer
                    type: object
                  quotaExceeded:
                    description: 'What to do when the quota is exceeded (alarm NOSPACE). Default: the operator only reports it.'
                    nullable: true
                    properties:
                      action:
                        default: Heal
                        description: |-
                          `Heal`: compact, defragment and disarm the alarm if that frees enough space. `Report`: only
                          report it in the status. Default: Heal.
                        enum:
                        - Heal
                        - Report
                        type: string
                      keepRevisions:
                        default: 1000
                        description: 'Number of newest revisions that the compaction keeps. Default: 1000.'
                        format: int64
                        minimum: 0.0
                        type: integer
                    type: object
                  reclaim:
                    description: 'Scheduled defragmentation of the members, one by one, the leader last. Default: disabled.'
                    nullable: true
                    properties:
                      minFreeBytes:
                        default: 104857600
                        description: |-
                          Skip members whose reclaimable space is below this number of bytes. Default: 104857600
                          (100Mi).
                        format: int64
                        minimum: 0.0
                        type: integer
                      minFreePercent:
                        default: 45
                        description: |-
                          Skip members whose reclaimable space is below this percentage of their size on disk.
                          Default: 45.
                        format: int32
                        maximum: 100.0
                        minimum: 0.0
                        type: integer
                      schedule:
                        description: |-
                          Cron schedule with five fields (minute, hour, day of month, month, day of week), or a macro
                          such as @daily.
                        maxLength: 128
                        type: string
                        x-kubernetes-validations:
                        - message: a schedule is five fields as in crontab, such as 0 3 * * *, or a macro such as @daily
                          rule: self.matches('(?i)^[[:space:]]*(@(yearly|annually|monthly|weekly|daily|midnight|hourly)|([*]|0*([0-5]?[0-9])(-0*([0-5]?[0-9]))?)(/0*[1-9][0-9]*)?(,([*]|0*([0-5]?[0-9])(-0*([0-5]?[0-9]))?)(/0*[1-9][0-9]*)?)*[[:space:]]+([*]|0*(1?[0-9]|2[0-3])(-0*(1?[0-9]|2[0-3]))?)(/0*[1-9][0-9]*)?(,([*]|0*(1?[0-9]|2[0-3])(-0*(1?[0-9]|2[0-3]))?)(/0*[1-9][0-9]*)?)*[[:space:]]+([*]|0*([1-9]|[12][0-9]|3[01])(-0*([1-9]|[12][0-9]|3[01]))?)(/0*[1-9][0-9]*)?(,([*]|0*([1-9]|[12][0-9]|3[01])(-0*([1-9]|[12][0-9]|3[01]))?)(/0*[1-9][0-9]*)?)*[[:space:]]+([*]|0*([1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)(-0*([1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec))?)(/0*[1-9][0-9]*)?(,([*]|0*([1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)(-0*([1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec))?)(/0*[1-9][0-9]*)?)*[[:space:]]+([*]|0*([0-7]|sun|mon|tue|wed|thu|fri|sat)(-0*([0-7]|sun|mon|tue|wed|thu|fri|sat))?)(/0*[1-9][0-9]*)?(,([*]|0*([0-7]|sun|mon|tue|wed|thu|fri|sat)(-0*([0-7]|sun|mon|tue|wed|thu|fri|sat))?)(/0*[1-9][0-9]*)?)*)[[:space:]]*$')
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
                x-kubernetes-validations:
                - message: rename fullStore to quotaExceeded
                  rule: '!has(self.fullStore) || has(oldSelf.fullStore)'
              networkPolicy:
                default:
                  enabled: false
                description: A NetworkPolicy for the members.
                properties:
                  clientPeers:
                    description: |-
                      The sources that may reach the client port, as in a NetworkPolicy's `from`. Default: all pods
                      in the namespace; all sources if an operator up to 0.4.0 created the policy.
                    items:
                      properties:
                        ipBlock:
                          properties:
                            cidr:
                              type: string
                            except:
                              items:
                                type: string
                              type: array
                              x-kubernetes-list-type: atomic
                          required:
                          - cidr
                          type: object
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
                        podSelector:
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
                      type: object
                    type: array
                    x-kubernetes-list-type: atomic
                  enabled:
                    default: false
                    description: |-
                      If true, only members can reach the peer port. The other ports admit the operator, its pods in
                      the namespace, and their peers. Default: false.
                    type: boolean
                  metricsPeers:
                    description: The sources that may reach the metrics port, such as Prometheus. It has the same default.
                    items:
                      properties:
                        ipBlock:
                          properties:
                            cidr:
                              type: string
                            except:
                              items:
                                type: string
                              type: array
                              x-kubernetes-list-type: atomic
                          required:
                          - cidr
                          type: object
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
                        podSelector:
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
                      type: object
                    type: array
                    x-kubernetes-list-type: atomic
                type: object
              paused:
                default: false
                description: |-
                  If true, the operator only updates the status. It does not repair members or renew
                  certificates; the condition CertificatesReady reports an overdue renewal. Default: false.
                type: boolean
              pod:
                default: {}
                description: Labels, annotations and other settings of the pods.
                properties:
                  annotations:
                    additionalProperties:
                      type: string
                    description: 'Annotations of the members'' pods. The operator''s own take precedence. Default: none.'
                    type: object
                  labels:
                    additionalProperties:
                      type: string
                    description: 'Labels of the members'' pods. The operator''s own take precedence. Default: none.'
                    type: object
                  overrides:
                    description: |-
                      An untyped patch of the members' pod spec, merged after `podTemplate` and in the same way. A
                      null removes a field, which needs `kubectl apply --server-side`, and `$patch: delete`
                      removes an item of a list. Default: none.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  serviceAccountName:
                    description: 'Service account. Default: one created for the cluster, without permissions.'
                    nullable: true
                    type: string
                  terminationGracePeriodSeconds:
                    description: 'Seconds that a member has to transfer leadership and stop. Default: 30.'
                    format: int64
                    maximum: 3600.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                type: object
              podTemplate:
                description: |-
                  A pod template that is merged into the members and into the pods for backups, restores and
                  imports. Containers, variables and volumes are matched by name. The container `quorate` is
                  the server, `agent` is the container of the other pods, and any further container is a
                  sidecar of the members. Default: none.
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
              preferredLeaderZone:
                description: |-
                  The zone that should have the leader, as in the node label `topology.kubernetes.io/zone`.
                  Members in other zones vote, and lead only while no member in this zone is healthy. Adding
                  or removing the field restarts the members one by one.
                  Default: no preference.
                maxLength: 63
                nullable: true
                pattern: ^[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?$
                type: string
              prefixQuotas:
                description: |-
                  Size limits for key prefixes. Adding the first or removing the last one restarts the members
                  one by one. Other changes take effect within about a minute, without a restart. Default: none.
                items:
                  description: A limit on the size of the live keys under a prefix.
                  properties:
                    limit:
                      description: The limit, in bytes or as a quantity such as `512Mi`.
                      maxLength: 32
                      minimum: 1.0
                      pattern: ^[1-9][0-9]{0,17}$|^[1-9][0-9]{0,5}([.][0-9]{1,3})?([kMGT]|[KMGT]i)$
                      x-kubernetes-int-or-string: true
                    prefix:
                      description: The key prefix, such as `/registry/example.com/widgets/`.
                      maxLength: 512
                      minLength: 1
                      type: string
                  required:
                  - limit
                  - prefix
                  type: object
                maxItems: 1000
                type: array
                x-kubernetes-list-map-keys:
                - prefix
                x-kubernetes-list-type: map
              repair:
                default:
                  afterSeconds: 300
                  mode: Auto
                description: Replacement of members that have lost their data.
                properties:
                  afterSeconds:
                    default: 300
                    description: |-
                      Seconds after which a member on a lost or unreachable node is replaced, on another node and
                      with a new volume. Default: 300.
                    format: int64
                    minimum: 0.0
                    type: integer
                  mode:
                    default: Auto
                    description: |-
                      `Auto`: the operator replaces a member whose volume is lost, corrupt or too full to catch up, if the others
                      have a quorum. `Manual`: the operator only reports the fault in the status. Default: Auto.
                    enum:
                    - Auto
                    - Manual
                    type: string
                type: object
              replicas:
                default: 3
                description: |-
                  Number of voting members: 1, 3, 5 or 7. 0 hibernates the cluster: the pods stop and the
                  volumes are kept. Default: 3.
                format: int32
                type: integer
                x-kubernetes-validations:
                - message: use 1, 3, 5 or 7 members (an even number survives no more failures than one member less), or 0 to hibernate
                  rule: self in [0, 1, 3, 5, 7]
              resources:
                default: {}
                description: |-
                  CPU and memory of each member. The operator resizes pods in place if possible. Changing the
                  memory limit or removing an entry restarts them.
                properties:
                  limits:
                    additionalProperties:
                      maxLength: 32
                      pattern: ^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][+-]?[0-9]+)?$
                      x-kubernetes-int-or-string: true
                    description: 'Resource limits, as quantities. Default: none.'
                    type: object
                  requests:
                    additionalProperties:
                      maxLength: 32
                      pattern: ^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][+-]?[0-9]+)?$
                      x-kubernetes-int-or-string: true
                    description: |-
                      Resource requests, as quantities. Default: 100m CPU and 256Mi memory for a member; 50m CPU
                      and 128Mi memory for a backup pod.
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
                description: Placement of the members. By default they prefer different nodes and zones.
                properties:
                  affinity:
                    description: |-
                      Affinity of the pods, to which `antiAffinity` adds its rule. A `podAntiAffinity` term that
                      selects the members replaces the rule `Preferred`. Default: none.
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
                    description: |-
                      Pod anti-affinity between the members. `Required` never puts two members on one node,
                      `Preferred` avoids it, and `None` sets no rule. Default: Preferred.
                    enum:
                    - Preferred
                    - Required
                    - None
                    type: string
                  nodeSelector:
                    additionalProperties:
                      type: string
                    description: 'Labels that nodes must have. Default: none.'
                    type: object
                  priorityClassName:
                    description: 'PriorityClass of the pods. Default: none.'
                    nullable: true
                    type: string
                  spread:
                    description: |-
                      Topology spread constraints of the pods, instead of the default. Default: one constraint
                      that spreads the members over zones.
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
                    description: 'Tolerations of the pods. Default: none.'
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
                    description: 'Annotations of the Service, for example to configure a load balancer. Default: none.'
                    type: object
                  externalTrafficPolicy:
                    description: 'Cluster or Local, for the types NodePort and LoadBalancer. Default: Cluster.'
                    nullable: true
                    pattern: ^(Cluster|Local)$
                    type: string
                  ipFamilies:
                    description: 'IP families of the Service. The first entry cannot change. Default: chosen by Kubernetes.'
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
                      IP family policy of the client and peer Services. Default: the Kubernetes default, which is
                      single-stack.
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
                    description: 'Labels of the Service. The operator''s own take precedence. Default: none.'
                    type: object
                  loadBalancerClass:
                    description: 'Load balancer implementation, for the type LoadBalancer. Default: the platform''s.'
                    nullable: true
                    type: string
                  loadBalancerSourceRanges:
                    description: 'Client CIDR ranges that the load balancer accepts. Default: all.'
                    items:
                      type: string
                    type: array
                    x-kubernetes-list-type: atomic
                  members:
                    description: |-
                      One more Service for each member, NAME-client-N, with the same settings. A change of the
                      address restarts the members. Default: none.
                    nullable: true
                    properties:
                      address:
                        description: |-
                          HOST or HOST:PORT of a member, in which `{ordinal}` stands for its number, such as
                          `kv-{ordinal}.example.com`. Members advertise it, and generated certificates include it. The
                          port is the Service's, or the node port for the type NodePort. Default port: 2379.
                        maxLength: 253
                        pattern: ^[-a-z0-9.:]*(\{ordinal\}[-a-z0-9.:]*)+$
                        type: string
                      annotations:
                        additionalProperties:
                          type: string
                        description: |-
                          Annotations of these Services, in place of `service.annotations`. In a value, `{ordinal}`
                          stands for the member's number. Default: none.
                        type: object
                    required:
                    - address
                    type: object
                  nodePort:
                    description: 'The port on each node, for the types NodePort and LoadBalancer. Default: Kubernetes chooses one.'
                    format: int32
                    maximum: 65535.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  trafficDistribution:
                    description: |-
                      Routing preference of the Service. `PreferClose` and `PreferSameZone` prefer members in the
                      client's zone, and `PreferSameNode` members on its node. Default: no preference.
                    enum:
                    - PreferClose
                    - PreferSameZone
                    - PreferSameNode
                    nullable: true
                    type: string
                  type:
                    default: ClusterIP
                    description: 'Type of the Service. Default: ClusterIP.'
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
                    description: |-
                      Annotations of the PersistentVolumeClaims. Existing claims keep annotations that you remove
                      here. Default: none.
                    type: object
                  labels:
                    additionalProperties:
                      type: string
                    description: |-
                      Labels of the PersistentVolumeClaims. The operator's own take precedence. Existing claims
                      keep labels that you remove here. Default: none.
                    type: object
                  selector:
                    description: 'Selects the PersistentVolumes that new claims may bind to. Default: any volume.'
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
                    description: |-
                      Size of each volume, as a quantity. You can increase it if the storage class allows
                      expansion, and revert an increase that failed. Default: 8Gi.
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
                      Storage class. When it changes, a spare member joins with a volume of the new class, and the
                      operator then replaces the members one by one. Scale a single-member cluster to three first.
                      Default: the default StorageClass.
                    nullable: true
                    type: string
                  volumeAttributesClassName:
                    description: 'The VolumeAttributesClass of new claims. Default: none.'
                    nullable: true
                    type: string
                  whenDeleted:
                    default: Retain
                    description: |-
                      Whether to retain or delete the volumes when the QuorateCluster is deleted. With a backup
                      schedule, `Delete` first waits for the backups, and retains the volumes if they fail. Default: Retain.
                    enum:
                    - Retain
                    - Delete
                    type: string
                  whenScaled:
                    default: Delete
                    description: |-
                      Whether to retain or delete the volume of a member that a scale-in removes. You must delete
                      a retained volume before you scale out again, because a removed member cannot rejoin.
                      Default: Delete.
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
                description: TLS certificates of the members, clients and operator.
                properties:
                  authorityDays:
                    default: 3650
                    description: |-
                      Lifetime of the CA in days, for mode SelfSigned. The operator announces the next CA after
                      two thirds of it. Default: 3650.
                    format: int32
                    maximum: 36500.0
                    minimum: 2.0
                    type: integer
                  caBundleRef:
                    description: |-
                      For mode CertManager: a ConfigMap with additional CAs that members, clients and the operator
                      trust, such as a trust-manager bundle. Adding an issuer's next CA in advance gives clients
                      more time to load it. Default: none.
                    nullable: true
                    properties:
                      key:
                        default: ca.crt
                        description: 'Key of the entry with the PEM certificates. Default: ca.crt.'
                        type: string
                      name:
                        description: Name of the ConfigMap.
                        type: string
                    required:
                    - name
                    type: object
                  certificateDays:
                    default: 90
                    description: |-
                      Lifetime of certificates in days, for modes SelfSigned and CertManager. They are renewed
                      after two thirds of it. Mode SelfSigned limits it to one third of `authorityDays`.
                      Default: 90.
                    format: int32
                    maximum: 3650.0
                    minimum: 1.0
                    type: integer
                  extraSANs:
                    description: |-
                      Additional names and addresses (SANs) of the server certificate. For modes SelfSigned and
                      CertManager. Default: none.
                    items:
                      maxLength: 253
                      pattern: ^([*][.])?[A-Za-z0-9_][-A-Za-z0-9_.]*$|^[0-9A-Fa-f]*:[0-9A-Fa-f]*:[0-9A-Fa-f:.]*$
                      type: string
                    maxItems: 64
                    type: array
                    x-kubernetes-list-type: atomic
                  issuerRef:
                    description: |-
                      The cert-manager issuer. Required for mode CertManager. It must provide ca.crt, as a CA
                      issuer does.
                    nullable: true
                    properties:
                      group:
                        default: cert-manager.io
                        description: 'API group of the issuer. Default: cert-manager.io.'
                        type: string
                      kind:
                        default: Issuer
                        description: |-
                          Kind of the issuer: Issuer (in the same namespace), ClusterIssuer, or an external issuer's
                          kind. Default: Issuer.
                        type: string
                      name:
                        description: Name of the issuer.
                        type: string
                    required:
                    - name
                    type: object
                  mode:
                    default: SelfSigned
                    description: |-
                      `SelfSigned`: the operator runs a CA for this cluster and renews all certificates. `Secret`:
                      you provide them. `CertManager`: cert-manager issues and renews them. `Disabled`: no TLS.
                      Default: SelfSigned.
                    enum:
                    - SelfSigned
                    - Secret
                    - CertManager
                    - Disabled
                    type: string
                  secretRefs:
                    description: |-
                      Your certificates, as Secrets with the keys tls.crt, tls.key and ca.crt. Required for mode
                      Secret.
                    nullable: true
                    properties:
                      client:
                        description: Client certificate of the operator.
                        properties:
                          name:
                            description: Name of the referenced object.
                            type: string
                        required:
                        - name
                        type: object
                      peer:
                        description: 'Certificate between members: valid for `*.NAME-peer.NAMESPACE.svc`, for server and client use.'
                        properties:
                          name:
                            description: Name of the referenced object.
                            type: string
                        required:
                        - name
                        type: object
                      server:
                        description: 'Server certificate for clients: valid for `*.NAME-peer.NAMESPACE.svc` and NAME-client.NAMESPACE.svc, for server and client use.'
                        properties:
                          name:
                            description: Name of the referenced object.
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
                    description: |-
                      A restarted member that is not ready after this many seconds halts the rollout.
                      Default: 600.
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
                      `Automatic`: members are restarted one by one, the leader last. `Supervised`: healthy
                      members are not restarted until you delete their pods. Default: Automatic.
                    enum:
                    - Automatic
                    - Supervised
                    type: string
                  window:
                    description: |-
                      Maintenance window for rollouts. An unfinished rollout continues in the next window. Repairs
                      ignore the window. Default: rollouts run at any time.
                    nullable: true
                    properties:
                      duration:
                        description: Length of the window, such as 90m or 4h.
                        maxLength: 16
                        type: string
                        x-kubernetes-validations:
                        - message: use a duration such as 30s, 1h30m or 7d
                          rule: self.matches('^(0[smhd])*[1-9][0-9]*([.][0-9]+)?[smhd]([0-9]+([.][0-9]+)?[smhd])*$')
                      schedule:
                        description: |-
                          Start of the window. Cron schedule with five fields (minute, hour, day of month, month, day
                          of week), or a macro such as @daily.
                        maxLength: 128
                        type: string
                        x-kubernetes-validations:
                        - message: a schedule is five fields as in crontab, such as 0 3 * * *, or a macro such as @daily
                          rule: self.matches('(?i)^[[:space:]]*(@(yearly|annually|monthly|weekly|daily|midnight|hourly)|([*]|0*([0-5]?[0-9])(-0*([0-5]?[0-9]))?)(/0*[1-9][0-9]*)?(,([*]|0*([0-5]?[0-9])(-0*([0-5]?[0-9]))?)(/0*[1-9][0-9]*)?)*[[:space:]]+([*]|0*(1?[0-9]|2[0-3])(-0*(1?[0-9]|2[0-3]))?)(/0*[1-9][0-9]*)?(,([*]|0*(1?[0-9]|2[0-3])(-0*(1?[0-9]|2[0-3]))?)(/0*[1-9][0-9]*)?)*[[:space:]]+([*]|0*([1-9]|[12][0-9]|3[01])(-0*([1-9]|[12][0-9]|3[01]))?)(/0*[1-9][0-9]*)?(,([*]|0*([1-9]|[12][0-9]|3[01])(-0*([1-9]|[12][0-9]|3[01]))?)(/0*[1-9][0-9]*)?)*[[:space:]]+([*]|0*([1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)(-0*([1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec))?)(/0*[1-9][0-9]*)?(,([*]|0*([1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)(-0*([1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec))?)(/0*[1-9][0-9]*)?)*[[:space:]]+([*]|0*([0-7]|sun|mon|tue|wed|thu|fri|sat)(-0*([0-7]|sun|mon|tue|wed|thu|fri|sat))?)(/0*[1-9][0-9]*)?(,([*]|0*([0-7]|sun|mon|tue|wed|thu|fri|sat)(-0*([0-7]|sun|mon|tue|wed|thu|fri|sat))?)(/0*[1-9][0-9]*)?)*)[[:space:]]*$')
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
                pattern: ^([A-Za-z0-9_][-A-Za-z0-9_.]{0,127}(@sha256:[0-9a-f]{64})?)?$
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
                    description: True if the operator retains the old volumes.
                    type: boolean
                  name:
                    description: Name of the QuorateTask or QuorateRestore.
                    type: string
                  note:
                    description: Human-readable description of the writes that may be lost.
                    type: string
                  old:
                    description: The volumes that hold the old data.
                    items:
                      description: A volume that holds data from before a restore or recovery.
                      properties:
                        claim:
                          description: UID of the PersistentVolumeClaim.
                          type: string
                        slot:
                          description: Ordinal of the pod.
                          format: int32
                          type: integer
                        volume:
                          default: ''
                          description: Name of the PersistentVolume. Empty if the claim was never bound.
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
                    description: Ordinal of the pod whose data is used.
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
                    description: UID of the QuorateTask or QuorateRestore.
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
              bootstrap:
                description: The result of `bootstrap.restore` or `bootstrap.auto`.
                nullable: true
                properties:
                  noBackups:
                    description: The backup store had nothing under the cluster's name, so the cluster started empty.
                    type: boolean
                  plan:
                    description: The state that is restored.
                    nullable: true
                    properties:
                      backup:
                        description: Name of the full backup's object.
                        type: string
                      clusterID:
                        description: ID of the cluster that wrote the data.
                        nullable: true
                        type: string
                      firstFile:
                        description: Name of the first incremental file to replay.
                        nullable: true
                        type: string
                      highestRevision:
                        description: Highest revision in the cluster's backups. The restored cluster starts far above it.
                        format: int64
                        nullable: true
                        type: integer
                      lastFile:
                        description: Name of the last incremental file to replay.
                        nullable: true
                        type: string
                      revision:
                        description: Revision of the restored state, before the restore raises it.
                        format: int64
                        nullable: true
                        type: integer
                      sha256:
                        description: SHA-256 of the full backup, if it has a manifest.
                        nullable: true
                        type: string
                      shortfall:
                        description: Why the restored state may differ from the requested one.
                        nullable: true
                        type: string
                      store:
                        description: Name of the QuorateBackupStore.
                        nullable: true
                        type: string
                      time:
                        description: Time of the last restored change (RFC 3339).
                        nullable: true
                        type: string
                      warnings:
                        description: Faults of the backup store that do not affect the restored state, and limits of older backups.
                        items:
                          type: string
                        type: array
                        x-kubernetes-list-type: atomic
                    required:
                    - backup
                    type: object
                  request:
                    description: Hash of the request that this result belongs to.
                    type: string
                required:
                - request
                type: object
              clusterID:
                description: |-
                  Cluster ID, in hexadecimal. Once it is set, empty volumes never form a new cluster under
                  this resource.
                nullable: true
                type: string
              conditions:
                description: |-
                  Conditions Ready, Available, Progressing, Degraded, QuorumHealthy, CertificatesReady,
                  Paused, Stalled, UpToDate and FaultTolerant. Where they apply, also BackedUp, Maintained and Imported.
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
              criticalDomains:
                description: |-
                  The nodes and zones whose loss would cost the quorum; see the condition FaultTolerant. Empty
                  for a cluster of one member, and while the operator observes no quorum.
                items:
                  description: A node or a zone.
                  properties:
                    name:
                      description: Name of the node or zone.
                      type: string
                    type:
                      description: Whether it is a node or a zone.
                      enum:
                      - Node
                      - Zone
                      type: string
                  required:
                  - name
                  - type
                  type: object
                type: array
                x-kubernetes-list-type: atomic
              dataStep:
                description: |-
                  The current change to the store's contents, which runs alongside `operation`: Import,
                  CutOver, FailOver, StopImport, EnableAuth, DisableAuth or DeleteRevoked.
                nullable: true
                type: string
              dbSize:
                description: Largest database size among the members, as counted against the quota, such as 24 MiB.
                nullable: true
                type: string
              defaultQuotaBytes:
                description: |-
                  Quota in bytes that applies without `spec.config.quotaBackendBytes`: 25% of
                  `spec.storage.size` at creation. It can be larger or unset for a cluster that an operator up
                  to 0.4.0 created.
                format: int64
                nullable: true
                type: integer
              disposableClaims:
                description: |-
                  UIDs of the claims that the operator may delete with their data: it removed their members
                  itself, or saw them empty. It keeps the PersistentVolume of any other claim.
                items:
                  type: string
                type: array
                x-kubernetes-list-type: atomic
              endpoints:
                description: 'Client URLs: the Service''s, and then each member''s. During an import, only the Service''s.'
                items:
                  type: string
                type: array
                x-kubernetes-list-type: atomic
              externalEndpoints:
                description: Each member's client URL outside Kubernetes, from `spec.service.members`.
                items:
                  type: string
                type: array
                x-kubernetes-list-type: atomic
              finalRevision:
                description: The last revision that the members reported, while the cluster stops or hibernates. The backups must reach it.
                format: int64
                nullable: true
                type: integer
              import:
                description: Progress of the import (`bootstrap.importFrom`).
                nullable: true
                properties:
                  behind:
                    description: Number of revisions by which the copy lagged the source at `reportedAt`.
                    format: int64
                    nullable: true
                    type: integer
                  error:
                    description: The error that blocks the import, and its remedy. The operator keeps retrying.
                    nullable: true
                    type: string
                  handedOverAt:
                    description: Time of the cutover or failover.
                    format: date-time
                    nullable: true
                    type: string
                  lostRevisions:
                    description: |-
                      After a failover, once the source is reachable again: the number of its revisions that this
                      cluster lacks.
                    format: int64
                    nullable: true
                    type: integer
                  pauseMilliseconds:
                    description: Time during which neither cluster accepted writes, in milliseconds.
                    format: int64
                    nullable: true
                    type: integer
                  phase:
                    description: Waiting, Copying, Following, CuttingOver or HandedOver.
                    type: string
                  reportedAt:
                    description: Time of the last progress report.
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
                      After a failover: true while the source may still accept writes. The operator tries for one
                      week to reach the source and block its writes.
                    nullable: true
                    type: boolean
                required:
                - phase
                type: object
              lastMove:
                description: The last attempt to move a voter off a shared node or zone.
                nullable: true
                properties:
                  at:
                    description: Time of the move.
                    format: date-time
                    type: string
                  crowding:
                    description: Number of voters beyond those that the quorum can lose, summed over the nodes and zones.
                    format: int32
                    type: integer
                  nodes:
                    description: Hash of the schedulable nodes.
                    type: string
                required:
                - at
                - crowding
                - nodes
                type: object
              lastTask:
                description: The result of the last QuorateTask or QuorateRestore.
                nullable: true
                properties:
                  done:
                    description: True if the task or restore succeeded.
                    type: boolean
                  kept:
                    description: Volumes that were replaced and kept.
                    items:
                      description: A volume that holds data from before a restore or recovery.
                      properties:
                        claim:
                          description: UID of the PersistentVolumeClaim.
                          type: string
                        slot:
                          description: Ordinal of the pod.
                          format: int32
                          type: integer
                        volume:
                          default: ''
                          description: Name of the PersistentVolume. Empty if the claim was never bound.
                          type: string
                      required:
                      - claim
                      - slot
                      type: object
                    type: array
                    x-kubernetes-list-type: atomic
                  message:
                    description: Human-readable result.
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
                description: Last and next runs of scheduled maintenance.
                nullable: true
                properties:
                  compactedRevision:
                    description: Target revision of the last scheduled compaction.
                    format: int64
                    nullable: true
                    type: integer
                  healedAt:
                    description: Time of the last attempt to free space after the quota was exceeded.
                    format: date-time
                    nullable: true
                    type: string
                  lastCompactionAt:
                    description: Time of the last scheduled compaction.
                    format: date-time
                    nullable: true
                    type: string
                  lastReclaimAt:
                    description: Time of the last scheduled defragmentation.
                    format: date-time
                    nullable: true
                    type: string
                  marks:
                    description: Revisions and their times, for compaction by age. Oldest first.
                    items:
                      description: A revision and its time.
                      properties:
                        at:
                          description: Time at which the operator observed the revision.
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
                    description: Time of the next scheduled compaction.
                    format: date-time
                    nullable: true
                    type: string
                  nextReclaimAt:
                    description: Time of the next scheduled defragmentation.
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
                      description: Lower bound of the member's Raft applied index. It is updated less often while all members are healthy.
                      format: int64
                      nullable: true
                      type: integer
                    id:
                      description: Member ID, in hexadecimal.
                      type: string
                    lag:
                      description: |-
                        Number of committed Raft entries that the member has not applied. It is rounded down to a
                        multiple of 1000 while the member is healthy. Not set if the member or a quorum does not respond.
                      format: int64
                      nullable: true
                      type: integer
                    name:
                      description: Name of the pod, or the peer URL if the member has no pod.
                      type: string
                    node:
                      description: The node of the member's pod.
                      nullable: true
                      type: string
                    phase:
                      description: Joining, Ready, Unhealthy, Restarting, Replacing, Leaving or Stopped.
                      type: string
                    role:
                      description: Leader, Voter or Learner.
                      type: string
                    slot:
                      description: Ordinal of the pod.
                      format: int32
                      nullable: true
                      type: integer
                    version:
                      description: Version of the member, from its image.
                      nullable: true
                      type: string
                    zone:
                      description: That node's label `topology.kubernetes.io/zone`.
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
                    description: Number of attempts at the current step.
                    format: int32
                    type: integer
                  revision:
                    description: Target revision of a compaction.
                    format: int64
                    nullable: true
                    type: integer
                  slot:
                    description: Ordinal of the pod that the operation concerns.
                    format: int32
                    nullable: true
                    type: integer
                  startedAt:
                    description: Start time.
                    format: date-time
                    type: string
                  step:
                    description: Human-readable description of the current step.
                    type: string
                  stepAt:
                    description: Start time of the current step.
                    format: date-time
                    type: string
                  stepID:
                    description: Machine-readable name of the current step, such as AddLearner or WaitForReady.
                    nullable: true
                    type: string
                  stepSlot:
                    description: Ordinal of the pod that the step concerns, if it differs from `slot`.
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
                  UID of the deleted QuorateCluster whose volumes this cluster adopted
                  (`bootstrap.fromVolumes`). The members' data records this UID.
                nullable: true
                type: string
              phase:
                description: Human-readable summary of the state. Use `conditions` in automation.
                nullable: true
                type: string
              preferredLeaders:
                description: The members that run in `spec.preferredLeaderZone`.
                items:
                  type: string
                type: array
                x-kubernetes-list-type: atomic
              quorum:
                description: Number of healthy voters, and the number required for a quorum.
                nullable: true
                properties:
                  healthy:
                    description: Number of voters that respond and have a leader.
                    format: int32
                    type: integer
                  needed:
                    description: Number of voters that form a majority.
                    format: int32
                    type: integer
                required:
                - healthy
                - needed
                type: object
              quotaBytes:
                description: 'The quota in effect, in bytes: the lowest that a member reports.'
                format: int64
                nullable: true
                type: integer
              quotaUsedPercent:
                description: '`dbSize` as a percentage of `quotaBytes`, rounded down.'
                format: int64
                nullable: true
                type: integer
              readyReplicas:
                default: 0
                description: Number of ready pods.
                format: int32
                type: integer
              recovery:
                description: The last quorum recovery. Members reject data from before it.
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
                description: |-
                  A revision that the cluster has reached. The current revision may be up to one million
                  higher.
                format: int64
                nullable: true
                type: integer
              revocationsAppliedTo:
                description: The `clusterID` of the data from which deleted users and roles were last removed.
                nullable: true
                type: string
              rollout:
                description: The cluster's place among the operator's rollouts, while it has one.
                nullable: true
                properties:
                  message:
                    description: What the rollout waits for.
                    nullable: true
                    type: string
                  state:
                    description: Waiting, Running or Failed. While one rollout has failed, the operator starts no other.
                    enum:
                    - Waiting
                    - Running
                    - Failed
                    type: string
                required:
                - state
                type: object
              secrets:
                description: Secrets for clients.
                nullable: true
                properties:
                  client:
                    description: |-
                      Name of the Secret with a client certificate (tls.crt), its key (tls.key) and the CA
                      (ca.crt).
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
              stopRequestedAt:
                description: When the operator saw the request to stop. Only a later backup has the last changes to users and leases.
                format: date-time
                nullable: true
                type: string
              summary:
                description: Healthy voters and total voters, such as 3/3.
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
                  rotationDeadline:
                    description: |-
                      When members start to present a certificate of the next CA. Clients that have not loaded
                      `ca.crt` since `rotationSince` cannot connect after that.
                    format: date-time
                    nullable: true
                    type: string
                  rotationSince:
                    description: Start time of the current `rotation` stage.
                    format: date-time
                    type: string
                required:
                - authorityNotAfter
                - notAfter
                - rotation
                - rotationSince
                type: object
              version:
                description: |-
                  Lowest version among the running members, from the image's tag or digest. If no member runs,
                  the last known version.
                nullable: true
                type: string
              volumeSize:
                description: The size of the largest volume.
                maxLength: 32
                nullable: true
                type: string
              volumes:
                description: The volume that each member has written to.
                items:
                  description: A volume that a member used.
                  properties:
                    member:
                      description: Member ID, in hexadecimal.
                      type: string
                    slot:
                      description: Ordinal of the pod.
                      format: int32
                      type: integer
                    uid:
                      description: UID of the PersistentVolumeClaim.
                      type: string
                    volume:
                      description: Name of the PersistentVolume.
                      nullable: true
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
        - message: 'auth needs TLS: the operator authenticates with its certificate'
          rule: '!has(self.spec.auth) || !self.spec.auth.enabled || !has(self.spec.tls) || !has(self.spec.tls.mode) || self.spec.tls.mode != ''Disabled'''
        - fieldPath: .spec.config.quotaBackendBytes
          message: 'the quota exceeds spec.storage.size, so the disk would fill up first: use at most a quarter of it'
          optionalOldSelf: true
          rule: '!has(self.spec.config.quotaBackendBytes) || (oldSelf.hasValue() && has(oldSelf.value().spec.config.quotaBackendBytes) && self.spec.config.quotaBackendBytes == oldSelf.value().spec.config.quotaBackendBytes) || !isQuantity(self.spec.storage.size) || quantity(self.spec.storage.size).compareTo(type(self.spec.config.quotaBackendBytes) == string ? quantity(self.spec.config.quotaBackendBytes) : quantity(''0'').add(int(self.spec.config.quotaBackendBytes))) >= 0'
        - fieldPath: .spec.config.extraArgs
          message: '--client-crl-file would disable the operator''s revocations: remove it, or use tls.mode Secret'
          optionalOldSelf: true
          rule: '!has(self.spec.config.extraArgs) || (oldSelf.hasValue() && has(oldSelf.value().spec.config.extraArgs) && self.spec.config.extraArgs == oldSelf.value().spec.config.extraArgs) || self.spec.tls.mode != ''SelfSigned'' || self.spec.config.extraArgs.all(arg, !arg.matches(''^--?client-crl-file(=|$)''))'
        - message: 'metadata.name becomes part of host names: use at most 40 lower-case letters, digits and dashes, a letter first'
          rule: self.metadata.name.size() <= 40 && self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')
        - fieldPath: .spec.storage.size
          message: 'size cannot be reduced below status.volumeSize: volumes only grow'
          rule: quantity(self.spec.storage.size).compareTo(quantity(oldSelf.spec.storage.size)) >= 0 || (has(self.status) && has(self.status.volumeSize) && quantity(self.spec.storage.size).compareTo(quantity(self.status.volumeSize)) >= 0) || (has(self.status) && has(self.status.phase) && !has(self.status.volumeSize) && !has(self.status.clusterID))
        - fieldPath: .spec.bootstrap
          message: 'bootstrap cannot be changed after the members were created: create a new cluster, or use a QuorateRestore if this one has formed'
          rule: '!has(self.status) || (!has(self.status.clusterID) && (!has(self.status.replicas) || self.status.replicas == 0)) || !has(self.spec.bootstrap) || !has(oldSelf.spec.bootstrap) || (has(self.spec.bootstrap.importFrom) ? has(oldSelf.spec.bootstrap.importFrom) : has(self.spec.bootstrap.auto) ? (has(oldSelf.spec.bootstrap.auto) ? self.spec.bootstrap.auto.storeRef == oldSelf.spec.bootstrap.auto.storeRef : has(self.status.clusterID) && (!has(self.status.__import__) || self.status.__import__.phase == ''HandedOver'')) : self.spec.bootstrap == oldSelf.spec.bootstrap)'
        - fieldPath: .spec.bootstrap
          message: 'bootstrap cannot be removed during an import: cut over or fail over first'
          rule: has(self.spec.bootstrap) || !has(oldSelf.spec.bootstrap) || !has(self.status) || !has(self.status.clusterID) || !has(self.status.__import__) || self.status.__import__.phase == 'HandedOver'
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

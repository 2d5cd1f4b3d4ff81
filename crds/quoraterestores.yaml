# Printed by `quorate-operator crd`; do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: quoraterestores.quorate.io
spec:
  group: quorate.io
  names:
    categories:
    - quorate
    kind: QuorateRestore
    plural: quoraterestores
    shortNames:
    - qrestore
    singular: quoraterestore
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.clusterRef.name
      name: Cluster
      type: string
    - jsonPath: .status.phase
      name: Status
      type: string
    - jsonPath: .status.step
      name: Step
      priority: 1
      type: string
    - jsonPath: .status.safetyBackup
      name: Safety
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Replaces a Quorate cluster's data with a backup. The cluster keeps its name, Services, certificates and spec. Deleting this object before the cluster serves the restored data reverts to the old data.
        properties:
          spec:
            description: Replaces a cluster's data with a backup.
            properties:
              clusterRef:
                description: The QuorateCluster in the same namespace. It does not need a quorum.
                properties:
                  name:
                    description: Name of the referenced object.
                    minLength: 1
                    type: string
                required:
                - name
                type: object
              confirm:
                description: |-
                  Must equal the cluster's `status.clusterID`, so that a copied manifest cannot affect another
                  cluster.
                maxLength: 16
                minLength: 1
                type: string
              oldVolumes:
                default: Keep
                description: |-
                  Whether to keep or delete the members' old PersistentVolumes once the restored cluster is
                  ready. Default: Keep.
                enum:
                - Keep
                - Delete
                type: string
              safetyBackup:
                default:
                  enabled: true
                description: A backup of the current data, taken before the restore.
                properties:
                  enabled:
                    default: true
                    description: |-
                      Whether to take the safety backup. If the cluster has had no quorum for a minute, the
                      operator skips it and keeps the old volumes. Default: true.
                    type: boolean
                  storeRef:
                    description: 'The QuorateBackupStore for the safety backup. Default: the store of the restored backup.'
                    nullable: true
                    properties:
                      name:
                        description: Name of the referenced object.
                        minLength: 1
                        type: string
                    required:
                    - name
                    type: object
                type: object
              source:
                description: |-
                  The backup to restore. The restore raises the revision far above both the backup's and the
                  cluster's, so that clients detect the change and list again.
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
              ttlSecondsAfterFinished:
                description: 'Seconds after completion at which the operator deletes this object. Default: never.'
                format: int64
                minimum: 0.0
                nullable: true
                type: integer
            required:
            - clusterRef
            - confirm
            - source
            type: object
            x-kubernetes-validations:
            - message: 'a restore cannot be changed: create another one'
              rule: self == oldSelf
          status:
            default:
              observedGeneration: -1
            description: Observed state of a restore.
            nullable: true
            properties:
              conditions:
                description: |-
                  Conditions Complete, Ready, Failed and Stalled, and SourceUsable and TargetCovered once the backup has been
                  checked.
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
              finishedAt:
                description: End time.
                format: date-time
                nullable: true
                type: string
              keptVolumes:
                description: Volumes that were replaced and kept.
                items:
                  description: A volume that was replaced and kept.
                  properties:
                    slot:
                      description: Ordinal of the pod that used the volume.
                      format: int32
                      type: integer
                    volume:
                      description: The PersistentVolume. Delete it once its data is not needed.
                      type: string
                  required:
                  - slot
                  - volume
                  type: object
                type: array
                x-kubernetes-list-type: atomic
              observedGeneration:
                description: The generation of the spec that this status is based on.
                format: int64
                nullable: true
                type: integer
              phase:
                description: Pending, BackingUp, Admitted, Running, Rejoining, Succeeded or Failed.
                nullable: true
                type: string
              plan:
                description: The state that is restored. It is resolved once, before any member stops.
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
              safetyBackup:
                description: Name of the QuorateBackup that is the safety backup.
                nullable: true
                type: string
              safetyBackupAt:
                description: |-
                  Completion time of the safety backup. If the restore has not started ten minutes later, the
                  operator takes a new one. If that is impossible, it keeps the old volumes regardless of
                  `spec.oldVolumes`.
                format: date-time
                nullable: true
                type: string
              startedAt:
                description: Start time.
                format: date-time
                nullable: true
                type: string
              step:
                description: The current step, or the result.
                nullable: true
                type: string
            type: object
        required:
        - spec
        title: QuorateRestore
        type: object
        x-kubernetes-validations:
        - message: 'the name becomes part of a backup''s name: use at most 45 characters'
          rule: self.metadata.name.size() <= 45
    served: true
    storage: true
    subresources:
      status: {}

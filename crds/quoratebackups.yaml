# Printed by `quorate-operator crd`; do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: quoratebackups.quorate.io
spec:
  group: quorate.io
  names:
    categories:
    - quorate
    kind: QuorateBackup
    plural: quoratebackups
    shortNames:
    - qb
    singular: quoratebackup
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.clusterRef.name
      name: Cluster
      type: string
    - jsonPath: .status.phase
      name: Status
      type: string
    - jsonPath: .status.revision
      name: Revision
      type: integer
    - jsonPath: .status.size
      name: Bytes
      priority: 1
      type: integer
    - jsonPath: .status.finishedAt
      name: Finished
      type: date
    - jsonPath: .status.verifiedAt
      name: Verified
      priority: 1
      type: date
    - jsonPath: .status.location
      name: Location
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[?(@.type=="Verified")].reason
      name: Verification
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: One full backup of a Quorate cluster. Deleting it does not delete the object in the store.
        properties:
          spec:
            description: One full backup.
            properties:
              clusterRef:
                description: The QuorateCluster in the same namespace.
                properties:
                  name:
                    description: Name of the referenced object.
                    minLength: 1
                    type: string
                required:
                - name
                type: object
              storeRef:
                description: The QuorateBackupStore in the same namespace.
                properties:
                  name:
                    description: Name of the referenced object.
                    minLength: 1
                    type: string
                required:
                - name
                type: object
              verify:
                default: false
                description: |-
                  Verify the backup: restore it to a temporary server, and compare revision, number of keys
                  and HashKV with those recorded. With incremental backups, also restore their newest state,
                  and compare the state reached from the previous full backup. Set the annotation
                  quorate.io/verify to a new value to verify again. Default: false.
                type: boolean
            required:
            - clusterRef
            - storeRef
            type: object
            x-kubernetes-validations:
            - message: 'a backup cannot be changed: create another one'
              rule: self == oldSelf
          status:
            default:
              observedGeneration: -1
            description: Observed state of a backup.
            nullable: true
            properties:
              attempt:
                description: Number of retries because the backup pod's node stopped reporting.
                format: int32
                nullable: true
                type: integer
              clusterID:
                description: ID of the source cluster, in hexadecimal.
                nullable: true
                type: string
              compactRevision:
                description: Compaction revision at which `hashKV` was computed.
                format: int64
                nullable: true
                type: integer
              conditions:
                description: |-
                  Conditions Complete, Ready, Failed and Stalled, and Verified if a verification was
                  requested. Verified is Unknown while the verification cannot run.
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
              deleted:
                description: Objects of older backups that were deleted after this one was complete.
                items:
                  type: string
                type: array
                x-kubernetes-list-type: atomic
              finishedAt:
                description: End time.
                format: date-time
                nullable: true
                type: string
              hashKV:
                description: HashKV at the backup's revision.
                format: int64
                nullable: true
                type: integer
              keyID:
                description: The id of the encryption key.
                nullable: true
                type: string
              keys:
                description: Number of live keys at the backup's revision.
                format: int64
                nullable: true
                type: integer
              location:
                description: Name of the object in the store, or of the VolumeSnapshot.
                nullable: true
                type: string
              notDeleted:
                description: Why older backups could not be deleted.
                nullable: true
                type: string
              observedGeneration:
                description: The generation of the spec that this status is based on.
                format: int64
                nullable: true
                type: integer
              phase:
                description: Pending, Running, Succeeded or Failed.
                nullable: true
                type: string
              revision:
                description: Revision of the backup. For an unverified volume snapshot, this is a lower bound.
                format: int64
                nullable: true
                type: integer
              serverVersion:
                description: Version of the member that supplied the backup.
                nullable: true
                type: string
              sha256:
                description: SHA-256 of the content, hexadecimal.
                nullable: true
                type: string
              size:
                description: Size of the backup, in bytes.
                format: int64
                nullable: true
                type: integer
              startedAt:
                description: Start time.
                format: date-time
                nullable: true
                type: string
              takenAt:
                description: Time of the backup's revision, by the cluster's clock.
                format: date-time
                nullable: true
                type: string
              verificationRequest:
                description: Value of the annotation quorate.io/verify that requested the last verification.
                nullable: true
                type: string
              verifiedAt:
                description: Time of the last successful verification.
                format: date-time
                nullable: true
                type: string
              windows:
                description: 'For a scheduled backup: the newest eight restorable periods in its directory when it finished.'
                items:
                  description: A period in which every time can be restored.
                  properties:
                    clusterID:
                      description: The cluster's ID during the period.
                      type: string
                    firstRevision:
                      description: Revision at `from`.
                      format: int64
                      type: integer
                    from:
                      description: First restorable time (RFC 3339).
                      type: string
                    lastRevision:
                      description: Revision at `until`.
                      format: int64
                      type: integer
                    until:
                      description: Last restorable time (RFC 3339).
                      type: string
                  required:
                  - clusterID
                  - firstRevision
                  - from
                  - lastRevision
                  - until
                  type: object
                type: array
                x-kubernetes-list-type: atomic
            type: object
        required:
        - spec
        title: QuorateBackup
        type: object
        x-kubernetes-validations:
        - message: 'the name becomes part of a Job''s name: use at most 52 characters'
          rule: self.metadata.name.size() <= 52
    served: true
    storage: true
    subresources:
      status: {}

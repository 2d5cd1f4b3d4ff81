# Printed by `quorate-operator crd`; do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: quoratebackupschedules.quorate.io
spec:
  group: quorate.io
  names:
    categories:
    - quorate
    kind: QuorateBackupSchedule
    plural: quoratebackupschedules
    shortNames:
    - qbs
    singular: quoratebackupschedule
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.clusterRef.name
      name: Cluster
      type: string
    - jsonPath: .spec.schedule
      name: Schedule
      type: string
    - jsonPath: .spec.suspend
      name: Suspend
      type: boolean
    - jsonPath: .status.lastScheduledAt
      name: Last
      type: date
    - jsonPath: .status.nextAt
      name: Next
      priority: 1
      type: string
    - jsonPath: .status.incremental.coveredUntil
      name: Covered
      type: date
    - jsonPath: .status.lastVerifiedAt
      name: Verified
      priority: 1
      type: date
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.lastSuccessAt
      name: Succeeded
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A schedule and retention policy for backups of a Quorate cluster.
        properties:
          spec:
            description: When to take backups, and how many to keep.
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
              deltas:
                description: Renamed to incremental. The operator moves the value there.
                nullable: true
                properties:
                  interval:
                    default: 5s
                    description: |-
                      Interval at which the backup agent uploads changes, such as 5s or 1m.
                      Changes since the last upload can be lost. Default: 5s.
                    maxLength: 16
                    type: string
                    x-kubernetes-validations:
                    - message: use a duration such as 30s, 1h30m or 7d
                      rule: self.matches('^(0[smhd])*[1-9][0-9]*([.][0-9]+)?[smhd]([0-9]+([.][0-9]+)?[smhd])*$')
                  keepFor:
                    description: |-
                      How long point-in-time restores remain possible, such as 7d. Older states can be restored
                      only from full backups. Default: back to the oldest scheduled full backup.
                    maxLength: 16
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: use a duration such as 30s, 1h30m or 7d
                      rule: self.matches('^(0[smhd])*[1-9][0-9]*([.][0-9]+)?[smhd]([0-9]+([.][0-9]+)?[smhd])*$')
                type: object
              incremental:
                description: 'Incremental backups between the full ones, so that any revision and time can be restored. Default: none.'
                nullable: true
                properties:
                  interval:
                    default: 5s
                    description: |-
                      Interval at which the backup agent uploads changes, such as 5s or 1m.
                      Changes since the last upload can be lost. Default: 5s.
                    maxLength: 16
                    type: string
                    x-kubernetes-validations:
                    - message: use a duration such as 30s, 1h30m or 7d
                      rule: self.matches('^(0[smhd])*[1-9][0-9]*([.][0-9]+)?[smhd]([0-9]+([.][0-9]+)?[smhd])*$')
                  keepFor:
                    description: |-
                      How long point-in-time restores remain possible, such as 7d. Older states can be restored
                      only from full backups. Default: back to the oldest scheduled full backup.
                    maxLength: 16
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: use a duration such as 30s, 1h30m or 7d
                      rule: self.matches('^(0[smhd])*[1-9][0-9]*([.][0-9]+)?[smhd]([0-9]+([.][0-9]+)?[smhd])*$')
                type: object
              keepDaily:
                description: |-
                  Number of days for which to keep the day's newest successful backup. Days without a backup
                  do not count. Default: no daily rule.
                format: int32
                maximum: 10000.0
                minimum: 1.0
                nullable: true
                type: integer
              keepFor:
                description: |-
                  How long to keep successful backups, such as 12h or 30d. A backup is kept if any keep rule
                  matches it, and the newest backup is always kept. Default: no rule by age.
                maxLength: 16
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: use a duration such as 30s, 1h30m or 7d
                  rule: self.matches('^(0[smhd])*[1-9][0-9]*([.][0-9]+)?[smhd]([0-9]+([.][0-9]+)?[smhd])*$')
              keepLast:
                description: |-
                  Number of most recent successful backups to keep. After a successful backup, the operator
                  deletes older QuorateBackups with their data and incremental backups. It always keeps the
                  newest verified backup and the last five failed QuorateBackups. Backups that failed
                  verification do not count. Default: all backups are kept if no keep rule is set.
                format: int32
                maximum: 10000.0
                minimum: 1.0
                nullable: true
                type: integer
              keepMonthly:
                description: |-
                  Number of months for which to keep the month's newest successful backup. Default: no monthly
                  rule.
                format: int32
                maximum: 10000.0
                minimum: 1.0
                nullable: true
                type: integer
              keepWeekly:
                description: |-
                  Number of weeks for which to keep the week's newest successful backup. Weeks start on
                  Monday. Default: no weekly rule.
                format: int32
                maximum: 10000.0
                minimum: 1.0
                nullable: true
                type: integer
              schedule:
                description: |-
                  Cron schedule with five fields (minute, hour, day of month, month, day of week), or a macro
                  such as @daily. Each run starts with a fixed delay of up to ten minutes. Backups of one
                  schedule never overlap.
                maxLength: 128
                type: string
                x-kubernetes-validations:
                - message: a schedule is five fields as in crontab, such as 0 3 * * *, or a macro such as @daily
                  rule: self.matches('(?i)^[[:space:]]*(@(yearly|annually|monthly|weekly|daily|midnight|hourly)|([*]|0*([0-5]?[0-9])(-0*([0-5]?[0-9]))?)(/0*[1-9][0-9]*)?(,([*]|0*([0-5]?[0-9])(-0*([0-5]?[0-9]))?)(/0*[1-9][0-9]*)?)*[[:space:]]+([*]|0*(1?[0-9]|2[0-3])(-0*(1?[0-9]|2[0-3]))?)(/0*[1-9][0-9]*)?(,([*]|0*(1?[0-9]|2[0-3])(-0*(1?[0-9]|2[0-3]))?)(/0*[1-9][0-9]*)?)*[[:space:]]+([*]|0*([1-9]|[12][0-9]|3[01])(-0*([1-9]|[12][0-9]|3[01]))?)(/0*[1-9][0-9]*)?(,([*]|0*([1-9]|[12][0-9]|3[01])(-0*([1-9]|[12][0-9]|3[01]))?)(/0*[1-9][0-9]*)?)*[[:space:]]+([*]|0*([1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)(-0*([1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec))?)(/0*[1-9][0-9]*)?(,([*]|0*([1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)(-0*([1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec))?)(/0*[1-9][0-9]*)?)*[[:space:]]+([*]|0*([0-7]|sun|mon|tue|wed|thu|fri|sat)(-0*([0-7]|sun|mon|tue|wed|thu|fri|sat))?)(/0*[1-9][0-9]*)?(,([*]|0*([0-7]|sun|mon|tue|wed|thu|fri|sat)(-0*([0-7]|sun|mon|tue|wed|thu|fri|sat))?)(/0*[1-9][0-9]*)?)*)[[:space:]]*$')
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
              suspend:
                default: false
                description: 'If true, the schedule starts no new backups. Default: false.'
                type: boolean
              timeZone:
                description: 'Time zone of the schedules and retention rules, such as Europe/Berlin. Default: UTC.'
                maxLength: 64
                minLength: 1
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: use a time zone such as Europe/Berlin
                  rule: '!self.matches(''^[A-Z][a-z]+/[A-Z][a-z]+(_[A-Z][a-z]+)?$'') || timestamp(''2000-01-01T00:00:00Z'').getHours(self) >= 0'
              verify:
                description: 'Verify backups by restoring them. Default: none.'
                nullable: true
                properties:
                  every:
                    description: 'Verify every n-th backup as soon as it is complete. While a verification is running, the next one is postponed to a later backup. Default: 1, unless there is a schedule.'
                    format: int32
                    maximum: 10000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  schedule:
                    description: 'Cron schedule on which to verify the newest backup. Default: none.'
                    maxLength: 128
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: a schedule is five fields as in crontab, such as 0 3 * * *, or a macro such as @daily
                      rule: self.matches('(?i)^[[:space:]]*(@(yearly|annually|monthly|weekly|daily|midnight|hourly)|([*]|0*([0-5]?[0-9])(-0*([0-5]?[0-9]))?)(/0*[1-9][0-9]*)?(,([*]|0*([0-5]?[0-9])(-0*([0-5]?[0-9]))?)(/0*[1-9][0-9]*)?)*[[:space:]]+([*]|0*(1?[0-9]|2[0-3])(-0*(1?[0-9]|2[0-3]))?)(/0*[1-9][0-9]*)?(,([*]|0*(1?[0-9]|2[0-3])(-0*(1?[0-9]|2[0-3]))?)(/0*[1-9][0-9]*)?)*[[:space:]]+([*]|0*([1-9]|[12][0-9]|3[01])(-0*([1-9]|[12][0-9]|3[01]))?)(/0*[1-9][0-9]*)?(,([*]|0*([1-9]|[12][0-9]|3[01])(-0*([1-9]|[12][0-9]|3[01]))?)(/0*[1-9][0-9]*)?)*[[:space:]]+([*]|0*([1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)(-0*([1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec))?)(/0*[1-9][0-9]*)?(,([*]|0*([1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)(-0*([1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec))?)(/0*[1-9][0-9]*)?)*[[:space:]]+([*]|0*([0-7]|sun|mon|tue|wed|thu|fri|sat)(-0*([0-7]|sun|mon|tue|wed|thu|fri|sat))?)(/0*[1-9][0-9]*)?(,([*]|0*([0-7]|sun|mon|tue|wed|thu|fri|sat)(-0*([0-7]|sun|mon|tue|wed|thu|fri|sat))?)(/0*[1-9][0-9]*)?)*)[[:space:]]*$')
                type: object
            required:
            - clusterRef
            - schedule
            - storeRef
            type: object
            x-kubernetes-validations:
            - message: rename deltas to incremental
              rule: '!has(self.deltas) || has(oldSelf.deltas)'
          status:
            default:
              observedGeneration: -1
            description: Observed state of a schedule.
            nullable: true
            properties:
              conditions:
                description: |-
                  Conditions Ready, Stalled, Valid and LastBackupSucceeded. Depending on the spec, also ContinuousBackup,
                  Verified and Pruned.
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
              incremental:
                description: Progress of the incremental backups.
                nullable: true
                properties:
                  clusterID:
                    description: ID of the cluster that the revisions belong to.
                    nullable: true
                    type: string
                  coveredUntil:
                    description: All writes acknowledged before this time are in the backup store.
                    format: date-time
                    nullable: true
                    type: string
                  revision:
                    description: Newest revision in the backup store.
                    format: int64
                    nullable: true
                    type: integer
                  sinceRevision:
                    description: First revision of the range that the backups cover without a gap.
                    format: int64
                    nullable: true
                    type: integer
                type: object
              lastScheduledAt:
                description: The last time a scheduled backup was started.
                format: date-time
                nullable: true
                type: string
              lastSuccess:
                description: Name of the newest successful QuorateBackup.
                nullable: true
                type: string
              lastSuccessAt:
                description: Completion time of the newest successful backup.
                format: date-time
                nullable: true
                type: string
              lastVerificationDueAt:
                description: The last time a scheduled verification was started.
                format: date-time
                nullable: true
                type: string
              lastVerifiedAt:
                description: When a backup of this schedule was last verified.
                format: date-time
                nullable: true
                type: string
              nextAt:
                description: The next scheduled time.
                format: date-time
                nullable: true
                type: string
              observedGeneration:
                description: The generation of the spec that this status is based on.
                format: int64
                nullable: true
                type: integer
              windows:
                description: The newest eight restorable periods, as of the last full backup. Incremental backups extend the last one.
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
        title: QuorateBackupSchedule
        type: object
        x-kubernetes-validations:
        - message: 'the name becomes part of backups'' names: use at most 40 characters'
          rule: self.metadata.name.size() <= 40
    served: true
    storage: true
    subresources:
      status: {}

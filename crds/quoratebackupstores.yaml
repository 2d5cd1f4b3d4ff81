# Printed by `quorate-operator crd`; do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: quoratebackupstores.quorate.io
spec:
  group: quorate.io
  names:
    categories:
    - quorate
    kind: QuorateBackupStore
    plural: quoratebackupstores
    shortNames:
    - qbstore
    singular: quoratebackupstore
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.s3.bucket
      name: Bucket
      type: string
    - jsonPath: .spec.gcs.bucket
      name: GCS
      type: string
    - jsonPath: .spec.azure.container
      name: Azure
      type: string
    - jsonPath: .spec.volume.claimName
      name: Volume
      type: string
    - jsonPath: .spec.volumeSnapshot.className
      name: Snapshot Class
      priority: 1
      type: string
    - jsonPath: .spec.encryption.secretRef.name
      name: Key
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A storage location for backups of Quorate clusters.
        properties:
          spec:
            description: |-
              Location and settings of the backup store. Set exactly one of `s3`, `gcs`, `azure`, `volume` and
              `volumeSnapshot`.
            properties:
              azure:
                description: A container of Azure Blob Storage.
                nullable: true
                properties:
                  account:
                    description: Name of the storage account.
                    type: string
                  container:
                    description: Name of the container.
                    type: string
                  credentialsSecretRef:
                    description: |-
                      A Secret with the key AZURE_STORAGE_ACCOUNT_KEY or AZURE_STORAGE_SAS_TOKEN; and optionally ca.crt, the CA of the endpoint as PEM.
                      Default: workload identity.
                    nullable: true
                    properties:
                      name:
                        description: Name of the referenced object.
                        type: string
                    required:
                    - name
                    type: object
                  endpoint:
                    description: 'HTTP or HTTPS URL of a compatible service. Default: Azure Blob Storage.'
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: an endpoint begins with https:// or http://
                      rule: self.matches('(?i)^(https?://|$)')
                  prefix:
                    description: 'Prefix of all object names, without a leading or trailing slash. Default: none.'
                    nullable: true
                    type: string
                required:
                - account
                - container
                type: object
              encryption:
                description: |-
                  Encrypt new backups. Backups contain all data of the cluster, including Kubernetes Secrets.
                  It cannot be removed later. Default: no encryption.
                nullable: true
                properties:
                  secretRef:
                    description: |-
                      A Secret whose entry `key` is 32 random bytes, or 64 hexadecimal digits. To rotate the key, keep the old one under another name in
                      the same Secret: all entries are tried for decryption. Without the key the data cannot be recovered.
                    properties:
                      name:
                        description: Name of the referenced object.
                        type: string
                    required:
                    - name
                    type: object
                required:
                - secretRef
                type: object
              gcs:
                description: A bucket of Google Cloud Storage.
                nullable: true
                properties:
                  bucket:
                    description: Name of the bucket.
                    type: string
                  credentialsSecretRef:
                    description: |-
                      A Secret with the key GOOGLE_SERVICE_ACCOUNT_KEY, a service account's JSON; and optionally ca.crt, the CA of the endpoint as PEM.
                      Default: workload identity.
                    nullable: true
                    properties:
                      name:
                        description: Name of the referenced object.
                        type: string
                    required:
                    - name
                    type: object
                  endpoint:
                    description: 'HTTP or HTTPS URL of a compatible service. Default: Google Cloud Storage.'
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: an endpoint begins with https:// or http://
                      rule: self.matches('(?i)^(https?://|$)')
                  prefix:
                    description: 'Prefix of all object names, without a leading or trailing slash. Default: none.'
                    nullable: true
                    type: string
                required:
                - bucket
                type: object
              pods:
                description: Settings of the pods that take, verify and restore backups with this store.
                nullable: true
                properties:
                  annotations:
                    additionalProperties:
                      type: string
                    description: 'Annotations of the pods. Default: none.'
                    type: object
                  env:
                    description: 'Environment variables, such as HTTPS_PROXY. Default: none.'
                    items:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                    x-kubernetes-list-type: atomic
                  labels:
                    additionalProperties:
                      type: string
                    description: 'Labels of the pods. The operator''s own take precedence. Default: none.'
                    type: object
                  overrides:
                    description: |-
                      A patch of the pod spec, such as `{nodeSelector: {disk: large}}`, merged like the cluster's
                      `pod.overrides`. A pod that restores to a member's volume keeps that member's placement.
                      Default: none.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  resources:
                    default: {}
                    description: |-
                      CPU and memory of the pods. A pod that restores to a member's volume requests at least as
                      much as the member.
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
                  scratch:
                    description: |-
                      Scratch volume for verification, which needs twice the backup's size. Default: the node's
                      disk.
                    nullable: true
                    properties:
                      storageClassName:
                        description: 'Storage class of the scratch volume. Default: the default StorageClass.'
                        nullable: true
                        type: string
                    type: object
                type: object
              s3:
                description: A bucket of Amazon S3 or an S3-compatible service.
                nullable: true
                properties:
                  addressing:
                    description: |-
                      Addressing style: `Path` (`https://HOST/BUCKET`) or `VirtualHost` (`https://BUCKET.HOST`).
                      Services such as Alibaba's and Huawei's require `VirtualHost`. The endpoint may include the
                      bucket. Default: Path.
                    enum:
                    - Path
                    - VirtualHost
                    - null
                    nullable: true
                    type: string
                  bucket:
                    description: Name of the bucket.
                    type: string
                  checksum:
                    description: |-
                      Checksum sent with uploads: `SHA256` or `None`. Buckets with default Object Lock require one; some services reject it. Default:
                      SHA256 without an endpoint, else None.
                    enum:
                    - SHA256
                    - None
                    - null
                    nullable: true
                    type: string
                  credentialsSecretRef:
                    description: |-
                      A Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY; optionally AWS_SESSION_TOKEN, and ca.crt, the CA of the endpoint
                      as PEM. Default: the credentials of the pod's environment, such as IRSA.
                    nullable: true
                    properties:
                      name:
                        description: Name of the referenced object.
                        type: string
                    required:
                    - name
                    type: object
                  endpoint:
                    description: 'HTTP or HTTPS URL of an S3-compatible service. Default: Amazon S3.'
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: an endpoint begins with https:// or http://
                      rule: self.matches('(?i)^(https?://|$)')
                  kmsKeyID:
                    description: 'The id or ARN of the AWS KMS key for encryption. Default: the bucket''s setting.'
                    nullable: true
                    type: string
                  prefix:
                    description: 'Prefix of all object names, without a leading or trailing slash. Default: none.'
                    nullable: true
                    type: string
                  region:
                    description: 'Region. Default: us-east-1.'
                    nullable: true
                    type: string
                required:
                - bucket
                type: object
              volume:
                description: A PersistentVolumeClaim in the same namespace.
                nullable: true
                properties:
                  claimName:
                    description: |-
                      Name of the PersistentVolumeClaim. Backup and restore pods mount it from several nodes if
                      its access mode allows that.
                    type: string
                  prefix:
                    description: 'Prefix of all object names, without a leading or trailing slash. Default: none.'
                    nullable: true
                    type: string
                required:
                - claimName
                type: object
              volumeSnapshot:
                description: |-
                  CSI snapshots of a member's volume. They stay in the same storage system as the volumes, so
                  keep other backups elsewhere. This type does not support incremental backups.
                nullable: true
                properties:
                  className:
                    description: 'The VolumeSnapshotClass. Default: the default class for the volumes'' driver.'
                    nullable: true
                    type: string
                type: object
            type: object
            x-kubernetes-validations:
            - message: set exactly one of s3, gcs, azure, volume and volumeSnapshot
              rule: '[has(self.s3), has(self.gcs), has(self.azure), has(self.volume), has(self.volumeSnapshot)].filter(x, x).size() == 1'
            - message: 'volume snapshots are encrypted by the storage provider, if at all: remove encryption'
              rule: '!has(self.volumeSnapshot) || !has(self.encryption)'
            - message: 'encryption cannot be removed, because the existing backups need the key: for unencrypted backups, create another store'
              rule: has(self.encryption) || !has(oldSelf.encryption)
          status:
            default:
              observedGeneration: -1
            description: Observed state of a store.
            nullable: true
            properties:
              conditions:
                description: Condition Ready, which is True if the referenced Secrets and PersistentVolumeClaim exist.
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
              listing:
                description: The last request of `kubectl quorate backups` or `restore-object`.
                nullable: true
                properties:
                  error:
                    description: Why there is no Job.
                    nullable: true
                    type: string
                  job:
                    description: The Job that reads the store.
                    nullable: true
                    type: string
                  request:
                    description: Value of the annotation quorate.io/list.
                    type: string
                required:
                - request
                type: object
              observedGeneration:
                description: The generation of the spec that this status is based on.
                format: int64
                nullable: true
                type: integer
            type: object
        required:
        - spec
        title: QuorateBackupStore
        type: object
    served: true
    storage: true
    subresources:
      status: {}

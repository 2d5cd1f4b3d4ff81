# Printed by `quorate-operator crd`; do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: quorateroles.quorate.io
spec:
  group: quorate.io
  names:
    categories:
    - quorate
    kind: QuorateRole
    plural: quorateroles
    shortNames:
    - qrole
    singular: quoraterole
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.clusterRef.name
      name: Cluster
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: 'A role in a Quorate cluster: a set of permissions on keys.'
        properties:
          spec:
            description: A role in a cluster's store.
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
              deletionPolicy:
                description: |-
                  Whether deleting this object deletes the role from the cluster. `Retain` keeps the role and
                  sets no finalizer. Default: Delete.
                enum:
                - Delete
                - Retain
                - null
                nullable: true
                type: string
              name:
                description: 'Name of the role in the cluster. Default: `metadata.name`.'
                maxLength: 64
                minLength: 1
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: 'root is the operator''s own user and role: use another name'
                  rule: self != 'root'
              permissions:
                default: []
                description: 'Permissions of the role. The operator revokes all others. Default: none.'
                items:
                  description: Access to a key, a key range or a prefix.
                  properties:
                    access:
                      description: Permitted operations on the keys.
                      enum:
                      - Read
                      - Write
                      - ReadWrite
                      type: string
                    key:
                      description: A single key, or with `rangeEnd` the first key of a range. Set either `key` or `prefix`.
                      maxLength: 1024
                      minLength: 1
                      nullable: true
                      type: string
                    prefix:
                      description: A key prefix. An empty prefix matches all keys.
                      maxLength: 1024
                      nullable: true
                      type: string
                    rangeEnd:
                      description: 'Exclusive end of the range that starts at `key`. Default: only `key`.'
                      maxLength: 1024
                      minLength: 1
                      nullable: true
                      type: string
                  required:
                  - access
                  type: object
                  x-kubernetes-validations:
                  - message: set either key or prefix
                    rule: has(self.key) != has(self.prefix)
                  - message: rangeEnd needs key, where the range begins
                    rule: '!has(self.rangeEnd) || has(self.key)'
                  - message: rangeEnd must come after key
                    rule: '!has(self.rangeEnd) || !has(self.key) || self.rangeEnd > self.key || self.rangeEnd == ''\u0000'''
                maxItems: 256
                type: array
                x-kubernetes-list-type: atomic
            required:
            - clusterRef
            type: object
            x-kubernetes-validations:
            - message: 'clusterRef cannot be changed: create another object for the other cluster'
              rule: self.clusterRef == oldSelf.clusterRef
            - message: 'name cannot be changed: create another object'
              rule: 'has(self.name) ? has(oldSelf.name) && self.name == oldSelf.name : !has(oldSelf.name)'
          status:
            default:
              observedGeneration: -1
            description: Observed state of the role or user.
            nullable: true
            properties:
              certificates:
                additionalProperties:
                  format: int64
                  type: integer
                description: 'For a user: the valid certificates. Maps each serial number to its expiry, in Unix seconds.'
                type: object
              clusterID:
                description: The `status.clusterID` of the cluster in which the role or user exists.
                nullable: true
                type: string
              conditions:
                description: Conditions Ready and Stalled.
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
              observedGeneration:
                description: The generation of the spec that this status is based on.
                format: int64
                nullable: true
                type: integer
              secretName:
                description: |-
                  For a user: name of the connection Secret. It contains `endpoints`, `username`, `password`
                  and `ca.crt`. In `tls.mode` SelfSigned it also contains `tls.crt` and `tls.key`.
                nullable: true
                type: string
            type: object
        required:
        - spec
        title: QuorateRole
        type: object
        x-kubernetes-validations:
        - message: 'the role root permits everything and cannot be changed: use another name'
          rule: self.metadata.name != 'root'
    served: true
    storage: true
    subresources:
      status: {}

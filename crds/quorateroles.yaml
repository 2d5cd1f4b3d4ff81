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
        description: 'A role in a Quorate cluster''s store: what its users may do with which keys.'
        properties:
          spec:
            description: A role in a cluster's store.
            properties:
              clusterRef:
                description: The QuorateCluster, of this namespace.
                properties:
                  name:
                    description: Its name.
                    minLength: 1
                    type: string
                required:
                - name
                type: object
              deletionPolicy:
                description: '`Retain` leaves it in the cluster''s data when this object is deleted, and sets no finalizer. Default: `Delete`.'
                enum:
                - Delete
                - Retain
                - null
                nullable: true
                type: string
              name:
                description: 'The name in the cluster''s data. Default: `metadata.name`.'
                maxLength: 64
                minLength: 1
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: 'root is the operator''s own user and role: use another name'
                  rule: self != 'root'
              permissions:
                default: []
                description: What the role permits. Permissions that somebody grants it otherwise are revoked.
                items:
                  description: What may be done with one key or several.
                  properties:
                    access:
                      description: What may be done with them.
                      enum:
                      - Read
                      - Write
                      - ReadWrite
                      type: string
                    key:
                      description: One key; with `rangeEnd` the first of several.
                      maxLength: 1024
                      minLength: 1
                      nullable: true
                      type: string
                    prefix:
                      description: All keys that begin with this; all keys when it is empty.
                      maxLength: 1024
                      nullable: true
                      type: string
                    rangeEnd:
                      description: The first key after the range.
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
            description: How a role or a user stands.
            nullable: true
            properties:
              certificates:
                additionalProperties:
                  format: int64
                  type: integer
                description: 'Of a user: the certificates that were issued and are valid. Maps each serial number to the end of its validity, in seconds since 1970.'
                type: object
              clusterID:
                description: The `status.clusterID` of the cluster whose store has it.
                nullable: true
                type: string
              conditions:
                description: '`Ready`: the store has it as the spec says.'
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
                  Of a user: the Secret with what it needs to connect (`endpoints`, `username`, `password`, `ca.crt`, and in `tls.mode` SelfSigned its own
                  certificate, `tls.crt` and `tls.key`).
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

# Printed by `quorate-operator crd`; do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: quorateusers.quorate.io
spec:
  group: quorate.io
  names:
    categories:
    - quorate
    kind: QuorateUser
    plural: quorateusers
    shortNames:
    - quser
    singular: quorateuser
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.clusterRef.name
      name: Cluster
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.secretName
      name: Secret
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A user of a Quorate cluster. The operator creates a Secret with its credentials and endpoints.
        properties:
          spec:
            description: A user of a cluster's store.
            properties:
              certificate:
                description: 'Whether the user''s Secret contains a client certificate, in `tls.mode` SelfSigned. False revokes it. Default: true.'
                nullable: true
                type: boolean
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
                  Whether deleting this object deletes the user from the cluster. `Retain` keeps the user and
                  sets no finalizer. Default: Delete.
                enum:
                - Delete
                - Retain
                - null
                nullable: true
                type: string
              name:
                description: 'Name of the user in the cluster. Default: `metadata.name`.'
                maxLength: 64
                minLength: 1
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: 'root is the operator''s own user and role: use another name'
                  rule: self != 'root'
              passwordSecretRef:
                description: 'Secret with the key `password`. Default: the operator generates a password.'
                nullable: true
                properties:
                  name:
                    description: Name of the referenced object.
                    type: string
                required:
                - name
                type: object
              roles:
                default: []
                description: |-
                  Names of the user's roles: QuorateRoles, other roles in the cluster, or `root`. The operator
                  revokes all others. Default: none.
                items:
                  maxLength: 253
                  minLength: 1
                  type: string
                maxItems: 64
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
        title: QuorateUser
        type: object
        x-kubernetes-validations:
        - message: metadata.name must be at most 63 characters, and not root, which is the operator's own user
          rule: self.metadata.name != 'root' && self.metadata.name.size() <= 63
    served: true
    storage: true
    subresources:
      status: {}

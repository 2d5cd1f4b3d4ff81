# A user, and after it the role that it has.
apiVersion: quorate.io/v1alpha1
kind: QuorateUser
metadata: {name: app}
spec:
  clusterRef: {name: doors}
  roles: [app]
---
apiVersion: quorate.io/v1alpha1
kind: QuorateRole
metadata: {name: app}
spec:
  clusterRef: {name: doors}
  permissions:
    - {prefix: /app/, access: ReadWrite}

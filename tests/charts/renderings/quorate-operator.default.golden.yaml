---
# Source: quorate-operator/templates/serviceaccount.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: trial-quorate-operator
  namespace: ops
  labels:
    app.kubernetes.io/name: quorate-operator
    app.kubernetes.io/instance: trial
    app.kubernetes.io/version: "0.4.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: quorate
    helm.sh/chart: quorate-operator-0.4.0
---
# Source: quorate-operator/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: trial-quorate-operator
  labels:
    app.kubernetes.io/name: quorate-operator
    app.kubernetes.io/instance: trial
    app.kubernetes.io/version: "0.4.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: quorate
    helm.sh/chart: quorate-operator-0.4.0
rules:
  - apiGroups: [""]
    resources: [nodes]
    verbs: [list]
  - apiGroups: [""]
    resources: [persistentvolumes]
    verbs: [get, patch]
  # intent is read, status is written; finalizers stand for "may be named as an owner whose deletion waits for its objects"
  - apiGroups: [quorate.io]
    resources: [quoratebackupstores, quoratebackupschedules]
    verbs: [get, list, watch]
  # spec.deltas of a schedule is moved to spec.incremental
  - apiGroups: [quorate.io]
    resources: [quoratebackupschedules]
    verbs: [patch]
  # a finalizer holds a deleted cluster until its last writes are backed up
  - apiGroups: [quorate.io]
    resources: [quorateclusters]
    verbs: [get, list, watch, patch]
  # annotated so that a recreated copy does not run, and deleted after ttlSecondsAfterFinished
  - apiGroups: [quorate.io]
    resources: [quoratetasks, quoraterestores]
    verbs: [get, list, watch, patch, delete]
  # bootstrap.auto restores a cluster that has lost all its data
  - apiGroups: [quorate.io]
    resources: [quoraterestores]
    verbs: [create]
  - apiGroups: [quorate.io]
    resources: ["*/status"]
    verbs: [update, patch]
  - apiGroups: [quorate.io]
    resources: ["*/finalizers"]
    verbs: [update]
  # roles and users stay until the store has let go of them
  - apiGroups: [quorate.io]
    resources: [quorateroles, quorateusers]
    verbs: [get, list, watch, patch]
  # schedules make backups, ask for their proof and let go of old ones, a restore makes one first; the agent's jobs take and restore them
  - apiGroups: [quorate.io]
    resources: [quoratebackups]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [get, list, watch, create, patch, delete]
  # backups that are snapshots of volumes
  - apiGroups: [snapshot.storage.k8s.io]
    resources: [volumesnapshots]
    verbs: [get, create, delete]
  # the agent that keeps deltas
  - apiGroups: [apps]
    resources: [deployments]
    verbs: [get, create, patch, delete]
  # what a cluster is made of, by server-side apply; it goes with the QuorateCluster, by Kubernetes' own hand
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [get, list, watch, create, patch, delete]
  # labelled with spec.inheritedMetadata before a StatefulSet is replaced
  - apiGroups: [apps]
    resources: [controllerrevisions]
    verbs: [list, patch]
  - apiGroups: [""]
    resources: [configmaps, serviceaccounts]
    verbs: [get, list, watch, create, patch]
  # these three also go when the spec no longer asks for them
  - apiGroups: [""]
    resources: [services]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [get, list, watch, create, patch, delete]
  # certificates are swapped whole, never merged
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, list, watch, create, update]
  # tls.mode CertManager: cert-manager is asked for the certificates, and nothing else of it is touched
  - apiGroups: [cert-manager.io]
    resources: [certificates]
    verbs: [get, create, patch]
  # members that serve are restarted by evicting their pods, others by deletion; both are labelled with their role; pods are created
  # only in dry runs, before a member is stopped
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [pods/eviction]
    verbs: [create]
  - apiGroups: [""]
    resources: [pods/resize]
    verbs: [patch]
  # volumes grow, are handed over to the garbage collector, or go with a member that left; a restore fills one before its pod comes
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create, patch]
  # why a pod does not start
  - apiGroups: [""]
    resources: [events]
    verbs: [list]
---
# Source: quorate-operator/templates/rbac.yaml
# People who may edit or view a namespace may do so with its clusters. The status is the operator's journal: by it the operator keeps
# and claims volumes, which are nobody's namespace's, so people only read it.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: trial-quorate-operator-edit
  labels:
    app.kubernetes.io/name: quorate-operator
    app.kubernetes.io/instance: trial
    app.kubernetes.io/version: "0.4.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: quorate
    helm.sh/chart: quorate-operator-0.4.0
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
rules:
  - apiGroups: [quorate.io]
    resources: [quorateclusters, quoratebackupstores, quoratebackups, quoratebackupschedules, quoratetasks, quoraterestores, quorateroles, quorateusers]
    verbs: [create, update, patch, delete, deletecollection]
  - apiGroups: [quorate.io]
    resources: [quorateclusters/scale]
    verbs: [update, patch]
---
# Source: quorate-operator/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: trial-quorate-operator-view
  labels:
    app.kubernetes.io/name: quorate-operator
    app.kubernetes.io/instance: trial
    app.kubernetes.io/version: "0.4.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: quorate
    helm.sh/chart: quorate-operator-0.4.0
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
  - apiGroups: [quorate.io]
    resources: ["*"]
    verbs: [get, list, watch]
---
# Source: quorate-operator/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: trial-quorate-operator
  labels:
    app.kubernetes.io/name: quorate-operator
    app.kubernetes.io/instance: trial
    app.kubernetes.io/version: "0.4.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: quorate
    helm.sh/chart: quorate-operator-0.4.0
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: trial-quorate-operator
subjects:
  - kind: ServiceAccount
    name: trial-quorate-operator
    namespace: ops
---
# Source: quorate-operator/templates/rbac.yaml
# The lease by which one of several operators acts, in the release's own namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: trial-quorate-operator-lease
  namespace: ops
  labels:
    app.kubernetes.io/name: quorate-operator
    app.kubernetes.io/instance: trial
    app.kubernetes.io/version: "0.4.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: quorate
    helm.sh/chart: quorate-operator-0.4.0
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [trial-quorate-operator]
    verbs: [get, update]
---
# Source: quorate-operator/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: trial-quorate-operator-lease
  namespace: ops
  labels:
    app.kubernetes.io/name: quorate-operator
    app.kubernetes.io/instance: trial
    app.kubernetes.io/version: "0.4.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: quorate
    helm.sh/chart: quorate-operator-0.4.0
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: trial-quorate-operator-lease
subjects:
  - kind: ServiceAccount
    name: trial-quorate-operator
    namespace: ops
---
# Source: quorate-operator/templates/deployment.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: trial-quorate-operator
  namespace: ops
  labels:
    app.kubernetes.io/name: quorate-operator
    app.kubernetes.io/instance: trial
    app.kubernetes.io/version: "0.4.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: quorate
    helm.sh/chart: quorate-operator-0.4.0
spec:
  replicas: 1
  # Said in full, so that a server-side apply that changes to the other takes it away.
  strategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}
  selector:
    matchLabels:
      app.kubernetes.io/name: quorate-operator
      app.kubernetes.io/instance: trial
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: trial
        app.kubernetes.io/managed-by: Helm
        app.kubernetes.io/name: quorate-operator
        app.kubernetes.io/part-of: quorate
        app.kubernetes.io/version: 0.4.0
        helm.sh/chart: quorate-operator-0.4.0
        quorate.io/role: operator
    spec:
      serviceAccountName: trial-quorate-operator
      securityContext:
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 30
      containers:
        - name: operator
          image: quorate/quorate:0.4.0
          imagePullPolicy: IfNotPresent
          command: [/usr/bin/quorate-operator]
          args:
            - run
            - --leader-election=true
            - --metrics-address=:8080
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: POD_IPS
              valueFrom: {fieldRef: {fieldPath: status.podIPs}}
            - name: QUORATE_WATCH_NAMESPACE
              value: ""
            - name: QUORATE_MAX_ROLLOUTS
              value: "3"
            - name: QUORATE_LEASE
              value: trial-quorate-operator
            - name: QUORATE_IMAGE
              value: "quorate/quorate:0.4.0"
            - name: RUST_LOG
              value: "info"
          ports:
            - name: metrics
              containerPort: 8080
          livenessProbe:
            httpGet: {path: /healthz, port: metrics}
            periodSeconds: 20
            failureThreshold: 3
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 5
          resources:
            limits:
              memory: 256Mi
            requests:
              cpu: 100m
              memory: 48Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true

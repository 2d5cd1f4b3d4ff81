---
# Source: quorate-operator/templates/networkpolicy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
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
  podSelector:
    matchLabels:
      app.kubernetes.io/name: quorate-operator
      app.kubernetes.io/instance: trial
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector: {}
      ports:
        - port: metrics
---
# Source: quorate-operator/templates/serviceaccount.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: quorate
  namespace: ops
  labels:
    app.kubernetes.io/name: quorate-operator
    app.kubernetes.io/instance: trial
    app.kubernetes.io/version: "0.4.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: quorate
    helm.sh/chart: quorate-operator-0.4.0
  annotations:
    example.com/role: quorate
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
  - apiGroups: [quorate.io]
    resources: [quorateclusters, quorateroles, quorateusers]
    verbs: [get, list, watch, patch]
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
    name: quorate
    namespace: ops
---
# Source: quorate-operator/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: trial-quorate-operator
  namespace: blue
  labels:
    app.kubernetes.io/name: quorate-operator
    app.kubernetes.io/instance: trial
    app.kubernetes.io/version: "0.4.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: quorate
    helm.sh/chart: quorate-operator-0.4.0
rules:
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
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: trial-quorate-operator
  namespace: green
  labels:
    app.kubernetes.io/name: quorate-operator
    app.kubernetes.io/instance: trial
    app.kubernetes.io/version: "0.4.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: quorate
    helm.sh/chart: quorate-operator-0.4.0
rules:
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
  name: trial-quorate-operator
  namespace: blue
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
  name: trial-quorate-operator
subjects:
  - kind: ServiceAccount
    name: quorate
    namespace: ops
---
# Source: quorate-operator/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: trial-quorate-operator
  namespace: green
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
  name: trial-quorate-operator
subjects:
  - kind: ServiceAccount
    name: quorate
    namespace: ops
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
    name: quorate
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
  replicas: 2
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
        team: storage
      annotations:
        example.com/scrape: "false"
    spec:
      serviceAccountName: quorate
      imagePullSecrets:
        - name: mirror
      securityContext:
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      priorityClassName: system-cluster-critical
      terminationGracePeriodSeconds: 30
      containers:
        - name: operator
          image: mirror.example.com/quorate/quorate@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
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
              value: "blue,green"
            - name: QUORATE_MAX_ROLLOUTS
              value: "3"
            - name: QUORATE_LEASE
              value: trial-quorate-operator
            - name: QUORATE_IMAGE
              value: "mirror.example.com/quorate/quorate:0.1.0-fips"
            - name: RUST_LOG
              value: "info"
            - name: HTTPS_PROXY
              value: http://proxy.example.com:3128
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
      nodeSelector:
        node-role.kubernetes.io/control-plane: ""
      tolerations:
        - key: node-role.kubernetes.io/control-plane
          operator: Exists
---
# Source: quorate-operator/templates/flowschema.yaml
# Requests about the operator's lease go by the API server's own level for such leases. Without this they compete with those of every other
# service account, and a busy API server costs the operator its lease.
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  name: trial-quorate-operator-lease
  labels:
    app.kubernetes.io/name: quorate-operator
    app.kubernetes.io/instance: trial
    app.kubernetes.io/version: "0.4.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: quorate
    helm.sh/chart: quorate-operator-0.4.0
spec:
  priorityLevelConfiguration:
    name: leader-election
  matchingPrecedence: 500
  distinguisherMethod:
    type: ByUser
  rules:
    - subjects:
        - kind: ServiceAccount
          serviceAccount:
            name: quorate
            namespace: ops
      resourceRules:
        - apiGroups: [coordination.k8s.io]
          resources: [leases]
          verbs: [get, create, update]
          namespaces: [ops]
---
# Source: quorate-operator/templates/monitoring.yaml
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: trial-quorate-operator
  namespace: ops
  labels:
    app.kubernetes.io/instance: trial
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: quorate-operator
    app.kubernetes.io/part-of: quorate
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: quorate-operator-0.4.0
    release: prometheus
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: quorate-operator
      app.kubernetes.io/instance: trial
  podMetricsEndpoints:
    # What is told of a cluster or a schedule has that one's namespace, not the operator's.
    - port: metrics
      honorLabels: true
      interval: 30s
---
# Source: quorate-operator/templates/monitoring.yaml
# The members of every cluster that the operator looks after. The label `job` names the cluster, as etcd's dashboards expect.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: trial-quorate-operator-members
  namespace: ops
  labels:
    app.kubernetes.io/instance: trial
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: quorate-operator
    app.kubernetes.io/part-of: quorate
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: quorate-operator-0.4.0
    release: prometheus
spec:
  namespaceSelector:
    matchNames:
      - blue
      - green
  selector:
    matchLabels:
      app.kubernetes.io/name: quorate
      app.kubernetes.io/managed-by: quorate-operator
  jobLabel: app.kubernetes.io/instance
  podMetricsEndpoints:
    - port: metrics
      interval: 30s
---
# Source: quorate-operator/templates/monitoring.yaml
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: trial-quorate-operator
  namespace: ops
  labels:
    app.kubernetes.io/instance: trial
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: quorate-operator
    app.kubernetes.io/part-of: quorate
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: quorate-operator-0.4.0
    release: prometheus
spec:
  # Prometheus alert rules for Quorate clusters. docs/alerts.md has a runbook for each alert.
  # The rules expect the cluster's name in the `job` label and its namespace in the `namespace` label.
  # The chart's PodMonitor sets both.
  groups:
    - name: quorate
      rules:
        - alert: QuorateMemberUnreachable
          expr: count by (namespace, job) (up == 0 and on (namespace, job) group by (namespace, job) (last_over_time(etcd_server_id[1d]))) > 0
          for: 3m
          labels: {severity: warning}
          annotations:
            summary: "{{ $value }} member(s) of {{ $labels.namespace }}/{{ $labels.job }} cannot be scraped"
            description: Prometheus cannot scrape a member. The operator replaces the member if its node or volume is lost. Check the pod and the QuorateCluster status.
        - alert: QuorateAllUnreachable
          expr: max by (namespace, job) (up) == 0 and on (namespace, job) group by (namespace, job) (last_over_time(etcd_server_id[1d]))
          for: 2m
          labels: {severity: critical}
          annotations:
            summary: "No member of {{ $labels.namespace }}/{{ $labels.job }} can be scraped"
            description: The pods exist, but none responds. Either the cluster is down or the metrics port is blocked. Check the pods and the QuorateCluster status.
        - alert: QuorateNoLeader
          expr: min by (namespace, job, pod) (etcd_server_has_leader) == 0
          for: 1m
          labels: {severity: critical}
          annotations:
            summary: "{{ $labels.pod }} of {{ $labels.namespace }}/{{ $labels.job }} has no leader"
            description: The member cannot serve writes or linearizable reads. Check that a majority of members are running and can reach each other.
        - alert: QuorateQuorumAtRisk
          # Uses the cluster's member list, so removed members are not counted.
          expr: >-
            sum by (namespace, job) (etcd_server_has_leader)
            < floor(max by (namespace, job) (sum by (namespace, job, pod) (etcd_network_known_peers)) / 2) + 2
            and max by (namespace, job) (sum by (namespace, job, pod) (etcd_network_known_peers)) >= 3
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.namespace }}/{{ $labels.job }} cannot lose another member"
            description: Only the minimum number of members for a quorum is healthy. One more failure stops all writes.
        - alert: QuorateLeaderChanges
          expr: max by (namespace, job) (increase(etcd_server_leader_changes_seen_total[15m])) > 4
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.namespace }}/{{ $labels.job }} changed its leader {{ $value | humanize }} times in 15 minutes"
            description: Each leader change briefly pauses requests. Check for slow disks and for network problems between members.
        - alert: QuorateProposalsFail
          expr: sum by (namespace, job) (rate(etcd_server_proposals_failed_total[15m])) > 0.02
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: "Writes to {{ $labels.namespace }}/{{ $labels.job }} are failing"
            description: About {{ $value | humanize }} proposals per second fail to reach a majority of members. Check the leader and the network between members.
        - alert: QuorateLogSyncSlow
          expr: histogram_quantile(0.99, sum by (namespace, job, pod, le) (rate(etcd_disk_wal_fsync_duration_seconds_bucket[5m]))) > 0.5
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "WAL fsync is slow on {{ $labels.pod }} ({{ $labels.namespace }}/{{ $labels.job }})"
            description: The 99th percentile of the fsync duration is {{ $value | humanizeDuration }}. Each write waits for an fsync on a majority of members.
        - alert: QuorateLogUnreadable
          # Fires on a single failure, because that part of the WAL may never be read again.
          expr: sum by (namespace, job, pod) (increase(quorate_log_read_failures_total[6h])) > 0
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.pod }} of {{ $labels.namespace }}/{{ $labels.job }} cannot read an old WAL segment"
            description: The member sent a snapshot to a follower instead and keeps serving, but its disk may be failing. The member's log identifies the file. Check the disk, and replace the member if the disk is faulty.
        - alert: QuorateRequestsFail
          expr: >-
            sum by (namespace, job) (rate(grpc_server_handled_total{grpc_service=~"etcdserverpb.*", grpc_code=~"Unknown|FailedPrecondition|ResourceExhausted|Internal|Unavailable|DataLoss|DeadlineExceeded"}[5m]))
            / sum by (namespace, job) (rate(grpc_server_handled_total{grpc_service=~"etcdserverpb.*"}[5m])) > 0.05
          for: 10m
          labels: {severity: critical}
          annotations:
            summary: "{{ $value | humanizePercentage }} of the requests to {{ $labels.namespace }}/{{ $labels.job }} are failing"
            description: Members are returning server-side errors. Check the status page and the members' logs.
        - alert: QuorateQuotaNear
          # Quota protection lets old history take up to 90%.
          expr: >-
            max by (namespace, job) (quorate_quota_usage_bytes / (etcd_server_quota_backend_bytes > 0) > 0.95
            or (quorate_quota_usage_bytes / (etcd_server_quota_backend_bytes > 0) > 0.8 unless quorate_quota_protection_enabled == 1))
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.namespace }}/{{ $labels.job }} uses {{ $value | humanizePercentage }} of its quota"
            description: At the quota, the cluster rejects writes that add data. Delete keys and compact, or raise spec.config.quotaBackendBytes.
        - alert: QuorateStoreFull
          expr: max by (namespace, job) (quorate_store_full) == 1
          for: 1m
          labels: {severity: critical}
          annotations:
            summary: "{{ $labels.namespace }}/{{ $labels.job }} is at its quota and rejects new objects"
            description: Delete objects that are not needed, or raise spec.config.quotaBackendBytes.
        - alert: QuorateReclaimFailing
          expr: quorate_reclaim_failing == 1
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.namespace }}/{{ $labels.pod }} cannot free the disk space of compacted history"
            description: The member's status page gives the reason. If its volume is nearly full, enlarge the volume.
        - alert: QuorateQuotaExhaustion
          expr: min by (namespace, job, resource) (quorate_quota_exhaustion_seconds) < 6 * 3600
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.namespace }}/{{ $labels.job }} reaches its quota in about {{ $value | humanizeDuration }}; {{ $labels.resource }} grows fastest"
            description: Stop the client that creates this resource, delete unneeded objects, or limit the resource in spec.prefixQuotas.
        - alert: QuoratePrefixQuotaNear
          expr: max by (namespace, job, prefix) (quorate_prefix_usage_bytes / quorate_prefix_quota_bytes) > 0.9
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "The prefix {{ $labels.prefix }} in {{ $labels.namespace }}/{{ $labels.job }} uses {{ $value | humanizePercentage }} of its quota"
            description: At the quota, the cluster rejects new keys under this prefix. Delete keys under it, or raise its limit in spec.prefixQuotas.
        - alert: QuoratePrefixQuotaFileBroken
          expr: max by (namespace, job) (quorate_prefix_quota_file_broken) > 0
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "A member of {{ $labels.namespace }}/{{ $labels.job }} cannot load its prefix quota file"
            description: The previous rules stay in force, but the member cannot restart until the file is valid. Its log and status page name the line.
        - alert: QuorateAuditRecordsDropped
          expr: sum by (namespace, job) (increase(quorate_audit_records_dropped_total[10m])) > 0
          for: 1m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.namespace }}/{{ $labels.job }} dropped {{ $value | humanize }} audit records in 10 minutes"
            description: The disk or the reader of the audit log is full or too slow. Requests are not affected.
        - alert: QuorateVolumeFilling
          expr: >-
            min by (namespace, persistentvolumeclaim) (kubelet_volume_stats_available_bytes{persistentvolumeclaim=~"data-.+-[0-9]+"}
            / kubelet_volume_stats_capacity_bytes) < 0.1
            and on (namespace) group by (namespace) (etcd_server_id)
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "Volume {{ $labels.persistentvolumeclaim }} in {{ $labels.namespace }} has {{ $value | humanizePercentage }} free space"
            description: A member with a full volume cannot write. Increase spec.storage.size if the storage class supports volume expansion.
        - alert: QuorateHistoryNotCompacted
          expr: max by (namespace, job) (etcd_debugging_mvcc_current_revision - etcd_debugging_mvcc_compact_revision) > 10000000
          for: 1h
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.namespace }}/{{ $labels.job }} keeps {{ $value | humanize }} revisions of history"
            description: The history is not being compacted. kube-apiserver compacts every five minutes. For other clients, set spec.config.autoCompaction.
        - alert: QuorateLearnerStays
          expr: max by (namespace, job, pod) (etcd_server_is_learner) == 1
          for: 30m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.pod }} of {{ $labels.namespace }}/{{ $labels.job }} has been a learner for 30 minutes"
            description: A new member is normally promoted within minutes. Check status.operation of the QuorateCluster.
        - alert: QuorateOperatorAbsent
          expr: absent(quorate_operator_leader == 1)
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: No Quorate operator is active
            description: Clusters keep serving, but repairs, rollouts and scheduled backups have stopped. Check that an operator pod is running and holds the Lease.
        - alert: QuorateOperatorFails
          expr: sum by (namespace, pod) (increase(quorate_operator_reconciles_total{outcome="error"}[15m])) > 10
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: "The Quorate operator {{ $labels.pod }} keeps failing"
            description: More than 10 reconciles failed in 15 minutes. Check the operator's log and the Stalled condition of each QuorateCluster.
        - alert: QuorateClusterStalled
          expr: max by (namespace, cluster) (quorate_operator_cluster_condition{condition="Stalled"}) == 1
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.namespace }}/{{ $labels.cluster }} needs manual intervention"
            description: The operator cannot complete a repair or a spec change. The Stalled condition of the QuorateCluster gives the cause and the remedy.
        - alert: QuorateQuotaExceedsVolume
          expr: min by (namespace, cluster) (quorate_operator_cluster_condition{condition="QuotaFits"}) == 0
          for: 30m
          labels: {severity: warning}
          annotations:
            summary: "The quota of {{ $labels.namespace }}/{{ $labels.cluster }} is larger than its volumes"
            description: The disks can fill up before the quota applies. Raise spec.storage.size, or lower spec.config.quotaBackendBytes.
        - alert: QuorateQuorumDependsOnNode
          expr: max by (namespace, cluster, node) (quorate_operator_cluster_critical_domain{node!=""}) == 1
          for: 30m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.namespace }}/{{ $labels.cluster }} would lose its quorum with the node {{ $labels.node }}"
            description: Too few healthy voters run on other nodes. Postpone maintenance of this node. The FaultTolerant condition of the QuorateCluster gives the remedy.
        - alert: QuorateQuorumDependsOnZone
          expr: max by (namespace, cluster, zone) (quorate_operator_cluster_critical_domain{zone!=""}) == 1
          for: 30m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.namespace }}/{{ $labels.cluster }} would lose its quorum with the zone {{ $labels.zone }}"
            description: Too few healthy voters run in other zones. The FaultTolerant condition of the QuorateCluster gives the remedy.
        - alert: QuorateCertificatesNotReady
          expr: min by (namespace, cluster) (quorate_operator_cluster_condition{condition="CertificatesReady"}) == 0
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: "The certificates of {{ $labels.namespace }}/{{ $labels.cluster }} are not being issued or renewed"
            description: Members cannot connect to each other after their certificates expire. Check the CertificatesReady condition of the QuorateCluster. The operator does not renew the certificates of a paused cluster.
        - alert: QuorateCARotationPending
          expr: max by (namespace, cluster) (quorate_operator_cluster_ca_rotation_timestamp_seconds)
          labels: {severity: warning}
          annotations:
            summary: "Restart the clients of {{ $labels.namespace }}/{{ $labels.cluster }} before {{ $value | humanizeTimestamp }}"
            description: The members then switch to a new CA, which locks out clients that read the CA only at startup, such as kube-apiserver. The CertificatesReady condition of the QuorateCluster says how to complete the rotation.
        - alert: QuorateCertificateExpires
          # Uses the remaining fraction of the lifetime, which can range from a day to years.
          expr: >-
            min by (namespace, job, pod, listener) ((quorate_certificate_expiration_timestamp_seconds - time())
            / (quorate_certificate_expiration_timestamp_seconds - quorate_certificate_not_before_timestamp_seconds)) < 0.1
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "The {{ $labels.listener }} certificate of {{ $labels.pod }} ({{ $labels.namespace }}/{{ $labels.job }}) expires soon"
            description: Less than 10% of the certificate's lifetime remains. Connections fail after it expires. Renew it; the member reloads the file within seconds.
        - alert: QuorateBackupRefuted
          expr: increase(quorate_operator_backup_verifications_total{outcome="failed"}[1h]) > 0
          labels: {severity: critical}
          annotations:
            summary: A backup failed verification
            description: The backup is corrupt or incomplete, or a test restore did not match its manifest. Check the Verified condition of the newest QuorateBackups, and take a new backup.
        - alert: QuorateBackupBehind
          expr: time() - quorate_operator_backup_incremental_covered_timestamp_seconds > 300
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "The incremental backups of {{ $labels.namespace }}/{{ $labels.schedule }} are {{ $value | humanizeDuration }} behind"
            description: Writes from this period are not backed up. Check the ContinuousBackup condition of the QuorateBackupSchedule and the backup agent's log.
        - alert: QuorateBackupMissing
          expr: time() - quorate_operator_backup_due_timestamp_seconds > 7200
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "A full backup of the schedule {{ $labels.namespace }}/{{ $labels.schedule }} is {{ $value | humanizeDuration }} overdue"
            description: No full backup has succeeded since this backup was due. Check the status of the schedule's newest QuorateBackups.
        - alert: QuorateStoppedWithoutBackup
          expr: min by (namespace, cluster) (quorate_operator_cluster_condition{condition="BackedUp"}) == 0
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: "The last writes of the hibernated cluster {{ $labels.namespace }}/{{ $labels.cluster }} may have no backup"
            description: Keep the cluster's volumes. The BackedUp condition of the QuorateCluster gives the details and the remedy.
        - alert: QuorateBackupStale
          # Only a member with an agent reports a time, so the range bridges a leader change. A time in the future is also wrong.
          expr: min by (namespace, job) (abs(time() - max_over_time(quorate_backup_covered_timestamp_seconds[5m]))) > 300
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "The recent writes of {{ $labels.namespace }}/{{ $labels.job }} are not backed up"
            description: Members have --backup-url, but none reports a backup of the last five minutes. Check the leader's status page and log, and that every member has the flag.
        - alert: QuorateBackupAgentFails
          expr: max by (namespace, job) (quorate_backup_failing) == 1
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: "The backups of {{ $labels.namespace }}/{{ $labels.job }} report an error"
            description: Full backups can fail while incremental backups continue. Read the error on the leader's status page.
        - alert: QuorateBackupClockWrong
          expr: max by (namespace, job) (quorate_backup_clock_error) == 1
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "The recent writes of {{ $labels.namespace }}/{{ $labels.job }} cannot be restored by time"
            description: The writes are backed up, but their times are unreliable. Synchronize the clocks of all members.

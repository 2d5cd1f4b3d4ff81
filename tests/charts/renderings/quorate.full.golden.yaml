---
# Source: quorate/templates/poddisruptionbudget.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: "trial-etcd"
  namespace: "ops"
  labels:
    app.kubernetes.io/instance: trial
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: trial-etcd
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: quorate-0.4.0
    team: platform
  annotations:
    owner: '{{ text }}'
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: "trial-etcd"
      app.kubernetes.io/instance: "trial"
---
# Source: quorate/templates/serviceaccount.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: "trial-etcd"
  namespace: "ops"
  labels:
    app.kubernetes.io/instance: trial
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: trial-etcd
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: quorate-0.4.0
    team: platform
  annotations:
    owner: '{{ text }}'
    role: backups
automountServiceAccountToken: false
---
# Source: quorate/templates/fixed-values.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: "trial-etcd-size-peer-tls-and-auth-cannot-change"
  namespace: "ops"
  labels:
    app.kubernetes.io/instance: trial
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: trial-etcd
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: quorate-0.4.0
    team: platform
  annotations:
    owner: '{{ text }}'
immutable: true
data:
  values: "replicaCount=5,tls.peer.enabled=true,auth.enabled=true"
---
# Source: quorate/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: "trial-etcd-prepare"
  namespace: "ops"
  labels:
    app.kubernetes.io/instance: trial
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: trial-etcd
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: quorate-0.4.0
    team: platform
  annotations:
    owner: '{{ text }}'
rules:
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [trial-etcd-formed]
    verbs: [get, create, patch]
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    resourceNames:
      - data-trial-etcd-0
      - data-trial-etcd-1
      - data-trial-etcd-2
      - data-trial-etcd-3
      - data-trial-etcd-4
    verbs: [get, patch]
---
# Source: quorate/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: "trial-etcd-prepare"
  namespace: "ops"
  labels:
    app.kubernetes.io/instance: trial
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: trial-etcd
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: quorate-0.4.0
    team: platform
  annotations:
    owner: '{{ text }}'
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: trial-etcd-prepare}
subjects:
  - {kind: ServiceAccount, name: "trial-etcd", namespace: "ops"}
---
# Source: quorate/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: "trial-etcd"
  namespace: "ops"
  labels:
    app.kubernetes.io/instance: trial
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: trial-etcd
    app.kubernetes.io/version: 0.4.0
    exposed: "true"
    helm.sh/chart: quorate-0.4.0
    team: platform
  annotations:
    internal: "true"
    owner: '{{ text }}'
spec:
  type: LoadBalancer
  selector:
    app.kubernetes.io/name: "trial-etcd"
    app.kubernetes.io/instance: "trial"
  ports:
    - {name: client, port: 2379, targetPort: client, protocol: TCP}
---
# Source: quorate/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: "trial-etcd-headless"
  namespace: "ops"
  labels:
    app.kubernetes.io/instance: trial
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: trial-etcd
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: quorate-0.4.0
    team: platform
  annotations:
    owner: '{{ text }}'
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: "trial-etcd"
    app.kubernetes.io/instance: "trial"
  ports:
    - {name: client, port: 2379, targetPort: client, protocol: TCP}
    - {name: peer, port: 2380, targetPort: peer, protocol: TCP}
    - {name: metrics, port: 2381, targetPort: metrics, protocol: TCP}
---
# Source: quorate/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: "trial-etcd"
  namespace: "ops"
  labels:
    app.kubernetes.io/instance: trial
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: trial-etcd
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: quorate-0.4.0
    team: platform
  annotations:
    owner: '{{ text }}'
spec:
  replicas: 5
  serviceName: trial-etcd-headless
  podManagementPolicy: Parallel
  minReadySeconds: 5
  selector:
    matchLabels:
      app.kubernetes.io/name: "trial-etcd"
      app.kubernetes.io/instance: "trial"
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: trial
        app.kubernetes.io/name: trial-etcd
        team: platform
      annotations:
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: tmp
        kubectl.kubernetes.io/default-container: quorate
        owner: '{{ text }}'
        quorate.io/bootstrap-config: '{"allowNewCluster":false,"cluster":"ops/trial-etcd with
          replicaCount=5,tls.peer.enabled=true,auth.enabled=true","members":{"trial-etcd-0":"https://trial-etcd-0.trial-etcd-headless.ops.svc:2380","trial-etcd-1":"https://trial-etcd-1.trial-etcd-headless.ops.svc:2380","trial-etcd-2":"https://trial-etcd-2.trial-etcd-headless.ops.svc:2380","trial-etcd-3":"https://trial-etcd-3.trial-etcd-headless.ops.svc:2380","trial-etcd-4":"https://trial-etcd-4.trial-etcd-headless.ops.svc:2380"},"newClusterPermit":"/var/lib/quorate/new-cluster","recover":{"id":"first/2","member":"trial-etcd-2"},"requireAllMembers":true}'
    spec:
      serviceAccountName: "trial-etcd"
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      imagePullSecrets:
        - name: "shared"
        - name: "both"
        - name: "own"
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app: noisy
            topologyKey: kubernetes.io/hostname
          - labelSelector:
              matchLabels:
                app.kubernetes.io/instance: trial
                app.kubernetes.io/name: trial-etcd
            topologyKey: kubernetes.io/hostname
      nodeSelector:
        pool: storage
      priorityClassName: critical
      tolerations:
      - key: storage
        operator: Exists
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/instance: trial
            app.kubernetes.io/name: trial-etcd
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      initContainers:
        - name: prepare
          image: "mirror.example.com/quorate/quorate:0.4.0"
          imagePullPolicy: IfNotPresent
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 100m
              memory: 256Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          terminationMessagePolicy: FallbackToLogsOnError
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.name}}
          command: [/usr/bin/quorate-operator, prepare-member]
          args:
            - --statefulset=trial-etcd
            - --pod=$(POD_NAME)
            - --data-dir=/var/lib/quorate/data
          volumeMounts:
            - {name: data, mountPath: /var/lib/quorate}
            - {name: prepare-token, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
      containers:
        - name: quorate
          command: [/usr/bin/quorate]
          image: "mirror.example.com/quorate/quorate:0.4.0"
          imagePullPolicy: IfNotPresent
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 100m
              memory: 256Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          terminationMessagePolicy: FallbackToLogsOnError
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.name}}
            - name: ETCD_LOG_LEVEL
              value: warn
          envFrom:
            - secretRef: {name: "bucket-keys"}
          volumeMounts:
            - {name: data, mountPath: /var/lib/quorate}
            - {name: tmp, mountPath: /tmp}
            - {name: bootstrap, mountPath: /etc/quorate/bootstrap, readOnly: true}
            - {name: client-tls, mountPath: /etc/quorate/tls/client, readOnly: true}
            - {name: peer-tls, mountPath: /etc/quorate/tls/peer, readOnly: true}
            - {name: auth, mountPath: /etc/quorate/auth, readOnly: true}
            - {name: backup-keys, mountPath: /etc/quorate/backup-keys, readOnly: true}
            - mountPath: /backups
              name: backups
          args:
            - --name=$(POD_NAME)
            - --data-dir=/var/lib/quorate/data
            - --initial-advertise-peer-urls=https://$(POD_NAME).trial-etcd-headless.ops.svc:2380
            - --bootstrap-config=/etc/quorate/bootstrap/config.json
            - --listen-peer-urls=https://0.0.0.0:2380
            - --listen-client-urls=https://0.0.0.0:2379
            - --advertise-client-urls=https://$(POD_NAME).trial-etcd-headless.ops.svc:2379
            - --listen-metrics-urls=http://0.0.0.0:2381
            - --cert-file=/etc/quorate/tls/client/tls.crt
            - --key-file=/etc/quorate/tls/client/tls.key
            - --peer-cert-file=/etc/quorate/tls/peer/tls.crt
            - --peer-key-file=/etc/quorate/tls/peer/tls.key
            - --peer-trusted-ca-file=/etc/quorate/tls/peer/ca.crt
            - --peer-client-cert-auth=true
            - --peer-cert-allowed-hostname=trial-etcd-0.trial-etcd-headless.ops.svc
            - --root-password-file=/etc/quorate/auth/password
            - "--backup-url=/backups/kv"
            - --backup-retention=48h
            - --backup-full-interval=24h
            - --backup-keys=/etc/quorate/backup-keys
            - "--auto-compaction-retention=1h"
          ports:
            - {name: client, containerPort: 2379, protocol: TCP}
            - {name: peer, containerPort: 2380, protocol: TCP}
            - {name: metrics, containerPort: 2381, protocol: TCP}
          livenessProbe:
            failureThreshold: 8
            httpGet:
              path: /livez
              port: metrics
            periodSeconds: 15
            timeoutSeconds: 5
          readinessProbe:
            failureThreshold: 2
            httpGet:
              path: /readyz
              port: metrics
            periodSeconds: 5
            timeoutSeconds: 5
          startupProbe:
            failureThreshold: 1800
            httpGet:
              path: /livez
              port: metrics
            periodSeconds: 2
            timeoutSeconds: 5
      volumes:
        - {name: tmp, emptyDir: {}}
        - name: bootstrap
          downwardAPI:
            items:
              - path: config.json
                fieldRef: {apiVersion: v1, fieldPath: "metadata.annotations['quorate.io/bootstrap-config']"}
        - name: prepare-token
          projected:
            sources:
              - serviceAccountToken: {path: token, expirationSeconds: 3600}
              - configMap: {name: kube-root-ca.crt}
              - downwardAPI:
                  items: [{path: namespace, fieldRef: {apiVersion: v1, fieldPath: metadata.namespace}}]
        - name: client-tls
          secret: {secretName: "trial-server"}
        - name: peer-tls
          secret: {secretName: "peer"}
        - name: auth
          secret:
            secretName: "root"
            optional: true
            items: [{key: "etcd-root-password", path: password}]
        - name: backup-keys
          secret: {secretName: "backup-key"}
        - name: backups
          persistentVolumeClaim:
            claimName: backups
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        labels:
          tier: gold
        annotations:
          backup: "no"
          quorate.io/fixed-values: replicaCount=5,tls.peer.enabled=true,auth.enabled=true
          quorate.io/recovery: first/2
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: "fast"
        resources:
          requests: {storage: "20Gi"}
---
# Source: quorate/templates/servicemonitor.yaml
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: "trial-etcd"
  namespace: "ops"
  labels:
    app.kubernetes.io/instance: trial
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: trial-etcd
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: quorate-0.4.0
    release: prometheus
    team: platform
  annotations:
    owner: '{{ text }}'
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: "trial-etcd"
      app.kubernetes.io/instance: "trial"
  endpoints:
    - port: metrics
      interval: 30s
      relabelings:
        - {action: replace, targetLabel: job, replacement: "trial-etcd"}

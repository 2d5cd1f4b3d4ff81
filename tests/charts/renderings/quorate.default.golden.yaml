---
# Source: quorate/templates/poddisruptionbudget.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: "trial-quorate"
  namespace: "ops"
  labels:
    app.kubernetes.io/instance: trial
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: trial-quorate
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: quorate-0.4.0
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: "trial-quorate"
      app.kubernetes.io/instance: "trial"
---
# Source: quorate/templates/serviceaccount.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: "trial-quorate"
  namespace: "ops"
  labels:
    app.kubernetes.io/instance: trial
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: trial-quorate
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: quorate-0.4.0
automountServiceAccountToken: false
---
# Source: quorate/templates/fixed-values.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: "trial-quorate-size-peer-tls-and-auth-cannot-change"
  namespace: "ops"
  labels:
    app.kubernetes.io/instance: trial
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: trial-quorate
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: quorate-0.4.0
immutable: true
data:
  values: "replicaCount=3,tls.peer.enabled=true,auth.enabled=true"
---
# Source: quorate/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: "trial-quorate-prepare"
  namespace: "ops"
  labels:
    app.kubernetes.io/instance: trial
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: trial-quorate
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: quorate-0.4.0
rules:
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [trial-quorate-formed]
    verbs: [get, create, patch]
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    resourceNames:
      - data-trial-quorate-0
      - data-trial-quorate-1
      - data-trial-quorate-2
    verbs: [get, patch]
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [trial-quorate-peer-tls]
    verbs: [get, create, patch]
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [trial-quorate-root-password]
    verbs: [get, create, patch]
---
# Source: quorate/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: "trial-quorate-prepare"
  namespace: "ops"
  labels:
    app.kubernetes.io/instance: trial
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: trial-quorate
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: quorate-0.4.0
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: trial-quorate-prepare}
subjects:
  - {kind: ServiceAccount, name: "trial-quorate", namespace: "ops"}
---
# Source: quorate/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: "trial-quorate"
  namespace: "ops"
  labels:
    app.kubernetes.io/instance: trial
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: trial-quorate
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: quorate-0.4.0
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: "trial-quorate"
    app.kubernetes.io/instance: "trial"
  ports:
    - {name: client, port: 2379, targetPort: client, protocol: TCP}
---
# Source: quorate/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: "trial-quorate-headless"
  namespace: "ops"
  labels:
    app.kubernetes.io/instance: trial
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: trial-quorate
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: quorate-0.4.0
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: "trial-quorate"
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
  name: "trial-quorate"
  namespace: "ops"
  labels:
    app.kubernetes.io/instance: trial
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: trial-quorate
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: quorate-0.4.0
spec:
  replicas: 3
  serviceName: trial-quorate-headless
  podManagementPolicy: Parallel
  minReadySeconds: 5
  selector:
    matchLabels:
      app.kubernetes.io/name: "trial-quorate"
      app.kubernetes.io/instance: "trial"
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: trial
        app.kubernetes.io/name: trial-quorate
      annotations:
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: tmp
        kubectl.kubernetes.io/default-container: quorate
        quorate.io/bootstrap-config: '{"allowNewCluster":true,"cluster":"ops/trial-quorate
          with replicaCount=3,tls.peer.enabled=true,auth.enabled=true","members":{"trial-quorate-0":"https://trial-quorate-0.trial-quorate-headless.ops.svc:2380","trial-quorate-1":"https://trial-quorate-1.trial-quorate-headless.ops.svc:2380","trial-quorate-2":"https://trial-quorate-2.trial-quorate-headless.ops.svc:2380"},"newClusterPermit":"/var/lib/quorate/new-cluster","requireAllMembers":true}'
    spec:
      serviceAccountName: "trial-quorate"
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/instance: trial
                  app.kubernetes.io/name: trial-quorate
              topologyKey: kubernetes.io/hostname
            weight: 100
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/instance: trial
            app.kubernetes.io/name: trial-quorate
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      initContainers:
        - name: prepare
          image: "quorate/quorate:0.4.0"
          imagePullPolicy: IfNotPresent
          resources:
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
            - --statefulset=trial-quorate
            - --pod=$(POD_NAME)
            - --data-dir=/var/lib/quorate/data
            - --new-cluster-permit=/var/lib/quorate/new-cluster
            - --password-dir=/etc/quorate/auth
            - --peer-tls-dir=/etc/quorate/tls/peer
          volumeMounts:
            - {name: data, mountPath: /var/lib/quorate}
            - {name: prepare-token, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
            - {name: auth, mountPath: /etc/quorate/auth}
            - {name: peer-tls, mountPath: /etc/quorate/tls/peer}
      containers:
        - name: quorate
          command: [/usr/bin/quorate]
          image: "quorate/quorate:0.4.0"
          imagePullPolicy: IfNotPresent
          resources:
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
            - {name: ETCDCTL_ENDPOINTS, value: "unix:///tmp/quorate.sock"}
          volumeMounts:
            - {name: data, mountPath: /var/lib/quorate}
            - {name: tmp, mountPath: /tmp}
            - {name: bootstrap, mountPath: /etc/quorate/bootstrap, readOnly: true}
            - {name: peer-tls, mountPath: /etc/quorate/tls/peer, readOnly: true}
            - {name: auth, mountPath: /etc/quorate/auth, readOnly: true}
          args:
            - --name=$(POD_NAME)
            - --data-dir=/var/lib/quorate/data
            - --initial-advertise-peer-urls=https://$(POD_NAME).trial-quorate-headless.ops.svc:2380
            - --bootstrap-config=/etc/quorate/bootstrap/config.json
            - --listen-peer-urls=https://0.0.0.0:2380
            - --listen-client-urls=http://0.0.0.0:2379,unix:///tmp/quorate.sock
            - --advertise-client-urls=http://$(POD_NAME).trial-quorate-headless.ops.svc:2379
            - --listen-metrics-urls=http://0.0.0.0:2381
            - --peer-cert-file=/etc/quorate/tls/peer/tls.crt
            - --peer-key-file=/etc/quorate/tls/peer/tls.key
            - --peer-trusted-ca-file=/etc/quorate/tls/peer/ca.crt
            - --peer-client-cert-auth=true
            - --peer-cert-allowed-hostname=trial-quorate-0.trial-quorate-headless.ops.svc
            - --root-password-file=/etc/quorate/auth/password
            - --unix-clients-as-root=true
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
        - {name: peer-tls, emptyDir: {medium: Memory}}
        - {name: auth, emptyDir: {medium: Memory}}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        annotations:
          quorate.io/fixed-values: replicaCount=3,tls.peer.enabled=true,auth.enabled=true
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: "8Gi"}

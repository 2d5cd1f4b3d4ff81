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
  values: "replicaCount=1,tls.peer.enabled=false,auth.enabled=false"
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
    verbs: [get, patch]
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
  replicas: 1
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
        trial/revision: "1"
      annotations:
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: tmp
        kubectl.kubernetes.io/default-container: quorate
        quorate.io/bootstrap-config: '{"allowNewCluster":true,"cluster":"ops/trial-quorate
          with replicaCount=1,tls.peer.enabled=false,auth.enabled=false","members":{"trial-quorate-0":"http://trial-quorate-0.trial-quorate-headless.ops.svc:2380"},"newClusterPermit":"/var/lib/quorate/new-cluster","requireAllMembers":true}'
        quoted: |-
          'trial': #
          "trial"
    spec:
      serviceAccountName: "trial-quorate"
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      imagePullSecrets:
        - name: "trial-pull"
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 1000660000
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app: trial
            topologyKey: kubernetes.io/hostname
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
          volumeMounts:
            - {name: data, mountPath: /var/lib/quorate}
            - {name: prepare-token, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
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
            - name: MEMBERS
              value: http://trial-quorate-0.trial-quorate-headless.ops.svc:2379
          volumeMounts:
            - {name: data, mountPath: /var/lib/quorate}
            - {name: tmp, mountPath: /tmp}
            - {name: bootstrap, mountPath: /etc/quorate/bootstrap, readOnly: true}
          args:
            - --name=$(POD_NAME)
            - --data-dir=/var/lib/quorate/data
            - --initial-advertise-peer-urls=http://$(POD_NAME).trial-quorate-headless.ops.svc:2380
            - --bootstrap-config=/etc/quorate/bootstrap/config.json
            - --listen-peer-urls=http://0.0.0.0:2380
            - --listen-client-urls=http://0.0.0.0:2379
            - --advertise-client-urls=http://$(POD_NAME).trial-quorate-headless.ops.svc:2379
            - --listen-metrics-urls=http://0.0.0.0:2381
            - "--backup-url=s3://backups/ops/trial"
            - --backup-retention=168h
            - --backup-full-interval=24h
            - "--log-level=info"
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
        - configMap:
            defaultMode: 420
            name: trial-more
          name: more
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        labels:
          release: trial
        annotations:
          quorate.io/fixed-values: replicaCount=1,tls.peer.enabled=false,auth.enabled=false
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: "ops"
        resources:
          requests: {storage: "8Gi"}

---
# Source: quorate-operator/templates/deployment.yaml
apiVersion: apps/v1
kind: Deployment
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
spec:
  replicas: 1
  # Nothing else keeps the former pod and the next from working at the same time.
  strategy: {type: Recreate}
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
      serviceAccountName: given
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
            - --leader-election=false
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
              value: quorate
            - name: QUORATE_IMAGE
              value: "mirror.example.com/store/quorate:0.4.0"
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

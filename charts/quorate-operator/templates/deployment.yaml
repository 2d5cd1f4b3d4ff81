apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "operator.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "operator.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  {{- if .Values.leaderElection }}
  # Said in full, so that a server-side apply that changes to the other takes it away.
  strategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}
  {{- else }}
  # Nothing else keeps the former pod and the next from working at the same time.
  strategy: {type: Recreate}
  {{- end }}
  selector:
    matchLabels:
      {{- include "operator.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- /* The clusters' NetworkPolicies admit the operator by its role. */}}
        {{- merge (dict "quorate.io/role" "operator") (fromYaml (include "operator.selector" .)) (default (dict) .Values.podLabels) (fromYaml (include "operator.labels" .)) | toYaml | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "operator.serviceAccount" . }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      securityContext:
        {{- $context := .Values.podSecurityContext }}
        {{- /* OpenShift assigns the IDs and rejects the default ones. */}}
        {{- if and (.Capabilities.APIVersions.Has "security.openshift.io/v1") (eq (toString $context.runAsUser) "65532") }}
        {{- $context = omit $context "runAsUser" "runAsGroup" }}
        {{- end }}
        {{- toYaml $context | nindent 8 }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      terminationGracePeriodSeconds: 30
      containers:
        - name: operator
          image: {{ include "operator.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [/usr/bin/quorate-operator]
          args:
            - run
            - --leader-election={{ .Values.leaderElection }}
            - --metrics-address=:{{ .Values.metrics.port }}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: POD_IPS
              valueFrom: {fieldRef: {fieldPath: status.podIPs}}
            - name: QUORATE_WATCH_NAMESPACE
              value: {{ join "," .Values.watchNamespaces | quote }}
            {{- with .Values.volumeNodeLabels }}
            - name: QUORATE_VOLUME_NODE_LABELS
              value: {{ join "," . | quote }}
            {{- end }}
            - name: QUORATE_MAX_ROLLOUTS
              value: {{ ternary .Values.maxRollouts 3 (hasKey .Values "maxRollouts") | quote }}
            - name: QUORATE_LEASE
              value: {{ include "operator.fullname" . }}
            - name: QUORATE_IMAGE
              value: {{ include "operator.clusterImage" . | quote }}
            - name: RUST_LOG
              value: {{ .Values.logLevel | quote }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - name: metrics
              containerPort: {{ .Values.metrics.port }}
          livenessProbe:
            httpGet: {path: /healthz, port: metrics}
            periodSeconds: 20
            failureThreshold: 3
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 5
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            {{- toYaml .Values.securityContext | nindent 12 }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- toYaml . | nindent 8 }}
      {{- end }}

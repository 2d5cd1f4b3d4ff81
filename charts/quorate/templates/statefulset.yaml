{{- with set (omit . "Values") "Values" (include "quorate.values" . | mustFromJson) }}
{{- include "quorate.checkValues" . }}
{{- include "quorate.checkClaims" . }}
{{- include "quorate.checkInstallation" . }}
{{- $isRestoring := .Values.recovery.restore.enabled -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "quorate.metadata" (dict "root" .) | nindent 2 }}
spec:
  replicas: {{ ternary 1 (int .Values.replicaCount) $isRestoring }}
  serviceName: {{ include "quorate.fullname" . }}-headless
  {{- /* No member is ready without a quorum, so the pods must start together. */}}
  podManagementPolicy: Parallel
  minReadySeconds: {{ int .Values.minReadySeconds }}
  selector:
    matchLabels:
      {{- include "quorate.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- /* Azure's webhook gives an identity only to pods with this label. */}}
        {{- $identity := hasKey (default dict .Values.serviceAccount.annotations) "azure.workload.identity/client-id" | ternary (dict "azure.workload.identity/use" "true") dict }}
        {{- merge (include "quorate.selector" . | fromYaml) (default dict .Values.podLabels) (default dict .Values.commonLabels) $identity | toYaml | nindent 8 }}
      annotations:
        {{- $own := dict "quorate.io/bootstrap-config" (include "quorate.bootstrapConfig" .) }}
        {{- $defaults := dict
          "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes" "tmp"
          "kubectl.kubernetes.io/default-container" "quorate" }}
        {{- merge $own (default dict .Values.podAnnotations) (default dict .Values.commonAnnotations) $defaults | toYaml | nindent 8 }}
    spec:
      serviceAccountName: {{ include "quorate.serviceAccount" . | quote }}
      automountServiceAccountToken: false
      {{- /* A Service named etcd would set ETCD_* variables, which the server reads. */}}
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ int .Values.terminationGracePeriodSeconds }}
      {{- with concat (default list (.Values.global).imagePullSecrets) (default list .Values.image.pullSecrets) }}
      imagePullSecrets:
        {{- $names := list }}
        {{- range . }}{{ $names = append $names (kindIs "map" . | ternary . (dict "name" .)).name }}{{ end }}
        {{- range uniq $names }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
      {{- with .Values.podSecurityContext }}
      securityContext:
        {{- /* OpenShift assigns the IDs and rejects the default ones. */}}
        {{- $isAssigned := and ($.Capabilities.APIVersions.Has "security.openshift.io/v1") (eq (int .runAsUser) 65532) }}
        {{- ternary (omit . "runAsUser" "runAsGroup" "fsGroup") . $isAssigned | toYaml | nindent 8 }}
      {{- end }}
      {{- with include "quorate.placement" . | trim }}
      {{- . | nindent 6 }}
      {{- end }}
      initContainers:
        {{- with .Values.initContainers }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        - name: prepare
          {{- include "quorate.prepareContainer" . | nindent 10 }}
        {{- if $isRestoring }}
        - name: restore
          {{- include "quorate.container" . | nindent 10 }}
          args:
            {{- include "quorate.restoreArgs" . | nindent 12 }}
        {{- end }}
      containers:
        - name: quorate
          {{- include "quorate.container" . | nindent 10 }}
          args:
            {{- include "quorate.serverArgs" . | nindent 12 }}
          ports:
            - {name: client, containerPort: 2379, protocol: TCP}
            - {name: peer, containerPort: 2380, protocol: TCP}
            - {name: metrics, containerPort: 2381, protocol: TCP}
          {{- pick .Values "startupProbe" "livenessProbe" "readinessProbe" | toYaml | nindent 10 }}
      volumes:
        {{- include "quorate.volumes" . | nindent 8 }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        {{- with .Values.persistence.labels }}
        labels:
          {{- toYaml . | nindent 10 }}
        {{- end }}
        {{- /* A claim template is immutable, so the API server rejects a change of these values. */}}
        annotations:
          {{- $own := dict "quorate.io/fixed-values" (include "quorate.fixedValues" .) }}
          {{- with include "quorate.recovery" . }}{{ $_ := set $own "quorate.io/recovery" . }}{{ end }}
          {{- merge $own (default dict .Values.persistence.annotations) | toYaml | nindent 10 }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with include "quorate.storageClass" . }}
        storageClassName: {{ ternary "" . (eq . "-") | quote }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.persistence.size | quote }}}
{{- end }}

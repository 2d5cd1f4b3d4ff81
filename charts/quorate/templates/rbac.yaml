{{- with set (omit . "Values") "Values" (include "quorate.values" . | mustFromJson) }}
{{- /* Only the init container has a token. It creates objects by server-side apply, so names limit `create` too. */ -}}
{{- if dig "rbac" "create" true .Values -}}
{{- $name := include "quorate.fullname" . -}}
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "quorate.metadata" (dict "root" . "name" (printf "%s-prepare" $name)) | nindent 2 }}
rules:
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [{{ $name }}-formed]
    verbs: [get, create, patch]
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    resourceNames:
      {{- range until (int .Values.replicaCount) }}
      - data-{{ $name }}-{{ . }}
      {{- end }}
    verbs: [get, patch]
  {{- range $secret, $isGenerated := dict "root-password" .Values.auth.isGenerated "peer-tls" .Values.tls.peer.isGenerated }}
  {{- if $isGenerated }}
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [{{ $name }}-{{ $secret }}]
    verbs: [get, create, patch]
  {{- end }}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "quorate.metadata" (dict "root" . "name" (printf "%s-prepare" $name)) | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-prepare}
subjects:
  - {kind: ServiceAccount, name: {{ include "quorate.serviceAccount" . | quote }}, namespace: {{ .Release.Namespace | quote }}}
{{- end }}
{{- end }}

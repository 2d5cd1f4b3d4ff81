{{- with set (omit . "Values") "Values" (include "quorate.values" . | mustFromJson) }}
{{- if .Values.serviceAccount.create -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "quorate.metadata" (dict "root" . "name" (include "quorate.serviceAccount" .) "annotations" .Values.serviceAccount.annotations) | nindent 2 }}
automountServiceAccountToken: false
{{- end }}
{{- end }}

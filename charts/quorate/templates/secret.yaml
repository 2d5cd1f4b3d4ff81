{{- with set (omit . "Values") "Values" (include "quorate.values" . | mustFromJson) }}
{{- if .Values.auth.rootPassword -}}
apiVersion: v1
kind: Secret
metadata:
  {{- include "quorate.metadata" (dict "root" . "name" (include "quorate.authSecret" .)) | nindent 2 }}
data:
  password: {{ b64enc .Values.auth.rootPassword | quote }}
{{- end }}
{{- end }}

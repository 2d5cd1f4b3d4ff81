{{- with set (omit . "Values") "Values" (include "quorate.values" . | mustFromJson) }}
{{- /*
No pod reads this ConfigMap. If `kubectl apply` or Argo CD changes a fixed value, its name explains
the rejection; the API server's error for the StatefulSet names no value.
*/ -}}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "quorate.metadata" (dict "root" . "name" (printf "%s-size-peer-tls-and-auth-cannot-change" (include "quorate.fullname" .))) | nindent 2 }}
immutable: true
data:
  values: {{ include "quorate.fixedValues" . | quote }}
{{- end }}

{{- with set (omit . "Values") "Values" (include "quorate.values" . | mustFromJson) }}
{{- /* The Secret outlives the value and the release, like the data that has this password. */ -}}
{{- if .Values.auth.rootPassword -}}
{{- $keep := dict "helm.sh/resource-policy" "keep" "argocd.argoproj.io/sync-options" "Prune=false,Delete=false" -}}
apiVersion: v1
kind: Secret
metadata:
  {{- include "quorate.metadata" (dict "root" . "name" (include "quorate.authSecret" .) "annotations" $keep) | nindent 2 }}
data:
  password: {{ b64enc .Values.auth.rootPassword | quote }}
{{- end }}
{{- end }}

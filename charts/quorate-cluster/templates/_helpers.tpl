{{- define "cluster.name" -}}
{{ default .Release.Name .Values.nameOverride }}
{{- end -}}

{{/* The metadata of every object, after its name. */}}
{{- define "cluster.metadata" -}}
{{- $labels := dict "app.kubernetes.io/name" "quorate" "app.kubernetes.io/instance" (include "cluster.name" .) "app.kubernetes.io/managed-by" .Release.Service "helm.sh/chart" (printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_") -}}
{{- $kept := ternary (dict "helm.sh/resource-policy" "keep") (dict) .Values.keep -}}
namespace: {{ .Release.Namespace }}
labels:
  {{- merge (dict) (default (dict) .Values.labels) $labels | toYaml | nindent 2 }}
{{- with merge $kept (default (dict) .Values.annotations) }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

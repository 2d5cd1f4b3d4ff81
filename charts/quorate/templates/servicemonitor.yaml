{{- with set (omit . "Values") "Values" (include "quorate.values" . | mustFromJson) }}
{{- if .Values.serviceMonitor.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "quorate.metadata" (dict "root" . "labels" .Values.serviceMonitor.labels) | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "quorate.selector" . | nindent 6 }}
  endpoints:
    {{- /* Only the headless Service has this port. It includes the members that are not ready. */}}
    - port: metrics
      interval: {{ .Values.serviceMonitor.interval }}
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ include "quorate.fullname" . | quote }}}
{{- end }}
{{- end }}

{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "operator.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "operator.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "operator.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        {{- .Values.networkPolicy.metricsPeers | default (list (dict "podSelector" (dict))) | toYaml | nindent 8 }}
      ports:
        - port: metrics
{{- end }}

{{- with set (omit . "Values") "Values" (include "quorate.values" . | mustFromJson) }}
{{- /*
A drain must be able to move a single member, so it gets no budget. The limit does not depend on
replicaCount, so a rejected change of the size cannot raise it.
*/ -}}
{{- if and .Values.podDisruptionBudget.enabled (gt (int .Values.replicaCount) 1) -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "quorate.metadata" (dict "root" .) | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "quorate.selector" . | nindent 6 }}
{{- end }}
{{- end }}

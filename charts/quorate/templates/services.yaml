{{- with set (omit . "Values") "Values" (include "quorate.values" . | mustFromJson) }}
apiVersion: v1
kind: Service
metadata:
  {{- include "quorate.metadata" (dict "root" . "labels" .Values.service.labels "annotations" .Values.service.annotations) | nindent 2 }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "quorate.selector" . | nindent 4 }}
  ports:
    - {name: client, port: 2379, targetPort: client, protocol: TCP}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "quorate.metadata" (dict "root" . "name" (printf "%s-headless" (include "quorate.fullname" .))) | nindent 2 }}
spec:
  clusterIP: None
  {{- /* The members must find each other before they can be ready. */}}
  publishNotReadyAddresses: true
  selector:
    {{- include "quorate.selector" . | nindent 4 }}
  ports:
    - {name: client, port: 2379, targetPort: client, protocol: TCP}
    - {name: peer, port: 2380, targetPort: peer, protocol: TCP}
    - {name: metrics, port: 2381, targetPort: metrics, protocol: TCP}
{{- end }}

{{- $name := default .Release.Name .Values.nameOverride }}
{{- if gt (len $name) 40 }}{{ fail (printf "the cluster name %s is longer than 40 characters: set nameOverride" $name) }}{{ end }}
{{- if not (regexMatch "^[a-z]([-a-z0-9]*[a-z0-9])?$" $name) }}{{ fail (printf "the cluster name %s must contain only lowercase letters, digits and hyphens, start with a letter and not end with a hyphen: set nameOverride" $name) }}{{ end }}
{{- $labels := dict "app.kubernetes.io/name" "quorate" "app.kubernetes.io/instance" $name "app.kubernetes.io/managed-by" .Release.Service "helm.sh/chart" (printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_") }}
{{- $kept := ternary (dict "helm.sh/resource-policy" "keep") (dict) .Values.keep }}
apiVersion: quorate.io/v1alpha1
kind: QuorateCluster
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- merge (dict) (default (dict) .Values.labels) $labels | toYaml | nindent 4 }}
  {{- with merge $kept (default (dict) .Values.annotations) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- /* If Helm owned `hibernated: false`, an upgrade would conflict with the plugin's hibernation. */}}
  {{- omit .Values "nameOverride" "labels" "annotations" "keep" "global" (ternary "" "hibernated" (eq true (default false .Values.hibernated))) | toYaml | nindent 2 }}

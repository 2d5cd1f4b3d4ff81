{{- $name := include "cluster.name" . }}
{{- if gt (len $name) 40 }}{{ fail (printf "the cluster name %s is longer than 40 characters: set nameOverride" $name) }}{{ end }}
{{- if not (regexMatch "^[a-z]([-a-z0-9]*[a-z0-9])?$" $name) }}{{ fail (printf "the cluster name %s must contain only lowercase letters, digits and hyphens, start with a letter and not end with a hyphen: set nameOverride" $name) }}{{ end }}
{{- /* If Helm owned `hibernated: false`, an upgrade would conflict with the plugin's hibernation. */}}
{{- $spec := omit .Values "nameOverride" "labels" "annotations" "keep" "backup" "global" (ternary "" "hibernated" (eq true (default false .Values.hibernated))) }}
{{- if and .Values.backup (not .Values.bootstrap) }}
{{- $_ := set $spec "bootstrap" (dict "auto" (dict "storeRef" (dict "name" $name))) }}
{{- end }}
apiVersion: quorate.io/v1alpha1
kind: QuorateCluster
metadata:
  name: {{ $name }}
  {{- include "cluster.metadata" . | nindent 2 }}
spec:
  {{- toYaml $spec | nindent 2 }}

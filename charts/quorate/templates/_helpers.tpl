{{/* In a subchart, .Chart.Name is the alias, which can contain capitals and underscores. */}}
{{- define "quorate.name" -}}
{{- default .Chart.Name .Values.nameOverride | lower | replace "_" "-" | trunc 63 | trimSuffix "-" -}}
{{- end -}}

{{/*
Returns the name of the StatefulSet and of the client Service. A StatefulSet whose name exceeds 52
characters cannot create pods. A shortened name ends in a hash, so that two names stay different.
*/}}
{{- define "quorate.fullname" -}}
{{- $name := include "quorate.name" . -}}
{{- $full := ternary .Release.Name (printf "%s-%s" .Release.Name $name) (contains $name .Release.Name) -}}
{{- $full = default $full .Values.fullnameOverride -}}
{{- if not (regexMatch "^[a-z]([-a-z0-9]*[a-z0-9])?$" $full) -}}
{{- fail (printf "%q cannot name a Service, which must start with a letter and contain no dot: set fullnameOverride" $full) -}}
{{- end -}}
{{- if gt (len $full) 52 -}}
{{- $full = printf "%s-%s" (trunc 43 $full | trimSuffix "-") (sha256sum $full | trunc 8) -}}
{{- end -}}
{{- $full -}}
{{- end -}}

{{/* Returns the DNS domain of the members' pods. */}}
{{- define "quorate.domain" -}}
{{ include "quorate.fullname" . }}-headless.{{ .Release.Namespace }}.svc
{{- end -}}

{{- define "quorate.clientScheme" -}}
{{ ternary "https" "http" .Values.tls.client.enabled }}
{{- end -}}

{{- define "quorate.peerScheme" -}}
{{ ternary "https" "http" .Values.tls.peer.enabled }}
{{- end -}}

{{/* Returns the members' client URLs, separated by commas. Parent charts may use this template. */}}
{{- define "quorate.endpoints" -}}
{{- range $i := until (int .Values.replicaCount) -}}
{{ if $i }},{{ end }}{{ include "quorate.clientScheme" $ }}://{{ include "quorate.fullname" $ }}-{{ $i }}.{{ include "quorate.domain" $ }}:2379
{{- end -}}
{{- end -}}

{{/*
Returns the labels that select the members. With the chart's name, they would also select the pods
of a QuorateCluster that has the release's name.
*/}}
{{- define "quorate.selector" -}}
app.kubernetes.io/name: {{ include "quorate.fullname" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/*
Returns an object's metadata. Takes a dict with `root`, and optionally `name`, `labels` and
`annotations`. The chart's labels take precedence over the user's.
*/}}
{{- define "quorate.metadata" -}}
{{- $root := .root -}}
{{- $labels := include "quorate.selector" $root | fromYaml -}}
{{- $_ := set $labels "app.kubernetes.io/version" $root.Chart.AppVersion -}}
{{- $_ := set $labels "app.kubernetes.io/managed-by" $root.Release.Service -}}
{{- $_ := set $labels "helm.sh/chart" (printf "quorate-%s" $root.Chart.Version | replace "+" "_") -}}
name: {{ default (include "quorate.fullname" $root) .name | quote }}
namespace: {{ $root.Release.Namespace | quote }}
labels:
  {{- merge $labels (default dict .labels) (default dict $root.Values.commonLabels) | toYaml | nindent 2 }}
{{- with merge dict (default dict .annotations) (default dict $root.Values.commonAnnotations) }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{- define "quorate.serviceAccount" -}}
{{ default (ternary (include "quorate.fullname" .) "default" .Values.serviceAccount.create) .Values.serviceAccount.name }}
{{- end -}}

{{- define "quorate.image" -}}
{{- $image := .Values.image -}}
{{- with default $image.registry (.Values.global).imageRegistry }}{{ trimSuffix "/" . }}/{{ end -}}
{{ $image.repository }}{{ if $image.digest }}@{{ $image.digest }}{{ else }}:{{ default .Chart.AppVersion $image.tag }}{{ end }}
{{- end -}}

{{/* Returns the storage class with Bitnami's precedence: `-` for none, or nothing for the default class. */}}
{{- define "quorate.storageClass" -}}
{{ coalesce .Values.global.storageClass .Values.persistence.storageClass .Values.global.defaultStorageClass | default "" }}
{{- end -}}

{{/*
Returns the name of the Secret with the root password. Parent charts may use this template.
A generated password has its own Secret, so auth.rootPassword never overwrites it.
*/}}
{{- define "quorate.authSecret" -}}
{{- $suffix := ternary "root-password" "auth" (empty .Values.auth.rootPassword) -}}
{{ default (printf "%s-%s" (include "quorate.fullname" .) $suffix) (tpl .Values.auth.existingSecret .) }}
{{- end -}}

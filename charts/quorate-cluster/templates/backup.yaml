{{- with .Values.backup }}
{{- $name := include "cluster.name" $ }}
{{- $kinds := keys (pick . "s3" "gcs" "azure" "volume") }}
{{- if ne (len $kinds) 1 }}{{ fail "set exactly one of backup.s3, backup.gcs, backup.azure and backup.volume" }}{{ end }}
{{- $store := pick . "s3" "gcs" "azure" "volume" "encryption" "pods" | deepCopy }}
{{- $schedule := omit . "s3" "gcs" "azure" "volume" "encryption" "pods" "credentials" "encryptionKey" | deepCopy }}
{{- $secrets := dict }}
{{- with .credentials }}
{{- $location := get $store (first $kinds) }}
{{- if or $store.volume $location.credentialsSecretRef }}{{ fail "backup.credentials needs a bucket without credentialsSecretRef" }}{{ end }}
{{- $_ := set $location "credentialsSecretRef" (dict "name" (print $name "-backup-credentials")) }}
{{- $_ := set $secrets (print $name "-backup-credentials") . }}
{{- end }}
{{- with .encryptionKey }}
{{- if $store.encryption }}{{ fail "set either backup.encryptionKey or backup.encryption" }}{{ end }}
{{- $secret := print $name "-backup-key" }}
{{- /* Earlier backups need the earlier keys, which the operator finds under any other name. */}}
{{- $keys := dict }}
{{- range $key := dig "data" (dict) (lookup "v1" "Secret" $.Release.Namespace $secret) }}
{{- $_ := set $keys (print "key-" (sha256sum $key | trunc 8)) (b64dec $key) }}
{{- end }}
{{- $_ := unset $keys (print "key-" (trim . | b64enc | sha256sum | trunc 8)) }}
{{- $_ := set $secrets $secret (set $keys "key" (trim .)) }}
{{- $_ := set $store "encryption" (dict "secretRef" (dict "name" $secret)) }}
{{- end }}
{{- if not (pick . "keepLast" "keepFor" "keepDaily" "keepWeekly" "keepMonthly") }}
{{- $_ := set $schedule "keepFor" "7d" }}
{{- end }}
{{- $defaults := dict "schedule" "@daily" "incremental" (dict "interval" "5s") "clusterRef" (dict "name" $name) "storeRef" (dict "name" $name) }}
{{- if not .verify }}
{{- $_ := set $schedule "verify" (dict "every" 1) }}
{{- end }}
{{- range $secret, $entries := $secrets }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $secret }}
  {{- include "cluster.metadata" $ | nindent 2 }}
data:
  {{- range $key, $value := $entries }}
  {{ quote $key }}: {{ b64enc $value | quote }}
  {{- end }}
{{- end }}
---
apiVersion: quorate.io/v1alpha1
kind: QuorateBackupStore
metadata:
  name: {{ $name }}
  {{- include "cluster.metadata" $ | nindent 2 }}
spec:
  {{- toYaml $store | nindent 2 }}
---
apiVersion: quorate.io/v1alpha1
kind: QuorateBackupSchedule
metadata:
  name: {{ $name }}
  {{- include "cluster.metadata" $ | nindent 2 }}
spec:
  {{- merge $schedule $defaults | toYaml | nindent 2 }}
{{- end }}

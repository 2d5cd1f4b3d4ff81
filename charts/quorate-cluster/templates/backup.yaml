{{- with .Values.backup }}
{{- $name := include "cluster.name" $ }}
{{- $kinds := keys (pick . "s3" "gcs" "azure" "volume") }}
{{- if ne (len $kinds) 1 }}{{ fail "set exactly one of backup.s3, backup.gcs, backup.azure and backup.volume" }}{{ end }}
{{- $store := pick . "s3" "gcs" "azure" "volume" "encryption" "pods" | deepCopy }}
{{- $schedule := omit . "s3" "gcs" "azure" "volume" "encryption" "pods" "credentials" "encryptionKey" | deepCopy }}
{{- with .credentials }}
{{- $location := get $store (first $kinds) }}
{{- if or $store.volume $location.credentialsSecretRef }}{{ fail "backup.credentials needs a bucket without credentialsSecretRef" }}{{ end }}
{{- $_ := set $location "credentialsSecretRef" (dict "name" (print $name "-backup-credentials")) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-backup-credentials
  {{- include "cluster.metadata" $ | nindent 2 }}
data:
  {{- range $key, $value := . }}
  {{ quote $key }}: {{ b64enc $value | quote }}
  {{- end }}
{{- end }}
{{- $keySecret := print $name "-backup-key" }}
{{- $stored := dig "data" "key" "" (lookup "v1" "Secret" $.Release.Namespace $keySecret) | b64dec }}
{{- if and $stored (not .encryption) (ne $stored (trim (default "" .encryptionKey))) }}
{{- fail (printf "backup.encryptionKey is missing or differs from the Secret %s, which the existing backups need: pass that key, or rotate it with backup.encryption" $keySecret) }}
{{- end }}
{{- with .encryptionKey }}
{{- if $store.encryption }}{{ fail "set either backup.encryptionKey or backup.encryption" }}{{ end }}
{{- $_ := set $store "encryption" (dict "secretRef" (dict "name" $keySecret)) }}
---
{{- /* The backups outlive the release, and must stay readable. */}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $keySecret }}
  {{- include "cluster.metadata" (dict "Values" (merge (dict "keep" true) $.Values) "Release" $.Release "Chart" $.Chart) | nindent 2 }}
immutable: true
data:
  key: {{ trim . | b64enc | quote }}
{{- end }}
{{- if not (pick . "keepLast" "keepFor" "keepDaily" "keepWeekly" "keepMonthly") }}
{{- $_ := set $schedule "keepFor" "7d" }}
{{- end }}
{{- $defaults := dict "schedule" "@daily" "incremental" (dict "interval" "5s") "clusterRef" (dict "name" $name) "storeRef" (dict "name" $name) }}
{{- if not .verify }}
{{- $_ := set $schedule "verify" (dict "every" 1) }}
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

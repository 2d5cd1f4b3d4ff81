{{/* Returns the fields that all of the chart's containers share. The result ends in the list `env`. */}}
{{- define "quorate.baseContainer" -}}
image: {{ include "quorate.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- with .Values.resources }}
resources:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.securityContext }}
securityContext:
  {{- toYaml . | nindent 2 }}
{{- end }}
terminationMessagePolicy: FallbackToLogsOnError
env:
  - name: POD_NAME
    valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.name}}
{{- end -}}

{{/* Returns the init container that provides the generated credentials and the permit to form the cluster. */}}
{{- define "quorate.prepareContainer" -}}
{{ include "quorate.baseContainer" . }}
command: [/usr/bin/quorate-operator, prepare-member]
args:
  - --statefulset={{ include "quorate.fullname" . }}
  - --pod=$(POD_NAME)
  - --data-dir=/var/lib/quorate/data
  {{- if and .Values.allowNewCluster (not .Values.recovery.id) }}
  - --new-cluster-permit={{ include "quorate.permit" . }}
  {{- end }}
  {{- if .Values.auth.isGenerated }}
  - --password-dir=/etc/quorate/auth
  {{- end }}
  {{- if .Values.tls.peer.isGenerated }}
  - --peer-tls-dir=/etc/quorate/tls/peer
  {{- end }}
volumeMounts:
  - {name: data, mountPath: /var/lib/quorate}
  - {name: prepare-token, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
  {{- if .Values.auth.isGenerated }}
  - {name: auth, mountPath: /etc/quorate/auth}
  {{- end }}
  {{- if .Values.tls.peer.isGenerated }}
  - {name: peer-tls, mountPath: /etc/quorate/tls/peer}
  {{- end }}
{{- end -}}

{{/* Returns the container fields that the server and the restore share. */}}
{{- define "quorate.container" -}}
command: [/usr/bin/quorate]
{{ include "quorate.baseContainer" . }}
  {{- if .Values.auth.isGenerated }}
  - {name: ETCDCTL_ENDPOINTS, value: {{ include "quorate.rootSocket" . | quote }}}
  {{- end }}
  {{- with .Values.extraEnv }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- with .Values.backup.credentialsSecret }}
envFrom:
  - secretRef: {name: {{ quote . }}}
{{- end }}
volumeMounts:
  - {name: data, mountPath: /var/lib/quorate}
  - {name: tmp, mountPath: /tmp}
  - {name: bootstrap, mountPath: /etc/quorate/bootstrap, readOnly: true}
  {{- range $port, $tls := .Values.tls }}
  {{- if $tls.enabled }}
  - {name: {{ $port }}-tls, mountPath: /etc/quorate/tls/{{ $port }}, readOnly: true}
  {{- end }}
  {{- end }}
  {{- if .Values.auth.enabled }}
  - {name: auth, mountPath: /etc/quorate/auth, readOnly: true}
  {{- end }}
  {{- if .Values.backup.encryptionSecret }}
  - {name: backup-keys, mountPath: /etc/quorate/backup-keys, readOnly: true}
  {{- end }}
  {{- with .Values.extraVolumeMounts }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end -}}

{{/*
Returns the socket through which `kubectl exec` acts as root. A generated password can be lost together
with its namespace, and that must not lock the user out of a restored backup.
*/}}
{{- define "quorate.rootSocket" -}}
unix:///tmp/quorate.sock
{{- end -}}

{{/*
Returns the flags that identify a member. Bitnami's etcd chart also uses the directory `data` of
the volume, so the server rejects such a volume instead of starting empty alongside its data.
*/}}
{{- define "quorate.memberArgs" -}}
- --name=$(POD_NAME)
- --data-dir=/var/lib/quorate/data
- --initial-advertise-peer-urls={{ include "quorate.peerScheme" . }}://$(POD_NAME).{{ include "quorate.domain" . }}:2380
{{- end -}}

{{- define "quorate.serverArgs" -}}
{{ include "quorate.memberArgs" . }}
- --bootstrap-config=/etc/quorate/bootstrap/config.json
- --listen-peer-urls={{ include "quorate.peerScheme" . }}://0.0.0.0:2380{{ if eq (toString .Values.tls.peer.migration) "Permissive" }},http://0.0.0.0:2380{{ end }}
- --listen-client-urls={{ include "quorate.clientScheme" . }}://0.0.0.0:2379{{ if .Values.auth.isGenerated }},{{ include "quorate.rootSocket" . }}{{ end }}
- --advertise-client-urls={{ include "quorate.clientScheme" . }}://$(POD_NAME).{{ include "quorate.domain" . }}:2379
- --listen-metrics-urls=http://0.0.0.0:2381
{{- if .Values.tls.client.enabled }}
- --cert-file=/etc/quorate/tls/client/tls.crt
- --key-file=/etc/quorate/tls/client/tls.key
{{- if .Values.tls.client.clientCertAuth }}
- --trusted-ca-file=/etc/quorate/tls/client/ca.crt
- --client-cert-auth=true
{{- end }}
{{- end }}
{{- if .Values.tls.peer.enabled }}
- --peer-cert-file=/etc/quorate/tls/peer/tls.crt
- --peer-key-file=/etc/quorate/tls/peer/tls.key
- --peer-trusted-ca-file=/etc/quorate/tls/peer/ca.crt
- --peer-client-cert-auth=true
{{- /* Clients can have certificates of the same CA, but not for a member's host name. */}}
- --peer-cert-allowed-hostname={{ include "quorate.fullname" . }}-0.{{ include "quorate.domain" . }}
{{- end }}
{{- if .Values.auth.enabled }}
- --root-password-file=/etc/quorate/auth/password
{{- end }}
{{- if .Values.auth.isGenerated }}
- --unix-clients-as-root=true
{{- end }}
{{- with .Values.backup }}
{{- if .url }}
- {{ printf "--backup-url=%s" .url | quote }}
- --backup-retention={{ .retention }}
- --backup-full-interval={{ .fullInterval }}
{{- if .encryptionSecret }}
- --backup-keys=/etc/quorate/backup-keys
{{- end }}
{{- end }}
{{- end }}
{{- range .Values.extraArgs }}
- {{ quote . }}
{{- end }}
{{- end -}}

{{- define "quorate.restoreArgs" -}}
- backups
- restore
- {{ default .Values.backup.url .Values.recovery.restore.url | quote }}
{{ include "quorate.memberArgs" . }}
{{- if .Values.backup.encryptionSecret }}
- --keys=/etc/quorate/backup-keys
{{- end }}
{{- range .Values.recovery.restore.args }}
- {{ quote . }}
{{- end }}
{{- end -}}

{{- define "quorate.volumes" -}}
- {name: tmp, emptyDir: {}}
{{- /* A ConfigMap would change even if the API server rejected the StatefulSet. */}}
- name: bootstrap
  downwardAPI:
    items:
      - path: config.json
        fieldRef: {apiVersion: v1, fieldPath: "metadata.annotations['quorate.io/bootstrap-config']"}
- name: prepare-token
  projected:
    sources:
      - serviceAccountToken: {path: token, expirationSeconds: 3600}
      - configMap: {name: kube-root-ca.crt}
      - downwardAPI:
          items: [{path: namespace, fieldRef: {apiVersion: v1, fieldPath: metadata.namespace}}]
{{- range $port, $tls := .Values.tls }}
{{- if $tls.isGenerated }}
- {name: {{ $port }}-tls, emptyDir: {medium: Memory}}
{{- else if $tls.enabled }}
- name: {{ $port }}-tls
  secret: {secretName: {{ quote $tls.existingSecret }}}
{{- end }}
{{- end }}
{{- if .Values.auth.isGenerated }}
- {name: auth, emptyDir: {medium: Memory}}
{{- else if .Values.auth.enabled }}
- name: auth
  secret:
    secretName: {{ include "quorate.authSecret" . | quote }}
    {{- /* Without the password, the member exits with an error that names it. */}}
    optional: true
    items: [{key: {{ ternary "password" .Values.auth.existingSecretKey (empty .Values.auth.existingSecret) | quote }}, path: password}]
{{- end }}
{{- with .Values.backup.encryptionSecret }}
- name: backup-keys
  secret: {secretName: {{ quote . }}}
{{- end }}
{{- with .Values.extraVolumes }}
{{ toYaml . }}
{{- end }}
{{- end -}}

{{/* Returns the pod's scheduling fields. The members' anti-affinity is added to the user's affinity. */}}
{{- define "quorate.placement" -}}
{{- $members := dict "matchLabels" (include "quorate.selector" . | fromYaml) -}}
{{- $affinity := deepCopy (default dict .Values.affinity) -}}
{{- if ne .Values.antiAffinity "None" -}}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $members -}}
{{- if eq .Values.antiAffinity "Preferred" }}{{ $term = dict "weight" 100 "podAffinityTerm" $term }}{{ end -}}
{{- $field := printf "%sDuringSchedulingIgnoredDuringExecution" (lower .Values.antiAffinity) -}}
{{- $rules := default dict $affinity.podAntiAffinity -}}
{{- $_ := set $affinity "podAntiAffinity" (set $rules $field (append (default list (get $rules $field)) $term)) -}}
{{- end -}}
{{- $spread := list -}}
{{- range .Values.topologySpreadConstraints -}}
{{- $spread = append $spread (set (deepCopy .) "labelSelector" (default $members .labelSelector)) -}}
{{- end -}}
{{- $fields := merge (dict "affinity" $affinity "topologySpreadConstraints" $spread) (pick .Values "nodeSelector" "tolerations" "priorityClassName") -}}
{{- range $field, $value := $fields }}
{{- if $value }}
{{ dict $field $value | toYaml }}
{{- end }}
{{- end }}
{{- end -}}

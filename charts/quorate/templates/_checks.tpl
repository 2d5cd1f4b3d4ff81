{{/* Describes the ports that need no credentials, if there are any. */}}
{{- define "quorate.openPorts" -}}
{{- $tls := .Values.tls -}}
{{- $open := list -}}
{{- if not (or .Values.auth.enabled (and $tls.client.enabled $tls.client.clientCertAuth)) -}}
{{- $open = append $open "the client port has neither auth.enabled nor tls.client.clientCertAuth" -}}
{{- end -}}
{{- if or (not $tls.peer.enabled) (eq (toString $tls.peer.migration) "Permissive") -}}
{{- $open = append $open "the peer port does not require TLS" -}}
{{- end -}}
{{- $settings := default list .Values.extraArgs -}}
{{- range .Values.extraEnv }}{{ $settings = append $settings (.name | replace "_" "-" | lower) }}{{ end -}}
{{- range $settings -}}
{{- with regexFind "^(--|etcd-|quorate-)(listen-client-http-urls|(peer-)?(client-cert-auth|trusted-ca-file))(=|$)" . -}}
{{- $open = append $open (printf "%s overrides the chart's protection of a port" (trimSuffix "=" .)) -}}
{{- end -}}
{{- end -}}
{{- join ", and " $open -}}
{{- end -}}

{{/* Rejects values that contradict each other. */}}
{{- define "quorate.checkValues" -}}
{{- $auth := .Values.auth -}}
{{- if and $auth.rootPassword $auth.existingSecret -}}
{{- fail "set either auth.rootPassword or auth.existingSecret" -}}
{{- end -}}
{{- if and (not $auth.enabled) (or $auth.rootPassword $auth.existingSecret) -}}
{{- fail "a root password is set, but the store would be open: set auth.enabled=true" -}}
{{- end -}}

{{- range $port, $tls := .Values.tls -}}
{{- if eq $tls.enabled (empty (or $tls.existingSecret $tls.isGenerated)) -}}
{{- fail (printf "set both tls.%s.enabled and tls.%s.existingSecret, or neither" $port $port) -}}
{{- end -}}
{{- end -}}

{{- if and (include "quorate.openPorts" .) (not .Values.allowUnauthenticated) -}}
{{- fail (printf "any pod could read and change the data, because %s. To accept that, set allowUnauthenticated=true" (include "quorate.openPorts" .)) -}}
{{- end -}}
{{- if and (dig "rbac" "create" true .Values) (eq (include "quorate.serviceAccount" .) "default") -}}
{{- fail "every pod with the ServiceAccount default would get access to the members' claims and credentials: set serviceAccount.create or serviceAccount.name" -}}
{{- end -}}

{{- $backup := .Values.backup -}}
{{- $recovery := .Values.recovery -}}
{{- if and (or $backup.credentialsSecret $backup.encryptionSecret) (not $backup.url) (not $recovery.restore.url) -}}
{{- fail "a backup Secret is set, but no backup would be taken: set backup.url" -}}
{{- end -}}
{{- /* The schema cannot check the URLs, which may be templates. */ -}}
{{- range $value, $url := dict "backup.url" $backup.url "recovery.restore.url" (default "" $recovery.restore.url) -}}
{{- if not (regexMatch "^((s3|gs|az)://.+|/.+)?$" $url) -}}
{{- fail (printf "%s must start with s3://, gs://, az:// or /" $value) -}}
{{- end -}}
{{- end -}}
{{- if hasPrefix "/" $backup.url -}}
{{- $isMounted := false -}}
{{- range .Values.extraVolumeMounts -}}
{{- $isMounted = or $isMounted (hasPrefix (printf "%s/" (trimSuffix "/" .mountPath)) (printf "%s/" $backup.url)) -}}
{{- end -}}
{{- if not $isMounted -}}
{{- fail "backup.url is a directory: mount a ReadWriteMany volume there with extraVolumes and extraVolumeMounts" -}}
{{- end -}}
{{- end -}}

{{- if ge (int $recovery.member) (int .Values.replicaCount) -}}
{{- fail "recovery.member must be less than replicaCount" -}}
{{- end -}}
{{- if and $recovery.restore.enabled (not (and $recovery.id (eq (int $recovery.member) 0) (or $recovery.restore.url $backup.url))) -}}
{{- fail "recovery.restore.enabled needs a new recovery.id, recovery.member=0, and backup.url or recovery.restore.url" -}}
{{- end -}}

{{- $owned := "^(name|data-dir|wal-dir|config-file|bootstrap-config|force-new-cluster|root-password(-file)?|backup-(url|keys|retention|full-interval)|initial-(cluster.*|advertise-peer-urls)|listen-(client|peer|metrics)-urls|discovery-.*)$" -}}
{{- range .Values.extraArgs -}}
{{- $flag := splitList "=" . | first -}}
{{- if regexMatch $owned (trimPrefix "--" $flag) -}}
{{- fail (printf "extraArgs cannot set %s, because the chart controls that setting" $flag) -}}
{{- end -}}
{{- end -}}
{{- range .Values.extraEnv -}}
{{- $flag := regexFind "^(ETCD|QUORATE)_.*" .name | splitList "_" | rest | join "-" | lower -}}
{{- if or (eq .name "POD_NAME") (regexMatch $owned $flag) -}}
{{- fail (printf "extraEnv cannot set %s, because the chart controls that setting" .name) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Rejects a release while a claim is being deleted, because a rollout would destroy its volume. */}}
{{- define "quorate.checkClaims" -}}
{{- range until (int .Values.replicaCount) -}}
{{- $claim := printf "data-%s-%d" (include "quorate.fullname" $) . -}}
{{- if lookup "v1" "PersistentVolumeClaim" $.Release.Namespace $claim | dig "metadata" "deletionTimestamp" "" -}}
{{- fail (printf "the claim %s is being deleted, and its data is lost when its pod stops. See \"Rescue deleted PVCs\" in the chart's README" $claim) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/*
Rejects values that contradict the existing StatefulSet or, without one, the existing claims.
`helm template` sees neither. The API server and the members then reject the change.
*/}}
{{- define "quorate.checkInstallation" -}}
{{- $name := include "quorate.fullname" . -}}
{{- $wanted := include "quorate.fixedValues" . -}}
{{- $remedy := "Set the values that it was installed with; false needs allowUnauthenticated=true. See \"Fixed values\" in the chart's README" -}}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- if $set -}}
{{- $template := dig "spec" "volumeClaimTemplates" (list dict) $set | first -}}
{{- $annotations := dig "metadata" "annotations" dict $template -}}
{{- $stored := get $annotations "quorate.io/fixed-values" -}}
{{- if not $stored -}}
{{- fail (printf "the StatefulSet %s belongs to another chart. To replace it, see \"Replace Bitnami's etcd\" in the chart's README" $name) -}}
{{- end -}}
{{- if ne $stored $wanted -}}
{{- fail (printf "%s was installed with %s, and cannot change to %s. %s" $name $stored $wanted $remedy) -}}
{{- end -}}
{{- $class := dig "spec" "storageClassName" "default" $template | default "-" -}}
{{- if ne $class (include "quorate.storageClass" . | default "default") -}}
{{- fail (printf "the storage class cannot change from %s while the StatefulSet exists; global.storageClass overrides persistence.storageClass. To change it for future claims, run `kubectl delete statefulset %s --cascade=orphan` first" $class $name) -}}
{{- end -}}
{{- $namespace := .Release.Namespace -}}
{{- if and .Values.auth.isGenerated (lookup "v1" "Secret" $namespace (printf "%s-auth" $name)) (not (lookup "v1" "Secret" $namespace (include "quorate.authSecret" .))) -}}
{{- fail (printf "%s has the password of auth.rootPassword. Keep that value, or copy the password to the Secret %s" $name (include "quorate.authSecret" .)) -}}
{{- end -}}
{{- if ne (get $annotations "quorate.io/recovery") (include "quorate.recovery" .) -}}
{{- fail (printf "recovery.id/recovery.member cannot change from %q while the members run. To start a recovery, first delete the StatefulSet %s" (get $annotations "quorate.io/recovery") $name) -}}
{{- end -}}
{{- if and .Values.recovery.restore.enabled (gt (int $set.spec.replicas) 1) -}}
{{- fail (printf "recovery.restore.enabled would stop the running members. To restore, first delete the StatefulSet %s" $name) -}}
{{- end -}}
{{- else -}}
{{- $hasClaim := false -}}
{{- range until 5 -}}
{{- $claim := printf "data-%s-%d" $name . -}}
{{- $existing := lookup "v1" "PersistentVolumeClaim" $.Release.Namespace $claim -}}
{{- if and $existing $.Values.recovery.restore.enabled (gt . 0) -}}
{{- fail (printf "the claim %s may hold a member of the old cluster. Delete it before the restore, or restore under another name" $claim) -}}
{{- end -}}
{{- $stored := dig "metadata" "annotations" "quorate.io/fixed-values" $wanted $existing -}}
{{- if ne $stored $wanted -}}
{{- fail (printf "the claim %s was created with %s, and cannot change to %s. %s" $claim $stored $wanted $remedy) -}}
{{- end -}}
{{- $hasClaim = or $hasClaim $existing -}}
{{- end -}}
{{- $expectsNewCluster := and .Release.IsInstall .Values.allowNewCluster (not .Values.recovery.id) (not $hasClaim) -}}
{{- if and $expectsNewCluster (lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-formed" $name)) -}}
{{- fail (printf "%s has formed before, and its claims are gone. Restore a backup, or delete the ConfigMap %s-formed to start with an empty store" $name $name) -}}
{{- end -}}
{{- end -}}
{{- end -}}

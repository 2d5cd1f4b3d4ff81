{{/*
Returns `.value` as JSON, with each string and key rendered as a template in the context `.root`.
Rendering each string separately keeps quotes and line breaks in a result from changing the structure.
*/}}
{{- define "quorate.render" -}}
{{- $items := list -}}
{{- if not (contains "{{" (toJson .value)) -}}
{{- toJson .value -}}
{{- else if kindIs "string" .value -}}
{{- tpl .value .root | toJson -}}
{{- else if kindIs "map" .value -}}
{{- range $key, $item := .value -}}
{{- $items = append $items (printf "%s:%s" (tpl $key $.root | toJson) (include "quorate.render" (dict "value" $item "root" $.root))) -}}
{{- end -}}
{{- printf "{%s}" (join "," $items) -}}
{{- else -}}
{{- range .value -}}
{{- $items = append $items (include "quorate.render" (dict "value" . "root" $.root)) -}}
{{- end -}}
{{- printf "[%s]" (join "," $items) -}}
{{- end -}}
{{- end -}}

{{/*
Returns the effective values as JSON: rendered, and with `auth.enabled` and `tls.peer.enabled` decided.
Each manifest starts by replacing `.Values` with them. A password is never a template, and other charts'
global values may not render here.
*/}}
{{- define "quorate.values" -}}
{{- $raw := omit .Values "auth" "global" -}}
{{- $_ := set $raw "auth" (omit .Values.auth "rootPassword") -}}
{{- $_ := set $raw "global" (pick (default dict .Values.global) "imageRegistry" "imagePullSecrets" "storageClass" "defaultStorageClass") -}}
{{- $values := include "quorate.render" (dict "value" $raw "root" .) | mustFromJson -}}
{{- $auth := set $values.auth "rootPassword" .Values.auth.rootPassword -}}
{{- $client := $values.tls.client -}}
{{- $peer := $values.tls.peer -}}
{{- $isClosed := not $values.allowUnauthenticated -}}
{{- if not (kindIs "bool" $auth.enabled) -}}
{{- $needsPassword := and $isClosed (not (and $client.enabled $client.clientCertAuth)) -}}
{{- $_ := set $auth "enabled" (or $auth.rootPassword $auth.existingSecret $needsPassword | empty | not) -}}
{{- end -}}
{{- if or $peer.migration (not (kindIs "bool" $peer.enabled)) -}}
{{- $_ := set $peer "enabled" (or $peer.migration $peer.existingSecret $isClosed | empty | not) -}}
{{- end -}}
{{- $_ := set $auth "isGenerated" (and $auth.enabled (not $auth.rootPassword) (not $auth.existingSecret)) -}}
{{- $_ := set $peer "isGenerated" (and $peer.enabled (not $peer.existingSecret)) -}}
{{- toJson $values -}}
{{- end -}}

{{/*
Returns the values that cannot change after the first installation. Every volume stores this text
as part of its bootstrap configuration's `cluster`, so its format must never change either.
*/}}
{{- define "quorate.fixedValues" -}}
{{- $hadPeerTLS := and .Values.tls.peer.enabled (not .Values.tls.peer.migration) -}}
replicaCount={{ int .Values.replicaCount }},tls.peer.enabled={{ $hadPeerTLS }},auth.enabled={{ .Values.auth.enabled }}
{{- end -}}

{{/*
Returns the ID of the recovery, if there is one. It includes the member: if a second member recovered
under the same ID, both would serve as separate clusters. Volumes store it, so its format is fixed.
*/}}
{{- define "quorate.recovery" -}}
{{ with .Values.recovery.id }}{{ . }}/{{ int $.Values.recovery.member }}{{ end }}
{{- end -}}

{{/* Returns the path of the file that the init container gives to one volume, once. */}}
{{- define "quorate.permit" -}}
/var/lib/quorate/new-cluster
{{- end -}}

{{/*
Returns the file for --bootstrap-config. A member exits if its volume was created for another
`cluster`. Only a member with the permit forms a cluster, and only while all members are empty.
*/}}
{{- define "quorate.bootstrapConfig" -}}
{{- $name := include "quorate.fullname" . -}}
{{- $members := dict -}}
{{- range until (int .Values.replicaCount) -}}
{{- $url := printf "%s://%s-%d.%s:2380" (include "quorate.peerScheme" $) $name . (include "quorate.domain" $) -}}
{{- $_ := set $members (printf "%s-%d" $name .) $url -}}
{{- end -}}
{{- $cluster := printf "%s/%s with %s" .Release.Namespace $name (include "quorate.fixedValues" .) -}}
{{- $config := dict "cluster" $cluster "members" $members "allowNewCluster" .Values.allowNewCluster "requireAllMembers" true -}}
{{- $_ := set $config "newClusterPermit" (include "quorate.permit" .) -}}
{{- with include "quorate.recovery" . -}}
{{- $_ := set $config "recover" (dict "id" . "member" (printf "%s-%d" $name (int $.Values.recovery.member))) -}}
{{- end -}}
{{- toJson $config -}}
{{- end -}}

# Templates in each kind of value. Another chart's global template must stay untouched.
global:
  imagePullSecrets: ["{{ .Release.Name }}-pull"]
  bucket: backups
  other: "{{ include \"other.chart\" . }}"
allowUnauthenticated: true
replicaCount: 1
persistence: {storageClass: "{{ .Release.Namespace }}", labels: {release: "{{ .Release.Name }}"}}
backup: {url: "s3://{{ .Values.global.bucket }}/{{ .Release.Namespace }}/{{ .Release.Name }}"}
extraArgs: ["--log-level={{ .Release.IsInstall | ternary \"info\" \"warn\" }}"]
extraEnv: [{name: MEMBERS, value: "{{ include \"quorate.endpoints\" . }}"}]
extraVolumes: [{name: more, configMap: {name: "{{ .Release.Name }}-more", defaultMode: 420}}]
podSecurityContext: {runAsUser: 1000660000}
affinity:
  podAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: "{{ .Release.Name }}"}}}
podLabels: {"{{ .Release.Name }}/revision": "{{ .Release.Revision }}"}
podAnnotations: {quoted: "{{ .Release.Name | squote }}: #\n{{ .Release.Name | quote }}"}

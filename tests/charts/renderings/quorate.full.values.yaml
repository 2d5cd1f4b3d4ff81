# Every feature, with the values that a parent chart adds. The chart's own labels must win.
enabled: true
global:
  imageRegistry: mirror.example.com/
  imagePullSecrets: [shared, {name: both}]
  defaultStorageClass: fast
  unknown: {key: 1}
nameOverride: etcd
replicaCount: 5
allowNewCluster: false
image: {registry: ignored.example.com, pullSecrets: [both, {name: own}]}
persistence: {size: 20Gi, labels: {tier: gold}, annotations: {backup: "no"}}
tls:
  client: {enabled: true, existingSecret: "{{ .Release.Name }}-server", clientCertAuth: false}
  peer: {enabled: true, existingSecret: peer}
auth: {enabled: true, existingSecret: root, existingSecretKey: etcd-root-password}
backup: {url: /backups/kv, credentialsSecret: bucket-keys, encryptionSecret: backup-key, retention: 48h}
recovery: {id: first, member: 2}
extraArgs: [--auto-compaction-retention=1h]
extraEnv: [{name: ETCD_LOG_LEVEL, value: warn}]
extraVolumes: [{name: backups, persistentVolumeClaim: {claimName: backups}}]
extraVolumeMounts: [{name: backups, mountPath: /backups}]
resources: {limits: {memory: 1Gi}}
podSecurityContext: {runAsGroup: null}
antiAffinity: Required
affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: noisy}}}
nodeSelector: {pool: storage}
tolerations: [{key: storage, operator: Exists}]
priorityClassName: critical
commonLabels: {team: platform, app.kubernetes.io/name: ignored}
commonAnnotations: {owner: '{{ "{{" }} text }}'}
podLabels: {app.kubernetes.io/instance: ignored}
podAnnotations: {quorate.io/bootstrap-config: ignored}
service: {type: LoadBalancer, labels: {exposed: "true"}, annotations: {internal: "true"}}
serviceAccount: {annotations: {role: backups}}
serviceMonitor: {enabled: true, labels: {release: prometheus}}

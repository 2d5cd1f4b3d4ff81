# A closed network: a mirror with credentials, pinned by digest, watching two namespaces, everything switched on.
image:
  registry: mirror.example.com
  digest: sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
  pullSecrets: [{name: mirror}]
clusterImage: {tag: 0.1.0-fips}
watchNamespaces: [blue, green]
replicas: 2
flowSchema: {enabled: true}
serviceAccount: {name: quorate, annotations: {example.com/role: quorate}}
podLabels: {team: storage}
podAnnotations: {example.com/scrape: "false"}
nodeSelector: {node-role.kubernetes.io/control-plane: ""}
tolerations: [{key: node-role.kubernetes.io/control-plane, operator: Exists}]
priorityClassName: system-cluster-critical
extraEnv: [{name: HTTPS_PROXY, value: "http://proxy.example.com:3128"}]
podMonitor: {enabled: true, labels: {release: prometheus}}
prometheusRule: {enabled: true, labels: {release: prometheus}}
networkPolicy: {enabled: true}

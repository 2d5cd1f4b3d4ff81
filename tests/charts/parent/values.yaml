global:
  imageRegistry: localhost
  # Every subchart receives the global values of the others.
  security: {allowInsecureImages: true}

etcd:
  enabled: true
  image: {tag: e2e, pullPolicy: Never}
  persistence: {size: 1Gi}
  resources:
    requests: {cpu: 100m, memory: 64Mi}

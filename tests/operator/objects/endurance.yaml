# A Service for the API server of guest.yaml, and a kube-scheduler that uses it. The scheduler has
# the default leader election, so it exits if it cannot renew its Lease for 10 seconds.
apiVersion: v1
kind: Service
metadata: {name: guest}
spec:
  type: NodePort
  selector: {app: guest}
  ports: [{port: 6443, nodePort: 30443}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: scheduler}
data:
  kubeconfig: |
    current-context: guest
    contexts: [{name: guest, context: {cluster: guest, user: admin}}]
    clusters: [{name: guest, cluster: {server: "https://guest.demo.svc:6443", insecure-skip-tls-verify: true}}]
    users: [{name: admin, user: {token: guest-token}}]
---
apiVersion: v1
kind: Pod
metadata: {name: scheduler}
spec:
  nodeSelector: {kubernetes.io/hostname: node1}
  automountServiceAccountToken: false
  securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: kube-scheduler
      image: localhost/kube-apiserver:e2e
      imagePullPolicy: Never
      command: [/kube-scheduler, --kubeconfig=/config/kubeconfig, --secure-port=0]
      resources: {requests: {cpu: 100m}}
      terminationMessagePolicy: FallbackToLogsOnError
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      volumeMounts: [{name: config, mountPath: /config}]
  volumes: [{name: config, configMap: {name: scheduler}}]

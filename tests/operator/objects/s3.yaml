# A real server of the S3 protocol in a pod, with the bucket `backups`.
apiVersion: v1
kind: Secret
metadata:
  name: bucket-keys
stringData: {AWS_ACCESS_KEY_ID: testing, AWS_SECRET_ACCESS_KEY: testing-secret}
---
apiVersion: v1
kind: Service
metadata:
  name: s3
spec:
  selector: {app: s3}
  ports: [{port: 7070}]
---
apiVersion: v1
kind: Pod
metadata:
  name: s3
  labels: {app: s3}
spec:
  enableServiceLinks: false
  automountServiceAccountToken: false
  securityContext: {runAsNonRoot: true, runAsUser: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
  volumes: [{name: data, emptyDir: {}}]
  initContainers:
    - name: bucket
      image: localhost/shell:1
      imagePullPolicy: Never
      command: [/bin/sh, -c, "mkdir -p /data/objects/backups /data/meta"]
      volumeMounts: [{name: data, mountPath: /data}]
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
  containers:
    - name: s3
      image: localhost/s3:e2e
      imagePullPolicy: Never
      args: [--port, ":7070", posix, --sidecar, /data/meta, /data/objects]
      env:
        - {name: ROOT_ACCESS_KEY, valueFrom: {secretKeyRef: {name: bucket-keys, key: AWS_ACCESS_KEY_ID}}}
        - {name: ROOT_SECRET_KEY, valueFrom: {secretKeyRef: {name: bucket-keys, key: AWS_SECRET_ACCESS_KEY}}}
      resources: {requests: {cpu: 500m}}
      readinessProbe: {tcpSocket: {port: 7070}}
      volumeMounts: [{name: data, mountPath: /data}]
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}

# A real etcd that is to be taken over: it asks for a certificate, and for a user once that is switched on.
apiVersion: v1
kind: Service
metadata:
  name: old-etcd
spec:
  selector: {app: old-etcd}
  ports: [{port: 2379}]
---
apiVersion: v1
kind: Pod
metadata:
  name: old-etcd
  labels: {app: old-etcd}
spec:
  enableServiceLinks: false
  automountServiceAccountToken: false
  nodeSelector: {kubernetes.io/hostname: node1}
  securityContext: {runAsNonRoot: true, runAsUser: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
  volumes:
    - {name: data, emptyDir: {}}
    - {name: tls, secret: {secretName: old-server}}
  containers:
    - name: etcd
      image: localhost/etcd:e2e
      imagePullPolicy: Never
      args:
        - --data-dir=/data/etcd
        - --listen-client-urls=https://0.0.0.0:2379
        - --advertise-client-urls=https://old-etcd.demo.svc:2379
        - --cert-file=/tls/tls.crt
        - --key-file=/tls/tls.key
        - --trusted-ca-file=/tls/ca.crt
        - --client-cert-auth
      resources: {requests: {cpu: 100m}}
      readinessProbe: {tcpSocket: {port: 2379}, periodSeconds: 1}
      volumeMounts:
        - {name: data, mountPath: /data}
        - {name: tls, mountPath: /tls, readOnly: true}
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}

# A second kube-apiserver, as in a hosted control plane: a pod beside the cluster, which mounts the Secret that the operator
# made for clients. NAME is the cluster. The namespace asks for restricted pods, so this is one.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: guest
spec:
  replicas: 1
  selector: {matchLabels: {app: guest}}
  template:
    metadata: {labels: {app: guest}}
    spec:
      nodeSelector: {kubernetes.io/hostname: node1}
      automountServiceAccountToken: false
      securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}, fsGroup: 65532}
      containers:
        - name: kube-apiserver
          image: localhost/kube-apiserver:e2e
          imagePullPolicy: Never
          command:
            - /kube-apiserver
            - --etcd-servers=https://NAME-0.NAME-peer.demo.svc:2379,https://NAME-1.NAME-peer.demo.svc:2379,https://NAME-2.NAME-peer.demo.svc:2379,https://NAME-client.demo.svc:2379
            - --etcd-cafile=/store/ca.crt
            - --etcd-certfile=/store/tls.crt
            - --etcd-keyfile=/store/tls.key
            - --etcd-prefix=/guest
            - --secure-port=6443
            - --cert-dir=/tmp/serving
            - --authorization-mode=RBAC
            - --token-auth-file=/keys/tokens.csv
            - --service-account-issuer=https://guest.test
            - --service-account-signing-key-file=/keys/accounts.key
            - --service-account-key-file=/keys/accounts.pub
            - --service-cluster-ip-range=10.93.0.0/16
          # Without a CPU request, the server takes minutes to start on a busy node.
          resources: {requests: {cpu: 100m}}
          readinessProbe: {httpGet: {path: /readyz, port: 6443, scheme: HTTPS}, periodSeconds: 1, timeoutSeconds: 5}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: store, mountPath: /store, readOnly: true}
            - {name: keys, mountPath: /keys, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - {name: store, secret: {secretName: NAME-client-tls}}
        - {name: keys, secret: {secretName: guest-keys}}
        - {name: tmp, emptyDir: {}}

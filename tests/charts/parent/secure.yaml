# Three members with TLS, authentication and encrypted backups. subchart.sh creates the Secrets.
etcd:
  tls:
    client: {enabled: true, existingSecret: "{{ .Release.Name }}-member"}
    peer: {enabled: true, existingSecret: "{{ .Release.Name }}-member"}
  auth: {enabled: true, rootPassword: 'a "pass" $(word): #1'}
  backup:
    url: s3://backups/shop?endpoint=http://127.0.0.1:7070&region=us-east-1
    credentialsSecret: bucket-keys
    encryptionSecret: backup-key
  extraEnv:
    - {name: AWS_EC2_METADATA_DISABLED, value: "true"}
  # Each pod has an S3 server on its loopback address. All of them store the bucket on one volume.
  extraVolumes:
    - {name: bucket, persistentVolumeClaim: {claimName: bucket}}
  initContainers:
    - name: s3
      restartPolicy: Always
      image: localhost/s3:e2e
      imagePullPolicy: Never
      args: [--port, "127.0.0.1:7070", --quiet, posix, --sidecar, /bucket/meta, /bucket/objects]
      env:
        - {name: ROOT_ACCESS_KEY, value: testing}
        - {name: ROOT_SECRET_KEY, value: testing-secret}
      volumeMounts: [{name: bucket, mountPath: /bucket}]
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}

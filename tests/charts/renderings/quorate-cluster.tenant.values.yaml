backup:
  s3: {bucket: backups, region: eu-west-1}
  credentials: {AWS_ACCESS_KEY_ID: testing, AWS_SECRET_ACCESS_KEY: testing-secret}
  encryptionKey: "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
service:
  type: LoadBalancer
  members: {address: "kv-{ordinal}.example.com"}

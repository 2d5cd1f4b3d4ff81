# Settings of this member: every flag of `quorate --help` without its dashes. Check changes with
#   sudo -u quorate quorate --check-config --config-file /etc/quorate/quorate.yaml
# The service can write only below /var/lib/quorate and /var/log/quorate.
name: default
data-dir: /var/lib/quorate

# One member that only this machine reaches. For a cluster name this machine's addresses, and all members in initial-cluster.
listen-client-urls: http://127.0.0.1:2379
advertise-client-urls: http://127.0.0.1:2379
listen-peer-urls: http://127.0.0.1:2380
initial-advertise-peer-urls: http://127.0.0.1:2380
initial-cluster: default=http://127.0.0.1:2380
initial-cluster-token: quorate

# Continuous backups. Use the same URL on every member, and put the store's credentials into /etc/quorate/quorate.env.
# backup-url: s3://my-bucket/my-cluster

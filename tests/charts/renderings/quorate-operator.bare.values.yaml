# Rights and definitions come from elsewhere.
fullnameOverride: quorate
rbac: {create: false}
serviceAccount: {create: false, name: given}
leaderElection: false
clusterImage: {registry: mirror.example.com, repository: store/quorate}

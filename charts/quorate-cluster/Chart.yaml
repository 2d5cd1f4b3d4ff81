apiVersion: v2
name: quorate-cluster
description: One cluster of Quorate, a drop-in replacement for etcd. Requires the quorate-operator chart.
type: application
version: 0.4.0
appVersion: 0.4.0
kubeVersion: ">=1.30.0-0"
keywords: [etcd, key-value, database, kubernetes]
annotations:
  artifacthub.io/license: Apache-2.0

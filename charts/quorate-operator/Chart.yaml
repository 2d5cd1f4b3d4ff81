apiVersion: v2
name: quorate-operator
description: Kubernetes operator for Quorate, a drop-in replacement for etcd
type: application
version: 0.4.0
appVersion: 0.4.0
kubeVersion: ">=1.30.0-0"
keywords: [etcd, key-value, database, operator, kubernetes]
annotations:
  artifacthub.io/license: Apache-2.0
  artifacthub.io/operator: "true"
  artifacthub.io/operatorCapabilities: Full Lifecycle

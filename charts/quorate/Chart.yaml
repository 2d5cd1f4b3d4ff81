apiVersion: v2
name: quorate
description: A fixed-size cluster of Quorate, a drop-in replacement for etcd, without an operator
type: application
version: 0.4.0
appVersion: 0.4.0
kubeVersion: ">=1.30.0-0"
keywords: [etcd, key-value, database]
annotations:
  artifacthub.io/license: Apache-2.0

apiVersion: v2
name: parent
description: A product that embeds the quorate chart in place of an etcd subchart
version: 1.0.0
dependencies:
  - name: quorate
    alias: etcd
    version: ">=0.3.0-0"
    repository: file://../../../charts/quorate
    condition: etcd.enabled

{{/*
What the operator may do with namespaced objects, in a ClusterRole or in one Role a namespace. Each rule says what for; the
end-to-end test fails when the operator was refused anything.
Secrets are the widest right: the operator makes and renews the certificates of clusters and reads users' own.
*/}}
{{- define "operator.rules" -}}
# intent is read, status is written; finalizers stand for "may be named as an owner whose deletion waits for its objects"
- apiGroups: [quorate.io]
  resources: [quoratebackupstores, quoratebackupschedules]
  verbs: [get, list, watch]
# spec.deltas of a schedule is moved to spec.incremental
- apiGroups: [quorate.io]
  resources: [quoratebackupschedules]
  verbs: [patch]
# a finalizer holds a deleted cluster until its last writes are backed up
- apiGroups: [quorate.io]
  resources: [quorateclusters]
  verbs: [get, list, watch, patch]
# annotated so that a recreated copy does not run, and deleted after ttlSecondsAfterFinished
- apiGroups: [quorate.io]
  resources: [quoratetasks, quoraterestores]
  verbs: [get, list, watch, patch, delete]
# bootstrap.auto restores a cluster that has lost all its data
- apiGroups: [quorate.io]
  resources: [quoraterestores]
  verbs: [create]
- apiGroups: [quorate.io]
  resources: ["*/status"]
  verbs: [update, patch]
- apiGroups: [quorate.io]
  resources: ["*/finalizers"]
  verbs: [update]
# roles and users stay until the store has let go of them
- apiGroups: [quorate.io]
  resources: [quorateroles, quorateusers]
  verbs: [get, list, watch, patch]
# schedules make backups, ask for their proof and let go of old ones, a restore makes one first; the agent's jobs take and restore them
- apiGroups: [quorate.io]
  resources: [quoratebackups]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [batch]
  resources: [jobs]
  verbs: [get, list, watch, create, patch, delete]
# backups that are snapshots of volumes
- apiGroups: [snapshot.storage.k8s.io]
  resources: [volumesnapshots]
  verbs: [get, create, delete]
# the agent that keeps deltas
- apiGroups: [apps]
  resources: [deployments]
  verbs: [get, create, patch, delete]
# what a cluster is made of, by server-side apply; it goes with the QuorateCluster, by Kubernetes' own hand
- apiGroups: [apps]
  resources: [statefulsets]
  verbs: [get, list, watch, create, patch, delete]
# labelled with spec.inheritedMetadata before a StatefulSet is replaced
- apiGroups: [apps]
  resources: [controllerrevisions]
  verbs: [list, patch]
- apiGroups: [""]
  resources: [configmaps, serviceaccounts]
  verbs: [get, list, watch, create, patch]
# these three also go when the spec no longer asks for them
- apiGroups: [""]
  resources: [services]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [networking.k8s.io]
  resources: [networkpolicies]
  verbs: [get, list, watch, create, patch, delete]
# certificates are swapped whole, never merged
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, list, watch, create, update]
# tls.mode CertManager: cert-manager is asked for the certificates, and nothing else of it is touched
- apiGroups: [cert-manager.io]
  resources: [certificates]
  verbs: [get, create, patch]
# members that serve are restarted by evicting their pods, others by deletion; both are labelled with their role; pods are created
# only in dry runs, before a member is stopped
- apiGroups: [""]
  resources: [pods]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [""]
  resources: [pods/eviction]
  verbs: [create]
- apiGroups: [""]
  resources: [pods/resize]
  verbs: [patch]
# volumes grow, are handed over to the garbage collector, or go with a member that left; a restore fills one before its pod comes
- apiGroups: [""]
  resources: [persistentvolumeclaims]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create, patch]
# why a pod does not start
- apiGroups: [""]
  resources: [events]
  verbs: [list]
{{- end -}}

{{/*
Cluster-wide by nature. Nodes: is the one that a lost pod's volume lives on gone, and in which zones do members run?
Volumes: a repair, a task or a restore that replaces data
tells the old volumes to stay (reclaim policy Retain) before their claims go, and hands one back when a restore is given up.
*/}}
{{- define "operator.clusterRules" -}}
- apiGroups: [""]
  resources: [nodes]
  verbs: [list]
- apiGroups: [""]
  resources: [persistentvolumes]
  verbs: [get, patch]
{{- end -}}

{{/*
For watchNamespaces. Deleting a namespace deletes the operator's Role in it, and the finalizers of its clusters, users and roles must still be removed.
*/}}
{{- define "operator.finalizerRules" -}}
- apiGroups: [quorate.io]
  resources: [quorateclusters, quorateroles, quorateusers]
  verbs: [get, list, watch, patch]
{{- end -}}

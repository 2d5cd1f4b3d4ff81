# Objects that restore-object must bring back, and two that it must report as left out.
{apiVersion: v1, kind: Namespace, metadata: {name: shop}}
---
{apiVersion: v1, kind: ServiceAccount, metadata: {name: default, namespace: shop}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data
  namespace: shop
  annotations: {pv.kubernetes.io/bind-completed: "yes"}
  ownerReferences: [{apiVersion: apps/v1, kind: StatefulSet, name: db, uid: "1", controller: true}]
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}, volumeName: disk}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: disk}
spec:
  accessModes: [ReadWriteOnce]
  capacity: {storage: 1Gi}
  hostPath: {path: /data}
  claimRef: {namespace: shop, name: data, uid: "2"}
---
apiVersion: v1
kind: Secret
metadata:
  name: password
  namespace: shop
  ownerReferences: [{apiVersion: example.com/v1, kind: Database, name: db, uid: "3", controller: true}]
stringData: {password: generated}
---
apiVersion: v1
kind: Secret
metadata:
  name: token
  namespace: shop
  annotations: {kubernetes.io/service-account.name: default, kubernetes.io/service-account.uid: "4"}
type: kubernetes.io/service-account-token
stringData: {token: stale}
---
{apiVersion: v1, kind: Service, metadata: {name: external, namespace: shop}, spec: {ports: [{port: 80}]}}
---
{apiVersion: v1, kind: Endpoints, metadata: {name: external, namespace: shop}, subsets: [{addresses: [{ip: 192.0.2.1}], ports: [{port: 80}]}]}
---
{apiVersion: v1, kind: Service, metadata: {name: web, namespace: shop}, spec: {ports: [{port: 80}], selector: {app: web}}}
---
{apiVersion: v1, kind: Endpoints, metadata: {name: web, namespace: shop}}
---
apiVersion: batch/v1
kind: Job
metadata: {name: report, namespace: shop}
spec: {template: {spec: {restartPolicy: Never, containers: [{name: report, image: report}]}}}
---
apiVersion: v1
kind: Pod
metadata:
  name: db-0
  namespace: shop
  ownerReferences: [{apiVersion: apps/v1, kind: StatefulSet, name: db, uid: "1", controller: true}]
spec: {containers: [{name: db, image: db}]}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: orders.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {kind: Order, plural: orders}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]
---
apiVersion: v1
kind: Service
metadata: {name: fixed, namespace: shop}
spec: {clusterIP: 10.92.0.53, ports: [{port: 53}]}
---
# The API server sometimes records an Event of its own. With this one, the report always has the line.
apiVersion: v1
kind: Event
metadata: {name: started, namespace: shop}
involvedObject: {kind: Pod, name: db-0, namespace: shop}
reason: Started

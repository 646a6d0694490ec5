# Two databases with CloudNativePG's defaults for affinity, replication, readiness and shutdown.
apiVersion: v1
kind: Namespace
metadata: {name: data}
---
apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata: {name: pinned, namespace: data}
spec:
  instances: 3
  enablePDB: true
  imageName: nodes.test/postgresql:@VERSION@
  storage: {size: 1Gi, storageClass: static}
  resources: {requests: {cpu: 100m}}
  probes: {startup: {periodSeconds: 2, timeoutSeconds: 5}}
  postgresql:
    parameters: {shared_buffers: 16MB, jit: "off"}
    pg_hba: [host app app 10.0.0.0/8 trust]
  bootstrap:
    initdb:
      postInitApplicationSQL: [create table commits (id text primary key), grant insert on commits to app]
---
apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata: {name: movable, namespace: data}
spec:
  instances: 3
  enablePDB: false
  imageName: nodes.test/postgresql:@VERSION@
  storage: {size: 1Gi, storageClass: static}
  resources: {requests: {cpu: 100m}}
  probes: {startup: {periodSeconds: 2, timeoutSeconds: 5}}
  postgresql:
    parameters: {shared_buffers: 16MB, jit: "off"}
    pg_hba: [host app app 10.0.0.0/8 trust]
  bootstrap:
    initdb:
      postInitApplicationSQL: [create table commits (id text primary key), grant insert on commits to app]

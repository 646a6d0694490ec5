# Generated from src/core/setup/rbac.rs by `MAINT_BLESS=1 cargo test --test it deploy`. Do not edit.
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: maint
  labels:
    app.kubernetes.io/part-of: maint
rules:
  # read by the gates
  - apiGroups: [""]
    resources: [nodes, services, pods, persistentvolumes, persistentvolumeclaims, namespaces, replicationcontrollers]
    verbs: [list]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [list]
  - apiGroups: [apps]
    resources: [daemonsets, deployments, statefulsets, replicasets]
    verbs: [list]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list]
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [list]
  - apiGroups: [autoscaling]
    resources: [horizontalpodautoscalers]
    verbs: [list]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [list]
  - apiGroups: [longhorn.io]
    resources: [volumes, replicas, engines, settings, nodes, instancemanagers, volumeattachments, backingimages, engineimages, instancemanagerupgrades, backups, systembackups, systemrestores]
    verbs: [list]
  - apiGroups: [postgresql.cnpg.io]
    resources: [clusters, backups]
    verbs: [list]
  - apiGroups: [admissionregistration.k8s.io]
    resources: [validatingwebhookconfigurations, mutatingwebhookconfigurations]
    verbs: [list]
  - apiGroups: [cilium.io]
    resources: [ciliumnodes]
    verbs: [list]
  - apiGroups: [upgrade.cattle.io]
    resources: [plans]
    verbs: [list]
  - apiGroups: [kustomize.toolkit.fluxcd.io]
    resources: [kustomizations]
    verbs: [list]
  - apiGroups: [helm.toolkit.fluxcd.io]
    resources: [helmreleases]
    verbs: [list]
  - apiGroups: [velero.io]
    resources: [backups, restores]
    verbs: [list]
  - apiGroups: [kubevirt.io]
    resources: [virtualmachineinstances, virtualmachineinstancemigrations, kubevirts]
    verbs: [list]
  - apiGroups: [storage.k8s.io]
    resources: [volumeattachments]
    verbs: [list]
  - apiGroups: [metrics.k8s.io]
    resources: [nodes, pods]
    verbs: [list]
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [clusterrolebindings, clusterroles]
    verbs: [list]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [cilium-config]
    verbs: [list]
  - apiGroups: [maint.dev]
    resources: [maintenances, maintenancereports]
    verbs: [list]
  # react to node changes
  - apiGroups: [""]
    resources: [nodes]
    verbs: [watch]
  # check a pod right before its eviction, and detect when it is gone
  - apiGroups: [""]
    resources: [pods]
    verbs: [watch]
  # detect when a PodDisruptionBudget allows evictions again
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [watch]
  # detect when kured takes its lock
  - apiGroups: [apps]
    resources: [daemonsets]
    verbs: [watch]
  # count ready DNS endpoints between polls, and detect when an API server leaves
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [watch]
  # refresh a Maintenance and react to its changes
  - apiGroups: [maint.dev]
    resources: [maintenances]
    verbs: [get, watch]
  # cordon, uncordon and annotate nodes, guarded by resourceVersion
  - apiGroups: [""]
    resources: [nodes]
    verbs: [patch]
  # node conditions such as MaintenanceInProgress; runs work without it
  - apiGroups: [""]
    resources: [nodes/status]
    verbs: [patch]
  # drain; pods are never deleted
  - apiGroups: [""]
    resources: [pods/eviction]
    verbs: [create]
  # record a reboot request
  - apiGroups: [maint.dev]
    resources: [maintenances]
    verbs: [create]
  # set the finalizer, and record kured queries that reach a standby replica
  - apiGroups: [maint.dev]
    resources: [maintenances]
    verbs: [patch]
  # the state of a run
  - apiGroups: [maint.dev]
    resources: [maintenances/status]
    verbs: [update]
  # reports and post-checks
  - apiGroups: [maint.dev]
    resources: [maintenancereports]
    verbs: [create]
  - apiGroups: [maint.dev]
    resources: [maintenancereports/status]
    verbs: [update]
  # delete finished runs, only if [retention] is set
  - apiGroups: [maint.dev]
    resources: [maintenances]
    verbs: [delete]
  # delete old reports
  - apiGroups: [maint.dev]
    resources: [maintenancereports]
    verbs: [delete]
  # let pods start after a shutdown
  - apiGroups: [admissionregistration.k8s.io]
    resources: [validatingadmissionpolicybindings]
    resourceNames: [maint-shutdown]
    verbs: [get, delete]
  # the command line finds maint's namespace in this binding
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [clusterrolebindings]
    resourceNames: [maint]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: maint
  labels:
    app.kubernetes.io/part-of: maint
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: maint
subjects:
  - kind: ServiceAccount
    name: maint
    namespace: maint
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: maint
  namespace: default
  labels:
    app.kubernetes.io/part-of: maint
rules:
  # Events about Nodes and Maintenances, which are cluster-scoped
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: maint
  namespace: default
  labels:
    app.kubernetes.io/part-of: maint
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: maint
subjects:
  - kind: ServiceAccount
    name: maint
    namespace: maint
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: maint
  namespace: maint
  labels:
    app.kubernetes.io/part-of: maint
rules:
  # read by the gates
  - apiGroups: [""]
    resources: [pods, configmaps]
    verbs: [list]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [list]
  # the leader's Lease; RBAC cannot restrict create by name
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
  # the leader's Lease
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [maint]
    verbs: [get, update]
  # maint-state; RBAC cannot restrict create by name
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [create]
  # persist the leader's state
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [maint-state]
    verbs: [patch]
  # probe the matrix, see runbooks/decisions/0009-probe-account.md
  - apiGroups: [""]
    resources: [serviceaccounts]
    resourceNames: [maint-probe]
    verbs: [impersonate]
  # Events about maint's own pods
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create, patch]
  # notify at once of a shutdown and its failure
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: maint
  namespace: maint
  labels:
    app.kubernetes.io/part-of: maint
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: maint
subjects:
  - kind: ServiceAccount
    name: maint
    namespace: maint
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: maint-probe
  labels:
    app.kubernetes.io/part-of: maint
rules:
  # the matrix: a new connection to every kubelet, and its /healthz
  - apiGroups: [""]
    resources: [nodes/proxy]
    verbs: [get]
  # API server readiness, in case system:public-info-viewer was removed
  - nonResourceURLs: [/readyz]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: maint-probe
  labels:
    app.kubernetes.io/part-of: maint
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: maint-probe
subjects:
  - kind: ServiceAccount
    name: maint-probe
    namespace: maint
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: maint-viewer
  labels:
    app.kubernetes.io/part-of: maint
rules:
  # runs
  - apiGroups: [maint.dev]
    resources: [maintenances]
    verbs: [get, list, watch]
  # reports
  - apiGroups: [maint.dev]
    resources: [maintenancereports]
    verbs: [get, list, watch]
  # cordons, holds and verified boots
  - apiGroups: [""]
    resources: [nodes]
    verbs: [list]
  # kured's lock, and whether kured queries maint
  - apiGroups: [apps]
    resources: [daemonsets]
    verbs: [list]
  # whether kured's namespace is trusted
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [clusterrolebindings, clusterroles]
    verbs: [list]
  # the command line finds maint's namespace in this binding
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [clusterrolebindings]
    resourceNames: [maint]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: maint-viewer
  namespace: maint
  labels:
    app.kubernetes.io/part-of: maint
rules:
  # halt, state and configuration
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get, list]
  # the health of maint's replicas
  - apiGroups: [""]
    resources: [pods]
    verbs: [list]
  # why no replica leads
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [list]
  # the current leader
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [maint]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: maint-checker
  labels:
    app.kubernetes.io/part-of: maint
rules:
  # read by the gates
  - apiGroups: [""]
    resources: [nodes, services, pods, persistentvolumes, persistentvolumeclaims, namespaces, replicationcontrollers]
    verbs: [list]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [list]
  - apiGroups: [apps]
    resources: [daemonsets, deployments, statefulsets, replicasets]
    verbs: [list]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list]
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [list]
  - apiGroups: [autoscaling]
    resources: [horizontalpodautoscalers]
    verbs: [list]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [list]
  - apiGroups: [longhorn.io]
    resources: [volumes, replicas, engines, settings, nodes, instancemanagers, volumeattachments, backingimages, engineimages, instancemanagerupgrades, backups, systembackups, systemrestores]
    verbs: [list]
  - apiGroups: [postgresql.cnpg.io]
    resources: [clusters, backups]
    verbs: [list]
  - apiGroups: [admissionregistration.k8s.io]
    resources: [validatingwebhookconfigurations, mutatingwebhookconfigurations]
    verbs: [list]
  - apiGroups: [cilium.io]
    resources: [ciliumnodes]
    verbs: [list]
  - apiGroups: [upgrade.cattle.io]
    resources: [plans]
    verbs: [list]
  - apiGroups: [kustomize.toolkit.fluxcd.io]
    resources: [kustomizations]
    verbs: [list]
  - apiGroups: [helm.toolkit.fluxcd.io]
    resources: [helmreleases]
    verbs: [list]
  - apiGroups: [velero.io]
    resources: [backups, restores]
    verbs: [list]
  - apiGroups: [kubevirt.io]
    resources: [virtualmachineinstances, virtualmachineinstancemigrations, kubevirts]
    verbs: [list]
  - apiGroups: [storage.k8s.io]
    resources: [volumeattachments]
    verbs: [list]
  - apiGroups: [metrics.k8s.io]
    resources: [nodes, pods]
    verbs: [list]
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [clusterrolebindings, clusterroles]
    verbs: [list]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [cilium-config]
    verbs: [list]
  - apiGroups: [maint.dev]
    resources: [maintenances, maintenancereports]
    verbs: [list]
  # the command line finds maint's namespace in this binding
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [clusterrolebindings]
    resourceNames: [maint]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: maint-checker
  namespace: maint
  labels:
    app.kubernetes.io/part-of: maint
rules:
  # read by the gates
  - apiGroups: [""]
    resources: [pods, configmaps]
    verbs: [list]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: maint-operator
  labels:
    app.kubernetes.io/part-of: maint
rules:
  # runs
  - apiGroups: [maint.dev]
    resources: [maintenances]
    verbs: [get, list, watch]
  # reports
  - apiGroups: [maint.dev]
    resources: [maintenancereports]
    verbs: [get, list, watch]
  # cordons, holds and verified boots
  - apiGroups: [""]
    resources: [nodes]
    verbs: [list]
  # kured's lock, and whether kured queries maint
  - apiGroups: [apps]
    resources: [daemonsets]
    verbs: [list]
  # whether kured's namespace is trusted
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [clusterrolebindings, clusterroles]
    verbs: [list]
  # request and control runs; with deploy/actions, a Maintenance can start a privileged pod
  - apiGroups: [maint.dev]
    resources: [maintenances]
    verbs: [create, patch]
  # hold and release nodes; RBAC cannot restrict patch to an annotation, so this also allows cordons, labels and taints
  - apiGroups: [""]
    resources: [nodes]
    verbs: [patch]
  # accept a post-check that is not clear
  - apiGroups: [maint.dev]
    resources: [maintenancereports]
    verbs: [patch]
  # the command line finds maint's namespace in this binding
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [clusterrolebindings]
    resourceNames: [maint]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: maint-operator
  namespace: maint
  labels:
    app.kubernetes.io/part-of: maint
rules:
  # halt, state and configuration
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get, list]
  # the health of maint's replicas
  - apiGroups: [""]
    resources: [pods]
    verbs: [list]
  # why no replica leads
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [list]
  # the current leader
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [maint]
    verbs: [get]
  # the first halt; RBAC cannot restrict create by name
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [create]
  # halt, unhalt, breaker reset and notify test
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [maint-control]
    verbs: [patch]

# The values of maint's chart. The installation guide is deploy/README.md.

image:
  # Required. The image of deploy/image/README.md, such as maint.invalid/maint or registry.example/maint.
  repository: ""
  # The default is the chart's appVersion.
  tag: ""
  # sha256:..., to pin the image.
  digest: ""
  pullPolicy: IfNotPresent
# Secrets in the release's namespace, as [{name: NAME}].
imagePullSecrets: []

# maint's settings as TOML, with the keys of config/maint.toml. `maint init --values` writes them here, and the manual's
# examples go here. The chart sets the namespaces. For a file of its own, pass `--set-file configToml=maint.toml`.
configToml: ""
# configToml: |
#   mode = "auto"
#
#   [[windows]]
#   name = "nightly"
#   days = ["mon-thu"]
#   start = "23:30"
#   duration = "5h"
#   zone = "Europe/Berlin"

# The same keys as YAML. They override those of configToml, and a list replaces the whole list. Helm's notes name each
# key that the two set differently. Quote "off", which YAML reads as false.
config: {}

# Receivers' URLs and secrets. Each becomes the file /etc/maint/secrets/KEY, from the Secret maint-notify.
# The key slack-url also adds a Slack receiver, unless the settings name its file.
secrets: {}
#   slack-url: https://...

# Mounts this Secret there instead.
existingSecret: ""

# Lets maint take kured's lock. Permission to patch kured's DaemonSet is root access to every node.
kured:
  enabled: false
  name: kured
  namespace: kube-system

# Lets maint start a reboot itself: by a privileged pod, or with `kured` by a pod that creates kured's sentinel file.
# The chart creates the namespace. Permission to create pods there is root access to every node.
actions:
  enabled: false
  namespace: maint-actions

# Tests DNS on a node before its drain and after each boot, with an unprivileged pod in the namespace maint-canary. If that
# pod cannot run, or a network policy denies it DNS, maint continues and says "not checked".
canary:
  enabled: true

# Lets the hooks in the configuration run Jobs in the namespace maint-hooks. See runbooks/guide/extend.md.
hooks:
  enabled: false

# Starts the replacement of a Deployment's only pod before that pod is evicted. See runbooks/guide/drain.md. This
# grants `patch pods`, which needs the admission policies, and appends a drain rule for all pods. The first matching rule
# applies, so a rule of your own needs `surge: true`.
surge:
  enabled: false

# Before a drain, pulls the images of the pods that will be down onto the other nodes, with unprivileged pods in the
# namespace maint-canary. See runbooks/guide/drain.md.
prePull:
  enabled: true

# Steers evicted pods to nodes that have already rebooted, by a PreferNoSchedule taint on those that still wait.
steering:
  enabled: false

# An autoscaler that keeps two CoreDNS replicas, for k3s. See deploy/README.md.
corednsFloor:
  enabled: false
  namespace: kube-system
  deployment: coredns
  minReplicas: 2
  maxReplicas: 5

# For a cluster that forbids impersonation: the service requests tokens for the matrix probe. Without podLog, such a
# token can run any command in any pod. See runbooks/guide/security.md.
probeToken:
  enabled: false

# A slower and weaker matrix probe that needs no `nodes/proxy`. See runbooks/guide/security.md.
podLog:
  enabled: false
  namespace: maint-probe
  # Any image that idles and writes no log. Your nodes already have one: `crictl images`.
  image: registry.k8s.io/pause:3.10

# Admits connections only from kured's namespace and, with `monitoring`, from Prometheus.
networkPolicy:
  enabled: false
  prometheusNamespace: monitoring
  # More peers. If kured uses hostNetwork, add an ipBlock with the addresses of your nodes, and with flannel also those of
  # their `flannel.1`. On Cilium, that matches nodes only with its option `policyCIDRMatchMode: nodes`.
  from: []
  # For a cluster that denies egress by default: the rules for the service, the uninstall Job and the Jobs of hooks, such
  # as [{ports: [{port: 443}, {port: 6443}]}]. The chart adds DNS, also for the canary. Without a rule, it neither admits
  # nor restricts egress. See runbooks/guide/platforms.md.
  egress: []

# The read-only status page: kubectl port-forward deploy/maint 8081. See runbooks/guide/notifications.md.
page:
  enabled: true
  # Serves it to the cluster as the Service maint-page. It has no authentication and shows object names.
  expose: false
  # The host names that it accepts, such as that of your Ingress.
  hosts: []
  # With networkPolicy, the peers that may reach it.
  from: []

# A ServiceMonitor and alert rules for the Prometheus Operator, and a dashboard for Grafana's sidecar.
monitoring:
  enabled: false
  # The labels by which your Prometheus selects them, such as {release: kube-prometheus-stack}.
  labels: {}

# Limits what the service's account may write. See runbooks/guide/security.md.
admissionPolicies:
  enabled: true
  # Patterns for the keys of kured's --post-reboot-node-labels, such as ['example.com/.*']. Without any, maint may set
  # every label outside the prefixes of Kubernetes.
  nodeLabels: []
  # More patterns for the path of kured's sentinel on the node.
  sentinelPaths: []
  # More keys of kured's lock, if it is on a DaemonSet without the flag --lock-annotation.
  lockAnnotations: []
  # Prefixes that a mutating webhook gives to images, such as [mirror.example/]. maint may run any image below them.
  imagePrefixes: []
  # Environment variables that a mutating webhook adds to maint's pods.
  injectedEnv: []

# RBAC subjects for the user roles, such as [{kind: Group, name: ops}].
access:
  viewers: []
  checkers: []
  operators: []

# More cluster-wide RBAC rules for the service, such as `list` on the kind that a custom gate reads.
extraRules: []

# Before an upgrade or a rollback replaces anything, a Job checks the configuration with the new image.
configCheck:
  enabled: true
  # How long its pod may take to start. Keep it below Helm's --timeout.
  timeoutSeconds: 180

uninstall:
  # false deletes the CRDs, and with them all runs and reports.
  keepHistory: true
  # How long the pre-delete hook waits for a run in flight.
  timeoutSeconds: 1800

# true runs one replica that tolerates the cordon, which a cluster of one node needs. auto does so if Helm finds one node
# and the configuration has `allow_self`, as `maint init` writes it there. `helm template` and Argo CD see no nodes.
singleNode: auto
# Replicas never share a node.
replicas: 2
resources:
  # No CPU limit: a throttled leader can lose its Lease.
  requests:
    cpu: 20m
    memory: 48Mi
  limits:
    memory: 256Mi
# If a quota limits critical pods (as GKE does outside kube-system), the namespace needs a ResourceQuota for them.
priorityClassName: system-cluster-critical
nodeSelector: {}
tolerations:
  - key: node-role.kubernetes.io/control-plane
    operator: Exists
  # k3s and RKE2 use these taints for dedicated servers.
  - key: node-role.kubernetes.io/etcd
    operator: Exists
  - key: CriticalAddonsOnly
    operator: Exists
podAnnotations: {}
podLabels: {}
# For example HTTPS_PROXY, or SSL_CERT_FILE with a mounted CA.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

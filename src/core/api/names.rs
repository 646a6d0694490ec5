//! Annotations, labels, object names and field managers that maint reads or writes.

use super::meta::selector::Labels;

/// API group of maint's own resources.
pub const GROUP: &str = "maint.dev";
/// Field manager for all writes. maint recognizes its own cordon by this entry in the `managedFields` of
/// `spec.unschedulable`.
pub const FIELD_MANAGER: &str = "maint";
/// `apiVersion` of every JSON document that the CLI prints.
pub const OUTPUT_API_VERSION: &str = "maint.dev/v1";

/// Node annotation: {maintenance uid, term}, written in the same request as the cordon.
pub const ANNOTATION_OWNER: &str = "maint.dev/owner";
/// Node annotation: {by, username, reason, until}. maint does not change a node that is on hold.
pub const ANNOTATION_HOLD: &str = "maint.dev/hold";
/// Node annotation that requests a reboot. Its value is the reason.
pub const ANNOTATION_REBOOT_REQUESTED: &str = "maint.dev/reboot-requested";
/// Node annotation: for each condition and label of `[requests]` that is set, the boot ID in which it was first seen.
pub const ANNOTATION_TRIGGERS: &str = "maint.dev/triggers";
/// Node annotation: {bootID, at}, written when a run or post-check has verified the node.
pub const ANNOTATION_PROVEN: &str = "maint.dev/proven";
/// Node annotation, written in the same request as [`LABEL_EXCLUDED`]: maint set that label and will remove it.
pub const ANNOTATION_EXCLUDED: &str = "maint.dev/excluded-from-load-balancers";
/// The node label that external load balancers respect, and the value that maint gives it.
pub const LABEL_EXCLUDED: (&str, &str) = ("node.kubernetes.io/exclude-from-external-load-balancers", "true");
/// Node taint with the effect `PreferNoSchedule` and no value: the node reboots after the one that is being drained.
pub const TAINT_REBOOT_PENDING: &str = "maint.dev/reboot-pending";

/// Pod annotation: "true" allows a drain to evict a pod that no controller would recreate.
pub const ANNOTATION_EVICT: &str = "maint.dev/evict";
/// Pod annotation: "false" keeps a drain from starting the pod's replacement first.
pub const ANNOTATION_SURGE: &str = "maint.dev/surge";
/// The pod label by which the ReplicaSet of a Deployment selects its pods.
pub const LABEL_TEMPLATE_HASH: &str = "pod-template-hash";
/// Pod label that holds the value of [`LABEL_TEMPLATE_HASH`] while the pod is released from its ReplicaSet.
pub const LABEL_RELEASED: &str = "maint.dev/pod-template-hash";
/// Annotation of any object that gates check: the reason why its problems only warn.
pub const ANNOTATION_EXEMPT: &str = "maint.dev/exempt";
/// Canary pod annotation: the UID of the Maintenance and the attempt number, as `uid/2`.
pub const ANNOTATION_CANARY: &str = "maint.dev/canary";
/// Cluster API pod label: "skip" or "wait-completed".
pub const LABEL_DRAIN: &str = "cluster.x-k8s.io/drain";

/// Maintenance annotation: kured's last query for the node and the response, see [`super::LastQuery`]. Any replica can
/// write it.
pub const ANNOTATION_LAST_QUERY: &str = "maint.dev/asked";
/// Maintenance annotation: a copy of the hold that ends the run. It applies even after that hold has ended.
pub const ANNOTATION_STOPPED: &str = "maint.dev/stopped";
/// Maintenance annotation: the resourceVersion that `maint halt` read. Writing it makes a status write conflict that was
/// decided before the halt.
pub const ANNOTATION_HALTED_VERSION: &str = "maint.dev/halted-version";
/// Maintenance annotation: the name of the user's earlier request that this one repeats.
pub const ANNOTATION_REPEATS: &str = "maint.dev/repeats";

/// ConfigMap that holds the halt. The CLI creates it; it must not be managed by GitOps.
pub const CONTROL_CONFIG_MAP: &str = "maint-control";
/// The author of the cancellations and of the halt with which the chart prepares its removal.
pub const UNINSTALL_AUTHOR: &str = "helm uninstall";
/// ConfigMap written by the leader: the expected API servers, the last healthy matrix and the start times of findings.
pub const STATE_CONFIG_MAP: &str = "maint-state";
/// `spec.requestedBy` of a Maintenance that kured requested.
pub const REQUESTED_BY_KURED: &str = "kured";
/// `spec.requestedBy` of a Maintenance that `[requests] max_uptime` requested.
pub const REQUESTED_BY_UPTIME: &str = "max_uptime";
/// Key of the document {by, username, at} of the last `maint unhalt` in [`CONTROL_CONFIG_MAP`].
pub const CONTROL_UNHALT_KEY: &str = "unhalt";
/// Key of the halt document {by, username, reason, since, until} in [`CONTROL_CONFIG_MAP`].
pub const CONTROL_HALT_KEY: &str = "halt";
/// Key of the document {by, username, at, through} of the last `maint breaker reset` in [`CONTROL_CONFIG_MAP`].
pub const CONTROL_BREAKER_RESET_KEY: &str = "breaker-reset";
/// Key of the last `maint shutdown` in [`CONTROL_CONFIG_MAP`], see [`super::Shutdown`].
pub const CONTROL_SHUTDOWN_KEY: &str = "shutdown";
/// Key in [`CONTROL_CONFIG_MAP`] for the nodes on which the pods of that shutdown ran, see [`super::StoppedPods`].
pub const CONTROL_STOPPED_PODS_KEY: &str = "shutdown-pods";
/// Key in [`STATE_CONFIG_MAP`] for the start time of the last shutdown whose pods the service has begun to start.
pub const STATE_SHUTDOWN_STARTING_KEY: &str = "shutdown-starting";
/// Key in [`STATE_CONFIG_MAP`] for the start time of the last shutdown that the service has ended.
pub const STATE_SHUTDOWN_ENDED_KEY: &str = "shutdown-ended";
/// Key in [`STATE_CONFIG_MAP`] for the start time of the last shutdown whose policy admits all pods but the waiting ones.
pub const STATE_SHUTDOWN_RELEASED_KEY: &str = "shutdown-released";
/// Key in [`STATE_CONFIG_MAP`] for a regular expression for `NAMESPACE/NAME` of those pods.
pub const STATE_SHUTDOWN_WAITING_KEY: &str = "shutdown-waiting";
/// Key in [`STATE_CONFIG_MAP`] for the examinations of the hosts between runs, see [`super::HostRecords`].
pub const STATE_HOSTS_KEY: &str = "hosts";
/// Key in [`STATE_CONFIG_MAP`] for the workloads that work, see [`super::WorkingRecord`].
pub const STATE_WORKING_KEY: &str = "working";
/// Key in the state ConfigMap: the accepted faults that have not recovered.
pub const STATE_ACCEPTED_KEY: &str = "accepted";
/// The ValidatingAdmissionPolicy that keeps pods from being scheduled during a shutdown, and its binding. The Roles that
/// let the service return pods to their nodes have the same name.
pub const SHUTDOWN_POLICY: &str = "maint-shutdown";
/// The ValidatingAdmissionPolicy that confines those Roles to the recorded nodes, and its binding.
pub const SHUTDOWN_SERVICE_POLICY: &str = "maint-shutdown-service";
/// Annotation of the first policy's binding, and of each pod that a start returns to its node: the start time of the shutdown.
pub const ANNOTATION_SHUTDOWN: &str = "maint.dev/shutdown";
/// Key in [`STATE_CONFIG_MAP`] for the kernel of each node, and since when it has run it.
pub const STATE_KERNELS_KEY: &str = "kernels";
/// Start of the keys in [`STATE_CONFIG_MAP`] for the runs that ended recently. The UID of the Maintenance follows.
pub const STATE_RUN_PREFIX: &str = "run.";
/// Key in [`STATE_CONFIG_MAP`] for the circuit breaker: {failedRuns, openedAt, countsFrom}.
pub const STATE_BREAKER_KEY: &str = "breaker";
/// Key of the request of `maint notify test` in [`CONTROL_CONFIG_MAP`], and of its result in [`STATE_CONFIG_MAP`].
pub const NOTIFY_TEST_KEY: &str = "notify-test";
/// Key in [`STATE_CONFIG_MAP`] for the receivers as the leader loaded them: a list of {name, kind, error, service}.
pub const STATE_RECEIVERS_KEY: &str = "receivers";
/// Key of the list of expected API servers in [`STATE_CONFIG_MAP`].
pub const STATE_API_SERVERS_KEY: &str = "api-servers";
/// Key in [`STATE_CONFIG_MAP`] for the term of the leader that last wrote it.
pub const STATE_TERM_KEY: &str = "term";
/// Key in [`STATE_CONFIG_MAP`] for the time since which the configured windows have been in effect: {digest, since}.
pub const STATE_WINDOWS_KEY: &str = "windows";
/// Key in [`STATE_CONFIG_MAP`] for the last full sweep that passed: {at, servers, nodes, line}.
pub const STATE_MATRIX_KEY: &str = "last-green-matrix";
/// Key in [`STATE_CONFIG_MAP`] for the latest sweep, as the status page shows it.
pub const STATE_GRID_KEY: &str = "latest-sweep";
/// Key in [`STATE_CONFIG_MAP`] for the start times of cluster-wide findings: a list of {gate, reason, object, since}.
pub const STATE_SINCE_KEY: &str = "since";
/// Key in [`STATE_CONFIG_MAP`] for the leader's version and effective settings: {version, term, settings}.
pub const STATE_SETTINGS_KEY: &str = "settings";
/// Key in [`STATE_CONFIG_MAP`] for the leader's latest results of queries outside the Kubernetes API.
pub const STATE_QUERIES_KEY: &str = "queries";
/// `reportingController` of every Event.
pub const REPORTING_CONTROLLER: &str = "maint.dev/maint";
/// The service account that probes the matrix, in maint's namespace.
pub const PROBE_ACCOUNT: &str = "maint-probe";
/// The canary's namespace, service account and container.
pub const CANARY: &str = "maint-canary";
/// The namespace of the Jobs of hooks.
pub const HOOKS: &str = "maint-hooks";
/// The environment variable, set to "true", without which `maint on-node` does nothing.
pub const ENV_ON_NODE: &str = "MAINT_ON_NODE";
/// The environment variable with the directories that the examination of a host reads, one on each line.
pub const ENV_DIRECTORIES: &str = "MAINT_DIRECTORIES";
/// The leader's Lease in maint's namespace.
pub const LEASE: &str = "maint";
/// The service's account, and its ClusterRoleBinding, which tells the command line maint's namespace.
pub const SERVICE_BINDING: &str = "maint";

/// Label of maint's own pods. No other pod in maint's namespace may have it.
pub const LABEL_OWN_PODS: (&str, &str) = ("app.kubernetes.io/name", "maint");

/// kured's lock annotation on its DaemonSet (flag `--lock-annotation`).
pub const ANNOTATION_KURED_LOCK: &str = "weave.works/kured-node-lock";
/// Node annotation that kured sets with `--annotate-nodes` when it first detects that a reboot is required, before it
/// checks any blockers.
pub const ANNOTATION_KURED_IN_PROGRESS: &str = "weave.works/kured-reboot-in-progress";
/// Labels that Flux's kustomize-controller and helm-controller put on the objects they apply.
pub const LABELS_FLUX: [&str; 2] = ["kustomize.toolkit.fluxcd.io/name", "helm.toolkit.fluxcd.io/name"];
/// Label of a control-plane node; k3s writes "true", kubeadm "".
pub const LABEL_CONTROL_PLANE: &str = "node-role.kubernetes.io/control-plane";
/// Label of an etcd member (k3s, RKE2).
pub const LABEL_ETCD: &str = "node-role.kubernetes.io/etcd";
/// Label of the DNS Service, its slices and pods on k3s, kubeadm and RKE2.
pub const LABEL_DNS: (&str, &str) = ("k8s-app", "kube-dns");
/// Label that ties an EndpointSlice to its Service (KEP-752).
pub const LABEL_SERVICE_NAME: &str = "kubernetes.io/service-name";
/// The namespace of the `pod-log` probe's pods, equal to the default of `[matrix] pod_log_namespace`.
pub const POD_LOG: &str = "maint-probe";
/// kured's field manager, which is its client's default.
pub const KURED_FIELD_MANAGER: &str = "kured";

/// Whether it is a lowercase RFC 1123 label, such as the name of a namespace.
pub(crate) fn is_dns_label(name: &str) -> bool {
    (1..=63).contains(&name.len())
        && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-')
        && !name.starts_with('-')
        && !name.ends_with('-')
}

/// Whether these are the labels of cluster DNS.
pub(crate) fn is_dns(labels: &Labels) -> bool {
    // Match the exact value: `node-local-dns` is only a cache, and `kube-dns-autoscaler` is not a DNS server.
    labels.get(LABEL_DNS.0).is_some_and(|value| value == LABEL_DNS.1)
}

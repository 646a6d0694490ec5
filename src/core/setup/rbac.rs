//! The RBAC table from which all roles in `deploy/` are generated.
//!
//! Read permissions are derived from [`SOURCES`]. Each write that the engine performs has its own row. No row uses a
//! wildcard, reads Secrets or grants access to containers. Where RBAC cannot restrict a permission enough, the row's
//! `why` says so.

mod manifest;

use crate::api::names::POD_LOG;
use crate::facts::{Namespaces, SOURCES, SourceSpec};

use crate::api::names;

/// maint's namespace in the manifests, equal to the default of the setting `namespace`.
pub const OWN: &str = "maint";
/// The namespace of action pods, equal to the default of `[action.pod] namespace`.
pub const ACTIONS: &str = "maint-actions";
/// kured's namespace in its upstream manifest and chart documentation.
pub const KURED: &str = "kube-system";
/// events.k8s.io/v1 requires this namespace for Events about cluster-scoped objects, such as Nodes and Maintenances.
const EVENTS: &str = "default";

/// The holder of a permission.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Account {
    /// The service.
    Service,
    /// A separate account for the matrix. `get nodes/proxy` allows running commands in any pod
    /// (kubernetes/kubernetes#119640), so the service's own token does not have it, and the policy `maint-probe`
    /// confines it.
    Probe,
    /// Users of the read-only subcommands: `status`, `show`, `history`, `report`, `lock show`.
    Viewer,
    /// Users and tools that run `check`, excluding the matrix.
    Checker,
    /// Users of the subcommands that make changes: `reboot`, `run`, `resume`, `cancel`, `done`, `halt`, `hold`.
    Operator,
}

impl Account {
    /// All accounts, in manifest order.
    pub const ALL: &'static [Self] = &[Self::Service, Self::Probe, Self::Viewer, Self::Checker, Self::Operator];

    /// The name of the account's roles, and of its service account if it has one.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Service => "maint",
            Self::Probe => names::PROBE_ACCOUNT,
            Self::Viewer => "maint-viewer",
            Self::Checker => "maint-checker",
            Self::Operator => "maint-operator",
        }
    }

    /// Whether this is one of maint's service accounts. The administrator binds the roles for users.
    pub const fn is_service_account(self) -> bool {
        matches!(self, Self::Service | Self::Probe)
    }
}

/// Where a permission applies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum RbacScope {
    /// Cluster-scoped objects, and all namespaces.
    Cluster,
    /// One namespace.
    Namespace(&'static str),
}

/// The directory under `deploy/` that grants a permission.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeployComponent {
    /// `deploy/base`
    Base,
    /// `deploy/pod-log`, which also removes `nodes/proxy`.
    PodLog,
    /// `deploy/probe-token`, which also removes `impersonate`.
    ProbeToken,
    /// `deploy/actions`: action `pod`.
    Actions,
    /// `deploy/canary`
    Canary,
    /// `deploy/hooks`
    Hooks,
    /// `deploy/kured`
    Kured,
    /// `deploy/surge`
    Surge,
}

/// The resource or URL that a permission applies to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RuleTarget {
    /// A resource or subresource.
    Resource {
        /// API group; empty for core.
        group: &'static str,
        /// The plural name, followed by `/subresource` for a subresource.
        resource: &'static str,
        /// Restricts the rule to these object names. Empty means all. A `list` must then select one of them by
        /// `metadata.name`, and a `create` is never allowed.
        names: &'static [&'static str],
    },
    /// A non-resource URL.
    Path(&'static str),
}

/// One permission.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Permission {
    /// The holder of the permission.
    pub account: Account,
    /// The directory that grants it.
    pub component: DeployComponent,
    /// Where it applies.
    pub scope: RbacScope,
    /// What it applies to.
    pub target: RuleTarget,
    /// The RBAC verbs.
    pub verbs: &'static [&'static str],
    /// Why it is needed. This becomes a comment in the manifest.
    pub why: &'static str,
}

/// A permission without its account: scope, target, verbs and reason.
type Row = (RbacScope, RuleTarget, &'static [&'static str], &'static str);

const fn all(group: &'static str, resource: &'static str) -> RuleTarget {
    RuleTarget::Resource { group, resource, names: &[] }
}

const fn named(group: &'static str, resource: &'static str, names: &'static [&'static str]) -> RuleTarget {
    RuleTarget::Resource { group, resource, names }
}

const CLUSTER: RbacScope = RbacScope::Cluster;
const IN_OWN: RbacScope = RbacScope::Namespace(OWN);
const COORDINATION: &str = "coordination.k8s.io";
const RBAC_GROUP: &str = "rbac.authorization.k8s.io";
const EVENTS_GROUP: &str = "events.k8s.io";

/// What the service needs in addition to `list`.
const SERVICE: &[Row] = &[
    (CLUSTER, all("", "nodes"), &["watch"], "react to node changes"),
    (CLUSTER, all("", "pods"), &["watch"], "check a pod right before its eviction, and detect when it is gone"),
    (
        CLUSTER,
        all("policy", "poddisruptionbudgets"),
        &["watch"],
        "detect when a PodDisruptionBudget allows evictions again",
    ),
    (CLUSTER, all("apps", "daemonsets"), &["watch"], "detect when kured takes its lock"),
    (
        CLUSTER,
        all("discovery.k8s.io", "endpointslices"),
        &["watch"],
        "count ready DNS endpoints between polls, and detect when an API server leaves",
    ),
    (CLUSTER, all(names::GROUP, "maintenances"), &["get", "watch"], "refresh a Maintenance and react to its changes"),
    (CLUSTER, all("", "nodes"), &["patch"], "cordon, uncordon and annotate nodes, guarded by resourceVersion"),
    (
        CLUSTER,
        all("", "nodes/status"),
        &["patch"],
        "node conditions such as MaintenanceInProgress; runs work without it",
    ),
    (CLUSTER, all("", "pods/eviction"), &["create"], "drain; pods are never deleted"),
    (CLUSTER, all(names::GROUP, "maintenances"), &["create"], "record a reboot request"),
    (
        CLUSTER,
        all(names::GROUP, "maintenances"),
        &["patch"],
        "set the finalizer, and record kured queries that reach a standby replica",
    ),
    (CLUSTER, all(names::GROUP, "maintenances/status"), &["update"], "the state of a run"),
    (CLUSTER, all(names::GROUP, "maintenancereports"), &["create"], "reports and post-checks"),
    (CLUSTER, all(names::GROUP, "maintenancereports/status"), &["update"], "reports and post-checks"),
    (CLUSTER, all(names::GROUP, "maintenances"), &["delete"], "delete finished runs, only if [retention] is set"),
    (CLUSTER, all(names::GROUP, "maintenancereports"), &["delete"], "delete old reports"),
    (
        CLUSTER,
        named("admissionregistration.k8s.io", "validatingadmissionpolicybindings", &[names::SHUTDOWN_POLICY]),
        &["get", "delete"],
        "let pods start after a shutdown",
    ),
    (IN_OWN, all(COORDINATION, "leases"), &["create"], "the leader's Lease; RBAC cannot restrict create by name"),
    (IN_OWN, named(COORDINATION, "leases", &[names::LEASE]), &["get", "update"], "the leader's Lease"),
    (IN_OWN, all("", "configmaps"), &["create"], "maint-state; RBAC cannot restrict create by name"),
    (IN_OWN, named("", "configmaps", &[names::STATE_CONFIG_MAP]), &["patch"], "persist the leader's state"),
    (
        IN_OWN,
        named("", "serviceaccounts", &[names::PROBE_ACCOUNT]),
        &["impersonate"],
        "probe the matrix, see runbooks/decisions/0009-probe-account.md",
    ),
    (IN_OWN, all(EVENTS_GROUP, "events"), &["create", "patch"], "Events about maint's own pods"),
    (
        RbacScope::Namespace(EVENTS),
        all(EVENTS_GROUP, "events"),
        &["create", "patch"],
        "Events about Nodes and Maintenances, which are cluster-scoped",
    ),
    (IN_OWN, all("", "configmaps"), &["watch"], "notify at once of a shutdown and its failure"),
];

/// Replaces `impersonate`.
const SERVICE_PROBE_TOKEN: &[Row] = &[(
    IN_OWN,
    named("", "serviceaccounts/token", &[names::PROBE_ACCOUNT]),
    &["create"],
    "a ten-minute token for the matrix; kubelets accept it directly, so it can run any command in any pod",
)];

/// Action `pod` and the pod that sets kured's sentinel.
const SERVICE_ACTIONS: &[Row] = &[(
    RbacScope::Namespace(ACTIONS),
    all("", "pods"),
    &["create", "delete"],
    "action pods; permission to create pods here is equivalent to root on every node",
)];

/// The canary and the pods that pull images, which have no permissions themselves.
const SERVICE_CANARY: &[Row] = &[(
    RbacScope::Namespace(names::CANARY),
    all("", "pods"),
    &["create", "delete"],
    "the canary and the pods that pull images; this namespace admits restricted pods only",
)];

/// The Jobs of hooks.
const SERVICE_HOOKS: &[Row] = &[(
    RbacScope::Namespace(names::HOOKS),
    all("batch", "jobs"),
    &["create", "delete"],
    "the Jobs of hooks; they can use every Secret and service account in this namespace",
)];

/// kured's lock.
const SERVICE_KURED: &[Row] = &[(
    RbacScope::Namespace(KURED),
    named("apps", "daemonsets", &["kured"]),
    &["patch"],
    "kured's lock is an annotation on its DaemonSet; RBAC cannot restrict patch to it, and kured's pods are \
     privileged",
)];

/// Released pods. The chart's pre-delete hook shares this role, so it repeats what the hook needs of the service's.
const SERVICE_SURGE: &[Row] = &[
    (
        CLUSTER,
        all("", "pods"),
        &["patch"],
        "release a pod from its ReplicaSet, and restore it; only the policy maint-surge restricts patch to a label and to tolerations",
    ),
    (CLUSTER, all("", "pods"), &["list"], "find released pods"),
    (CLUSTER, all("apps", "replicasets"), &["list"], "find released pods"),
    (CLUSTER, all("", "pods/eviction"), &["create"], "remove a released pod whose ReplicaSet is gone"),
];

/// The probe account must never get any other permission.
const PROBE: &[Row] = &[
    (CLUSTER, all("", "nodes/proxy"), &["get"], "the matrix: a new connection to every kubelet, and its /healthz"),
    (
        CLUSTER,
        RuleTarget::Path("/readyz"),
        &["get"],
        "API server readiness, in case system:public-info-viewer was removed",
    ),
];

/// Replaces `nodes/proxy`.
const PROBE_POD_LOG: &[Row] =
    &[(RbacScope::Namespace(POD_LOG), all("", "pods/log"), &["get"], "the matrix: logs of pods that write nothing")];

/// For every account that runs subcommands. The service's does so with `kubectl exec`.
const DISCOVERY: &[Row] = &[(
    CLUSTER,
    named(RBAC_GROUP, "clusterrolebindings", &[names::SERVICE_BINDING]),
    &["get"],
    "the command line finds maint's namespace in this binding",
)];

const VIEWER: &[Row] = &[
    (CLUSTER, all(names::GROUP, "maintenances"), &["get", "list", "watch"], "runs"),
    (CLUSTER, all(names::GROUP, "maintenancereports"), &["get", "list", "watch"], "reports"),
    (CLUSTER, all("", "nodes"), &["list"], "cordons, holds and verified boots"),
    (CLUSTER, all("apps", "daemonsets"), &["list"], "kured's lock, and whether kured queries maint"),
    (CLUSTER, all(RBAC_GROUP, "clusterrolebindings"), &["list"], "whether kured's namespace is trusted"),
    (CLUSTER, all(RBAC_GROUP, "clusterroles"), &["list"], "whether kured's namespace is trusted"),
    (IN_OWN, all("", "configmaps"), &["get", "list"], "halt, state and configuration"),
    (IN_OWN, all("", "pods"), &["list"], "the health of maint's replicas"),
    (IN_OWN, all("networking.k8s.io", "networkpolicies"), &["list"], "why no replica leads"),
    (IN_OWN, named(COORDINATION, "leases", &[names::LEASE]), &["get"], "the current leader"),
];

/// In addition to the viewer's permissions.
const OPERATOR: &[Row] = &[
    (
        CLUSTER,
        all(names::GROUP, "maintenances"),
        &["create", "patch"],
        "request and control runs; with deploy/actions, a Maintenance can start a privileged pod",
    ),
    (
        CLUSTER,
        all("", "nodes"),
        &["patch"],
        "hold and release nodes; RBAC cannot restrict patch to an annotation, so this also allows cordons, \
         labels and taints",
    ),
    (CLUSTER, all(names::GROUP, "maintenancereports"), &["patch"], "accept a post-check that is not clear"),
    (IN_OWN, all("", "configmaps"), &["create"], "the first halt; RBAC cannot restrict create by name"),
    (
        IN_OWN,
        named("", "configmaps", &[names::CONTROL_CONFIG_MAP]),
        &["patch"],
        "halt, unhalt, breaker reset and notify test",
    ),
];

/// Returns all permissions, in manifest order.
pub fn permissions() -> Vec<Permission> {
    let reads = reads();
    let tables: [(Account, DeployComponent, &[Row]); _] = [
        (Account::Service, DeployComponent::Base, &reads),
        (Account::Service, DeployComponent::Base, SERVICE),
        (Account::Service, DeployComponent::ProbeToken, SERVICE_PROBE_TOKEN),
        (Account::Service, DeployComponent::Actions, SERVICE_ACTIONS),
        (Account::Service, DeployComponent::Canary, SERVICE_CANARY),
        (Account::Service, DeployComponent::Hooks, SERVICE_HOOKS),
        (Account::Service, DeployComponent::Kured, SERVICE_KURED),
        (Account::Service, DeployComponent::Surge, SERVICE_SURGE),
        (Account::Probe, DeployComponent::Base, PROBE),
        (Account::Probe, DeployComponent::PodLog, PROBE_POD_LOG),
        (Account::Viewer, DeployComponent::Base, VIEWER),
        (Account::Checker, DeployComponent::Base, &reads),
        (Account::Operator, DeployComponent::Base, VIEWER),
        (Account::Operator, DeployComponent::Base, OPERATOR),
        (Account::Service, DeployComponent::Base, DISCOVERY),
        (Account::Viewer, DeployComponent::Base, DISCOVERY),
        (Account::Checker, DeployComponent::Base, DISCOVERY),
        (Account::Operator, DeployComponent::Base, DISCOVERY),
    ];

    let mut permissions = Vec::new();
    for (account, component, rows) in tables {
        for &(scope, target, verbs, why) in rows {
            permissions.push(Permission { account, component, scope, target, verbs, why });
        }
    }
    permissions
}

/// The `list` permissions for all sources. They are cluster-wide even if only some namespaces are read, because those
/// namespaces are configurable and might not exist (Longhorn's, for example). ConfigMaps are the exception.
fn reads() -> Vec<Row> {
    let mut rows: Vec<Row> = Vec::new();
    for spec @ SourceSpec { group, resource, namespaces, .. } in SOURCES {
        let scope = match namespaces {
            Namespaces::Own => IN_OWN,
            _ => CLUSTER,
        };
        let target = spec.only_name().map_or(all(group, resource), |name| named(group, resource, name));
        let row: Row = (scope, target, &["list"], "read by the gates");
        if !rows.contains(&row) {
            rows.push(row);
        }
    }
    rows
}

/// Returns the roles and bindings of a component as YAML.
pub fn manifest(component: DeployComponent) -> String {
    manifest::text(component)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Settings;

    fn has(account: Account, verb: &str, wanted: &str) -> bool {
        permissions().iter().any(|permission| {
            let same = matches!(permission.target, RuleTarget::Resource { resource, .. } if resource == wanted);
            permission.account == account && same && permission.verbs.contains(&verb)
        })
    }

    #[test]
    fn permissions_are_minimal() {
        let never = ["secrets", "pods/exec", "pods/attach", "pods/portforward", "roles", "*"];
        let verbs = ["get", "list", "watch", "create", "update", "patch", "delete", "impersonate"];
        for permission in permissions() {
            assert!(
                !permission.why.is_empty() && permission.verbs.iter().all(|verb| verbs.contains(verb)),
                "{permission:?}"
            );
            match permission.target {
                RuleTarget::Resource { group, resource, names } => {
                    assert!(!never.contains(&resource) && group != "*", "{permission:?}");
                    let gets_own = permission.verbs == ["get"] && names == [names::SERVICE_BINDING];
                    assert!(group != RBAC_GROUP || permission.verbs == ["list"] || gets_own, "{permission:?}");
                    let lifts_shutdown =
                        resource == "validatingadmissionpolicybindings" && names == [names::SHUTDOWN_POLICY];
                    let deletes = permission.verbs.contains(&"delete") && group != names::GROUP && !lifts_shutdown;
                    assert!(
                        !deletes
                            || matches!(permission.scope, RbacScope::Namespace(ACTIONS | names::CANARY | names::HOOKS)),
                        "{permission:?}"
                    );
                    let is_selected = SOURCES.iter().filter_map(SourceSpec::only_name).any(|name| name == names);
                    let narrowed = !names.is_empty() && resource != "serviceaccounts/token" && !is_selected;
                    let reads_all = names.is_empty() && permission.scope == RbacScope::Cluster;
                    assert!(resource != "configmaps" || !reads_all, "{permission:?}");
                    let blind = permission.verbs.iter().any(|verb| matches!(*verb, "create" | "list" | "watch"));
                    assert!(!(narrowed && blind), "names do not narrow these verbs: {permission:?}");
                    let acts_as_other =
                        resource == "serviceaccounts/token" || permission.verbs.contains(&"impersonate");
                    let is_probe = resource.starts_with("serviceaccounts") && names == [names::PROBE_ACCOUNT];
                    assert!(!acts_as_other || is_probe, "{permission:?}");
                    let is_base = permission.component == DeployComponent::Base;
                    assert!(resource != "serviceaccounts/token" || !is_base, "{permission:?}");
                }
                RuleTarget::Path(path) => assert_eq!(path, "/readyz"),
            }
        }
    }

    #[test]
    fn only_the_probe_account_reaches_kubelets() {
        for account in Account::ALL {
            assert_eq!(has(*account, "get", "nodes/proxy"), *account == Account::Probe, "{account:?}");
        }
        assert_eq!(permissions().iter().filter(|permission| permission.account == Account::Probe).count(), 3);
    }

    #[test]
    fn only_surge_can_change_a_pod() {
        for permission in permissions() {
            let is_pod = matches!(permission.target, RuleTarget::Resource { resource: "pods", .. });
            let changes = is_pod && permission.verbs.iter().any(|verb| matches!(*verb, "patch" | "update"));
            assert!(!changes || permission.component == DeployComponent::Surge, "{permission:?}");
        }
    }

    #[test]
    fn user_roles_cover_their_subcommands() {
        // Account, verb, resource, expected.
        let rows = [
            (Account::Viewer, "list", "maintenances", true),
            (Account::Viewer, "patch", "maintenances", false),
            (Account::Viewer, "create", "maintenances", false),
            (Account::Viewer, "patch", "configmaps", false),
            (Account::Viewer, "patch", "nodes", false),
            (Account::Viewer, "list", "daemonsets", true),
            (Account::Operator, "list", "daemonsets", true),
            (Account::Operator, "patch", "daemonsets", false),
            (Account::Checker, "list", "volumes", true),
            (Account::Checker, "create", "maintenances", false),
            (Account::Operator, "list", "maintenances", true),
            (Account::Operator, "create", "maintenances", true),
            (Account::Operator, "patch", "configmaps", true),
            (Account::Operator, "update", "maintenances/status", false),
            (Account::Operator, "create", "pods/eviction", false),
        ];
        for (account, verb, resource, wanted) in rows {
            assert_eq!(has(account, verb, resource), wanted, "{account:?} {verb} {resource}");
        }
    }

    #[test]
    fn every_source_can_be_listed_by_the_service() {
        for spec in SOURCES {
            assert!(has(Account::Service, "list", spec.resource), "{}", spec.id);
        }
    }

    #[test]
    fn namespaces_match_the_default_settings() {
        let settings = Settings::default();
        assert_eq!((settings.namespace.as_str(), settings.action.pod.namespace.as_str()), (OWN, ACTIONS));
    }
}

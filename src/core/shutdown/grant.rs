//! The right to return the stopped pods to their nodes, which `maint shutdown` gives the service.
//!
//! A role for each namespace names the pods, and belongs to the binding of the shutdown's policy. A second policy
//! confines the service to the recorded nodes. The service cannot delete that one, so it also holds if the roles are
//! orphaned.
//!
//! `maint shutdown` lets the service bind the replacements of the pods that it stops. For each of their namespaces, a
//! ClusterRole `maint-shutdown-NAMESPACE` names them, and a RoleBinding grants it there. A tenant can neither change
//! that role nor bind itself to it. The garbage collector removes both with the shutdown's policy. Until then, a stolen
//! token can start these pods before the power-off. It can also keep the roles, by orphaning them when it removes that
//! policy.
//!
//! In both cases the policy `maint-shutdown-service` limits the token. That policy stays until the next shutdown, and
//! the token cannot remove it. It allows a pod only on a node on which the last shutdown has stopped a pod of that
//! workload. It allows no annotation but maint's own in a Binding, and no label but those of the topology. It does not
//! depend on `admissionPolicies.enabled`.
//!
//! The shutdown's policy also reads two keys of ConfigMap `maint-state`. With them, the service lets the scheduler
//! place all pods but those that wait for their nodes. This gives the token nothing new, because it may also remove the
//! policy. If the API server does not find that ConfigMap, the command uses a policy without these keys, and warns.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::pod_names::{any_of, literal, of_successor};
use super::policy::{API_VERSION, POD, binding_of, config_map_kind, metadata, policy_for_bindings};
use crate::api::StoppedPods;
use crate::api::names::{ANNOTATION_SHUTDOWN, SERVICE_BINDING, SHUTDOWN_POLICY, SHUTDOWN_SERVICE_POLICY};
use crate::facts::{Facts, ShutdownPolicy};

const RBAC: &str = "rbac.authorization.k8s.io";

/// The pods that the service may bind, and where.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Grant {
    /// The UID of the binding of the shutdown's policy.
    owner: String,
    /// The names of the pods, by namespace. No set is empty, because a Role without names would allow all pods.
    pods: BTreeMap<String, BTreeSet<String>>,
    /// Patterns for `NAMESPACE/POD@NODE`.
    placements: BTreeSet<String>,
}

impl Grant {
    /// The right for the replacements that exist, and for those whose names are known beforehand.
    pub(super) fn for_stopped_pods(record: &StoppedPods, policy: &ShutdownPolicy, facts: &Facts) -> Self {
        let pending: Vec<_> = facts.target_pods.valid().filter(|pod| pod.node_name.is_none()).collect();
        let mut pods = BTreeMap::<String, BTreeSet<String>>::new();
        for stopped in &record.pods {
            let replacements = pending.iter().filter(|pod| stopped.is_succeeded_by(pod));
            let mut names: Vec<String> = replacements.map(|pod| pod.metadata.name.clone()).collect();
            if stopped.keeps_name() {
                names.push(stopped.name.clone());
            }
            for name in names {
                pods.entry(stopped.workload.namespace.clone()).or_default().insert(name);
            }
        }

        let placements = record.pods.iter().map(|pod| format!("{}@{}", of_successor(pod), literal(&pod.node)));
        Self { owner: policy.uid.clone(), pods, placements: placements.collect() }
    }

    /// Whether the policy of an earlier grant serves this one too.
    pub fn is_confined_by(&self, earlier: Option<&Self>) -> bool {
        earlier.is_some_and(|earlier| earlier.placements == self.placements)
    }

    /// The policy that confines the service, and its binding. `namespace` is the service's, and `owner` is as for
    /// [`super::policy::Rules::policy`].
    pub fn policy(&self, namespace: &str, owner: Option<&str>) -> [Value; 2] {
        // The API server copies the annotations and the labels of a Binding to the pod, and adds the node's topology.
        let expression = format!(
            "request.userInfo.username != variables.service || \
             (({POD} + '@' + object.target.name).matches(variables.recorded) && \
             object.metadata.?annotations.orValue({{}}).all(key, key == '{ANNOTATION_SHUTDOWN}') && \
             object.metadata.?labels.orValue({{}}).all(key, key.startsWith('topology.kubernetes.io/')))"
        );
        let variables = [
            ("service", format!("'system:serviceaccount:{}:{SERVICE_BINDING}'", literal(namespace))),
            ("recorded", any_of(&self.placements)),
        ];
        let message = "maint may only return a pod to the node on which a shutdown has stopped it";

        let metadata = metadata(SHUTDOWN_SERVICE_POLICY, owner);
        let mut policy = policy_for_bindings(metadata.clone(), &variables, &expression, message);
        // It reads no parameter. But an API server stops its cache of a kind until its restart when the last policy with that
        // kind goes (kubernetes#130887), and this one outlasts the shutdown's.
        policy["spec"]["paramKind"] = config_map_kind();
        [policy, binding_of(metadata)]
    }

    /// The ClusterRole and the RoleBinding for each namespace in which `earlier` has other pods. `namespace` is the
    /// service's. With a Role, a tenant could bind itself to an empty one of that name, which maint would then fill.
    pub fn roles<'a>(&'a self, earlier: Option<&Self>, namespace: &str) -> Vec<(&'a str, [Value; 2])> {
        let owner = json!({"apiVersion": API_VERSION, "kind": "ValidatingAdmissionPolicyBinding",
            "name": SHUTDOWN_POLICY, "uid": self.owner});

        let mut roles = Vec::new();
        for (name, pods) in &self.pods {
            if earlier.is_some_and(|earlier| earlier.owner == self.owner && earlier.pods.get(name) == Some(pods)) {
                continue;
            }

            let role_name = format!("{SHUTDOWN_POLICY}-{name}");
            let mut metadata = json!({"name": role_name, "ownerReferences": [owner]});
            let rule =
                json!({"apiGroups": [""], "resources": ["pods/binding"], "verbs": ["create"], "resourceNames": pods});
            let role = json!({"apiVersion": format!("{RBAC}/v1"), "kind": "ClusterRole", "metadata": metadata,
                "rules": [rule]});

            metadata["namespace"] = json!(name);
            let binding = json!({"apiVersion": format!("{RBAC}/v1"), "kind": "RoleBinding", "metadata": metadata,
                "roleRef": {"apiGroup": RBAC, "kind": "ClusterRole", "name": role_name},
                "subjects": [{"kind": "ServiceAccount", "namespace": namespace, "name": SERVICE_BINDING}]});
            roles.push((name.as_str(), [role, binding]));
        }
        roles
    }
}

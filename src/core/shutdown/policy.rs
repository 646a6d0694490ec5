//! The admission policy that keeps pods from being scheduled. It changes no workload, so nothing has to be restored.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::plan::keeps_running;
use super::pod_names::{self, any_of, literal};
use super::spared::{Spared, SparedFor};
use crate::api::StoppedPods;
use crate::api::names::{
    ANNOTATION_SHUTDOWN, SERVICE_BINDING, SHUTDOWN_POLICY, STATE_CONFIG_MAP, STATE_SHUTDOWN_RELEASED_KEY,
    STATE_SHUTDOWN_WAITING_KEY,
};
use crate::command;
use crate::config::Settings;
use crate::facts::{Facts, Namespace, Pod};

pub(super) const API_VERSION: &str = "admissionregistration.k8s.io/v1";
/// `NAMESPACE/NAME` of the pod that a Binding is for.
pub(super) const POD: &str = "(request.namespace + '/' + object.metadata.name)";
/// The most pending pods of applications that the policy names, because its size is limited.
const MAX_WAITING: usize = 100;

/// Which pods the scheduler may bind during a shutdown.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rules {
    /// The start time of the shutdown. A Binding with this annotation is admitted for any pod.
    pub since: Timestamp,
    /// The namespaces in which it may bind all pods but the `stopped` ones.
    spared: BTreeSet<String>,
    /// The namespaces that have such pods, or `waiting` ones.
    mixed: BTreeSet<String>,
    /// Patterns for those pods.
    stopped: BTreeSet<String>,
    /// Patterns for the pods that it may bind in any namespace.
    needed: BTreeSet<String>,
    /// Patterns for single pods that it may not bind in any case, because they would take the room of stopped pods.
    waiting: BTreeSet<String>,
    /// The service's namespace, if its ConfigMap exists. Two keys of that release all pods but those that wait.
    service: Option<String>,
}

impl Rules {
    /// `record` has the pods that an earlier command has stopped, whose replacements may not exist.
    pub(super) fn build(
        since: Timestamp,
        spared: &Spared,
        record: &StoppedPods,
        facts: &Facts,
        settings: &Settings,
    ) -> Self {
        let (mut stopping, mut needed) = (Vec::new(), BTreeSet::new());
        for pod in facts.target_pods.valid().filter(|pod| !pod.mirror) {
            let Some(pattern) = pod_names::of_pod(pod) else { continue };
            match keeps_running(pod, spared, settings) {
                None => stopping.push((&pod.metadata.namespace, pattern)),
                // Where the namespace is spared, only a needed pod may outweigh a similar name of one that stops.
                Some(_) if spared.namespaces.contains_key(&pod.metadata.namespace) => {
                    if spared.need_of(pod, settings).is_some() {
                        needed.insert(pattern);
                    }
                }
                Some(_) => drop(needed.insert(pattern)),
            }
        }
        for pod in &record.pods {
            if !settings.shutdown.spare_namespaces.contains(&pod.workload.namespace) {
                stopping.push((&pod.workload.namespace, pod_names::of_workload(&pod.workload, &pod.name)));
            }
        }

        let (mut mixed, mut stopped) = (BTreeSet::new(), BTreeSet::new());
        for (namespace, pattern) in stopping {
            if spared.namespaces.contains_key(namespace) {
                mixed.insert(namespace.clone());
                stopped.insert(pattern);
            }
        }

        let mut waiting = BTreeSet::new();
        for pod in facts.target_pods.valid().filter(|pod| waits_for_room(pod, record)) {
            let is_spared = keeps_running(pod, spared, settings).is_some();
            // A pod that has never run has no state to keep.
            let is_needed = spared
                .need_of(pod, settings)
                .is_some_and(|need| !matches!(need, SparedFor::State | SparedFor::AttachedState));
            // The others matter once the start has released all pods but those that wait for their nodes.
            if !is_needed && (is_spared || waiting.len() < MAX_WAITING) {
                mixed.insert(pod.metadata.namespace.clone());
                waiting.insert(format!("{}/{}", literal(&pod.metadata.namespace), literal(&pod.metadata.name)));
            }
        }

        let service = facts.config_map(settings, STATE_CONFIG_MAP).is_some().then(|| settings.namespace.clone());
        Self { since, spared: spared.namespaces.keys().cloned().collect(), mixed, stopped, needed, waiting, service }
    }

    /// These rules with what `current` stops in addition. `None` if that is nothing.
    pub(super) fn extended(&self, current: &Self) -> Option<Self> {
        let spared = &self.spared & &current.spared;
        let (mixed, stopped) = (&self.mixed | &current.mixed, &self.stopped | &current.stopped);
        let extended = Self { spared, mixed, stopped, ..self.clone() };
        (extended != *self).then_some(extended)
    }

    /// The same rules for an API server that does not find the service's ConfigMap.
    pub(super) fn without_parameter(self) -> Self {
        Self { service: None, ..self }
    }

    /// Whether the scheduler may bind most pods of the namespace.
    pub(super) fn spares(&self, namespace: &str) -> bool {
        self.spared.contains(namespace)
    }

    /// The ValidatingAdmissionPolicy. The scheduler copies its message to each pending pod. `owner` is the UID of maint's
    /// ClusterRoleBinding, with which the garbage collector removes it when maint is uninstalled.
    pub fn policy(&self, owner: Option<&str>) -> Value {
        let spared: Vec<String> = self.spared.iter().map(|namespace| format!("{}/.*", literal(namespace))).collect();
        let (is_released, unreleased) = match self.service {
            Some(_) => (
                format!(
                    "params != null && params.?data[?'{STATE_SHUTDOWN_RELEASED_KEY}'].orValue('') == variables.since"
                ),
                format!("params.?data[?'{STATE_SHUTDOWN_WAITING_KEY}'].orValue('')"),
            ),
            None => ("false".to_owned(), "''".to_owned()),
        };
        let variables = [
            ("since", format!("'{}'", self.since)),
            ("needed", any_of(&self.needed)),
            ("spared", any_of(&spared)),
            ("stopped", any_of(&self.stopped)),
            ("waiting", any_of(&self.waiting)),
            ("isReleased", is_released),
            ("unreleased", unreleased),
        ];
        let expression = format!(
            "object.metadata.?annotations[?'{ANNOTATION_SHUTDOWN}'].orValue('') == variables.since || \
             (!{POD}.matches(variables.waiting) && \
             ((variables.isReleased == true && !{POD}.matches(string(variables.unreleased))) || \
             {POD}.matches(variables.needed) || ({POD}.matches(variables.spared) && !{POD}.matches(variables.stopped))))"
        );
        let message = format!(
            "the cluster is shut down since {}; to end that, run maint start; to start the applications without maint, \
             on any node and even away from their host paths: {}",
            self.since,
            command!("kubectl delete validatingadmissionpolicybinding {SHUTDOWN_POLICY}").line()
        );

        let mut policy = policy_for_bindings(metadata(SHUTDOWN_POLICY, owner), &variables, &expression, &message);
        // A null removes the field from the policy of an earlier shutdown.
        policy["spec"]["paramKind"] = json!(self.service.as_ref().map(|_| config_map_kind()));
        policy
    }

    /// Its binding. It leaves out the namespaces in which nothing is stopped.
    pub fn binding(&self, owner: Option<&str>) -> Value {
        let mut binding = binding_of(metadata(SHUTDOWN_POLICY, owner));
        binding["metadata"]["annotations"] = json!({ANNOTATION_SHUTDOWN: self.since});

        let others = json!({"key": Namespace::NAME_LABEL, "operator": "NotIn", "values": &self.spared - &self.mixed});
        binding["spec"]["matchResources"] = json!({"namespaceSelector": {"matchExpressions": [others]}});

        binding["spec"]["paramRef"] = match &self.service {
            Some(namespace) => {
                json!({"name": STATE_CONFIG_MAP, "namespace": namespace, "parameterNotFoundAction": "Deny"})
            }
            None => Value::Null,
        };
        binding
    }
}

/// Whether the pod was pending for a lack of room before the shutdown. Once there is room, it is pending because the policy of
/// an earlier command denies it, although it replaces no stopped pod.
fn waits_for_room(pod: &Pod, record: &StoppedPods) -> bool {
    let is_denied = pod.node_name.is_none() && pod.conditions.iter().any(|one| one.message.contains(SHUTDOWN_POLICY));
    (pod.unschedulable().is_some_and(says_no_room) || is_denied)
        && !record.pods.iter().any(|stopped| stopped.is_succeeded_by(pod))
}

/// Whether the scheduler's message names a lack of resources or of host ports.
fn says_no_room(message: &str) -> bool {
    ["Insufficient ", "Too many pods", "free ports"].iter().any(|lack| message.contains(lack))
}

/// A policy with one validation for the Bindings of pods.
pub(super) fn policy_for_bindings(
    metadata: Value,
    variables: &[(&str, String)],
    expression: &str,
    message: &str,
) -> Value {
    let variables: Value = variables.iter().map(|(name, value)| json!({"name": name, "expression": value})).collect();
    json!({
        "apiVersion": API_VERSION,
        "kind": "ValidatingAdmissionPolicy",
        "metadata": metadata,
        "spec": {
            "failurePolicy": "Fail",
            "matchConstraints": {"resourceRules": [
                {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods/binding", "bindings"]},
            ]},
            "variables": variables,
            "validations": [{"expression": expression, "reason": "Forbidden", "message": message}],
        },
    })
}

/// The `paramKind` of a policy that reads a ConfigMap.
pub(super) fn config_map_kind() -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap"})
}

/// The binding of the policy with the same metadata.
pub(super) fn binding_of(metadata: Value) -> Value {
    let spec = json!({"policyName": metadata["name"], "validationActions": ["Deny"]});
    json!({"apiVersion": API_VERSION, "kind": "ValidatingAdmissionPolicyBinding", "metadata": metadata, "spec": spec})
}

pub(super) fn metadata(name: &str, owner: Option<&str>) -> Value {
    let mut references = Vec::new();
    if let Some(uid) = owner {
        references.push(json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRoleBinding",
            "name": SERVICE_BINDING, "uid": uid}));
    }
    json!({"name": name, "ownerReferences": references})
}

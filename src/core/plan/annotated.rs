//! Reboot requests from the node annotation `maint.dev/reboot-requested`.
//!
//! The write that releases the node after its reboot also removes the annotation. A run that backs out, or is not meant
//! to reboot, leaves it for the next window.

use std::collections::BTreeSet;

use jiff::Timestamp;

use crate::api::record::Maintenance;
use crate::api::{Action, SourceId, names};
use crate::config::Settings;
use crate::facts::{Facts, Node};
use crate::kured::{LockLocations, find_locks, is_gated, request};

/// The `spec.requestedBy` of these requests.
pub const REQUESTED_BY: &str = "annotation";

/// The sources that [`annotation_requests`] needs in addition to the Maintenances.
pub const ANNOTATED_SOURCES: &[SourceId] = &[SourceId::Nodes, SourceId::DaemonSets];

/// The result for an annotated node.
#[derive(Debug, Clone, PartialEq)]
pub enum AnnotationRequest {
    /// A Maintenance to create. It may already exist.
    Create(Box<Maintenance>),
    /// No action is available to reboot the node.
    NoAction {
        /// The node.
        node: String,
        /// The cause and the remedy.
        why: String,
    },
}

/// The names of the nodes that have the annotation.
pub fn annotated_nodes(facts: &Facts) -> BTreeSet<&str> {
    let wanted = facts.nodes.good().filter(|node| reason_of(node).is_some());
    wanted.map(|node| node.metadata.name.as_str()).collect()
}

/// The request for each annotated node. `records` are all Maintenances, including finished ones. Skips a node that has
/// an active Maintenance, or a recently finished one for its current boot.
pub fn annotation_requests(
    facts: &Facts,
    records: &[Maintenance],
    settings: &Settings,
    now: Timestamp,
) -> Vec<AnnotationRequest> {
    let action = unattended_action(facts, settings);
    let mut found = Vec::new();
    for node in facts.nodes.good() {
        let Some(reason) = reason_of(node) else { continue };
        let name = &node.metadata.name;
        let of_node: Vec<Maintenance> =
            records.iter().filter(|record| record.spec.node_name == *name).cloned().collect();
        match &action {
            Ok(action) => {
                let record = request::new_maintenance(node, &of_node, *action, (REQUESTED_BY, reason), now);
                found.extend(record.map(|record| AnnotationRequest::Create(Box::new(record))));
            }
            Err(why) => found.push(AnnotationRequest::NoAction { node: name.clone(), why: why.clone() }),
        }
    }
    found
}

fn reason_of(node: &Node) -> Option<&str> {
    node.metadata.annotations.get(names::ANNOTATION_REBOOT_REQUESTED).map(String::as_str)
}

/// The action for an unattended reboot: `kured` if kured queries maint, otherwise `pod` if it is enabled.
/// Fails if no action is available, or if it is unknown whether kured is installed.
pub(crate) fn unattended_action(facts: &Facts, settings: &Settings) -> Result<Action, String> {
    if is_gated(facts, settings) {
        return Ok(Action::Kured);
    }
    // If kured might be installed, a pod could bypass its lock.
    match find_locks(facts) {
        LockLocations::Unreadable(why) => Err(why),
        _ if settings.action.pod.enabled => Ok(Action::Pod),
        LockLocations::NotInstalled => {
            Err("kured is not installed and action `pod` is not enabled: set [action.pod] enabled = true, or \
                 use maint run"
                .to_owned())
        }
        LockLocations::Found(_) => {
            Err("kured does not query maint (check its --prometheus-url) and action `pod` is not enabled".to_owned())
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::facts::{DaemonSet, FailureKind, Listed, Observation};
    use crate::gates::testing::{good, node, now};

    fn daemon_set(url: &str) -> Value {
        json!({
            "metadata": {"name": "kured", "namespace": "kube-system"},
            "spec": {"template": {"spec": {"containers": [
                {
                    "name": "kured", "image": "kured:1.23.0", "args": [format!("--prometheus-url={url}")],
                    "env": [{"name": "KURED_NODE_ID", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}}],
                }]}}},
            "status": {"desiredNumberScheduled": 3, "numberReady": 3},
        })
    }

    fn facts(daemon_sets: Listed<DaemonSet>) -> Facts {
        let mut wanted = node("worker2");
        wanted["metadata"]["annotations"] = json!({"maint.dev/reboot-requested": "new kernel"});
        Facts { nodes: good(&[node("worker1"), wanted]), daemon_sets, ..Facts::default() }
    }

    #[test]
    fn annotated_node_gets_a_request_with_the_available_action() {
        let ours = "http://maint.maint/kured/$(KURED_NODE_ID)";
        let other = "http://prometheus:9090";
        let unreadable = Observation::Failed { kind: FailureKind::Server, detail: "500".into(), at: now() };
        let rows = [
            ("gated", good(&[daemon_set(ours)]), false, Ok("kured")),
            ("gated, pod too", good(&[daemon_set(ours)]), true, Ok("kured")),
            ("not gated", good(&[daemon_set(other)]), true, Ok("pod")),
            ("no kured", good(&[]), true, Ok("pod")),
            ("no action", good(&[]), false, Err("kured is not installed")),
            ("kured queries another server", good(&[daemon_set(other)]), false, Err("kured does not query maint")),
            ("unreadable", unreadable, true, Err("cannot read DaemonSets")),
        ];
        for (row, daemon_sets, pod, wanted) in rows {
            let facts = facts(daemon_sets);
            let mut settings = Settings::default();
            settings.action.pod.enabled = pod;
            assert_eq!(annotated_nodes(&facts).into_iter().collect::<Vec<_>>(), ["worker2"], "{row}");
            let found = annotation_requests(&facts, &[], &settings, now());
            match (found.as_slice(), wanted) {
                ([AnnotationRequest::Create(record)], Ok(action)) => {
                    assert_eq!(record.metadata.name.as_deref(), Some("worker2-bootwork-1"), "{row}");
                    let spec = &record.spec;
                    assert_eq!((spec.action.as_str(), spec.trigger.as_str()), (action, "unattended"), "{row}");
                    assert_eq!(
                        (spec.requested_by.as_str(), spec.reason.as_str()),
                        ("annotation", "new kernel"),
                        "{row}"
                    );
                }
                ([AnnotationRequest::NoAction { node, why }], Err(wanted)) => {
                    assert!(node == "worker2" && why.starts_with(wanted), "{row}: {why}");
                }
                (found, wanted) => panic!("{row}: {found:?} instead of {wanted:?}"),
            }
        }
    }

    #[test]
    fn node_with_an_active_maintenance_is_skipped() {
        let facts = facts(good(&[]));
        let mut settings = Settings::default();
        settings.action.pod.enabled = true;
        let mut record = Maintenance::new(
            "worker2-x",
            crate::api::record::MaintenanceSpec { node_name: "worker2".into(), ..Default::default() },
        );
        assert_eq!(annotation_requests(&facts, std::slice::from_ref(&record), &settings, now()), []);
        record.spec.node_name = "worker1".into();
        assert_eq!(annotation_requests(&facts, &[record], &settings, now()).len(), 1);
    }
}

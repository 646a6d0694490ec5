//! How to keep the DNS pods on different nodes. Kubernetes never moves a running pod by itself.

use crate::api::names::LABEL_DNS;
use crate::api::{Remediation, SelfResolving};
use crate::command;
use crate::facts::{Constraints, Node, Pod, Taints};
use crate::gates::GateInput;
use crate::text::quoted;

/// Whether the pod's replacement waits for a free node rather than join another replica.
pub(super) fn stays_apart(pod: &Pod) -> bool {
    pod.spreading.terms.iter().any(|term| term.is_strict && term.selector.matches(&pod.metadata.labels))
}

/// For pods that share a node. Deleting one lasts only if the next drain need not join them again.
pub(super) fn move_a_pod(input: &GateInput<'_>, pods: &[&Pod], wanted: usize) -> Remediation {
    let Some(pod) = pods.iter().copied().filter(|pod| pod.deployment().is_some()).find(|pod| shares_node(pod, pods))
    else {
        return by_user("a DNS pod to be moved to another node".to_owned());
    };
    if !stays_apart(pod) && input.facts.nodes.valid().filter(|node| accepts(input, node, pod)).count() <= wanted {
        return spread(Some(pod));
    }
    let (namespace, name) = (quoted(&pod.metadata.namespace), quoted(&pod.metadata.name));
    by_user(format!(
        "a pod to move, once another node is available: {}",
        command!("kubectl -n {namespace} delete pod {name}")
    ))
}

fn shares_node(pod: &Pod, pods: &[&Pod]) -> bool {
    pods.iter().filter(|other| other.node_name == pod.node_name).count() > 1
}

fn accepts(input: &GateInput<'_>, node: &Node, pod: &Pod) -> bool {
    !node.is_ignored_and_down(input.settings) && Constraints::for_pod(pod, input.facts).allow(node, Taints::All)
}

/// For a cluster without a spare node. The old pods count during the rollout, so both new ones can land on one node.
pub(super) fn spread(pod: Option<&Pod>) -> Remediation {
    let Some((pod, name)) = pod.and_then(|pod| Some((pod, pod.deployment()?))) else {
        return by_user("a topology spread constraint with DoNotSchedule for the DNS pods".to_owned());
    };
    let (key, value) = LABEL_DNS;
    let constraint = format!(
        r#"{{"maxSkew":1,"topologyKey":"kubernetes.io/hostname","whenUnsatisfiable":"DoNotSchedule",{}}}"#,
        format_args!(r#""labelSelector":{{"matchLabels":{{"{key}":"{value}"}}}}"#)
    );
    let patch = format!(r#"{{"spec":{{"template":{{"spec":{{"topologySpreadConstraints":[{constraint}]}}}}}}}}"#);
    by_user(format!(
        "this patch, then one pod deleted if they share a node after the rollout: {}",
        command!(
            "kubectl -n {} patch deployment {} -p {}",
            quoted(&pod.metadata.namespace),
            quoted(name),
            quoted(&patch)
        )
    ))
}

fn by_user(needs: String) -> Remediation {
    Remediation { needs, heals: SelfResolving::No, wait_ends: None }
}

//! How many replicas the DNS Deployment asks for. k3s starts with one, and no wait adds another.

use serde_json::json;

use super::placement::is_single_node;
use crate::api::names::LABEL_DNS;
use crate::api::{Fix, Moment, Status};
use crate::command;
use crate::facts::{Deployment, Facts, HorizontalPodAutoscaler};
use crate::gates::{GateInput, Problem};
use crate::text::quoted;

/// What each shortage needs in a cluster of one node.
pub(crate) const ON_ONE_NODE: &str = "a second node, or `min_replicas = 1` and `min_nodes = 1` under [coredns]";

/// The Deployment of the DNS pods.
pub(crate) fn deployment(facts: &Facts) -> Option<&Deployment> {
    let (key, value) = LABEL_DNS;
    facts.deployments.valid().find(|deployment| deployment.pod_labels.get(key).is_some_and(|found| found == value))
}

/// Whether an autoscaler sets the replicas by the size of the cluster.
pub(crate) fn has_proportional_autoscaler(facts: &Facts) -> bool {
    facts.deployments.valid().any(|other| other.is_proportional_autoscaler() && other.replicas > 0)
}

/// The HorizontalPodAutoscaler of the DNS Deployment.
pub(crate) fn autoscaler<'a>(facts: &'a Facts, dns: &Deployment) -> Option<&'a HorizontalPodAutoscaler> {
    facts.horizontal_pod_autoscalers.valid().find(|autoscaler| autoscaler.target.1 == dns.metadata.name)
}

/// The DNS Deployment, if it is known to want one replica, and no autoscaler asks for more.
pub(crate) fn single_by_design(facts: &Facts) -> Option<&Deployment> {
    let dns = deployment(facts)?;
    let is_known = facts.deployments.is_complete() && facts.horizontal_pod_autoscalers.is_complete();
    let asks_for_more = autoscaler(facts, dns).is_some_and(|own| own.min_replicas.max(own.desired_replicas) > 1)
        || has_proportional_autoscaler(facts);
    (is_known && dns.replicas == 1 && !asks_for_more).then_some(dns)
}

/// Gives a shortage before a run its fix, if the cluster has too few nodes or asks for too few replicas.
pub(crate) fn with_fix(input: &GateInput<'_>, problem: Problem) -> Problem {
    let (facts, minimum) = (input.facts, &input.settings.coredns);
    if input.moment != Moment::Start || problem.status != Status::Block {
        return problem;
    }
    if minimum.min_nodes > 1 && is_single_node(input) {
        return problem.needs_more_nodes(ON_ONE_NODE);
    }

    let wanted = i64::from(minimum.min_replicas.max(minimum.min_nodes));
    let Some(dns) = deployment(facts).filter(|dns| dns.replicas < wanted) else { return problem };
    if has_proportional_autoscaler(facts) {
        return problem
            .lasting()
            .needs(format!("a minimum of {wanted} replicas in the ConfigMap of the DNS autoscaler"));
    }

    // An autoscaler would undo a change of the Deployment.
    let namespace = quoted(&dns.metadata.namespace);
    let command = match autoscaler(facts, dns) {
        Some(own) if own.min_replicas >= wanted => return problem,
        Some(own) => {
            let patch = json!({"spec": {"minReplicas": wanted, "maxReplicas": own.max_replicas.max(wanted)}});
            command!(
                "kubectl -n {namespace} patch hpa {} -p {}",
                quoted(&own.metadata.name),
                quoted(&patch.to_string())
            )
        }
        None => command!("kubectl -n {namespace} scale deployment/{} --replicas={wanted}", quoted(&dns.metadata.name)),
    };

    let needs = format!("more DNS replicas: {command}");
    problem.needs(needs).fixed_by(Fix { purpose: "to add a DNS replica", command, at_source: None })
}

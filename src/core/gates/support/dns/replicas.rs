//! How many replicas the DNS Deployment asks for. k3s starts with one, and no wait adds another.

use crate::api::names::LABEL_DNS;
use crate::api::{Fix, Moment, Status};
use crate::command;
use crate::facts::{Deployment, Facts};
use crate::gates::{GateInput, Problem};
use crate::text::quoted;

/// The Deployment of the DNS pods.
pub(crate) fn deployment(facts: &Facts) -> Option<&Deployment> {
    let (key, value) = LABEL_DNS;
    facts.deployments.valid().find(|deployment| deployment.pod_labels.get(key).is_some_and(|found| found == value))
}

/// Whether an autoscaler sets the replicas by the size of the cluster.
pub(crate) fn has_proportional_autoscaler(facts: &Facts) -> bool {
    facts.deployments.valid().any(|other| other.is_proportional_autoscaler() && other.replicas > 0)
}

/// The DNS Deployment, if it is known to want one replica, and no autoscaler asks for more.
pub(crate) fn single_by_design(facts: &Facts) -> Option<&Deployment> {
    let (dns, autoscalers) = (deployment(facts)?, &facts.horizontal_pod_autoscalers);
    let mut own = autoscalers.valid().filter(|autoscaler| autoscaler.target.1 == dns.metadata.name);

    let is_known = facts.deployments.is_complete() && autoscalers.is_complete();
    let asks_for_more = own.any(|autoscaler| autoscaler.min_replicas > 1) || has_proportional_autoscaler(facts);
    (is_known && dns.replicas == 1 && !asks_for_more).then_some(dns)
}

/// Gives a shortage before a run its fix, if the Deployment asks for too few replicas.
pub(crate) fn with_fix(input: &GateInput<'_>, problem: Problem) -> Problem {
    let wanted = input.settings.coredns.min_replicas.max(input.settings.coredns.min_nodes);
    let is_shortage = input.moment == Moment::Start && problem.status == Status::Block;
    let Some(dns) = deployment(input.facts).filter(|dns| is_shortage && dns.replicas < i64::from(wanted)) else {
        return problem;
    };

    let (namespace, name) = (quoted(&dns.metadata.namespace), quoted(&dns.metadata.name));
    let command = command!("kubectl -n {namespace} scale deployment/{name} --replicas={wanted}");
    let needs = format!("more DNS replicas: {command}");
    problem.lasting().needs(needs).fixed_by(Fix { purpose: "to add a DNS replica", command, at_source: None })
}

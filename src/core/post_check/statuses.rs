//! Check `statuses`: the components that write the statuses of volumes and databases are Ready in this boot. Until then,
//! the API shows what they wrote before the power-off, which is usually healthy.

use super::containers::PodStatuses;
use super::{PassResult, PostCheckInput, checks};
use crate::api::{Evidence, GateId, Part, Policy, Reason, Subject};
use crate::config::Settings;
use crate::facts::{Facts, Node, Pod, cnpg, longhorn};
use crate::gates::{Check, GateInput, is_instance_manager, spec_of};

pub(super) fn statuses<'a>(check: &mut Check<'a>, _: &PostCheckInput<'a>, input: &'a GateInput<'a>) -> PassResult {
    let Some(nodes) = checks::checked_nodes(check, input) else { return String::new().into() };
    let (facts, settings) = (input.facts, input.settings);
    let statuses = PodStatuses::from_facts(facts, settings);
    let is_required = |gate| spec_of(gate).is_some_and(|gate| gate.policy(settings) == Policy::Require);

    // Gate `nodes-ready` reports the other nodes.
    let ready = nodes.into_iter().filter(|node| node.is_ready() && is_required(GateId::LonghornSystem));
    let mut writers: Vec<Subject> =
        ready.filter_map(|node| unready_longhorn(node, &statuses, facts, settings)).map(Subject::verbatim).collect();
    if is_required(GateId::Databases) && is_operator_unready(&statuses, facts) {
        writers.push(Part::DatabaseOperator.into());
    }

    for writer in writers {
        let message = format!("{writer} is not Ready in this boot, so its statuses may predate the power-off");
        check.unknown(Reason::ObservationStale, message, Evidence::new(writer, "Ready pods", "0", ">= 1"));
    }
    "no status is known to be from an earlier boot".to_owned().into()
}

/// Names the component of Longhorn that is not Ready on the node, if its manager's pod was listed.
pub(crate) fn unready_longhorn(
    node: &Node,
    statuses: &PodStatuses<'_>,
    facts: &Facts,
    settings: &Settings,
) -> Option<String> {
    let name = &node.metadata.name;
    let of_longhorn = facts.workload_pods.valid().filter(|pod| pod.metadata.namespace == settings.longhorn.namespace);
    let here: Vec<&Pod> = of_longhorn.filter(|pod| pod.node_name.as_ref() == Some(name)).collect();
    if !here.iter().any(|pod| is_manager(pod)) {
        return None;
    }
    if !here.iter().any(|pod| is_manager(pod) && statuses.is_ready(pod)) {
        return Some(format!("Longhorn's manager on {name}"));
    }

    // Longhorn starts no instance manager on a cordoned node.
    let is_expected = !node.unschedulable && facts.longhorn_instance_managers.valid().any(|one| one.node == *name);
    let is_running = here.iter().any(|pod| is_instance_manager(pod) && statuses.is_ready(pod));
    (is_expected && !is_running).then(|| format!("Longhorn's instance manager on {name}"))
}

fn is_manager(pod: &Pod) -> bool {
    pod.controller.as_ref().is_some_and(|owner| owner.name == longhorn::MANAGER)
}

/// Gate `databases` reports an operator that has no pod.
fn is_operator_unready(statuses: &PodStatuses<'_>, facts: &Facts) -> bool {
    let pods = || facts.workload_pods.valid().filter(|pod| cnpg::is_operator(&pod.metadata) && !pod.is_finished());
    facts.cnpg_clusters.valid().next().is_some() && pods().next().is_some() && !pods().any(|pod| statuses.is_ready(pod))
}

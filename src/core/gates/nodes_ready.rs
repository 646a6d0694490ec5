//! Gate `nodes-ready`: the other nodes are healthy.
//!
//! Checks: each node is Ready and has a fresh Lease, no resource pressure and an available network. Failing workers
//! only warn while there are fewer of them than `max_unavailable`. A worker in an unknown state counts as failing. The
//! limit never applies to control-plane nodes. A worker that another run maintains in parallel is not checked.
//!
//! At `verify`, other nodes only warn, so that they do not keep the target cordoned. The planner freezes the queue and
//! pages instead. At `settle`, the target is checked too, and a failure that existed at the start only warns.
//!
//! When unknown: `MemoryPressure`, `DiskPressure` or `PIDPressure` is missing, because a kubelet always reports them.
//! `NetworkUnavailable` is optional: only some cloud providers and network plugins set it.

use std::collections::{BTreeMap, BTreeSet};

use super::support::baseline::was_failing;
use super::support::nodes;
use super::support::nodes::is_other_worker;
use super::support::parallel::tolerated_failures;
use super::support::reading::required;
use super::{Batch, Check, GateInput, GateSpec, Options, Problem};
use crate::api::{Evidence, Finding, GateId, Moment, Policy, Reason, SourceId, Status, Subject};
use crate::facts::{Lease, Node, TriState};

/// The registry entry of this gate.
pub(super) const GATE: GateSpec = GateSpec {
    id: GateId::NodesReady,
    moments: &[Moment::Start, Moment::Cordoned, Moment::Handover, Moment::Verify, Moment::Settle],
    reads: &[SourceId::Nodes, SourceId::Leases],
    reasons: &[
        Reason::NodeNotReady,
        Reason::NodeLeaseStale,
        Reason::NodeClockBehind,
        Reason::NodeUnderPressure,
        Reason::NodeNetworkUnavailable,
    ],
    default_policy: Policy::Require,
    doc: "other nodes are Ready, with a fresh Lease, no pressure and an available network",
    check,
    options: Options { batch: Batch::UniformExcept(unhealthy_nodes), ..Options::DEFAULT },
};

const PRESSURES: [&str; 3] = ["MemoryPressure", "DiskPressure", "PIDPressure"];

fn check(input: &GateInput<'_>) -> Finding {
    let mut check = Check::new(GateId::NodesReady, input);
    let all = required(&mut check, SourceId::Nodes, &input.facts.nodes);
    // If Leases cannot be read, the check records an unknown. The conditions are still checked.
    let leases = required(&mut check, SourceId::Leases, &input.facts.leases);
    let Some(all) = all else { return check.finish_early() };
    let leases = leases.map(by_node);

    let mut checked = nodes::idle_others(input, &all);
    if input.moment == Moment::Settle {
        checked.extend(all.iter().copied().filter(|node| node.metadata.name == input.target));
    }
    let count = checked.len();
    let failing: Vec<(&Node, Vec<Problem>)> = checked
        .into_iter()
        .map(|node| (node, problems(input, node, leases.as_ref())))
        .filter(|(_, problems)| !problems.is_empty())
        .collect();
    let workers = failing.iter().filter(|(node, _)| is_other_worker(input, node)).count();
    let limit = tolerated_failures(input);
    let tolerated = u32::try_from(workers).unwrap_or(u32::MAX) < limit;
    for (node, problems) in failing {
        for problem in problems {
            add(input, &mut check, problem, (tolerated && is_other_worker(input, node)).then_some(limit));
        }
    }
    let noun = if input.moment == Moment::Settle { "node" } else { "other node" };
    let (subject, verb) = (crate::text::count(count, noun), crate::text::plural(count, "is", "are"));
    check.finish(format!("{subject} {verb} Ready and healthy (Lease, conditions)"))
}

/// Indexes Leases by node, to avoid a quadratic scan in large clusters.
fn by_node(leases: Vec<&Lease>) -> BTreeMap<&str, &Lease> {
    let of_nodes = leases.into_iter().filter(|lease| lease.metadata.namespace == Lease::NODE_NAMESPACE);
    of_nodes.map(|lease| (lease.metadata.name.as_str(), lease)).collect()
}

/// The nodes that have at least one problem.
fn unhealthy_nodes<'a>(input: &'a GateInput<'a>) -> BTreeSet<&'a str> {
    let leases =
        required(&mut Check::new(GateId::NodesReady, input), SourceId::Leases, &input.facts.leases).map(by_node);
    let unhealthy = input.facts.nodes.valid().filter(|node| !problems(input, node, leases.as_ref()).is_empty());
    unhealthy.map(|node| node.metadata.name.as_str()).collect()
}

/// `tolerated` is the limit under which the problem only warns, if it does.
fn add(input: &GateInput<'_>, check: &mut Check<'_>, problem: Problem, tolerated: Option<u32>) {
    check.push(if input.moment == Moment::Verify {
        problem.excused(&format!("this does not keep {} cordoned, but no other run will start", input.target))
    } else if let Some(limit) = tolerated {
        problem.excused(&format!("tolerated while fewer than {limit} workers are failing (max_unavailable)"))
    } else if input.moment == Moment::Settle
        && problem.evidence.iter().any(|evidence| was_failing(input, GateId::NodesReady, evidence))
    {
        problem.excused("already the case before the run")
    } else {
        problem
    });
}

fn problems(input: &GateInput<'_>, node: &Node, leases: Option<&BTreeMap<&str, &Lease>>) -> Vec<Problem> {
    // The node lifecycle controller sets the other conditions of an unresponsive node to Unknown. Reporting them would
    // be redundant.
    if let Some((message, since, evidence)) = nodes::not_ready(node) {
        let since_text = since.map_or_else(String::new, |since| format!(", since {since}"));
        let message = format!("{message}{since_text}");
        return vec![Problem::block(Reason::NodeNotReady, message, evidence).since(since)];
    }
    let name = node.metadata.name.as_str();
    let lease = leases.and_then(|leases| nodes::lease_problem(input, node, leases.get(name).copied()));
    let mut found: Vec<Problem> = lease.into_iter().collect();
    found.extend(PRESSURES.into_iter().filter_map(|kind| {
        let wrong = condition(node, kind, Reason::NodeUnderPressure);
        if node.condition(kind).is_none() { Some(missing(node, kind)) } else { wrong }
    }));
    found.extend(condition(node, "NetworkUnavailable", Reason::NodeNetworkUnavailable));
    found
}

/// Checks a condition that must be False. Returns `None` if it is False or missing.
fn condition(node: &Node, kind: &str, reason: Reason) -> Option<Problem> {
    let found = node.condition(kind)?;
    let name = &node.metadata.name;
    let (status, message) = match found.status {
        TriState::False => return None,
        TriState::True => (Status::Block, format!("node {name} has {kind} ({})", found.reason)),
        TriState::Unknown => {
            (Status::Unknown, format!("condition {kind} of node {name} is Unknown ({})", found.reason))
        }
    };
    let since = found.last_transition;
    let since_text = since.map_or_else(String::new, |since| format!(", since {since}"));
    let evidence = Evidence::new(Subject::node(name), field(kind), found.status.as_str(), "False");
    Some(Problem::new(status, reason, format!("{message}{since_text}"), evidence).since(since))
}

fn missing(node: &Node, kind: &str) -> Problem {
    let name = &node.metadata.name;
    let message = format!("node {name} is missing the required {kind} condition");
    let evidence = Evidence::new(Subject::node(name), field(kind), "missing", "False");
    Problem::unknown(Reason::ObservationMalformed, message, evidence)
}

fn field(kind: &str) -> String {
    format!("status.conditions[{kind}]")
}

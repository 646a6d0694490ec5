//! Check `pod-network`: pods reach DNS from each node that has booted, according to the service's canaries.

use std::collections::BTreeMap;

use super::{PassResult, PostCheckInput, SHOWN, checks};
use crate::api::{Evidence, Reason, SelfResolving, Subject};
use crate::facts::{Facts, Node};
use crate::gates::canary::records::{CanaryRecord, CanaryRecords, Network, why_not_between_runs};
use crate::gates::canary::{Protocol, describe_denial, describe_fault, has_run};
use crate::gates::{Check, GateInput, Problem};
use crate::text::list;

pub(super) fn pod_network<'a>(check: &mut Check<'a>, _: &PostCheckInput<'a>, input: &'a GateInput<'a>) -> PassResult {
    let GateInput { facts, settings, .. } = *input;
    let records = CanaryRecords::stored(facts, settings);
    if let Some(why) = why_not_between_runs(facts, settings) {
        return PassResult::skipped(format!("pod network not checked ({why})"));
    }
    if records.0.is_empty() {
        return PassResult::skipped("pod network not checked (the service has run no canary)");
    }
    let Some(checked) = checks::checked_nodes(check, input) else { return String::new().into() };

    let (mut summary, mut pending) = (Summary::default(), Vec::new());
    for node in with_peers(checked, &records, facts) {
        let name = node.metadata.name.as_str();
        if has_run(node, facts) {
            summary.skip("a run is in flight", name);
            continue;
        }

        let is_lasting = records.of_boot(node).is_some_and(CanaryRecord::has_lasting_failure);
        match records.network(node, facts, settings.canary.max_lost) {
            Network::Works(denied) if denied.len() == Protocol::ALL.len() => {
                summary.skip(&describe_denial(&denied), name);
            }
            Network::Works(denied) => {
                summary.working.push(name);
                if summary.note.is_none() && !denied.is_empty() {
                    summary.note = Some(describe_denial(&denied));
                }
            }
            Network::Loses(result) => {
                let problem = fault(Reason::CanaryFailed, name, describe_fault(name, result));
                check.push(problem.needs("working routes and firewall rules between the nodes").lasting_if(is_lasting));
            }
            Network::TimedOut(why) => {
                let message = format!("the canary has timed out on node {name}: {why}");
                check.push(fault(Reason::CanaryTimedOut, name, message).needs("the node to be able to run pods"));
            }
            Network::Pending => pending.push(name),
            Network::NotChecked(why) => summary.skip(&format!("the canary cannot run: {why}"), name),
            Network::Untested => {}
        }
    }

    // Beside a fault, the other nodes are asked again and again.
    if !check.is_blocking() {
        for name in pending {
            let message = format!("the service has not finished testing the pod network of node {name}");
            check.unknown(Reason::PodNetworkNotTested, message, evidence(name, "no result"));
        }
    }
    summary.finish()
}

/// The Ready nodes among these, and the peers of those that have booted.
fn with_peers<'a>(checked: Vec<&'a Node>, records: &CanaryRecords, facts: &'a Facts) -> Vec<&'a Node> {
    let mut all: Vec<&Node> = checked.into_iter().filter(|node| node.is_ready()).collect();
    let peers: Vec<&Node> =
        all.iter().filter(|node| !node.is_verified()).flat_map(|node| records.peers(node, facts)).collect();

    all.extend(peers);
    // A node that has booted is more likely the cause.
    all.sort_by_key(|node| (node.is_verified(), node.metadata.name.as_str()));
    all.dedup_by_key(|node| node.metadata.name.as_str());
    all
}

fn evidence(node: &str, value: &str) -> Evidence {
    Evidence::new(Subject::node(node), "canary", value, "passed")
}

fn fault(reason: Reason, node: &str, message: String) -> Problem {
    let problem = Problem::block(reason, message, evidence(node, "failed"));
    // Unlike a run, the service repeats the canary by itself.
    let outlook = problem.outlook.clone().with_resolution(SelfResolving::Perhaps, None);
    problem.with_outlook(outlook)
}

/// Which nodes have passed, and why the others were not checked.
#[derive(Default)]
struct Summary<'a> {
    working: Vec<&'a str>,
    note: Option<String>,
    skipped: BTreeMap<String, Vec<&'a str>>,
}

impl<'a> Summary<'a> {
    fn skip(&mut self, why: &str, node: &'a str) {
        self.skipped.entry(why.to_owned()).or_default().push(node);
    }

    fn finish(self) -> PassResult {
        if self.working.is_empty() && self.skipped.is_empty() {
            return PassResult::skipped("pod network not checked (no node is on an unverified boot)");
        }

        let mut parts = Vec::new();
        if !self.working.is_empty() {
            parts.push(format!("the latest canary reached DNS from {}", list(&self.working, SHOWN)));
        }
        parts.extend(self.note);
        for (why, nodes) in &self.skipped {
            parts.push(format!("pod network not checked ({why}): {}", list(nodes, SHOWN)));
        }
        PassResult { is_skipped: !self.skipped.is_empty(), ..parts.join("; ").into() }
    }
}

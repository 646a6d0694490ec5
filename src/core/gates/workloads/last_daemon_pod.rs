//! Keeps a reboot from taking the last working pod of a DaemonSet whose other pods a user has given up.
//!
//! Such an acceptance lets the pod fail on one node after another, for as long as the DaemonSet serves somewhere.

use crate::api::{Evidence, Reason};
use crate::facts::accepted::Accepted;
use crate::facts::working::is_stable;
use crate::facts::{DaemonSet, Facts};
use crate::gates::accepted::daemon_pods;
use crate::gates::{Check, GateInput, Problem};
use crate::text::quoted;

pub(super) fn check<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>) {
    for set in at_stake(input) {
        let (object, node) = (set.metadata.subject("DaemonSet"), input.target);
        let message = format!("{object} works only on {node}, and a reboot may break that pod like the others");
        let evidence = Evidence::new(object, "working pods on other nodes", "0", ">= 1");

        let accept = crate::code!("maint resume {} --accept", quoted(node));
        let needs = format!("a working pod on another node, or {accept} once the node has a request");
        check.push(Problem::block(Reason::DaemonSetLastPodOnTarget, message, evidence).needs(needs));
    }
}

/// The accepted DaemonSets that would have no working pod without the target's, unless a user has accepted that too.
/// A pod that was not read does not count as working.
fn at_stake<'a>(input: &GateInput<'a>) -> Vec<&'a DaemonSet> {
    let GateInput { facts, settings, now, .. } = *input;
    if !input.scope.reboots {
        return Vec::new();
    }

    let accepted = Accepted::from_facts(facts, settings, now);
    facts
        .daemon_sets
        .valid()
        .filter(|set| must_keep_a_pod(set, &accepted, facts) && works_only_on_target(input, set))
        .collect()
}

/// Whether the DaemonSet's fault is accepted, but only while some of its pods work.
fn must_keep_a_pod(set: &DaemonSet, accepted: &Accepted, facts: &Facts) -> bool {
    let own = accepted.workloads().filter(|(_, fault)| fault.daemon_set(facts).is_some_and(|named| named == set));
    own.map(|(_, fault)| fault.ready).min().is_some_and(|least| least > 0)
}

fn works_only_on_target(input: &GateInput<'_>, set: &DaemonSet) -> bool {
    let mut pods = daemon_pods(set, input.facts);
    pods.remove(input.target).is_some_and(|pod| is_stable(pod, input.now))
        && !pods.into_values().any(|pod| is_stable(pod, input.now))
}

//! Warns if the node has the last Ready pod of a DaemonSet that announces addresses, such as that of the API.

use crate::api::{Evidence, Reason};
use crate::facts::components::announces_addresses;
use crate::facts::{DaemonSet, Facts};
use crate::gates::{Check, GateInput};

/// The announcing DaemonSets of which one pod is Ready, although there should be more.
pub(super) fn down_to_one(facts: &Facts) -> impl Iterator<Item = &DaemonSet> {
    facts.daemon_sets.valid().filter(|set| set.ready == 1 && set.lacks_pods() && is_announcer(set))
}

fn is_announcer(set: &DaemonSet) -> bool {
    set.containers.iter().any(|container| announces_addresses(&container.image))
}

pub(super) fn check(check: &mut Check<'_>, input: &GateInput<'_>) {
    let target = input.target;
    for set in down_to_one(input.facts) {
        if set.pods_by_node(input.facts.target_pods.valid()).get(target).is_some_and(|pod| pod.is_ready()) {
            let object = set.metadata.subject("DaemonSet");
            let message = format!(
                "{object} is Ready only on {target}, so the addresses that it announces are unreachable during the reboot"
            );
            let evidence = Evidence::new(object, format!("Ready pods outside {target}"), "0", ">= 1");
            check.warn(Reason::NodeServiceNotReady, message, evidence);
        }
    }
}

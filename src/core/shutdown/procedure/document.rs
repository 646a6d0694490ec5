//! Builds the document of a shutdown.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::api::{Phase, Shutdown, WorkingPods, after};
use crate::config::Settings;
use crate::drain::is_pinned;
use crate::facts::{Facts, Node, Restriction, cnpg};
use crate::post_check::working_pods;
use crate::shutdown::order::is_primary;

/// A shutdown that follows an unfinished one keeps what that knew of the pods that it has stopped.
pub(super) fn new(
    by: &str,
    earlier: &Restriction<Shutdown>,
    facts: &Facts,
    settings: &Settings,
    now: Timestamp,
) -> Shutdown {
    let (mut workloads, mut pinned_databases) = match earlier {
        Restriction::Active(earlier) => (earlier.workloads.clone(), earlier.pinned_databases.clone()),
        _ => (WorkingPods::default(), BTreeMap::new()),
    };
    workloads = workloads.merged(&working_pods(facts, settings, now).unwrap_or_default());

    for pod in facts.target_pods.valid().filter(|pod| is_primary(pod, facts)) {
        let Some((cluster, node)) = cnpg::instance_of(pod).zip(pod.node_name.as_ref()) else { continue };
        let name = format!("{}/{cluster}", pod.metadata.namespace);
        if is_pinned(pod, node, facts) && pinned_databases.values().all(|names| !names.contains(&name)) {
            pinned_databases.entry(node.clone()).or_default().push(name);
        }
    }

    let now = Timestamp::from_second(now.as_second()).unwrap_or(now);
    let since = earlier.document().map_or(now, |earlier| now.max(after(earlier.since, 1)));
    let boots = boots(earlier.active(), facts, settings);
    Shutdown {
        by: by.to_owned(),
        since,
        boots,
        workloads,
        pinned_databases,
        has_policy: false,
        failure: None,
        is_starting: false,
        has_ended: false,
    }
}

/// The reboot of a run is no power-on, so a node that still expects one is left out. A node of the `active` shutdown stays,
/// also if the user has switched it off already.
pub(super) fn boots(active: Option<&Shutdown>, facts: &Facts, settings: &Settings) -> BTreeMap<String, String> {
    let expects_reboot = |node: &Node| {
        let mut runs = facts.maintenances.valid().filter(|run| run.in_flight() && run.node_name == node.metadata.name);
        runs.any(|run| matches!(run.phase.effective(), Phase::Acting | Phase::Returning))
    };
    let is_awaited = |node: &Node| active.is_some_and(|shutdown| shutdown.awaits(&node.metadata.name));
    let is_expected =
        |node: &&Node| (node.is_ready() || is_awaited(node)) && !node.is_ignored(settings) && !expects_reboot(node);
    let expected = facts.nodes.valid().filter(is_expected);
    expected.map(|node| (node.metadata.name.clone(), node.boot_id.clone())).collect()
}

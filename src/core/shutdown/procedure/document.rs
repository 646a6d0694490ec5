//! Builds the document of a shutdown.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::api::{POWER_OFF_SCOPE, Phase, Shutdown, StoppedPod, after};
use crate::config::Settings;
use crate::drain::is_pinned;
use crate::facts::{Facts, Node, Restriction, cnpg};
use crate::post_check::{pods_away_from_data, running_containers, sample_workloads};
use crate::shutdown::order::is_primary;

/// A shutdown that follows an unfinished one keeps what that knew of the pods that it has stopped.
pub(super) fn new(
    by: &str,
    earlier: &Restriction<Shutdown>,
    facts: &Facts,
    settings: &Settings,
    now: Timestamp,
) -> Shutdown {
    let sample = sample_workloads(facts, settings, now).map(|sample| (sample.working, sample.crashing));
    let (working, crashing) = sample.unwrap_or_default();
    // A pod that crashes during a shutdown may only lack what that has stopped.
    let (workloads, crashing, mut pinned_databases) = match earlier.active().cloned() {
        Some(earlier) => {
            (earlier.workloads.merged(&working), earlier.crashing.without(&working), earlier.pinned_databases)
        }
        None => (working, crashing, BTreeMap::new()),
    };

    for pod in facts.target_pods.valid().filter(|pod| is_primary(pod, facts)) {
        let (Some(cluster), Some(node)) = (cnpg::instance_of(pod), &pod.node_name) else { continue };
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
        crashing,
        containers: running_containers(facts),
        pinned_databases,
        moved_earlier: moved_earlier(earlier.active(), facts, settings),
        has_policy: false,
        heartbeat: Some(now),
        has_finished: false,
        failure: None,
        is_starting: false,
        has_ended: false,
    }
}

/// The new record of the pods replaces the only one that says where the data of a moved pod is. An `active` shutdown may
/// have stopped that pod already.
fn moved_earlier(active: Option<&Shutdown>, facts: &Facts, settings: &Settings) -> Vec<StoppedPod> {
    let away = pods_away_from_data(facts, settings);
    let mut moved = facts.stopped_with_data(settings);
    moved.retain(|stopped| {
        away.iter().any(|one| one.workload == stopped.workload)
            || active.is_some_and(|shutdown| shutdown.moved_earlier.contains(stopped))
    });
    moved
}

/// The document with the boots and the containers of now. A node can reboot while the command runs, as that of a run does.
pub(super) fn current(shutdown: &Shutdown, facts: &Facts, settings: &Settings) -> Shutdown {
    let (boots, containers) = (boots(Some(shutdown), facts, settings), running_containers(facts));
    Shutdown { boots, containers, ..shutdown.clone() }
}

/// A node that is not Ready is expected only if a run has taken it down, or if the `active` shutdown has it. The user may have
/// switched that one off already.
fn boots(active: Option<&Shutdown>, facts: &Facts, settings: &Settings) -> BTreeMap<String, String> {
    let mut boots = BTreeMap::new();
    for node in facts.nodes.valid() {
        let is_awaited = active.is_some_and(|shutdown| shutdown.awaits(&node.metadata.name));
        if (node.is_ready() || is_awaited || is_rebooted_by_run(node, facts)) && !node.is_ignored(settings) {
            boots.insert(node.metadata.name.clone(), node.boot_id.clone());
        }
    }
    boots
}

fn is_rebooted_by_run(node: &Node, facts: &Facts) -> bool {
    let mut runs = facts.maintenances.valid().filter(|run| run.in_flight() && run.node_name == node.metadata.name);
    runs.any(|run| run.scope != POWER_OFF_SCOPE && matches!(run.phase.effective(), Phase::Acting | Phase::Returning))
}

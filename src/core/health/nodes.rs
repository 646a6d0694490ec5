//! Nodes that are unavailable outside a run. They count against `max_unavailable`, so other nodes wait.

use super::{HealthInput, Level, MAX_NAMES, MINUTE, Problem, ProblemKind};
use crate::api::{NextStep, names};
use crate::facts::Node;
use crate::kured::active_entries;
use crate::text::{list, quoted};

/// How long after kured took its lock a node that is not Ready counts as rebooting.
const REBOOT_SECONDS: i64 = 30 * MINUTE;

pub(super) fn problems(input: &HealthInput<'_>) -> Vec<Problem> {
    // Without the runs, the cordon of a run would appear to be left over.
    if input.facts.maintenances.known().is_none() {
        return Vec::new();
    }
    let busy: Vec<&str> =
        input.facts.maintenances.valid().filter(|run| run.in_flight()).map(|run| run.node_name.as_str()).collect();
    let counts = |node: &&Node| !node.is_ignored(input.settings) && !busy.contains(&node.metadata.name.as_str());
    let (ready, down): (Vec<&Node>, Vec<&Node>) =
        input.facts.nodes.valid().filter(counts).partition(|node| node.is_ready());
    let entries = active_entries(input.facts, input.now);
    let entry_of = |node: &Node| entries.iter().flatten().find(|entry| entry.node_id == node.metadata.name);
    let (mut of_kured, down): (Vec<&Node>, Vec<&Node>) = down.into_iter().partition(|node| {
        entry_of(node).is_some_and(|entry| entry.created.is_some() && !input.is_older(entry.created, REBOOT_SECONDS))
    });
    let (locked, cordoned): (Vec<&Node>, Vec<&Node>) =
        ready.into_iter().filter(|node| node.unschedulable).partition(|node| entry_of(node).is_some());
    of_kured.extend(locked);
    let (maybe_locked, cordoned): (Vec<&Node>, Vec<&Node>) = cordoned.into_iter().partition(|node| {
        entries.is_none() && node.unschedulable_manager.as_deref() == Some(names::KURED_FIELD_MANAGER)
    });
    let (on_hold, free): (Vec<&Node>, Vec<&Node>) =
        cordoned.into_iter().partition(|node| node.hold(input.now).is_set());
    let (left_over, foreign): (Vec<&Node>, Vec<&Node>) =
        free.into_iter().partition(|node| node.unschedulable_manager.as_deref() == Some(names::FIELD_MANAGER));
    let problem = |nodes: &[&Node], level, (label, what): (&str, &str), next: fn(&str) -> NextStep| {
        let first = quoted(&nodes.first()?.metadata.name);
        let summary = format!("{label} {}: {what}", list(nodes.iter().map(|node| &node.metadata.name), MAX_NAMES));
        Some(Problem::new(ProblemKind::NodeUnavailable, level, summary, next(&first)))
    };
    let uncordon = |node: &str| NextStep::required("When it may be used again", format!("kubectl uncordon {node}"));
    let found = [
        problem(&down, Level::Warning, ("NOT READY", "other nodes wait"), |_| {
            NextStep::required("Check its console and power; see", "maint explain NodeNotReady")
        }),
        problem(&of_kured, Level::Warning, ("REBOOTING", "by kured, outside maint; other nodes wait"), |_| {
            NextStep::optional("Leave the node to kured while it holds its lock; see", "maint lock show")
        }),
        problem(&maybe_locked, Level::Warning, ("CORDONED", "by kured; other nodes wait"), |_| {
            NextStep::optional("kured uncordons it if it holds its lock; see", "maint lock show")
        }),
        problem(&left_over, Level::Broken, ("CORDONED", "left by a finished run; other nodes wait"), uncordon),
        problem(&foreign, Level::Warning, ("CORDONED", "not by maint; other nodes wait"), uncordon),
        problem(&on_hold, Level::Warning, ("CORDONED", "on hold; other nodes wait"), |node| {
            NextStep::optional("When it may be used again", format!("maint release {node} && kubectl uncordon {node}"))
        }),
    ];
    found.into_iter().flatten().collect()
}

pub(super) fn is_on_hold(input: &HealthInput<'_>, name: &str) -> bool {
    input.facts.nodes.valid().any(|node| node.metadata.name == name && node.hold(input.now).is_set())
}

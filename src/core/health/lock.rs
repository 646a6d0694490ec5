//! kured's lock, if it blocks every run and is not about to be released.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::{DAY, HOUR, HealthEntry, HealthInput, Level, ProblemKind};
use crate::api::NextStep;
use crate::command;
use crate::facts::MaintenanceSummary;
use crate::kured::lock::MANUAL;
use crate::kured::{Holder, LockLocations, find_locks, inspect_lock};
use crate::text::quoted;

/// How serious it is that this holder has kured's lock.
pub fn holder_level(holder: &Holder, maintenances: &[&MaintenanceSummary], now: Timestamp) -> Level {
    let age = holder.created.map(|created| now.duration_since(created).as_secs());
    let is_in_a_run =
        maintenances.iter().any(|run| run.in_flight() && (holder.is_maint || run.node_name == holder.name));
    match age {
        _ if holder.is_maint && holder.maintenance.is_none() => Level::Broken,
        _ if holder.is_orphaned && holder.ttl_seconds == 0 => Level::Broken,
        _ if is_in_a_run => Level::Ok,
        Some(age) if age > DAY => Level::Broken,
        // kured keeps its lock after a run for `--lock-release-delay`.
        Some(age) if age <= HOUR && !holder.is_orphaned && holder.name != MANUAL => Level::Ok,
        _ => Level::Warning,
    }
}

pub(super) fn problems(input: &HealthInput<'_>) -> Vec<HealthEntry> {
    let facts = input.facts;
    // Without the nodes and the runs, every holder would appear to be gone.
    let (LockLocations::Found(locations), Some(_), Some(_)) =
        (find_locks(facts), facts.nodes.known(), facts.maintenances.known())
    else {
        return Vec::new();
    };
    let names: BTreeSet<&str> = facts.nodes.names().collect();
    let maintenances: Vec<&MaintenanceSummary> = facts.maintenances.valid().collect();
    let mut problems = Vec::new();
    for location in &locations {
        let observed = inspect_lock(location, &names, &maintenances, input.now);
        let which = match locations.len() {
            1 => String::new(),
            _ => format!(" --daemon-set {}", quoted(&format!("{}/{}", location.namespace, location.name))),
        };
        if observed.parse_error.is_some() || !location.format_matches() {
            let command = command!("maint lock release --garbage --yes{which}");
            let next = NextStep::required("If no node is rebooting, remove it", command);
            let problem =
                HealthEntry::new(ProblemKind::LockStuck, Level::Broken, "STUCK: kured's lock is invalid", next);
            problems.push(problem.detail(&observed.consequence));
            continue;
        }
        for holder in &observed.holders {
            let level = holder_level(holder, &maintenances, input.now);
            let release = holder.release_command().with(&which);
            let (gone, next) = if holder.is_orphaned {
                (", a deleted node", NextStep::required("To release it", release))
            } else {
                ("", NextStep::required("If no node is rebooting, release it", release))
            };
            let label = if level == Level::Broken { "STUCK" } else { "LOCKED" };
            let summary = format!("{label}: kured's lock is held by {}{gone}", holder.name);
            if level > Level::Ok {
                let problem = HealthEntry::new(ProblemKind::LockStuck, level, summary, next);
                problems.push(problem.detail(&observed.consequence).since(holder.created));
            }
        }
    }
    problems
}

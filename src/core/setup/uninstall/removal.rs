//! What is left if maint was removed without ending its runs, and the commands that clean up.
//!
//! The commands follow the order of a rollback. A run's record is deleted after its node is released, because only the
//! record says whether the node may still go down. `maint lock release` comes last, because it refuses an entry that a
//! run needs.

mod node;
#[cfg(test)]
mod tests;

use serde_json::json;

use super::{cleanups, is_unfinished};
use crate::api::NextStep;
use crate::api::v1alpha1::{HookState, HookStatus, Maintenance};
use crate::facts::Observation;
use crate::health::{self, Health, HealthEntry, HealthInput, Level, ProblemKind};
use crate::kured::lock::Entry;
use crate::kured::{LockLocation, LockLocations, find_locks, hold, queries_any_installation};
use crate::run::FINALIZER;
use crate::state::installation::Presence;
use crate::text::command::Command;
use crate::text::quoted;
use crate::{command, const_code};

pub use node::exclusion;

const KURED_STILL_QUERIES: &str = "kured still queries maint, and starts no reboot until you remove its flags; \
                                   remove --drain-pod-selector too, or kured drains no node";

/// What was found.
#[derive(Default)]
struct Findings {
    /// Why some commands are left out.
    obstacles: Vec<String>,
    /// What maint has left.
    leftovers: Vec<String>,
    /// The commands that are safe now, in their order.
    commands: Vec<Command>,
}

impl Findings {
    /// Adds a leftover. Its commands are left out unless they are safe now.
    fn add(&mut self, leftover: String, commands: impl IntoIterator<Item = Command>, is_safe: bool) {
        self.leftovers.push(leftover);
        if is_safe {
            self.commands.extend(commands);
        }
    }
}

/// The verdict, if maint is certainly not installed. It replaces that of [`health::assess`], whose advice needs the
/// service. The facts also need the [`super::CLEANUP_SOURCES`].
pub fn after_removal(input: &HealthInput<'_>, presence: &Presence) -> Option<Health> {
    let has_no_pods = input.facts.own_pods.known().is_some_and(Vec::is_empty);
    if *presence != Presence::Absent || !matches!(input.lease, Observation::Absent { .. }) || !has_no_pods {
        return None;
    }
    let Findings { obstacles, leftovers, commands } = find(input);
    let kured = queries_any_installation(input.facts).then(|| KURED_STILL_QUERIES.to_owned());
    if leftovers.is_empty() {
        return Some(not_installed(input, kured));
    }
    let next = match (commands.is_empty(), obstacles.is_empty()) {
        (true, _) => NextStep::required(
            concat!("Nothing can be cleaned up yet. Run ", const_code!("maint status"), " again later, or see"),
            Command::explain("removed-during-a-run"),
        ),
        (false, true) => NextStep::required("To clean up", Command::chain(&commands)),
        (false, false) => NextStep::required(
            concat!("To clean up what is safe now; ", const_code!("maint status"), " prints the rest later"),
            Command::chain(&commands),
        ),
    };
    let summary = "REMOVED: maint is not installed, and has not cleaned up";
    let removed = HealthEntry {
        details: obstacles.into_iter().chain(leftovers).chain(kured).collect(),
        ..HealthEntry::new(ProblemKind::Removed, Level::Broken, summary, next)
    };
    let unreadable =
        health::assess(input).problems.into_iter().filter(|problem| problem.kind == ProblemKind::Unreadable);
    Some(Health { level: removed.level, problems: std::iter::once(removed).chain(unreadable).collect() })
}

/// Without an installation, there are no replicas to check, and maint's address is unknown.
fn not_installed(input: &HealthInput<'_>, kured: Option<String>) -> Health {
    let mut health = health::assess(input);
    health.problems.retain(|problem| !matches!(problem.kind, ProblemKind::NoLeader | ProblemKind::KuredNotGated));
    let next = NextStep::required("To check the cluster before you install maint", command!("maint doctor --pre"));
    let problem =
        HealthEntry::new(ProblemKind::NoLeader, Level::Broken, "NOT INSTALLED: no run starts or continues", next);
    let position = health.problems.partition_point(|other| other.level > problem.level);
    health.problems.insert(position, HealthEntry { details: Vec::from_iter(kured), ..problem });
    Health { level: health.level.max(Level::Broken), ..health }
}

fn find(input: &HealthInput<'_>) -> Findings {
    let (facts, mut found) = (input.facts, Findings::default());
    let runs: Vec<&Maintenance> = input.maintenances.iter().filter(|run| is_unfinished(run)).collect();
    let locks = locks(input);
    let is_known = locks.is_some()
        && input.errors.is_empty()
        && facts.nodes.is_complete_or_absent()
        && facts.maintenances.is_complete_or_absent();
    if !is_known {
        found.obstacles.push("a node may be rebooting: the nodes, the runs or kured's lock cannot be read".to_owned());
    }
    let locks = locks.unwrap_or_default();
    let mut rebooting = Vec::new();
    for node in facts.nodes.valid() {
        let name = &node.metadata.name;
        let own: Vec<&Maintenance> = runs.iter().copied().filter(|run| run.spec.node_name == *name).collect();
        let entries = || locks.iter().flat_map(|(_, entries)| entries);
        let is_involved =
            !own.is_empty() || node.is_cordoned_by_maint() || entries().any(|entry| hold::node_of(entry) == Some(name));
        let is_locked_by_kured = entries().any(|entry| entry.node_id == *name && !entry.is_expired(input.now));
        if is_involved && let Some(why) = node::why_rebooting(node, &own, is_locked_by_kured) {
            found.obstacles.push(format!("{name} may be rebooting, so leave its cordon and kured's lock: {why}"));
            rebooting.push(name);
        }
    }

    for cleanup in cleanups(facts) {
        match cleanup {
            Ok(cleanup) => {
                found.leftovers.push(cleanup.to_string());
                found.commands.push(cleanup.command());
            }
            Err(why) if facts.released_pods.valid().next().is_some() => found.leftovers.push(why),
            Err(why) => found.obstacles.push(why),
        }
    }
    let is_safe = |node: &String| is_known && !rebooting.contains(&node);
    for node in facts.nodes.valid() {
        for (leftover, commands) in node::leftovers(node, input.now) {
            found.add(leftover, commands, is_safe(&node.metadata.name));
        }
    }
    for run in runs {
        let (name, node) = (run.name(), &run.spec.node_name);
        let leftover =
            format!("run {name} of {node} stopped in phase {}, and keeps its CRD from being deleted", run.phase());
        found.add(leftover, deletion(run), is_safe(node));
        found.leftovers.extend(node::notes(run, facts.nodes.named(node)));
        found
            .leftovers
            .extend(open_hooks(run).map(|hook| format!("the post step of hook {hook} has not passed for {node}")));
    }
    for (location, entries) in &locks {
        let lock = format!("{}/{}", location.namespace, location.name);
        for entry in entries.iter().filter(|entry| hold::is_maint_entry(entry)) {
            let holder = &entry.node_id;
            let command =
                crate::kured::release::command(holder, false).with(&format!(" --daemon-set {}", quoted(&lock)));
            found.add(format!("{holder} holds kured's lock"), [command], is_known && rebooting.is_empty());
        }
    }
    found
}

/// kured's locks with their entries. `None` if one cannot be read.
fn locks(input: &HealthInput<'_>) -> Option<Vec<(LockLocation, Vec<Entry>)>> {
    let locations = match find_locks(input.facts) {
        LockLocations::Found(locations) => locations,
        LockLocations::NotInstalled => Vec::new(),
        LockLocations::Unreadable(_) => return None,
    };

    let mut locks = Vec::new();
    for location in locations {
        let entries = location.lock().ok()?.map_or_default(|lock| lock.entries);
        locks.push((location, entries));
    }
    Some(locks)
}

/// The commands that delete a run. They keep the finalizers of other programs.
fn deletion(run: &Maintenance) -> Vec<Command> {
    let (name, mut commands) = (quoted(run.name()), Vec::new());
    let (own, others): (Vec<&String>, Vec<&String>) =
        run.metadata.finalizers.iter().flatten().partition(|finalizer| *finalizer == FINALIZER);
    if !own.is_empty() {
        let patch = json!({"metadata": {"finalizers": others}}).to_string();
        commands.push(command!("kubectl patch maintenance {name} --type=merge -p {}", quoted(&patch)));
    }
    if run.metadata.deletion_timestamp.is_none() {
        commands.push(command!("kubectl delete maintenance {name} --ignore-not-found"));
    }
    commands
}

/// The hooks whose post step has yet to revert their pre step.
fn open_hooks(run: &Maintenance) -> impl Iterator<Item = &str> {
    run.status.iter().flat_map(|status| &status.hooks).filter(|hook| is_open(hook)).map(|hook| hook.name.as_str())
}

fn is_open(hook: &HookStatus) -> bool {
    let Some(post) = &hook.post else { return false };
    hook.started && !matches!(post.state(), HookState::Passed | HookState::Accepted)
}

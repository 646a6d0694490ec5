//! The result of a round.

use serde_json::Value;

use super::{Shape, is_active, maintenances, next_requested};
use crate::apiserver::object;
use crate::apiserver::object::At as _;
use crate::cluster::ACTION_NAMESPACE;
use crate::invariants::History;
use crate::invariants::views::{boot_id, changes, is_cordoned, is_notified, owner, phase};
use crate::scenarios::{Simulation, SimulationResult};

/// The result of a round.
pub type RoundResult = SimulationResult<RoundEnd>;

/// The final state of a round.
#[derive(Debug)]
pub struct RoundEnd {
    /// What is unfinished or unhealthy, as text.
    pub left: Vec<String>,
    shape: Shape,
}

impl RoundEnd {
    pub(super) fn of(sim: &Simulation, shape: &Shape, history: &History) -> Self {
        Self { left: [unfinished(sim, shape), undelivered(history)].concat(), shape: shape.clone() }
    }
}

/// The last state of every Maintenance, including deleted ones, in order of creation.
fn last_states(history: &History) -> Vec<&Value> {
    let mut last: Vec<&Value> = Vec::new();
    let written = history.steps.iter().flat_map(|step| changes(step, "maint.dev", "maintenances"));
    for maintenance in written.filter_map(|change| change.after.as_deref()) {
        match last.iter_mut().find(|known| object::uid(known) == object::uid(maintenance)) {
            Some(known) => *known = maintenance,
            None => last.push(maintenance),
        }
    }
    last
}

/// Notifications lost with a deleted Maintenance. `notifications-delivered` checks only those that still exist.
fn undelivered(history: &History) -> Vec<String> {
    let deleted = last_states(history).into_iter().filter(|maintenance| object::is_deleting(maintenance));
    deleted
        .flat_map(|maintenance| list(maintenance, "/status/outbox"))
        .filter(|entry| entry.at("/pending/0/obsolete").is_none())
        .filter(|entry| !history.notifications.iter().any(|(id, _)| id == object::text(entry, "/id")))
        .map(|entry| format!("notification was not delivered: {}", object::text(entry, "/text")))
        .collect()
}

impl RoundResult {
    /// Phase and outcome of each run.
    pub fn ends(&self) -> Vec<String> {
        last_states(&self.history).into_iter().map(end_of).collect()
    }

    /// A readable timeline of the Maintenances and the injected faults.
    pub fn details(&self) -> String {
        let injected =
            self.injected.iter().map(|(at, kind)| (object::seconds(*at), format!("injected: {}", kind.name())));
        let (mut lines, mut ends): (Vec<_>, _) = (injected.collect(), Vec::new());
        for maintenance in last_states(&self.history) {
            let name = object::name(maintenance);
            for entry in list(maintenance, "/status/timeline") {
                let [at, phase, message] = ["/at", "/phase", "/message"].map(|field| object::text(entry, field));
                lines.push((at.to_owned(), format!("{name} {phase}: {message}")));
            }
            ends.push(format!("{name} is {}: {}", end_of(maintenance), object::text(maintenance, "/status/message")));
        }
        lines.sort_by(|a, b| a.0.cmp(&b.0));
        let lines = lines.into_iter().map(|(at, what)| format!("{at} {what}"));
        [format!("{:?}", self.end.shape)].into_iter().chain(lines).chain(ends).collect::<Vec<_>>().join("\n")
    }
}

fn end_of(maintenance: &Value) -> String {
    format!("{} {}", phase(maintenance), object::text(maintenance, "/status/outcome")).trim().to_owned()
}

fn list<'a>(maintenance: &'a Value, pointer: &str) -> &'a [Value] {
    maintenance.at(pointer).and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

/// What keeps a round from finishing: open requests, active runs, leftovers of maint, and unhealthy objects.
pub(super) fn unfinished(sim: &Simulation, shape: &Shape) -> Vec<String> {
    let maintenances = maintenances(sim);
    let mut left: Vec<String> =
        next_requested(shape, &maintenances).map(|node| format!("{node} was not maintained")).into_iter().collect();
    for maintenance in &maintenances {
        let notified = list(maintenance, "/status/outbox").iter().all(is_notified);
        if is_active(maintenance) || object::has_finalizers(maintenance) || !notified {
            left.push(format!("record {} is not at rest", object::name(maintenance)));
        }
    }
    left.extend(unverified(sim));
    left.extend(sim.has_leftovers().then(|| "a pod is still released, or a node still tainted".to_owned()));
    sim.with(|world, inner, _| {
        let marked = inner.store.all("", "nodes").filter(|node| is_cordoned(node) || owner(node).is_some());
        left.extend(marked.map(|node| format!("node {} is still cordoned or owned by a run", object::name(node))));
        let pods = inner.store.all("", "pods");
        let odd = pods.filter(|pod| !object::is_true(pod, "Ready") || object::namespace(pod) == ACTION_NAMESPACE);
        left.extend(odd.map(|pod| format!("pod {} is left over or not Ready", object::name(pod))));
        let volumes = world.longhorn().into_iter().flat_map(|longhorn| &longhorn.volumes);
        left.extend(
            volumes
                .filter(|(_, volume)| !volume.is_fully_replicated())
                .map(|(name, _)| format!("volume {name} is not healthy")),
        );
    });
    left
}

/// Unverified boots, and post-checks or sweeps that are not clear or not yet notified.
pub(super) fn unverified(sim: &Simulation) -> Vec<String> {
    let inner = sim.cluster.lock();
    let is_verified = |node: &Value| {
        object::annotation(node, "maint.dev/proven").is_some_and(|verification| verification.contains(boot_id(node)))
    };
    let is_ignored = |node: &Value| sim.settings.limits.ignore_nodes.iter().any(|name| name == object::name(node));
    let nodes = inner.store.all("", "nodes").filter(|node| !is_verified(node) && !is_ignored(node));
    let open = inner.store.all("maint.dev", "maintenancereports").filter(|report| {
        let notified = list(report, "/status/outbox").iter().all(is_notified);
        match object::text(report, "/spec/kind") {
            "window" => false,
            "halt" => !notified,
            _ => !(notified && object::text(report, "/status/verdict") == "clear"),
        }
    });
    let open = open.map(|report| format!("a report is not at rest: {}", object::text(report, "/status/message")));
    nodes.map(|node| format!("node {} is not verified", object::name(node))).chain(open).collect()
}

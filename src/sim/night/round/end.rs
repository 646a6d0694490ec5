//! What a round came to.

use std::collections::BTreeMap;
use std::sync::PoisonError;

use jiff::Timestamp;
use serde_json::Value;

use super::{Shape, is_active, next_wanted, records};
use crate::invariants::views::{boot_id, changes, is_cordoned, owner, phase};
use crate::invariants::{self, History, Objects, Rules, Violation};
use crate::kinds::FaultKind;
use crate::night::{NOTICE, Stage, begin, replica};
use crate::store::object;
use crate::store::object::At as _;
use crate::world::ACTION_NAMESPACE;

/// What came of a round.
#[derive(Debug)]
pub struct Round {
    /// The invariants that were broken.
    pub violations: Vec<Violation>,
    /// What is not as it must be in the end, in words.
    pub left: Vec<String>,
    /// How often each kind of trouble was hit.
    pub kinds: BTreeMap<FaultKind, u64>,
    /// Hash over the whole trace.
    pub hash: u64,
    /// Virtual seconds.
    pub seconds: i64,
    /// The history, for further checks.
    pub history: History,
    shape: Shape,
    befell: Vec<(Timestamp, FaultKind)>,
}

impl Round {
    pub(super) fn of(stage: &Stage, shape: &Shape, initial: Objects) -> Self {
        let left = left(stage, shape);
        let mut inner = stage.cluster.lock();
        let history = History { initial, steps: inner.trace.take(), mail: stage.mail.letters() };
        let rules =
            Rules { notice: NOTICE, secrets: vec![replica::SECRET.to_owned()], ..Rules::of(&stage.settings, begin()) };
        let mut round = Self {
            violations: [invariants::check_all(&rules, &history), invariants::check_rest(&rules, &history)].concat(),
            left,
            kinds: inner.faults.kinds().clone(),
            hash: inner.trace.hash(),
            seconds: stage.cluster.clock().now().duration_since(begin()).as_secs(),
            history,
            shape: shape.clone(),
            befell: stage.befell.lock().unwrap_or_else(PoisonError::into_inner).clone(),
        };
        round.left.extend(round.untold());
        round
    }

    /// The last state of every record, deleted ones too, in the order in which they were made.
    fn records(&self) -> Vec<&Value> {
        let mut last: Vec<&Value> = Vec::new();
        let written = self.history.steps.iter().flat_map(|step| changes(step, "maint.dev", "maintenances"));
        for record in written.filter_map(|change| change.after.as_deref()) {
            match last.iter_mut().find(|known| object::uid(known) == object::uid(record)) {
                Some(known) => *known = record,
                None => last.push(record),
            }
        }
        last
    }

    /// Messages that went with a record that was deleted in flight; `notifications-delivered` sees only the records that are left.
    fn untold(&self) -> Vec<String> {
        let deleted = self.records().into_iter().filter(|record| object::is_deleting(record));
        deleted
            .flat_map(|record| list(record, "/status/outbox"))
            .filter(|entry| !self.history.mail.iter().any(|(id, _)| id == object::text(entry, "/id")))
            .map(|entry| format!("nobody was told: {}", object::text(entry, "/text")))
            .collect()
    }

    /// Phase and outcome of each run.
    #[must_use]
    pub fn ends(&self) -> Vec<String> {
        self.records().into_iter().map(end_of).collect()
    }

    /// What a person would read of the records, and what befell them, by time.
    #[must_use]
    pub fn story(&self) -> String {
        let befell = self.befell.iter().map(|(at, kind)| (object::seconds(*at), format!("befell: {}", kind.name())));
        let (mut lines, mut ends): (Vec<_>, _) = (befell.collect(), Vec::new());
        for record in self.records() {
            let name = object::name(record);
            for entry in list(record, "/status/timeline") {
                let [at, phase, message] = ["/at", "/phase", "/message"].map(|field| object::text(entry, field));
                lines.push((at.to_owned(), format!("{name} {phase}: {message}")));
            }
            ends.push(format!("{name} is {}: {}", end_of(record), object::text(record, "/status/message")));
        }
        lines.sort_by(|a, b| a.0.cmp(&b.0));
        let lines = lines.into_iter().map(|(at, what)| format!("{at} {what}"));
        [format!("{:?}", self.shape)].into_iter().chain(lines).chain(ends).collect::<Vec<_>>().join("\n")
    }
}

fn end_of(record: &Value) -> String {
    format!("{} {}", phase(record), object::text(record, "/status/outcome")).trim().to_owned()
}

fn list<'a>(record: &'a Value, pointer: &str) -> &'a [Value] {
    record.at(pointer).and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

/// What keeps a round from being over: a wish, a run, something of ours, or something that is not whole.
pub(super) fn left(stage: &Stage, shape: &Shape) -> Vec<String> {
    let records = records(stage);
    let mut left: Vec<String> =
        next_wanted(shape, &records).map(|node| format!("{node} was not maintained")).into_iter().collect();
    for record in &records {
        let told = list(record, "/status/outbox").iter().all(|entry| entry.at("/deliveredTo/0").is_some());
        if is_active(record) || object::has_finalizers(record) || !told {
            left.push(format!("record {} is not at rest", object::name(record)));
        }
    }
    left.extend(unproven(stage));
    stage.with(|world, inner, _| {
        let marked = inner.store.all("", "nodes").filter(|node| is_cordoned(node) || owner(node).is_some());
        left.extend(marked.map(|node| format!("node {} is not given back", object::name(node))));
        let pods = inner.store.all("", "pods");
        let odd = pods.filter(|pod| !object::is_true(pod, "Ready") || object::namespace(pod) == ACTION_NAMESPACE);
        left.extend(odd.map(|pod| format!("pod {} is left over, or not Ready", object::name(pod))));
        let volumes = world.longhorn().into_iter().flat_map(|longhorn| &longhorn.volumes);
        left.extend(
            volumes.filter(|(_, volume)| !volume.is_whole()).map(|(name, _)| format!("volume {name} is not whole")),
        );
    });
    left
}

/// Boots without their proof, and post-checks or sweeps that are not clear and told.
pub(super) fn unproven(stage: &Stage) -> Vec<String> {
    let inner = stage.cluster.lock();
    let is_proven =
        |node: &Value| object::annotation(node, "maint.dev/proven").is_some_and(|proof| proof.contains(boot_id(node)));
    let nodes = inner.store.all("", "nodes").filter(|node| !is_proven(node));
    let open = inner.store.all("maint.dev", "maintenancereports").filter(|report| {
        let told = list(report, "/status/outbox").iter().all(|entry| entry.at("/deliveredTo/0").is_some());
        object::text(report, "/spec/kind") != "window" && !(told && object::text(report, "/status/verdict") == "clear")
    });
    let open = open.map(|report| format!("a report is not at rest: {}", object::text(report, "/status/message")));
    nodes.map(|node| format!("node {} is not proven", object::name(node))).chain(open).collect()
}

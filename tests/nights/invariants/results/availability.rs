//! The Ready pods of each Deployment and StatefulSet over a history. In a database, only the primary counts.

use std::collections::BTreeMap;
use std::fmt;

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use crate::apiserver::object::At as _;
use crate::apiserver::{ObjectKey, object};
use crate::invariants::databases::{is_instance, serves_writes};
use crate::invariants::recovery;
use crate::invariants::views::{all, changes};
use crate::invariants::{History, Objects};

const DATABASES: &str = "clusters";

fn is_serving(pod: &Value) -> bool {
    if is_instance(pod) { serves_writes(pod) } else { recovery::is_serving(pod) }
}

/// A Deployment, a StatefulSet or a database.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Workload<'a> {
    pub name: &'a str,
    pub namespace: &'a str,
    resource: &'static str,
}

impl<'a> Workload<'a> {
    pub fn of(pod: &'a Value) -> Option<Self> {
        let owner = pod.at("/metadata/ownerReferences/0")?;
        let name = object::text(owner, "/name");
        let (resource, name) = match object::text(owner, "/kind") {
            "ReplicaSet" => ("deployments", name.rsplit_once('-')?.0),
            "StatefulSet" => ("statefulsets", name),
            "Cluster" => (DATABASES, name),
            _ => return None,
        };
        Some(Self { name, namespace: object::namespace(pod), resource })
    }

    /// The desired pods: none if the workload was deleted.
    pub fn desired(&self, objects: &Objects) -> i64 {
        if self.resource == DATABASES {
            return 1;
        }
        let found = objects.get(&ObjectKey::new("apps", self.resource, self.namespace, self.name));
        found
            .filter(|found| !object::is_deleting(found))
            .map_or(0, |found| found["spec"]["replicas"].as_i64().unwrap_or(1))
    }
}

impl fmt::Display for Workload<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

/// The number of Ready pods from one step on.
struct Level {
    step: u64,
    at: Timestamp,
    ready: i64,
}

/// A start of a pod that was Ready between two crashes.
struct Interlude {
    first_step: u64,
    last_step: u64,
}

#[derive(Default)]
pub(super) struct Availability<'a> {
    /// By UID, for the pods that were ever Ready. A released pod keeps its workload.
    owners: BTreeMap<&'a str, Workload<'a>>,
    levels: BTreeMap<Workload<'a>, Vec<Level>>,
    /// By UID, the step in which a pod last became Ready.
    became_ready: BTreeMap<&'a str, u64>,
    interludes: BTreeMap<Workload<'a>, Vec<Interlude>>,
}

impl<'a> Availability<'a> {
    pub fn of(history: &'a History) -> Self {
        let mut found = Self::default();
        for (_, pod) in all(&history.initial, "", "pods").filter(|(_, pod)| is_serving(pod)) {
            found.add(pod, 1, 0, Timestamp::MIN);
        }
        for step in &history.steps {
            for change in changes(step, "", "pods") {
                match [&change.before, &change.after].map(|pod| pod.as_deref().filter(|pod| is_serving(pod))) {
                    [Some(pod), None] => {
                        found.add(pod, -1, step.number, step.at);
                        found.note_crash(pod, change.after.as_deref(), step.number);
                    }
                    [None, Some(pod)] => found.add(pod, 1, step.number, step.at),
                    // A pod that became Ready without an owner counts from its adoption.
                    [Some(_), Some(pod)] if found.workload_of(pod).is_none() => found.add(pod, 1, step.number, step.at),
                    _ => {}
                }
            }
        }
        found
    }

    fn add(&mut self, pod: &'a Value, pods: i64, step: u64, at: Timestamp) {
        let Some(workload) = self.workload_of(pod).or_else(|| Workload::of(pod)) else { return };
        self.owners.insert(object::uid(pod), workload);
        if pods > 0 {
            self.became_ready.insert(object::uid(pod), step);
        }
        let levels = self.levels.entry(workload).or_default();
        levels.push(Level { step, at, ready: levels.last().map_or(0, |level| level.ready) + pods });
    }

    /// Records the Ready period that has just ended, if it lies between two crashes.
    fn note_crash(&mut self, before: &'a Value, after: Option<&Value>, step: u64) {
        // An exit for an unknown reason is that of a boot.
        let last_crash = |pod: &Value| {
            let exit = pod.at("/status/containerStatuses/0/lastState/terminated")?;
            object::time(exit, "/finishedAt").filter(|_| exit["reason"] != "Unknown")
        };
        let has_crashed_again = last_crash(before).is_some() && after.and_then(last_crash) > last_crash(before);
        if let Some(workload) = self.workload_of(before).filter(|_| has_crashed_again) {
            let first_step = self.became_ready.get(object::uid(before)).copied().unwrap_or_default();
            self.interludes.entry(workload).or_default().push(Interlude { first_step, last_step: step - 1 });
        }
    }

    /// All workloads that ever had a Ready pod.
    pub fn workloads(&self) -> impl Iterator<Item = Workload<'a>> {
        self.levels.keys().copied()
    }

    /// The workload of a pod that was ever Ready.
    pub fn workload_of(&self, pod: &Value) -> Option<Workload<'a>> {
        self.owners.get(object::uid(pod)).copied()
    }

    fn levels(&self, workload: Workload<'a>) -> &[Level] {
        self.levels.get(&workload).map_or(&[], Vec::as_slice)
    }

    /// The Ready pods after a step.
    pub fn ready(&self, workload: Workload<'a>, step: u64) -> i64 {
        self.levels(workload).iter().rfind(|level| level.step <= step).map_or(0, |level| level.ready)
    }

    /// The most working pods after any step from `first` to `last`, and not before `since`. A pod that is Ready between
    /// two crashes does not work.
    pub fn most_working(&self, workload: Workload<'a>, (first, last): (u64, u64), since: Timestamp) -> i64 {
        let levels = self.levels(workload);
        let first =
            levels.iter().rfind(|level| level.at < since).map_or(first, |level| level.step.max(first)).min(last);
        let later = levels.iter().map(|level| level.step).filter(|step| first < *step && *step <= last);

        let working = |step| {
            let interludes = self.interludes.get(&workload).into_iter().flatten();
            let crashing = interludes.map(|one| i64::from((one.first_step..=one.last_step).contains(&step)));
            self.ready(workload, step) - crashing.sum::<i64>()
        };
        later.map(working).fold(working(first), i64::max)
    }

    /// The length of each period without a Ready pod between two times.
    pub fn outages(&self, workload: Workload<'a>, from: Timestamp, until: Timestamp) -> Vec<SignedDuration> {
        let levels = self.levels(workload);
        let starts = std::iter::once((from, 0)).chain(levels.iter().map(|level| (level.at, level.ready)));
        let ends = levels.iter().map(|level| level.at).chain([until]);
        let down = starts.zip(ends).filter(|((_, ready), _)| *ready == 0);
        let lengths = down.map(|((start, _), end)| end.min(until).duration_since(start.max(from)));
        lengths.filter(SignedDuration::is_positive).collect()
    }
}

//! How much is written, and how fast.

use std::collections::{BTreeMap, VecDeque};

use jiff::{SignedDuration, Timestamp};

use super::views::{self, is_eviction};
use super::{History, Rules, Violation};
use crate::trace::Step;

/// What is counted together, and how many writes in it are a hurry.
const SHORT_PERIOD: SignedDuration = SignedDuration::from_secs(10);
/// The same for what is refused: whoever tries again waits longer each time.
const LONG_PERIOD: SignedDuration = SignedDuration::from_secs(60);
/// Writes of one record's status: one a second, and a few more where a process is replaced or an answer is lost.
const MAX_PER_MAINTENANCE: usize = 20;
/// Evictions of one pod.
const MAX_PER_POD: usize = 12;
/// The same within [`LONG`].
const MAX_PER_POD_LONG: usize = 24;
/// All writes of one process but evictions, Events and the Lease, each of which has a pace of its own.
const MAX_PER_PROCESS: usize = 80;
/// Writes of one record's status in a whole night: a run has some dozens, and those of its drain come once a second.
const MAX_PER_SIMULATION: usize = 2_000;

/// `write-rate-limited`: no record's status, no pod and no process is written in a hurry, and no record without end.
pub fn write_rate_limited(rules: &Rules, history: &History) -> Vec<Violation> {
    let mut found = Vec::new();
    let mut times: BTreeMap<(String, SignedDuration), VecDeque<Timestamp>> = BTreeMap::new();
    let mut of_records: BTreeMap<&str, usize> = BTreeMap::new();
    for step in history.steps.iter().filter(|step| rules.is_by_maint(step) && is_write(step)) {
        let mut count = |what: String, limit: usize, within: SignedDuration| {
            let times = times.entry((what.clone(), within)).or_default();
            times.push_back(step.at);
            while times.front().is_some_and(|first| step.at.duration_since(*first) >= within) {
                times.pop_front();
            }
            if times.len() > limit {
                times.clear();
                let what = format!("{what} was written more than {limit} times within {} s", within.as_secs());
                found.push(Violation { invariant: "write-rate-limited", step: step.number, what });
            }
        };
        if is_eviction(step) {
            let pod = format!("pod {}", views::evicted_uid(step).unwrap_or_default());
            count(pod.clone(), MAX_PER_POD, SHORT_PERIOD);
            count(pod, MAX_PER_POD_LONG, LONG_PERIOD);
            continue;
        }
        count(format!("something by {}", step.client), MAX_PER_PROCESS, SHORT_PERIOD);
        if step.resource == "maintenances" && step.subresource == "status" {
            count(format!("record {}", step.name), MAX_PER_MAINTENANCE, SHORT_PERIOD);
            let all = of_records.entry(&step.name).or_default();
            *all += 1;
            if *all == MAX_PER_SIMULATION {
                let what = format!("record {} was written {MAX_PER_SIMULATION} times in a night", step.name);
                found.push(Violation { invariant: "write-rate-limited", step: step.number, what });
            }
        }
    }
    found
}

fn is_write(step: &Step) -> bool {
    matches!(step.verb, "create" | "update" | "patch" | "delete")
        && step.code != 0
        && !matches!(step.resource.as_str(), "leases" | "events")
}

#[cfg(test)]
pub(super) mod tests {
    use super::super::testing::Row;

    pub(crate) const WRITE_RATE_LIMITED: &[Row] = &[
        ("once a second", false, |history| {
            for _ in 0..60 {
                history.put("maintenances", "status", "n1-a");
                history.wait(1);
            }
        }),
        ("a pod every five seconds", false, |history| {
            for _ in 0..30 {
                history.evict("web-n1", Some("uid-of-old"));
                history.wait(5);
            }
        }),
        ("a pod every other second, and no longer each time", true, |history| {
            for _ in 0..30 {
                history.evict("web-n1", Some("uid-of-old"));
                history.wait(2);
            }
        }),
        ("Events have a pace of their own", false, |history| {
            for _ in 0..200 {
                history.put("events", "", "n1");
            }
        }),
        ("a record as fast as can be", true, |history| {
            for _ in 0..30 {
                history.put("maintenances", "status", "n1-a");
            }
        }),
        ("a pod as fast as can be", true, |history| {
            for _ in 0..20 {
                history.evict("web-n1", Some("uid-of-old"));
            }
        }),
        ("nodes as fast as can be", true, |history| {
            for _ in 0..100 {
                history.put("nodes", "", "n1");
            }
        }),
        ("a record all night", true, |history| {
            for _ in 0..2_500 {
                history.put("maintenances", "status", "n1-a");
                history.wait(1);
            }
        }),
    ];
}

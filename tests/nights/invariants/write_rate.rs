//! The invariant on the number and rate of maint's writes.

use std::collections::{BTreeMap, VecDeque};

use jiff::{SignedDuration, Timestamp};

use super::views::{self, is_eviction};
use super::{History, Rules, Violation};
use crate::trace::Step;

/// The period over which writes are counted.
const SHORT_PERIOD: SignedDuration = SignedDuration::from_secs(10);
/// The period for rejected evictions, whose retries must back off.
const LONG_PERIOD: SignedDuration = SignedDuration::from_secs(60);
/// Status writes per Maintenance: one per second after a burst of eight, plus a margin for failovers and lost responses.
const MAX_PER_MAINTENANCE: usize = 20;
/// Evictions per pod.
const MAX_PER_POD: usize = 12;
/// Evictions per pod within [`LONG_PERIOD`].
const MAX_PER_POD_LONG: usize = 24;
/// Writes per process, except evictions, Events and the Lease, which have their own rate limits.
const MAX_PER_PROCESS: usize = 80;
/// Status writes per Maintenance in a simulation. A run needs a few dozen, plus one per second while it drains.
const MAX_PER_SIMULATION: usize = 2_000;

/// `write-rate-limited`: limits the write rate per Maintenance, pod and process, and the total writes per Maintenance.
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
                let what = format!("{what}: more than {limit} writes within {}s", within.as_secs());
                found.push(Violation { invariant: "write-rate-limited", step: step.number, what });
            }
        };
        if is_eviction(step) {
            let pod = format!("pod {}", views::evicted_uid(step).unwrap_or_default());
            count(pod.clone(), MAX_PER_POD, SHORT_PERIOD);
            count(pod, MAX_PER_POD_LONG, LONG_PERIOD);
            continue;
        }
        count(format!("client {}", step.client), MAX_PER_PROCESS, SHORT_PERIOD);
        if step.resource == "maintenances" && step.subresource == "status" {
            count(format!("Maintenance {}", step.name), MAX_PER_MAINTENANCE, SHORT_PERIOD);
            let all = of_records.entry(&step.name).or_default();
            *all += 1;
            if *all == MAX_PER_SIMULATION {
                let what =
                    format!("Maintenance {} was written {MAX_PER_SIMULATION} times in one simulation", step.name);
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
        ("a pod every two seconds, without backoff", true, |history| {
            for _ in 0..30 {
                history.evict("web-n1", Some("uid-of-old"));
                history.wait(2);
            }
        }),
        ("Events have their own rate limit", false, |history| {
            for _ in 0..200 {
                history.put("events", "", "n1");
            }
        }),
        ("a Maintenance in a tight loop", true, |history| {
            for _ in 0..30 {
                history.put("maintenances", "status", "n1-a");
            }
        }),
        ("a pod in a tight loop", true, |history| {
            for _ in 0..20 {
                history.evict("web-n1", Some("uid-of-old"));
            }
        }),
        ("nodes in a tight loop", true, |history| {
            for _ in 0..100 {
                history.put("nodes", "", "n1");
            }
        }),
        ("a Maintenance for the entire simulation", true, |history| {
            for _ in 0..2_500 {
                history.put("maintenances", "status", "n1-a");
                history.wait(1);
            }
        }),
    ];
}

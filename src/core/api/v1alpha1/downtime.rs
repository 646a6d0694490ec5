//! The stored time that workloads had no Ready pod.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::api::Time;
use crate::text::{count, duration};

/// The time without a Ready pod of the workloads that had a pod on the node before the drain.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DowntimeStatus {
    /// The measurement has ended. If it also lists and omits no workload, none was down.
    pub complete: bool,
    /// The workloads that were or may have been down, worst first. A run in flight also lists the others.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub workloads: Vec<WorkloadDowntime>,
    /// The number of workloads omitted. They may have been down.
    #[serde(skip_serializing_if = "super::is_zero")]
    pub workloads_left_out: i64,
}

/// One workload's time without a Ready pod.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
#[serde(rename_all = "camelCase", default)]
pub struct WorkloadDowntime {
    /// The workload's kind, such as Deployment.
    pub kind: String,
    /// The workload's namespace.
    pub namespace: String,
    /// The workload's name.
    pub name: String,
    /// Seconds without a Ready pod, rounded up.
    pub seconds: i64,
    /// Further seconds in which it is unknown whether the workload had a Ready pod, rounded up.
    #[serde(skip_serializing_if = "super::is_zero")]
    pub unknown_seconds: i64,
    /// The workload had no Ready pod when it was last observed.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub still_down: bool,
    /// The workload is a CloudNativePG cluster, and the times are those without a primary that accepts writes.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub database: bool,
    /// Its operator switched over to another instance.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub switchover: bool,
    /// The workload is an ingress controller, so every Ingress that it serves was down with it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub ingress_controller: bool,
    /// The workload had no working pod before the run.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub failing_before: bool,
    /// While the run is in flight: the end of the measured period, RFC 3339 UTC.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub counted_until: Option<Time>,
}

impl WorkloadDowntime {
    /// Whether the workload was or may have been down.
    pub const fn is_affected(&self) -> bool {
        self.still_down || self.seconds > 0 || self.unknown_seconds > 0
    }

    /// The time, without the workload's name.
    pub fn time(&self) -> String {
        let most = duration(self.seconds.saturating_add(self.unknown_seconds));
        let time = match (self.seconds, self.unknown_seconds) {
            (_, 0) => most,
            (0, _) => format!("unknown (at most {most})"),
            (least, _) => format!("{} to {most}", duration(least)),
        };
        let time = if self.switchover { format!("{time} (switchover)") } else { time };
        let time = if self.still_down { format!("{time} and still down when last observed") } else { time };
        if self.failing_before { format!("{time} (not working before either)") } else { time }
    }

    /// A key by which a worse downtime is greater.
    const fn harm(&self) -> (bool, bool, i64) {
        let most_seconds = self.seconds.saturating_add(self.unknown_seconds);
        (self.still_down, self.ingress_controller && self.is_affected(), most_seconds)
    }

    /// What the time of an ingress controller means for the applications.
    fn of_ingresses(&self) -> String {
        let verb = if self.seconds > 0 { "was down for" } else { "may have been down:" };
        format!("every Ingress of {}/{} {verb} {}", self.namespace, self.name, self.time())
    }
}

impl fmt::Display for WorkloadDowntime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{} {}", self.namespace, self.name, self.time())
    }
}

impl DowntimeStatus {
    /// The number of ingress controllers, of databases, and of other workloads, that [`Self::summary`] names.
    const NAMED: usize = 5;

    /// The workloads that were or may have been down.
    pub fn affected(&self) -> impl Iterator<Item = &WorkloadDowntime> {
        self.workloads.iter().filter(|workload| workload.is_affected())
    }

    /// Sorts the workloads, worst first, and keeps at most `limit`. Those that were failing before are last.
    #[must_use]
    pub fn truncated(mut self, limit: usize) -> Self {
        self.workloads.sort_by_key(|one| (one.failing_before, Reverse(one.harm())));
        let surplus = i64::try_from(self.workloads.len().saturating_sub(limit)).unwrap_or(i64::MAX);
        self.workloads.truncate(limit);
        self.workloads_left_out = self.workloads_left_out.saturating_add(surplus);
        self
    }

    /// Adds up the affected workloads of runs, given in start order. `None` is a run that was not measured. Returns
    /// `None` if no run was.
    pub fn total<'a>(runs: impl IntoIterator<Item = Option<&'a Self>>) -> Option<Self> {
        let runs: Vec<Option<&Self>> = runs.into_iter().collect();
        let mut sums: BTreeMap<(&str, &str, &str), WorkloadDowntime> = BTreeMap::new();
        for one in runs.iter().flatten().flat_map(|run| run.affected()) {
            let key = (one.namespace.as_str(), one.name.as_str(), one.kind.as_str());
            let earlier = sums.remove(&key);
            // What an earlier run has broken is new to the reader.
            let failing_before = one.failing_before && earlier.as_ref().is_none_or(|earlier| earlier.failing_before);
            let earlier = earlier.unwrap_or_default();
            let seconds = one.seconds.saturating_add(earlier.seconds);
            let unknown_seconds = one.unknown_seconds.saturating_add(earlier.unknown_seconds);
            let switchover = one.switchover || earlier.switchover;
            sums.insert(key, WorkloadDowntime { seconds, unknown_seconds, switchover, failing_before, ..one.clone() });
        }
        if runs.iter().all(Option::is_none) {
            return None;
        }
        Some(Self {
            complete: runs.iter().all(|run| run.is_some_and(|run| run.complete)),
            workloads: sums.into_values().collect(),
            workloads_left_out: runs.iter().flatten().map(|run| run.workloads_left_out).fold(0, i64::saturating_add),
        })
    }

    /// One line for messages. `None` if no workload is known to be affected, but the measurement is incomplete.
    pub fn summary(&self) -> Option<String> {
        if self.affected().next().is_none() && !self.complete {
            return None;
        }
        let (mut controllers, mut others): (Vec<_>, Vec<_>) = self.affected().partition(|one| one.ingress_controller);
        others.extend(controllers.split_off(controllers.len().min(Self::NAMED)));
        let (databases, others): (Vec<_>, Vec<_>) = others.into_iter().partition(|one| one.database);
        let state = if self.complete { "" } else { " (incomplete)" };
        let groups = [("a Ready pod", times(&others, self.workloads_left_out)), ("a primary", times(&databases, 0))];
        // This comes first, because it takes down applications whose own pods are Ready.
        let mut parts: Vec<String> = controllers.into_iter().map(|one| one.of_ingresses() + state).collect();
        for (what, times) in groups {
            if let Some(times) = times {
                parts.push(format!("time without {what}{state}: {times}"));
            }
        }
        Some(if parts.is_empty() { "no workload was down".to_owned() } else { parts.join("; ") })
    }
}

/// Names the first workloads with their times, and counts the others. `None` if there are none.
fn times(workloads: &[&WorkloadDowntime], left_out: i64) -> Option<String> {
    let named: Vec<String> = workloads.iter().take(DowntimeStatus::NAMED).map(ToString::to_string).collect();
    let unnamed = i64::try_from(workloads.len() - named.len()).unwrap_or(i64::MAX);
    match (named.join(", "), unnamed.saturating_add(left_out)) {
        (named, 0) if named.is_empty() => None,
        (named, 0) => Some(named),
        (named, more) if named.is_empty() => Some(format!("unknown for {}", count(more, "workload"))),
        (named, more) => Some(format!("{named}, and {more} more")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(complete: bool, workloads: &[(&str, i64, i64, bool)]) -> DowntimeStatus {
        let workload = |&(name, seconds, unknown_seconds, still_down): &(&str, i64, i64, bool)| WorkloadDowntime {
            namespace: "shop".into(),
            name: name.into(),
            seconds,
            unknown_seconds,
            still_down,
            ..WorkloadDowntime::default()
        };
        DowntimeStatus { complete, workloads: workloads.iter().map(workload).collect(), workloads_left_out: 0 }
    }

    #[test]
    fn what_was_broken_before_is_last_unless_an_earlier_run_broke_it() {
        let first = run(true, &[("web", 12, 0, true)]);
        let mut second = run(true, &[("old", 900, 0, true), ("web", 5, 0, false)]);
        for one in &mut second.workloads {
            one.failing_before = true;
        }

        let summary =
            DowntimeStatus::total([Some(&first), Some(&second)]).and_then(|total| total.truncated(9).summary());
        let expected = "time without a Ready pod: shop/web 17s, shop/old 15m and still down when last observed (not working before either)";
        assert_eq!(summary.as_deref(), Some(expected));
    }

    #[test]
    fn a_total_says_until_when_its_run_in_flight_has_counted() {
        let (first, mut second) = (run(true, &[("web", 12, 0, false)]), run(false, &[("web", 5, 0, true)]));
        let until = Some(Time::from("2026-11-30T01:20:00Z"));
        second.workloads[0].counted_until.clone_from(&until);

        let total = DowntimeStatus::total([Some(&first), Some(&second)]).unwrap();
        assert_eq!((total.workloads[0].seconds, &total.workloads[0].counted_until), (17, &until));
    }

    #[test]
    fn an_ingress_controller_is_never_hidden_among_the_others() {
        let others = "time without a Ready pod: shop/a 40s, and 1 more";
        let rows = [
            (3, 0, format!("every Ingress of shop/traefik was down for 3s; {others}")),
            (0, 9, format!("every Ingress of shop/traefik may have been down: unknown (at most 9s); {others}")),
            (0, 0, "time without a Ready pod: shop/a 40s, shop/b 30s, and 1 more".to_owned()),
        ];
        for (seconds, unknown, expected) in rows {
            let mut status =
                run(true, &[("a", 40, 0, false), ("b", 30, 0, false), ("traefik", seconds, unknown, false)]);
            status.workloads[2].ingress_controller = true;

            let total = DowntimeStatus::total([Some(&status.truncated(2))]);
            assert_eq!(total.and_then(|total| total.summary()), Some(expected));
        }
    }

    #[test]
    fn only_complete_measurements_say_that_no_workload_was_down() {
        let (quiet, web) = (run(true, &[]), run(true, &[("web", 12, 0, false)]));
        let in_flight = run(false, &[("web", 0, 0, false)]);
        let mixed = run(true, &[("a", 0, 40, false), ("b", 2, 25, false), ("c", 3, 0, true)]);
        let many = run(true, &["a", "b", "c", "d", "e", "f", "g"].map(|name| (name, 1, 0, false))).truncated(6);
        let omitted = web.clone().truncated(0);
        let rows: [(&[Option<&DowntimeStatus>], Option<&str>); 11] = [
            (&[], None),
            (&[None], None),
            (&[Some(&DowntimeStatus::default())], None),
            (&[Some(&quiet), Some(&quiet)], Some("no workload was down")),
            (&[Some(&quiet), None], None),
            (&[Some(&quiet), Some(&in_flight)], None),
            (&[Some(&web), Some(&quiet), Some(&web)], Some("time without a Ready pod: shop/web 24s")),
            (&[Some(&web), None], Some("time without a Ready pod (incomplete): shop/web 12s")),
            (&[Some(&omitted)], Some("time without a Ready pod: unknown for 1 workload")),
            (
                &[Some(&many)],
                Some("time without a Ready pod: shop/a 1s, shop/b 1s, shop/c 1s, shop/d 1s, shop/e 1s, and 2 more"),
            ),
            (
                &[Some(&mixed)],
                Some(
                    "time without a Ready pod: shop/c 3s and still down when last observed, \
                     shop/a unknown (at most 40s), shop/b 2s to 27s",
                ),
            ),
        ];
        for (runs, expected) in rows {
            let total = DowntimeStatus::total(runs.iter().copied());
            assert_eq!(total.and_then(|total| total.truncated(10).summary()).as_deref(), expected, "{runs:?}");
        }
    }
}

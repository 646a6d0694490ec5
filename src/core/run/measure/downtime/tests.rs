//! Measures Deployment `shop/web` through sequences of observations. Times are seconds since the start of the drain.

mod database;

use serde_json::{Value, json};

use super::*;
use crate::api::after;
use crate::api::v1alpha1::{IncidentKind, MaintenanceSpec, NodeStatus, WorkloadStatus};
use crate::drain::{Eviction, EvictionQueue, EvictionResult};
use crate::facts::{Observation, Source};

fn at(second: i64) -> Timestamp {
    after(crate::testing::now(), second)
}

fn known<S: Source>(documents: &[Value], second: i64) -> Listed<S> {
    Observation::Known { value: documents.iter().map(S::item).collect(), at: at(second) }
}

/// A pod whose Ready condition has not changed since `since`. Names that start with `a` are on the target.
fn pod(name: &str, is_ready: bool, since: i64) -> Value {
    json!({
        "metadata": {"name": name, "namespace": "shop", "uid": name, "labels": {"pod-template-hash": "7d"},
            "ownerReferences": [{"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web-7d", "uid": "set", "controller": true}]},
        "spec": {"nodeName": if name.starts_with('a') { "n1" } else { "n2" }},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": if is_ready { "True" } else { "False" },
            "lastTransitionTime": at(since).to_string()}]},
    })
}

fn ready(name: &str, since: i64) -> Value {
    pod(name, true, since)
}

fn old(name: &str) -> Value {
    ready(name, -1_000)
}

fn with_time(mut pod: Value, part: &str, field: &str, second: i64) -> Value {
    pod[part][field] = json!(at(second).to_string());
    pod
}

/// A pod whose container last ran between these times.
fn crashed(name: &str, started: i64, finished: i64) -> Value {
    let mut pod = pod(name, false, finished);
    let exit = json!({"exitCode": 1, "startedAt": at(started), "finishedAt": at(finished)});
    pod["status"]["containerStatuses"] = json!([{"restartCount": 1, "lastState": {"terminated": exit}}]);
    pod
}

fn deleted(mut pod: Value, second: i64) -> Value {
    pod["metadata"]["deletionGracePeriodSeconds"] = json!(30);
    with_time(pod, "metadata", "deletionTimestamp", second + 30)
}

fn released(mut pod: Value) -> Value {
    pod["metadata"]["labels"] = json!({"maint.dev/pod-template-hash": "7d"});
    pod["metadata"]["ownerReferences"] = json!([]);
    pod["metadata"]["generateName"] = json!("web-7d-");
    pod
}

enum Event {
    /// A step that reads all pods.
    Read(i64, Vec<Value>),
    /// A step that can read no pods.
    Unreadable(i64),
    Evicted(i64, &'static str),
    NewLeader,
    Offer(i64),
    Commit,
    /// A step in which the node's Lease was last renewed at the second time.
    Silent(i64, i64, Vec<Value>),
    /// The API went down with the node, and is back.
    ApiBack(i64, i64),
    Return(i64),
}
use Event::{ApiBack, Commit, Evicted, NewLeader, Offer, Read, Return, Silent, Unreadable};

fn facts(second: i64, pods: &[Value]) -> Facts {
    let node = json!({"metadata": {"name": "n1"}, "spec": {}, "status": {"nodeInfo": {"bootID": "b"}}});
    let here: Vec<Value> = pods.iter().filter(|pod| pod["spec"]["nodeName"] == "n1").cloned().collect();
    Facts {
        nodes: known(&[node], second),
        replica_sets: known(&[], second),
        target_pods: known(&here, second),
        workload_pods: known(pods, second),
        ..Facts::default()
    }
}

struct Measurement {
    maintenance: Maintenance,
    tracker: DowntimeTracker,
    evictions: EvictionHistory,
    now: i64,
}

impl Measurement {
    fn new(workloads: &[&str], facts: &Facts) -> Self {
        let workload = |name: &&str| WorkloadStatus {
            kind: "Deployment".into(),
            namespace: "shop".into(),
            name: (*name).into(),
            ready: 1,
            ..WorkloadStatus::default()
        };
        let mut status = MaintenanceStatus {
            phase: Phase::Draining.into(),
            reboots: true,
            node: Some(NodeStatus { boot_id_before: "b".into(), ..NodeStatus::default() }),
            workloads: workloads.iter().map(workload).collect(),
            ..MaintenanceStatus::default()
        };
        status.downtime = Some(initial(&status, facts, "n1", at(0)));
        let mut maintenance = Maintenance::new("m", MaintenanceSpec { node_name: "n1".into(), ..Default::default() });
        maintenance.status = Some(status);
        Self { maintenance, tracker: DowntimeTracker::default(), evictions: EvictionHistory::default(), now: 0 }
    }

    fn status(&mut self) -> &mut MaintenanceStatus {
        self.maintenance.status.get_or_insert_default()
    }

    fn step(&mut self, second: i64, facts: &Facts) {
        self.now = second;
        self.tracker.observe((&self.maintenance, 0), facts, &Settings::default(), &self.evictions, at(second));
        let record = self.tracker.record();
        self.status().downtime = record;
    }

    fn apply(&mut self, event: Event) {
        match event {
            Read(second, pods) => self.step(second, &facts(second, &pods)),
            Unreadable(second) => self.step(second, &Facts::default()),
            Evicted(second, uid) => {
                let (namespace, name, queue) = ("shop".into(), uid.into(), EvictionQueue::Pod(uid.into()));
                let eviction =
                    Eviction { namespace, name, uid: uid.into(), grace_seconds: None, queue, basis: String::new() };
                self.evictions.record(EvictionResult {
                    eviction,
                    response: EvictionResponse::Accepted,
                    at: at(second),
                });
            }
            NewLeader => (self.tracker, self.evictions) = Default::default(),
            Offer(second) => {
                (self.status().phase, self.status().offered_at) = (Phase::Acting.into(), Some(at(second).into()));
            }
            Silent(second, renewed, pods) => {
                let metadata = json!({"name": "n1", "namespace": "kube-node-lease"});
                let leases = known(&[json!({"metadata": metadata, "spec": {"renewTime": at(renewed)}})], second);
                self.step(second, &Facts { leases, ..facts(second, &pods) });
            }
            ApiBack(from, until) => {
                self.tracker.note_outage(Some(Outage {
                    kind: IncidentKind::ApiOutage,
                    from: at(from),
                    until: at(until),
                }));
            }
            Commit => self.status().phase = Phase::Returning.into(),
            Return(second) => self.status().returned_at = Some(at(second).into()),
        }
    }

    fn summary(&self) -> String {
        let summary = self.tracker.result(at(self.now)).and_then(|result| result.summary()).unwrap_or_default();
        summary.trim_start_matches("time without a Ready pod: ").to_owned()
    }
}

const NONE: &str = "no workload was down";

#[test]
fn time_of_a_clock_that_was_ahead_is_not_downtime() {
    let waiting = |second| Read(second, vec![pod("b", false, 2)]);
    // A time before the start of the run is from a clock that is behind, so the earlier figures stay.
    for (wrong, expected) in [(7_200, "shop/web unknown (at most 40s)"), (-7_200, "shop/web 38s")] {
        let mut run = Measurement::new(&["web"], &facts(0, &[old("a")]));
        run.status().timeline =
            serde_json::from_value(json!([{"at": at(0), "phase": "Cordoning", "message": ""}])).expect("a timeline");

        let events = [Read(1, vec![old("a")]), Evicted(2, "a"), waiting(4), waiting(wrong)];
        for event in events.into_iter().chain([Read(50, vec![ready("b", 40)])]) {
            run.apply(event);
        }
        assert_eq!(run.summary(), expected);
    }
}

#[test]
fn a_run_that_ends_before_its_start_does_not_claim_that_nothing_was_down() {
    let mut run = Measurement::new(&["web"], &facts(0, &[old("a")]));
    run.apply(Read(1, vec![old("a")]));
    run.apply(Read(-7_000, vec![ready("b", -7_100)]));

    assert_eq!(run.tracker.result(at(-7_000)).map(|result| result.complete), Some(false));
}

#[test]
fn time_is_counted_as_ready_down_or_unknown() {
    let start = || Read(1, vec![old("a")]);
    let gone = || Read(4, vec![deleted(old("a"), 2), pod("b", false, 2)]);
    let back = || Read(100, vec![ready("b", 14)]);
    let started = |pod| with_time(pod, "status", "startTime", 2);
    let created = |pod| with_time(pod, "metadata", "creationTimestamp", 50);
    let malformed = json!({"metadata": {"name": "x", "namespace": "shop"}, "spec": 1});
    let rows: Vec<(&str, Vec<Event>, &str)> = vec![
        ("from the deletion to the Ready condition", vec![start(), gone(), back()], "shop/web 12s"),
        ("the evicted pod is never seen terminating", vec![start(), Evicted(2, "a"), back()], "shop/web 12s"),
        ("the pod vanishes", vec![start(), back()], "shop/web unknown (at most 13s)"),
        (
            "a pod is Ready on the node that reboots, and is then deleted",
            vec![
                start(),
                Read(4, vec![deleted(old("a"), 2), pod("a2", false, 2)]),
                Commit,
                Read(10, vec![pod("a2", false, 2)]),
                Read(18, vec![ready("a2", 12)]),
                Read(21, vec![deleted(ready("a2", 12), 20)]),
            ],
            "shop/web 8s to 19s and still down when last observed",
        ),
        (
            "the pod fails before its eviction",
            vec![start(), Read(9, vec![deleted(pod("a", false, 3), 8)]), back()],
            "shop/web 11s",
        ),
        (
            "another replica stays Ready",
            vec![Read(1, vec![old("a"), old("c")]), Evicted(2, "a"), Read(900, vec![ready("b", 14), old("c")])],
            NONE,
        ),
        (
            "the other replica was Ready again only later",
            vec![Read(1, vec![old("a"), old("c")]), Evicted(2, "a"), Read(900, vec![ready("b", 14), ready("c", 50)])],
            "shop/web unknown (at most 12s)",
        ),
        (
            "a surge",
            vec![
                start(),
                Read(20, vec![released(old("a")), pod("b", false, 2)]),
                Read(50, vec![released(old("a"))]),
                Evicted(51, "a"),
                Read(100, vec![ready("b", 51)]),
            ],
            NONE,
        ),
        (
            "a replacement that is Ready within its first second",
            vec![start(), Evicted(2, "a"), Read(9, vec![with_time(ready("b", 2), "metadata", "creationTimestamp", 2)])],
            "shop/web 1s",
        ),
        ("a kubelet whose clock is behind", vec![start(), gone(), Read(9, vec![ready("b", -60)])], "shop/web 2s to 7s"),
        (
            "a kubelet whose clock is ahead",
            vec![start(), gone(), Read(9, vec![ready("b", 60)]), Read(12, vec![ready("b", 60)])],
            "shop/web 7s",
        ),
        (
            "two outages",
            vec![
                start(),
                gone(),
                Read(20, vec![ready("b", 14)]),
                Read(30, vec![pod("b", false, 25)]),
                Read(40, vec![ready("b", 33)]),
            ],
            "shop/web 20s",
        ),
        (
            "still down at the end",
            vec![start(), gone(), Read(30, vec![pod("b", false, 2)])],
            "shop/web 28s and still down when last observed",
        ),
        (
            "two crashes between two reads",
            vec![start(), gone(), Read(20, vec![ready("b", 14)]), Read(45, vec![crashed("b", 40, 44)])],
            "shop/web 12s to 37s and still down when last observed",
        ),
        ("a new leader during the outage", vec![start(), gone(), NewLeader, back()], "shop/web 12s"),
        (
            "a new leader after the outage",
            vec![start(), gone(), back(), NewLeader, Read(200, vec![ready("b", 14)])],
            "shop/web 12s",
        ),
        (
            "a new leader that missed the eviction",
            vec![start(), Evicted(2, "a"), NewLeader, back()],
            "shop/web unknown (at most 13s)",
        ),
        (
            "a new leader while a replica stays Ready",
            vec![Read(1, vec![old("a"), old("c")]), NewLeader, Read(90, vec![old("c")])],
            NONE,
        ),
        (
            "a started pod is not observed for long",
            vec![start(), gone(), Read(200, vec![with_time(ready("b", 150), "status", "startTime", 10)])],
            "shop/web 8s to 2m28s",
        ),
        (
            "a started pod may have been Ready before",
            vec![start(), gone(), Read(80, vec![started(ready("b", 31))])],
            "shop/web 2s to 29s",
        ),
        (
            "a started pod was never Ready",
            vec![start(), gone(), Read(24, vec![started(pod("b", false, 2))])],
            "shop/web 22s and still down when last observed",
        ),
        ("a slow response to the eviction", vec![start(), Evicted(5, "a"), back()], "shop/web 9s to 13s"),
        (
            "a pod may have come and gone",
            vec![start(), gone(), NewLeader, Read(99, vec![created(ready("c", 52))])],
            "shop/web 4s to 50s",
        ),
        ("a starting pod has gone", vec![start(), gone(), Read(14, vec![ready("c", 12)])], "shop/web 2s to 10s"),
        (
            "the pods are unreadable at the end",
            vec![start(), Evicted(2, "a"), Unreadable(4)],
            "shop/web unknown (at most 2s)",
        ),
        (
            "a malformed pod at the end",
            vec![start(), Evicted(2, "a"), Read(6, vec![malformed])],
            "shop/web unknown (at most 4s)",
        ),
        ("the pods are unreadable in between", vec![start(), Unreadable(50), Read(99, vec![old("a")])], NONE),
        (
            "a pod stays Ready through the reboot",
            vec![start(), Commit, Read(20, vec![old("a")]), Return(41), Read(50, vec![old("a")])],
            "shop/web unknown (at most 40s)",
        ),
        (
            "a pod goes down with the node",
            vec![start(), Commit, Read(51, vec![pod("a", false, 45)]), Return(70), Read(80, vec![ready("a", 76)])],
            "shop/web 25s to 1m15s",
        ),
    ];
    for (row, events, expected) in rows {
        let mut measurement = Measurement::new(&["web"], &Facts::default());
        for event in events {
            measurement.apply(event);
        }
        assert_eq!(measurement.summary(), expected, "{row}");
    }
}

/// The pod on the target in the next boot. Its container has run since `running`.
fn restarted(is_ready: bool, running: i64, since: i64) -> Value {
    let mut pod = with_time(pod("a", is_ready, since), "status", "startTime", -1_000);
    let exit = json!({"exitCode": 255, "reason": "Unknown", "startedAt": at(-1_000), "finishedAt": at(running)});
    pod["status"]["containerStatuses"] = json!([{"restartCount": 1, "state": {"running": {"startedAt": at(running)}}, "lastState": {"terminated": exit}}]);
    pod
}

#[test]
fn a_pod_that_stays_is_down_from_when_its_node_is() {
    let stale = |second| Read(second, vec![old("a")]);
    let back = |second| Read(second, vec![restarted(true, 310, 314)]);
    let replaced = || Read(4, vec![deleted(old("a"), 2), with_time(pod("b", false, 2), "status", "startTime", 2)]);
    let rows: Vec<(&str, Vec<Event>, &str)> = vec![
        (
            "the API goes down before the commit is stored",
            vec![Offer(2), NewLeader, ApiBack(5, 305), stale(306), Commit, Return(308), stale(309), back(315)],
            "shop/web 5m9s",
        ),
        (
            "maint is back long after the pod",
            vec![Offer(2), NewLeader, ApiBack(5, 305), Commit, Return(350), back(351)],
            "shop/web 5m9s",
        ),
        (
            "no replica saw the outage",
            vec![Offer(2), NewLeader, stale(306), Commit, Return(308), back(315)],
            "shop/web unknown (at most 5m13s)",
        ),
        (
            "the kubelet's Lease dates it",
            vec![Offer(2), Commit, Silent(20, 3, vec![old("a")]), Return(308), back(315)],
            "shop/web 5m6s",
        ),
        (
            "a user reboots the node much later",
            vec![Offer(2), Commit, stale(100), Silent(270, 255, vec![old("a")]), Return(308), back(315)],
            "shop/web 54s",
        ),
        ("only the kubelet was away", vec![Offer(2), stale(10), Silent(20, 3, vec![old("a")]), stale(30)], NONE),
        (
            "an evicted pod's replacement is Ready while the API is down",
            vec![
                replaced(),
                Offer(4),
                NewLeader,
                ApiBack(6, 305),
                Read(306, vec![with_time(ready("b", 9), "status", "startTime", 2)]),
            ],
            "shop/web 5m3s",
        ),
    ];
    for (row, events, expected) in rows {
        let mut measurement = Measurement::new(&["web"], &Facts::default());
        for event in std::iter::once(stale(1)).chain(events) {
            measurement.apply(event);
        }
        assert_eq!(measurement.summary(), expected, "{row}");
    }
}

#[test]
fn a_slow_list_does_not_hide_an_outage() {
    let mut measurement = Measurement::new(&["web"], &Facts::default());
    measurement.apply(Read(1, vec![old("a")]));
    measurement.step(15, &facts(1, &[ready("a", 12)]));
    measurement.apply(Read(20, vec![ready("a", 12)]));
    assert_eq!(measurement.summary(), "shop/web unknown (at most 11s)");
}

#[test]
fn only_workloads_with_a_ready_pod_on_the_node_are_measured() {
    let of = |name: &str, kind: &str, is_ready: bool| {
        let mut pod = pod(name, is_ready, -1_000);
        pod["spec"]["restartPolicy"] = json!(if kind == "Job" { "Never" } else { "Always" });
        let owner = json!({"apiVersion": "apps/v1", "kind": kind, "name": name, "uid": name, "controller": true});
        pod["metadata"]["ownerReferences"] = if kind.is_empty() { json!([]) } else { json!([owner]) };
        pod
    };
    let set = |name: &str, ready: i64| {
        json!({"metadata": {"name": name, "namespace": "shop"},
            "spec": {"selector": {}, "template": {"spec": {"containers": []}}},
            "status": {"desiredNumberScheduled": 3, "numberReady": ready}})
    };
    let pods = [
        of("agent", "DaemonSet", true),
        of("alone", "DaemonSet", true),
        of("a-bare", "", true),
        of("a-broken", "", false),
        of("a-job", "Job", true),
        of("b-bare", "", true),
    ];
    let before = Facts { daemon_sets: known(&[set("agent", 3), set("alone", 1)], 0), ..facts(0, &pods) };
    let mut measurement = Measurement::new(&[], &before);
    assert_eq!(measurement.tracker.sources(&measurement.maintenance), [SourceId::TargetPods].into());
    measurement.apply(Read(1, pods.map(|pod| deleted(pod, 0)).to_vec()));
    let down = "1s and still down when last observed";
    assert_eq!(measurement.summary(), format!("shop/alone {down}, shop/a-bare {down}"));
}

#[test]
fn other_pods_are_read_only_while_no_ready_pod_is_known_and_at_the_end() {
    let mut measurement = Measurement::new(&["web"], &Facts::default());
    let reads = |measurement: &Measurement| !measurement.tracker.sources(&measurement.maintenance).is_empty();
    assert!(reads(&measurement));
    let rows = [
        (Read(1, vec![old("a")]), false),
        (Read(3, vec![deleted(old("a"), 2)]), true),
        (Commit, true),
        (Read(20, vec![ready("b", 14)]), false),
    ];
    for (index, (event, expected)) in rows.into_iter().enumerate() {
        measurement.apply(event);
        assert_eq!(reads(&measurement), expected, "{index}");
    }
    measurement.status().phase = Phase::BackingOut.into();
    assert!(reads(&measurement));
}

#[test]
fn a_workload_that_was_down_is_read_once_more_at_the_commit() {
    let mut measurement = Measurement::new(&["web"], &Facts::default());
    let reads = |measurement: &Measurement| !measurement.tracker.sources(&measurement.maintenance).is_empty();
    for event in [Read(1, vec![old("a")]), Read(3, vec![deleted(old("a"), 2)]), Read(6, vec![ready("b", 5)])] {
        measurement.apply(event);
    }
    assert!(!reads(&measurement));

    measurement.status().committed_at = Some(at(9).into());
    assert!(reads(&measurement));
    measurement.apply(Read(10, vec![ready("b", 5)]));
    assert!(!reads(&measurement));
}

#[test]
fn a_run_without_stored_figures_is_not_measured() {
    let mut measurement = Measurement::new(&["web"], &Facts::default());
    measurement.status().downtime = None;
    measurement.apply(Read(1, vec![old("a")]));
    assert!(measurement.tracker.sources(&measurement.maintenance).is_empty());
    assert_eq!(measurement.tracker.result(at(1)), None);
}

#[test]
fn a_list_without_the_namespace_shows_nothing() {
    let mut settings = Settings::default();
    settings.workloads.set_large_above(0);
    let mut measurement = Measurement::new(&["web"], &Facts::default());
    let Measurement { maintenance, tracker, evictions, .. } = &mut measurement;
    tracker.observe((maintenance, 0), &facts(9, &[]), &settings, evictions, at(9));
    measurement.now = 9;
    assert_eq!(measurement.summary(), "shop/web unknown (at most 9s)");
}

#[test]
fn the_figures_are_bounded_and_count_what_they_omit() {
    let names: Vec<String> = (0..300).map(|index| format!("web-{index}")).collect();
    let mut measurement = Measurement::new(&names.iter().map(String::as_str).collect::<Vec<_>>(), &Facts::default());
    measurement.apply(Read(5, Vec::new()));
    let size = |figures: DowntimeStatus| (figures.workloads.len(), figures.workloads_left_out);
    assert_eq!(measurement.tracker.record().map(size), Some((110, 190)));
    assert_eq!(measurement.tracker.result(at(5)).map(size), Some((50, 250)));
}

#[test]
fn a_workload_that_was_scaled_to_zero_is_not_still_down() {
    for (replicas, is_down) in [(Some(1), true), (Some(0), false), (None, false)] {
        let set = replicas.map(|replicas| {
            let owner = json!({"apiVersion": "apps/v1", "kind": "Deployment", "name": "web", "controller": true});
            let metadata = json!({"name": "web-7d", "namespace": "shop", "ownerReferences": [owner]});
            json!({"metadata": metadata, "spec": {"replicas": replicas}, "status": {}})
        });
        let mut measurement = Measurement::new(&["web"], &facts(0, &[old("a")]));
        measurement.apply(Read(1, vec![old("a")]));
        measurement.apply(Evicted(2, "a"));

        let last = Facts { replica_sets: known(set.as_slice(), 9), stateful_sets: known(&[], 9), ..facts(9, &[]) };
        measurement.step(9, &last);
        assert_eq!(measurement.summary().contains("still down"), is_down, "{replicas:?}: {}", measurement.summary());
    }
}

#[test]
fn the_time_between_the_cordon_and_the_first_step_is_not_taken_for_ready() {
    let mut measurement = Measurement::new(&["web"], &Facts::default());
    let status = measurement.status();
    status.timeline = serde_json::from_value(json!([{"at": at(0), "phase": "Cordoning", "message": ""}])).unwrap();
    status.downtime = None;
    status.downtime = Some(initial(status, &Facts::default(), "n1", at(300)));

    measurement.apply(Read(300, vec![ready("a", 200)]));
    assert_eq!(measurement.summary(), "shop/web unknown (at most 3m20s)");
}

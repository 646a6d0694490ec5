//! Tests of the DNS statistics for sequences of polls and watch events.

use jiff::SignedDuration;
use serde_json::json;

use super::*;
use crate::api::SourceId;
use crate::api::v1alpha1::{MaintenanceSpec, MaintenanceStatus};
use crate::facts::{Observation, Source};
use crate::gates::testing::{NODES, World, node_lease, now};
use Step::*;

#[derive(Clone, Copy)]
enum Step {
    Poll(usize),
    /// A poll whose request started one second earlier.
    SlowPoll(usize),
    /// Both endpoints report ready, but the node of the second is dead.
    DeadNode,
    FailedPoll,
    Watch(usize),
    OtherFamily(usize),
    Deleted,
    Malformed,
    Ended,
    Hung,
    NewLeader,
}

fn world(ready: usize) -> World {
    let mut world = World::healthy();
    world.of(SourceId::EndpointSlices)[0]["endpoints"].as_array_mut().expect("endpoints").truncate(ready);
    world
}

fn slice(ready: usize, name: Option<&str>) -> Item<EndpointSlice> {
    let mut slice = world(ready).of(SourceId::EndpointSlices).remove(0);
    if let Some(name) = name {
        slice["metadata"]["name"] = json!(name);
    }
    EndpointSlice::item(&slice)
}

fn facts(mut world: World, requested_at: Timestamp, dead: bool) -> Facts {
    if dead {
        world.of(SourceId::Leases)[2] = node_lease(NODES[2], 100);
    }
    let mut facts = world.case().facts;
    if let Observation::Known { at, .. } = &mut facts.endpoint_slices {
        *at = requested_at;
    }
    facts
}

/// Runs a script of steps, each at an offset in milliseconds.
fn run_script(script: &[(i64, Step)]) -> DnsStatus {
    let mut record = Maintenance::new("a", MaintenanceSpec::default());
    record.status = Some(MaintenanceStatus { phase: "Draining".into(), ..MaintenanceStatus::default() });
    let (mut tracker, settings) = (DnsTracker::default(), Settings::default());
    for (milliseconds, step) in script {
        let at = now() + SignedDuration::from_millis(*milliseconds);
        let mut poll = |facts: Facts| tracker.on_refresh(&record, 0, &facts, &settings, at);
        match *step {
            Poll(ready) => poll(facts(world(ready), at, false)),
            SlowPoll(ready) => poll(facts(world(ready), at - SignedDuration::from_secs(1), false)),
            DeadNode => poll(facts(world(2), at, true)),
            FailedPoll => poll(Facts::default()),
            Watch(ready) => tracker.on_watch_event(slice(ready, None), false, at),
            OtherFamily(ready) => tracker.on_watch_event(slice(ready, Some("six")), false, at),
            Deleted => tracker.on_watch_event(slice(2, None), true, at),
            Malformed => tracker.on_watch_event(EndpointSlice::item(&json!({})), false, at),
            Ended => tracker.watch_ended(false, at),
            Hung => tracker.watch_ended(true, at),
            NewLeader => record.status.get_or_insert_default().dns = std::mem::take(&mut tracker).record(),
        }
    }
    tracker.record().expect("figures")
}

/// Columns: name, steps after an initial poll and watch event with two endpoints, summary, events as `second:ready`,
/// changes, unwatched seconds.
const ROWS: &[(&str, &[(i64, Step)], &str, &str, i64, i64)] = &[
    ("nothing happens", &[(10_000, Poll(2))], "DNS always had at least 2 ready pods", "0:2", 0, 0),
    (
        "one moves",
        &[(1000, Watch(1)), (3000, Watch(2)), (10_000, Poll(2))],
        "DNS always had at least 1 ready pod",
        "0:2 1:1 3:2",
        2,
        0,
    ),
    (
        "a gap between two polls",
        &[(1000, Watch(0)), (1200, Watch(2)), (10_000, Poll(2))],
        "NO DNS for 1s",
        "0:2 1:0 1:2",
        2,
        0,
    ),
    (
        "gaps are added, then rounded",
        &[(1000, Watch(0)), (2200, Watch(1)), (4000, Watch(0)), (5200, Watch(1))],
        "NO DNS for 3s",
        "0:2 1:0 2:1 4:0 5:1",
        4,
        0,
    ),
    (
        "the slice is deleted",
        &[(1000, Deleted), (5000, Poll(0))],
        "NO DNS for 4s, no recovery observed",
        "0:2 1:0",
        1,
        0,
    ),
    (
        "a list that the watch overtook",
        &[(1000, Watch(0)), (1500, SlowPoll(2)), (4000, Watch(2))],
        "NO DNS for 3s",
        "0:2 1:0 4:2",
        2,
        0,
    ),
    (
        "a pod counts once for both families",
        &[(1000, OtherFamily(2))],
        "DNS always had at least 2 ready pods",
        "0:2",
        0,
        0,
    ),
    (
        "the watch revives no dead node",
        &[(1000, DeadNode), (2000, Watch(2)), (5000, Poll(2))],
        "DNS always had at least 1 ready pod",
        "0:2 1:1 5:2",
        2,
        0,
    ),
    (
        "the watch is renewed",
        &[(5000, Ended), (5020, Watch(2)), (10_000, Poll(2))],
        "DNS always had at least 2 ready pods",
        "0:2",
        0,
        0,
    ),
    (
        "the watch is down",
        &[(2000, Ended), (4000, Poll(2)), (7000, Watch(2))],
        "DNS had at least 2 ready pods at each successful check",
        "0:2",
        0,
        5,
    ),
    (
        "the watch hangs",
        &[(10_000, Poll(1)), (15_000, Hung), (20_000, Poll(1))],
        "DNS had at least 1 ready pod at each successful check",
        "0:2 10:1",
        1,
        20,
    ),
    (
        "a poll fails",
        &[(2000, Poll(2)), (4000, FailedPoll), (9000, Poll(2))],
        "DNS had at least 2 ready pods at each successful check (unknown for 7s)",
        "0:2 2:? 9:2",
        0,
        0,
    ),
    (
        "Leases are stale after an API outage",
        &[(4000, FailedPoll), (6000, DeadNode), (9000, Poll(2))],
        "DNS had at least 2 ready pods at each successful check (unknown for 9s)",
        "0:2 0:? 9:2",
        0,
        0,
    ),
    (
        "a slice is malformed",
        &[(1000, Malformed), (3000, Poll(2))],
        "DNS had at least 2 ready pods at each successful check (unknown for 3s)",
        "0:2 0:? 3:2",
        0,
        0,
    ),
    (
        "the process was paused",
        &[(60_000, Watch(2))],
        "DNS had at least 2 ready pods at each successful check (unknown for 1m)",
        "0:2 0:? 60:2",
        0,
        0,
    ),
    (
        "a new leader in an outage",
        &[
            (1000, Watch(0)),
            (3000, Poll(0)),
            (4000, NewLeader),
            (18_000, Watch(0)),
            (19_000, Poll(0)),
            (22_000, Watch(1)),
        ],
        "NO DNS for 5s (unknown for 16s)",
        "0:2 1:0 3:? 19:0 22:1",
        2,
        0,
    ),
];

#[test]
fn classifies_every_second() {
    let describe = |event: &crate::api::v1alpha1::DnsEvent| {
        let second = event.at.instant().expect("a time").duration_since(now()).as_secs();
        format!("{second}:{}", event.ready.map_or("?".to_owned(), |ready| ready.to_string()))
    };
    for (name, script, summary, events, changes, unwatched) in ROWS {
        let dns = run_script(&[&[(0, Poll(2)), (0, Watch(2))], *script].concat());
        let found = dns.events.iter().map(describe).collect::<Vec<_>>().join(" ");
        assert_eq!((dns.to_string().as_str(), found.as_str()), (*summary, *events), "{name}");
        assert_eq!((dns.changes, dns.unwatched_seconds), (*changes, *unwatched), "{name}");
    }
}

#[test]
fn has_no_minimum_without_a_successful_read() {
    let dns = run_script(&[(0, FailedPoll), (9000, FailedPoll)]);
    assert_eq!((dns.min_ready, dns.zero_ready_seconds, dns.unknown_seconds), (None, 0, 9));
    assert_eq!(dns.to_string(), "DNS could not be read");
}

#[test]
fn truncates_events_but_not_totals() {
    let flaps = (1..=50).flat_map(|turn| [(turn * 2000, Watch(0)), (turn * 2000 + 1000, Watch(1))]);
    let dns = run_script(&[(0, Poll(2))].into_iter().chain(flaps).collect::<Vec<_>>());
    assert_eq!((dns.events.len(), dns.events_left_out, dns.changes, dns.zero_ready_seconds), (32, 69, 100, 50));
    assert_eq!((dns.events[0].ready, Some(&dns.events[31].at)), (Some(2), dns.counted_until.as_ref()));
}

#[test]
fn stale_leases_after_a_change_of_leader_are_no_outage() {
    let summary = run_script(&[(0, Poll(2)), (5_000, NewLeader), (6_000, DeadNode), (9_000, Poll(2))]).to_string();
    assert!(summary.starts_with("DNS had at least 2 ready pods at each successful check"), "{summary}");
}

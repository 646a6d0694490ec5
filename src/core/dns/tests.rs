//! What looks and a watch tell, in which order, and the figures that come of it.

use jiff::SignedDuration;
use serde_json::json;

use super::*;
use crate::api::SourceId;
use crate::api::record::{MaintenanceSpec, MaintenanceStatus};
use crate::facts::{Observation, Source};
use crate::gates::testing::{NODES, World, node_lease, now};
use Seen::*;

#[derive(Clone, Copy)]
enum Seen {
    Look(usize),
    /// A look that was asked for a second ago.
    SlowLook(usize),
    /// Both say ready, and the node of the second is dead.
    DeadNode,
    FailedLook,
    Watch(usize),
    OtherFamily(usize),
    Deleted,
    Garbled,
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

fn facts(mut world: World, asked: Timestamp, dead: bool) -> Facts {
    if dead {
        world.of(SourceId::Leases)[2] = node_lease(NODES[2], 100);
    }
    let mut facts = world.case().facts;
    if let Observation::Known { at, .. } = &mut facts.endpoint_slices {
        *at = asked;
    }
    facts
}

/// Plays what is seen at so many milliseconds.
fn play(script: &[(i64, Seen)]) -> DnsRecord {
    let mut record = Maintenance::new("a", MaintenanceSpec::default());
    record.status = Some(MaintenanceStatus { phase: "Draining".into(), ..MaintenanceStatus::default() });
    let (mut tally, settings) = (Tally::default(), Settings::default());
    for (milliseconds, seen) in script {
        let at = now() + SignedDuration::from_millis(*milliseconds);
        let mut look = |facts: Facts| tally.looked(&record, 0, &facts, &settings, at);
        match *seen {
            Look(ready) => look(facts(world(ready), at, false)),
            SlowLook(ready) => look(facts(world(ready), at - SignedDuration::from_secs(1), false)),
            DeadNode => look(facts(world(2), at, true)),
            FailedLook => look(Facts::default()),
            Watch(ready) => tally.heard(slice(ready, None), false, at),
            OtherFamily(ready) => tally.heard(slice(ready, Some("six")), false, at),
            Deleted => tally.heard(slice(2, None), true, at),
            Garbled => tally.heard(EndpointSlice::item(&json!({})), false, at),
            Ended => tally.watch_ended(false, at),
            Hung => tally.watch_ended(true, at),
            NewLeader => record.status.get_or_insert_default().dns = std::mem::take(&mut tally).record(),
        }
    }
    tally.record().expect("figures")
}

/// Name, what follows a look and a watch that saw two, the words, events as `second:ready`, changes, seconds unwatched.
#[rustfmt::skip]
const ROWS: &[(&str, &[(i64, Seen)], &str, &str, i64, i64)] = &[
    ("nothing happens", &[(10_000, Look(2))], "DNS never below 2", "0:2", 0, 0),
    ("one moves", &[(1000, Watch(1)), (3000, Watch(2)), (10_000, Look(2))], "DNS never below 1", "0:2 1:1 3:2", 2, 0),
    ("a gap between two looks", &[(1000, Watch(0)), (1200, Watch(2)), (10_000, Look(2))], "NO DNS for 1 s", "0:2 1:0 1:2", 2, 0),
    ("gaps are added, then rounded", &[(1000, Watch(0)), (2200, Watch(1)), (4000, Watch(0)), (5200, Watch(1))], "NO DNS for 3 s", "0:2 1:0 2:1 4:0 5:1", 4, 0),
    ("the slice is deleted", &[(1000, Deleted), (5000, Look(0))], "NO DNS for 4 s and not seen back", "0:2 1:0", 1, 0),
    ("a list that the watch overtook", &[(1000, Watch(0)), (1500, SlowLook(2)), (4000, Watch(2))], "NO DNS for 3 s", "0:2 1:0 4:2", 2, 0),
    ("a pod counts once for both families", &[(1000, OtherFamily(2))], "DNS never below 2", "0:2", 0, 0),
    ("the watch revives no dead node", &[(1000, DeadNode), (2000, Watch(2)), (5000, Look(2))], "DNS never below 1", "0:2 1:1 5:2", 2, 0),
    ("the watch is renewed", &[(5000, Ended), (5020, Watch(2)), (10_000, Look(2))], "DNS never below 2", "0:2", 0, 0),
    ("the watch is away", &[(2000, Ended), (4000, Look(2)), (7000, Watch(2))], "DNS never seen below 2", "0:2", 0, 5),
    ("the watch hangs", &[(10_000, Look(1)), (15_000, Hung), (20_000, Look(1))], "DNS never seen below 1", "0:2 10:1", 1, 20),
    ("a look fails", &[(2000, Look(2)), (4000, FailedLook), (9000, Look(2))], "DNS never seen below 2 (unknown for 7 s)", "0:2 2:? 9:2", 0, 0),
    ("Leases are old after the API was away", &[(4000, FailedLook), (6000, DeadNode), (9000, Look(2))], "DNS never seen below 2 (unknown for 9 s)", "0:2 0:? 9:2", 0, 0),
    ("a slice makes no sense", &[(1000, Garbled), (3000, Look(2))], "DNS never seen below 2 (unknown for 3 s)", "0:2 0:? 3:2", 0, 0),
    ("the process stood still", &[(60_000, Watch(2))], "DNS never seen below 2 (unknown for 60 s)", "0:2 0:? 60:2", 0, 0),
    ("a new leader in an outage", &[(1000, Watch(0)), (3000, Look(0)), (4000, NewLeader), (18_000, Watch(0)), (19_000, Look(0)), (22_000, Watch(1))], "NO DNS for 5 s (unknown for 16 s)", "0:2 1:0 3:? 19:0 22:1", 2, 0),
];

#[test]
fn every_second_is_counted_as_what_it_was() {
    let told = |event: &crate::api::record::DnsEvent| {
        let second = event.at.instant().expect("a time").duration_since(now()).as_secs();
        format!("{second}:{}", event.ready.map_or("?".to_owned(), |ready| ready.to_string()))
    };
    for (name, script, words, events, changes, unwatched) in ROWS {
        let dns = play(&[&[(0, Look(2)), (0, Watch(2))], *script].concat());
        let found = dns.events.iter().map(told).collect::<Vec<_>>().join(" ");
        assert_eq!((dns.to_string().as_str(), found.as_str()), (*words, *events), "{name}");
        assert_eq!((dns.changes, dns.unwatched_seconds), (*changes, *unwatched), "{name}");
    }
}

#[test]
fn what_was_never_read_has_no_lowest_number() {
    let dns = play(&[(0, FailedLook), (9000, FailedLook)]);
    assert_eq!((dns.min_ready, dns.zero_ready_seconds, dns.unknown_seconds), (None, 0, 9));
    assert_eq!(dns.to_string(), "DNS could not be read");
}

#[test]
fn events_are_cut_and_the_figures_are_not() {
    let flaps = (1..=50).flat_map(|turn| [(turn * 2000, Watch(0)), (turn * 2000 + 1000, Watch(1))]);
    let dns = play(&[(0, Look(2))].into_iter().chain(flaps).collect::<Vec<_>>());
    assert_eq!((dns.events.len(), dns.events_left_out, dns.changes, dns.zero_ready_seconds), (32, 69, 100, 50));
    assert_eq!((dns.events[0].ready, Some(&dns.events[31].at)), (Some(2), dns.counted_until.as_ref()));
}

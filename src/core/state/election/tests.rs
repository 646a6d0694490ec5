//! Table-driven tests of one candidate's state machine.

use super::*;
use crate::config::Election;

/// Name, events with their times in seconds, and the actions expected from the last event.
type Row = (&'static str, Vec<(u64, EventKind)>, &'static str);

const ME: &str = "maint-a_x1";
const OTHER: &str = "maint-b_y2";

fn limits() -> LeaseTiming {
    LeaseTiming::try_from(&Election::default()).expect("the defaults are good")
}

fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

fn wall() -> Timestamp {
    Timestamp::from_second(1_796_000_400).expect("a time")
}

fn lease(holder: &str, term: i64, version: &str) -> ObservedLease {
    let record = LeaseRecord {
        holder: holder.to_owned(),
        term: Term(term),
        duration: seconds(30),
        acquired: Some(wall()),
        renewed: Some(wall()),
    };
    ObservedLease { record, version: Version { uid: "u".to_owned(), resource_version: version.to_owned() } }
}

fn seen(holder: &str, term: i64, version: &str) -> EventKind {
    EventKind::Response(LeaseResponse::Lease(lease(holder, term, version)))
}

fn failed() -> EventKind {
    EventKind::Response(LeaseResponse::Failed("no response within 5s".to_owned()))
}

/// Formats actions compactly.
fn describe(actions: &[Action]) -> String {
    let describe_action = |action: &Action| match action {
        Action::Send { request: Request::Get, limit } => format!("get<{}", limit.as_secs()),
        Action::Send { request: Request::Create(record), .. } => format!("create {}", record.term),
        Action::Send { request: Request::Update(record, version), limit } => {
            let holder = if record.holder == ME { "me" } else { &record.holder };
            format!("put {holder}/{} on {}<{}", record.term, version.resource_version, limit.as_secs())
        }
        Action::WakeAt { at, jitter_percent: 0 } => format!("wake {}", at.as_secs()),
        Action::WakeAt { at, .. } => format!("wake ~{}", at.as_secs()),
        Action::Lead { term, valid_until } => format!("lead {term} until {}", valid_until.as_secs()),
        Action::Renewed { valid_until } => format!("renewed until {}", valid_until.as_secs()),
        Action::Follow { holder } => format!("follow {}", holder.as_deref().unwrap_or("none")),
        Action::Unknown => "unknown".to_owned(),
        Action::Lost(why) => format!("lost: {why}"),
        Action::Released { confirmed } => format!("released {confirmed}"),
    };
    actions.iter().map(describe_action).collect::<Vec<_>>().join(", ")
}

/// Applies events at their times and returns the actions of the last one.
fn run_events(events: &[(u64, EventKind)]) -> String {
    let mut state = State::new(ME, limits());
    let mut last = Vec::new();
    for (at, kind) in events {
        (state, last) = step(state, Event { at: seconds(*at), wall: wall(), kind: kind.clone() });
    }
    describe(&last)
}

/// Reads at 0, requests the free Lease at 1 and gets the response at 2. Leadership is valid until 21.
fn leading() -> Vec<(u64, EventKind)> {
    vec![(0, EventKind::Wake), (1, seen("", 7, "1")), (2, seen(ME, 8, "2"))]
}

fn after_leading(more: &[(u64, EventKind)]) -> Vec<(u64, EventKind)> {
    leading().into_iter().chain(more.iter().cloned()).collect()
}

#[test]
fn candidate_waits_and_acquires() {
    use EventKind::{Abstain, KnownTerm, Response as A, Wake};
    let rows: Vec<Row> = vec![
        ("reads first", vec![(0, Wake)], "get<5"),
        ("one request at a time", vec![(0, Wake), (1, Wake)], ""),
        ("an empty holder is free at once", vec![(0, Wake), (1, seen("", 7, "1"))], "put me/8 on 1<5"),
        ("taken: the tenure counts from before the request", leading(), "lead 8 until 21, wake 5"),
        ("held by another", vec![(0, Wake), (1, seen(OTHER, 7, "1"))], "follow maint-b_y2, wake ~4"),
        (
            "unchanged for less than its duration",
            vec![(0, Wake), (1, seen(OTHER, 7, "1")), (30, Wake), (30, seen(OTHER, 7, "1"))],
            "follow maint-b_y2, wake ~34",
        ),
        (
            "unchanged for its duration, as seen here",
            vec![(0, Wake), (1, seen(OTHER, 7, "1")), (31, Wake), (31, seen(OTHER, 7, "1"))],
            "put me/8 on 1<5",
        ),
        (
            "a renewal restarts the wait",
            vec![
                (0, Wake),
                (1, seen(OTHER, 7, "1")),
                (20, Wake),
                (20, seen(OTHER, 7, "2")),
                (49, Wake),
                (49, seen(OTHER, 7, "2")),
            ],
            "follow maint-b_y2, wake ~53",
        ),
        (
            "a stale read counts as a change, never as time gone by",
            vec![
                (0, Wake),
                (1, seen(OTHER, 7, "2")),
                (20, Wake),
                (20, seen(OTHER, 7, "1")),
                (40, Wake),
                (40, seen(OTHER, 7, "2")),
            ],
            "follow maint-b_y2, wake ~44",
        ),
        (
            "a lost race waits for the next poll",
            vec![(0, Wake), (1, seen("", 7, "1")), (2, A(LeaseResponse::Conflict))],
            "wake ~5",
        ),
        ("absent: it is claimed", vec![(0, Wake), (1, A(LeaseResponse::NotFound))], "create 0"),
        (
            "claimed: it might have been deleted under a leader",
            vec![(0, Wake), (1, A(LeaseResponse::NotFound)), (2, seen(ME, 0, "1"))],
            "wake ~5",
        ),
        (
            "claimed, and not yet long enough",
            vec![(0, Wake), (1, A(LeaseResponse::NotFound)), (2, seen(ME, 0, "1")), (31, Wake), (31, seen(ME, 0, "1"))],
            "follow none, wake ~35",
        ),
        (
            "claimed long enough",
            vec![(0, Wake), (1, A(LeaseResponse::NotFound)), (2, seen(ME, 0, "1")), (32, Wake), (32, seen(ME, 0, "1"))],
            "put me/1 on 1<5",
        ),
        (
            "another claimed it first",
            vec![(0, Wake), (1, A(LeaseResponse::NotFound)), (2, A(LeaseResponse::Conflict))],
            "wake ~5",
        ),
        (
            "claimed again: the term is preserved",
            vec![(0, Wake), (1, seen(OTHER, 7, "1")), (2, Wake), (2, A(LeaseResponse::NotFound))],
            "create 7",
        ),
        (
            "a term from the records counts too",
            vec![(0, KnownTerm(Term(40))), (0, Wake), (1, seen("", 7, "1"))],
            "put me/41 on 1<5",
        ),
        (
            "a write succeeded but its response was lost: it waits",
            vec![(0, Wake), (1, seen("", 7, "1")), (6, failed()), (6, Wake), (7, seen(ME, 8, "2"))],
            "follow none, wake ~10",
        ),
        (
            "its own name, unchanged for the duration",
            vec![
                (0, Wake),
                (1, seen("", 7, "1")),
                (6, failed()),
                (6, Wake),
                (7, seen(ME, 8, "2")),
                (37, Wake),
                (37, seen(ME, 8, "2")),
            ],
            "put me/9 on 2<5",
        ),
        (
            "a response after the deadline starts no term (kubernetes#44887)",
            vec![(0, Wake), (1, seen("", 7, "1")), (21, seen(ME, 8, "2"))],
            "wake ~21",
        ),
        (
            "abstaining: a released Lease is left to others",
            vec![(0, Abstain(true)), (0, Wake), (1, seen("", 7, "1"))],
            "follow none, wake ~4",
        ),
        (
            "abstaining: but not for ever",
            vec![(0, Abstain(true)), (0, Wake), (1, seen("", 7, "1")), (31, Wake), (31, seen("", 7, "1"))],
            "put me/8 on 1<5",
        ),
        ("nothing readable", vec![(0, Wake), (5, failed())], "wake ~5"),
        ("no read succeeds for a full duration", vec![(26, Wake), (31, failed())], "unknown, wake ~31"),
        ("nothing held, nothing to release", vec![(0, EventKind::Release)], "released true, wake ~4"),
    ];
    for (name, events, expected) in rows {
        assert_eq!(run_events(&events), expected, "{name}");
    }
}

#[test]
fn a_leader_renews_and_loses() {
    use EventKind::{Release, Response as A, Wake};
    let rows: Vec<Row> = vec![
        ("renews without reading", vec![(5, Wake)], "put me/8 on 2<5"),
        ("renewed", vec![(5, Wake), (6, seen(ME, 8, "3"))], "renewed until 25, wake 9"),
        ("reads again after a lost response", vec![(5, Wake), (10, failed()), (10, Wake)], "get<5"),
        (
            "a lost response to a successful write",
            vec![(5, Wake), (10, failed()), (10, Wake), (11, seen(ME, 8, "3"))],
            "put me/8 on 3<5",
        ),
        ("the last attempt ends with the tenure", vec![(18, Wake)], "put me/8 on 2<3"),
        (
            "not renewed",
            vec![(5, Wake), (10, failed()), (21, Wake)],
            "lost: the Lease could not be renewed for 20s, wake ~25",
        ),
        (
            "paused, then woken by a late successful response",
            vec![(5, Wake), (21, seen(ME, 8, "3"))],
            "lost: the Lease could not be renewed for 20s, wake ~25",
        ),
        ("reads after a conflict", vec![(5, Wake), (6, A(LeaseResponse::Conflict))], "get<5"),
        (
            "taken by another candidate",
            vec![(5, Wake), (6, A(LeaseResponse::Conflict)), (6, seen(OTHER, 9, "4"))],
            "lost: the Lease is held by maint-b_y2, wake ~10",
        ),
        (
            "the holder was cleared",
            vec![(5, Wake), (6, A(LeaseResponse::Conflict)), (6, seen("", 8, "4"))],
            "lost: the Lease has no holder, wake ~10",
        ),
        (
            "a label was added",
            vec![(5, Wake), (6, A(LeaseResponse::Conflict)), (6, seen(ME, 8, "4"))],
            "put me/8 on 4<5",
        ),
        (
            "the term was changed",
            vec![(5, Wake), (6, A(LeaseResponse::Conflict)), (6, seen(ME, 3, "4"))],
            "lost: the Lease's leaseTransitions changed from 8 to 3, wake ~10",
        ),
        (
            "deleted, seen by the write",
            vec![(5, Wake), (6, A(LeaseResponse::NotFound))],
            "lost: the Lease was deleted, wake ~10",
        ),
        (
            "deleted, seen by the read",
            vec![(5, Wake), (6, A(LeaseResponse::Conflict)), (6, A(LeaseResponse::NotFound))],
            "lost: the Lease was deleted, wake ~10",
        ),
        ("released", vec![(3, Release)], "put /8 on 2<5"),
        ("released, confirmed", vec![(3, Release), (4, seen("", 8, "3"))], "released true, wake ~8"),
        ("released while a renewal is on its way", vec![(5, Wake), (6, Release)], ""),
        ("then the renewal comes back", vec![(5, Wake), (6, Release), (7, seen(ME, 8, "3"))], "put /8 on 3<5"),
        ("giving it up fails", vec![(3, Release), (8, failed())], "get<5"),
        (
            "giving it up fails twice",
            vec![(3, Release), (8, failed()), (9, seen(ME, 8, "2")), (14, failed())],
            "released false, wake ~18",
        ),
        ("giving it up took too long", vec![(3, Release), (21, failed())], "released false, wake ~25"),
    ];
    for (name, events, expected) in rows {
        assert_eq!(run_events(&after_leading(&events)), expected, "{name}");
    }
}

#[test]
fn a_leader_that_has_lost_is_a_standby() {
    use EventKind::{Release, Response as A, Wake};
    let lost = [(5, Wake), (10, failed()), (21, Wake)];
    let rows: Vec<Row> = vec![
        ("it only reads", vec![(25, Wake)], "get<5"),
        ("a late response renews nothing", vec![(22, seen(ME, 8, "3"))], ""),
        ("it has nothing to release", vec![(22, Release)], "released true, wake ~26"),
        ("it follows its successor", vec![(90, Wake), (90, seen(OTHER, 9, "4"))], "follow maint-b_y2, wake ~94"),
        ("its own Lease has not expired yet", vec![(25, Wake), (25, seen(ME, 8, "3"))], "follow none, wake ~29"),
        ("after an outage, it asks for a new term", vec![(90, Wake), (90, seen(ME, 8, "2"))], "put me/9 on 2<5"),
        ("also if its last renewal was stored", vec![(90, Wake), (90, seen(ME, 8, "3"))], "put me/9 on 3<5"),
        ("but not in another term", vec![(90, Wake), (90, seen(ME, 9, "3"))], "follow none, wake ~94"),
        (
            "and not if the Lease was gone meanwhile",
            vec![(80, Wake), (80, A(LeaseResponse::NotFound)), (85, failed()), (90, Wake), (90, seen(ME, 8, "3"))],
            "follow none, wake ~94",
        ),
    ];
    for (name, events, expected) in rows {
        assert_eq!(run_events(&after_leading(&[&lost[..], &events].concat())), expected, "{name}");
    }
    let expected = "lost: the Lease could not be renewed for 20s, wake ~25, released true, wake ~25";
    assert_eq!(run_events(&after_leading(&[(21, Release)])), expected, "a command at the expiry is not dropped");
}

#[test]
fn validates_the_timing() {
    let rows = [
        ("the defaults", 30, 20, 4, ""),
        ("client-go's", 15, 10, 2, ""),
        (
            "no room between lease and deadline",
            24,
            20,
            4,
            "election.lease_seconds (24) must be at least 25% more than election.renew_deadline_seconds (20), \
             or two replicas could lead at once",
        ),
        (
            "too few attempts",
            30,
            20,
            7,
            "election.retry_seconds (7) must be between 1 and a third of election.renew_deadline_seconds (20), \
             or one lost request could end leadership",
        ),
        (
            "no pause",
            30,
            20,
            0,
            "election.retry_seconds (0) must be between 1 and a third of election.renew_deadline_seconds (20), \
             or one lost request could end leadership",
        ),
    ];
    for (name, lease_seconds, renew_deadline_seconds, retry_seconds, expected) in rows {
        let settings = Election { lease_seconds, renew_deadline_seconds, retry_seconds };
        let found = LeaseTiming::try_from(&settings).map_or_else(|error| error.to_string(), |_| String::new());
        assert_eq!(found, expected, "{name}");
    }
}

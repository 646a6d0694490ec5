//! Tests of the order of a rolling reboot.

use serde_json::{Value, json};

use super::*;
use crate::config::Settings;
use crate::gates::testing::{ago, known, now};
use crate::scheduling::queue::{Queue, Request};

fn place(position: i64) -> Roll {
    Roll { id: "a".to_owned(), position, size: 4 }
}

/// The requests of a roll of four nodes, each as `PHASE/OUTCOME` or `-` if it is missing. Their names sort backwards.
fn facts(states: &str, age: i64) -> Facts {
    let member = |(position, state): (i64, &str)| -> Option<Value> {
        let (phase, outcome) = state.split_once('/').unwrap_or((state, ""));
        let mut status = json!({"phase": phase, "outcome": outcome, "stepStartedAt": ago(100 - position)});
        if !matches!(phase, "Pending" | "Cancelled") {
            status["node"] = json!({});
        }
        if outcome == "Recovered" {
            status["heldAt"] = json!(ago(200));
        }
        (state != "-").then(|| {
            json!({
                "metadata": {"name": format!("r{}", 9 - position), "creationTimestamp": ago(age)},
                "spec": {"nodeName": format!("n{position}"), "trigger": "manual", "roll": place(position)},
                "status": status,
            })
        })
    };
    let runs: Vec<Value> = (1..).zip(states.split(' ')).filter_map(member).collect();
    Facts { maintenances: known(&runs), ..Facts::default() }
}

#[test]
fn a_request_starts_only_after_the_earlier_ones_succeeded_or_were_left_out() {
    let rows = [
        ("Pending Pending Pending Pending", 1, "now"),
        ("Pending Pending Pending Pending", 3, "after n2"),
        ("Settling Pending Pending Pending", 2, "after n1"),
        ("Draining Cancelled/Cancelled Pending Pending", 3, "after n1"),
        ("Succeeded Pending Pending Pending", 2, "now, since 99s"),
        ("Succeeded Cancelled/Cancelled Pending Pending", 3, "now, since 98s"),
        ("Succeeded Cancelled/WishWithdrawn Cancelled/Cancelled Pending", 4, "now, since 97s"),
        ("Cancelled/Superseded Pending Pending Pending", 2, "another request replaced the one for n1 (r8)"),
        ("Failed/DrainDeadline Pending Pending Pending", 4, "the run on n1 ended with DrainDeadline (r8)"),
        ("Cancelled/StartTimeout Pending Pending Pending", 2, "the run on n1 ended with StartTimeout (r8)"),
        ("Cancelled/RecordDeleted Pending Pending Pending", 2, "the run on n1 ended with RecordDeleted (r8)"),
        ("Held Cancelled/Cancelled Pending Pending", 3, "the run on n1 was held (r8)"),
        ("OfANewerRelease Pending Pending Pending", 2, "the run on n1 was held (r8)"),
        ("Succeeded/Recovered Pending Pending Pending", 2, "the run on n1 was held (r8)"),
        ("Held Cancelled/RollStopped Pending Pending", 3, "the run on n1 was held (r8)"),
        ("Succeeded Cancelled/RollStopped Pending Pending", 3, "it ended at n2 (r7)"),
        ("Succeeded - Pending Pending", 4, "request 2 of 4 was deleted"),
        ("- Succeeded Pending -", 3, "now, since 98s"),
        ("Pending Pending - -", 1, "only 2 of its 4 requests exist"),
        ("Cancelled/Cancelled Pending - -", 2, "only 2 of its 4 requests exist"),
    ];
    for (states, position, expected) in rows {
        let facts = facts(states, 600);
        let found = match turn(&facts, &place(position), now()) {
            Turn::Now(None) => "now".to_owned(),
            Turn::Now(Some(at)) => format!("now, since {}s", now().duration_since(at).as_secs()),
            Turn::After(run) => format!("after {}", run.node_name),
            Turn::Incomplete => "incomplete".to_owned(),
            Turn::Stopped(why) => why,
        };
        assert_eq!(found, expected, "{position} of {states}");
    }
    assert_eq!(turn(&facts("Pending Pending - -", 5), &place(1), now()), Turn::Incomplete);
    let other = Roll { id: "b".to_owned(), ..place(2) };
    assert!(matches!(turn(&facts("Succeeded Pending Pending Pending", 5), &other, now()), Turn::Stopped(_)));
}

#[test]
fn the_queue_lists_a_roll_by_position() {
    let (facts, settings) = (facts("Pending Pending Pending Pending", 5), Settings::default());
    let requests = facts.maintenances.valid().map(|run| (Request::from(run), run.node_name.as_str()));
    assert_eq!(Queue::new(&facts, &settings, Some("n2"), now()).order(requests), ["n1", "n2", "n3", "n4"]);
    assert_eq!(continues_with(&facts, &place(2), "r7"), ["n1", "n3", "n4"]);
}

#[test]
fn a_replaced_request_stops_only_the_later_ones() {
    let facts = facts("Pending Cancelled/Superseded Cancelled/RollStopped Pending", 5);
    let nodes: Vec<&str> = stopped(&facts, &place(4), now()).into_iter().map(|run| run.node_name.as_str()).collect();
    assert_eq!(nodes, ["n3", "n4"]);
}

//! The sentences are literal, so that a reworded constant fails a test.

use serde_json::{Value, json};

use super::*;

fn status(value: Value) -> MaintenanceStatus {
    serde_json::from_value(value).unwrap()
}

#[test]
fn a_surge_counts_only_in_the_phase_that_announced_it() {
    let entry = json!({
        "at": "2026-11-30T01:00:00Z", "phase": "Draining",
        "message": "replacements start before the eviction of shop/web-1",
    });
    for (started, expected) in [("2026-11-30T01:00:00Z", true), ("2026-11-30T01:00:01Z", false)] {
        assert_eq!(has_announced_surge(&status(json!({"stepStartedAt": started, "timeline": [entry]}))), expected);
    }
}

#[test]
fn a_message_is_read_without_its_label_and_its_cleanup() {
    assert_eq!(without_wait_label("waits: the window is closed"), "the window is closed");
    assert_eq!(without_cleanup("cancelled; by anna; still: deleting the action pod"), "cancelled; by anna");
}

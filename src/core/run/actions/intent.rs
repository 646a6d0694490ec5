//! The intent: the entry in the status that allows action `pod` or `external` to start.

use crate::api::v1alpha1::Intent;
use crate::api::{Time, after};
use crate::facts::Node;
use crate::run::state::Run;

/// Whether the status allows the action on the node's current boot.
pub fn is_written(run: &Run<'_>, node: &Node) -> bool {
    run.status.intent.as_ref().is_some_and(|intent| intent.boot_id == node.boot_id)
}

/// Writes or renews the intent. The action starts in a later step, once the intent is persisted.
pub fn write(run: &mut Run<'_>, node: &Node) {
    let now = run.input.now;
    let before = run.status.intent.take().filter(|intent| intent.boot_id == node.boot_id);
    if before.is_none() {
        run.note("gates passed: the action may start");
    }
    run.status.intent = Some(Intent {
        boot_id: node.boot_id.clone(),
        at: before.map_or_else(|| Time::from(now), |intent| intent.at),
        valid_until: Time::from(after(now, run.settings().go_seconds)),
    });
}

//! Whether maint needs a heartbeat receiver, because it cannot itself report a node that stays down.

use crate::config::Settings;
use crate::drain::is_only_node;
use crate::facts::Facts;

/// Why any cluster should have one.
pub(super) const WHY_USEFUL: &str = "maint cannot report that it has stopped working itself";

/// Why no replica outlives a reboot, if none does. Elsewhere, a run starts only under a leader on another node.
pub(super) fn why_needed(facts: &Facts, settings: &Settings) -> Option<&'static str> {
    if is_only_node(facts) {
        Some("maint goes down with the only node, so it cannot report that the node stays down")
    } else if settings.run.allow_self {
        Some("with allow_self, maint can go down with a node, and then cannot report that the node stays down")
    } else {
        None
    }
}

//! Watches for a kured that would reboot nodes without any drain, until its flags are corrected.

use super::Input;
use super::reports::{AlertCause, Condition};
use crate::kured::without_drain;
use crate::messages::monitor::{kured_drains, kured_without_drain};

pub(super) fn watch(input: &Input<'_>) -> Condition {
    match without_drain(input.facts) {
        _ if !input.facts.daemon_sets.is_complete() => Condition::Unknown,
        Some(set) => Condition::Wrong(AlertCause::new(kured_without_drain(&set.metadata), Vec::new())),
        None => Condition::Fine(kured_drains()),
    }
}

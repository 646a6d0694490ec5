//! Tells the reboots outside maint from those of its runs, and finds out whether kured performed them.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::Input;
use crate::api::{CheckStatus, VerifiedBoot};
use crate::facts::{MaintenanceSummary, Node};
use crate::kured::NodeLocks;

/// When kured took its lock, by node. kured releases it soon after the reboot, so the previous poll counts too.
#[derive(Debug, Clone, Default)]
pub(super) struct KuredLocks {
    previous: BTreeMap<String, Timestamp>,
    current: BTreeMap<String, Timestamp>,
}

impl KuredLocks {
    pub(super) fn observe(&mut self, input: &Input<'_>) {
        let locks = NodeLocks::from_facts(input.facts, input.now);
        if !locks.is_complete() {
            return;
        }
        let taken = locks.held().filter_map(|entry| Some((entry.node_id.clone(), entry.created?))).collect();
        self.previous = std::mem::replace(&mut self.current, taken);
    }

    /// Whether kured held its lock for the node when it rebooted. A lock from before the last verification belongs to
    /// an earlier reboot.
    fn explains(&self, node: &Node) -> bool {
        let name = &node.metadata.name;
        let taken = self.current.get(name).or_else(|| self.previous.get(name));
        taken.is_some_and(|taken| node.verified_boot().is_none_or(|boot| boot.at < *taken))
    }
}

/// A reboot outside maint.
pub(super) struct Reboot<'a> {
    node: &'a str,
    by_kured: bool,
}

/// Describes the node's current boot, unless a run may have caused it and then ended without verifying it.
pub(super) fn outside_maint<'a>(
    node: &'a Node,
    runs: &[&MaintenanceSummary],
    locks: &KuredLocks,
) -> Option<Reboot<'a>> {
    let last_verified = node.verified_boot();
    if runs.iter().any(|run| may_have_caused_boot(run, node, last_verified.as_ref())) {
        return None;
    }
    Some(Reboot { node: &node.metadata.name, by_kured: locks.explains(node) })
}

fn may_have_caused_boot(run: &MaintenanceSummary, node: &Node, last_verified: Option<&VerifiedBoot>) -> bool {
    let reboot = &run.reboot;
    let is_next_boot = last_verified.is_none_or(|boot| boot.boot_id == reboot.boot_id_before);
    reboot.is_committed
        && reboot.is_required
        && (reboot.boot_id_after == node.boot_id || (reboot.boot_id_after.is_empty() && is_next_boot))
}

/// Adds reboots to those of the earlier rounds.
pub(super) fn record(check: &mut CheckStatus, reboots: &[Reboot<'_>]) {
    for &Reboot { node, by_kured } in reboots {
        if !has(&check.rebooted, node) && check.rebooted.len() < CheckStatus::MAX_REBOOTED {
            check.rebooted.push(node.to_owned());
        }
        if by_kured && has(&check.rebooted, node) && !has(&check.rebooted_by_kured, node) {
            check.rebooted_by_kured.push(node.to_owned());
        }
    }
}

fn has(names: &[String], node: &str) -> bool {
    names.iter().any(|name| name == node)
}

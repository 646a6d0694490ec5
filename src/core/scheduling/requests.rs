//! Unattended reboot requests that do not come from kured: node triggers and `maint reboot --tonight`.
//!
//! A request is for one boot. While its cause lasts, a node without an active Maintenance gets a new one, so a run that
//! backs out is tried again in the next window. A node with an active Maintenance gets none, regardless of who
//! requested that one.
//!
//! - A node has one request at a time, and one reboot serves all causes. `maint reboot` replaces a pending request.
//! - A request is for one boot. It ends as `WishWithdrawn` if the node reboots otherwise, or its trigger is gone before
//!   the start.
//! - A manual request ends as `StartTimeout` once `--wait` has passed since its creation, even if maint was down
//!   meanwhile. That includes the examination of the host. If nothing blocks it, it has at least 15 seconds. In a
//!   rolling reboot, the time counts from the node's turn.
//! - If a block cannot resolve by itself, `maint reboot` and `maint run` do not wait, except with `--wait`, `--tonight`
//!   or `--detach`, or for a roll's later nodes.
//! - After a back-out, an unattended request returns for the next window.
//! - After a run that did not reboot the node, its next request is held back, also kured's: ten minutes for each
//!   attempt in this boot, from the creation of the last one, and at most two hours. `maint reboot` does not wait.
//!   `maint status` expects the reboot until kured has not asked for 30 minutes and three of its periods, or for a week
//!   if kured has a window of its own.
//!
//! `--tonight` exits with 3 in mode `observe` or without a window, and with 2 if no action can reboot the node. It also
//! queues a blocked node, and then prints no start time. `--wait`, `--override` and action `external` are for manual
//! runs only.

mod action;
mod after_end;
mod held_back;
pub(crate) mod reboot_file;
#[cfg(test)]
mod tests;
mod triggers;

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use crate::api::names::ANNOTATION_REPEATS;
use crate::api::v1alpha1::{Maintenance, MaintenanceSpec};
use crate::api::{Action, Outcome, Phase, RequestCause, SourceId};
use crate::config::Settings;
use crate::facts::{self, Facts, Item, Node, Observation};
use crate::kured::request;

pub use action::{ActionChoice, Reboot, Requested, Route, Routes, trigger_action};
pub(crate) use action::{NextRun, choose_action, talos_reboot};
pub(crate) use after_end::is_requested_by_kured;
pub use after_end::{AfterEnd, describe_next_attempt, returning_request};
pub(crate) use held_back::kured_silence;
pub use held_back::{HeldBack, held_back};
pub use triggers::{NodeTrigger, TriggerMarks, marks_to_write, spent_triggers, triggers_of};
pub(crate) use triggers::{requesting_labels, uptime_limit_at};

/// The sources that [`due`] and [`marks_to_write`] read.
pub const SOURCES: &[SourceId] = &[SourceId::Nodes, SourceId::DaemonSets, SourceId::Maintenances, SourceId::ConfigMaps];

/// A node that needs a reboot and has no active Maintenance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Due<'a> {
    /// The node.
    pub node: &'a Node,
    need: Need<'a>,
}

impl Due<'_> {
    /// Whether a trigger is the cause, so that the request needs a [`trigger_action`].
    pub const fn is_trigger(&self) -> bool {
        matches!(self.need, Need::Trigger(_))
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Need<'a> {
    /// A user's request has ended without a reboot. Holds the name of its Maintenance.
    Unserved(&'a str),
    Trigger(NodeTrigger),
}

/// The nodes that need a new request. There are none while a Maintenance is unreadable, because it may be active.
pub fn due<'a>(facts: &'a Facts, settings: &Settings, now: Timestamp) -> Vec<Due<'a>> {
    if facts.maintenances.known().is_none_or(|runs| runs.iter().any(|run| matches!(run, Item::Malformed(_)))) {
        return Vec::new();
    }
    let mut by_node: BTreeMap<&str, Vec<&facts::MaintenanceSummary>> = BTreeMap::new();
    for run in facts.runs_with_deleted(settings) {
        by_node.entry(&run.node_name).or_default().push(run);
    }
    let mut due = Vec::new();
    for node in facts.nodes.valid() {
        let runs = by_node.get(node.metadata.name.as_str()).map_or_default(Vec::as_slice);
        if runs.iter().any(|run| run.in_flight() || run.phase == Phase::Pending) {
            continue;
        }
        // A deleted run may have ended the request.
        if let Some(name) = unserved(node, runs)
            && !matches!(facts.config_maps, Observation::Failed { .. })
        {
            due.push(Due { node, need: Need::Unserved(name) });
        } else if let Some(trigger) = triggers_of(facts, node, settings, now).into_iter().next() {
            due.push(Due { node, need: Need::Trigger(trigger) });
        }
    }
    due
}

/// The user's latest request for the current boot, if it still stands. A cancel, an acceptance or the deletion of it
/// or of a later reboot ends it. So does a failure before the start, which would only repeat.
fn unserved<'a>(node: &Node, runs: &[&'a facts::MaintenanceSummary]) -> Option<&'a str> {
    let of_user = runs.iter().filter(|run| run.request.cause == Some(RequestCause::User));
    let latest: &'a facts::MaintenanceSummary =
        of_user.filter(|run| run.request.boot_id == node.boot_id).max_by_key(|run| run.created).copied()?;
    let is_closed = runs.iter().filter(|run| run.created >= latest.created && run.scope == latest.scope).any(|run| {
        run.request.is_cancelled || run.phase == Phase::Succeeded || run.metadata.deletion_timestamp.is_some()
    });
    let may_repeat = latest.request.has_started || latest.outcome == Outcome::Superseded;
    (may_repeat && !is_closed).then_some(latest.metadata.name.as_str())
}

/// The Maintenances to create. `records` are all Maintenances, including finished ones. A node is left out while it
/// waits for the backoff after its last attempt, and a trigger without an `action`.
pub fn maintenances(
    due: &[Due<'_>],
    maintenances: &[Maintenance],
    action: impl Fn(&Node) -> Option<Action>,
    now: Timestamp,
) -> Vec<Maintenance> {
    let names: BTreeSet<&str> = due.iter().map(|request| request.node.metadata.name.as_str()).collect();
    let mut by_node: BTreeMap<&str, Vec<Maintenance>> = BTreeMap::new();
    for maintenance in maintenances.iter().filter(|maintenance| names.contains(maintenance.spec.node_name.as_str())) {
        by_node.entry(&maintenance.spec.node_name).or_default().push(maintenance.clone());
    }
    let mut created = Vec::new();
    for Due { node, need } in due {
        let existing = by_node.get(node.metadata.name.as_str()).map_or_default(Vec::as_slice);
        created.extend(match need {
            Need::Trigger(trigger) => action(node).and_then(|action| for_trigger(trigger, action, node, existing, now)),
            Need::Unserved(name) => repetition_of(name, node, existing, now),
        });
    }
    created
}

/// The request for a trigger. `existing` are the node's Maintenances.
fn for_trigger(
    trigger: &NodeTrigger,
    action: Action,
    node: &Node,
    existing: &[Maintenance],
    now: Timestamp,
) -> Option<Maintenance> {
    let mut maintenance = request::new_maintenance(node, existing, action, &trigger.name, &trigger.reason, now)?;
    maintenance.spec.cause = Some(trigger.cause.into());
    Some(maintenance)
}

/// The request that repeats the one with this name among the node's `existing` Maintenances.
fn repetition_of(name: &str, node: &Node, existing: &[Maintenance], now: Timestamp) -> Option<Maintenance> {
    let earlier = &existing.iter().find(|maintenance| maintenance.name() == name)?.spec;
    let action = earlier.action.get().ok()?;
    let mut maintenance =
        request::new_maintenance(node, existing, action, &earlier.requested_by, &earlier.reason, now)?;
    let MaintenanceSpec { scope, cause, strategy, .. } = earlier.clone();
    maintenance.spec = MaintenanceSpec { scope, cause, strategy, ..maintenance.spec };
    let annotations = maintenance.metadata.annotations.get_or_insert_default();
    annotations.insert(ANNOTATION_REPEATS.to_owned(), name.to_owned());
    Some(maintenance)
}

/// Why a pending request no longer applies, if its trigger is gone.
pub(crate) fn withdrawn(
    spec: &MaintenanceSpec,
    facts: &Facts,
    node: &Node,
    settings: &Settings,
    now: Timestamp,
) -> Option<String> {
    let cause = spec.own_cause().filter(|cause| *cause != RequestCause::User)?;
    if cause == RequestCause::RebootRequired && !facts.config_maps.is_complete() {
        return None;
    }

    let stands = triggers_of(facts, node, settings, now).iter().any(|trigger| trigger.name == spec.requested_by);
    (!stands).then(|| format!("its trigger no longer applies ({})", spec.requested_by))
}

//! Gate `kured`: kured will reboot the node, and only when maint allows it.
//!
//! Checks: the kured pod on the target, by the arguments that it was started with, because the template can differ
//! during a rollout or after a change that restarted nothing. The gate applies if kured is installed and is the run's
//! action. Outside a run, the expected action counts. The alerts of `[kured] prometheus` count too.
//!
//! A pod that matches `--blocking-pod-selector` blocks with any action, from the start until the hand-over.
//!
//! At the start, kured's own drain must be able to evict the pods that maint leaves running, and maint must survive it.
//!
//! Gate `exclusive` reports other holders of kured's lock. This gate blocks if a deleted node leaves no free slot, or
//! if another Maintenance has an entry: kured on that node may act on an earlier approval until it queries maint again.
//! At `settle`, for any action, the run must have nothing left in any lock except its own entry.

mod alerts;
mod blocking_pods;
mod own_drain;

use std::collections::BTreeSet;

use super::support::baseline::was_failing;
use super::support::drain::expected_action;
use super::support::reading::{document, installed, node_exists, required};
use super::{Check, GateInput, GateSpec, Options, Problem};
use crate::api::names::ANNOTATION_LAST_QUERY;
use crate::api::{
    Action, Evidence, Finding, GateId, LastQuery, Moment, Part, Policy, Reason, SourceId, Status, Subject, Trigger,
};
use crate::facts::{DaemonSet, KuredPod, MaintenanceSummary, Observation};
use crate::kured::hold::{belongs_to_run, is_maint_entry, owner_of};
use crate::kured::lock::{Entry, Lock};
use crate::kured::release;
use crate::kured::{
    ConfigIssue, Flag, Flags, Installation, LockLocation, LockLocations, container_of, find_locks_in, flux_strips_lock,
    installations, lags_only_away, lint_alert_filter, lint_flags, lint_resolver, lock_annotations, pods_of,
};
use crate::scheduling::fleet;

pub(super) const GATE: GateSpec = GateSpec {
    id: GateId::Kured,
    moments: &[Moment::Start, Moment::Cordoned, Moment::Handover, Moment::Settle],
    reads: &[
        SourceId::Nodes,
        SourceId::DaemonSets,
        SourceId::KuredPods,
        SourceId::Maintenances,
        SourceId::KuredAlerts,
        SourceId::TargetPods,
        SourceId::PodDisruptionBudgets,
    ],
    reasons: &[
        Reason::KuredPodNotReady,
        Reason::KuredRollingOut,
        Reason::KuredTwiceOnNode,
        Reason::KuredNotGated,
        Reason::KuredDoesNotDrain,
        Reason::KuredFilterHidesAnswer,
        Reason::KuredVersionUnsupported,
        Reason::KuredVersionUnknown,
        Reason::KuredSettingUnreadable,
        Reason::KuredSettingRisky,
        Reason::KuredPeriodTooLong,
        Reason::KuredWindowTooNarrow,
        Reason::KuredLockFormat,
        Reason::KuredLockHeld,
        Reason::KuredLockHeldByMaint,
        Reason::KuredLockNotReleased,
        Reason::KuredLockStripped,
        Reason::KuredLockUnreadable,
        Reason::KuredWishUnconfirmed,
        Reason::KuredAlertActive,
        Reason::KuredBlockingPod,
        Reason::OwnPodCannotRestart,
        Reason::DisruptionBudgetPermanent,
    ],
    default_policy: Policy::Require,
    doc: "kured will reboot the node, and only when maint allows it",
    check,
    options: Options {
        unused_at: |moment| match moment {
            Moment::Start => &[],
            Moment::Settle => &[SourceId::KuredAlerts, SourceId::TargetPods, SourceId::PodDisruptionBudgets],
            Moment::Cordoned => {
                &[SourceId::KuredPods, SourceId::Maintenances, SourceId::KuredAlerts, SourceId::PodDisruptionBudgets]
            }
            _ => &[SourceId::PodDisruptionBudgets],
        },
        ..Options::DEFAULT
    },
};

fn check(input: &GateInput<'_>) -> Finding {
    let mut check = Check::new(GateId::Kured, input);
    let Some(daemon_sets) = required(&mut check, SourceId::DaemonSets, &input.facts.daemon_sets) else {
        return check.finish_early();
    };
    if input.moment == Moment::Settle {
        return settle(input, check, &daemon_sets);
    }
    let installations = installations(&daemon_sets);
    if installations.is_empty() {
        return check.not_applicable(Reason::NotInstalled, "no DaemonSet runs kured");
    }
    if input.scope.reboots {
        blocking_pods::check(input, &mut check);
    }
    let acts = expected_action(input).is_none_or(|action| action == Action::Kured);
    if !acts || !input.scope.reboots {
        return check.not_applicable(Reason::Passed, "this maintenance does not use kured");
    }
    if input.moment == Moment::Cordoned {
        return check.finish(format!("no pod on {} blocks kured", input.target));
    }
    let maintenances = installed(input, &mut check, SourceId::Maintenances, &input.facts.maintenances);
    check_locks(input, &mut check, &daemon_sets, maintenances.as_deref());
    let (mut summary, mut notes) = (String::new(), Vec::new());
    if let Some(pods) = required(&mut check, SourceId::KuredPods, &input.facts.kured_pods) {
        for installation in &installations {
            check_rollout(input, &mut check, installation, &pods);
        }
        summary = check_target_pod(input, &mut check, &pods);
        let flags = pods.iter().filter(|pod| is_on_target(input, pod)).find_map(|pod| pod.flags());
        notes.extend(flags.as_ref().and_then(labels_note));
        notes.extend(alerts::check(input, &mut check, flags.as_ref()));
    }
    if input.moment == Moment::Start && input.trigger == Trigger::Unattended && input.run.is_some() {
        check_reboot_request(input, &mut check, maintenances.as_deref());
    }
    own_drain::check(&mut check, input);
    let mut finding = check.finish(summary);
    if !finding.blocks() {
        finding.message = [vec![finding.message], notes].concat().join("; ");
    }
    finding
}

fn is_on_target(input: &GateInput<'_>, pod: &KuredPod) -> bool {
    pod.node_name.as_deref() == Some(input.target) && !pod.is_finished() && container_of(&pod.containers).is_some()
}

fn labels_note(flags: &Flags) -> Option<String> {
    let flag = Flag::PostRebootNodeLabels;
    let is_set = flags.labels(flag).is_ok_and(|labels| !labels.is_empty());
    is_set.then(|| format!("maint sets {} when it uncordons the node (--{flag})", flags.format_value(flag)))
}

/// Checks the kured pod on the target and returns the pass message.
fn check_target_pod(input: &GateInput<'_>, check: &mut Check<'_>, pods: &[&KuredPod]) -> String {
    let found: Vec<&KuredPod> = pods.iter().copied().filter(|pod| is_on_target(input, pod)).collect();
    let staying = found.iter().filter(|pod| pod.metadata.deletion_timestamp.is_none()).count();
    if found.is_empty() {
        let message = format!("no kured pod is running on {}, so kured cannot reboot it", input.target);
        let evidence = Evidence::new(Subject::node(input.target), "pods of kured", "none", "one, Ready");
        check.block(Reason::KuredPodNotReady, message, evidence);
    }
    if staying > 1 {
        let names: Vec<String> = found.iter().map(|pod| pod.metadata.full_name()).collect();
        let message = format!("{} kured pods are running on {}: {}", found.len(), input.target, names.join(", "));
        let evidence = Evidence::new(Subject::node(input.target), "pods of kured", names.join(", "), "one");
        check.block(Reason::KuredTwiceOnNode, message, evidence);
    }
    let mut summary = String::new();
    for pod in found {
        let object = pod.metadata.subject("Pod");
        if !pod.is_ready() {
            let seen = if pod.metadata.deletion_timestamp.is_some() { "being deleted" } else { "not Ready" };
            let message = format!("{object} (kured on {}) is {seen}", input.target);
            check.block(
                Reason::KuredPodNotReady,
                message,
                Evidence::new(&object, "status.conditions[Ready]", seen, "True"),
            );
        }
        let Some(flags) = pod.flags() else { continue };
        let at = input.run.and_then(|run| run.starts_at).unwrap_or(input.now);
        let mut issues = lint_flags(&flags, input.target, input.settings, at);
        issues.extend(lint_alert_filter(&flags, input.facts));
        for advice in issues.into_iter().chain(lint_resolver(pod, &flags, input.settings)) {
            add_advice(input, check, &object, advice);
        }
        let version = flags.version.as_ref().map_or_else(|_| "?".to_owned(), ToString::to_string);
        let period = flags.format_value(Flag::Period);
        summary = format!("kured {version} on {} queries maint every {period} before it takes its lock", input.target);
    }
    summary
}

fn add_advice(input: &GateInput<'_>, check: &mut Check<'_>, object: &Subject, advice: ConfigIssue) {
    let field = advice.field();
    let ConfigIssue { status, reason, description: does, value, expected: wanted, .. } = advice;
    let evidence = Evidence::new(object, field, value, wanted);
    check.push(Problem::new(status, reason, format!("kured on {} {does}", input.target), evidence));
}

fn check_rollout(input: &GateInput<'_>, check: &mut Check<'_>, installation: &Installation<'_>, pods: &[&KuredPod]) {
    let daemon_set = installation.daemon_set;
    let object = installation.object();
    if lags_only_away(daemon_set, pods, input.facts, input.settings) {
        let message = format!("{object} is rolled out except on ignored nodes that are down");
        let evidence = Evidence::new(&object, "controller-revision-hash of its pods", "several", "one");
        return check.warn(Reason::KuredRollingOut, message, evidence);
    }
    if !daemon_set.is_rolled_out() {
        let (updated, desired) = (daemon_set.updated, daemon_set.desired);
        let (generation, observed) = (daemon_set.metadata.generation, daemon_set.observed_generation);
        let seen = format!(
            "{updated} of {desired} pods updated, generation {} of {}",
            observed,
            format_generation(generation)
        );
        let message = format!("{object} is being rolled out ({seen}): kured releases its lock when it restarts");
        check.block(Reason::KuredRollingOut, message, Evidence::new(&object, "status", seen, "all pods updated"));
        return;
    }
    // Use a set, because even thousands of pods usually share one revision.
    let revisions: BTreeSet<Option<&str>> = pods_of(daemon_set, pods).map(|pod| pod.revision.as_deref()).collect();
    if revisions.len() > 1 {
        let seen = revisions.iter().map(|revision| revision.unwrap_or("none")).collect::<Vec<_>>().join(", ");
        let message = format!("pods of {object} have {} different templates (revisions {seen})", revisions.len());
        let evidence = Evidence::new(&object, "controller-revision-hash of its pods", seen, "one");
        check.block(Reason::KuredRollingOut, message, evidence);
    }
}

fn format_generation(generation: Option<i64>) -> String {
    generation.map_or_else(|| "unknown".to_owned(), |generation| generation.to_string())
}

/// Checks the lock's format, its holders, and whether Flux would remove the annotation.
fn check_locks(
    input: &GateInput<'_>,
    check: &mut Check<'_>,
    daemon_sets: &[&DaemonSet],
    maintenances: Option<&[&MaintenanceSummary]>,
) {
    let locations = match find_locks_in(daemon_sets) {
        LockLocations::Found(locations) => locations,
        LockLocations::NotInstalled => return,
        LockLocations::Unreadable(why) => {
            let evidence = Evidence::new(Part::KuredDaemonSets, "its lock", &why, "one location and one format");
            let message = format!("cannot determine the location and format of kured's lock: {why}");
            return check.unknown(Reason::KuredSettingUnreadable, message, evidence);
        }
    };
    for location in &locations {
        let (object, field) = (location.object(), format!("metadata.annotations[{}]", location.key));
        if !location.format_matches() {
            let seen = location.text.clone().unwrap_or_default();
            let message = format!(
                "kured's lock on {object} has the wrong format for --concurrency {}: kured {}",
                location.concurrency,
                if location.concurrency > 1 { "will overwrite it" } else { "can never acquire it" }
            );
            let wanted = if location.concurrency > 1 { "a list of locks" } else { "one lock" };
            check.block(Reason::KuredLockFormat, message, Evidence::new(&object, &field, seen, wanted));
        }
        for entry in entries(location.text.as_deref()) {
            if let Some(uid) = owner_of(&entry)
                && !is_own(input, uid)
                && !is_beside(input, location, uid)
            {
                let message = describe_holder(&object, &entry, uid, maintenances);
                let evidence = Evidence::new(&object, &field, &entry.node_id, "free, or held by this run");
                check.push(Problem::block(Reason::KuredLockHeldByMaint, message, evidence).since(entry.created));
            }
        }
        check_stale_holders(input, check, location, &field);
        check_flux_removal(check, daemon_sets, location);
    }
}

/// Whether another run may share the lock with this one. It releases its entries once its withdrawn grant is spent.
fn is_beside(input: &GateInput<'_>, location: &LockLocation, uid: &str) -> bool {
    location.concurrency > 1 && is_other_run(input, uid, fleet::is_active)
}

/// Blocks if the lock is full and a holder no longer exists. That slot is never released, so the node would be drained
/// for nothing. Gate `exclusive` handles holders that exist.
fn check_stale_holders(input: &GateInput<'_>, check: &mut Check<'_>, location: &LockLocation, field: &str) {
    if !matches!(input.facts.nodes, Observation::Known { .. }) || !location.format_matches() {
        return;
    }
    let taken: Vec<Entry> = entries(location.text.as_deref())
        .into_iter()
        .filter(|entry| entry.node_id != input.target && !entry.is_expired(input.now))
        .filter(|entry| !input.run.is_some_and(|run| belongs_to_run(entry, input.target, &run.maintenance_uid)))
        .collect();
    if taken.len() < location.concurrency.max(1) {
        return;
    }
    let stale = taken.iter().find(|entry| release::is_orphaned(entry, node_exists(input, &entry.node_id)));
    let Some(entry) = stale else { return };
    let (object, holder) = (location.object(), &entry.node_id);
    let message = format!(
        "kured on {} cannot acquire its lock on {object}: there is no free slot, and holder {holder} is not a node; \
         release it with {}",
        input.target,
        release::command(holder, true).code()
    );
    let evidence = Evidence::new(&object, field, holder, "free, or held by a node");
    check.push(Problem::block(Reason::KuredLockHeld, message, evidence).since(entry.created));
}

fn check_flux_removal(check: &mut Check<'_>, daemon_sets: &[&DaemonSet], location: &LockLocation) {
    let found = daemon_sets
        .iter()
        .find(|set| set.metadata.namespace == location.namespace && set.metadata.name == location.name);
    let Some(daemon_set) = found else { return };
    if let Some((label, manager)) = flux_strips_lock(daemon_set, &location.key) {
        let object = location.object();
        let message = format!(
            "Flux will remove kured's lock from {object} at its next reconciliation: `{manager}` set it, and \
             Flux manages the object ({label})"
        );
        let field = format!("metadata.managedFields of {}", location.key);
        check.warn(Reason::KuredLockStripped, message, Evidence::new(object, field, manager, "maint or kured"));
    }
}

/// The entries of a lock. An unreadable lock has none, and gate `exclusive` reports it.
fn entries(text: Option<&str>) -> Vec<Entry> {
    text.and_then(|text| Lock::parse(text).ok()).map_or_default(|lock| lock.entries)
}

fn is_own(input: &GateInput<'_>, uid: &str) -> bool {
    input.run.is_some_and(|run| run.maintenance_uid == uid)
}

/// Whether runs may overlap and the Maintenance with this UID is in the given state.
fn is_other_run(input: &GateInput<'_>, uid: &str, state: fn(&MaintenanceSummary) -> bool) -> bool {
    input.settings.is_parallel() && input.facts.maintenances.valid().any(|run| run.metadata.uid == uid && state(run))
}

/// Like [`describe_other_maintenance`], but does not call a Maintenance deleted if the list could not be read.
fn describe_holder(object: &Subject, entry: &Entry, uid: &str, maintenances: Option<&[&MaintenanceSummary]>) -> String {
    match maintenances {
        Some(maintenances) => describe_other_maintenance(object, entry, uid, maintenances),
        None => describe_unknown_holder(object, entry),
    }
}

fn describe_unknown_holder(object: &Subject, entry: &Entry) -> String {
    format!("another Maintenance holds kured's lock on {object} ({})", entry.node_id)
}

/// Describes a lock entry that belongs to another Maintenance.
pub(super) fn describe_other_maintenance(
    object: &Subject,
    entry: &Entry,
    uid: &str,
    maintenances: &[&MaintenanceSummary],
) -> String {
    match maintenances.iter().find(|maintenance| maintenance.metadata.uid == uid) {
        Some(maintenance) => format!(
            "Maintenance {} (node {}, {}) holds kured's lock on {object} until it finishes and kured on {} has \
             queried maint again",
            maintenance.metadata.name, maintenance.node_name, maintenance.phase, maintenance.node_name
        ),
        None => format!(
            "a deleted Maintenance holds kured's lock on {object} ({}); release it with {}",
            entry.node_id,
            release::command(&entry.node_id, false).code()
        ),
    }
}

/// Checks that kured requested the reboot, by a recorded query that its address or kured's metric confirmed.
fn check_reboot_request(input: &GateInput<'_>, check: &mut Check<'_>, maintenances: Option<&[&MaintenanceSummary]>) {
    let maintenance =
        maintenances.unwrap_or_default().iter().find(|maintenance| is_own(input, &maintenance.metadata.uid));
    if maintenance.is_some_and(|maintenance| maintenance.request.cause.is_some()) {
        // The request is not kured's, so it needs no query.
        return;
    }
    let query = maintenance.and_then(|maintenance| {
        let text = maintenance.metadata.annotations.get(ANNOTATION_LAST_QUERY)?;
        let object = Subject::new("Maintenance", &maintenance.metadata.name);
        document::<LastQuery>(check, &object, &format!("metadata.annotations[{ANNOTATION_LAST_QUERY}]"), text)
    });
    let seen = match query {
        Some(query) if query.is_confirmed() => return,
        Some(query) => format!(
            "the query at {} did not come from kured's pod or node, and kured's metric did not confirm it",
            query.at
        ),
        None => "no query from kured".to_owned(),
    };
    let message = format!("cannot confirm that kured requested a reboot of {}: {seen}", input.target);
    let evidence = Evidence::new(Subject::node(input.target), ANNOTATION_LAST_QUERY, seen, "a query from kured");
    check.block(Reason::KuredWishUnconfirmed, message, evidence);
}

fn settle<'a>(input: &'a GateInput<'a>, mut check: Check<'a>, daemon_sets: &[&'a DaemonSet]) -> Finding {
    let (locks, hidden) = lock_annotations(daemon_sets);
    for (daemon_set, problem) in hidden {
        let object = daemon_set.metadata.subject("DaemonSet");
        let message = format!("cannot locate kured's lock: {problem} ({object})");
        check.unknown(
            Reason::KuredSettingUnreadable,
            message,
            Evidence::new(object, "--lock-annotation", "not known", "a key"),
        );
    }
    if locks.is_empty() {
        return check.not_applicable(Reason::NotInstalled, "no kured lock exists");
    }
    for (daemon_set, key) in locks {
        let object = daemon_set.metadata.subject("DaemonSet");
        let field = format!("metadata.annotations[{key}]");
        let text = daemon_set.metadata.annotations.get(&key).map_or_default(String::as_str);
        let lock = match Lock::parse(text) {
            Ok(lock) => lock,
            Err(error) => {
                let shown = crate::text::shorten(text, 80);
                let message = format!("kured's lock on {object} {error}");
                check.unknown(Reason::KuredLockUnreadable, message, Evidence::new(object, field, shown, "a lock"));
                continue;
            }
        };
        for entry in &lock.entries {
            check_leftover_entry(input, &mut check, &object, &field, entry);
        }
    }
    check.finish(format!("kured's lock is not held by {} or by another Maintenance", input.target))
}

fn check_leftover_entry<'a>(
    input: &'a GateInput<'a>,
    check: &mut Check<'a>,
    object: &Subject,
    field: &str,
    entry: &Entry,
) {
    let evidence = Evidence::new(object, field, &entry.node_id, "free, or held by this run");
    let (reason, message) = match owner_of(entry) {
        Some(uid) if is_own(input, uid) || is_other_run(input, uid, MaintenanceSummary::in_flight) => return,
        Some(uid) => {
            let maintenances = installed(input, check, SourceId::Maintenances, &input.facts.maintenances);
            (Reason::KuredLockHeldByMaint, describe_holder(object, entry, uid, maintenances.as_deref()))
        }
        // kured drops the owner whenever it rewrites a multi-owner lock.
        None if is_maint_entry(entry) => {
            let is_own = input.run.is_some_and(|run| belongs_to_run(entry, input.target, &run.maintenance_uid));
            if is_own || is_of_parallel_run(input, entry) {
                return;
            }
            (Reason::KuredLockHeldByMaint, describe_unknown_holder(object, entry))
        }
        None if entry.node_id == input.target => {
            let expired =
                if entry.is_expired(input.now) { "; it has expired, so kured will not release it" } else { "" };
            (
                Reason::KuredLockNotReleased,
                format!("kured on {} has not released its lock on {object}{expired}", input.target),
            )
        }
        None => return,
    };
    let (status, message) = if was_failing(input, GateId::Kured, &evidence) {
        (Status::Warn, format!("{message}; already failing before the run"))
    } else {
        (Status::Block, message)
    };
    check.push(Problem::new(status, reason, message, evidence).since(entry.created));
}

/// Whether runs may overlap and the entry belongs to one that is in flight.
fn is_of_parallel_run(input: &GateInput<'_>, entry: &Entry) -> bool {
    let mut runs = input.facts.maintenances.valid().filter(|run| run.in_flight());
    input.settings.is_parallel() && runs.any(|run| belongs_to_run(entry, &run.node_name, &run.metadata.uid))
}

#[cfg(test)]
mod tests;

//! Whether kured requests the reboot of the node.

use crate::api::v1alpha1::Maintenance;
use crate::api::{Action, LastQuery, Phase, Time, Trigger, after, names};
use crate::command;
use crate::facts::Node;
use crate::run::state::Run;
use crate::scheduling::requests;

/// Pending: why the reboot is no longer requested, if so.
pub fn withdrawal_reason(run: &mut Run<'_>, node: &Node) -> Option<String> {
    let requested_on = run.input.maintenance.spec.boot_id.as_ref().filter(|boot| !boot.is_empty());
    if requested_on.is_none() && run.trigger() == Trigger::Manual && run.status.first_seen_boot_id.is_empty() {
        run.status.first_seen_boot_id.clone_from(&node.boot_id);
    }
    let seen_on = &run.status.first_seen_boot_id;
    let has_rebooted = match requested_on {
        Some(boot) => *boot != node.boot_id,
        None => !seen_on.is_empty() && !node.boot_id.is_empty() && *seen_on != node.boot_id,
    };
    if has_rebooted {
        return Some("the node rebooted after the request".to_owned());
    }
    if !run.uses_kured() || !run.is_kured_request() {
        return requests::withdrawn(
            &run.input.maintenance.spec,
            run.input.facts,
            node,
            run.input.settings,
            run.input.now,
        );
    }
    let now = run.input.now;
    let new_leader = run.input.maintenance.status.as_ref().is_none_or(|status| status.term != run.input.term);
    let kured = run.kured_mut();
    if new_leader || kured.listening_since.is_none() {
        // Earlier queries may have gone unrecorded.
        kured.listening_since = Some(Time::from(now));
    }
    let listening = kured.listening_since.as_ref().and_then(Time::instant)?;
    let query = run.last_query()?;
    let location = run.kured_location()?;
    let ready = run.kured_pods()?.iter().any(|pod| pod.is_ready());
    let silent = now >= after(query.at.max(listening), location.silence_limit());
    // kured does not query outside its own window, so silence counts only if that window is known to be always open.
    if !(ready && location.always_open && silent) {
        return None;
    }
    let period = crate::text::duration(location.period_seconds);
    Some(format!("kured has not queried maint since {}, although it checks every {period}", Time::from(query.at)))
}

/// Whether kured already wants the reboot without a sentinel from maint, as far as is known.
pub fn is_requested_by_kured(run: &Run<'_>, node: Option<&Node>) -> bool {
    let annotated =
        node.is_some_and(|node| node.metadata.annotations.contains_key(names::ANNOTATION_KURED_IN_PROGRESS));
    annotated || run.last_query().is_some_and(|query| query.is_confirmed() && !is_stale(run, &query))
}

/// A request of maint's own can wait for days, and it stays when the node's sentinel is removed.
fn is_stale(run: &Run<'_>, query: &LastQuery) -> bool {
    let is_own_request = run.input.maintenance.spec.own_cause().is_some() || run.roll().is_some();
    is_own_request
        && run.kured_location().is_none_or(|location| run.input.now >= after(query.at, location.silence_limit()))
}

/// A warning about the annotation that kured left on the node, if any.
pub fn leftover_warning(node: &Node) -> Option<String> {
    let (key, name) = (names::ANNOTATION_KURED_IN_PROGRESS, &node.metadata.name);
    if !node.metadata.annotations.contains_key(key) {
        return None;
    }
    Some(format!("annotation {key} is still on the node: {}", command!("kubectl annotate node {name} {key}-")))
}

/// Whether kured has queried since it used its grant. A kured that drains or reboots its node sends no query.
pub(crate) fn is_grant_requested_again(maintenance: &Maintenance) -> bool {
    let Some(status) = &maintenance.status else { return false };
    let Some(kured) = status.kured.as_ref().filter(|kured| kured.grants > 0) else { return false };
    if maintenance.phase() != Phase::Returning || maintenance.spec.action != Action::Kured {
        return false;
    }
    let Some(query) = maintenance.last_query() else { return false };

    // A query from before the commit says nothing about the grant, whatever its epoch.
    let committed = status.committed_at.as_ref().and_then(Time::instant);
    query.is_confirmed() && query.epoch == kured.query_epoch && committed.is_some_and(|at| query.at >= at)
}

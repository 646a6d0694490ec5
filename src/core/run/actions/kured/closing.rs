//! Closes a grant that was withdrawn.
//!
//! kured may act minutes after a `go`, so maint closes a withdrawn grant by taking kured's lock. The grant is spent
//! once kured has queried again and been refused, because its checks are sequential. It is also spent once kured's
//! process was replaced or the node rebooted.

use super::installation;
use super::lock::{LOCK_HINT, Released};
use crate::api::v1alpha1::WithdrawnGrant;
use crate::api::{MessageKind, Phase, QueryOrigin, Time, after};
use crate::command;
use crate::config::Severity;
use crate::facts::Node;
use crate::kured::LockLocations;
use crate::messages::run::SLOW_CLOSING;
use crate::mutant;
use crate::run::state::{FAST_POLL_SECONDS, POLL_SECONDS, Run};

/// How long maint must have held the lock before a query counts that did not come from kured's address.
const FOREIGN_QUERY_DELAY_SECONDS: i64 = 15 * 60;

impl Run<'_> {
    /// Notifies once if a withdrawn grant is not closed, or not known to be spent, within the hand-over timeout.
    pub fn notify_if_closing_is_slow(&mut self, kind: MessageKind, severity: Severity, what: &str) {
        let limit = self.status.limits.as_ref().map_or(0, |limits| limits.handover_seconds);
        let since = self.status.step_started_at.as_ref().and_then(Time::instant);
        let late = since.is_none_or(|since| self.input.now >= after(since, limit));
        let mut sent = self.status.outbox.iter().filter_map(|entry| entry.content.as_ref());
        let is_notified = sent.any(|content| content.reason == SLOW_CLOSING);

        if late && !is_notified {
            let waited = crate::text::duration(limit);
            self.warn(format!("kured could still act on its grant {waited} after it was withdrawn"));
            self.notify(self.messages().grant_still_open(kind, severity, what));
        }
    }

    /// Whether kured can no longer act on a withdrawn grant.
    pub fn is_spent(&self, closing: &WithdrawnGrant, node: Option<&Node>) -> bool {
        let Some(node) = node else { return true };
        if self.has_new_boot(node) {
            return true;
        }
        let query = self.last_query().filter(|query| query.epoch >= closing.epoch);
        let queried = query.is_some_and(|query| match query.source {
            QueryOrigin::Kured => true,
            // The query may be forged, or its source address may have been rewritten in transit.
            QueryOrigin::Elsewhere => closing
                .taken_at
                .as_ref()
                .and_then(Time::instant)
                .is_some_and(|taken| self.input.now >= after(taken, FOREIGN_QUERY_DELAY_SECONDS)),
        });
        queried || self.was_kured_replaced(closing)
    }

    /// Whether every kured process that may have received the `go` is gone, and a Ready pod has replaced them.
    fn was_kured_replaced(&self, closing: &WithdrawnGrant) -> bool {
        let Some(pods) = self.kured_pods() else { return false };
        let left = closing.pod.split(',').any(|id| pods.iter().any(|pod| installation::process_id(pod) == id));
        !closing.pod.is_empty() && !left && pods.iter().any(|pod| pod.is_ready())
    }

    /// Describes what the grant needs to become spent.
    pub fn until_spent(&self) -> String {
        let node = self.node_name();
        let pods = self.kured_pods().unwrap_or_default();
        let until = format!("until kured on {node} queries maint again");
        let Some(pod) = pods.first() else { return until };
        let (namespace, name) = (&pod.metadata.namespace, &pod.metadata.name);
        format!("{until}, or its pod is replaced: {}", command!("kubectl -n {namespace} delete pod {name}"))
    }

    /// Stores the processes of kured that can use the grant. Call it whenever the grant is renewed or used, because a kured
    /// that restarts meanwhile gets a `go` too.
    pub fn record_granted_processes(&mut self) {
        let pods = self.kured_pod_ids();
        if !pods.is_empty() {
            self.kured_mut().pod = pods;
        }
    }

    /// Stores the processes of kured that may still have a `go`, if they are not known. The replicas answer `go` until the
    /// withdrawal is stored, so only pods that were read after that count. Once they are gone, any older one is gone too.
    fn record_processes_to_outlast(&mut self) {
        let stored = self.input.maintenance.status.as_ref().and_then(|status| status.kured.as_ref()?.closing.as_ref());
        let (stored_epoch, pods) = (stored.map(|closing| closing.epoch), self.kured_pod_ids());

        if let Some(closing) = self.status.kured.as_mut().and_then(|kured| kured.closing.as_mut())
            && closing.pod.is_empty()
            && stored_epoch == Some(closing.epoch)
        {
            closing.pod = pods;
        }
    }

    /// Withdraws the intent. With action `kured`, this starts closing the grant.
    pub fn withdraw(&mut self) {
        if self.status.intent.take().is_some() && self.uses_kured() {
            self.start_closing(false);
        }
    }

    pub fn start_closing(&mut self, used: bool) {
        self.raise_epoch();
        let kured = self.kured_mut();
        // A grant that was not used is open to any process until now: see `record_processes_to_outlast`.
        let pod = if used { kured.pod.clone() } else { String::new() };
        kured.closing = Some(WithdrawnGrant { taken_at: None, epoch: kured.query_epoch, pod, used });
        self.note("kured's grant was withdrawn");
    }

    pub fn record_lock_taken(&mut self) {
        let now = Time::from(self.input.now);
        if let Some(closing) = self.status.kured.as_mut().and_then(|kured| kured.closing.as_mut()) {
            closing.taken_at.get_or_insert(now);
        }
    }
}

/// Takes kured's lock while kured may still act on a withdrawn grant. Returns true once it cannot, so that the rollback
/// may proceed.
pub fn is_closed(run: &mut Run<'_>, node: Option<&Node>) -> bool {
    run.record_processes_to_outlast();
    let Some(closing) = run.closing().cloned() else { return true };
    mutant!(NeverCloses => return true);
    if matches!(run.locks(), LockLocations::NotInstalled) || run.is_spent(&closing, node) {
        // The lock would keep kured from rebooting the nodes of other runs while this one waits for its gates.
        if run.input.settings.is_parallel() && run.status.phase == Phase::Acting && run.halt().is_free() {
            ensure_lock_released(run);
        }
        return true;
    }
    let ours = run.lock_hold();
    if ours.held {
        run.record_lock_taken();
        if !closing.used {
            return true;
        }
        run.status.message = format!("waiting {}: it released its lock and may still be acting", run.until_spent());
    } else {
        let why = ours.blocker.map_or_else(|| "taking its lock".to_owned(), |why| format!("{why} ({LOCK_HINT})"));
        let cordon =
            if node.is_some_and(|node| node.unschedulable) { "; the node stays cordoned until then" } else { "" };
        run.status.message = format!("closing kured's grant{cordon}: {why}");
        run.effects.extend(ours.take);
    }
    run.requeue_in(FAST_POLL_SECONDS);
    false
}

/// Whether a new grant may be given: any earlier grant is spent and maint has released the lock.
pub fn can_grant_again(run: &mut Run<'_>, node: &Node) -> bool {
    let Some(closing) = run.closing().cloned() else { return true };
    if !run.is_spent(&closing, Some(node)) {
        if is_closed(run, Some(node)) {
            run.status.message = format!("maint holds kured's lock {}", run.until_spent());
        }
        run.requeue_in(FAST_POLL_SECONDS);
        return false;
    }
    if !ensure_lock_released(run) {
        return false;
    }
    run.kured_mut().closing = None;
    true
}

/// Removes maint's entries from kured's lock, because they would make a grant useless. Returns true once none are left.
pub fn ensure_lock_released(run: &mut Run<'_>) -> bool {
    match run.release_lock() {
        Ok(Released::Nothing) => true,
        Ok(Released::Requested) => {
            run.requeue_in(0);
            false
        }
        Err(why) => {
            run.status.set_wait(&why);
            run.requeue_in(FAST_POLL_SECONDS);
            false
        }
    }
}

/// Whether kured can no longer act on a withdrawn grant. Until then, the run holds the lock.
pub fn may_end(run: &mut Run<'_>, node: Option<&Node>) -> bool {
    run.record_processes_to_outlast();
    let Some(closing) = run.closing().cloned() else { return true };
    mutant!(NeverCloses => return true);
    if matches!(run.locks(), LockLocations::NotInstalled) || run.is_spent(&closing, node) {
        return true;
    }
    let lock_hold = run.lock_hold();
    if lock_hold.held {
        run.record_lock_taken();
    }
    run.effects.extend(lock_hold.take);
    let until = run.until_spent();
    let what = match lock_hold.blocker {
        None => format!("maint holds kured's lock {until}"),
        Some(why) => {
            format!("cannot take kured's lock to close the grant: {why} ({LOCK_HINT}); waiting {until}")
        }
    };
    run.set_pending_cleanup(&what);
    run.notify_if_closing_is_slow(MessageKind::BackedOut, Severity::Warning, &what);
    run.requeue_in(POLL_SECONDS);
    false
}

//! A grant that was withdrawn: how it is closed, and when it is over.
//!
//! kured may act minutes after a `go`: what is withdrawn is therefore closed by taking kured's lock. It is over (spent)
//! once kured has asked again since and heard no, since its looks come one after the other, or its process is another
//! one, or the node booted.

use super::grant::process_id;
use super::lock::{LOCK_HINT, Released};
use super::run::{FAST_POLL_SECONDS, Run};
use crate::api::record::WithdrawnGrant;
use crate::api::{MessageKind, QueryOrigin, Time, after};
use crate::facts::Node;
use crate::kured::LockLocations;
use crate::mutant;

/// How long our hold of the lock must have lasted before a question from an address that is not kured's counts.
const FOREIGN_QUERY_DELAY_SECONDS: i64 = 15 * 60;

impl Run<'_> {
    /// A wait has a limit: a person is told once that what was withdrawn is still not closed, or not known to be over.
    pub(super) fn notify_if_closing_is_slow(&mut self, kind: MessageKind, severity: &str, what: &str) {
        let limit = self.status.limits.as_ref().map_or(0, |limits| limits.handover_seconds);
        let since = self.status.step_started_at.as_ref().and_then(Time::instant);
        let late = since.is_none_or(|since| self.input.now >= after(since, limit));
        let warning = format!("what kured was granted was not over {limit} s after it was taken back");
        if late && !self.status.warnings.contains(&warning) {
            self.warn(warning);
            let text = format!("{}: {what}. Look: maint show {}", self.node_name(), self.name());
            self.notify(kind, severity, text);
        }
    }

    /// Whether nobody can act on a withdrawn grant any more.
    pub(super) fn is_spent(&self, closing: &WithdrawnGrant, node: Option<&Node>) -> bool {
        let Some(node) = node else { return true };
        if self.has_new_boot(node) {
            return true;
        }
        let query = self.last_query().filter(|query| query.epoch >= closing.epoch);
        let queried = query.is_some_and(|query| match query.source {
            QueryOrigin::Kured => true,
            // It may be forged, or its sender's address was rewritten on the way.
            QueryOrigin::Elsewhere => closing
                .taken_at
                .as_ref()
                .and_then(Time::instant)
                .is_some_and(|taken| self.input.now >= after(taken, FOREIGN_QUERY_DELAY_SECONDS)),
        });
        queried || self.was_kured_replaced(closing)
    }

    /// None of the processes that may have heard the `go` is left, and a kubelet that works runs another one.
    fn was_kured_replaced(&self, closing: &WithdrawnGrant) -> bool {
        let Some(pods) = self.kured_pods() else { return false };
        let left = closing.pod.split(',').any(|id| pods.iter().any(|pod| process_id(pod) == id));
        !closing.pod.is_empty() && !left && pods.iter().any(|pod| pod.is_ready())
    }

    /// What ends the wait for a spent grant, for people.
    pub(super) fn until_spent(&self) -> String {
        let node = self.node_name();
        let pods = self.kured_pods().unwrap_or_default();
        let faster = pods.first().map_or_else(String::new, |pod| {
            let (namespace, name) = (&pod.metadata.namespace, &pod.metadata.name);
            format!(", or its pod is replaced: kubectl -n {namespace} delete pod {name}")
        });
        format!("until kured on {node} has asked again{faster}")
    }

    /// Takes back what was offered. With action kured it is closed from then on.
    pub(super) fn withdraw(&mut self) {
        if self.status.intent.take().is_some() && self.uses_kured() {
            self.start_closing(false);
        }
    }

    pub(super) fn start_closing(&mut self, used: bool) {
        self.raise_epoch();
        let kured = self.kured_mut();
        let (epoch, pod) = (kured.ask_epoch, kured.pod.clone());
        kured.closing = Some(WithdrawnGrant { taken_at: None, epoch, pod, used });
        self.note("what kured was granted is taken back");
    }

    pub(super) fn record_lock_taken(&mut self) {
        let (now, pods) = (Time::from(self.input.now), self.kured_pod_ids());
        if let Some(closing) = self.status.kured.as_mut().and_then(|kured| kured.closing.as_mut()) {
            closing.taken_at.get_or_insert(now);
            if closing.pod.is_empty() {
                // Known late: if this one goes, an older one went before it.
                closing.pod = pods;
            }
        }
    }
}

/// Takes kured's lock while a withdrawn grant may still be acted on. True once that cannot be any more, so that
/// what is ours may be put back.
pub(super) fn is_closed(run: &mut Run<'_>, node: Option<&Node>) -> bool {
    let Some(closing) = run.closing().cloned() else { return true };
    mutant!(NeverCloses => return true);
    if matches!(run.locks(), LockLocations::NotInstalled) || run.is_spent(&closing, node) {
        return true;
    }
    let ours = run.lock_hold();
    if ours.held {
        run.record_lock_taken();
        if !closing.used {
            return true;
        }
        run.status.message = format!("waits {}: it gave its lock up and may still be at work", run.until_spent());
    } else {
        let why =
            ours.blocker.map_or_else(|| "its lock is being taken".to_owned(), |why| format!("{why} ({LOCK_HINT})"));
        run.status.message = format!("closes what kured was granted; the node stays cordoned meanwhile: {why}");
        run.effects.extend(ours.take);
    }
    run.requeue_in(FAST_POLL_SECONDS);
    false
}

/// A grant that was withdrawn earlier: spent, and our hold given back, before there is another one.
pub(super) fn can_grant_again(run: &mut Run<'_>, node: &Node) -> bool {
    let Some(closing) = run.closing().cloned() else { return true };
    if !run.is_spent(&closing, Some(node)) {
        if is_closed(run, Some(node)) {
            run.status.message = format!("kured's lock is ours {}", run.until_spent());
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

/// Nothing of ours is in kured's lock: with a hold of ours in it a grant would be worth nothing.
pub(super) fn ensure_lock_released(run: &mut Run<'_>) -> bool {
    match run.release_lock() {
        Ok(Released::Nothing) => true,
        Ok(Released::Requested) => {
            run.requeue_in(0);
            false
        }
        Err(why) => {
            run.status.message = format!("waits: {why}");
            run.requeue_in(FAST_POLL_SECONDS);
            false
        }
    }
}

//! Action `kured`: handles kured's query, the grant, and withdrawn reboot requests.
//!
//! The grant is `status.intent`. In Acting, a replica responds `go` only while the intent is valid for the current
//! boot, no grant is being closed and the lock does not name the node. The grant requires a query that was
//! refused after the cordon was observed: kured reads the node before it queries, so it then knows about the cordon.
//! The grant is renewed only while the gates pass. See [`super::repeat_grant`] for the grant in Returning.

use super::closing::{can_grant_again, ensure_lock_released};
use super::run::{FAST_POLL_SECONDS, POLL_SECONDS, Run};
use super::sentinel;
use crate::api::v1alpha1::{Intent, KuredStatus, WithdrawnGrant};
use crate::api::{Action, LastQuery, Time, Trigger, after, names};
use crate::facts::{Item, Node, Pod};
use crate::kured::{Flags, LockLocation, LockLocations, template_flags};
use crate::mutant;
use crate::scheduling::requests;

/// Maximum lifetime of a grant in seconds, unless it is renewed. A `go` outlives its leader by at most this long.
const GRANT_SECONDS: i64 = 30;
/// A request from kured expires when kured has not queried for at least this long and this many periods.
const SILENCE_SECONDS: i64 = 30 * 60;
const SILENCE_PERIODS: i64 = 3;

impl<'a> Run<'a> {
    pub(super) fn uses_kured(&self) -> bool {
        matches!(self.action(), Ok(Action::Kured))
    }

    /// Whether the request came from kured's query. Any other run needs a sentinel, unless the node has one.
    pub(super) fn is_kured_request(&self) -> bool {
        self.trigger() == Trigger::Unattended && self.input.maintenance.spec.own_cause().is_none()
    }

    pub(super) fn kured_mut(&mut self) -> &mut KuredStatus {
        self.status.kured.get_or_insert_default()
    }

    pub(super) fn closing(&self) -> Option<&WithdrawnGrant> {
        self.status.kured.as_ref()?.closing.as_ref()
    }

    pub(super) fn last_query(&self) -> Option<LastQuery> {
        self.input.maintenance.last_query()
    }

    /// Starts a new epoch, so that only later queries count.
    pub(super) fn raise_epoch(&mut self) {
        if self.uses_kured() {
            let kured = self.kured_mut();
            kured.query_epoch = kured.query_epoch.saturating_add(1);
        }
    }

    /// kured's pods on the node, or `None` if they could not be read.
    pub(super) fn kured_pods(&self) -> Option<Vec<&'a Pod>> {
        let LockLocations::Found(locations) = self.locks() else { return None };
        let items = self.current(&self.input.facts.target_pods, Pod::ON_TARGET.max_age_seconds)?;
        let mut found = Vec::new();
        for item in items {
            match item {
                Item::Valid(pod) if locations.iter().any(|location| location.is_taken_by(pod)) => found.push(pod),
                Item::Valid(_) => {}
                // The malformed pod may be kured's.
                Item::Malformed(_) => return None,
            }
        }
        Some(found)
    }

    /// The flags of the kured on the node, if known.
    pub(super) fn kured_flags(&self) -> Option<Flags> {
        template_flags(self.input.facts, &self.kured_pods()?)
    }

    /// The seconds that kured sleeps between its lock and the reboot. Zero for other actions.
    pub(super) fn kured_delay_seconds(&self) -> i64 {
        let Some(flags) = self.kured_flags().filter(|_| self.uses_kured()) else { return 0 };
        Flags::DELAYS.into_iter().filter_map(|flag| flags.seconds(flag).ok()).map(|delay| delay.max(0)).sum()
    }

    pub(super) fn kured_pod_ids(&self) -> String {
        let mut ids: Vec<String> = self.kured_pods().unwrap_or_default().into_iter().map(process_id).collect();
        ids.sort_unstable();
        ids.join(",")
    }

    /// The kured installation for the node: the one with a pod on it, otherwise the first.
    pub(super) fn kured_location(&self) -> Option<LockLocation> {
        let LockLocations::Found(locations) = self.locks() else { return None };
        let pods = self.kured_pods().unwrap_or_default();
        let here = locations.iter().find(|location| pods.iter().any(|pod| location.is_taken_by(pod)));
        here.or_else(|| locations.first()).cloned()
    }
}

pub(super) fn process_id(pod: &Pod) -> String {
    format!("{}/{}", pod.metadata.uid, pod.restarts)
}

/// Acting with all gates passing: creates the sentinel, waits for kured's query, then gives and renews the grant.
pub(super) fn hand_over(run: &mut Run<'_>, node: &Node) {
    let Some(location) = run.kured_location() else {
        // The gates have just checked this. Without a kured installation, no grant is possible.
        run.status.set_wait("cannot determine where kured runs");
        run.withdraw();
        return run.requeue_in(FAST_POLL_SECONDS);
    };
    run.kured_mut().period_seconds = location.period_seconds;
    if !can_grant_again(run, node) {
        return;
    }
    let epoch = run.status.kured.as_ref().map_or(0, |kured| kured.query_epoch);
    let queried = run.last_query().is_some_and(|query| query.epoch >= epoch);
    // Epoch 0 was never raised, so no query can be known to have followed the cordon.
    let awaits_query = epoch == 0 || (!queried && run.status.intent.is_none());
    mutant!(GrantsUnasked => let awaits_query = false);
    if awaits_query {
        if epoch == 0 {
            run.raise_epoch();
        }
        if sentinel::ensure_created(run, node) {
            run.status.message = format!(
                "waiting for kured's query; kured queries every {} while its node needs a reboot",
                crate::text::duration(location.period_seconds)
            );
            run.requeue_in(POLL_SECONDS);
        }
        return;
    }
    if ensure_lock_released(run) {
        grant(run, node, &location);
    }
}

pub(super) fn grant(run: &mut Run<'_>, node: &Node, location: &LockLocation) {
    let now = run.input.now;
    let seconds = run.settings().go_seconds.clamp(1, GRANT_SECONDS);
    let before = run.status.intent.take().filter(|intent| intent.boot_id == node.boot_id);
    if before.is_none() {
        run.kured_mut().pod = run.kured_pod_ids();
        run.note(format!("granted: kured may reboot the node from boot {}", node.boot_id));
    }
    run.status.offered_at.get_or_insert_with(|| Time::from(now));
    let lifetime = seconds;
    mutant!(GrantsForHours => let lifetime = 7200);
    run.status.intent = Some(Intent {
        boot_id: node.boot_id.clone(),
        at: before.map_or_else(|| Time::from(now), |intent| intent.at),
        valid_until: Time::from(after(now, lifetime)),
    });
    run.status.message = format!(
        "granted: kured reboots the node at its next check, within {}",
        crate::text::duration(location.period_seconds)
    );
    run.requeue_in((seconds / 3).clamp(1, POLL_SECONDS));
}

/// Explains why Acting reached its deadline.
pub(super) fn timeout_message(run: &Run<'_>, limit: i64) -> String {
    let limit = crate::text::duration(limit);
    if run.status.intent.is_some() {
        return format!("kured was granted the reboot but did not take its lock within {limit}");
    }
    if run.closing().is_some() {
        return format!("kured did not query maint again within {limit} after its grant was withdrawn");
    }
    format!(
        "kured did not query maint within {limit} after the cordon: check that it runs on the node, is inside \
         its reboot window and has --prometheus-url set to maint"
    )
}

/// Pending: why the reboot is no longer requested, if so.
pub(super) fn withdrawal_reason(run: &mut Run<'_>, node: &Node) -> Option<String> {
    let requested_on = run.input.maintenance.spec.boot_id.as_ref();
    if let Some(boot) = requested_on.filter(|boot| !boot.is_empty() && **boot != node.boot_id) {
        return Some(format!("the node rebooted after the request (boot {boot} then, {} now)", node.boot_id));
    }
    if !run.uses_kured() || !run.is_kured_request() {
        return requests::withdrawn(&run.input.maintenance.spec, node, run.input.settings, run.input.now);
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
    let silent = now >= after(query.at.max(listening), silence_limit(&location));
    // kured does not query outside its own window, so silence counts only if that window is known to be always open.
    (ready && location.always_open && silent).then(|| {
        let period = crate::text::duration(location.period_seconds);
        format!("kured has not queried maint since {}, although it checks every {period}", Time::from(query.at))
    })
}

/// The seconds without a query after which kured no longer wants the reboot.
pub(crate) fn silence_limit(location: &LockLocation) -> i64 {
    SILENCE_SECONDS.max(location.period_seconds.saturating_mul(SILENCE_PERIODS))
}

/// Whether kured already wants the reboot without a sentinel from maint, as far as is known.
pub(super) fn is_requested_by_kured(run: &Run<'_>, node: Option<&Node>) -> bool {
    let annotated =
        node.is_some_and(|node| node.metadata.annotations.contains_key(names::ANNOTATION_KURED_IN_PROGRESS));
    // A request of maint's own can wait for days, and it stays when the node's sentinel is removed.
    let is_stale = |query: &LastQuery| {
        (run.input.maintenance.spec.own_cause().is_some() || run.roll().is_some())
            && run.kured_location().is_none_or(|location| run.input.now >= after(query.at, silence_limit(&location)))
    };
    annotated || run.last_query().is_some_and(|query| query.is_confirmed() && !is_stale(&query))
}

/// A warning about the annotation that kured left on the node, if any.
pub(super) fn leftover_warning(node: &Node) -> Option<String> {
    node.metadata.annotations.contains_key(names::ANNOTATION_KURED_IN_PROGRESS).then(|| {
        let (key, name) = (names::ANNOTATION_KURED_IN_PROGRESS, &node.metadata.name);
        format!("annotation {key} is still on the node: kubectl annotate node {name} {key}-")
    })
}

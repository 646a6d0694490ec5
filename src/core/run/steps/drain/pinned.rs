//! Keeps the pinned pods running while the hand-over would have to wait, because they are down for all of that time.
//!
//! This only changes the order. The wait has a limit, and the hand-over evaluates all gates again.
//!
//! Pinned pods keep running while the action would have to wait for something else:
//!
//! - the examination of the host, whose result the hand-over then uses for 45 seconds;
//! - the hand-over's checks of gates `coredns-replicas`, `coredns-spread`, `kubelet-reachability`, `network-agent`,
//!   `static-pods`, `longhorn-system`, `backups`, `upgrades`, `gitops` and `alerts`;
//! - kured's first query after the cordon, if kured has queried before.
//!
//! This wait ends after `handover_timeout_seconds`, or when half of the drain's timeout has passed. The hand-over
//! evaluates all gates again. A host that stays busy ends the run with the pinned pods still running.

use crate::api::v1alpha1::{MaintenanceStatus, PinnedWait};
use crate::api::{Action, GateId, Moment, Policy, SourceId, Time, after};
use crate::config::Settings;
use crate::gates::{self, GateSpec};
use crate::run::state::Run;
use crate::run::steps::host;

/// The gates of the hand-over that can pass while pods are on the node. Those of moment `cordoned` apply anyway.
const GATES: [GateId; 10] = [
    GateId::CorednsReplicas,
    GateId::CorednsSpread,
    GateId::KubeletReachability,
    GateId::NetworkAgent,
    GateId::StaticPods,
    GateId::LonghornSystem,
    GateId::Backups,
    GateId::Upgrades,
    GateId::Gitops,
    GateId::Alerts,
];

/// Whether the pinned pods may be evicted.
pub enum Verdict {
    /// Nothing else is known to delay the action.
    Proceed,
    /// They keep running, for this reason.
    Wait(String),
    /// The gates' sources were not read for this step.
    NeedsFacts,
}

fn enabled_gates(settings: &Settings) -> impl Iterator<Item = &'static GateSpec> {
    let gates = GATES.into_iter().filter_map(gates::spec_of);
    gates.filter(|gate| gate.applies_at(Moment::Handover, settings) && gate.policy(settings) != Policy::Off)
}

fn stored(status: &MaintenanceStatus) -> Option<&PinnedWait> {
    status.drain.as_ref()?.pinned_wait.as_ref()
}

/// Whether the drain has come to its pinned pods.
pub fn has_begun(status: &MaintenanceStatus) -> bool {
    stored(status).is_some()
}

/// The sources that the next step needs for [`prepare`].
pub fn sources(status: &MaintenanceStatus, settings: &Settings) -> Vec<SourceId> {
    if stored(status).is_none_or(|wait| wait.is_over) {
        return Vec::new();
    }
    enabled_gates(settings).flat_map(|gate| gate.reads_at(Moment::Handover)).collect()
}

/// Decides for a step that would evict a pinned pod. Once one is down, the others follow without a wait.
pub fn prepare(run: &mut Run<'_>) -> Verdict {
    let (now, limits) = (run.input.now, run.status.limits.clone().unwrap_or_default());
    // The second half of the timeout is for these pods and the storage.
    let deadline = run.status.deadline.as_ref().and_then(Time::instant);
    let has_time = deadline.is_some_and(|deadline| after(now, limits.drain_seconds / 2) < deadline);

    let Some(wait) = stored(&run.status).cloned() else {
        // A wait that cannot be stored would begin again in each step.
        if !has_time || run.has_outdated_crds() {
            return Verdict::Proceed;
        }
        host::forget_result(&mut run.status);
        store(run, PinnedWait { since: Time::from(now), is_over: false });
        return Verdict::NeedsFacts;
    };
    if wait.is_over {
        return Verdict::Proceed;
    }

    let may_wait = has_time && wait.since.instant().is_some_and(|since| now < after(since, limits.handover_seconds));
    if may_wait && let Some(why) = delay(run) {
        return Verdict::Wait(why);
    }
    store(run, PinnedWait { is_over: true, ..wait });
    Verdict::Proceed
}

fn store(run: &mut Run<'_>, wait: PinnedWait) {
    if let Some(drain) = &mut run.status.drain {
        drain.pinned_wait = Some(wait);
    }
}

/// What the hand-over would wait for.
fn delay(run: &Run<'_>) -> Option<String> {
    let finding = run.with_gate_input(Moment::Handover, |input| {
        let mut findings = enabled_gates(input.settings).filter_map(|gate| gate.evaluate(input));
        findings.find(|finding| finding.blocks() && !run.is_overridden(Moment::Handover, finding))
    });
    if let Some(finding) = finding {
        return Some(format!("waiting for {} ({}): {}", finding.gate, finding.reason, finding.cause()));
    }
    if host::awaits_result(run) {
        return Some(format!("waiting for the examination of host {}", run.node_name()));
    }

    // kured gets its grant only one period after its first query since the cordon.
    let epoch = run.status.kured.as_ref().map_or(0, |kured| kured.query_epoch);
    let has_old_query = run.last_query().is_some_and(|query| query.epoch < epoch);
    (run.action() == Ok(Action::Kured) && has_old_query).then(|| "waiting for kured's next query".to_owned())
}

//! Determines which sources must be read before the next step of a run.

use std::collections::BTreeSet;

use crate::api::v1alpha1::{Maintenance, MaintenanceStatus};
use crate::api::{Action, GateId, Moment, Outcome, Phase, SourceId};
use crate::config::Settings;
use crate::drain::{DATABASE_READS, DrainTriggers, SURGE_READS};
use crate::run::actions::kured::request;
use crate::run::actions::retry;
use crate::run::state::placement;
use crate::run::steps::drain::{pinned, storage};
use crate::run::steps::{early_uncordon, hooks, host, host_data, soak};
use crate::{gates, mutant};

/// The sources that show whether the replacement of a released pod serves.
const REPLACEMENT_READS: [SourceId; 2] = [SourceId::ReplicaPods, SourceId::SurgeEndpoints];

/// The facts that the next step needs.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RequiredFacts {
    /// The sources to read.
    pub sources: BTreeSet<SourceId>,
    /// The node whose pods are listed, and whose row and column of the matrix matter.
    pub node: String,
}

/// The moment whose gates a phase evaluates, if any.
pub const fn moment_of(phase: Phase) -> Option<Moment> {
    match phase {
        Phase::Pending => Some(Moment::Start),
        Phase::Cordoning | Phase::Draining => Some(Moment::Cordoned),
        Phase::Acting => Some(Moment::Handover),
        Phase::Returning | Phase::Verifying | Phase::Uncordoning | Phase::Held => Some(Moment::Verify),
        Phase::Settling => Some(Moment::Settle),
        Phase::BackingOut | Phase::Succeeded | Phase::Failed | Phase::Cancelled => None,
    }
}

/// The phase whose reads the next step needs.
pub fn phase_to_read(maintenance: &Maintenance) -> Phase {
    if request::is_grant_requested_again(maintenance) { Phase::Acting } else { maintenance.phase() }
}

/// The sources of a partial refresh before the next evictions. It covers the pods, their budgets and claims,
/// StatefulSets that are evicted one pod at a time, the runs that may evict other replicas, the halt, and the target
/// node, which may have been uncordoned. Other facts may be a few seconds old.
pub fn required_drain_facts(maintenance: &Maintenance, settings: &Settings, awaits: &DrainTriggers) -> RequiredFacts {
    let mut sources =
        BTreeSet::from([SourceId::Nodes, SourceId::TargetPods, SourceId::PodDisruptionBudgets, SourceId::ConfigMaps]);
    if awaits.stateful_sets {
        sources.insert(SourceId::StatefulSets);
    }
    if awaits.claims {
        sources.insert(SourceId::PersistentVolumeClaims);
    }
    if awaits.databases {
        sources.extend(DATABASE_READS);
    }
    if awaits.last_replica {
        sources.insert(SourceId::ReplicaPods);
    }
    if awaits.released {
        sources.extend(REPLACEMENT_READS);
    }
    if let Some(runs) = drain_order_source(settings)
        && awaits.replicas
    {
        sources.extend([runs, SourceId::ReplicaPods]);
    }
    RequiredFacts { sources, node: maintenance.spec.node_name.clone() }
}

/// The sources to read before calling [`crate::run::step`]. `awaits` comes from the previous step.
pub fn required_facts(maintenance: &Maintenance, settings: &Settings, awaits: Option<&DrainTriggers>) -> RequiredFacts {
    let phase = phase_to_read(maintenance);
    // No gate is evaluated while the node is down.
    let mut sources = match moment_of(phase) {
        Some(moment) if phase != Phase::Returning => gates::sources_of(moment, settings),
        _ => BTreeSet::new(),
    };
    // Every phase checks cordons, boot IDs and the halt.
    sources.extend([SourceId::Nodes, SourceId::ConfigMaps]);
    if phase == Phase::Pending || (placement::needs_leader_elsewhere(phase) && !settings.run.allow_self) {
        // Shows whether another replica could lead if the leader's pod is on the target.
        sources.insert(SourceId::OwnPods);
    }
    if phase == Phase::Pending {
        if settings.is_parallel() {
            sources.extend(crate::scheduling::fleet::READS);
        }
        if settings.drain.steer {
            sources.extend(crate::scheduling::steering::ORDER_SOURCES);
        }
    }
    // A request gets its finalizer when its turn has come, and then examines the host.
    let has_finalizer = maintenance.metadata.finalizers.as_ref().is_some_and(|all| !all.is_empty());
    if phase == Phase::Pending && has_finalizer && settings.action.pod.enabled && settings.image.is_some() {
        sources.extend(host::storage::READS.into_iter().chain([SourceId::ActionPods]));
    }
    let has_pulled = maintenance.status.as_ref().is_some_and(|status| status.pre_pull.is_some());
    if phase == Phase::Pending && has_finalizer && settings.pre_pulls() {
        sources.insert(SourceId::CanaryPods);
    }
    if has_pulled && (matches!(phase, Phase::Pending | Phase::Cordoning) || phase.is_terminal()) {
        // Shows the pods that are left to delete.
        sources.insert(SourceId::CanaryPods);
    }
    if matches!(phase, Phase::Pending | Phase::Cordoning) {
        // Nodes with primaries go last, and the cordon starts their switchovers.
        sources.extend(DATABASE_READS);
    }
    if phase == Phase::Cordoning && maintenance.spec.overrides_gate(GateId::NetworkAgent) {
        // The canary is not tried on a node whose agent fails.
        sources.insert(SourceId::NetworkAgentPods);
    }
    if retry::is_retry_due(maintenance, settings) {
        sources.extend(overlap_sources());
    }
    let kured = maintenance.status.as_ref().and_then(|status| status.kured.as_ref());
    if phase.is_terminal() {
        sources.insert(SourceId::ActionPods);
        if kured.is_some() {
            // Shows whether the run still holds kured's lock.
            sources.insert(SourceId::DaemonSets);
        }
    }
    if phase.is_in_flight() {
        // Every phase checks kured's lock.
        sources.extend([SourceId::ActionPods, SourceId::DaemonSets]);
        // Every phase counts the ready DNS endpoints.
        sources.extend(gates::DNS_READS);
    }
    if matches!(phase, Phase::Cordoning | Phase::Draining | Phase::Acting) {
        sources.extend([SourceId::TargetPods, SourceId::VolumeAttachments]);
    }
    if phase == Phase::Draining {
        // Budgets are checked before an eviction, and StatefulSet pods are evicted one at a time.
        sources.extend([SourceId::PodDisruptionBudgets, SourceId::StatefulSets]);
        // Pods with a local volume are evicted last.
        sources.insert(SourceId::PersistentVolumes);
        // A pod that serves a volume is evicted after its clients.
        sources.extend([SourceId::VolumeServices, SourceId::VolumeEndpoints]);
        // A pod is not evicted if its claim is being deleted.
        sources.insert(SourceId::PersistentVolumeClaims);
        if awaits.is_none_or(DrainTriggers::awaits_replacements) {
            // An unscheduled replacement explains why the next eviction is blocked.
            sources.insert(SourceId::UnscheduledPods);
        }
        if awaits.is_none_or(|awaits| awaits.databases) {
            // The instances of a database and its operator leave in order.
            sources.extend(DATABASE_READS);
        }
        if awaits.is_none_or(|awaits| awaits.guarded) {
            // The last Ready replica of a workload stays until another one is Ready.
            sources.extend([SourceId::ReplicaSets, SourceId::ReplicaPods]);
        }
        if settings.is_parallel() && awaits.is_some_and(|awaits| awaits.stateful_sets) {
            // Another run may have a member of the same StatefulSet.
            sources.insert(SourceId::ReplicaPods);
        }
        if maintenance.status.as_ref().is_none_or(|status| status.drain.is_none()) {
            // Needed once, to report the workloads that will have no replica.
            sources.insert(SourceId::ReplicaSets);
        } else if awaits.is_none_or(|awaits| awaits.storage) {
            // The previous step may have postponed the eviction of an instance manager until the volumes are read.
            sources.extend(storage::sources(settings));
        }
        let drain = maintenance.status.as_ref().and_then(|status| status.drain.as_ref());
        if awaits.is_none() && drain.is_some_and(|drain| drain.kernel_wait.is_some()) {
            // The previous step may have postponed the last evictions until the replacements are read.
            sources.extend(gates::recovery::READS);
        }
        sources.extend(maintenance.status.iter().flat_map(|status| pinned::sources(status, settings)));
    }
    if maintenance.status.as_ref().is_some_and(|status| !status.tolerations.is_empty()) && phase != Phase::Returning {
        // Shows the pods whose tolerations are to be restored.
        sources.insert(SourceId::TargetPods);
    }
    let has_surges = maintenance.status.as_ref().is_some_and(|status| !status.surges.is_empty());
    if has_surges {
        // Shows the pods to restore, and whether anything would adopt them.
        sources.extend([SourceId::TargetPods, SourceId::ReplicaSets]);
    }
    if phase == Phase::Draining && awaits.map_or(has_surges || settings.drain.has_surge(), |awaits| awaits.surge) {
        sources.extend(SURGE_READS.into_iter().chain(REPLACEMENT_READS));
    }
    if phase == Phase::BackingOut {
        // The result says which requests return.
        sources.insert(SourceId::Maintenances);
    }
    if phase == Phase::BackingOut && maintenance.status.as_ref().is_some_and(|status| status.drain.is_some()) {
        // The result names the volumes that lost a replica during the drain.
        sources.extend(storage::gate(settings).into_iter().flat_map(|gate| gate.reads_at(Moment::Settle)));
    }
    let had_canary = maintenance.status.as_ref().is_some_and(|status| status.canary.is_some());
    if had_canary
        || (settings.canary.enabled && (matches!(phase, Phase::Cordoning | Phase::Verifying) || phase.is_terminal()))
    {
        sources.insert(SourceId::CanaryPods);
    }
    if maintenance.status.as_ref().is_some_and(hooks::has_active_job) {
        sources.extend([SourceId::HookJobs, SourceId::HookPods]);
    }
    let by_kured = maintenance.spec.action == Action::Kured;
    let closing = kured.is_some_and(|kured| kured.closing.is_some());
    if closing || (by_kured && matches!(phase, Phase::Pending | Phase::Returning | Phase::BackingOut)) {
        // Shows whether kured was restarted, which invalidates its grant.
        sources.insert(SourceId::TargetPods);
    }
    let unsettled = maintenance.status.as_ref().is_some_and(|status| status.outcome == Outcome::NotSettled);
    let looks_ahead = maintenance.status.as_ref().is_some_and(soak::looks_ahead);
    if looks_ahead || (phase == Phase::Held && unsettled) {
        sources.extend(gates::sources_of(Moment::Settle, settings));
    }
    if (looks_ahead || matches!(phase, Phase::Settling | Phase::Held))
        && maintenance.status.as_ref().and_then(MaintenanceStatus::kubelet_change).is_none()
    {
        // The list can be long, and only a new k3s upgrades its charts.
        sources.remove(&SourceId::Jobs);
    }
    let checks_recovery = maintenance.status.as_ref().is_some_and(|status| {
        let stays_cordoned = status.node.as_ref().is_some_and(|node| node.was_unschedulable);
        let is_due = matches!(phase, Phase::Settling | Phase::BackingOut)
            || (phase == Phase::Held && maintenance.spec.cancel.is_some())
            || status.has_failing_workloads()
            || (phase.is_terminal() && status.watched().any(|workload| !workload.images.is_empty()))
            || (phase.is_in_flight() && (!status.outages.is_empty() || host_data::is_at_risk(status)))
            || unsettled
            || looks_ahead
            || (stays_cordoned && matches!(phase, Phase::Verifying | Phase::Uncordoning | Phase::Held));
        is_due && (status.watched().next().is_some() || status.other_workloads.is_some())
    });
    if phase == Phase::Cordoning {
        // Shows the claims that are host paths.
        sources.insert(SourceId::PersistentVolumes);
    }
    if maintenance.status.as_ref().is_some_and(|status| status.away_from_data().next().is_some()) {
        // The remedy removes no cordon while kured holds its lock for the node.
        sources.insert(SourceId::DaemonSets);
    }
    if phase.is_terminal() && maintenance.status.as_ref().is_some_and(MaintenanceStatus::has_failing_workloads) {
        // A faulted volume leads the alert about its workload.
        sources.extend([SourceId::LonghornVolumes, SourceId::DaemonSets]);
    }
    if phase == Phase::Cordoning || checks_recovery {
        sources.extend(gates::recovery::READS);
    }
    if matches!(phase, Phase::Verifying | Phase::Held) {
        // The notification about a broken path counts the volumes that cannot rebuild.
        sources.insert(SourceId::LonghornVolumes);
        if maintenance.status.as_ref().is_some_and(early_uncordon::needs_pods) {
            // The Maintenances supply the namespaces to list.
            sources.extend([SourceId::WorkloadPods, SourceId::Maintenances]);
        }
    }
    RequiredFacts { sources, node: maintenance.spec.node_name.clone() }
}

/// The source that orders concurrent drains, if there can be any. Each drain reads it after its own phase was stored, so
/// at least one of two sees the other.
pub fn drain_order_source(settings: &Settings) -> Option<SourceId> {
    mutant!(OverlooksOtherDrain => return None);
    settings.is_parallel().then_some(SourceId::Maintenances)
}

/// The gates that decide whose turn it is, as opposed to whether a node is fit to go down.
pub const QUEUE_GATES: [GateId; 3] = [GateId::Control, GateId::Exclusive, GateId::Window];

/// The sources of [`crate::run::queue_wait`]. They are the same for every request.
pub fn queue_sources() -> BTreeSet<SourceId> {
    QUEUE_GATES.into_iter().filter_map(gates::spec_of).flat_map(|gate| gate.reads_at(Moment::Start)).collect()
}

/// The sources that decide whether runs may overlap. Each start ends the use of their earlier reads.
pub fn overlap_sources() -> BTreeSet<SourceId> {
    queue_sources().into_iter().chain(crate::scheduling::fleet::READS).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::v1alpha1::MaintenanceSpec;

    #[test]
    fn concurrent_drains_read_each_other_before_a_replica_is_evicted() {
        let mut maintenance = Maintenance::new("a", MaintenanceSpec::default());
        maintenance.status = Some(MaintenanceStatus { phase: Phase::Draining.into(), ..MaintenanceStatus::default() });
        for (limit, replicas) in [(1, true), (2, false), (2, true)] {
            let mut settings = Settings::default();
            settings.limits.max_unavailable = limit;
            let awaits = DrainTriggers { replicas, ..DrainTriggers::default() };
            let partial = required_drain_facts(&maintenance, &settings, &awaits).sources;
            for source in [SourceId::Maintenances, SourceId::ReplicaPods] {
                assert_eq!(partial.contains(&source), limit > 1 && replicas, "{source} with limit {limit}");
            }
            let policy = crate::run::ReadPolicy::for_run(&maintenance, &settings, crate::testing::now());
            assert_eq!(policy.fresh.contains(&SourceId::Maintenances), limit > 1);
        }
    }

    #[test]
    fn claims_are_read_in_each_step_that_can_evict_their_pod() {
        let (settings, source) = (Settings::default(), SourceId::PersistentVolumeClaims);
        let mut maintenance = Maintenance::new("a", MaintenanceSpec::default());
        maintenance.status = Some(MaintenanceStatus { phase: Phase::Draining.into(), ..MaintenanceStatus::default() });
        assert!(
            crate::run::ReadPolicy::for_run(&maintenance, &settings, crate::testing::now()).fresh.contains(&source)
        );
        for claims in [false, true] {
            let awaits = DrainTriggers { claims, ..DrainTriggers::default() };
            assert_eq!(required_drain_facts(&maintenance, &settings, &awaits).sources.contains(&source), claims);
        }
    }

    #[test]
    fn replacements_are_read_only_while_awaited() {
        let settings = Settings::default();
        let budget = DrainTriggers { budgets: BTreeSet::from(["shop/web".to_owned()]), ..DrainTriggers::default() };
        let rows: [(&str, Phase, Option<DrainTriggers>, bool); 7] = [
            ("the first step of a leader", Phase::Draining, None, true),
            (
                "no replacement is awaited",
                Phase::Draining,
                Some(DrainTriggers { more: true, ..DrainTriggers::default() }),
                false,
            ),
            ("a budget", Phase::Draining, Some(budget), true),
            (
                "one of unknown budgets",
                Phase::Draining,
                Some(DrainTriggers { any_budget: true, ..DrainTriggers::default() }),
                true,
            ),
            (
                "a StatefulSet",
                Phase::Draining,
                Some(DrainTriggers { stateful_sets: true, ..DrainTriggers::default() }),
                true,
            ),
            ("before the drain", Phase::Cordoning, None, false),
            ("after it", Phase::Acting, None, false),
        ];
        for (row, phase, awaits, read) in rows {
            let mut maintenance = Maintenance::new("a", MaintenanceSpec::default());
            maintenance.status = Some(MaintenanceStatus { phase: phase.into(), ..MaintenanceStatus::default() });
            let required = required_facts(&maintenance, &settings, awaits.as_ref());
            assert_eq!(required.sources.contains(&SourceId::UnscheduledPods), read, "{row}");
            assert_eq!(
                required.sources.contains(&SourceId::PersistentVolumeClaims),
                phase != Phase::Cordoning,
                "{row}"
            );
        }
    }
}

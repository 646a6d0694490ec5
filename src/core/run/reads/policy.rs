//! How new the reads of a step must be. The leader shares reads between steps and runs within these limits
//! (decision 0013).

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::required::{self, RequiredFacts};
use crate::api::v1alpha1::{Maintenance, MaintenanceStatus};
use crate::api::{Action, Moment, Phase, SourceId, Time};
use crate::config::Settings;
use crate::facts::{Facts, spec_of};
use crate::mutant;
use crate::run::steps::drain::storage;
use crate::run::steps::{canary, early_uncordon, host, pre_pull, soak};

/// The sources that every other step of a soak may reuse: configuration, and the matrix, which has its own interval.
const LASTING: &[SourceId] = &[
    SourceId::Matrix,
    SourceId::Services,
    SourceId::Deployments,
    SourceId::StatefulSets,
    SourceId::ReplicaSets,
    SourceId::HorizontalPodAutoscalers,
    SourceId::PodDisruptionBudgets,
    SourceId::ValidatingWebhooks,
    SourceId::MutatingWebhooks,
    SourceId::WebhookServices,
    SourceId::Namespaces,
    SourceId::PersistentVolumes,
    SourceId::LonghornSettings,
    SourceId::CiliumConfig,
    SourceId::ActionPods,
    SourceId::MaintenanceReports,
];
/// The sources of [`is_ready_for_action`].
pub const ACTION_SOURCES: [SourceId; 2] = [SourceId::Nodes, SourceId::ConfigMaps];

/// A part of a run whose steps may use the same reads.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Stage {
    /// From the request to the end of the drain.
    Preparing,
    /// The node is down, and no gate is evaluated.
    Returning,
    /// The gates of one moment, after one return of the node.
    Checking(Moment, Option<Time>),
    /// The hand-over, a rollback or the cleanup. No step uses the reads of an earlier one.
    EveryStep,
}

/// The limits on the reads of one step. The target's Node is always read for the step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadPolicy {
    stage: Stage,
    /// When the next sweep counts or the soak ends, and whether that time has come.
    due: Option<(Timestamp, bool)>,
    /// The sources whose read must start after the step does.
    pub fresh: BTreeSet<SourceId>,
    /// The sources that may come from the previous step.
    pub lasting: &'static [SourceId],
}

impl ReadPolicy {
    /// The limits for the next step of a run.
    pub fn for_run(maintenance: &Maintenance, settings: &Settings, now: Timestamp) -> Self {
        let (phase, status) = (required::phase_to_read(maintenance), maintenance.status.as_ref());
        let stage = match required::moment_of(phase) {
            _ if phase == Phase::Returning => Stage::Returning,
            Some(Moment::Start | Moment::Cordoned) => Stage::Preparing,
            Some(Moment::Handover) | None => Stage::EveryStep,
            Some(moment) => Stage::Checking(moment, status.and_then(|status| status.returned_at.clone())),
        };
        // The halt is in a ConfigMap.
        let mut fresh = BTreeSet::from([SourceId::ConfigMaps, SourceId::TargetPods]);
        if phase == Phase::Draining {
            // Everything that makes one eviction safe is read for it.
            fresh.extend([SourceId::PodDisruptionBudgets, SourceId::StatefulSets, SourceId::ReplicaPods]);
            fresh.extend([SourceId::PersistentVolumeClaims, SourceId::SurgeEndpoints]);
            fresh.extend(crate::drain::DATABASE_READS);
            fresh.extend(storage::sources(settings).filter(|id| is_of_longhorn(*id)));
            fresh.extend(required::drain_order_source(settings));
        }
        if status.is_some_and(host::is_in_progress) {
            fresh.insert(SourceId::ActionPods);
        }
        if status.is_some_and(pre_pull::is_in_progress) {
            fresh.insert(SourceId::CanaryPods);
        }
        let tries_canary = phase == Phase::Cordoning && settings.canary.enabled;
        if tries_canary || status.is_some_and(canary::is_in_progress) {
            fresh.insert(SourceId::CanaryPods);
        }
        fresh.extend(status.into_iter().flat_map(early_uncordon::awaited_sources));
        let due = status.and_then(|status| soak::due(status, &settings.run)).map(|due| (due, now >= due));
        Self { stage, due, fresh, lasting: if matches!(due, Some((_, false))) { LASTING } else { &[] } }
    }

    /// Whether all reads must start after this step does. `previous` is the policy of the run's previous step.
    pub fn needs_new_reads(&self, previous: Option<&Self>) -> bool {
        let Some(previous) = previous else { return true };
        let became_due = matches!(self.due, Some((_, true))) && self.due != previous.due;
        match self.stage {
            Stage::EveryStep => true,
            Stage::Returning => false,
            Stage::Preparing | Stage::Checking(..) => self.stage != previous.stage || became_due,
        }
    }

    /// Whether a sweep or the end of the soak became due during the step, whose reads are then too old to decide it.
    pub fn is_outdated(&self, now: Timestamp) -> bool {
        self.due.is_some_and(|(due, was_due)| !was_due && now >= due)
    }
}

fn is_of_longhorn(id: SourceId) -> bool {
    spec_of(id).is_some_and(|spec| spec.group == "longhorn.io")
}

/// The facts that show a commit by kured's lock, if kured has a grant. They are a small part of the hand-over's facts.
pub fn commit_facts(maintenance: &Maintenance, settings: &Settings) -> Option<RequiredFacts> {
    let is_granted = maintenance.phase() == Phase::Acting && maintenance.spec.action == Action::Kured;
    let status = maintenance.status.as_ref().filter(|status| is_granted && status.intent.is_some())?;
    let mut returning = maintenance.clone();
    returning.status = Some(MaintenanceStatus { phase: Phase::Returning.into(), ..status.clone() });
    Some(required::required_facts(&returning, settings, None))
}

/// Whether the node is still cordoned and on the boot that the action is meant for, without a hold or a halt. The gate
/// check before an action can take seconds, so these are read once more after it.
pub fn is_ready_for_action(facts: &Facts, settings: &Settings, name: &str, boot_id: &str, now: Timestamp) -> bool {
    let Some(node) = facts.nodes.named(name) else { return false };
    let is_free = !node.hold(now).is_set() && facts.halt(settings, now).is_ok_and(|halt| !halt.is_set());
    mutant!(StopsUnordered => let is_free = true);
    node.boot_id == boot_id && node.unschedulable && is_free
}

//! Evaluates the gates for a run, with its overrides and its baseline.

use super::Run;
use super::placement::LeaderPosition;
use crate::api::v1alpha1::FindingStatus;
use crate::api::{Finding, GateId, Moment, Phase, Status, Time};
use crate::gates::{self, GateInput, HardStop, RunContext};
use crate::mutant;
use crate::state::FindingTimes;

impl Run<'_> {
    /// Evaluates the gates of a moment. Findings that are overridden, or no worse than at the start, become warnings.
    pub fn findings(&mut self, moment: Moment) -> Vec<Finding> {
        let mut findings = self.with_gate_input(moment, gates::evaluate);
        if self.input.maintenance.phase() == Phase::Cordoning {
            // Gate `target` requires the cordon that this phase is about to write. The phase has its own checks.
            findings.retain(|finding| finding.gate != GateId::Target);
        }
        FindingTimes::from_facts(self.input.facts, self.input.settings).fill(&mut findings);
        self.evaluated = Some((moment, findings.clone()));
        self.overridden.clear();
        for finding in &mut findings {
            if finding.blocks() && self.is_overridden(moment, finding) {
                self.overridden.push(FindingStatus::from(&*finding));
                finding.status = Status::Warn;
            }
        }
        findings
    }

    /// The findings of this step's last evaluation, if it was of this moment.
    pub fn evaluated_at(&self, moment: Moment) -> Option<&[Finding]> {
        self.evaluated.as_ref().filter(|(at, _)| *at == moment).map(|(_, findings)| findings.as_slice())
    }

    /// Calls a gate function with this run's gate input.
    pub fn with_gate_input<T>(&self, moment: Moment, evaluate: impl FnOnce(&GateInput<'_>) -> T) -> T {
        let (scope, run) = (self.scope(), self.context());
        evaluate(&GateInput {
            facts: self.input.facts,
            settings: self.input.settings,
            target: self.node_name(),
            scope: &scope,
            strategy: self.strategy(),
            moment,
            trigger: self.trigger(),
            action: None,
            run: Some(&run),
            now: self.input.now,
        })
    }

    fn context(&self) -> RunContext {
        RunContext {
            maintenance_uid: self.uid().to_owned(),
            term: self.input.term,
            action: self.action().ok(),
            roll_size: self.roll().map(|roll| roll.size),
            overrides: self.input.maintenance.spec.overrides.iter().filter_map(|one| one.gate.parse().ok()).collect(),
            first_eviction_at: self.status.drain.as_ref().and_then(|drain| drain.first_eviction_at.as_ref()?.instant()),
            requested_at: self.input.maintenance.created(),
            started_at: self.status.started_at(),
            boot_id_before: self.status.node.as_ref().map(|node| node.boot_id_before.clone()),
            addresses_before: self.status.node.as_ref().map_or_default(|node| node.addresses_before.clone()),
            devices_before: self.status.node.as_ref().map_or_default(|node| node.devices_before.clone()),
            was_unschedulable: self.was_unschedulable(),
            drain_cutoff: self.drain_cutoff(),
            stays: self.status.node.as_ref().map(|node| node.stays.clone()),
            committed_at: self.status.committed_at.as_ref().and_then(Time::instant),
            returned_at: self.status.returned_at.as_ref().and_then(Time::instant),
            has_new_kubelet: self.status.kubelet_change().is_some(),
            daemon_sets: self.status.node.as_ref().map_or_default(|node| node.daemon_sets.clone()),
            static_pods: self.status.node.as_ref().map_or_default(|node| node.static_pods.clone()),
            host: self.status.host.clone(),
            workloads: self.status.workloads.clone(),
            baseline: self.status.baseline.iter().filter_map(FindingStatus::parse).collect(),
            hard_stop: self
                .status
                .window
                .as_ref()
                .map(|window| HardStop { occurrence: window.occurrence.clone(), at: window.ends_at.instant() }),
            starts_at: None,
            leader_on_target: self.input.placement.map(|_| self.leader_position() == LeaderPosition::Stuck),
            is_approved: self.status.approval.as_ref().is_some_and(|approval| approval.valid),
        }
    }

    /// Whether an operator has overridden the finding. That is possible only before commit.
    pub fn is_overridden(&self, moment: Moment, finding: &Finding) -> bool {
        let may = matches!(moment, Moment::Start | Moment::Cordoned | Moment::Handover)
            && finding.gate.can_override(finding.reason);
        mutant!(OverridesAll => let may = true);
        may && self.overrides(finding.gate)
    }

    /// Whether the request has an override of this gate.
    pub fn overrides(&self, gate: GateId) -> bool {
        self.input.maintenance.spec.overrides_gate(gate)
    }

    /// Adds the overridden findings to the baseline for verify and settle. They keep their original status, because a
    /// warning in the baseline would not excuse a block.
    pub fn store_overridden(&mut self) {
        for overridden in std::mem::take(&mut self.overridden) {
            let same = |known: &FindingStatus| (&known.gate, &known.reason) == (&overridden.gate, &overridden.reason);
            self.status.baseline.retain(|known| !(same(known) && known.status == Status::Warn));
            if !self.status.baseline.iter().any(same) {
                self.status.baseline.push(overridden);
            }
        }
    }

    /// The worst blocking finding.
    pub fn worst(findings: &[Finding]) -> Option<&Finding> {
        // Among equals, take the first in gate table order, as all output does.
        findings.iter().filter(|finding| finding.blocks()).rev().max_by_key(|finding| finding.status)
    }
}

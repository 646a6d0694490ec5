//! What a problem means for its node. Each question has one rule here, whether it is asked of a problem, of a finding, or
//! of a finding that a run has stored. So all commands agree on whether a node needs the user, and on the first cause.

use std::cmp::Reverse;

use super::v1alpha1::FindingStatus;
use super::{Finding, GateId, Problem, Reason, SelfResolving, Status};

/// What the rules need to know of a problem.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Standing {
    /// Whether it ends without a user.
    pub heals: SelfResolving,
    status: Status,
    /// `None` for a reason that this version does not know.
    reason: Option<Reason>,
    is_of_window_gate: bool,
}

impl Standing {
    /// Whether it stays until a user acts.
    pub fn is_lasting(self) -> bool {
        self.heals == SelfResolving::No
    }

    /// Whether it is mode `observe` or a missing approval.
    pub const fn is_mode(self) -> bool {
        matches!(self.reason, Some(Reason::ObserveMode | Reason::ApprovalRequired))
    }

    /// Whether a user chose it: a halt, a hold or the mode.
    pub const fn is_chosen(self) -> bool {
        matches!(self.reason, Some(Reason::Halted | Reason::NodeOnHold)) || self.is_mode()
    }

    /// Whether it blocks until a user fixes something.
    pub fn needs_fix(self) -> bool {
        self.status >= Status::Unknown && self.is_lasting() && !self.is_chosen()
    }

    /// Whether it is a request that has failed, and that may well succeed the next time.
    pub fn is_failed_request(self) -> bool {
        self.status == Status::Unknown && self.reason == Some(Reason::ObservationFailed) && !self.is_lasting()
    }

    /// Whether it only says that it is not the node's turn in the windows.
    pub fn is_about_windows(self) -> bool {
        self.is_of_window_gate && self.status != Status::Unknown && self.reason != Some(Reason::ClockSkew)
    }

    /// The same problem with what the caller knows of its end.
    #[must_use]
    pub const fn healing(self, heals: SelfResolving) -> Self {
        Self { heals, ..self }
    }

    /// A sort key that puts the cause to name first. Equal ones keep the order of the gates.
    ///
    /// A user's stop, an unavailable node and a failing network agent lead, because they can explain the rest. Otherwise
    /// the most lasting problem does. The mode is the last of those, because an approval does not help against the others.
    pub fn precedence(self) -> impl Ord + use<> {
        let is_node_failing = matches!(
            self.reason,
            Some(Reason::TooManyUnavailable | Reason::TargetNotReady | Reason::NetworkAgentNotReady)
        );
        let explains_others = (self.is_chosen() && !self.is_mode()) || is_node_failing;
        let blocks = self.status >= Status::Unknown;
        (!blocks, self.is_about_windows(), !explains_others, Reverse(self.heals), self.is_mode(), Reverse(self.status))
    }
}

impl Problem {
    /// What it means for its node. The windows are judged by their finding.
    pub const fn standing(&self) -> Standing {
        Standing { heals: self.outlook.heals, status: self.status, reason: Some(self.reason), is_of_window_gate: false }
    }
}

impl Finding {
    /// What it means for its node.
    pub fn standing(&self) -> Standing {
        Standing {
            heals: self.outlook.as_ref().map_or(SelfResolving::Perhaps, |outlook| outlook.heals),
            status: self.status,
            reason: Some(self.reason),
            is_of_window_gate: self.gate == GateId::Window,
        }
    }

    /// The blocking finding that is named first.
    pub fn first_cause(findings: &[Self]) -> Option<&Self> {
        findings.iter().filter(|finding| finding.blocks()).min_by_key(|finding| finding.standing().precedence())
    }
}

impl FindingStatus {
    /// What it meant for its node when it was stored.
    pub fn standing(&self) -> Standing {
        let heals = self.outlook.as_ref().and_then(|outlook| outlook.heals.parse().ok());
        Standing {
            heals: heals.unwrap_or(SelfResolving::Perhaps),
            status: self.status.known().unwrap_or(Status::Warn),
            reason: self.reason.known(),
            is_of_window_gate: self.gate == GateId::Window.as_str(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::Remediation;

    fn blocking(reason: Reason) -> Standing {
        let is_of_window_gate = reason == Reason::OutsideWindow;
        Standing {
            heals: Remediation::default_for(reason).heals,
            status: Status::Block,
            reason: Some(reason),
            is_of_window_gate,
        }
    }

    #[test]
    fn a_failing_network_agent_is_named_before_the_pods_that_need_it() {
        let agent = blocking(Reason::NetworkAgentNotReady).precedence();
        assert!(agent < blocking(Reason::LonghornVolumeDegraded).healing(SelfResolving::No).precedence());
        // The pods of a node that is down are not Ready either. Equal causes keep the order of the gates.
        assert!(blocking(Reason::TargetNotReady).precedence() <= agent);

        // A run in flight lists its findings in the order of the gates.
        let position = |id| crate::gates::GATES.iter().position(|gate| gate.id == id).expect("a gate");
        for dependent in [GateId::Kured, GateId::CorednsReplicas, GateId::LonghornVolumes, GateId::Workloads] {
            assert!(position(GateId::NetworkAgent) < position(dependent), "{dependent}");
        }
    }

    #[test]
    fn causes_are_named_before_their_effects_and_the_window_last() {
        let expected = [
            Reason::Halted,
            Reason::TooManyUnavailable,
            Reason::DisruptionBudgetPermanent,
            Reason::ApprovalRequired,
            Reason::LonghornVolumeRebuilding,
            Reason::OutsideWindow,
        ];
        let mut reasons = expected;
        reasons.reverse();
        reasons.sort_by_key(|reason| blocking(*reason).precedence());
        assert_eq!(reasons, expected);

        let to_fix: Vec<Reason> = expected.into_iter().filter(|reason| blocking(*reason).needs_fix()).collect();
        assert_eq!(to_fix, [Reason::DisruptionBudgetPermanent]);
    }
}

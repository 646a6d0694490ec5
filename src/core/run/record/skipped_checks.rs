//! Records the checks that a run goes without although they are enabled. Its headline and `maint status` name them.
//!
//! A check is skipped quietly only if it is off, or the node lacks its subject. If it fails, the run waits. In these
//! cases waiting would never end, so the run continues. Its headline says `not checked`, `status.skippedChecks` has the
//! cause, and `maint status` warns.
//!
//! | Check | Cause |
//! |---|---|
//! | `host` | a host that the pod cannot enter, or that has no `systemctl`; a service outside a pod; more mounts than a report holds |
//! | `host` | the only node, after three failed examinations |
//! | `host`, `preflight` | an override let the run start on a node that is not Ready or could not be examined |
//! | `canary` | its pod was refused, or could not run before the cordon; DNS answered it on no node |
//! | `canary over TCP`, `canary over UDP` | DNS answered it on no node over that protocol |
//! | `pre-pull` | its pod was refused, no node had room for it, the pulls exceed their limits, or the node's pods could not be read |
//! | `other workloads` | their pods could not be read at the cordon or at the end, or more than 100 were failing before |
//! | any gate | a read failed that only refines the gate, or the gate's policy is `warn` |
//! | `kured` | the drain evicted the Prometheus of `[kured] prometheus`; kured's flags are unknown, and it is not the action |
//!
//! The probe of the matrix is never skipped.

use crate::api::v1alpha1::SkippedCheck;
use crate::api::{CRD_REMEDY, Finding, GateId, Moment, Reason, Status};
use crate::facts::Observation;
use crate::run::state::Run;

/// Beyond this many entries, only the first of each check is added. The gates and the steps limit those.
const MAX_SKIPPED_CHECKS: usize = 10;

impl Run<'_> {
    pub fn skip_check(&mut self, check: &str, message: impl Into<String>) {
        let skipped = SkippedCheck { check: check.to_owned(), message: message.into() };
        let known = &self.status.skipped_checks;
        if !known.contains(&skipped) && (known.len() < MAX_SKIPPED_CHECKS || !self.has_skipped(check)) {
            self.warn(&skipped.message);
            self.status.skipped_checks.push(skipped);
        }
    }

    pub fn has_skipped(&self, check: &str) -> bool {
        self.status.skipped_checks.iter().any(|skipped| skipped.check == check)
    }

    /// Whether the API server is known to drop a part of the status.
    pub fn has_outdated_crds(&self) -> bool {
        self.input.facts.missing_fields.known().is_some_and(|missing| !missing.is_empty())
    }

    /// A run in flight continues with outdated CRDs. But a check that compares with a dropped field passes without a look.
    pub fn skip_dropped_checks(&mut self) {
        if self.has_outdated_crds() {
            let effect = "the CRDs are outdated, so the checks of this run may have missed a fault";
            self.skip_check("crds", format!("{effect}; {CRD_REMEDY}"));
        }
    }

    /// Records the failed reads that only warn in the findings with which the run continues.
    pub fn skip_unread(&mut self, findings: &[Finding]) {
        let has_no_alerts = matches!(self.input.facts.kured_alerts, Observation::Failed { .. });
        for finding in findings.iter().filter(|finding| finding.status == Status::Warn) {
            let gate = finding.gate.as_str();
            // An override turns the gate off for this run.
            let is_off = self.is_overridden(Moment::Handover, finding);
            if is_off || self.has_skipped(gate) {
                continue;
            }

            let unread = finding.problems.iter().find(|part| part.reason == Reason::ObservationFailed);
            let is_unread = matches!(
                finding.reason,
                Reason::ObservationFailed | Reason::ObservationMalformed | Reason::ObservationStale
            ) || (finding.gate == GateId::Kured && has_no_alerts);
            let message = match unread {
                Some(part) => &part.message,
                None if is_unread => &finding.message,
                None => continue,
            };
            self.skip_check(gate, format!("gate {gate} is incomplete: {message}"));
        }
    }
}

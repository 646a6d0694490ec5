//! Compares the end of a run with its start. One rule covers all gates: a problem is a regression if the baseline does
//! not have it, or has it with a count that was closer to the expected one.

use jiff::Timestamp;

use crate::api::{Evidence, Finding, FindingPart, GateId, SelfResolving};
use crate::gates::COMMON_REASONS;

/// Gates that are about maint and kured, not about the health of the cluster.
const SKIPPED_GATES: [GateId; 2] = [GateId::Control, GateId::Kured];

/// The problems of moment `settle` that are new or worse since the start of the run. A failed read is none, and neither
/// is a problem that is known to resolve by itself.
pub fn regressions<'a>(
    baseline: &[Finding],
    started_at: Option<Timestamp>,
    findings: &'a [Finding],
) -> Vec<(GateId, &'a FindingPart)> {
    let checked = findings.iter().filter(|finding| !SKIPPED_GATES.contains(&finding.gate));
    let parts = checked.flat_map(|finding| finding.parts.iter().map(|part| (finding.gate, part)));
    parts
        .filter(|(_, part)| !COMMON_REASONS.contains(&part.reason) && part.outlook.heals != SelfResolving::Yes)
        .filter(|(gate, part)| is_new(baseline.iter().filter(|old| old.gate == *gate), started_at, part))
        .collect()
}

fn is_new<'a>(
    mut before: impl Iterator<Item = &'a Finding> + Clone,
    started_at: Option<Timestamp>,
    part: &FindingPart,
) -> bool {
    let Some(now) = &part.evidence else { return before.all(|old| old.reason != part.reason) };
    let mut evidence = before.clone().flat_map(|old| &old.evidence);
    match evidence.find(|old| (&old.object, &old.field) == (&now.object, &now.field)) {
        Some(old) => shortfall(old).zip(shortfall(now)).is_some_and(|(old, now)| now > old),
        // The baseline may have omitted the problem, so only its age shows that it is new.
        None if before.any(|old| old.evidence_left_out > 0) => part.since >= started_at && part.since.is_some(),
        None => true,
    }
}

/// How far a count is from the expected one.
fn shortfall(evidence: &Evidence) -> Option<u64> {
    let wanted: i64 = evidence.wanted.trim_start_matches(">= ").parse().ok()?;
    Some(wanted.abs_diff(evidence.value.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::{Moment, Reason, Status};
    use crate::gates::Draft;
    use crate::gates::testing::{Case, now};

    /// The object, its number of healthy replicas out of three, and the age of the problem in seconds.
    type Volume = (String, i64, i64);

    fn finding(gate: GateId, reason: Reason, moment: Moment, volumes: &[Volume]) -> Finding {
        let case = Case { moment, ..Case::default() };
        let input = case.input();
        let mut draft = Draft::new(gate, &input);
        for (name, healthy, age) in volumes {
            let evidence = vec![Evidence::new(name, "healthy copies", healthy.to_string(), "3")];
            draft.add(Status::Warn, reason, name.clone(), Some(crate::api::after(now(), -age)), evidence);
        }
        draft.finish("")
    }

    fn found(gate: GateId, reason: Reason, before: &[Volume], after: &[Volume]) -> Vec<String> {
        let baseline = [finding(gate, reason, Moment::Start, before)];
        let findings = [finding(gate, reason, Moment::Settle, after)];
        let found = regressions(&baseline, Some(crate::api::after(now(), -300)), &findings);
        found.into_iter().map(|(_, part)| part.message.clone()).collect()
    }

    #[test]
    fn only_new_and_worse_problems_count() {
        let old = |name: &str, healthy| (name.to_owned(), healthy, 900);
        let many: Vec<Volume> = (0..30).map(|number| old(&format!("old-{number}"), 2)).collect();
        let one_more = [many.clone(), vec![("new".to_owned(), 2, 60)]].concat();
        let rows: [(&[Volume], &[Volume], &[&str]); 7] = [
            (&[], &[old("a", 2)], &["a"]),
            (&[old("a", 2)], &[old("a", 2)], &[]),
            (&[old("a", 2)], &[old("a", 2), old("b", 2)], &["b"]),
            (&[old("a", 2)], &[old("a", 1)], &["a"]),
            (&[old("a", 1)], &[old("a", 2)], &[]),
            (&many, &many, &[]),
            (&many, &one_more, &["new"]),
        ];
        for (before, after, expected) in rows {
            let found = found(GateId::LonghornVolumes, Reason::LonghornDetachedIncomplete, before, after);
            assert_eq!(found, expected, "{before:?} {after:?}");
        }
    }

    #[test]
    fn the_rule_covers_every_gate_about_the_cluster() {
        let rows = [
            (GateId::Gitops, Reason::GitOpsFailing, 1),
            (GateId::NodesReady, Reason::NodeNotReady, 1),
            (GateId::Gitops, Reason::GitOpsReconciling, 0),
            (GateId::Gitops, Reason::ObservationFailed, 0),
            (GateId::Control, Reason::PostCheckMissing, 0),
        ];
        for (gate, reason, expected) in rows {
            assert_eq!(found(gate, reason, &[], &[("a".to_owned(), 0, 60)]).len(), expected, "{reason}");
        }
    }
}

//! Compares the end of a run with its start. One rule covers all gates: a problem is a regression if the baseline does
//! not have it, has it in another state, or has it with a count that was closer to the expected one.

use jiff::Timestamp;

use super::baseline::{is_same_field, is_worse};
use crate::api::{Finding, GateId, Moment, Problem, SelfResolving};
use crate::config::Settings;
use crate::gates::{COMMON_REASONS, spec_of};

/// Gates that are about maint and kured, not about the health of the cluster.
const SKIPPED_GATES: [GateId; 2] = [GateId::Control, GateId::Kured];

/// The problems of moment `settle` that are new or worse since the start of the run. A failed read is none, and neither
/// is a problem that is known to resolve by itself.
pub fn regressions<'a>(
    settings: &Settings,
    baseline: &[Finding],
    started_at: Option<Timestamp>,
    findings: &'a [Finding],
) -> Vec<(GateId, &'a Problem)> {
    let mut found = Vec::new();
    for finding in findings.iter().filter(|finding| !SKIPPED_GATES.contains(&finding.gate)) {
        let before = baseline.iter().find(|old| old.gate == finding.gate);
        let has_baseline = is_checked_at_start(finding.gate, settings);
        for part in &finding.problems {
            if COMMON_REASONS.contains(&part.reason) || part.outlook.heals == SelfResolving::Yes {
                continue;
            }
            let is_recent = part.since.map(|since| Some(since) >= started_at);
            let is_regression =
                if has_baseline { is_new(before, finding, part, is_recent) } else { is_recent == Some(true) };
            if is_regression {
                found.push((finding.gate, part));
            }
        }
    }
    found
}

fn is_checked_at_start(gate: GateId, settings: &Settings) -> bool {
    match spec_of(gate) {
        Some(spec) => spec.applies_at(Moment::Start, settings),
        None => settings.custom_at(Moment::Start).any(|custom| custom.gate() == gate),
    }
}

/// `is_recent` says whether the problem began during the run, if its age is known.
fn is_new(before: Option<&Finding>, after: &Finding, part: &Problem, is_recent: Option<bool>) -> bool {
    let Some(before) = before else { return true };
    let Some(now) = part.subject() else { return before.reason != part.reason };
    let total = |finding: &Finding| finding.evidence.len() + finding.evidence_left_out;
    match before.evidence.iter().find(|old| is_same_field(old, now)) {
        Some(old) => is_worse(old, now),
        // The baseline may have omitted the problem. Without an age, it must have had as many of that kind.
        None if before.evidence_left_out > 0 => {
            is_recent.unwrap_or(before.reason != part.reason || total(after) > total(before))
        }
        None => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::Evidence;
    use crate::api::Reason;
    use crate::gates::Check;
    use crate::gates::Problem;
    use crate::gates::testing::{Case, now};

    /// The object, its number of healthy replicas out of three, and the age of the problem in seconds.
    type Volume = (String, i64, i64);

    fn finding(gate: GateId, reason: Reason, moment: Moment, volumes: &[Volume]) -> Finding {
        let case = Case { moment, ..Case::default() };
        let input = case.input();
        let mut check = Check::new(gate, &input);
        for (name, healthy, age) in volumes {
            let evidence = vec![Evidence::new(name.as_str(), "healthy copies", healthy.to_string(), "3")];
            check.push(Problem::warn(reason, name.clone(), evidence).since(crate::api::after(now(), -age)));
        }
        check.finish("fine")
    }

    fn found(gate: GateId, reason: Reason, before: &[Volume], after: &[Volume]) -> Vec<String> {
        let baseline = [finding(gate, reason, Moment::Start, before)];
        let findings = [finding(gate, reason, Moment::Settle, after)];
        let found = regressions(&Settings::default(), &baseline, Some(crate::api::after(now(), -300)), &findings);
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

    /// How many of these problems, without ages, are regressions.
    fn count_new(settings: &Settings, gate: GateId, before: &[Evidence], after: &[Evidence]) -> usize {
        let finding = |moment, problems: &[Evidence]| {
            let case = Case { moment, ..Case::default() };
            let input = case.input();
            let mut check = Check::new(gate, &input);
            for evidence in problems {
                check.warn(Reason::LonghornDetachedIncomplete, "", evidence.clone());
            }
            check.finish("fine")
        };
        let (baseline, findings) = ([finding(Moment::Start, before)], [finding(Moment::Settle, after)]);
        regressions(settings, &baseline, Some(now()), &findings).len()
    }

    fn state(object: usize, value: &str) -> Evidence {
        Evidence::new(object.to_string().as_str(), "status.robustness", value, "healthy")
    }

    #[test]
    fn problems_without_counts_or_ages_are_compared_too() {
        let degraded = |volumes: usize| (0..volumes).map(|object| state(object, "degraded")).collect::<Vec<_>>();
        let new = |before: &[Evidence], after: &[Evidence]| {
            count_new(&Settings::default(), GateId::LonghornVolumes, before, after)
        };
        assert_eq!(new(&degraded(1), &[state(0, "faulted")]), 1);
        assert_eq!(new(&degraded(1), &[state(0, "degraded for 5m")]), 0);
        assert_eq!(new(&degraded(30), &degraded(30)), 0);
        assert!(new(&degraded(30), &degraded(31)) > 0);
    }

    #[test]
    fn gate_that_did_not_run_at_the_start_has_no_baseline() {
        let mut settings = Settings::default();
        assert_eq!(count_new(&settings, GateId::Gitops, &[], &[state(0, "suspended")]), 1);
        settings.gitops.moments = vec![Moment::Settle];
        assert_eq!(count_new(&settings, GateId::Gitops, &[], &[state(0, "suspended")]), 0);
    }
}

//! Builds a finding. A check reads facts, records every failed read, collects problems and reports the worst one.

mod exemptions;
mod explained;

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::accepted;
use crate::api::{
    Evidence, Extent, Finding, GateId, Moment, Problem, Property, Reason, Remediation, SelfResolving, SourceId, Status,
    Subject,
};
use crate::drain::{is_only_node, is_small_cluster};
use crate::facts::{FailureKind, Item, Listed, Observation, spec_of};
use crate::gates::GateInput;
use crate::matrix::time_allowance;
use crate::mutant;
use exemptions::Exemptions;

/// The result of reading a source.
#[derive(Debug)]
pub enum Read<T> {
    /// The source was read.
    Known(T),
    /// The kind does not exist in this cluster.
    Absent,
    /// The read failed or the data is stale. The check already contains the unknown.
    Unreadable,
    /// The input does not include this source.
    NotQueried,
}

/// A finding under construction.
#[derive(Debug, Clone)]
pub struct Check<'a> {
    input: &'a GateInput<'a>,
    gate: GateId,
    problems: Vec<Problem>,
    observed_at: Option<Timestamp>,
    exemptions: Exemptions<'a>,
    /// The sources that failed or are stale. Each has an unknown among the problems.
    unreadable: Vec<SourceId>,
    /// The node whose mounts and units are compared, unless that is the target.
    host: Option<String>,
}

impl<'a> Check<'a> {
    /// Creates a check without problems.
    pub fn new(gate: GateId, input: &'a GateInput<'a>) -> Self {
        Self {
            input,
            gate,
            problems: Vec::new(),
            observed_at: None,
            exemptions: Exemptions::default(),
            unreadable: Vec::new(),
            host: None,
        }
    }

    /// Sets the node of the mounts and units in the next problems, because their evidence does not name it.
    pub(crate) fn set_host(&mut self, node: &str) {
        self.host = Some(node.to_owned());
    }

    /// Reads a list and returns its valid items. Each malformed item adds an unknown.
    pub fn read<T>(&mut self, source: SourceId, listed: &'a Listed<T>) -> Read<Vec<&'a T>> {
        match self.observe(source, listed) {
            Read::Known(items) => {
                let mut valid = Vec::with_capacity(items.len());
                for item in items {
                    match item {
                        Item::Valid(value) => valid.push(value),
                        Item::Malformed(malformed) => self.unknown(
                            Reason::ObservationMalformed,
                            format!("{malformed}"),
                            Evidence::new(
                                &*malformed.object,
                                &malformed.path,
                                malformed.problem.strip_prefix("is ").unwrap_or(&malformed.problem),
                                "a valid value",
                            ),
                        ),
                    }
                }
                Read::Known(valid)
            }
            Read::Absent => Read::Absent,
            Read::Unreadable => Read::Unreadable,
            Read::NotQueried => Read::NotQueried,
        }
    }

    /// Reads any observation. A failed or stale one adds an unknown.
    pub fn observe<T>(&mut self, source: SourceId, observation: &'a Observation<T>) -> Read<&'a T> {
        if let Some(at) = observation.at() {
            self.observed_at = Some(self.observed_at.map_or(at, |known| known.min(at)));
            let limit = self.max_age_seconds(source);
            let age = self.input.now.duration_since(at).as_secs();
            if age > limit && !matches!(observation, Observation::Failed { .. }) {
                let (age, limit) = (crate::text::duration(age), crate::text::duration(limit));
                self.unknown(
                    Reason::ObservationStale,
                    format!("data for {source} is stale: {age} old (limit {limit})"),
                    Evidence::new(source, "age", age, format!("<= {limit}")),
                );
                self.unreadable.push(source);
                return Read::Unreadable;
            }
        }
        mutant!(FailedIsAbsent if matches!(observation, Observation::Failed { .. }) => return Read::Absent);
        match observation {
            Observation::NotQueried => Read::NotQueried,
            Observation::Absent { .. } => Read::Absent,
            Observation::Known { value, .. } => Read::Known(value),
            Observation::Failed { kind, detail, .. } => {
                self.report_failure(source, *kind, detail);
                Read::Unreadable
            }
        }
    }

    fn report_failure(&mut self, source: SourceId, kind: FailureKind, detail: &str) {
        let message = format!("cannot read {source} ({kind}): {detail}");
        let evidence = Evidence::new(source, "read", kind.as_str(), "a response");
        self.push(
            Problem::unknown(Reason::ObservationFailed, message, evidence).lasting_if(kind == FailureKind::Forbidden),
        );
        self.unreadable.push(source);
    }

    /// Removes the blocks that an unreadable source might rule out. The unknown of that source keeps the finding from passing,
    /// also if the gate does not require the source otherwise.
    fn remove_doubtful_blocks(&mut self) {
        let (gate, moment) = (self.gate, self.input.moment);
        let blocks = self.problems.iter().filter(|problem| problem.status == Status::Block);
        let sources: Vec<SourceId> =
            blocks.flat_map(|problem| explained::sources(gate, moment, problem.reason)).collect();
        for source in sources {
            if !self.unreadable.contains(&source)
                && let Some(Observation::Failed { kind, detail, .. }) = self.input.facts.failed_request(source)
            {
                self.report_failure(source, kind, &detail);
            }
        }

        self.problems.retain(|problem| {
            problem.status != Status::Block
                || !explained::sources(gate, moment, problem.reason).any(|source| self.unreadable.contains(&source))
        });
    }

    /// The age of a matrix is measured from its first probe, so its limit grows with the row length.
    fn max_age_seconds(&self, source: SourceId) -> i64 {
        let row = match self.input.facts.matrix.known() {
            Some(matrix) if source == SourceId::Matrix => matrix.nodes.len().min(matrix.paths.len()),
            _ => 0,
        };
        let more = i64::try_from(time_allowance(row).as_secs()).unwrap_or(0);
        spec_of(source).map_or(DEFAULT_MAX_AGE_SECONDS + more, |spec| spec.max_age_seconds)
    }

    /// Adds a blocking problem.
    pub fn block(&mut self, reason: Reason, message: impl Into<String>, evidence: Evidence) {
        self.push(Problem::block(reason, message, evidence));
    }

    /// Adds a problem with status unknown.
    pub fn unknown(&mut self, reason: Reason, message: impl Into<String>, evidence: Evidence) {
        self.push(Problem::unknown(reason, message, evidence));
    }

    /// Adds a warning.
    pub fn warn(&mut self, reason: Reason, message: impl Into<String>, evidence: Evidence) {
        self.push(Problem::warn(reason, message, evidence));
    }

    /// Adds a problem. A block that concerns only exempt or accepted objects becomes a warning.
    pub fn push(&mut self, mut problem: Problem) {
        if problem.status == Status::Block
            && self.exemptions.cover(self.input, self.gate, problem.reason, &problem.evidence)
        {
            problem.status = Status::Warn;
        }
        if let Some(why) = accepted::excuse(self.input, &problem, self.host.as_deref().unwrap_or(self.input.target)) {
            problem = problem.excused(&why);
        }
        self.problems.push(problem);
    }

    /// Runs a part of the check. If `is_lasting`, the blocks that it adds need a person.
    pub(crate) fn check_lasting_if(&mut self, is_lasting: bool, check: impl FnOnce(&mut Self)) {
        let known = self.problems.len();
        check(self);
        for problem in self.problems.split_off(known) {
            let blocks = problem.status == Status::Block;
            self.problems.push(problem.lasting_if(is_lasting && blocks));
        }
    }

    /// Whether the check contains a block or an unknown.
    pub fn is_blocking(&self) -> bool {
        self.problems.iter().any(|problem| matches!(problem.status, Status::Block | Status::Unknown))
    }

    /// Returns the worst problem with the evidence of all problems, or a pass with this message. The first problem wins
    /// a tie.
    pub fn finish(self, pass: impl Into<String>) -> Finding {
        self.build(Status::Pass, Reason::Passed, pass.into())
    }

    /// Ends a gate that has found a problem or cannot go on, such as after a failed read. That is never a pass, even if nothing has recorded why.
    pub fn finish_early(mut self) -> Finding {
        if self.problems.is_empty() {
            let evidence =
                Evidence::new(Subject::new("gate", self.gate.as_str()), "evaluation", "incomplete", "complete");
            self.unknown(Reason::ObservationFailed, "the gate lacks facts that it needs", evidence);
        }
        self.build(Status::Unknown, Reason::ObservationFailed, String::new())
    }

    /// The worst problem with the evidence of all, or `None` if there is none. For a part of a gate, which has no pass to word.
    pub(crate) fn into_problems(self) -> Option<Finding> {
        if self.problems.is_empty() { None } else { Some(self.finish_early()) }
    }

    /// Returns a not-applicable finding, unless the check contains a problem.
    pub fn not_applicable(self, reason: Reason, message: impl Into<String>) -> Finding {
        self.build(Status::NotApplicable, reason, message.into())
    }

    fn build(mut self, status: Status, reason: Reason, message: String) -> Finding {
        self.remove_doubtful_blocks();
        for problem in &mut self.problems {
            problem.outlook = outlook_in_cluster(problem, self.gate, self.input);
        }
        // The sort is stable, so the first problem wins a tie. Warnings keep the gate's order.
        self.problems.sort_by_key(|problem| {
            let blocks = problem.status >= Status::Unknown;
            (std::cmp::Reverse(problem.status), blocks.then(|| problem.standing().precedence()))
        });

        let (status, reason, message, since) = match self.problems.split_first() {
            None => (status, reason, message, None),
            Some((worst, rest)) => {
                let (others, exempt) = (others_suffix(worst.reason, rest), self.exemptions.suffix());
                let advice = worst.advice.as_ref().map_or_default(|advice| format!("; {advice}"));
                (worst.status, worst.reason, format!("{}{others}{exempt}{advice}", worst.message), worst.since)
            }
        };
        let explanation = self.problems.split_first().and_then(|(worst, rest)| {
            let mut own = worst.explanation.clone()?;
            own.cause.push_str(&others_suffix(worst.reason, rest));
            Some(own)
        });
        // If anything blocks, warnings do not contribute to the remediation.
        let relevant = self.problems.iter().filter(|problem| problem.status >= status.min(Status::Unknown));
        let remediations: Vec<Remediation> = relevant.map(|problem| problem.outlook.clone()).collect();

        let problems = self.kept_problems();
        let mut evidence: Vec<Evidence> = self.problems.into_iter().flat_map(|problem| problem.evidence).collect();
        let evidence_left_out = evidence.len().saturating_sub(Finding::MAX_EVIDENCE);
        evidence.truncate(Finding::MAX_EVIDENCE);
        evidence.shrink_to_fit();
        Finding {
            gate: self.gate,
            status,
            reason,
            message,
            evidence,
            evidence_left_out,
            observed_at: self.observed_at,
            since,
            outlook: Remediation::combine(&remediations),
            explanation,
            problems,
        }
    }

    /// The problems for the finding, each with only the evidence that identifies it.
    fn kept_problems(&self) -> Vec<Problem> {
        let is_capped = self.input.moment == Moment::Start && !is_small_cluster(self.input.facts, self.input.settings);

        let mut counts: BTreeMap<Reason, usize> = BTreeMap::new();
        let mut kept = Vec::new();
        for problem in &self.problems {
            let count = counts.entry(problem.reason).or_default();
            *count += 1;
            if !is_capped || *count <= Finding::MAX_EVIDENCE || problem.reason.extent() == Extent::Target {
                kept.push(Problem { evidence: Vec::from_iter(problem.subject().cloned()), ..problem.clone() });
            }
        }
        kept
    }
}

/// How the problem resolves in this cluster, and at its age.
fn outlook_in_cluster(problem: &Problem, gate: GateId, input: &GateInput<'_>) -> Remediation {
    let mut outlook = problem.outlook.clone();
    if problem.reason.has(Property::NeedsAnotherNode) && is_only_node(input.facts) {
        outlook = outlook.with_resolution(SelfResolving::No, None);
    }
    outlook.aged(gate, problem.since, input.now)
}

impl Extend<Problem> for Check<'_> {
    fn extend<T: IntoIterator<Item = Problem>>(&mut self, problems: T) {
        for problem in problems {
            self.push(problem);
        }
    }
}

/// The message suffix that counts the other problems and lists their reasons, except the one already reported.
fn others_suffix(summary: Reason, rest: &[Problem]) -> String {
    if rest.is_empty() {
        return String::new();
    }
    let mut others: Vec<(Reason, usize)> = Vec::new();
    for problem in rest.iter().filter(|problem| problem.reason != summary) {
        match others.iter_mut().find(|(reason, _)| *reason == problem.reason) {
            Some((_, count)) => *count += 1,
            None => others.push((problem.reason, 1)),
        }
    }
    let mut names = Vec::new();
    for (reason, count) in others {
        names.push(if count == 1 { reason.to_string() } else { format!("{count} {reason}") });
    }
    let names = if names.is_empty() { String::new() } else { format!(" ({})", names.join(", ")) };
    format!("; and {} more{names}", rest.len())
}

/// The maximum age of a probed source, in seconds.
const DEFAULT_MAX_AGE_SECONDS: i64 = 60;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::facts::Malformed;
    use crate::gates::testing::Case;

    #[test]
    fn reports_the_worst_problem_and_counts_the_others() {
        let case = Case::default();
        let input = case.input();
        let mut check = Check::new(GateId::Control, &input);
        let evidence = || Evidence::new("Node a", "f", "v", "w");
        check.warn(Reason::PostCheckMissing, "a warning", evidence());
        check.unknown(Reason::ObservationFailed, "an unknown", evidence());
        check.block(Reason::Halted, "a block", evidence());
        let finding = check.finish("fine");
        assert_eq!((finding.status, finding.reason), (Status::Block, Reason::Halted));
        assert_eq!(finding.message, "a block; and 2 more (ObservationFailed, PostCheckMissing)");
        assert_eq!(finding.evidence.len(), 3);
    }

    #[test]
    fn a_lasting_block_leads_and_a_passing_one_is_kept() {
        let case = Case::default();
        let input = case.input();
        let mut check = Check::new(GateId::LonghornVolumes, &input);
        let reasons = [Reason::LonghornDetachedReplicaOnTarget, Reason::LonghornVolumeRebuilding];
        for reason in reasons.into_iter().rev() {
            check.block(reason, "a block", Evidence::new("Volume a", "f", "v", "w"));
        }

        let finding = check.finish("fine");
        assert_eq!((finding.reason, finding.standing().heals), (reasons[0], SelfResolving::Perhaps));
        assert_eq!(Vec::from_iter(finding.problems.iter().map(|problem| problem.reason)), reasons);
    }

    #[test]
    fn a_gate_that_ends_early_never_passes() {
        let case = Case::default();
        let input = case.input();
        assert_eq!(Check::new(GateId::Control, &input).finish_early().status, Status::Unknown);
    }

    #[test]
    fn a_lasting_effect_is_kept_beside_any_block_and_under_policy_warn() {
        let case = Case::default();
        let input = case.input();
        let evidence = || Evidence::new("Pod a/b", "f", "v", "w");
        let effects =
            |finding: &Finding| finding.lasting_effects().map(|part| part.message.clone()).collect::<Vec<_>>();

        for effect in Reason::ALL.iter().copied().filter(|reason| reason.has(Property::OutlastsRun)) {
            for other in Reason::ALL.iter().copied() {
                let mut check = Check::new(GateId::Workloads, &input);
                check.block(other, "a block", evidence());
                check.warn(effect, "data", evidence());
                assert_eq!(effects(&check.finish("fine")), ["data"], "{effect} beside {other}");
            }

            let mut check = Check::new(GateId::Workloads, &input);
            check.block(effect, "data", evidence());
            assert_eq!(effects(&Finding { status: Status::Warn, ..check.finish("fine") }), ["data"], "{effect}");
        }
    }

    #[test]
    fn remediation_comes_from_blocking_problems() {
        let case = Case::default();
        let input = case.input();
        let mut check = Check::new(GateId::Control, &input);
        let heals = |check: &Check<'_>| check.clone().finish("fine").outlook.map(|remediation| remediation.heals);
        assert_eq!(heals(&check), None);
        check.warn(Reason::ObserveMode, "stays", Evidence::new("Node a", "f", "v", "w"));
        assert_eq!(heals(&check), Some(SelfResolving::No));
        check.block(Reason::BackupRunning, "ends", Evidence::new("Node a", "f", "v", "w"));
        assert_eq!(heals(&check), Some(SelfResolving::Yes));
        let refused: Listed<u8> =
            Observation::Failed { kind: FailureKind::Forbidden, detail: "no".into(), at: input.now };
        let _ = check.read(SourceId::Nodes, &refused);
        assert_eq!(heals(&check), Some(SelfResolving::No));
    }

    #[test]
    fn unreadable_source_withdraws_only_the_blocks_that_it_could_explain() {
        let case = Case::default();
        let input = case.input();
        let failed: Listed<u8> = crate::testing::failed(FailureKind::Timeout);
        for (source, reason, status) in [
            (SourceId::Maintenances, Reason::KuredLockHeldByMaint, Status::Unknown),
            (SourceId::Maintenances, Reason::TooManyUnavailable, Status::Block),
            (SourceId::Nodes, Reason::KuredLockHeldByMaint, Status::Block),
        ] {
            let mut check = Check::new(GateId::Exclusive, &input);
            check.block(reason, "advice", Evidence::new("Node a", "f", "v", "w"));
            let _ = check.read(source, &failed);
            let finding = check.finish("fine");
            assert_eq!(finding.status, status, "{source} {reason}");
            assert_eq!(finding.evidence.len(), if status == Status::Block { 2 } else { 1 }, "{source} {reason}");
        }
    }

    #[test]
    fn a_single_node_does_not_wait_for_another() {
        let rows = [
            (1, Reason::NoRoomElsewhere, SelfResolving::No),
            (2, Reason::NoRoomElsewhere, SelfResolving::Perhaps),
            (1, Reason::NodeUnderPressure, SelfResolving::Perhaps),
        ];
        for (nodes, reason, expected) in rows {
            let mut world = crate::gates::testing::World::healthy();
            world.of(SourceId::Nodes).truncate(nodes);
            let case = world.case();
            let input = case.input();
            let mut check = Check::new(GateId::Control, &input);
            check.warn(reason, "", Evidence::new("Node a", "f", "v", "w"));
            assert_eq!(check.finish("fine").outlook.map(|outlook| outlook.heals), Some(expected), "{nodes} {reason}");
        }
    }

    #[test]
    fn age_changes_the_remediation() {
        let case = Case::default();
        let input = case.input();
        let old = Some(input.now - jiff::SignedDuration::from_hours(72));
        let finding = |since| {
            let mut check = Check::new(GateId::Upgrades, &input);
            check.push(Problem::block(Reason::HelmJobRunning, String::new(), Vec::new()).since(since));
            Finding { observed_at: Some(input.now), ..check.finish("fine") }
        };
        let mut filled = finding(None);
        filled.set_since(old);
        let heals = [finding(None), finding(old), filled].map(|finding| finding.outlook.expect("a remediation").heals);
        assert_eq!(heals, [SelfResolving::Perhaps, SelfResolving::No, SelfResolving::No]);
    }

    #[test]
    fn other_problems_are_listed_by_reason() {
        let rows: [(&[Reason], &str); 4] = [
            (&[Reason::Halted], "0"),
            (&[Reason::Halted, Reason::Halted], "0; and 1 more"),
            (&[Reason::Halted, Reason::NodeOnHold, Reason::Halted], "0; and 2 more (NodeOnHold)"),
            (
                &[Reason::Halted, Reason::NodeOnHold, Reason::ObserveMode, Reason::NodeOnHold],
                "0; and 3 more (2 NodeOnHold, ObserveMode)",
            ),
        ];
        let case = Case::default();
        let input = case.input();
        for (reasons, wanted) in rows {
            let mut check = Check::new(GateId::Control, &input);
            for (index, reason) in reasons.iter().enumerate() {
                check.block(*reason, index.to_string(), Evidence::new("Node a", "f", "v", "w"));
            }
            assert_eq!(check.finish("fine").message, wanted, "{reasons:?}");
        }
    }

    #[test]
    fn malformed_item_is_unknown_and_valid_items_are_returned() {
        let case = Case::default();
        let input = case.input();
        let malformed = Malformed {
            object: Box::new("Node b".to_owned().into()),
            path: "spec".into(),
            problem: "is missing".into(),
        };
        let listed: Listed<u8> =
            Observation::Known { value: vec![Item::Valid(1), Item::Malformed(malformed)], at: input.now };
        let mut check = Check::new(GateId::Control, &input);
        assert!(matches!(check.read(SourceId::Nodes, &listed), Read::Known(items) if items == [&1]));
        assert_eq!(check.finish("fine").status, Status::Unknown);
    }

    #[test]
    fn failed_and_stale_are_unknown_and_absent_is_not() {
        let case = Case::default();
        let input = case.input();
        let old = input.now - jiff::SignedDuration::from_secs(31);
        let rows: [(Listed<u8>, Status); 4] = [
            (Observation::Failed { kind: FailureKind::Forbidden, detail: "no".into(), at: input.now }, Status::Unknown),
            (Observation::Known { value: vec![], at: old }, Status::Unknown),
            (Observation::Absent { at: input.now }, Status::Pass),
            (Observation::NotQueried, Status::Pass),
        ];
        for (listed, status) in rows {
            let mut check = Check::new(GateId::Control, &input);
            let _ = check.read(SourceId::Nodes, &listed);
            assert_eq!(check.finish("fine").status, status, "{listed:?}");
        }
    }
}

//! Formatting of findings, shared by `check`, `status`, `show` and Events.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::Serialize;

use crate::api::v1alpha1::FindingStatus;
use crate::api::{Evidence, Explanation, Finding, FindingPart, GateId, Reason, Remediation, Status};
use crate::command::Command;
use crate::gates::replace_node_name;
use crate::text::list;

/// Maximum number of objects in an evidence line. The rest are counted.
const MAX_OBJECTS_PER_LINE: usize = 3;

/// One finding as it is shown.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct FindingReport {
    /// The gate.
    pub id: GateId,
    /// The status.
    pub status: Status,
    /// The reason.
    pub reason: Reason,
    /// A sentence.
    pub message: String,
    /// The supporting evidence.
    pub evidence: Vec<Evidence>,
    /// The number of omitted evidence items.
    pub evidence_left_out: usize,
    /// When the condition started, if the API reports it.
    pub since: Option<Timestamp>,
    /// The time of the oldest observation behind the finding.
    pub observed_at: Option<Timestamp>,
    /// The remediation, and whether the problem resolves by itself. `None` for a pass.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outlook: Option<Remediation>,
    /// The command that explains the reason. `None` for a pass.
    pub hint: Option<Command>,
    /// The headline, cause, effect, remedy and first evidence. `None` for a pass.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub explanation: Option<Explanation>,
    /// The warnings of harm that outlasts a run, except the one in `message`. They are for a view without evidence.
    #[serde(skip)]
    pub other_effects: Vec<FindingPart>,
    /// The problems that the message summarizes. A large cluster has only the message.
    #[serde(skip)]
    pub parts: Vec<FindingPart>,
}

impl FindingReport {
    /// The problems that pass a test. None is worse than the finding, which stands for itself if no part explains its status.
    pub fn problems(&self, is_wanted: impl Fn(&FindingPart) -> bool) -> Vec<FindingPart> {
        let lowered = |part: &FindingPart| FindingPart { status: part.status.min(self.status), ..part.clone() };
        let parts: Vec<FindingPart> = self.parts.iter().map(lowered).filter(&is_wanted).collect();
        if parts.iter().any(|part| part.status == self.status) {
            return parts;
        }

        let whole = FindingPart {
            status: self.status,
            reason: self.reason,
            message: self.message.clone(),
            evidence: self.evidence.first().cloned(),
            since: self.since,
            outlook: self.outlook.clone().unwrap_or_else(|| Remediation::of(self.reason)),
            fix: None,
        };
        Some(whole).filter(&is_wanted).into_iter().chain(parts).collect()
    }
}

impl From<Finding> for FindingReport {
    fn from(finding: Finding) -> Self {
        let hint = finding.hint();
        let explanation = hint.is_some().then(|| finding.explain());
        let is_other = |part: &&FindingPart| !finding.message.starts_with(&part.message);
        let other_effects = finding.lasting_effects().filter(is_other).cloned().collect();

        let Finding {
            gate: id,
            status,
            reason,
            message,
            evidence,
            evidence_left_out,
            since,
            observed_at,
            outlook,
            parts,
            ..
        } = finding;
        Self {
            id,
            status,
            reason,
            message,
            evidence,
            evidence_left_out,
            since,
            observed_at,
            outlook,
            hint,
            explanation,
            other_effects,
            parts,
        }
    }
}

/// Converts a stored finding to the format of `check`. Returns `None` if it contains a value that this version does not
/// know.
pub fn from_status(stored: &FindingStatus) -> Option<FindingReport> {
    stored.parse().map(FindingReport::from)
}

/// Formats evidence, worst first, as at most `max` lines plus one that counts the rest. Entries that differ only by
/// object share a line.
pub fn evidence_lines(evidence: &[Evidence], left_out: usize, max: usize) -> Vec<String> {
    let groups = grouped(evidence, |line| (&line.field, &line.value, &line.wanted));
    let line = |same: &Vec<&Evidence>| {
        let Evidence { field, value, wanted, .. } = same.first()?;
        let objects = list(same.iter().map(|line| line.object.as_str()), MAX_OBJECTS_PER_LINE);
        Some(format!("{objects}: {field} is {value}, expected {wanted}"))
    };
    let mut lines: Vec<String> = groups.iter().take(max).filter_map(line).collect();
    let more = groups.iter().skip(max).map(Vec::len).sum::<usize>() + left_out;
    lines.extend((more > 0).then(|| format!("and {more} more")));
    lines
}

/// Returns the remediation of a finding, followed by its `maint explain` hint.
pub fn remedy_lines(finding: &FindingReport) -> impl Iterator<Item = String> {
    finding.outlook.iter().map(ToString::to_string).chain(finding.hint.iter().map(Command::to_string))
}

/// A node name and its findings.
pub type NodeFindings<'a> = (&'a str, Vec<&'a FindingReport>);

/// Groups nodes whose findings differ only by node name and timestamps, worst first.
pub fn group_nodes<'t, 'a>(nodes: &'t [NodeFindings<'a>]) -> Vec<Vec<&'t NodeFindings<'a>>> {
    let mut groups = grouped(nodes, |(node, findings)| {
        let key = |finding: &&FindingReport| {
            let messages = finding.other_effects.iter().map(|effect| &effect.message).chain([&finding.message]);
            let messages: Vec<_> = messages.map(|message| replace_node_name(message, node, "\0")).collect();
            (finding.id, finding.status, finding.reason, messages)
        };
        findings.iter().map(key).collect::<Vec<_>>()
    });
    let worst =
        |same: &[&NodeFindings<'_>]| same.first().and_then(|(_, all)| all.iter().map(|finding| finding.status).max());
    groups.sort_by_key(|same| std::cmp::Reverse(worst(same)));
    groups
}

/// Groups items by key, in order of first appearance.
fn grouped<'a, T, K: Ord>(items: &'a [T], key: impl Fn(&'a T) -> K) -> Vec<Vec<&'a T>> {
    let mut groups: BTreeMap<K, (usize, Vec<&T>)> = BTreeMap::new();
    for (index, item) in items.iter().enumerate() {
        groups.entry(key(item)).or_insert((index, Vec::new())).1.push(item);
    }
    groups.into_values().collect::<BTreeMap<_, _>>().into_values().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn evidence_that_differs_only_by_object_is_one_line() {
        let pieces =
            [("z", "lost"), ("a", "bad"), ("y", "odd"), ("b", "bad"), ("c", "bad"), ("d", "bad"), ("x", "odd")];
        let evidence = pieces.map(|(object, value)| Evidence::new(object, "state", value, "good"));
        let wanted =
            ["z: state is lost, expected good", "a, b, c and 1 more: state is bad, expected good", "and 12 more"];
        assert_eq!(evidence_lines(&evidence, 10, 2), wanted);
    }
}

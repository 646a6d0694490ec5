//! Why not, in the words that `check`, `status`, the story of a record and Events share.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::Serialize;

use crate::api::record::FindingRecord;
use crate::api::{Evidence, Finding, GateId, Reason, Remediation, Status};
use crate::gates::replace_node_name;
use crate::plan::finding_of;
use crate::text::list;

/// Objects that a line of evidence spells out; the rest is counted.
const MAX_OBJECTS_PER_LINE: usize = 3;

/// One finding as it is shown.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct FindingReport {
    /// The gate.
    pub id: GateId,
    /// How it answered.
    pub status: Status,
    /// The one reason.
    pub reason: Reason,
    /// A sentence.
    pub message: String,
    /// What it was seen on.
    pub evidence: Vec<Evidence>,
    /// How many pieces of evidence were left out.
    pub evidence_left_out: usize,
    /// Since when it is so, where the API tells.
    pub since: Option<Timestamp>,
    /// Oldest observation it rests on.
    pub observed_at: Option<Timestamp>,
    /// What would end it, and whether waiting is enough; none for what is fine.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outlook: Option<Remediation>,
    /// The command that explains the reason; none for what is fine.
    pub hint: Option<String>,
}

impl From<Finding> for FindingReport {
    fn from(finding: Finding) -> Self {
        // Without `..`, so that a new field cannot be forgotten.
        let Finding { gate, status, reason, message, evidence, evidence_left_out, observed_at, since, outlook } =
            finding;
        let explained = matches!(status, Status::Block | Status::Unknown | Status::Warn);
        Self {
            id: gate,
            status,
            reason,
            message,
            evidence,
            evidence_left_out,
            since,
            observed_at,
            outlook,
            hint: explained.then(|| format!("maint explain {reason}")),
        }
    }
}

/// A finding of a record as `check` reports it; none where it has a word that this version does not know.
pub fn from_record(record: &FindingRecord) -> Option<FindingReport> {
    finding_of(record).map(FindingReport::from)
}

/// What it was seen on, worst first, in at most so many lines and one that counts the rest. Pieces that differ only by
/// their object are one line.
pub fn evidence_lines(evidence: &[Evidence], left_out: usize, max: usize) -> Vec<String> {
    let groups = grouped(evidence, |one| (&one.field, &one.value, &one.wanted));
    let line = |same: &Vec<&Evidence>| {
        let Evidence { field, value, wanted, .. } = same.first()?;
        let objects = list(same.iter().map(|one| one.object.as_str()), MAX_OBJECTS_PER_LINE);
        Some(format!("{objects}: {field} is {value}, wanted {wanted}"))
    };
    let mut lines: Vec<String> = groups.iter().take(max).filter_map(line).collect();
    let more = groups.iter().skip(max).map(Vec::len).sum::<usize>() + left_out;
    lines.extend((more > 0).then(|| format!("and {more} more")));
    lines
}

/// What would unblock it, whether and when it heals, and the runbook.
pub fn remedy_lines(finding: &FindingReport) -> impl Iterator<Item = String> {
    finding.outlook.iter().map(ToString::to_string).chain(finding.hint.clone())
}

/// A node and what is to be told of it.
pub type NodeFindings<'a> = (&'a str, Vec<&'a FindingReport>);

/// Puts nodes together whose findings differ only by the node's own name and by their times; the worst first.
pub fn group_nodes<'t, 'a>(nodes: &'t [NodeFindings<'a>]) -> Vec<Vec<&'t NodeFindings<'a>>> {
    let mut groups = grouped(nodes, |(node, findings)| {
        let key = |one: &&FindingReport| (one.id, one.status, one.reason, replace_node_name(&one.message, node, "\0"));
        findings.iter().map(key).collect::<Vec<_>>()
    });
    let worst = |same: &[&NodeFindings<'_>]| same.first().and_then(|(_, all)| all.iter().map(|one| one.status).max());
    groups.sort_by_key(|same| std::cmp::Reverse(worst(same)));
    groups
}

/// Items of equal keys, in the order in which the first of each came.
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
        let wanted = ["z: state is lost, wanted good", "a, b, c and 1 more: state is bad, wanted good", "and 12 more"];
        assert_eq!(evidence_lines(&evidence, 10, 2), wanted);
    }
}

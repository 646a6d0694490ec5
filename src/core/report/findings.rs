//! Formatting of findings, shared by `check`, `status`, `show` and Events.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Serialize, Serializer};

use crate::api::{Evidence, Explanation, Finding, GateId, Reason, Remediation, Status};
use crate::gates::replace_node_name;
use crate::text::command::Command;
use crate::text::list;

/// Maximum number of objects in an evidence line. The rest are counted.
const MAX_OBJECTS_PER_LINE: usize = 3;

/// The JSON of a finding in the output of a command.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Document<'a> {
    id: GateId,
    status: Status,
    reason: Reason,
    message: &'a str,
    evidence: &'a [Evidence],
    evidence_left_out: usize,
    since: Option<Timestamp>,
    observed_at: Option<Timestamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    outlook: Option<&'a Remediation>,
    hint: Option<Command>,
    #[serde(skip_serializing_if = "Option::is_none")]
    explanation: Option<Explanation>,
}

/// Writes findings as `check`, `plan` and `status` print them, with the hint and the explanation of each that does not pass.
pub fn serialize<S: Serializer>(findings: &[Finding], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(findings.iter().map(|finding| Document {
        id: finding.gate,
        status: finding.status,
        reason: finding.reason,
        message: &finding.message,
        evidence: &finding.evidence,
        evidence_left_out: finding.evidence_left_out,
        since: finding.since,
        observed_at: finding.observed_at,
        outlook: finding.outlook.as_ref(),
        hint: finding.hint(),
        explanation: finding.hint().map(|_| finding.explain()),
    }))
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
    if more > 0 {
        lines.push(format!("and {more} more"));
    }
    lines
}

/// Whether the evidence of this reason says more than its message.
pub fn has_telling_evidence(reason: Reason) -> bool {
    reason != Reason::OutsideWindow
}

/// Returns the remediation of a finding, followed by its `maint explain` hint.
pub fn remedy_lines(finding: &Finding) -> impl Iterator<Item = String> {
    finding.outlook.iter().map(ToString::to_string).chain(finding.hint().map(|hint| hint.to_string()))
}

/// A node name and its findings.
pub type NodeFindings<'a> = (&'a str, Vec<&'a Finding>);

/// Groups nodes whose findings differ only by node name and timestamps, worst first.
pub fn group_nodes<'t, 'a>(nodes: &'t [NodeFindings<'a>]) -> Vec<Vec<&'t NodeFindings<'a>>> {
    let mut groups = grouped(nodes, |(node, findings)| {
        let key = |finding: &&Finding| {
            let messages = finding.other_effects().map(|effect| &effect.message).chain([&finding.message]);
            let messages: Vec<_> = messages.map(|message| replace_node_name(message, node, "\0")).collect();
            (finding.gate, finding.status, finding.reason, messages)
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

//! Check `hosts`: each node on an unverified boot has the mounts and the storage units that it had before. It judges the
//! service's record as gate `host` judges the reports of a run.

use std::collections::BTreeMap;

use super::{PassResult, PostCheckInput, SHOWN, checks};
use crate::api::{Evidence, GateId, HostRecord, Policy, Reason, SourceId, Subject};
use crate::facts::Node;
use crate::gates::canary::has_run;
use crate::gates::host::{GATE, compare, pods, why_disabled};
use crate::gates::{Check, GateInput};
use crate::text::list;

/// The reports in a row after which a disk is not just slow to mount. They take about half a minute.
const LASTING_REPORTS: i64 = 3;

pub(super) fn hosts<'a>(check: &mut Check<'a>, request: &PostCheckInput<'a>, input: &'a GateInput<'a>) -> PassResult {
    let Some(mut nodes) = checks::checked_nodes(check, input) else { return String::new().into() };
    nodes.retain(|node| node.is_ready() && !node.is_verified());
    if nodes.is_empty() {
        return "no host is on an unverified boot".to_owned().into();
    }
    if let Some(why) = why_disabled(input.settings) {
        return PassResult::skipped(format!("hosts not examined ({why})"));
    }

    if GATE.policy(input.settings) == Policy::Require {
        return compare_all(check, &nodes, request, input);
    }
    let mut required = Check::new(GateId::Host, input);
    let summary = compare_all(&mut required, &nodes, request, input);
    if let Some(finding) = required.into_problems()
        && let Some(evidence) = finding.evidence.first().cloned()
    {
        check.warn(finding.reason, finding.message, evidence);
    }
    summary
}

/// Returns which hosts were examined, and why the others were not.
fn compare_all<'a>(
    check: &mut Check<'a>,
    nodes: &[&Node],
    request: &PostCheckInput<'_>,
    input: &GateInput<'a>,
) -> PassResult {
    let records = input.facts.host_records(input.settings);
    let (mut examined, mut others) = (Vec::new(), BTreeMap::<&str, Vec<&str>>::new());
    for node in nodes {
        let name = node.metadata.name.as_str();
        match records.of(node).filter(|record| record.boot_id == node.boot_id || awaits_report(record, node, input)) {
            None => others.entry("the service has no report").or_default().push(name),
            Some(record) if record.lacks_report_of(&node.boot_id) => report_missing(check, name, record),
            Some(record) => match (record.reports(), record.status.skipped.as_str()) {
                (Some((before, after)), _) => {
                    check.set_host(name);
                    let is_lasting = record.status.retries >= LASTING_REPORTS;
                    check.check_lasting_if(is_lasting, |check| compare(check, name, &record.status, before, after));
                    pods::check(check, name, &record.status, (SourceId::WorkloadPods, &input.facts.workload_pods));
                    examined.push(name);
                }
                (None, "") => others.entry("there is no report from before the boot").or_default().push(name),
                (None, why) => others.entry(why).or_default().push(name),
            },
        }
    }

    // The service also ignores the workers that have not booted, so these need not be in the user's `ignore_nodes`.
    for node in input.facts.nodes.valid().filter(|node| node.is_ready() && node.is_ignored(input.settings)) {
        if request.nodes.is_empty() && !nodes.iter().any(|checked| checked.metadata.name == node.metadata.name) {
            others.entry("not part of this check").or_default().push(&node.metadata.name);
        }
    }

    let is_skipped = examined.is_empty();
    let mut parts = Vec::new();
    if !examined.is_empty() {
        parts.push(format!("hosts with their mounts again: {}", list(examined, SHOWN)));
    }
    for (why, names) in others {
        parts.push(format!("hosts not examined ({why}): {}", list(names, SHOWN)));
    }
    let summary = parts.join("; ");
    PassResult { is_skipped, ..summary.into() }
}

/// After a power cut, the record is of the last boot until a replica leads again.
fn awaits_report(record: &HostRecord, node: &Node, input: &GateInput<'_>) -> bool {
    record.lacks_report_of(&node.boot_id) && !has_run(node, input.facts)
}

fn report_missing(check: &mut Check<'_>, node: &str, record: &HostRecord) {
    let message = match record.status.error.as_str() {
        "" => format!("the host of node {node} has not been examined since its boot"),
        error => format!("cannot examine the host of node {node}: {error}"),
    };
    check.unknown(
        Reason::HostNotExamined,
        message,
        Evidence::new(Subject::node(node), "examination", "none", "a report"),
    );
}

//! Lists what a snapshot keeps of maint's own resources: the fields of their facts, and no other free text.
//!
//! The lists apply to the migrated record, so a state that an earlier release kept only in a sentence is saved as its field.
//! Some fields that the CRDs require are left out, which is why their types have defaults for serde but not for the schema.

use serde::Deserialize;
use serde_json::{Value, json};

use super::redact::blank;
use crate::api::v1alpha1::{MaintenanceReportSpec, MaintenanceReportStatus, MaintenanceSpec, MaintenanceStatus};
use crate::facts::{ApiValue, MaintenanceReport};

/// A path keeps all that is below it, and applies to each entry of a list.
#[rustfmt::skip]
const RUN_SPEC: &[&str] = &[
    "nodeName", "scope", "action", "trigger", "cause", "bootID", "strategy", "startTimeoutSeconds", "roll", "resume",
    "cancel.at", "claimed.at", "actionDone.at",
];
/// No fact has the users and the reasons of other runs.
const RUN_SPEC_WITH_CAUSE: &[&str] = &["requestedBy", "requestedByUsername", "reason"];

#[rustfmt::skip]
const RUN_STATUS: &[&str] = &[
    "phase", "outcome", "reboots", "node", "window", "approval.valid", "podsWithOutage", "primaries",
    "stepStartedAt", "blockedSince", "haltedSince", "heldAt", "dataLeftAt", "committedAt", "returnedAt",
    "timeline.at", "timeline.phase", "conditions.type", "conditions.status",
    "waited.endsAt", "waited.reason", "waited.object",
    "findings.gate", "findings.status", "findings.reason", "findings.since", "findings.warned",
    "findings.evidence.object",
    "prePull.pulls.image", "prePull.pulls.node", "prePull.pulls.always", "prePull.pulls.error",
    "drain.pods.name", "drain.pods.surges", "surges.name",
    "host.reportedKernel", "host.startedAt", "host.before.newerKernel", "host.after.newerKernel",
    "workloads", "daemonSets", "otherWorkloads", "outages", "downtime", "incidents", "unrecovered",
    "regressions.gate", "regressions.reason", "regressions.object", "regressions.state", "regressions.node",
    "regressions.unknown", "regressions.software",
    "wasNotBack", "failedOn", "acceptedFaults", "heardResume", "resultAcceptedBy",
];

const REPORT_SPEC: &[&str] = &["kind", "accepted.by", "accepted.verified", "accepted.at", "accepted.round"];

#[rustfmt::skip]
const REPORT_STATUS: &[&str] = &[
    "verdict", "message", "check.round", "check.routine", "check.told",
    "check.findings.status", "check.findings.reason", "check.findings.message",
];

/// Copies the listed fields of a Maintenance.
pub(super) fn copy_run(run: &Value, saved: &mut Value) {
    copy(run, saved, "spec", |spec: MaintenanceSpec| {
        let more = if spec.own_cause().is_some() { RUN_SPEC_WITH_CAUSE } else { &[] };
        only(&json!(spec), &[RUN_SPEC, more].concat())
    });
    copy(run, saved, "status", |status: MaintenanceStatus| only(&json!(status), RUN_STATUS));
}

/// Copies the listed fields of a MaintenanceReport.
pub(super) fn copy_report(report: &Value, saved: &mut Value) {
    copy(report, saved, "spec", |spec: MaintenanceReportSpec| only(&json!(spec), REPORT_SPEC));
    copy(report, saved, "status", |mut status: MaintenanceReportStatus| {
        if let Some(check) = &mut status.check {
            check.findings.retain(|finding| MaintenanceReport::QUOTED_REASONS.iter().any(|one| finding.reason == *one));
        }
        only(&json!(status), REPORT_STATUS)
    });
}

fn copy<'a, T: Deserialize<'a>>(record: &'a Value, saved: &mut Value, key: &str, reduce: impl FnOnce(T) -> Value) {
    let Some(member) = record.get(key).filter(|member| !member.is_null()) else { return };
    saved[key] = match T::deserialize(ApiValue(member)) {
        Ok(typed) => reduce(typed),
        // The member is malformed and must stay so.
        Err(_) => {
            let mut member = member.clone();
            blank(&mut member);
            member
        }
    };
}

/// The parts of a value at these paths.
fn only(value: &Value, paths: &[&str]) -> Value {
    match value {
        Value::Array(entries) => entries.iter().map(|entry| only(entry, paths)).collect(),
        Value::Object(members) => {
            let mut kept = serde_json::Map::new();
            for (key, member) in members {
                let below: Vec<&str> =
                    paths.iter().filter_map(|path| path.strip_prefix(key.as_str())?.strip_prefix('.')).collect();
                if paths.contains(&key.as_str()) {
                    kept.insert(key.clone(), member.clone());
                } else if !below.is_empty() {
                    kept.insert(key.clone(), only(member, &below));
                }
            }
            Value::Object(kept)
        }
        _ => Value::Null,
    }
}

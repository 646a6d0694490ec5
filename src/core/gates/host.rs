//! Gate `host`: the operating system of the target may shut down, and has returned as it was.
//!
//! Checks:
//! - Cordoned and handover, if the scope reboots: no blocking shutdown inhibitor, and no package manager with its lock.
//! - Verify: each mount that was there is back and as writable as before. A unit that was active and has failed blocks
//!   if storage needs it, and warns otherwise. A newer kernel than the one that runs warns.
//!
//! Why: a node is Ready without its data disk, and a pod that starts there writes to the empty directory beneath it.
//!
//! Source of truth: the reports in `status.host`, see `run::host`. The run waits for a report itself, so the gate is
//! not applicable without one.
//!
//! When unknown: the latest examination failed, or a unit that storage needs is still starting.

#[cfg(test)]
pub(super) mod tests;

use super::{Draft, GateInput, GateSpec, Options};
use crate::api::v1alpha1::HostReport;
use crate::api::{Evidence, Finding, GateId, Moment, Policy, Reason};
use crate::host::is_storage_unit;
use crate::mutant;
use crate::text::{count, list};

/// The registry entry of this gate.
pub(crate) const GATE: GateSpec = GateSpec {
    id: GateId::Host,
    moments: &[Moment::Cordoned, Moment::Handover, Moment::Verify],
    reads: &[],
    reasons: &[
        Reason::ShutdownInhibited,
        Reason::PackageManagerRunning,
        Reason::HostMountMissing,
        Reason::HostMountReadOnly,
        Reason::HostUnitFailed,
        Reason::NewerKernelInstalled,
        Reason::HostNotExamined,
    ],
    default_policy: Policy::Require,
    doc: "during a run, the host may shut down, and returns with its mounts and systemd units",
    check,
    options: Options::DEFAULT,
};

/// The most units that a message names.
const SHOWN_UNITS: usize = 5;

fn check(input: &GateInput<'_>) -> Finding {
    let (mut draft, node) = (Draft::new(GateId::Host, input), input.target);
    let Some(host) = input.run.and_then(|run| run.host.as_ref()).filter(|host| host.examined_at.is_some()) else {
        return draft.not_applicable(Reason::NotAsked, "the host has not been examined");
    };
    match (input.moment, &host.before, &host.after) {
        _ if !host.error.is_empty() => {
            let message = format!("cannot examine the host of node {node}: {}", host.error);
            let evidence = Evidence::new(format!("Node {node}"), "examination", "failed", "a report");
            draft.unknown(Reason::HostNotExamined, message, evidence);
            draft.finish("")
        }
        (Moment::Verify, Some(before), Some(after)) => {
            compare_mounts(&mut draft, node, before, after);
            compare_storage_units(&mut draft, node, before, after);
            for (reason, message, evidence) in warnings(node, before, after, &host.reported_kernel) {
                draft.warn(reason, message, evidence);
            }
            draft.finish(format!("node {node} has its {} again", count(before.mounts.len(), "mount")))
        }
        (Moment::Cordoned | Moment::Handover, Some(report), _) if input.scope.reboots => {
            check_idle(&mut draft, node, report);
            draft.finish(format!("nothing keeps node {node} from shutting down"))
        }
        _ => draft.not_applicable(Reason::NotAsked, "there is nothing to check on the host now"),
    }
}

/// The object is the process, mount or unit, because a run stores a finding again only if its objects change.
fn state_of(kind: &str, name: &str, value: &str, expected: &str) -> Evidence {
    Evidence::new(format!("{kind} {name}"), "state", value, expected)
}

fn check_idle(draft: &mut Draft<'_>, node: &str, report: &HostReport) {
    mutant!(IgnoresBusyHost => return);
    for holder in &report.package_locks {
        let message = format!("a package manager is running on node {node}: {holder}");
        draft.block(Reason::PackageManagerRunning, message, state_of("Process", holder, "running", "finished"));
    }
    for holder in &report.inhibitors {
        let message = format!("a shutdown of node {node} is inhibited by {holder}");
        draft.block(Reason::ShutdownInhibited, message, state_of("Process", holder, "running", "finished"));
    }
}

fn compare_mounts(draft: &mut Draft<'_>, node: &str, before: &HostReport, after: &HostReport) {
    mutant!(IgnoresLostMount => return);
    // A sorted list whose end is omitted says nothing about the later paths.
    let is_listed = |path: &&String| !after.omits_mounts || after.mounts.last().is_some_and(|last| *path <= last);
    for path in before.mounts.iter().filter(is_listed) {
        if !after.mounts.contains(path) {
            let message = format!("{path} is no longer mounted on node {node}");
            draft.block(Reason::HostMountMissing, message, state_of("Mount", path, "missing", "mounted"));
        } else if after.read_only.contains(path) && !before.read_only.contains(path) {
            let message = format!("{path} has become read-only on node {node}");
            draft.block(Reason::HostMountReadOnly, message, state_of("Mount", path, "read-only", "writable"));
        }
    }
}

/// Those of `units` that were active before. A list that is too long omits storage units last.
fn once_active<'a>(before: &'a HostReport, units: &'a [String]) -> impl Iterator<Item = &'a String> {
    units.iter().filter(|unit| before.active.contains(unit))
}

fn compare_storage_units(draft: &mut Draft<'_>, node: &str, before: &HostReport, after: &HostReport) {
    for unit in once_active(before, &after.failed).filter(|unit| is_storage_unit(unit)) {
        let message = format!("{unit}, which volumes need, was active on node {node} and has failed");
        draft.block(Reason::HostUnitFailed, message, state_of("Unit", unit, "failed", "active"));
    }
    for unit in once_active(before, &after.starting).filter(|unit| is_storage_unit(unit)) {
        let message = format!("{unit}, which volumes need, has not finished starting on node {node}");
        draft.unknown(Reason::HostUnitFailed, message, state_of("Unit", unit, "starting", "active"));
    }
}

/// The changes that do not keep the node cordoned. The result of the run repeats them.
pub(crate) fn warnings(
    node: &str,
    before: &HostReport,
    after: &HostReport,
    reported_kernel: &str,
) -> Vec<(Reason, String, Evidence)> {
    let mut found = Vec::new();
    let failed: Vec<&String> = once_active(before, &after.failed).filter(|unit| !is_storage_unit(unit)).collect();
    if !failed.is_empty() {
        let units = list(failed, SHOWN_UNITS);
        let message = format!("failed on node {node} since the start of the run: {units}");
        found.push((Reason::HostUnitFailed, message, state_of("Unit", &units, "failed", "active")));
    }
    let HostReport { boot_id, kernel, newer_kernel, .. } = after;
    if *boot_id != before.boot_id && !newer_kernel.is_empty() && newer_kernel != reported_kernel {
        let message = format!("node {node} runs kernel {kernel}, although {newer_kernel} is installed");
        let evidence = Evidence::new(format!("Node {node}"), "kernel", kernel, newer_kernel);
        found.push((Reason::NewerKernelInstalled, message, evidence));
    }
    found
}

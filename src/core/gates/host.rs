//! Gate `host`: the operating system of the target may shut down, and has returned as it was.
//!
//! Checks:
//! - Cordoned and handover, if the scope reboots: no blocking shutdown inhibitor, and no package manager with its lock.
//! - Verify: each mount that was there is back and as writable as before. One that holds no data of the cluster only
//!   warns if a boot does not mount it, or if it was removed from fstab.
//!   A unit that storage needs is active again, and any other one warns if it has
//!   failed. A newer kernel than the one that runs warns, and so does an automount that has lost its device.
//! - Verify: no application runs without a disk that was mounted after its start, and no pod that stayed has an emptied
//!   data directory.
//!
//! Why: a node is Ready without its data disk, and a pod that starts there writes to the empty directory beneath it.
//!
//! Source of truth: the reports in `status.host`, see `run::host`. The run waits for a report itself, so the gate is
//! not applicable without one.
//!
//! When unknown: the latest examination failed, or a unit that storage needs is still starting.

pub(crate) mod pods;

use super::{Check, GateInput, GateSpec, Options, Problem};
use crate::api::host::{is_available, is_storage_unit};
use crate::api::v1alpha1::{HostReport, HostStatus};
use crate::api::{Evidence, Finding, GateId, Moment, Policy, Reason, SourceId, Status, Subject};
use crate::config::Settings;
use crate::facts::Facts;
use crate::mutant;
use crate::text::{count, list};

/// The registry entry of this gate.
pub(crate) const GATE: GateSpec = GateSpec {
    id: GateId::Host,
    moments: &[Moment::Cordoned, Moment::Handover, Moment::Verify],
    reads: &[SourceId::TargetPods],
    reasons: &[
        Reason::ShutdownInhibited,
        Reason::PackageManagerRunning,
        Reason::HostMountMissing,
        Reason::HostMountReadOnly,
        Reason::HostUnitFailed,
        Reason::NewerKernelInstalled,
        Reason::HostNotExamined,
        Reason::PodAwayFromData,
    ],
    default_policy: Policy::Require,
    doc: "during a run, the host may shut down, and returns with its mounts and systemd units",
    check,
    options: Options::DEFAULT,
};

/// After so many failed examinations in a row, the user is told that it does not resolve by itself.
const LASTING_FAILURES: i64 = 5;
pub(crate) const GATE_IS_OFF: &str = "gate host is off";
pub(crate) const PODS_ARE_OFF: &str = "[action.pod] is not enabled";
/// The most units that a message names.
const SHOWN_UNITS: usize = 5;

fn check(input: &GateInput<'_>) -> Finding {
    let (mut check, node) = (Check::new(GateId::Host, input), input.target);
    let Some(host) = input.run.and_then(|run| run.host.as_ref()).filter(|host| host.examined_at.is_some()) else {
        return check.not_applicable(Reason::NotAsked, "the host has not been examined");
    };
    match (input.moment, &host.before, &host.after) {
        _ if !host.error.is_empty() => {
            let message = format!("cannot examine the host of node {node}: {}", host.error);
            let evidence = Evidence::new(Subject::node(node), "examination", "failed", "a report");
            let problem = Problem::new(Status::Unknown, Reason::HostNotExamined, message, evidence);
            check.push(problem.lasting_if(host.failures >= LASTING_FAILURES));
            check.finish_early()
        }
        (Moment::Verify, Some(before), Some(after)) => {
            compare(&mut check, node, host, before, after);
            pods::check(&mut check, node, host, (SourceId::TargetPods, &input.facts.target_pods));
            check.finish(format!("node {node} has its {} again", count(before.mounts.len(), "mount")))
        }
        (Moment::Cordoned | Moment::Handover, Some(report), _) if input.scope.reboots => {
            check_idle(&mut check, node, report);
            check.finish(format!("nothing keeps node {node} from shutting down"))
        }
        _ => check.not_applicable(Reason::NotAsked, "there is nothing to check on the host now"),
    }
}

/// Why the settings allow no examination, if so.
pub(crate) fn why_disabled(settings: &Settings) -> Option<&'static str> {
    match GATE.policy(settings) {
        Policy::Off => Some(GATE_IS_OFF),
        _ if !settings.action.pod.enabled => Some(PODS_ARE_OFF),
        _ => None,
    }
}

/// Why no host is examined between runs, if so.
pub(crate) fn why_not_between_runs(facts: &Facts, settings: &Settings) -> Option<&'static str> {
    let is_large = !super::other_pods::is_small_cluster(facts, settings);
    if let Some(why) = why_disabled(settings) {
        Some(why)
    } else if is_large {
        Some("the cluster has more nodes than [workloads] capacity_max_nodes")
    } else if settings.image.is_none() {
        Some("maint's own image is unknown")
    } else {
        None
    }
}

/// The nodes of which it is unknown whether they have `/var/run/reboot-required`, each with the reason. One that is down is not
/// among them.
pub(crate) fn unread_hosts<'a>(facts: &'a Facts, settings: &Settings) -> Vec<(&'a str, String)> {
    if !settings.requests.reboot_required {
        return Vec::new();
    }

    let (records, of_cluster) = (facts.host_records(settings), why_not_between_runs(facts, settings));
    let mut unread = Vec::new();
    for node in facts.nodes.valid().filter(|node| node.is_ready() && !node.is_ignored(settings)) {
        let why = match (of_cluster, records.of(node)) {
            (Some(why), _) => Some(why),
            (None, Some(record)) if record.boot_id == node.boot_id => why_unread(&record.status),
            (None, _) => None,
        };
        if let Some(why) = why {
            unread.push((node.metadata.name.as_str(), why.to_owned()));
        }
    }
    unread
}

/// Why the examinations of a host have been given up or skipped, if so.
fn why_unread(status: &HostStatus) -> Option<&str> {
    if status.failures >= HostStatus::MAX_FAILURES {
        Some(&status.error)
    } else if status.skipped.is_empty() {
        None
    } else {
        Some(&status.skipped)
    }
}

/// Reports what a host has lost in a boot.
pub(crate) fn compare(check: &mut Check<'_>, node: &str, host: &HostStatus, before: &HostReport, after: &HostReport) {
    compare_mounts(check, node, host, before, after);
    compare_storage_units(check, node, host, before, after);
    for (reason, message, evidence) in warnings(node, host, before, after) {
        check.warn(reason, message, evidence);
    }
}

/// The mounts that are gone, or have become read-only.
pub(crate) fn lost_paths<'a>(before: &'a HostReport, after: &'a HostReport) -> Vec<&'a String> {
    lost_mounts(before, after).chain(newly_read_only(before, after)).collect()
}

/// Whether a mount or a storage unit is not as it was, for the host or for a pod.
pub(crate) fn has_lost_storage(before: &HostReport, after: &HostReport) -> bool {
    !lost_paths(before, after).is_empty()
        || pods::newly_missed(before, after).next().is_some()
        || before.active.iter().any(|unit| is_storage_unit(unit) && is_unit_down(unit, after))
}

fn is_unit_down(unit: &String, report: &HostReport) -> bool {
    !is_available(unit, &report.active) || report.failed.contains(unit) || report.starting.contains(unit)
}

/// The object is the process, mount or unit, because a run stores a finding again only if its objects change.
fn state_of(kind: &str, name: &str, value: &str, expected: &str) -> Evidence {
    Evidence::new(Subject::new(kind, name), "state", value, expected)
}

fn check_idle(check: &mut Check<'_>, node: &str, report: &HostReport) {
    mutant!(IgnoresBusyHost => return);
    for holder in &report.package_locks {
        let message = format!("a package manager is running on node {node}: {holder}");
        check.block(Reason::PackageManagerRunning, message, state_of("Process", holder, "running", "finished"));
    }
    for holder in &report.inhibitors {
        let message = format!("a shutdown of node {node} is inhibited by {holder}");
        check.block(Reason::ShutdownInhibited, message, state_of("Process", holder, "running", "finished"));
    }
}

/// The mounts that were there before and are gone. A sorted list whose end is omitted says nothing about later paths.
fn lost_mounts<'a>(before: &'a HostReport, after: &'a HostReport) -> impl Iterator<Item = &'a String> {
    before.mounts.iter().filter(|path| would_list(after, path) && !after.mounts.contains(path))
}

/// Whether the report would list this path if it were mounted.
fn would_list(report: &HostReport, path: &str) -> bool {
    !report.omits_mounts || report.mounts.last().is_some_and(|last| path <= last.as_str())
}

fn newly_read_only<'a>(before: &'a HostReport, after: &'a HostReport) -> impl Iterator<Item = &'a String> {
    after.read_only.iter().filter(|path| before.mounts.contains(path) && !before.read_only.contains(path))
}

/// Whether a boot does not mount the path, and it is known to hold no data of the cluster.
fn is_optional(host: &HostStatus, before: &HostReport, path: &String) -> bool {
    before.manual.contains(path) && !host.needed.contains(path)
}

/// Whether a lost mount is known to have been removed from fstab, and to hold no data of the cluster.
fn is_removed(host: &HostStatus, after: &HostReport, path: &String) -> bool {
    host.unused.contains(path) && after.unmounted.as_ref().is_some_and(|listed| !listed.contains(path))
}

fn missing(node: &str, path: &str) -> (String, Evidence) {
    (format!("{path} is no longer mounted on node {node}"), state_of("Mount", path, "missing", "mounted"))
}

fn compare_mounts(check: &mut Check<'_>, node: &str, host: &HostStatus, before: &HostReport, after: &HostReport) {
    mutant!(IgnoresLostMount => return);
    for path in lost_mounts(before, after) {
        if is_optional(host, before, path) || is_removed(host, after, path) {
            continue;
        }
        let (message, evidence) = missing(node, path);
        check.block(Reason::HostMountMissing, message, evidence);
    }

    for path in newly_read_only(before, after).filter(|path| !is_optional(host, before, path)) {
        let message = format!("{path} has become read-only on node {node}");
        check.block(Reason::HostMountReadOnly, message, state_of("Mount", path, "read-only", "writable"));
    }
}

/// Those of `units` that were active before. A list that is too long omits storage units last.
fn once_active<'a>(before: &'a HostReport, units: &'a [String]) -> impl Iterator<Item = &'a String> {
    units.iter().filter(|unit| before.active.contains(unit))
}

fn compare_storage_units(
    check: &mut Check<'_>,
    node: &str,
    host: &HostStatus,
    before: &HostReport,
    after: &HostReport,
) {
    for unit in once_active(before, &after.failed).filter(|unit| is_storage_unit(unit)) {
        let message = format!("{unit}, which volumes need, was active on node {node} and has failed");
        check.block(Reason::HostUnitFailed, message, state_of("Unit", unit, "failed", "active"));
    }
    for unit in once_active(before, &after.starting).filter(|unit| is_storage_unit(unit)) {
        let message = format!("{unit}, which volumes need, has not finished starting on node {node}");
        check.unknown(Reason::HostUnitFailed, message, state_of("Unit", unit, "starting", "active"));
    }

    // systemd skips a unit whose condition fails, such as those of ZFS without its kernel module.
    if after.omits_units && after.active.iter().all(|unit| is_storage_unit(unit)) {
        return;
    }
    let has_lost_optional = lost_mounts(before, after).any(|path| is_optional(host, before, path));
    for unit in before.active.iter().filter(|unit| is_storage_unit(unit) && !is_available(unit, &after.active)) {
        // A disk that was mounted manually may also have been unlocked manually.
        let is_optional = has_lost_optional && unit.starts_with("systemd-cryptsetup@");
        if !is_optional && !after.failed.contains(unit) && !after.starting.contains(unit) {
            let message = format!("{unit}, which volumes need, was active on node {node} and has not started");
            check.block(Reason::HostUnitFailed, message, state_of("Unit", unit, "inactive", "active"));
        }
    }
}

/// The changes that do not keep the node cordoned. The result of the run repeats them.
pub(crate) fn warnings(
    node: &str,
    host: &HostStatus,
    before: &HostReport,
    after: &HostReport,
) -> Vec<(Reason, String, Evidence)> {
    let mut found = Vec::new();
    for path in lost_mounts(before, after) {
        let (message, evidence) = missing(node, path);
        if is_optional(host, before, path) {
            found.push((Reason::HostMountMissing, message, evidence));
        } else if is_removed(host, after, path) {
            found.push((Reason::HostMountMissing, format!("{message}, and fstab no longer lists it"), evidence));
        }
    }
    for path in after.without_device.iter().filter(|path| !before.without_device.contains(path)) {
        let message = format!("the device of the automount {path} no longer exists on node {node}");
        found.push((Reason::HostMountMissing, message, state_of("Mount", path, "no device", "a device")));
    }

    let failed: Vec<&String> = once_active(before, &after.failed).filter(|unit| !is_storage_unit(unit)).collect();
    if !failed.is_empty() {
        let units = list(failed, SHOWN_UNITS);
        let message = format!("failed on node {node} since the start of the run: {units}");
        found.push((Reason::HostUnitFailed, message, state_of("Unit", &units, "failed", "active")));
    }
    let HostReport { boot_id, kernel, newer_kernel, .. } = after;
    if *boot_id != before.boot_id && !newer_kernel.is_empty() && *newer_kernel != host.reported_kernel {
        let message = format!("node {node} runs kernel {kernel}, although {newer_kernel} is installed");
        let evidence = Evidence::new(Subject::node(node), "kernel", kernel, newer_kernel);
        found.push((Reason::NewerKernelInstalled, message, evidence));
    }
    found
}

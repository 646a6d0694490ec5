//! Examines the node's host with a privileged pod that only reads. Gate `host` judges the reports.
//!
//! A request, Acting and Verifying each wait for a result of their own, and repeat the examination while the gate
//! blocks. A drain with pinned pods gets the result for Acting before it evicts them. An attempt is stored before
//! its pod is created, and has its own pod name, so no result counts twice.
//!
//! A run goes without examinations if they are off or the host has no systemd. It also does so, with a warning, on a
//! host that the pod cannot enter. Any other failure is an unknown.
//!
//! When a request's turn has come, and again before a reboot, maint waits for a shutdown inhibitor or a package
//! manager. A request waits in the queue meanwhile, so other nodes go first. If one makes the reboot command fail, the
//! run waits again and retries: twice with action `pod`, once with kured. Before the uncordon, it looks for a mount
//! that is gone or read-only, a failed unit, and a newer kernel than the one that runs.
//!
//! The examination also finds pods without their data. It compares each container's mounts with the host's, and reads
//! whether up to 20 data directories are empty. It leaves out shares, directories with a name such as `cache` or `tmp`,
//! and one that was cleared after the first pod of the boot had started. It cannot tell that a directory was emptied if
//! the directory itself has survived and the application has already written to it again.
//!
//! A failed examination blocks and is repeated. A host without systemd is not examined.
//!
//! A report has at most 4 KiB, which is room for about 130 units. Beyond that it omits timers and sockets first, and
//! the result says `only the first`. An automount counts as mounted. The only node is uncordoned unverified if three
//! examinations in a row fail, because their pod may need a webhook.

pub mod examined;
pub mod removable;
pub mod request;
pub mod storage;

use std::ops::ControlFlow::Continue;

use self::examined::Examined;
use crate::api::v1alpha1::{AcceptedFault, HostReport, HostStatus, MaintenanceStatus, MessageTopic};
use crate::api::{Action, Finding, Moment, Outcome, Phase, Reason, Status, Time, after};
use crate::facts::{Node, Pod};
use crate::gates::host::{GATE, GATE_IS_OFF, PODS_ARE_OFF, warnings, why_disabled};
use crate::run::actions::failure;
use crate::run::effect::{Effect, PodRole, Preflight};
use crate::run::state::stops::Restriction;
use crate::run::state::{FAST_POLL_SECONDS, OwnPod, Run, Target};
use crate::run::steps::drain::pinned;
use crate::run::transition::Flow;
use crate::text::command::Command;
use crate::text::count;

/// The message of a run that waits for the report of its host.
const EXAMINING: &str = "examining the host";
const TIMEOUT_SECONDS: i64 = Examined::TIMEOUT_SECONDS;
/// The pause before an examination is repeated. It grows with the age of the phase, because a run can be Held for days.
const MIN_PAUSE_SECONDS: i64 = 10;
const MAX_PAUSE_SECONDS: i64 = 300;
/// The age at which Acting renews a result while it waits, and the age at which a result no longer counts, as after a halt.
const RENEW_SECONDS: i64 = 45;
const MAX_AGE_SECONDS: i64 = RENEW_SECONDS + TIMEOUT_SECONDS;
/// The age at which a drain renews its result, so that Acting finds one that it need not renew.
const DRAIN_RENEW_SECONDS: i64 = 30;

fn pod_prefix(run: &Run<'_>) -> String {
    format!("maint-{}-host-", run.name())
}

fn pod_name(run: &Run<'_>) -> String {
    format!("{}{}-preflight", pod_prefix(run), run.status.host.as_ref().map_or(0, |host| host.attempt))
}

/// Whether this pod belongs to one of the run's examinations.
pub fn is_own_pod(run: &Run<'_>, pod: &Pod) -> bool {
    let attempt = pod.metadata.name.strip_prefix(&pod_prefix(run)).and_then(|rest| rest.strip_suffix("-preflight"));
    attempt.is_some_and(|attempt| attempt.parse::<i64>().is_ok())
}

/// The status, if the run examines its host.
fn active(status: &MaintenanceStatus) -> Option<&HostStatus> {
    status.host.as_deref().filter(|host| host.skipped.is_empty())
}

/// Whether the run examines its host.
pub fn is_enabled(status: &MaintenanceStatus) -> bool {
    active(status).is_some()
}

/// Whether an examination has started and has no result yet.
pub fn is_in_progress(status: &MaintenanceStatus) -> bool {
    active(status).is_some_and(|host| host.started_at.is_some())
}

/// Discards the result and abandons the attempt, so that the host is examined again.
pub fn forget_result(status: &mut MaintenanceStatus) {
    if let Some(host) = &mut status.host {
        (host.started_at, host.examined_at) = (None, None);
        host.error.clear();
    }
}

/// Continues if the phase has its result, or needs none. Otherwise the run waits.
pub fn require_result(run: &mut Run<'_>) -> Flow {
    if awaits_result(run) {
        run.describe_wait(MessageTopic::Host, EXAMINING.to_owned());
        return run.wait(FAST_POLL_SECONDS);
    }
    Continue(())
}

/// Whether the phase needs a result and has none.
pub fn awaits_result(run: &Run<'_>) -> bool {
    needs_result(run) && is_enabled(&run.status) && !is_newer_than(run, MAX_AGE_SECONDS)
}

/// Whether the drain has a result with which Acting can begin. A mount that no boot restores may be one that a pinned pod
/// has made. It has then left with the pod, and must not be expected back before the uncordon.
pub fn is_examined_for_hand_over(run: &Run<'_>) -> bool {
    let report = active(&run.status).and_then(|host| host.before.as_ref());
    run.status.phase == Phase::Draining
        && needs_result(run)
        && is_newer_than(run, RENEW_SECONDS)
        && report.is_some_and(|report| report.manual.is_empty())
}

fn is_newer_than(run: &Run<'_>, seconds: i64) -> bool {
    let examined = active(&run.status).and_then(|host| host.examined_at.as_ref()?.instant());
    examined.is_some_and(|examined| run.input.now < after(examined, seconds))
}

/// Whether the only node may be uncordoned ahead of its verification. Its pods must not start without their disks, but an
/// examination that keeps failing may need one of them, such as a webhook.
pub fn allows_pods(run: &Run<'_>) -> bool {
    active(&run.status).is_none_or(|host| {
        is_newer_than(run, MAX_AGE_SECONDS)
            && (host.failures >= HostStatus::MAX_FAILURES
                || blocker(run, Moment::Verify).is_none_or(|finding| finding.reason == Reason::PodAwayFromData))
    })
}

/// Warns if the only node is uncordoned although its examinations have failed.
pub fn warn_of_early_uncordon(run: &mut Run<'_>) {
    if active(&run.status).is_some_and(|host| !host.error.is_empty()) {
        run.skip_check(GATE.id.as_str(), "the only node was uncordoned before its host could be examined");
    }
}

fn needs_result(run: &Run<'_>) -> bool {
    let status = &run.status;
    match status.phase.effective() {
        Phase::Pending | Phase::Cordoning | Phase::Verifying => true,
        Phase::Draining => status.reboots && pinned::has_begun(status),
        Phase::Acting => status.reboots,
        Phase::Returning => status.reboots && status.action_failure.is_some() && run.action() == Ok(Action::Pod),
        Phase::Held => status.returned_at.is_some() && status.outcome != Outcome::NotSettled,
        _ => false,
    }
}

/// Starts an examination that is due, and stores the result of one that has ended.
pub fn observe(run: &mut Run<'_>) {
    let Target::Found(node) = run.target() else { return };
    if run.status.host.is_none() && run.status.phase == Phase::Cordoning {
        initialize(run, node);
    }

    let (is_needed, is_halted) = (needs_result(run), !run.halt().is_free());
    if matches!(run.halt(), Restriction::SetBy(_)) && !run.status.phase.effective().is_committed() {
        // The user may start anything on the host during a halt.
        forget_result(&mut run.status);
    }
    let Some(host) = run.status.host.as_mut().filter(|host| host.skipped.is_empty()) else { return };
    if !is_needed || is_halted {
        host.started_at = None;
    } else if host.started_at.is_some() || is_due(run) {
        examine(run, node);
    }
    if run.status.phase != Phase::Pending {
        warn_of_skip(run);
    }
}

fn initialize(run: &mut Run<'_>, node: &Node) {
    let (skipped, reported_kernel) = (obstacle(run, node).unwrap_or_default().to_owned(), reported_kernel(run));
    match &mut run.status.host {
        // A pod's verdict stays.
        Some(host) if host.attempt > 0 => {}
        host => *host = Some(Box::new(HostStatus { skipped, reported_kernel, ..HostStatus::default() })),
    }
}

/// Starts an attempt unless one is running, and stores its result if it has ended.
fn examine(run: &mut Run<'_>, node: &Node) {
    let now = run.input.now;
    let Some(host) = run.status.host.as_mut() else { return };
    if host.started_at.is_none() {
        (host.attempt, host.started_at) = (host.attempt.saturating_add(1), Some(Time::from(now)));
    }

    let started = host.started_at.as_ref().and_then(Time::instant);
    let is_late = started.is_none_or(|started| now >= after(started, TIMEOUT_SECONDS));
    if let Some(examined) = outcome(run, node) {
        store(run, node, examined);
    } else if is_late {
        store(run, node, Examined::late(node));
    }
}

/// Why the run cannot examine the host.
fn obstacle(run: &Run<'_>, node: &Node) -> Option<&'static str> {
    let settings = run.input.settings;
    if let Some(why) = why_disabled(settings) {
        Some(why)
    } else if settings.image.is_none() {
        Some("maint does not know its own image")
    } else if !node.is_ready() {
        // The operator has overridden gate `target`.
        Some("the node was not Ready")
    } else {
        None
    }
}

fn skip(run: &mut Run<'_>, why: String) {
    forget_result(&mut run.status);
    if let Some(host) = &mut run.status.host {
        host.skipped = why;
    }
}

/// Warns if the run does not examine a host that it should examine.
fn warn_of_skip(run: &mut Run<'_>) {
    let why = run.status.host.as_ref().map_or_default(|host| host.skipped.clone());
    if !["", GATE_IS_OFF, PODS_ARE_OFF, HostReport::NO_SYSTEMD].contains(&why.as_str()) {
        let see = Command::explain(Reason::HostNotExamined).code();
        run.skip_check(GATE.id.as_str(), format!("the host was not examined: {why}; see {see}"));
    }
}

/// The kernel that the latest earlier run of the node has stored.
fn reported_kernel(run: &Run<'_>) -> String {
    let earlier = run.input.facts.maintenances.valid().filter(|other| other.node_name == run.node_name());
    let latest = earlier.filter(|other| !other.reboot.reported_kernel.is_empty()).max_by_key(|other| other.created);
    latest.map_or_default(|other| other.reboot.reported_kernel.clone())
}

/// The seconds between the examinations of a host that has blocked for this long.
fn pause_after(waited: jiff::SignedDuration) -> i64 {
    (waited.as_secs() / 10).clamp(MIN_PAUSE_SECONDS, MAX_PAUSE_SECONDS)
}

fn is_due(run: &Run<'_>) -> bool {
    // A request starts its examinations itself.
    if run.status.phase.effective() == Phase::Pending {
        return false;
    }
    let Some(examined) = active(&run.status).and_then(|host| host.examined_at.as_ref()?.instant()) else { return true };
    let entered = run.status.step_started_at.as_ref().and_then(Time::instant).unwrap_or(examined);
    let pause = pause_after(examined.duration_since(entered));
    let blocks = run.status.is_blocked_by(GATE.id);
    match run.status.phase.effective() {
        _ if blocks => !is_newer_than(run, pause),
        Phase::Draining => !is_newer_than(run, DRAIN_RENEW_SECONDS),
        Phase::Acting => !is_newer_than(run, RENEW_SECONDS),
        Phase::Held => false,
        _ => !is_newer_than(run, MAX_AGE_SECONDS),
    }
}

fn outcome(run: &Run<'_>, node: &Node) -> Option<Examined> {
    let name = pod_name(run);
    match run.own_pod(&name) {
        OwnPod::Found(pod) => Examined::of_pod(pod, node, run.input.now),
        other => failure::before_commit(run, other, &name).as_ref().map(Examined::of_failure),
    }
}

fn store(run: &mut Run<'_>, node: &Node, examined: Examined) {
    let (now, has_returned) = (run.input.now, run.status.returned_at.is_some());
    let is_first_boot = !run.has_new_boot(node);
    forget_result(&mut run.status);
    // A step whose gates block sets no message, so that of an earlier wait would stay.
    if run.status.phase == Phase::Cordoning || run.message_topic() == Some(MessageTopic::Host) {
        "the examination of the host has ended".clone_into(&mut run.status.message);
    }
    let Some(host) = &mut run.status.host else { return };
    match examined {
        Examined::Impossible(why) if host.before.is_none() => return host.skipped = why,
        Examined::Impossible(why) | Examined::Failed(why) => host.error = why,
        Examined::Report(report) if has_returned => host.after = Some(*report),
        Examined::Report(report) if is_first_boot => host.before = Some(*report),
        // The node has rebooted, which the phase is about to notice.
        Examined::Report(_) => {}
    }
    host.failures = if host.error.is_empty() { 0 } else { host.failures.saturating_add(1) };
    host.examined_at = Some(Time::from(now));
}

/// Creates the pod of the running attempt, and deletes those whose result is stored.
pub fn reconcile_pods(run: &mut Run<'_>) {
    if !is_enabled(&run.status) || !needs_result(run) {
        return;
    }
    let name = pod_name(run);
    if run.halt().is_free() {
        delete_pods(run, is_in_progress(&run.status).then_some(&name));
    }
    if is_in_progress(&run.status) {
        if matches!(run.own_pod(&name), OwnPod::Missing) && can_start_pod(run) {
            run.emit(Effect::CreatePreflightPod { name, node: run.node_name().to_owned(), of: Preflight::Host });
        }
        run.requeue_in(FAST_POLL_SECONDS);
    }
}

/// Whether a new pod would run, and not join earlier ones that the kubelet has failed to remove.
fn can_start_pod(run: &Run<'_>) -> bool {
    matches!(run.target(), Target::Found(node) if node.is_ready())
        && !run.input.facts.action_pods.valid().any(|pod| is_own_pod(run, pod) && !pod.is_finished())
}

/// Deletes the pods of the run's examinations, except the one with this name.
pub fn delete_pods(run: &mut Run<'_>, except: Option<&str>) {
    for pod in run.input.facts.action_pods.valid() {
        if is_own_pod(run, pod) && except != Some(&pod.metadata.name) {
            run.delete_pod(PodRole::Preflight, &pod.metadata);
        }
    }
}

/// Whether gate `host` blocks at this moment, and what it has found.
pub fn blocker(run: &Run<'_>, moment: Moment) -> Option<Finding> {
    let finding = run.with_gate_input(moment, |input| GATE.evaluate(input))?;
    (finding.blocks() && !run.is_overridden(moment, &finding)).then_some(finding)
}

/// Adds to the result of a run what has changed on the host and did not keep the node cordoned.
pub fn warn_of_changes(run: &mut Run<'_>) {
    let Some(host) = active(&run.status).filter(|host| host.examined_at.is_some()).cloned() else { return };
    if !host.error.is_empty() {
        return run.skip_check(GATE.id.as_str(), format!("the host was not examined after the run: {}", host.error));
    }
    let (Some(before), Some(after)) = (&host.before, &host.after) else { return };
    for (reason, message, _) in warnings(run.node_name(), &host, before, after) {
        run.warn(format!("{message}; see {}", Command::explain(reason).code()));
        if let Some(host) = &mut run.status.host
            && reason == Reason::NewerKernelInstalled
        {
            host.reported_kernel = after.newer_kernel.clone();
        }
    }
    if before.omits_mounts || after.omits_mounts {
        run.skip_check(GATE.id.as_str(), "the host has too many mounts for its report, so not all were compared");
    }
    // With policy `warn`, or after `resume --accept`, the run has continued despite these.
    let finding = run.with_gate_input(Moment::Verify, GATE.check);
    let is_accepted = run.status.accepted_faults.iter().flat_map(|all| &all.faults).any(AcceptedFault::is_of_host);
    if finding.blocks() || (is_accepted && finding.status == Status::Warn) {
        run.warn(finding.message);
    }
}

/// What the result of a run says about the host.
pub fn summary(status: &MaintenanceStatus) -> String {
    let Some(host) = &status.host else { return "host not examined".to_owned() };
    match (&host.before, &host.after) {
        _ if !host.skipped.is_empty() => format!("host not examined ({})", host.skipped),
        (Some(before), Some(after)) if host.examined_at.is_some() && host.error.is_empty() => {
            let first = |is_partial| if is_partial { "only the first " } else { "" };
            let (mounts, units) = (count(before.mounts.len(), "mount"), count(before.active.len(), "systemd unit"));
            let (of_mounts, of_units) =
                (before.omits_mounts || after.omits_mounts, before.omits_units || after.omits_units);
            format!("host examined ({}{mounts}, {}{units})", first(of_mounts), first(of_units))
        }
        _ => "host not examined".to_owned(),
    }
}

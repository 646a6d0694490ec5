//! The Pending phase: a request that has not changed the cluster yet.

use std::ops::ControlFlow::{Break, Continue};

use jiff::Timestamp;

use crate::api::host::REBOOT_REQUIRED;
use crate::api::v1alpha1::{Limits, MatrixStatus, NodeStatus, WindowStatus};
use crate::api::{
    Action, Finding, GateId, Lenient, Moment, Outcome, Phase, Reason, Strategy, Time, Trigger, UnknownName, after,
};
use crate::config::Scope;
use crate::drain::DrainView;
use crate::facts::Node;
use crate::gates;
use crate::run::actions::kured::{commit, request, sentinel};
use crate::run::effect::Effect;
use crate::run::input::StepInput;
use crate::run::queue::{approval, stability, turn, waited};
use crate::run::record::findings;
use crate::run::state::placement::{self, LeaderPosition};
use crate::run::state::{self, FAST_POLL_SECONDS, POLL_SECONDS, Run, Target};
use crate::run::steps::{addresses, drain, host, pre_pull};
use crate::run::transition::{Flow, Next, Transition, end, stay, stays};
use crate::scheduling::fleet::{self, Quorums};
use crate::scheduling::queue::{Request, Wait};
use crate::scheduling::requests::reboot_file;
use crate::scheduling::roll::Turn;
use crate::scheduling::windows::WindowState;

/// Seconds between evaluations of an unattended request while no window is open.
const CLOSED_WINDOW_POLL_SECONDS: i64 = 600;
/// Seconds between evaluations of a blocked unattended request while a window is open. Each evaluation runs all gates,
/// including the matrix, and most blocks take minutes to resolve. Manual requests are evaluated more often.
const OPEN_WINDOW_POLL_SECONDS: i64 = 30;

pub fn step(run: &mut Run<'_>) -> Next {
    if run.status.step_started_at.is_none() {
        run.status.step_started_at = Some(Time::from(run.input.now));
        run.status.phase = Phase::Pending.into();
        run.note("requested");
    }
    if run.is_deleted() {
        return end(Phase::Cancelled, Outcome::RecordDeleted, "the Maintenance was deleted before it started");
    }
    if let Some(command) = &run.input.maintenance.spec.cancel {
        let why = format!("cancelled by {} before it started", command.author());
        return end(Phase::Cancelled, Outcome::Cancelled, why);
    }
    if let Some(earlier) = cancelled_original(run) {
        let why = format!("the request {earlier}, which this one repeats, was cancelled");
        return end(Phase::Cancelled, Outcome::Cancelled, why);
    }
    if let Some(newer) = &run.input.maintenance.spec.superseded_by {
        let why = format!("superseded by {newer}");
        return end(Phase::Cancelled, Outcome::Superseded, why);
    }
    if let Some(why) = run.roll_stop() {
        return end(Phase::Cancelled, Outcome::RollStopped, why);
    }
    if let Some(why) = run.early_command_error() {
        return end(Phase::Failed, Outcome::ActionNotStarted, why);
    }
    let scope = match (Scope::find(run.input.settings, &run.input.maintenance.spec.scope), run.action()) {
        (Ok(scope), Ok(action)) => match validate_action(run, action, &scope) {
            Ok(()) => scope,
            Err(why) => return end(Phase::Failed, Outcome::ActionNotStarted, why),
        },
        (Err(error), _) | (_, Err(error)) => {
            return end(Phase::Failed, Outcome::ActionNotStarted, error.to_string());
        }
    };
    if let Err(error) = freeze(run, &scope) {
        return end(Phase::Failed, Outcome::ActionNotStarted, error.to_string());
    }
    let node = match run.target() {
        Target::Found(node) => node,
        Target::Gone => {
            let why = format!("node {} not found", run.node_name());
            return end(Phase::Failed, Outcome::NodeReplaced, why);
        }
        Target::Unknown => return wait_or_time_out(run, "cannot read the nodes"),
    };
    run.status.pool = run.input.settings.pool_of(node).map_or_default(|pool| pool.name.clone());
    if let Some(why) = request::withdrawal_reason(run, node) {
        return end(Phase::Cancelled, Outcome::WishWithdrawn, why);
    }
    wait_for_roll(run)?;
    if let Some(why) = sentinel::start_error(run, node) {
        return end(Phase::Failed, Outcome::ActionNotStarted, why);
    }
    if node.boot_id.is_empty() {
        return wait_or_time_out(run, "the node reports no boot ID, so a reboot cannot be verified");
    }
    run.notify_repeat();
    count_outages(run);
    let unapproved = approval::update(run, node);
    let mut findings = run.findings(Moment::Start);
    if Run::worst(&findings).is_none() {
        findings.extend(host::request::known_blocker(run, node).or_else(|| pre_pull::known_blocker(run)));
    }
    if let Some(window) = &unapproved {
        approval::request(run, window, &findings);
    }
    require_gates(run, &findings)?;
    let obstacle = commit::existing_lock_reason(run).or_else(|| sentinel::unconfirmed_reason(run));
    if let Some(why) = obstacle.or_else(|| unknown_members(run)) {
        run.status.set_wait(&why);
        return wait_while_blocked(run, &why);
    }
    wait_in_queue(run)?;
    match run.leader_position() {
        LeaderPosition::HandsOver => return hand_over(run),
        LeaderPosition::Waits => return wait_for_other_replica(run),
        LeaderPosition::Elsewhere | LeaderPosition::Alone | LeaderPosition::Stuck => {}
    }
    if let Some(until) = stability::wait_ends(run) {
        return wait_for_storage(run, until);
    }
    if turn::has_expired(run) {
        return wait_or_time_out(run, &expiry_cause(run));
    }
    if !run.has_finalizer() {
        run.emit(Effect::AddFinalizer);
        return run.wait(0);
    }
    // The pulls are first, because a report of the host is valid for less than a minute.
    pre_pull::require_images(run)?;
    if let Some(finding) = host::request::require_report(run, node)? {
        findings.push(finding);
        require_gates(run, &findings)?;
    }
    if run.status.host.as_ref().and_then(|host| host.latest_report()).is_some_and(|report| report.graceful_shutdown) {
        // No pod can stay on this host, which the gates may not have known before its report.
        findings.retain(|finding| finding.gate != GateId::Workloads);
        findings.extend(run.findings(Moment::Start).into_iter().filter(|finding| finding.gate == GateId::Workloads));
        require_gates(run, &findings)?;
    }
    if reboot_file::is_gone(&run.input.maintenance.spec, &run.status) {
        return end(
            Phase::Cancelled,
            Outcome::WishWithdrawn,
            format!("{REBOOT_REQUIRED} no longer exists on the node"),
        );
    }
    start(run, node, &findings)
}

/// Why a manual request that nothing blocks in this step has not started.
fn expiry_cause(run: &Run<'_>) -> String {
    let mut stored = run.input.maintenance.status.iter().flat_map(|status| &status.findings);
    match stored.find(|finding| finding.blocks()) {
        Some(finding) => format!("it last waited because {}", finding.message),
        None if pre_pull::is_in_progress(&run.status) => {
            let images = run.status.pre_pull.iter().flat_map(|state| state.unfinished());
            format!("the pull of {} has not finished", crate::text::list(images, 3))
        }
        None if host::is_in_progress(&run.status) => "its host is still being examined".to_owned(),
        None => "no leader could start it in time".to_owned(),
    }
}

/// Stores the findings, and waits while one of them blocks.
fn require_gates(run: &mut Run<'_>, findings: &[Finding]) -> Flow {
    let changed = run.store_findings(findings);
    stability::observe(run, findings);
    let Some(worst) = Finding::first_cause(findings) else { return Continue(()) };

    run.blocker = Some(worst.into());
    let why = format!("{} ({}): {}", worst.gate, worst.reason, worst.cause());
    // A message that contains an age would change on every poll and cause a write each time.
    if changed || run.status.blocked_since.is_none() {
        run.status.set_wait(&why);
    }
    let next = wait_while_blocked(run, &why);
    wake_after_soak(run, findings);
    next
}

/// The request that this one repeats, if a user cancelled it while the leader created this one.
fn cancelled_original<'a>(run: &Run<'a>) -> Option<&'a str> {
    let name = run.input.maintenance.annotation(crate::api::names::ANNOTATION_REPEATS)?;
    let mut all = run.input.facts.maintenances.valid();
    all.any(|other| other.metadata.name == name && other.request.is_cancelled).then_some(name)
}

/// Stores what the queue needs to know of the node's pods. The other requests read only their own node's.
fn count_outages(run: &mut Run<'_>) {
    let StepInput { facts, settings, now, .. } = *run.input;
    if let Some(counts) = crate::drain::primaries(facts)
        && run.trigger() != Trigger::Manual
    {
        run.status.primaries = counts.get(run.node_name()).copied().unwrap_or(0);
    }
    if !settings.drain.steer || run.trigger() == Trigger::Manual {
        run.status.pods_with_outage = None;
    } else if state::listed(run).is_ok_and(|own| !Request::from(own).is_count_final(facts)) {
        let count = crate::drain::pods_with_outage(facts, settings, run.node_name(), now);
        run.status.pods_with_outage = count.or(run.status.pods_with_outage);
    }
}

fn wait_while_blocked<T>(run: &mut Run<'_>, why: &str) -> Flow<T> {
    run.status.healthy_since = None;
    run.status.blocked_since.get_or_insert_with(|| Time::from(run.input.now));
    wait_or_time_out(run, why)
}

/// Waits while it is not the request's turn in its roll, or no longer. The wait counts as a block, so that a replica on
/// the node may lead meanwhile.
fn wait_for_roll(run: &mut Run<'_>) -> Flow {
    if let Some(Wait { why, .. }) = run.roll_wait() {
        run.status.set_wait(&why);
        let next = wait_while_blocked(run, &why);
        if run.turn() == Some(Ok(Turn::Incomplete)) {
            run.requeue_in(FAST_POLL_SECONDS);
        }
        return next;
    }
    Continue(())
}

/// The request keeps its place in the queue meanwhile.
fn wait_for_storage(run: &mut Run<'_>, end: Timestamp) -> Next {
    let time = crate::text::duration(run.settings().settle_for_seconds);
    let why = format!("Longhorn has recovered and must stay healthy for {time}, until {end}");
    let before = std::mem::take(&mut run.status.message);
    run.status.set_wait(&why);
    if run.status.message != before {
        run.note(run.status.message.clone());
    }
    let next = wait_or_time_out(run, &why);
    run.requeue_in(POLL_SECONDS);
    run.wake_at = run.wake_at.min(end);
    next
}

/// Nothing in the cluster changes when a soak ends, so no watch reports it.
fn wake_after_soak(run: &mut Run<'_>, findings: &[Finding]) {
    let soaks =
        findings.iter().filter(|finding| matches!(finding.reason, Reason::PoolCanaryPending | Reason::PoolSoaking));
    run.wake_at = soaks.filter_map(|soak| soak.outlook.as_ref()?.wait_ends).fold(run.wake_at, Timestamp::min);
}

/// Why the members of the node cannot be stored. Later runs rely on them, even if this one is the first.
fn unknown_members(run: &Run<'_>) -> Option<String> {
    let facts = run.input.facts;
    let is_known = facts.target_pods.known().is_some()
        && facts.pod_disruption_budgets.known().is_some()
        && facts.replica_sets.known().is_some();
    (run.input.settings.is_parallel() && !is_known).then(|| "cannot read the workloads of the node".to_owned())
}

/// Waits while it is another request's turn. A long wait counts as a block, so that a replica on the node may lead
/// meanwhile.
fn wait_in_queue(run: &mut Run<'_>) -> Flow {
    let now = Time::from(run.input.now);
    if run.input.settings.is_parallel() {
        run.status.healthy_since.get_or_insert_with(|| now.clone());
    }
    let blocked_since = run.status.blocked_since.take();
    let Some(Wait { why, is_long }) = turn::queue_wait(run) else { return Continue(()) };
    run.status.blocked_since = is_long.then(|| blocked_since.unwrap_or(now));
    run.status.set_wait(&why);
    if let WindowState::Open(open) = windows_now(run) {
        waited::record(run, &open, &why);
    }
    run.wait(POLL_SECONDS)
}

/// The leader's pod is on the target. Hands over to another replica once no other run is in flight.
fn hand_over(run: &mut Run<'_>) -> Next {
    let busy = placement::others_in_flight(run);
    let what = if busy { "after the run in flight ends" } else { "now" };
    run.status
        .set_wait(&format!("the leader's pod runs on {}; handing over to another replica {what}", run.node_name()));
    let next = wait_or_time_out(run, "the leader's pod runs on the node, and no other replica has taken over");
    run.hand_over = !busy && stays(&next) && run.status.phase == Phase::Pending;
    next
}

/// Every other replica declines the Lease until the run on its own node ends.
fn wait_for_other_replica(run: &mut Run<'_>) -> Next {
    run.status.set_wait(&format!(
        "the leader's pod runs on {}; another replica can take over after the run on its own node ends",
        run.node_name()
    ));
    wait_or_time_out(run, "the leader's pod runs on the node, and every other replica had a run on its own node")
}

fn validate_action(run: &Run<'_>, action: Action, scope: &Scope) -> Result<(), String> {
    let pod = &run.input.settings.action.pod;
    match action {
        Action::Pod if !pod.enabled => Err("action `pod` is not enabled: set [action.pod] enabled = true".to_owned()),
        Action::Kured if !scope.reboots => {
            Err(format!("kured can only reboot, and scope {} does not reboot: choose another action", scope.name))
        }
        Action::Pod | Action::External | Action::Kured => Ok(()),
    }
}

/// Copies the strategy and timeouts into the status, so that configuration changes do not affect this run.
fn freeze(run: &mut Run<'_>, scope: &Scope) -> Result<(), UnknownName> {
    let settings = run.settings();
    let chosen = run.input.maintenance.spec.strategy.as_ref().map(Lenient::get).transpose()?;
    // The operator may upgrade the scope's strategy to a drain, but never downgrade it.
    let strategy = if chosen == Some(Strategy::Drain) { Strategy::Drain } else { scope.strategy };
    run.status.strategy = strategy.into();
    run.status.reboots = scope.reboots;
    run.status.config_hash = run.input.settings.hash();
    run.status.limits = Some(Limits {
        drain_seconds: settings.drain_timeout_seconds,
        handover_seconds: settings.handover_timeout_seconds,
        return_seconds: settings.return_timeout_seconds.saturating_add(run.kured_delay_seconds()),
        verify_seconds: settings.verify_timeout_seconds,
        settle_seconds: settings.settle_timeout_seconds,
    });
    Ok(())
}

/// Schedules the next evaluation of a blocked request. A manual request is cancelled after the start timeout, so that
/// its node does not reboot hours after the operator stopped waiting.
fn wait_or_time_out<T>(run: &mut Run<'_>, why: &str) -> Flow<T> {
    match run.trigger() {
        Trigger::Manual if turn::has_timed_out(run) => {
            let text = match turn::start_timeout(run) {
                0 => format!("could not start: {why}"),
                seconds => format!("could not start within {}: {why}", crate::text::duration(seconds)),
            };
            return end(Phase::Cancelled, Outcome::StartTimeout, text);
        }
        Trigger::Manual => run.requeue_in(POLL_SECONDS),
        Trigger::Unattended => schedule_by_window(run, why),
    }
    stay()
}

/// The window in which an unattended run starts. `None` for a manual run or an overridden window.
fn start_window(run: &Run<'_>) -> Option<WindowStatus> {
    if run.trigger() == Trigger::Manual {
        return None;
    }
    match windows_now(run) {
        WindowState::Open(open) => {
            Some(WindowStatus { occurrence: open.occurrence.id(), ends_at: Time::from(open.ends_at) })
        }
        WindowState::Closed(_) => None,
    }
}

fn windows_now(run: &Run<'_>) -> WindowState {
    fleet::schedule_of(run.input.facts, run.input.settings, run.node_name()).state(run.input.now)
}

/// Polls a blocked request slowly. Outside a window, also wakes when the next one opens.
fn schedule_by_window(run: &mut Run<'_>, why: &str) {
    // Assign directly, because the default poll interval is shorter.
    run.wake_at = match windows_now(run) {
        WindowState::Open(open) => {
            waited::record(run, &open, why);
            after(run.input.now, OPEN_WINDOW_POLL_SECONDS)
        }
        WindowState::Closed(closed) => {
            let latest = after(run.input.now, CLOSED_WINDOW_POLL_SECONDS);
            closed.next.map_or(latest, |next| latest.min(next.starts_at))
        }
    };
}

fn start(run: &mut Run<'_>, node: &Node, findings: &[Finding]) -> Next {
    let (facts, settings, name) = (run.input.facts, run.input.settings, run.node_name());
    let members = settings.is_parallel().then(|| Quorums::around(facts, settings, name).members(name).clone());
    let view = drain::view(run);
    let stays = view.as_ref().map_or_default(DrainView::stay_decisions);
    let served_at = view.as_ref().map_or_default(DrainView::served_at).into_iter();
    let served_at = served_at.filter(|(workload, _)| !addresses::is_known(run, workload));
    let served_at = served_at.map(|(workload, address)| (workload.to_string(), address)).collect();

    run.status.node = Some(NodeStatus {
        uid: node.metadata.uid.clone(),
        boot_id_before: node.boot_id.clone(),
        addresses_before: node.addresses(),
        shared_addresses: facts.nodes.shared_addresses(node),
        devices_before: node.devices.offered(),
        kernel_before: node.kernel_version.clone(),
        kubelet_before: node.kubelet_version.to_string(),
        runtime_before: node.runtime_version.to_string(),
        architecture: node.software().architecture,
        // Use the field only, because the taint lags behind it. This run's own cordon does not count.
        was_unschedulable: node.unschedulable && !run.owns_cordon(node),
        daemon_sets: gates::daemon_sets_of(&run.input.facts.target_pods, run.node_name()),
        static_pods: gates::ready_static_pods(&run.input.facts.target_pods, run.node_name()),
        stays,
        served_at,
        members: members.unwrap_or_default(),
        ..NodeStatus::default()
    });
    run.status.window = start_window(run);
    run.status.waited = None;
    run.status.storage_wait = None;
    run.status.baseline = findings::statuses_of(findings);
    run.store_overridden();
    run.skip_unread(findings);
    host::request::start(run, node);
    pre_pull::warn(run);
    if let Some((before, broken)) = run.matrix_line() {
        run.status.matrix = Some(MatrixStatus { before, broken, ..MatrixStatus::default() });
    }
    run.warn_of_lasting_effects(findings);
    let spec = &run.input.maintenance.spec;
    for gate_override in &spec.overrides {
        run.warn(format!(
            "gate {} overridden by {}: {}",
            gate_override.gate,
            spec.author_of(gate_override),
            gate_override.reason
        ));
    }
    let why = format!(
        "gates passed; strategy {}, scope {}, action {}",
        run.strategy(),
        run.input.maintenance.spec.scope,
        run.input.maintenance.spec.action
    );
    Break(Transition::Start { why })
}

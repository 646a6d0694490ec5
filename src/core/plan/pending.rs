//! The Pending phase: a request that has not changed the cluster yet.

use jiff::Timestamp;

use super::persist::statuses_of;
use super::placement::{self, LeaderPosition};
use super::run::{FAST_POLL_SECONDS, POLL_SECONDS, Run, Target};
use super::{Effect, StepInput, approval, grant, kured_commit, sentinel, stability, waited};
use crate::api::v1alpha1::{Limits, MatrixStatus, NodeStatus, WindowStatus};
use crate::api::{
    Action, Finding, Lenient, Moment, Outcome, Phase, Reason, Strategy, Time, Trigger, UnknownName, after,
};
use crate::config::Scope;
use crate::facts::{Item, Maintenance, Node, Source};
use crate::gates;
use crate::scheduling::fleet::{self, Quorums};
use crate::scheduling::queue::{Queue, Request, Wait};
use crate::scheduling::roll::Turn;
use crate::windows::WindowState;

/// Seconds between evaluations of an unattended request while no window is open.
const CLOSED_WINDOW_POLL_SECONDS: i64 = 600;
/// Seconds between evaluations of a blocked unattended request while a window is open. Each evaluation runs all gates,
/// including the matrix, and most blocks take minutes to resolve. Manual requests are evaluated more often.
const OPEN_WINDOW_POLL_SECONDS: i64 = 30;
/// Seconds after its start timeout until a request of a roll ends although nothing blocks it. It was overlooked then.
const LATE_TURN_SECONDS: i64 = 300;

pub(super) fn step(run: &mut Run<'_>) {
    if run.status.step_started_at.is_none() {
        run.status.step_started_at = Some(Time::from(run.input.now));
        run.status.phase = Phase::Pending.into();
        run.note("requested");
    }
    if run.is_deleted() {
        run.end(Phase::Cancelled, Outcome::RecordDeleted.as_str(), "the Maintenance was deleted before it started");
        return;
    }
    if let Some(command) = &run.input.maintenance.spec.cancel {
        let why = format!("cancelled by {} before it started", command.author());
        run.end(Phase::Cancelled, Outcome::Cancelled.as_str(), why);
        return;
    }
    if let Some(earlier) = cancelled_original(run) {
        let why = format!("the request {earlier}, which this one repeats, was cancelled");
        return run.end(Phase::Cancelled, Outcome::Cancelled.as_str(), why);
    }
    if let Some(newer) = &run.input.maintenance.spec.superseded_by {
        let why = format!("superseded by {newer}");
        run.end(Phase::Cancelled, Outcome::Superseded.as_str(), why);
        return;
    }
    if let Some(why) = run.roll_stop() {
        return run.end(Phase::Cancelled, Outcome::RollStopped.as_str(), why);
    }
    if let Some(why) = run.early_command_error() {
        return run.end(Phase::Failed, Outcome::ActionNotStarted.as_str(), why);
    }
    let scope = match (Scope::find(run.input.settings, &run.input.maintenance.spec.scope), run.action()) {
        (Ok(scope), Ok(action)) => match validate_action(run, action, &scope) {
            Ok(()) => scope,
            Err(why) => return run.end(Phase::Failed, Outcome::ActionNotStarted.as_str(), why),
        },
        (Err(error), _) | (_, Err(error)) => {
            return run.end(Phase::Failed, Outcome::ActionNotStarted.as_str(), error.to_string());
        }
    };
    if let Err(error) = freeze(run, &scope) {
        return run.end(Phase::Failed, Outcome::ActionNotStarted.as_str(), error.to_string());
    }
    let node = match run.target() {
        Target::Found(node) => node,
        Target::Gone => {
            let why = format!("node {} not found", run.node_name());
            return run.end(Phase::Failed, Outcome::NodeReplaced.as_str(), why);
        }
        Target::Unknown => return wait_or_time_out(run, "cannot read the nodes"),
    };
    run.status.pool = run.input.settings.pool_of(node).map(|pool| pool.name.clone()).unwrap_or_default();
    if let Some(why) = grant::withdrawal_reason(run, node) {
        return run.end(Phase::Cancelled, Outcome::WishWithdrawn.as_str(), why);
    }
    if waits_for_roll(run) {
        return;
    }
    if let Some(why) = sentinel::start_error(run, node) {
        return run.end(Phase::Failed, Outcome::ActionNotStarted.as_str(), why);
    }
    if node.boot_id.is_empty() {
        return wait_or_time_out(run, "the node reports no boot ID, so a reboot cannot be verified");
    }
    run.notify_repeat();
    count_outages(run);
    let unapproved = approval::update(run, node);
    let findings = run.findings(Moment::Start);
    if let Some(window) = &unapproved {
        approval::request(run, window, &findings);
    }
    let changed = run.store_findings(&findings);
    stability::observe(run, &findings);
    if let Some(worst) = Run::worst(&findings) {
        let why = format!("{} ({}): {}", worst.gate, worst.reason, worst.cause());
        // A message that contains an age would change on every poll and cause a write each time.
        if changed || run.status.blocked_since.is_none() {
            run.status.set_wait(&why);
        }
        wait_while_blocked(run, &why);
        return wake_after_soak(run, &findings);
    }
    let obstacle = kured_commit::existing_lock_reason(run).or_else(|| sentinel::unconfirmed_reason(run));
    if let Some(why) = obstacle.or_else(|| unknown_members(run)) {
        run.status.set_wait(&why);
        return wait_while_blocked(run, &why);
    }
    if waits_in_queue(run) {
        return;
    }
    match run.leader_position() {
        LeaderPosition::HandsOver => return hand_over(run),
        LeaderPosition::Waits => return wait_for_other_replica(run),
        LeaderPosition::Elsewhere | LeaderPosition::Alone | LeaderPosition::Stuck => {}
    }
    if let Some(end) = stability::wait_ends(run) {
        return wait_for_storage(run, end);
    }
    if !run.has_finalizer() {
        run.emit(Effect::AddFinalizer);
        run.requeue_in(0);
        return;
    }
    start(run, node, &findings);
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
    if let Some(counts) = crate::drain::primaries(facts).filter(|_| run.trigger() != Trigger::Manual) {
        run.status.primaries = counts.get(run.node_name()).copied().unwrap_or(0);
    }
    if !settings.drain.steer || run.trigger() == Trigger::Manual {
        run.status.pods_with_outage = None;
    } else if listed(run).is_ok_and(|own| !Request::from(own).is_count_final(facts)) {
        let count = crate::drain::pods_with_outage(facts, settings, run.node_name(), now);
        run.status.pods_with_outage = count.or(run.status.pods_with_outage);
    }
}

fn wait_while_blocked(run: &mut Run<'_>, why: &str) {
    run.status.healthy_since = None;
    run.status.blocked_since.get_or_insert_with(|| Time::from(run.input.now));
    wait_or_time_out(run, why);
}

/// Whether it is not the request's turn in its roll, or no longer. The wait counts as a block, so that a replica on the
/// node may lead meanwhile.
fn waits_for_roll(run: &mut Run<'_>) -> bool {
    if let Some(Wait { why, .. }) = run.roll_wait() {
        run.status.set_wait(&why);
        wait_while_blocked(run, &why);
        if run.turn() == Some(Ok(Turn::Incomplete)) {
            run.requeue_in(FAST_POLL_SECONDS);
        }
        return true;
    }
    let is_late = run.roll().is_some() && has_waited(run, start_timeout(run).saturating_add(LATE_TURN_SECONDS));
    if is_late {
        wait_or_time_out(run, "no leader could start it when its turn came");
    }
    is_late
}

/// The request keeps its place in the queue meanwhile.
fn wait_for_storage(run: &mut Run<'_>, end: Timestamp) {
    let time = crate::text::duration(run.settings().settle_for_seconds);
    let why = format!("Longhorn has recovered and must stay healthy for {time}, until {end}");
    let before = std::mem::take(&mut run.status.message);
    run.status.set_wait(&why);
    if run.status.message != before {
        run.note(run.status.message.clone());
    }
    wait_or_time_out(run, &why);
    run.requeue_in(POLL_SECONDS);
    run.wake_at = run.wake_at.min(end);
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

/// Whether it is another request's turn. A long wait counts as a block, so that a replica on the node may lead meanwhile.
fn waits_in_queue(run: &mut Run<'_>) -> bool {
    let now = Time::from(run.input.now);
    if run.input.settings.is_parallel() {
        run.status.healthy_since.get_or_insert_with(|| now.clone());
    }
    let blocked_since = run.status.blocked_since.take();
    let Some(Wait { why, is_long }) = queue_wait(run) else { return false };
    run.status.blocked_since = is_long.then(|| blocked_since.unwrap_or(now));
    run.status.set_wait(&why);
    if let WindowState::Open(open) = windows_now(run) {
        waited::record(run, &open, &why);
    }
    run.requeue_in(POLL_SECONDS);
    true
}

/// Why this request must wait in the queue, if so. A manual request waits only for its roll.
pub(super) fn queue_wait(run: &Run<'_>) -> Option<Wait> {
    let StepInput { facts, settings, placement, now, .. } = *run.input;
    if run.trigger() == Trigger::Manual {
        return run.roll_wait();
    }
    let own = match listed(run) {
        Ok(own) => own,
        Err(wait) => return Some(wait),
    };
    let queue = Queue::new(facts, settings, placement.map(|leader| leader.node.as_str()), now);
    queue.wait(own, run.status.healthy_since.as_ref().and_then(Time::instant))
}

/// This request in a current list of all Maintenances. Fails if its place among them is unknown.
pub(super) fn listed<'a>(run: &Run<'a>) -> Result<&'a Maintenance, Wait> {
    let maintenances = &run.input.facts.maintenances;
    let Some(items) = run.current(maintenances, Maintenance::SPEC.max_age_seconds) else {
        return Err(Wait::short("cannot read the other requests"));
    };
    if let Some(Item::Malformed(malformed)) = items.iter().find(|item| matches!(item, Item::Malformed(_))) {
        return Err(Wait::short(format!("{} is malformed and may be ahead in the queue", malformed.object)));
    }
    let own = maintenances.valid().find(|listed| listed.metadata.name == run.name());
    own.ok_or_else(|| Wait::short("this Maintenance is not listed by the API yet"))
}

/// The leader's pod is on the target. Hands over to another replica once no other run is in flight.
fn hand_over(run: &mut Run<'_>) {
    let busy = placement::others_in_flight(run);
    let what = if busy { "after the run in flight ends" } else { "now" };
    run.status
        .set_wait(&format!("the leader's pod runs on {}; handing over to another replica {what}", run.node_name()));
    wait_or_time_out(run, "the leader's pod runs on the node, and no other replica has taken over");
    run.hand_over = !busy && phase_is_pending(run);
}

/// Every other replica declines the Lease until the run on its own node ends.
fn wait_for_other_replica(run: &mut Run<'_>) {
    run.status.set_wait(&format!(
        "the leader's pod runs on {}; another replica can take over after the run on its own node ends",
        run.node_name()
    ));
    wait_or_time_out(run, "the leader's pod runs on the node, and every other replica had a run on its own node");
}

fn phase_is_pending(run: &Run<'_>) -> bool {
    run.status.phase == Phase::Pending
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
fn wait_or_time_out(run: &mut Run<'_>, why: &str) {
    match run.trigger() {
        Trigger::Manual if has_timed_out(run) => {
            let text = format!("could not start within {}: {why}", crate::text::duration(start_timeout(run)));
            run.end(Phase::Cancelled, Outcome::StartTimeout.as_str(), text);
        }
        Trigger::Manual => run.requeue_in(POLL_SECONDS),
        Trigger::Unattended => schedule_by_window(run, why),
    }
}

fn start_timeout(run: &Run<'_>) -> i64 {
    run.input.maintenance.spec.start_timeout_seconds.unwrap_or(run.settings().start_timeout_seconds)
}

/// Whether a manual request has waited for its start timeout.
pub(super) fn has_timed_out(run: &Run<'_>) -> bool {
    has_waited(run, start_timeout(run))
}

/// Whether a manual request has waited this long. In a roll, the time counts from its turn. An unparsable start time
/// counts as timed out.
fn has_waited(run: &Run<'_>, seconds: i64) -> bool {
    let turn = match run.turn() {
        None => None,
        Some(Ok(Turn::Now(since))) => since,
        Some(Err(_)) if run.roll().is_some_and(|roll| roll.position == 1) => None,
        Some(_) => return false,
    };
    let started = run.status.step_started_at.as_ref().and_then(Time::instant);
    run.trigger() == Trigger::Manual
        && started.is_none_or(|started| run.input.now >= after(started.max(turn.unwrap_or(started)), seconds))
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

fn start(run: &mut Run<'_>, node: &Node, findings: &[Finding]) {
    let (facts, settings, name) = (run.input.facts, run.input.settings, run.node_name());
    let members = settings.is_parallel().then(|| Quorums::around(facts, settings, name).members(name).clone());
    run.status.node = Some(NodeStatus {
        uid: node.metadata.uid.clone(),
        boot_id_before: node.boot_id.clone(),
        addresses_before: node.addresses(),
        shared_addresses: facts.nodes.shared_addresses(node),
        devices_before: node.devices.offered(),
        kernel_before: node.kernel_version.clone(),
        // Use the field only, because the taint lags behind it. This run's own cordon does not count.
        was_unschedulable: node.unschedulable && !run.owns_cordon(node),
        daemon_sets: gates::daemon_sets_of(&run.input.facts.target_pods, run.node_name()),
        static_pods: gates::ready_static_pods(&run.input.facts.target_pods, run.node_name()),
        members: members.unwrap_or_default(),
        ..NodeStatus::default()
    });
    run.status.window = start_window(run);
    run.status.waited = None;
    run.status.storage_wait = None;
    run.status.baseline = statuses_of(findings);
    run.store_overridden();
    if let Some((before, broken)) = run.matrix_line() {
        run.status.matrix = Some(MatrixStatus { before, broken, ..MatrixStatus::default() });
    }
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
    run.enter(Phase::Cordoning, why);
    run.notify_started();
    run.requeue_in(FAST_POLL_SECONDS);
}

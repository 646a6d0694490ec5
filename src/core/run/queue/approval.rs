//! Mode `approve`: an unattended request starts only with an approval for its node's boot and for one window.
//!
//! The leader binds each new `spec.approved` to the current boot, and to the window in which the request can start
//! next. The approval is valid for as long as both stay the same. Its timestamp can only shorten that: an approval
//! whose window passed before a leader read it is for no window.
//!
//! - An approval is for the node's current boot and for one window: the open one if the run can still start in it, and
//!   otherwise the next one.
//! - It lapses when the node reboots, or when that window is full, stopped or too short for the run. A run that fails
//!   uses it up.
//! - maint asks once for each window. After the first time it asks between 09:00 and 21:00 in the window's zone, unless
//!   the window opens before. It does not ask during a halt, for a node on hold, or while the breaker is open.
//! - The notification's expected start assumes that you approve all requests. Above 250 nodes it has none.
//! - Requests from `maint reboot` need an approval only with `--tonight`.
//! - `maint cancel` ends a request. To withdraw only the approval, remove `spec.approved` before the run starts.
//!
//! You can also set `spec.approved: {by: NAME, at: TIME}` with kubectl. The same rules apply, and `status.approval`
//! shows the result. The approval is ignored if `at` is not an RFC 3339 time, or if a window has passed since then.

use jiff::Timestamp;

use crate::api::v1alpha1::{ApprovalStatus, OperatorCommand, WindowSpan};
use crate::api::{Finding, GateId, MessageKind, Moment, Reason, Status, Strategy, Time, Trigger};
use crate::config::Mode;
use crate::drain::{DrainInput, DrainPlan, DrainView, StayInput, WarningKind};
use crate::facts::Node;
use crate::gates;
use crate::messages::run::ApprovalPlan;
use crate::run::input::{ExpectedRun, Turn};
use crate::run::state::Run;
use crate::scheduling::windows::{self, Occurrence, Schedule, WindowState};
use crate::text::list;

/// The most nodes that a notification names.
const MAX_NODES: usize = 4;

impl ExpectedRun {
    fn describe(&self, window: &Occurrence) -> String {
        match self {
            Self::Starts(Turn { at, before }) => {
                let start = format!("expected to start {}", windows::local_time(*at, &window.zone));
                if before.is_empty() {
                    start
                } else {
                    format!("{start}, after {} if approved", list(before, MAX_NODES))
                }
            }
            Self::Blocked(finding) => {
                format!("not expected to start even if approved ({}): {}", finding.reason, finding.cause())
            }
            Self::LeftOut(why) => format!("not expected to start in this window if all requests are approved: {why}"),
        }
    }
}

/// The window in which a request can start next.
pub struct NextWindow {
    occurrence: Occurrence,
    /// Another window is open, but the request cannot start in it.
    follows_open: bool,
}

/// Updates `status.approval`, which gate `control` reads. Returns the window that still needs an approval, if any.
pub fn update(run: &mut Run<'_>, node: &Node) -> Option<NextWindow> {
    if run.input.settings.mode != Mode::Approve || run.trigger() == Trigger::Manual {
        if run.status.approval.take().is_some() {
            resolve(run, false, format!("the mode is {}", run.input.settings.mode));
        }
        return None;
    }
    let before = run.status.approval.clone().unwrap_or_default();
    // Without the earlier runs, it is unknown whether the open window is used up. The gates block meanwhile.
    run.input.facts.maintenances.known()?;
    let schedule = run.input.settings.schedule_for(node);
    let next = next_window(&schedule, run.input.now, is_used_up(run));
    let window = next.as_ref().map(|next| &next.occurrence);
    let id = window.map_or_default(Occurrence::id);
    let mut approval = ApprovalStatus { window: window.map(span_of), ..before.clone() };
    let command = run.input.maintenance.spec.approved.as_ref();
    let is_new = command.is_some_and(|command| !command.is_handled(before.handled.as_ref()));
    if let Some(command) = command
        && is_new
    {
        approval.approved_for = if is_current(&schedule, command, run.input.now) { id.clone() } else { String::new() };
        (approval.handled, approval.boot_id) = (Some(command.clone()), node.boot_id.clone());
    }
    let has_window = window.is_some() && approval.approved_for == id;
    approval.valid = command.is_some() && has_window && approval.boot_id == node.boot_id;
    let by = approval.handled.as_ref().map_or_default(OperatorCommand::author);
    if let Some(window) = window
        && approval.valid
    {
        if is_new || !before.valid {
            run.note(format!("approved by {by} for window {id}"));
            resolve(run, true, format!("{by} approved it for {}", describe(window)));
        }
    } else if is_new {
        run.note(format!("ignored the approval by {by}: its time is invalid, or it is for no upcoming window"));
    } else if before.valid {
        let why = match command {
            None => "was removed".to_owned(),
            Some(_) if has_window => "lapsed, because the node rebooted".to_owned(),
            Some(_) => format!("lapsed, because the run did not start in window {}", approval.approved_for),
        };
        run.note(format!("the approval by {by} {why}"));
        approval.notified_for.clear();
    }
    let is_valid = approval.valid;
    run.status.approval = Some(approval);
    if is_valid { None } else { next }
}

/// Whether the earlier runs of the open window leave no room for this one.
fn is_used_up(run: &Run<'_>) -> bool {
    let finding = run.with_gate_input(Moment::Start, |input| gates::spec_of(GateId::Window)?.evaluate(input));
    finding.is_some_and(|finding| {
        matches!(finding.reason, Reason::WindowFull | Reason::WindowStopped | Reason::WindowTried)
    })
}

/// The window that is open at `at` if a run can still start in it, and otherwise the next one.
fn next_window(schedule: &Schedule<'_>, at: Timestamp, is_used_up: bool) -> Option<NextWindow> {
    let follows_open = match schedule.state(at) {
        WindowState::Open(open) if at <= open.latest_start && !is_used_up => {
            return Some(NextWindow { occurrence: open.occurrence, follows_open: false });
        }
        WindowState::Open(_) => true,
        WindowState::Closed(_) => false,
    };
    let (occurrence, _) = schedule.next_start(at)?;
    Some(NextWindow { occurrence, follows_open })
}

/// Whether no window has passed since the approval was given.
fn is_current(schedule: &Schedule<'_>, command: &OperatorCommand, now: Timestamp) -> bool {
    let id = |at| next_window(schedule, at, false).map(|next| next.occurrence.id());
    command.at.instant().is_some_and(|at| id(at.min(now)) == id(now))
}

fn span_of(window: &Occurrence) -> WindowSpan {
    WindowSpan { occurrence: window.id(), starts_at: Time::from(window.starts_at), ends_at: Time::from(window.ends_at) }
}

fn describe(window: &Occurrence) -> String {
    let (from, to) =
        (windows::local(window.starts_at, &window.zone), windows::local_time(window.ends_at, &window.zone));
    format!("window {}, {from} to {to}", window.window)
}

/// Ends the open request for an approval, if there is one.
fn resolve(run: &mut Run<'_>, is_approved: bool, why: String) {
    run.notify_end(run.messages().approval_ended(is_approved, why), Reason::ApprovalRequired.as_str());
}

/// Asks for an approval, once per window. The first time is when the request appears. After a window that the request
/// could not use, maint waits for the day, unless the next window opens before.
pub fn request(run: &mut Run<'_>, next: &NextWindow, findings: &[Finding]) {
    let (window, now, id) = (&next.occurrence, run.input.now, next.occurrence.id());
    let Some(approval) = run.status.approval.as_ref().filter(|approval| approval.notified_for != id) else { return };
    let blocks = |reason: Reason| findings.iter().any(|finding| finding.blocks() && finding.reason == reason);
    // A halt, a hold or the breaker hides this reason, and an approval would not help then.
    if !blocks(Reason::ApprovalRequired) || blocks(Reason::KuredWishUnconfirmed) {
        return;
    }
    let is_first = approval.notified_for.is_empty() && approval.handled.is_none() && !next.follows_open;
    if !is_first && window.can_wait_for_day(now) {
        return;
    }
    let expected = run.expected.map(|expected| expected.describe(window));
    let request = run.messages().approval(&describe(window), expected, &plan(run, findings));
    run.notify(request.resolves(run.open_notifications(MessageKind::Approval)));
    run.asks_for_approval = true;
    run.status.approval.get_or_insert_default().notified_for = id;
}

/// The strategy, the pods to evict, and what the drain and the gates warn about.
fn plan<'a>(run: &Run<'_>, findings: &'a [Finding]) -> ApprovalPlan<'a> {
    let (settings, strategy) = (run.input.settings, run.strategy());
    let mut found: Vec<&Finding> = findings.iter().filter(|finding| finding.status >= Status::Warn).collect();
    found.retain(|finding| !matches!(finding.gate, GateId::Control | GateId::Window));
    if let Some(ExpectedRun::Blocked(named)) = run.expected {
        found.retain(|finding| finding.reason != named.reason);
    }
    found.sort_by_key(|finding| std::cmp::Reverse(finding.status));

    let scope = run.scope();
    let stay = StayInput { scope: Some(&scope), ..StayInput::default() };
    let input =
        DrainInput { action: run.action().ok(), stay, ..DrainInput::new(run.node_name(), settings, run.input.now) };
    let view = (strategy == Strategy::Drain).then(|| DrainView::build(run.input.facts, &input));
    let drain = view.map(|view| view.map(|view| DrainPlan::from_view(&view, settings.run.drain_timeout_seconds)));

    let mut warnings = Vec::new();
    if let Some(Ok(drain)) = &drain {
        // A gate reports a long grace period too, unless it has a worse problem.
        let long_grace = findings.iter().find(|finding| finding.reason == Reason::GraceTooLong);
        let reported = long_grace.and_then(|finding| finding.evidence.first()).map(|evidence| &evidence.object);
        let own = drain.other_warnings().filter(|warning| {
            warning.kind != WarningKind::LongGrace || reported.is_none_or(|object| *object != warning.object)
        });
        warnings.extend(own.map(|warning| format!("{} {}", warning.object, warning.message)));
    }
    ApprovalPlan { strategy, drain, findings: found, warnings }
}

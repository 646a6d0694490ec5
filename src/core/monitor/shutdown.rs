//! Lets pods start after a shutdown, and sees to it that the cluster never stays stopped unnoticed.
//!
//! Some polls return the pods to their nodes, one removes the policy, a later one finds it gone and stores the end, and the
//! next closes the report and starts the post-check. So the removal of the policy by a user has the same effect, and a new
//! leader can continue anywhere.

mod watch;

use jiff::Timestamp;

use self::watch::{RELEASE_SECONDS, Wait, Watch};
use super::Input;
use super::reports::{self, Update};
use crate::api::{MessageKind, NextStep, Reason, ReportKind, Shutdown, ShutdownFailure, StoppedPod, Verdict, after};
use crate::command;
use crate::config::Severity;
use crate::facts::{Observation, Restriction, ShutdownPolicy};
use crate::notification::{self, Notification};
use crate::shutdown::{Binding, Start, StartStep, policy, release};
use crate::text::{duration, list};

/// For how long the service tries to remove the policy before it tells the user.
const LIFT_SECONDS: i64 = 60;
/// How long after the shutdown the user is told that no node has rebooted.
const REMINDER_SECONDS: i64 = 1_800;
/// The most nodes or databases that a notification names.
const MAX_NAMES: usize = 10;

/// What one poll does about the shutdown.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Effects {
    pub report: Option<Update>,
    /// The shutdown whose start must be stored.
    pub starting: Option<Timestamp>,
    /// The pods to return to their nodes.
    pub bindings: Vec<Binding>,
    /// The policy to remove.
    pub lift: Option<ShutdownPolicy>,
    /// The shutdown whose end must be stored.
    pub ended: Option<Timestamp>,
    /// Whether a node has booted, so that the next poll should come soon.
    pub has_booted: bool,
}

/// What this leader knows of the active shutdown.
#[derive(Debug, Clone, Default)]
pub(super) struct Memory {
    /// The start time of that shutdown.
    since: Option<Timestamp>,
    watch: Watch,
    starting: Option<Starting>,
}

impl Memory {
    /// Whether this leader performs the start.
    pub(super) const fn is_starting(&self) -> bool {
        self.starting.is_some()
    }
}

/// The start that this leader performs.
#[derive(Debug, Clone, Default)]
struct Starting {
    start: Start,
    /// When it first tried to remove the policy.
    lifting_since: Option<Timestamp>,
}

/// Whether a shutdown has ended that no post-check has followed yet.
pub(super) fn has_just_ended(input: &Input<'_>) -> bool {
    input.facts.config_maps.is_complete()
        && !input.facts.shutdown(input.settings).is_set()
        && reports::open(input.reports, ReportKind::Shutdown).is_some()
}

pub(super) fn step(input: &Input<'_>, memory: &mut Memory) -> Effects {
    let stored = input.facts.shutdown(input.settings);
    let since = stored.active().map(|shutdown| shutdown.since);
    if input.facts.config_maps.known().is_some() && since != memory.since {
        *memory = Memory { since, ..Memory::default() };
    }

    match stored {
        Restriction::Active(shutdown) if input.facts.nodes.known().is_some() => active(input, &shutdown, memory),
        Restriction::Unreadable { error, .. } => {
            let mut update = reports::open_or_new(input, ReportKind::Shutdown);
            (update.1.verdict, update.1.message) = (Verdict::Unknown.to_string(), format!("the shutdown {error}"));
            let cause = update.1.message.clone();
            alert(input, &mut update, "the cluster may be shut down", cause);
            Effects { report: Some(update), ..Effects::default() }
        }
        ended => {
            Effects { report: has_just_ended(input).then(|| close(input, ended.document())), ..Effects::default() }
        }
    }
}

fn active(input: &Input<'_>, shutdown: &Shutdown, memory: &mut Memory) -> Effects {
    let Input { facts, settings, now, .. } = *input;
    let awaited = release::awaited(shutdown, facts, settings);

    let mut update = reports::open_or_new(input, ReportKind::Shutdown);
    reports::name_after(&mut update, ReportKind::Shutdown, shutdown.since, input);
    let is_new = update.1.check.is_none();
    let check = update.1.check.get_or_insert_default();
    let wait = memory.watch.observe(input, shutdown, check);
    let has_booted = wait != Wait::ForPowerOff;

    // Once a pod may have started, waiting protects nothing.
    let is_overdue = matches!(wait, Wait::Until(deadline) if now >= deadline);
    let is_due = shutdown.is_starting || memory.is_starting() || is_overdue || (has_booted && awaited.is_none());
    let is_lifted = matches!(facts.shutdown_policy, Observation::Absent { .. }) && (shutdown.has_policy || is_due);
    if is_lifted {
        return Effects { ended: Some(shutdown.since), report: Some(update), has_booted: true, ..Effects::default() };
    }

    // The cause is what pods start without, if the deadline is why they do. A new leader has a later one.
    let is_forced = is_overdue || (shutdown.is_starting && !check.cause.is_empty());
    check.cause = awaited.clone().filter(|_| is_forced).unwrap_or_default();
    update.1.verdict = Verdict::Blocked.to_string();
    let state = match (awaited, wait) {
        _ if is_due => "; letting the applications start".to_owned(),
        (Some(awaited), Wait::Until(deadline)) => format!("; waiting for {awaited}, until about {deadline:.0}"),
        (Some(awaited), Wait::ForOtherNodes { .. }) => format!("; waiting for {awaited}"),
        _ => String::new(),
    };
    update.1.message = format!("shut down by {}{state}", shutdown.author());

    match wait {
        _ if is_due => return start(input, shutdown, memory.starting.get_or_insert_default(), update),
        Wait::ForPowerOff => notify_while_stopped(input, shutdown, is_new, &mut update),
        Wait::ForOtherNodes { is_long: true } => {
            let nodes = list(release::nodes_in_old_boot(shutdown, facts, settings), MAX_NAMES);
            let cause =
                format!("applications start when all nodes were switched off and on, and {nodes} never went off");
            alert(input, &mut update, "the cluster is still shut down", cause);
        }
        _ => return Effects { report: Some(update), has_booted, ..Effects::default() },
    }
    Effects { report: Some(update), ..Effects::default() }
}

/// Returns the pods to their nodes, and then removes the policy.
fn start(input: &Input<'_>, shutdown: &Shutdown, starting: &mut Starting, mut update: Update) -> Effects {
    let Input { facts, settings, now, .. } = *input;
    let step = starting.start.step(facts, settings, now);
    if matches!(step, StartStep::Bind(_)) && !starting.start.refused.is_empty() {
        let names = list(starting.start.refused.iter().map(StoppedPod::display_name), MAX_NAMES);
        let cause = format!("unless you return them within a few minutes, these can start on another node: {names}");
        alert(input, &mut update, "the service cannot return pods to their nodes", cause);
    } else if starting.lifting_since.is_some_and(|since| now >= after(since, LIFT_SECONDS)) {
        let cause = "the service cannot remove the policy; check its permissions".to_owned();
        alert(input, &mut update, "applications cannot start", cause);
    }
    let mut effects = Effects { report: Some(update), has_booted: true, ..Effects::default() };

    match step {
        StartStep::Bind(bindings) => effects.bindings = bindings,
        StartStep::Wait => {}
        StartStep::Lift => {
            starting.lifting_since.get_or_insert(now);
            // A later shutdown may have taken the policy over since the facts were read.
            effects.lift = facts.shutdown_policy.known().filter(|policy| policy.since <= Some(shutdown.since)).cloned();
        }
    }
    effects.starting = (!shutdown.is_starting && effects.lift.is_none()).then_some(shutdown.since);
    effects
}

/// Announces the shutdown, its failure, or that no power-off has followed.
fn notify_while_stopped(input: &Input<'_>, shutdown: &Shutdown, is_new: bool, update: &mut Update) {
    let now = input.now;
    if let Some(failure) = &shutdown.failure {
        return notify_of_failure(input, shutdown, failure, update);
    }
    if now >= after(shutdown.since, REMINDER_SECONDS) {
        let age = duration(now.duration_since(shutdown.since).as_secs());
        let cause = format!("{} began a shutdown {age} ago, and no node has reported a new boot", shutdown.author());
        return alert(input, update, "the cluster is still shut down", cause);
    }

    // A repeated command resolves what the user was told of the one before.
    let was_alerted = !std::mem::take(&mut update.1.check.get_or_insert_default().told).is_empty();
    if is_new || was_alerted {
        let began = Notification::new(MessageKind::Shutdown, Severity::Info, "the cluster is being shut down")
            .line(format!("requested by {}", shutdown.author()))
            .line("after the power-on, maint lets the applications start")
            .next_step(NextStep::optional("To start them now", command!("maint start")));
        reports::queue(update, began, input);
    }
}

fn notify_of_failure(input: &Input<'_>, shutdown: &Shutdown, failure: &ShutdownFailure, update: &mut Update) {
    let headline = match input.facts.shutdown_policy {
        Observation::Absent { .. } => "the shutdown has failed before it stopped anything",
        _ => "the shutdown has failed, and applications are off",
    };
    let omitted = (failure.omitted > 0).then(|| format!("and {} more", failure.omitted));
    let failed = Notification::new(MessageKind::Shutdown, Severity::Critical, headline)
        .line(format!("{}; a power-off now may lose data", failure.cause))
        .lines(failure.remaining.iter().map(|one| format!("not stopped: {one}")).chain(omitted))
        .line(format!("to try again: {}", command!("maint shutdown")));

    // The failure of a repeated command is news, even if no poll has seen the time between the two.
    send_alert(input, update, format!("failed {}", shutdown.since), failed);
}

fn alert(input: &Input<'_>, update: &mut Update, headline: &str, cause: String) {
    let alert = Notification::new(MessageKind::Shutdown, Severity::Critical, headline).line(cause);
    send_alert(input, update, headline.to_owned(), alert);
}

/// Tells the user of a subject once, and then reminds.
fn send_alert(input: &Input<'_>, update: &mut Update, subject: String, alert: Notification) {
    let told = &mut update.1.check.get_or_insert_default().told;
    let is_new = !told.contains(&subject);
    *told = vec![subject];

    let alert = alert
        .line(format!("without maint: {}", policy::lift_command()))
        .reason(Reason::ClusterShutDown.as_str())
        .needs_action(true)
        .next_step(NextStep::required("To start the applications", command!("maint start")));
    reports::notify_failure(update, alert, is_new, input);
}

/// The post-check sends the message of a start that went as planned.
fn close(input: &Input<'_>, shutdown: Option<&Shutdown>) -> Update {
    let mut update = reports::open_or_new(input, ReportKind::Shutdown);
    let check = update.1.check.get_or_insert_default();
    let without = Some(std::mem::take(&mut check.cause)).filter(|cause| !cause.is_empty());
    (check.deadline, check.boots) = (None, Vec::new());
    update.1.verdict = Verdict::Clear.to_string();
    update.1.message = "the shutdown has ended, and applications may start".to_owned();

    let is_expected = notification::open(&update.1.outbox).next().is_some() || !input.settings.monitor.post_check;
    let notification = match without {
        Some(awaited) => {
            let waited = format!("maint waited {} for {awaited}", duration(RELEASE_SECONDS));
            update.1.message = format!("{}; {waited}", update.1.message);
            Notification::new(
                MessageKind::Shutdown,
                Severity::Warning,
                "applications start, but the cluster is incomplete",
            )
            .needs_action(true)
            .line(waited)
            .line("it is no longer safe to switch a node off without another shutdown")
            .lines(shutdown.and_then(|shutdown| stranded_databases(input, shutdown)))
            .next_step(NextStep::required("To see what is missing", command!("maint post-check --timeout 0s")))
        }
        None if is_expected => Notification::new(MessageKind::Shutdown, Severity::Info, "the shutdown has ended"),
        None => return update,
    };
    reports::queue(&mut update, notification, input);
    update
}

/// The operator creates the primary first, so the other instances wait for it.
fn stranded_databases(input: &Input<'_>, shutdown: &Shutdown) -> Option<String> {
    let is_off = |node: &&str| input.facts.nodes.named(node).is_some_and(|node| !release::has_booted(shutdown, node));
    let missing = release::missing_nodes(shutdown, input.facts).into_iter().filter(is_off);
    let names = list(missing.filter_map(|node| shutdown.pinned_databases.get(node)).flatten(), MAX_NAMES);
    (!names.is_empty())
        .then(|| format!("a database cannot start while the node of its primary's volume is off: {names}"))
}

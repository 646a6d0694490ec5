//! The notifications about a shutdown.

use super::watch::RELEASE_SECONDS;
use crate::api::v1alpha1::{ShortForm, open_entries};
use crate::api::{MessageKind, NextStep, Reason, Shutdown, ShutdownFailure};
use crate::command;
use crate::config::Severity;
use crate::facts::Observation;
use crate::messages::Notification;
use crate::monitor::Input;
use crate::monitor::reports::{self, Update};
use crate::shutdown::{NO_LONGER_SAFE, Remedy, Waiting, release};
use crate::text::few;
use crate::text::{duration, list, plural, uppercase_first};

/// How long after the shutdown the user is told that no node has rebooted.
const REMINDER_SECONDS: i64 = 1_800;
/// The most nodes, pods or databases that a notification names.
pub(super) const MAX_NAMES: usize = 10;
/// The entry in `told` for a start without a node or its storage.
const FORCED: &str = "forced";

/// What an alert is about. The user is told of each subject once.
#[derive(Debug, Clone, Copy)]
pub(super) enum Subject {
    StillShutDown,
    UnreadableRecord,
    CannotStart,
    CannotBind,
    MissingDisk,
    UnusableNode,
}

impl Subject {
    /// The entry in `told`. Released versions have stored these, so they do not follow the headlines.
    const fn key(self) -> &'static str {
        match self {
            Self::StillShutDown => "the cluster is still shut down",
            Self::UnreadableRecord => "the cluster may be shut down",
            Self::CannotStart => "applications cannot start",
            Self::CannotBind => "cannot bind",
            Self::MissingDisk => "a disk is missing, and its applications stay stopped",
            Self::UnusableNode => "a node is away, and the applications with data on it stay stopped",
        }
    }
}

/// Announces the shutdown, or that no power-off has followed. `observed` are the seconds for which this leader has
/// waited for one.
pub(super) fn while_stopped(input: &Input<'_>, shutdown: &Shutdown, observed: i64, is_new: bool, update: &mut Update) {
    // The start time is that of the user's clock, which can be ahead.
    let age = input.now.duration_since(shutdown.since).as_secs().max(observed);
    if age >= REMINDER_SECONDS {
        let (author, age) = (shutdown.author(), duration(age));
        let cause = format!("{author} began a shutdown {age} ago, and no node has reported a new boot");
        return remind(input, shutdown, cause, update);
    }

    // A repeated command resolves what the user was told of the one before.
    let was_alerted = !std::mem::take(told(update)).is_empty();
    if is_new || was_alerted {
        let began = Notification::new(MessageKind::Shutdown, Severity::Info, "the cluster is being shut down")
            .line(format!("requested by {}", shutdown.author()))
            .line("after the power-on, maint lets the applications start")
            .next_step(NextStep::optional("To start them now", command!("maint start")));
        reports::queue(update, began, input);
    }
}

/// Says that the applications stay stopped, because a node has not been switched off.
pub(super) fn remind(input: &Input<'_>, shutdown: &Shutdown, mut cause: String, update: &mut Update) {
    cause.extend(shutdown.result().warning().map(|warning| format!("; {warning}")));
    alert(input, update, Subject::StillShutDown, "the cluster is still shut down", cause);
}

/// The entry in `told` for a failure. That of a repeated command is news, even if no poll has seen the time between the
/// two. A command that was only silent ends its failure with its next heartbeat.
pub(super) fn failure_subject(shutdown: &Shutdown) -> String {
    match (&shutdown.failure, shutdown.heartbeat) {
        (None, Some(heartbeat)) => format!("silent {heartbeat}"),
        _ => format!("failed {}", shutdown.since),
    }
}

fn told(update: &mut Update) -> &mut Vec<String> {
    &mut update.status.check.get_or_insert_default().told
}

/// Says that the command has failed or vanished.
pub(super) fn of_failure(input: &Input<'_>, shutdown: &Shutdown, failure: &ShutdownFailure, update: &mut Update) {
    let headline = match input.facts.shutdown_policy {
        Observation::Absent { .. } => "the shutdown has failed before it stopped anything",
        _ => "the shutdown has failed, and applications may be off",
    };
    let omitted = (failure.omitted > 0).then(|| format!("and {} more", failure.omitted));
    let failed = Notification::new(MessageKind::Shutdown, Severity::Critical, headline)
        .line(format!("{}; a power-off now may lose data", failure.cause))
        .lines(failure.remaining.iter().map(|one| format!("not stopped: {one}")).chain(omitted))
        .line(format!("to try again: {}", command!("maint shutdown")));
    let short = ShortForm::new(headline)
        .line(format!("A power-off now may lose data: {}", failure.cause))
        .lines(failure.remaining.first().map(|one| format!("Not stopped: {one}")))
        .step("To try again", &command!("maint shutdown"))
        .step("To start the applications", &command!("maint start"));
    let failed = failed.short(short);

    send_alert(input, update, failure_subject(shutdown), with_start(failed));
}

/// Tells the user why the applications do not start.
pub(super) fn alert(input: &Input<'_>, update: &mut Update, subject: Subject, headline: &str, cause: String) {
    let alert = Notification::new(MessageKind::Shutdown, Severity::Critical, headline).line(cause);
    send_alert(input, update, subject.key().to_owned(), with_start(alert));
}

fn with_start(alert: Notification) -> Notification {
    alert
        .reason(Reason::ClusterShutDown.as_str())
        .next_step(NextStep::required("To start the applications", command!("maint start")))
}

/// Tells the user of the pods that stay stopped, while the others start.
pub(super) fn of_waiting_pods(input: &Input<'_>, waiting: &Waiting, update: &mut Update) {
    const HELD: &str = "applications cannot return to their nodes, and stay stopped";
    const AWAY: &str = "a node is away, and the applications with data on it stay stopped";

    let remedy = waiting.remedy();
    let (headline, reason, advice) = match remedy {
        Remedy::Bind => (
            "the service cannot return applications to their nodes, so they stay stopped",
            Reason::ClusterShutDown,
            "the service may bind only the pods that existed at the shutdown, not those created later, as by a rollout",
        ),
        Remedy::MountDisk => (
            "a disk is missing, and its applications stay stopped",
            Reason::HostMountMissing,
            "mount the disk, and its applications start within five minutes",
        ),
        Remedy::ReturnNode => {
            (AWAY, Reason::NodeNotReady, "bring the node back, and its applications start within five minutes")
        }
        Remedy::Other => (HELD, Reason::ClusterShutDown, "remove the cause, and they start on their nodes"),
    };
    let next = match remedy {
        Remedy::Bind => NextStep::required("To start those whose nodes can take them", command!("maint start")),
        _ => NextStep::optional("To release them, also without their data", command!("maint start")),
    };
    let others = match input.facts.shutdown_policy.known() {
        Some(policy) if !policy.has_parameter => "only the pods that return to their nodes start meanwhile",
        _ => "the other applications may start",
    };

    let names = waiting.workloads();
    let short = ShortForm::new(format!("{} {} still stopped", few(&names), plural(names.len(), "is", "are")))
        .clause(" since the shutdown")
        .clause(", so reboots wait")
        .lines(waiting.describe().into_iter().take(1))
        .line(uppercase_first(advice) + ".")
        .step(&next.advice, &next.command);

    let alert = Notification::new(MessageKind::Shutdown, Severity::Critical, headline)
        .short(short)
        .lines(waiting.describe())
        .line(advice)
        .line(format!("{others}, so {NO_LONGER_SAFE}"))
        .reason(reason.as_str())
        .next_step(next);

    let subject = match remedy {
        Remedy::Bind => Subject::CannotBind,
        Remedy::MountDisk => Subject::MissingDisk,
        // A node that returns has taints for a while, which is no news.
        Remedy::ReturnNode | Remedy::Other => Subject::UnusableNode,
    };
    send_alert(input, update, subject.key().to_owned(), alert);
}

/// Tells the user of a subject once, and then reminds.
fn send_alert(input: &Input<'_>, update: &mut Update, subject: String, alert: Notification) {
    let told = told(update);
    let is_new = !told.contains(&subject);
    told.retain(|earlier| earlier == FORCED);
    told.push(subject);
    reports::notify_failure(update, alert.needs_action(true), is_new, input);
}

/// Says once that pods start without what maint has waited for.
pub(super) fn of_forced_start(input: &Input<'_>, shutdown: &Shutdown, awaited: &str, update: &mut Update) {
    if !told(update).iter().any(|subject| subject == FORCED) {
        *told(update) = vec![FORCED.to_owned()];
        reports::queue(update, incomplete(input, Some(shutdown), awaited), input);
    }
}

/// Says that the shutdown has ended, unless the post-check's message will do. `without` is what a forced start has lacked.
pub(super) fn of_end(input: &Input<'_>, shutdown: Option<&Shutdown>, without: Option<&str>, update: &mut Update) {
    let is_expected = open_entries(&update.status.outbox).next().is_some() || !input.settings.monitor.post_check;
    let ended = match without {
        Some(_) if told(update).last().is_some_and(|subject| subject == FORCED) => return,
        // A later alert has replaced that notification.
        Some(awaited) if shutdown.is_some_and(|one| !release::missing_nodes(one, input.facts).is_empty()) => {
            incomplete(input, shutdown, awaited)
        }
        _ if is_expected => {
            Notification::new(MessageKind::Shutdown, Severity::Info, "applications are starting").line(NO_LONGER_SAFE)
        }
        _ => return,
    };
    reports::queue(update, ended, input);
}

pub(super) fn waited_for(awaited: &str) -> String {
    format!("maint waited {} for {awaited}", duration(RELEASE_SECONDS))
}

fn incomplete(input: &Input<'_>, shutdown: Option<&Shutdown>, awaited: &str) -> Notification {
    Notification::new(MessageKind::Shutdown, Severity::Warning, "applications start, but the cluster is incomplete")
        .needs_action(true)
        .line(waited_for(awaited))
        .line(NO_LONGER_SAFE)
        .lines(shutdown.and_then(|shutdown| stranded_databases(input, shutdown)))
        .next_step(NextStep::required("To see what is missing", command!("maint post-check --timeout 0s")))
}

/// The operator creates the primary first, so the other instances wait for it.
fn stranded_databases(input: &Input<'_>, shutdown: &Shutdown) -> Option<String> {
    let is_off = |node: &&str| input.facts.nodes.named(node).is_some_and(|node| !release::has_booted(shutdown, node));
    let missing = release::missing_nodes(shutdown, input.facts).into_iter().filter(is_off);
    let names = list(missing.filter_map(|node| shutdown.pinned_databases.get(node)).flatten(), MAX_NAMES);
    (!names.is_empty())
        .then(|| format!("a database cannot start while the node of its primary's volume is off: {names}"))
}

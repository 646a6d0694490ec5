//! Decides what the user is told of a shutdown. Its report has one alert at a time, whose key is its subject.

use super::watch::RELEASE_SECONDS;
use crate::api::v1alpha1::open_entries;
use crate::api::{Shutdown, ShutdownFailure};
use crate::facts::Observation;
use crate::messages::Notification;
use crate::messages::shutdown::{self as text, Remedy, Stopped};
use crate::monitor::Input;
use crate::monitor::reports::{AlertCause, Update};
use crate::shutdown::{Waiting, release};

/// How long after the shutdown the user is told that no node has rebooted.
const REMINDER_SECONDS: i64 = 1_800;
/// The key of a start without a node or its storage. It stays beside those of later alerts.
const FORCED: &str = "forced";

/// Announces the shutdown, or that no power-off has followed. `observed` are the seconds for which this leader has
/// waited for one.
pub(super) fn while_stopped(input: &Input<'_>, shutdown: &Shutdown, observed: i64, update: &mut Update) {
    // The start time is that of the user's clock, which can be ahead.
    let age = input.now.duration_since(shutdown.since).as_secs().max(observed);
    if age >= REMINDER_SECONDS {
        return of_stop(input, Stopped::NoBoot(shutdown, age), update);
    }

    // A repeated command resolves what the user was told of the one before.
    if !std::mem::take(&mut update.check.notified).is_empty() || update.is_first() {
        update.announce(text::began(shutdown), input);
    }
}

/// Tells the user why the applications do not start. The keys are stored, so they do not follow the headlines.
pub(super) fn of_stop(input: &Input<'_>, why: Stopped<'_>, update: &mut Update) {
    let key = match why {
        Stopped::NoBoot(..) | Stopped::StillRunning(..) => "the cluster is still shut down",
        Stopped::UnreadableRecord(_) => "the cluster may be shut down",
        Stopped::Unreadable(_) | Stopped::PolicyRemains => "applications cannot start",
    };
    alert(input, key, text::stopped(why), update);
}

/// The key of a failure. That of a repeated command is news, even if no poll has seen the time between the
/// two. A command that was only silent ends its failure with its next heartbeat.
pub(super) fn failure_key(shutdown: &Shutdown) -> String {
    match (&shutdown.failure, shutdown.heartbeat) {
        (None, Some(heartbeat)) => format!("silent {heartbeat}"),
        _ => format!("failed {}", shutdown.since),
    }
}

/// Says that the command has failed or vanished.
pub(super) fn of_failure(input: &Input<'_>, shutdown: &Shutdown, failure: &ShutdownFailure, update: &mut Update) {
    let may_have_policy = !matches!(input.facts.shutdown_policy, Observation::Absent { .. });
    alert(input, &failure_key(shutdown), text::failed(failure, may_have_policy), update);
}

/// Tells the user of the pods that stay stopped, while the others start.
pub(super) fn of_waiting_pods(input: &Input<'_>, waiting: &Waiting, update: &mut Update) {
    let key = match waiting.remedy() {
        Remedy::Bind => "cannot bind",
        Remedy::MountDisk => "a disk is missing, and its applications stay stopped",
        // A node that returns has taints for a while, which is no news.
        Remedy::ReturnNode | Remedy::Other => "a node is away, and the applications with data on it stay stopped",
    };
    let admits_others = input.facts.shutdown_policy.known().is_none_or(|policy| policy.has_parameter);
    alert(
        input,
        key,
        text::waiting(waiting.remedy(), &waiting.workloads(), &waiting.describe(), admits_others),
        update,
    );
}

fn alert(input: &Input<'_>, key: &str, alert: Notification, update: &mut Update) {
    let known = update.check.notified.iter().filter(|key| *key == FORCED).cloned().collect();
    update.alert(AlertCause { already_notified: known, ..AlertCause::new(alert, vec![key.to_owned()]) }, input);
}

/// Says once that pods start without what maint has waited for.
pub(super) fn of_forced_start(input: &Input<'_>, shutdown: &Shutdown, awaited: &str, update: &mut Update) {
    if !update.check.notified.iter().any(|key| key == FORCED) {
        update.check.notified = vec![FORCED.to_owned()];
        update.announce(incomplete(input, shutdown, awaited), input);
    }
}

/// Says that the shutdown has ended, unless the post-check's message will do. `without` is what a forced start has lacked.
pub(super) fn of_end(input: &Input<'_>, shutdown: Option<&Shutdown>, without: Option<&str>, update: &mut Update) {
    let is_expected = open_entries(&update.status.outbox).next().is_some() || !input.settings.monitor.post_check;
    let ended = match (without, shutdown) {
        (Some(_), _) if update.check.notified == [FORCED] => return,
        // A later alert has replaced that notification.
        (Some(awaited), Some(shutdown)) if !release::missing_nodes(shutdown, input.facts).is_empty() => {
            incomplete(input, shutdown, awaited)
        }
        _ if is_expected => text::starting(),
        _ => return,
    };
    update.announce(ended, input);
}

/// The operator of a database creates the primary first, so the other instances wait for its node.
fn incomplete(input: &Input<'_>, shutdown: &Shutdown, awaited: &str) -> Notification {
    let mut databases: Vec<&String> = Vec::new();
    for name in release::missing_nodes(shutdown, input.facts) {
        let is_off = input.facts.nodes.named(name).is_some_and(|node| !release::has_booted(shutdown, node));
        if is_off && let Some(pinned) = shutdown.pinned_databases.get(name) {
            databases.extend(pinned);
        }
    }
    text::incomplete(awaited, RELEASE_SECONDS, &databases)
}

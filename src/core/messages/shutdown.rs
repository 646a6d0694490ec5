//! Words the notifications about a shutdown and the start after it.

use super::Notification;
use crate::api::v1alpha1::ShortForm;
use crate::api::{MessageKind, NextStep, Reason, Shutdown, ShutdownFailure};
use crate::command;
use crate::config::Severity;
use crate::text::{duration, few, list, plural, uppercase_first};

/// What a user must know once pods may start.
pub const NO_LONGER_SAFE: &str = "it is no longer safe to switch a node off without another shutdown";
/// The most nodes or databases that a notification names.
pub(crate) const MAX_NAMES: usize = 10;

/// What the user can do for the pods that wait for their nodes. The first that applies is notified.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Remedy {
    /// Return them with an administrator's rights.
    Bind,
    /// Mount a disk.
    MountDisk,
    /// Bring a node back.
    ReturnNode,
    /// Remove another obstacle.
    Other,
}

/// Why no application starts.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Stopped<'a> {
    /// No node has booted in these seconds.
    NoBoot(&'a Shutdown, i64),
    /// Some nodes have booted, but not those in this list.
    StillRunning(&'a Shutdown, &'a str),
    /// The document of the shutdown has this error.
    UnreadableRecord(&'a str),
    /// The service cannot read this source.
    Unreadable(&'a str),
    PolicyRemains,
}

pub(crate) fn began(shutdown: &Shutdown) -> Notification {
    Notification::new(MessageKind::Shutdown, Severity::Info, "the cluster is being shut down")
        .line(format!("requested by {}", shutdown.author()))
        .line("after the power-on, maint lets the applications start")
        .next_step(NextStep::optional("To start them now", command!("maint start")))
}

fn alert(headline: &str, reason: Reason) -> Notification {
    Notification::new(MessageKind::Shutdown, Severity::Critical, headline).reason(reason.as_str()).needs_action(true)
}

pub(super) fn start_step() -> NextStep {
    NextStep::required("To start the applications", command!("maint start"))
}

pub(crate) fn stopped(why: Stopped<'_>) -> Notification {
    let (headline, cause) = match why {
        Stopped::NoBoot(shutdown, seconds) => {
            let (author, age) = (shutdown.author(), duration(seconds));
            still_shut_down(
                shutdown,
                format!("{author} began a shutdown {age} ago, and no node has reported a new boot"),
            )
        }
        Stopped::StillRunning(shutdown, nodes) => {
            let rule = "applications start when all nodes were switched off and on";
            still_shut_down(shutdown, format!("{rule}, and {nodes} never went off after the latest shutdown"))
        }
        Stopped::UnreadableRecord(error) => ("the cluster may be shut down", error.to_owned()),
        Stopped::Unreadable(source) => cannot_start(&format!("read {source}")),
        Stopped::PolicyRemains => cannot_start("remove the policy; check its permissions"),
    };
    alert(headline, Reason::ClusterShutDown).line(cause).next_step(start_step())
}

/// The headline, and the cause followed by the warning about the shutdown's result.
fn still_shut_down(shutdown: &Shutdown, mut cause: String) -> (&'static str, String) {
    cause.extend(shutdown.result().warning().map(|warning| format!("; {warning}")));
    ("the cluster is still shut down", cause)
}

/// The headline and the cause if the service cannot do `what`.
fn cannot_start(what: &str) -> (&'static str, String) {
    ("applications cannot start", format!("the service cannot {what}"))
}

/// Says that the command has failed or vanished. Without its policy, it has stopped nothing.
pub(crate) fn failed(failure: &ShutdownFailure, may_have_policy: bool) -> Notification {
    let headline = if may_have_policy {
        "the shutdown has failed, and applications may be off"
    } else {
        "the shutdown has failed before it stopped anything"
    };
    let mut remaining = failure.remaining.iter().map(|one| format!("not stopped: {one}"));
    let again = command!("maint shutdown");
    let mut failed = alert(headline, Reason::ClusterShutDown)
        .leading([format!("a power-off now may lose data: {}", failure.cause)])
        .leading(remaining.next())
        .lines(remaining);
    if failure.omitted > 0 {
        failed = failed.line(format!("and {} more", failure.omitted));
    }
    failed
        .line(format!("to try again: {again}"))
        .in_short(|short| short.step("To try again", &again))
        .remedy(start_step())
}

/// Names the workloads that stay stopped for these `causes`. A policy without its parameter admits no other pod meanwhile.
pub(crate) fn waiting(
    remedy: Remedy,
    workloads: &[impl std::fmt::Display],
    causes: &[String],
    admits_others: bool,
) -> Notification {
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
        Remedy::ReturnNode => (
            "a node is away, and the applications with data on it stay stopped",
            Reason::NodeNotReady,
            "bring the node back, and its applications start within five minutes",
        ),
        Remedy::Other => (
            "applications cannot return to their nodes, and stay stopped",
            Reason::ClusterShutDown,
            "remove the cause, and they start on their nodes",
        ),
    };
    let step = match remedy {
        Remedy::Bind => "To start those whose nodes can take them",
        _ => "To release them, also without their data",
    };
    let others = if admits_others {
        "the other applications may start"
    } else {
        "only the pods that return to their nodes start meanwhile"
    };

    let subject = format!("{} {} still stopped", few(workloads), plural(workloads.len(), "is", "are"));
    alert(headline, reason)
        .short(ShortForm::new(subject).clause(" since the shutdown").clause(", so reboots wait"))
        .leading(causes.first().cloned())
        .lines(causes.iter().skip(1).cloned())
        .leading([uppercase_first(advice) + "."])
        .line(format!("{others}, so {NO_LONGER_SAFE}"))
        .remedy(NextStep::optional(step, command!("maint start")))
}

pub(crate) fn starting() -> Notification {
    Notification::new(MessageKind::Shutdown, Severity::Info, "applications are starting").line(NO_LONGER_SAFE)
}

pub(crate) fn waited_for(awaited: &str, seconds: i64) -> String {
    format!("maint waited {} for {awaited}", duration(seconds))
}

/// Says that pods start without what maint has `awaited`. The primaries of the `databases` are on nodes that are off.
pub(crate) fn incomplete(awaited: &str, seconds: i64, databases: &[&String]) -> Notification {
    let headline = "applications start, but the cluster is incomplete";
    let mut warning = Notification::new(MessageKind::Shutdown, Severity::Warning, headline)
        .line(waited_for(awaited, seconds))
        .line(NO_LONGER_SAFE);
    if !databases.is_empty() {
        let names = list(databases, MAX_NAMES);
        warning =
            warning.line(format!("a database cannot start while the node of its primary's volume is off: {names}"));
    }
    warning.next_step(NextStep::required("To see what is missing", command!("maint post-check --timeout 0s")))
}

//! The notifications of a run. This file has those of its start and its go.

mod approval;
mod incidents;
mod result;

use jiff::Timestamp;

use super::Notification;
use crate::api::v1alpha1::{Maintenance, MaintenanceStatus};
use crate::api::{Author, MessageKind, NextStep, POWER_OFF_SCOPE, Problem, Strategy, reboot_command};
use crate::command;
use crate::config::{Settings, Severity};
use crate::scheduling::repeats::Repeats;
use crate::text::command::Command;
use crate::text::{list, quoted};

pub(crate) use approval::ApprovalPlan;
pub(crate) use incidents::{Recovery, SLOW_CLOSING};
pub(crate) use result::Ending;

/// The most workloads that a headline names, and that a line does.
pub(crate) const MAX_IN_HEADLINE: usize = 3;
pub(crate) const MAX_NAMED: usize = 10;
/// The most nodes of a rolling reboot that a notification names.
pub(crate) const MAX_NODES: usize = 5;
/// The most pods whose move the start of a run describes.
const MAX_MOVES: usize = 3;

/// What goes down with the node of a run, so that maint may be unable to report its end.
#[derive(Debug, Clone, Copy)]
pub(crate) enum GoesDown {
    Api,
    OnlyReplica,
}

/// Words the notifications of one run.
pub(crate) struct RunMessages<'a> {
    pub run: &'a Maintenance,
    /// The status as this step leaves it.
    pub status: &'a MaintenanceStatus,
    pub settings: &'a Settings,
    pub now: Timestamp,
    /// The command for details.
    pub show: Command,
}

impl RunMessages<'_> {
    fn node(&self) -> &str {
        &self.run.spec.node_name
    }

    fn drains(&self) -> bool {
        self.status.strategy == Strategy::Drain
    }

    /// `moves` are the gates' warnings of pods that leave their host paths. A run that is held has no result for hours.
    pub(crate) fn started(&self, moves: &[&Problem], goes_down: Option<GoesDown>) -> Notification {
        let (spec, node) = (&self.run.spec, self.node());
        let first = if self.drains() {
            "maint cordons and drains the node first"
        } else {
            "maint cordons the node and evicts no pods"
        };

        let why = goes_down.map(|what| {
            let what = match what {
                GoesDown::Api => "the Kubernetes API",
                GoesDown::OnlyReplica => "maint itself",
            };
            format!("{what} goes down with {node}; if no result follows, {node} has not returned")
        });

        let headline = format!("{node} is being maintained ({})", spec.scope);
        let mut started = Notification::new(MessageKind::Started, Severity::Info, headline)
            .lines(why)
            .line(spec.requested())
            .line(first)
            .lines(moves.iter().take(MAX_MOVES).map(|part| format!("warning: {}", part.message)));
        if moves.len() > MAX_MOVES {
            started = started.line("warning: further pods can move away from their host paths too");
        }
        started.command(self.show.clone())
    }

    /// The earlier runs of the node were in vain.
    pub(crate) fn repeat(&self, why: &str) -> Notification {
        let node = self.node();
        Notification::new(MessageKind::Repeat, Severity::Warning, format!("{node} keeps requesting a reboot"))
            .line(format!("{node} {why}"))
            .line("other nodes go first")
            .next_step(Repeats::next_step())
    }

    /// Tells the user to perform the action. The run is committed, and the instruction lasts until its deadline.
    pub(crate) fn go(&self) -> Notification {
        let (spec, node) = (&self.run.spec, self.node());
        let action = match (spec.scope.as_str(), self.status.reboots) {
            ("reboot", true) => "reboot it".to_owned(),
            (POWER_OFF_SCOPE, true) => "power it off".to_owned(),
            ("service-restart", false) => "restart its service".to_owned(),
            (scope, true) => format!("perform {scope} and reboot it"),
            (scope, false) => format!("perform {scope}"),
        };
        let state = if self.drains() { "cordoned and drained" } else { "cordoned" };
        let deadline = self.status.deadline.clone().unwrap_or_default();
        let until = deadline.instant().map(|at| self.settings.local_time(at));

        let step = if self.status.reboots {
            NextStep::required("The run continues when the node has booted. To follow it", self.show.clone())
        } else {
            NextStep::required("When you have finished", command!("maint done {}", self.run.name()))
        };

        // A node that is switched off on purpose may stay off for longer.
        let late = if spec.scope == POWER_OFF_SCOPE { "the node is still up" } else { "you have not finished" };
        let mut go = Notification::new(MessageKind::Go, Severity::Info, format!("{node} is ready: {action} now"))
            .line(format!("{node} is {state}, and all gates passed"));
        if !spec.reason.is_empty() {
            go = go.line(format!("requested for: {}", spec.reason));
        }
        if let Some(until) = until {
            go = go.line(format!("valid until {until}; the run is held if {late} by then"));
        }
        go = go.next_step(step);
        go.content.expires_at = deadline;
        go
    }

    /// Withdraws the go of a run that was cancelled. The user may not have acted yet.
    pub(crate) fn go_withdrawn(&self, by: &Author) -> Notification {
        let (node, abort) = (self.node(), command!("maint cancel {} --accept", self.run.name()));
        Notification::new(MessageKind::Go, Severity::Warning, format!("do not start on {node}: the go is withdrawn"))
            .line(format!("{by} asked to cancel, but the run continues in case someone has acted"))
            .line(format!("{node} stays cordoned, and is verified if it comes back"))
            .next_step(NextStep::required("If nobody has acted, uncordon the node and end the run", abort))
    }

    /// A rolling reboot has stopped before these nodes. `requests` says what becomes of their other requests.
    pub(crate) fn roll_stopped(&self, why: &str, nodes: &[&str], requests: Vec<String>) -> Notification {
        let nodes: Vec<String> = nodes.iter().map(|node| quoted(node)).collect();
        let step = if nodes.len() > MAX_NODES {
            NextStep::required("To see the nodes that are left", command!("maint history"))
        } else {
            let command = reboot_command(&nodes.join(" "), &self.run.spec.scope, None);
            NextStep::required("To continue, with your other options", command)
        };

        let headline = format!("the rolling reboot stopped before {}", list(&nodes, MAX_NODES));
        Notification::new(MessageKind::BackedOut, Severity::Warning, headline)
            .line(why)
            .line("its remaining requests have ended, and their nodes were not changed")
            .lines(requests)
            .next_step(step)
    }
}

//! The notifications about an API that is away during a run.

use jiff::Timestamp;

use super::Notification;
use crate::api::v1alpha1::ShortForm;
use crate::api::{MessageKind, NextStep, Phase};
use crate::command;
use crate::config::{Settings, Severity};
use crate::text::duration;

/// An outage, as one replica has observed it.
pub(crate) struct ApiOutage<'a> {
    /// The node of the run.
    pub node: &'a str,
    pub replica: &'a str,
    pub since: Timestamp,
    pub settings: &'a Settings,
}

impl ApiOutage<'_> {
    pub(crate) fn lost(&self) -> Notification {
        self.away("maint lost the Kubernetes API during the run").next_step(check_control_plane())
    }

    /// The API is still away at the run's deadline. `is_due_to_node` is whether it went down with the node.
    pub(crate) fn late(&self, deadline: Timestamp, phase: Phase, is_due_to_node: bool) -> Notification {
        let (node, due) = (self.node, self.settings.local_time(deadline));
        let late = self
            .away("the Kubernetes API is not back in time")
            .line(format!("it was due by {due}; the run was last seen in phase {phase}"));
        if !is_due_to_node {
            return late.next_step(check_control_plane());
        }

        // No command works without the API.
        let short = ShortForm::new(format!("{node} has probably not returned"))
            .line(format!("The Kubernetes API has been down with it since {}.", self.settings.local_time(self.since)))
            .line(format!("Check the console and power of {node}."));
        late.line(format!("the API is down while {node} is, so {node} has probably not come back"))
            .line(format!("check the console and power of {node}"))
            .needs_action(true)
            .short(short)
    }

    fn away(&self, what: &str) -> Notification {
        let (replica, since) = (self.replica, self.settings.local_time(self.since));
        Notification::new(MessageKind::Incident, Severity::Critical, format!("{}: {what}", self.node))
            .line(format!("every request of replica {replica} for its Lease has failed since {since}"))
            .line("the run continues when a replica reaches the API again")
    }
}

/// The API is back after so many seconds.
pub(crate) fn back(run: &str, node: &str, seconds: i64) -> Notification {
    Notification::new(MessageKind::Incident, Severity::Info, format!("{node}: the Kubernetes API is back"))
        .line(format!("resolved: it was away for {}", duration(seconds)))
        .line(format!("this does not verify {node}; the run reports its own result"))
        .command(command!("maint show {run}"))
}

fn check_control_plane() -> NextStep {
    NextStep::required("Check the control-plane nodes and etcd", command!("kubectl get nodes"))
}

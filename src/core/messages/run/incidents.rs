//! The notifications of what fails in the course of a run, and of its end.

use super::{MAX_IN_HEADLINE, RunMessages};
use crate::api::v1alpha1::{IncidentKind, WorkloadStatus};
use crate::api::{MessageKind, Reason};
use crate::config::Severity;
use crate::failures::{Failures, Object, State};
use crate::messages::{Notification, ProblemKey, host_data};
use crate::text::command::Command;
use crate::text::{list, plural};

/// The reason of the notifications about a withdrawn grant that kured could still act on.
pub(crate) const SLOW_CLOSING: &str = "GrantStillOpen";

/// Why a workload no longer counts as failing.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Recovery {
    Works,
    ScaledToZero,
    Removed,
    /// It still fails.
    NotAwaited,
}

impl Recovery {
    fn describe(self, name: &str) -> String {
        match self {
            Self::Works => format!("{name} works again"),
            Self::ScaledToZero => format!("{name} was scaled to zero"),
            Self::Removed => format!("{name} was removed"),
            Self::NotAwaited => format!("maint no longer waits for {name}"),
        }
    }
}

fn incident(severity: Severity, headline: String) -> Notification {
    Notification::new(MessageKind::Incident, severity, headline)
}

impl RunMessages<'_> {
    /// The API was away although no gate had predicted that. `outage` says for how long.
    pub(crate) fn api_is_back(&self, kind: IncidentKind, outage: &str) -> Notification {
        incident(Severity::Warning, format!("{}: the Kubernetes API is back after an outage", self.node()))
            .reason(kind.as_str())
            .line(format!("resolved: {outage}"))
            .line("the run continues")
            .command(self.show.clone())
    }

    /// These nodes or API servers have failed after the commit. `what` says so.
    pub(crate) fn machines_failed(
        &self,
        kind: IncidentKind,
        what: &str,
        nodes: &[&str],
        failures: &Failures,
    ) -> Notification {
        let node = self.node();
        let run = if nodes == [node] { "its run".to_owned() } else { format!("the run on {node}") };
        let failed = incident(Severity::Critical, format!("{what} during {run}"))
            .line(format!("the maintenance of {node} cannot be rolled back and continues"))
            .line("no other run starts until the cluster has recovered")
            .needs_action(true)
            .reason(kind.as_str())
            .command(crate::command!("maint status"));
        failures.tell(failed, |failure| matches!(&failure.object, Object::Node(name) if nodes.contains(&name.as_str())))
    }

    pub(crate) fn machines_recovered(&self, kind: IncidentKind, names: &[&String]) -> Notification {
        let state = if kind == IncidentKind::NodeNotReady { "Ready" } else { "serving the API" };
        let verb = plural(names.len(), "is", "are");
        incident(Severity::Info, format!("{} {verb} {state} again", list(names, MAX_IN_HEADLINE)))
            .line(format!("resolved: the failure during the maintenance of {}", self.node()))
            .reason(kind.as_str())
    }

    pub(crate) fn workloads_recovered(workloads: &[(&WorkloadStatus, Recovery)]) -> Notification {
        let described = workloads.iter().map(|(workload, recovery)| recovery.describe(&workload.name));
        let reason = Reason::WorkloadNotRecovered.as_str();
        incident(Severity::Info, list(described, MAX_IN_HEADLINE))
            .reason(reason)
            .about(workloads.iter().map(|(workload, _)| ProblemKey::new(reason, &workload.to_string())))
    }

    /// A finished run has stopped waiting for workloads that are still failing.
    pub(crate) fn workloads_released(&self, objects: &[String], why: &str) -> Notification {
        incident(Severity::Info, format!("maint no longer waits for {}", list(objects, MAX_IN_HEADLINE)))
            .line(why)
            .line(format!("the run of {} keeps no other node waiting", self.node()))
            .reason(Reason::WorkloadNotRecovered.as_str())
    }

    /// Names all the workloads that are away from their data.
    pub(crate) fn away_from_data(&self, failures: &Failures) -> Notification {
        let headline = format!("{} on {}", host_data::of_run(self.status).unwrap_or_default(), self.node());
        let described = self.status.away_from_data().map(|entry| (entry.message.clone(), entry.next_step()));
        let alert = host_data::alert(MessageKind::Incident, headline, described.collect())
            .about(self.status.away_from_data().map(|entry| ProblemKey::new(&entry.reason, &entry.object)));
        failures.tell(alert, |failure| failure.state == State::AwayFromData && failure.is_of_run(self.run.name()))
    }

    pub(crate) fn back_with_data(&self) -> Notification {
        let node = self.node();
        incident(Severity::Info, format!("the workloads that left their data on {node} are back or no longer need it"))
            .reason(Reason::PodAwayFromData.as_str())
    }

    pub(crate) fn kured_failed(&self, what: String, logs: Command) -> Notification {
        incident(Severity::Warning, format!("{} did not reboot: kured failed", self.node()))
            .line(what)
            .line("maint lets kured try at most twice, and then rolls the run back")
            .command(logs)
    }

    /// kured could still act on a grant that was withdrawn. `what` says what the run waits for.
    pub(crate) fn grant_still_open(&self, kind: MessageKind, severity: Severity, what: &str) -> Notification {
        Notification::new(kind, severity, format!("{} blocks all runs: kured's grant is still open", self.node()))
            .line(what)
            .reason(SLOW_CLOSING)
            .needs_action(true)
            .command(self.show.clone())
    }

    pub(crate) fn grant_closed(&self) -> Notification {
        let headline = format!("{} no longer blocks other runs", self.node());
        Notification::new(MessageKind::BackedOut, Severity::Info, headline)
            .line("resolved: the grant is closed, and maint released kured's lock")
    }

    pub(crate) fn sentinel_left(&self, why: &str) -> Notification {
        let headline = format!("{} still has kured's sentinel file", self.node());
        Notification::new(MessageKind::BackedOut, Severity::Warning, headline)
            .line(why)
            .needs_action(true)
            .command(self.show.clone())
    }
}

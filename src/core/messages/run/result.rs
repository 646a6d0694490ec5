//! The notifications of a run that is held or has ended.

use super::{MAX_IN_HEADLINE, MAX_NAMED, RunMessages};
use crate::api::v1alpha1::{FindingStatus, SkippedCheck};
use crate::api::{Explanation, MessageKind, NextStep, Outcome, Phase, accept_command, next_steps};
use crate::config::Severity;
use crate::failures::{Failure, Failures, Object};
use crate::matrix::WORKING_PATHS;
use crate::messages::{Notification, blockers, host_data};
use crate::text::command::Command;
use crate::text::{count, duration, list, lowercase_first, plural};

/// What the result of a run needs beside its status.
pub(crate) struct Ending<'a> {
    pub phase: Phase,
    pub why: &'a str,
    /// `None` if the node is gone or was not read.
    pub is_cordoned: Option<bool>,
    /// Which requests end with the run, continue or return.
    pub other_requests: Vec<String>,
    /// The workloads that the run has stopped waiting for, and that are still down.
    pub released: Option<String>,
    /// The workloads that did not work before the run.
    pub failing_before: Option<String>,
    /// Whether the workloads of the other nodes could not be compared.
    pub are_others_unchecked: bool,
    /// What the examination of the host has covered.
    pub host: String,
}

impl RunMessages<'_> {
    fn steps(&self) -> Vec<NextStep> {
        next_steps(self.run.name(), &self.run.spec, self.status)
    }

    /// The gate reason that is the outcome, or else that of the worst blocking finding.
    fn reason(&self) -> String {
        if self.status.outcome.reason().is_some() {
            return self.status.outcome.to_string();
        }
        let blocking = self.status.findings.iter().find(|finding| finding.blocks());
        blocking.map_or_default(|finding| finding.reason.to_string())
    }

    fn dns_outage(&self) -> Option<String> {
        self.status.dns.as_ref().filter(|dns| dns.had_outage()).map(ToString::to_string)
    }

    /// A notification with the parts of an explanation. Its command is the first next step.
    fn explained(&self, kind: MessageKind, severity: Severity, explanation: Explanation) -> Notification {
        let (show, outcome) = (&self.show, &self.status.outcome);
        let step = self.steps().into_iter().next().unwrap_or_else(|| NextStep::optional("Details", show.clone()));
        let details = if step.command == Command::explain(outcome) {
            format!("Details: {}, {}", show.code(), step.command.code())
        } else {
            format!("Details: {} ({outcome})", show.code())
        };
        Notification::new(kind, severity, explanation.headline.clone())
            .explained(explanation)
            .lines(self.dns_outage())
            .downtime(self.status.downtime.as_ref().filter(|downtime| downtime.complete))
            .line(details)
            .reason(self.reason())
            .needs_action(step.required)
            .command(step.command)
    }

    /// The run is held. `current` are the findings of this step.
    pub(crate) fn held(&self, severity: Severity, current: &[FindingStatus], failures: &Failures) -> Notification {
        let explanation = self.status.explanation.clone().unwrap_or_default();
        let held = self.explained(MessageKind::Held, severity, explanation).needs_action(true);

        let is_for_workloads = self.status.is_stopped_by_workloads(current);
        let is_away = self.status.outcome == Outcome::NodeNotBack;
        failures.tell(held.short(blockers::of_run(self.run, self.status, current)), |failure| match &failure.object {
            Object::Node(name) => is_away && name == self.node(),
            _ => is_for_workloads && failure.is_of_run(self.run.name()),
        })
    }

    /// The line with the command that ends a hold whose cause the user does not want to repair.
    pub(crate) fn way_out(&self) -> Option<String> {
        let accept = accept_command(self.run.name());
        let step = self.steps().into_iter().find(|step| step.command.line() == accept.line())?;
        let extent = self.status.extent_of_acceptance().map(|extent| format!("; maint then {extent}"));
        Some(format!("{}: {}{}", lowercase_first(&step.advice), accept.code(), extent.unwrap_or_default()))
    }

    /// The result. If it needs the user, it says what is wrong now.
    pub(crate) fn ended(&self, ending: Ending<'_>, failures: &Failures) -> Notification {
        let status = self.status;
        let mut ended = match (ending.phase, status.explanation.clone()) {
            (Phase::Succeeded, _) => self.succeeded(&ending),
            (_, Some(explanation)) => self
                .explained(MessageKind::BackedOut, Severity::Warning, explanation)
                .lines(status.earlier_hold().map(|held| format!("no longer {held}"))),
            (_, None) => self.not_maintained(&ending),
        };
        if ending.phase != Phase::Succeeded {
            ended.content.headline.push_str(&self.harm(&ending));
            ended = ended.lines(ending.other_requests);
        }

        // A headline only counts some of them, and a long notification loses their warnings.
        let down = status.left_down();
        if down.len() > MAX_IN_HEADLINE {
            ended = ended.line(format!("not recovered: {}", list(down.iter().map(|one| &one.object), MAX_NAMED)));
        }
        let erased = status.drain.as_ref().and_then(crate::api::v1alpha1::DrainStatus::erased_line);
        ended = ended.lines(erased.clone());
        ended = ended.lines(ending.failing_before);
        ended = ended.lines(status.warnings.iter().map(|warning| format!("warning: {warning}")));

        // A cordon that is left keeps workloads and storage off the node.
        let is_left_cordoned = status.node.as_ref().is_some_and(|node| !node.was_unschedulable)
            && status.outcome != Outcome::NodeOnHold
            && ending.is_cordoned == Some(true);
        ended.content.needs_action |= is_left_cordoned || !status.newly_failing().is_empty();
        ended = match self.steps().into_iter().next() {
            _ if status.explanation.is_some() && status.unrecovered.is_empty() => ended,
            Some(step) => ended.next_step(step),
            None if ended.severity == Severity::Info => ended,
            None => ended.command(self.show.clone()),
        };
        if !ended.content.needs_action {
            return ended;
        }

        if status.explanation.is_some() {
            ended = ended.short(blockers::of_run(self.run, status, &[]));
        } else if let Some(problem) = status.regressions.first() {
            ended = ended.short(blockers::of_regression(problem, self.node()).step("Details", &self.show));
        }
        // An earlier alert has the cause and the remedy. What is new is how the run has ended.
        let is_rolled_back =
            ending.phase != Phase::Succeeded && status.committed_at.is_none() && status.explanation.is_some();
        let notified = if is_rolled_back { self.notified_failures() } else { Vec::new() };
        let is_news = |failure: &Failure| failure.is_of_run(self.run.name()) && !failure.is_among(&notified);

        let is_replaced = failures.open().any(is_news);
        let mut ended = failures.tell(ended, is_news);
        if let Some(erased) = erased {
            // A chat gets only the short form.
            let short = ended.take_short().line(erased);
            ended = ended.short(short);
        }
        if is_replaced { self.with_reboot_state(ended) } else { ended }
    }

    /// The keys of the failures that the run's earlier alerts have named.
    fn notified_failures(&self) -> Vec<String> {
        let contents = self.status.outbox.iter().flat_map(|entry| &entry.content);
        contents.flat_map(|content| &content.short).flat_map(|short| short.failures.clone()).collect()
    }

    /// Adds to an alert about a workload that the node has not rebooted, which its reader would otherwise assume.
    pub(crate) fn with_reboot_state(&self, mut alert: Notification) -> Notification {
        if !self.status.reboots || self.status.committed_at.is_some() || self.status.returned_at.is_some() {
            return alert;
        }
        let verb = if self.status.phase.effective().is_terminal() { "was not" } else { "has not been" };
        let short = alert.take_short().line(format!("{} {verb} rebooted.", self.node()));
        alert.short(short)
    }

    /// The end of the headline of a run that has not succeeded: the workloads that worked before it, and do not now.
    fn harm(&self, ending: &Ending<'_>) -> String {
        let mut harm = self.unrecovered();
        harm.extend(self.newly_failing().map(|failing| format!("; {failing}")));
        if ending.are_others_unchecked {
            harm.push_str("; not checked: other workloads");
        }
        harm
    }

    /// The part of a headline about the workloads that the run has stopped, and that are not back. Empty if all are.
    fn unrecovered(&self) -> String {
        let names = list(self.status.left_down().iter().map(|workload| &workload.object), MAX_IN_HEADLINE);
        let mut text = host_data::of_run(self.status).map_or_default(|away| format!("; {away}"));
        if !names.is_empty() {
            text.extend(["; waiting for ", &names, " to recover"]);
        }
        text
    }

    fn newly_failing(&self) -> Option<String> {
        let broken = self.status.newly_failing();
        let verb = plural(broken.len(), "is", "are");
        (!broken.is_empty()).then(|| format!("{} {verb} failing", list(broken, MAX_IN_HEADLINE)))
    }

    fn succeeded(&self, ending: &Ending<'_>) -> Notification {
        let (node, status) = (self.node(), self.status);
        let is_accepted = status.outcome == Outcome::AcceptedUnproven;
        let verdict = match status.outcome.get() {
            Ok(Outcome::AcceptedUnproven) => "was accepted without verification",
            Ok(Outcome::RebootedElsewhere) => "rebooted outside maint and is verified",
            _ if status.reboots => "is rebooted and verified",
            _ => "is maintained and verified",
        };
        let (severity, warnings) = match (self.newly_failing(), status.warnings.len()) {
            (Some(failing), _) => (Severity::Warning, format!(", but {failing}")),
            (None, 0) => (Severity::Info, String::new()),
            _ if is_accepted || !status.unrecovered.is_empty() => (Severity::Warning, String::new()),
            (None, number) => (Severity::Warning, format!(", {}", count(number, "warning"))),
        };
        let unchecked = match SkippedCheck::names(&status.skipped_checks) {
            names if names.is_empty() => names,
            names => format!(" (not checked: {names})"),
        };
        // This comes first, because a chat cuts a long headline.
        let down = ending.released.as_ref().map_or_default(|down| format!("{down}; "));
        let headline = format!("{down}{node} {verdict}{warnings}{unchecked}{}", self.unrecovered());

        let end_of_hold = if is_accepted { "no longer" } else { "resolved: the run was" };
        let seconds = status.started_at().map(|at| self.now.duration_since(at).as_secs());
        let evicted = status.drain.as_ref().map(|drain| format!(", {} evicted", count(drain.evicted, "pod")));
        let matrix = status.matrix.as_ref().filter(|matrix| !matrix.after.is_empty());
        Notification::new(MessageKind::Finished, severity, headline)
            .lines(status.earlier_hold().map(|held| format!("{end_of_hold} {held}")))
            .lines(seconds.map(|seconds| format!("took {}{}", duration(seconds), evicted.unwrap_or_default())))
            .lines(status.kernel_change())
            .lines(status.kubelet_change())
            .lines(matrix.map(|matrix| format!("{WORKING_PATHS}: {} before, {} after", matrix.before, matrix.after)))
            .lines(status.dns.as_ref().map(ToString::to_string))
            .line(&ending.host)
            .downtime(status.reported_downtime())
            .lines(status.canary.as_ref().map(|canary| canary.message.clone()).filter(|message| !message.is_empty()))
    }

    fn not_maintained(&self, ending: &Ending<'_>) -> Notification {
        let (node, outcome) = (self.node(), &self.status.outcome);
        let (severity, headline) = match outcome.get() {
            Ok(Outcome::WishWithdrawn) => (Severity::Info, format!("{node} no longer requests a reboot")),
            Ok(Outcome::AcceptedUnproven) => (Severity::Warning, format!("{node} was cancelled without verification")),
            _ => (Severity::Warning, format!("{node} was not maintained ({outcome})")),
        };
        let is_released = ending.is_cordoned == Some(false) && self.status.node.is_some();
        let mut ended = Notification::new(MessageKind::BackedOut, severity, headline)
            .line(ending.why)
            .lines(self.status.earlier_hold().map(|held| format!("no longer {held}")))
            .lines(self.dns_outage())
            .downtime(self.status.downtime.as_ref());
        if is_released {
            ended = ended.line(format!("{node} is schedulable"));
        }
        ended.reason(self.reason())
    }
}

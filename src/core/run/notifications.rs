//! The notifications about the start, the go, the hold and the end of a run, and their reminders.

use jiff::Timestamp;

use super::actions::kured::closing::SLOW_CLOSING;
use super::record::api_outage::expects_outage;
use super::state::placement::LeaderPosition;
use super::state::{Run, Target};
use super::steps::workloads::MAX_IN_HEADLINE;
use super::steps::{addresses, failing, hooks, host, host_data, other_workloads, workloads};
use crate::api::v1alpha1::{Content, FindingStatus, SkippedCheck, open_entries};
use crate::api::{
    Attention, Author, Circumstances, Explanation, MessageKind, Moment, NextStep, Outcome, POWER_OFF_SCOPE, Phase,
    Reason, Strategy, Time, Trigger, accept_command, explain_run, next_steps,
};
use crate::command;
use crate::command::Command;
use crate::config::{Mode, Severity, WhenHealed};
use crate::facts::longhorn::Robustness;
use crate::facts::{Item, Observation};
use crate::failures::{Object, blockers};
use crate::matrix::WORKING_PATHS;
use crate::messages::{self, Calls, Notification, ProblemKey};
use crate::scheduling::repeats::Repeats;
use crate::text::{count, duration, list, lowercase_first, plural};

/// Seconds until the first reminder of a go, which is valid only for the return timeout.
const GO_REMINDER_SECONDS: i64 = 600;

impl Run<'_> {
    fn next_step(&self) -> Option<NextStep> {
        next_steps(self.name(), &self.input.maintenance.spec, &self.status).into_iter().next()
    }

    /// The gate reason that is the outcome, or else that of the worst blocking finding.
    fn cause(&self) -> String {
        if self.status.outcome.reason().is_some() {
            return self.status.outcome.to_string();
        }
        self.status
            .findings
            .iter()
            .find(|finding| finding.blocks())
            .map(|finding| finding.reason.to_string())
            .unwrap_or_default()
    }

    fn dns_outage(&self) -> Option<String> {
        self.status.dns.as_ref().filter(|dns| dns.had_outage()).map(ToString::to_string)
    }

    pub fn notify_started(&mut self) {
        let (spec, node) = (&self.input.maintenance.spec, self.node_name());
        let first = match self.strategy() {
            Strategy::Drain => "maint cordons and drains the node first",
            Strategy::CordonOnly => "maint cordons the node and evicts no pods",
        };
        let headline = format!("{node} is being maintained ({})", spec.scope);
        let warnings = host_data::expected(self);
        // While maint is down, it cannot report that the node has not returned.
        let takes_maint_down = expects_outage(&self.status) || self.leader_position() != LeaderPosition::Elsewhere;
        let is_routine = self.is_routine() && warnings.is_empty() && !takes_maint_down;

        let mut started = Notification::new(MessageKind::Started, Severity::Info, headline)
            .line(spec.requested())
            .line(first)
            .lines(warnings)
            .command(self.show_command());
        started.content.quiet = is_routine;
        self.notify(started);
    }

    /// Whether the run began by itself, and has had nothing to say but that.
    fn is_routine(&self) -> bool {
        self.trigger() == Trigger::Unattended
            && self.input.settings.mode == Mode::Auto
            && self.status.warnings.is_empty()
            && self.status.outbox.iter().all(|entry| entry.kind == MessageKind::Started.as_str())
    }

    /// Reports, once per request, that the earlier runs of its node were in vain.
    pub fn notify_repeat(&mut self) {
        if self.trigger() == Trigger::Manual || self.open_notifications(MessageKind::Repeat).next().is_some() {
            return;
        }
        let node = self.node_name();
        let Some(why) = Repeats::of(self.input.facts, self.input.now).describe(node) else { return };
        let repeat =
            Notification::new(MessageKind::Repeat, Severity::Warning, format!("{node} keeps requesting a reboot"))
                .line(format!("{node} {why}"))
                .line("other nodes go first")
                .next_step(Repeats::next_step());
        self.notify(repeat);
    }

    /// Tells the user to perform the action. The run is committed, and the instruction lasts until its deadline.
    pub fn notify_go(&mut self) {
        let (spec, node) = (&self.input.maintenance.spec, self.node_name());
        let action = match (spec.scope.as_str(), self.status.reboots) {
            ("reboot", true) => "reboot it".to_owned(),
            (POWER_OFF_SCOPE, true) => "power it off".to_owned(),
            ("service-restart", false) => "restart its service".to_owned(),
            (scope, true) => format!("perform {scope} and reboot it"),
            (scope, false) => format!("perform {scope}"),
        };
        let state = if self.strategy() == Strategy::Drain { "cordoned and drained" } else { "cordoned" };
        let deadline = self.status.deadline.clone().unwrap_or_default();
        let until = deadline.instant().map(|at| self.input.settings.local_time(at));
        let mut go = Notification::new(MessageKind::Go, Severity::Info, format!("{node} is ready: {action} now"))
            .line(format!("{node} is {state}, and all gates passed"))
            .lines((!spec.reason.is_empty()).then(|| format!("requested for: {}", spec.reason)))
            .lines(until.map(|until| format!("valid until {until}; the run is held if you have not finished by then")))
            .next_step(NextStep::required("When you have finished", command!("maint done {}", self.name())));
        go.content.expires_at = deadline;
        self.notify(go);
    }

    /// Withdraws the go of a run that was cancelled. The user may not have acted yet.
    pub fn notify_go_cancelled(&mut self, by: &Author) {
        let (node, abort) = (self.node_name(), command!("maint cancel {} --accept", self.name()));
        let headline = format!("do not start on {node}: the go is withdrawn");
        let cancelled = Notification::new(MessageKind::Go, Severity::Warning, headline)
            .line(format!("{by} asked to cancel, but the run continues in case someone has acted"))
            .line(format!("{node} stays cordoned, and is verified if it comes back"))
            .next_step(NextStep::required("If nobody has acted, uncordon the node and end the run", abort))
            .resolves(self.open_notifications(MessageKind::Go));
        self.notify(cancelled);
    }

    /// Stores why the run is held or has failed. `None` if it has ended otherwise.
    fn store_explanation(&mut self, effects: Vec<String>) -> Option<Explanation> {
        let is_cordoned = match self.target() {
            Target::Found(node) => Some(node.unschedulable),
            Target::Gone | Target::Unknown => None,
        };
        // A request that never started has not changed its node.
        let is_cordoned = is_cordoned.filter(|_| self.status.node.is_some());
        let continues = self.settings().when_healed == WhenHealed::Finish;
        let circumstances = Circumstances { is_cordoned, continues, effects };
        self.status.explanation = explain_run(self.name(), &self.input.maintenance.spec, &self.status, &circumstances);
        self.status.explanation.clone()
    }

    /// A notification with the parts of an explanation. Its command is the first next step.
    fn explained(&self, kind: MessageKind, severity: Severity, explanation: Explanation) -> Notification {
        let step = self.next_step().unwrap_or_else(|| NextStep::optional("Details", self.show_command()));
        let (show, outcome) = (self.show_command(), &self.status.outcome);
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
            .reason(self.cause())
            .needs_action(step.required)
            .command(step.command)
    }

    /// The notification of the hold, from the findings and the failures of this step.
    fn held(&mut self, severity: Severity) -> Notification {
        other_workloads::observe(self);
        addresses::observe(self);

        let is_path = [Reason::KubeletUnreachable, Reason::KubeletUnhealthy, Reason::APIServerUnreachable]
            .iter()
            .chain(&[Reason::KubeletPathUnknown])
            .any(|reason| self.status.outcome.reason() == Some(*reason));
        let rebuilds = if is_path && self.status.cordon_off_at.is_none() { blocked_rebuilds(self) } else { None };
        let hooks = hooks::outstanding(&self.status).join(", ");
        let hooks = (!hooks.is_empty()).then(|| format!("These post-hooks run only when the run continues: {hooks}"));
        let explanation = self.store_explanation(rebuilds.into_iter().chain(hooks).collect()).unwrap_or_default();

        let mut held = self
            .explained(MessageKind::Held, severity, explanation)
            .needs_action(true)
            .resolves(self.open_notifications(MessageKind::Held).chain(self.open_notifications(MessageKind::Go)));
        // Any other hold leaves the node cordoned or has a cause besides its findings, which is news.
        if self.status.outcome == Outcome::NotSettled {
            let blocking = self.evaluated_at(Moment::Settle).into_iter().flatten().filter(|finding| finding.blocks());
            held = self.with_way_out(held).about(ProblemKey::of_parts(blocking.map(|finding| &finding.parts[..])));
        }

        let current =
            self.evaluated.iter().flat_map(|(_, findings)| findings).map(FindingStatus::from).collect::<Vec<_>>();
        let short = blockers::of_run(self.input.maintenance, &self.status, &current);
        let is_for_workloads =
            self.status.stopping_finding(&current).is_some_and(|finding| finding.failing_workloads().next().is_some());
        let is_away = self.status.outcome == Outcome::NodeNotBack;
        self.failures().tell(held.short(short), |failure| match &failure.object {
            Object::Node(name) => is_away && name == self.node_name(),
            _ => is_for_workloads && failure.is_of_run(self.name()),
        })
    }

    pub fn notify_held(&mut self, severity: Severity) {
        let mut held = self.held(severity);
        if let Some(since) = self.repeated_hold_since() {
            held = self.with_way_out(held).reminder(since, self.input.now);
        } else if self.status.heard_resume.is_none() {
            held = held.following(&Calls::default().and(&self.status.outbox), self.input.now);
        }
        self.notify(held);
    }

    /// Adds the command that ends a hold whose cause the user does not want to repair.
    fn with_way_out(&self, mut held: Notification) -> Notification {
        let accept = accept_command(self.name());
        if self.status.phase != Phase::Held {
            return held;
        }
        // The notification may have the line already.
        held.content.lines.retain(|line| !line.contains(accept.line()));
        let extent =
            self.status.extent_of_acceptance().map(|extent| format!("; maint then {extent}")).unwrap_or_default();

        let steps = next_steps(self.name(), &self.input.maintenance.spec, &self.status);
        let step = steps.iter().find(|step| step.command.line() == accept.line());
        held.lines(step.map(|step| format!("{}: {}{extent}", lowercase_first(&step.advice), accept.code())))
    }

    /// All that the result of the run can need the user for.
    fn problems_left(&self, phase: Phase) -> Vec<ProblemKey> {
        let found = self.status.unrecovered.iter().chain(&self.status.regressions);
        let mut keys: Vec<_> = found.map(|one| ProblemKey::new(&one.reason, &one.object)).collect();

        let is_cordoned = matches!(self.target(), Target::Found(node) if node.unschedulable);
        // The crash is the whole cause of such a rollback, so the user who was told of it has nothing new to do.
        let is_for_crash = self.status.outcome == Outcome::ReplacementCrashed && !keys.is_empty();
        if (phase != Phase::Succeeded && !is_for_crash) || is_cordoned || !self.status.newly_failing().is_empty() {
            keys.push(ProblemKey::new(phase.as_str(), self.name()));
        }
        keys
    }

    /// When the user was first told of this cause, if the run has only been held for it since. A resume gets a new
    /// notification as its answer.
    fn repeated_hold_since(&self) -> Option<Timestamp> {
        let resumed = self.status.heard_resume.as_ref().and_then(|command| command.at.instant());
        let is_same =
            |content: &Content| content.outcome == self.status.outcome.as_str() && content.reason == self.cause();
        let holds = self.status.outbox.iter().rev().filter(|entry| entry.kind == MessageKind::Held.as_str());
        let repeated = holds.take_while(|entry| entry.content.as_ref().is_some_and(is_same));
        repeated.filter_map(|entry| entry.created_at.instant()).filter(|at| resumed < Some(*at)).last()
    }

    /// Reports the result, which resolves every open notification of the run but that of a pod away from its data.
    pub fn notify_ended(&mut self, phase: Phase, why: &str) {
        let explanation = self.store_explanation(Vec::new());
        let is_explained = explanation.is_some();
        let mut ended = match (phase, self.status.outcome.get(), explanation) {
            // The newer request sends its own notifications.
            (_, Ok(Outcome::Superseded), _) => return,
            (_, Ok(Outcome::RollStopped), _) => return self.notify_roll_stopped(why),
            (Phase::Succeeded, ..) => self.succeeded(),
            (.., Some(explanation)) => self
                .explained(MessageKind::BackedOut, Severity::Warning, explanation)
                .lines(self.status.earlier_hold().map(|held| format!("no longer {held}")))
                .lines(self.other_requests()),
            _ => self.not_maintained(why),
        };
        if phase != Phase::Succeeded {
            ended.content.headline.push_str(&self.harm());
        }
        ended = ended.lines(workloads::beyond_headline(&self.status));
        ended = ended.lines(workloads::failing_before(&self.status));
        ended = ended.lines(self.status.warnings.iter().map(|warning| format!("warning: {warning}")));
        // A cordon that is left keeps workloads and storage off the node.
        let is_left_cordoned = self.status.node.as_ref().is_some_and(|node| !node.was_unschedulable)
            && self.status.outcome != Outcome::NodeOnHold
            && matches!(self.target(), Target::Found(node) if node.unschedulable);
        ended.content.needs_action |= is_left_cordoned || !self.status.newly_failing().is_empty();
        ended = match self.next_step() {
            _ if is_explained && self.status.unrecovered.is_empty() => ended,
            Some(step) => ended.next_step(step),
            None if ended.severity == Severity::Info => ended,
            None => ended.command(self.show_command()),
        };

        let alerts = host_data::open_alerts(self);
        if !alerts.is_empty() {
            ended = ended.attention(Attention::Now);
        }
        ended = self.with_failures(ended, is_explained);
        let calls = Calls::default().and(&self.status.outbox);
        let ended = ended.about(self.problems_left(phase)).following(&calls, self.input.now);
        let ended = ended.resolves(open_entries(&self.status.outbox).filter(|entry| !alerts.contains(entry)));
        self.notify(ended);
    }

    /// Lets a result say what is wrong, or that nothing is.
    fn with_failures(&self, mut ended: Notification, is_explained: bool) -> Notification {
        let (failures, input) = (self.failures(), self.input);
        if !ended.content.needs_action {
            let is_clean = ended.kind == MessageKind::Finished && ended.severity == Severity::Info;
            let is_fine = is_clean && failures.allow_no_action(input.facts, input.settings, input.now);
            ended.content.quiet = is_fine && self.is_routine() && self.status.skipped_checks.is_empty();
            return if is_fine { ended.attention(Attention::Never) } else { ended };
        }

        if is_explained {
            ended = ended.short(blockers::of_run(input.maintenance, &self.status, &[]));
        } else if let Some(problem) = self.status.regressions.first() {
            let short = blockers::of_regression(problem, self.node_name());
            ended = ended.short(short.step("Details", &self.show_command()));
        }
        failures.tell(ended, |failure| failure.is_of_run(self.name()))
    }

    /// The end of the headline of a run that has not succeeded: the workloads that worked before it, and do not now.
    fn harm(&self) -> String {
        let mut harm = self.unrecovered();
        harm.extend(self.newly_failing().map(|failing| format!("; {failing}")));
        if self.status.skipped_checks.iter().any(|skipped| skipped.check == other_workloads::CHECK) {
            harm.extend(["; not checked: ", other_workloads::CHECK]);
        }
        harm
    }

    /// The part of a headline about the workloads that the run has stopped, and that are not back. Empty if all are.
    fn unrecovered(&self) -> String {
        let names = list(self.status.left_down().iter().map(|workload| &workload.object), MAX_IN_HEADLINE);
        let down = (!names.is_empty()).then(|| format!("waiting for {names} to recover"));
        host_data::headline(&self.status).iter().chain(&down).flat_map(|part| ["; ", part]).collect()
    }

    fn newly_failing(&self) -> Option<String> {
        let broken = self.status.newly_failing();
        let verb = plural(broken.len(), "is", "are");
        (!broken.is_empty()).then(|| format!("{} {verb} failing", list(broken, MAX_IN_HEADLINE)))
    }

    fn succeeded(&self) -> Notification {
        let (node, status) = (self.node_name(), &self.status);
        let is_accepted = status.outcome == Outcome::AcceptedUnproven;
        let verdict = match status.outcome.get() {
            Ok(Outcome::AcceptedUnproven) => "was accepted without verification",
            Ok(Outcome::RebootedElsewhere) => "rebooted outside maint and is verified",
            _ if status.reboots => "is rebooted and verified",
            _ => "is maintained and verified",
        };
        let broken = self.newly_failing();
        let (severity, warnings) = match (&broken, status.warnings.len()) {
            (Some(failing), _) => (Severity::Warning, format!(", but {failing}")),
            (None, 0) => (Severity::Info, String::new()),
            _ if is_accepted || !status.unrecovered.is_empty() => (Severity::Warning, String::new()),
            (None, number) => (Severity::Warning, format!(", {}", count(number, "warning"))),
        };
        let unchecked = match SkippedCheck::names(&status.skipped_checks) {
            names if names.is_empty() => names,
            names => format!(" (not checked: {names})"),
        };
        let end_of_hold = if is_accepted { "no longer" } else { "resolved: the run was" };
        let seconds = status.started_at().map(|at| self.input.now.duration_since(at).as_secs());
        let evicted = status.drain.as_ref().map(|drain| format!(", {} evicted", count(drain.evicted, "pod")));
        let matrix = status.matrix.as_ref().filter(|matrix| !matrix.after.is_empty());
        // This comes first, because a chat cuts a long headline.
        let down = super::steps::acceptance::headline(self).map(|down| format!("{down}; ")).unwrap_or_default();
        let headline = format!("{down}{node} {verdict}{warnings}{unchecked}{}", self.unrecovered());
        Notification::new(MessageKind::Finished, severity, headline)
            .lines(status.earlier_hold().map(|held| format!("{end_of_hold} {held}")))
            .lines(seconds.map(|seconds| format!("took {}{}", duration(seconds), evicted.unwrap_or_default())))
            .lines(status.kernel_change())
            .lines(status.kubelet_change())
            .lines(matrix.map(|matrix| format!("{WORKING_PATHS}: {} before, {} after", matrix.before, matrix.after)))
            .lines(status.dns.as_ref().map(ToString::to_string))
            .line(host::summary(status))
            .downtime(status.reported_downtime())
            .lines(status.canary.as_ref().map(|canary| canary.message.clone()).filter(|message| !message.is_empty()))
    }

    fn not_maintained(&self, why: &str) -> Notification {
        let (node, outcome) = (self.node_name(), &self.status.outcome);
        let (severity, headline) = match outcome.get() {
            Ok(Outcome::WishWithdrawn) => (Severity::Info, format!("{node} no longer requests a reboot")),
            Ok(Outcome::AcceptedUnproven) => (Severity::Warning, format!("{node} was cancelled without verification")),
            _ => (Severity::Warning, format!("{node} was not maintained ({outcome})")),
        };
        let is_schedulable = matches!(self.target(), Target::Found(node) if !node.unschedulable);
        Notification::new(MessageKind::BackedOut, severity, headline)
            .line(why)
            .lines(self.status.earlier_hold().map(|held| format!("no longer {held}")))
            .lines(self.dns_outage())
            .downtime(self.status.downtime.as_ref())
            .lines((is_schedulable && self.status.node.is_some()).then(|| format!("{node} is schedulable")))
            .lines(self.other_requests())
            .reason(self.cause())
    }

    /// Repeats the notification that the run waits on, and expires a go that no longer applies.
    pub fn remind(&mut self) {
        let (now, phase) = (self.input.now, self.status.phase.effective());
        if !self.awaits_action() {
            let contents = self.status.outbox.iter_mut().filter_map(|entry| entry.content.as_mut());
            for content in contents.filter(|content| content.expires_at.instant().is_some_and(|at| at > now)) {
                content.expires_at = Time::from(now);
            }
        }
        let is_untouched = || matches!(self.target(), Target::Found(node) if node.is_ready());
        let is_down = self.status.left_down().iter().any(|workload| !workload.unknown);
        let waits_for_workloads = is_down && phase.is_terminal() && !self.has_finalizer();
        let last = match phase {
            Phase::Held => self.open_notifications(MessageKind::Held).last().cloned(),
            Phase::Returning if self.awaits_action() && is_untouched() && self.halt().is_free() => {
                self.open_notifications(MessageKind::Go).last().cloned()
            }
            Phase::BackingOut if self.closing().is_some() => self.open_for(MessageKind::Held, SLOW_CLOSING).pop(),
            _ if phase.is_terminal() && self.has_finalizer() => {
                self.open_for(MessageKind::BackedOut, SLOW_CLOSING).pop()
            }
            _ if waits_for_workloads => open_entries(&self.status.outbox).next_back().cloned(),
            _ => None,
        };
        let Some(last) = last else { return };
        let down_since =
            self.status.workloads.iter().filter_map(|workload| workload.down_since.as_ref()?.instant()).min();
        let since = self.status.step_started_at.as_ref().and_then(Time::instant).unwrap_or(now);
        let since = down_since.filter(|_| waits_for_workloads).map_or(since, |down| down.max(since));
        let first = messages::first_reminder_seconds(&last, self.input.settings);
        let first = if phase == Phase::Returning { first.min(GO_REMINDER_SECONDS) } else { first };
        if !messages::is_reminder_due(&last, since, first, now) {
            return;
        }

        // An instruction stays as it was given, but a hold is described as it is now.
        let severity = last.severity.parse().unwrap_or(Severity::Critical);
        let again = match phase {
            Phase::Held => Some(self.held(severity)),
            _ if waits_for_workloads => Some(failing::alerts::reminder(self, severity)),
            _ => Notification::of(&last).map(|again| again.resolves([&last])),
        };
        if let Some(again) = again {
            self.notify(self.with_way_out(again).reminder(since, now));
        }
    }

    /// Whether a go still applies: the run waits for the action, and nothing shows that it was performed or withdrawn.
    fn awaits_action(&self) -> bool {
        let spec = &self.input.maintenance.spec;
        let has_rebooted = matches!(self.target(), Target::Found(node) if self.has_new_boot(node));
        self.status.phase == Phase::Returning
            && spec.action_done.is_none()
            && spec.cancel.is_none()
            && !self.is_deleted()
            && !has_rebooted
    }
}

/// Describes the volumes that wait for the uncordon. Longhorn does not rebuild on a cordoned node.
pub fn blocked_rebuilds(run: &Run<'_>) -> Option<String> {
    match &run.input.facts.longhorn_volumes {
        Observation::Absent { .. } | Observation::NotQueried => None,
        Observation::Failed { .. } => Some("It is unknown how many volumes cannot rebuild meanwhile".to_owned()),
        Observation::Known { value, .. } => {
            let waits = value.iter().filter(|item| match item {
                Item::Valid(volume) => {
                    matches!(volume.robustness.known(), Some(Robustness::Degraded | Robustness::Faulted))
                }
                Item::Malformed(_) => true,
            });
            let waits = waits.count();
            (waits > 0).then(|| format!("{} cannot rebuild meanwhile", crate::text::count(waits, "volume")))
        }
    }
}

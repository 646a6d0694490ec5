//! Decides which notification the start, the go, the hold and the end of a run get, and when each is repeated.

use jiff::Timestamp;

use super::measure::expects_outage;
use super::state::placement::LeaderPosition;
use super::state::{Run, Target};
use super::steps::{acceptance, addresses, failing, hooks, host, host_data, other_workloads, workloads};
use crate::api::v1alpha1::{Content, FindingStatus, OutboxEntry, open_entries};
use crate::api::{
    Attention, Author, Circumstances, MessageKind, Moment, Outcome, Phase, Reason, Time, Trigger, explain_run,
};
use crate::config::{Mode, Severity, WhenHealed};
use crate::facts::longhorn::Robustness;
use crate::facts::{Item, Observation};
use crate::failures::{Object, State};
use crate::messages::alerts::Repeat;
use crate::messages::run::{Ending, GoesDown, SLOW_CLOSING};
use crate::messages::{EarlierNotifications, Notification, ProblemKey};
use crate::scheduling::repeats::Repeats;

impl Run<'_> {
    pub fn notify_started(&mut self) {
        // These findings are from before the overrides, so one that the user has accepted still blocks there.
        let parts = self.evaluated_at(Moment::Start).into_iter().flatten().flat_map(|finding| &finding.problems);
        let moves: Vec<_> = parts.filter(|part| part.reason == Reason::HostPathDataLeftBehind).collect();
        // While maint is down, it cannot report that the node has not returned.
        let goes_down = if expects_outage(&self.status) {
            Some(GoesDown::Api)
        } else if self.leader_position() == LeaderPosition::Elsewhere {
            None
        } else {
            Some(GoesDown::OnlyReplica)
        };

        // The other warnings are predictions, or the result has them.
        let mut started = self.messages().started(&moves, goes_down);
        started.content.quiet = self.is_routine() && moves.is_empty() && goes_down.is_none();
        self.notify(started);
    }

    /// Whether the run began by itself, and has sent nothing but that.
    fn is_routine(&self) -> bool {
        self.trigger() == Trigger::Unattended
            && self.input.settings.mode == Mode::Auto
            && self.status.outbox.iter().all(|entry| entry.kind == MessageKind::Started.as_str())
    }

    /// Reports, once per request, that the earlier runs of its node were in vain.
    pub fn notify_repeat(&mut self) {
        if self.trigger() == Trigger::Manual || self.open_notifications(MessageKind::Repeat).next().is_some() {
            return;
        }
        if let Some(why) = Repeats::from_facts(self.input.facts, self.input.now).describe(self.node_name()) {
            self.notify(self.messages().repeat(&why));
        }
    }

    pub fn notify_go_cancelled(&mut self, by: &Author) {
        self.notify(self.messages().go_withdrawn(by).resolves(self.open_notifications(MessageKind::Go)));
    }

    fn is_cordoned(&self) -> Option<bool> {
        match self.target() {
            Target::Found(node) => Some(node.unschedulable),
            Target::Gone | Target::Unknown => None,
        }
    }

    /// Stores why the run is held or has failed, if it is either.
    fn store_explanation(&mut self, effects: Vec<String>) {
        // A request that never started has not changed its node.
        let is_cordoned = if self.status.node.is_some() { self.is_cordoned() } else { None };
        let continues = self.settings().when_healed == WhenHealed::Finish;
        let circumstances = Circumstances { is_cordoned, continues, effects };
        self.status.explanation = explain_run(self.name(), &self.input.maintenance.spec, &self.status, &circumstances);
    }

    /// The notification of the hold, from the findings and the failures of this step.
    fn held(&mut self, severity: Severity) -> Notification {
        other_workloads::observe(self);
        addresses::observe(self);

        let is_path = [Reason::KubeletUnreachable, Reason::KubeletUnhealthy, Reason::APIServerUnreachable]
            .iter()
            .chain(&[Reason::KubeletPathUnknown])
            .any(|reason| self.status.outcome.reason() == Some(*reason));
        let mut effects = Vec::new();
        if is_path && self.status.cordon_off_at.is_none() {
            effects.extend(blocked_rebuilds(self));
        }
        let hooks = hooks::outstanding(&self.status).join(", ");
        if !hooks.is_empty() {
            effects.push(format!("These post-hooks run only when the run continues: {hooks}"));
        }
        self.store_explanation(effects);

        let current: Vec<_> =
            self.evaluated.iter().flat_map(|(_, findings)| findings).map(FindingStatus::from).collect();
        let open = self.open_notifications(MessageKind::Held).chain(self.open_notifications(MessageKind::Go));
        let failures = self.failures();
        let held = self.messages().held(severity, &current, &failures).resolves(open);
        // A node that has gone down again has an alert of its own. That covers the hold if the node's return ends it.
        let own_node = Object::Node(self.node_name().to_owned());
        let is_down = failures.open().any(|failure| failure.object == own_node && failure.state != State::NotReturned);
        let is_by_gate = self.status.stopping_gate().is_some();
        if is_down && is_by_gate && self.settings().when_healed == WhenHealed::Finish {
            let causes = failures.open().filter(|failure| !failure.is_effect);
            return held.about(causes.map(|failure| ProblemKey::of_failure(failure.key())));
        }
        // Any other hold leaves the node cordoned or has a cause besides its findings, which is news.
        if self.status.outcome != Outcome::NotSettled {
            return held;
        }
        let blocking = self.evaluated_at(Moment::Settle).into_iter().flatten().filter(|finding| finding.blocks());
        held.about(ProblemKey::of_parts(blocking.map(|finding| &finding.problems[..])))
    }

    pub fn notify_held(&mut self, severity: Severity) {
        let mut held = self.held(severity);
        let repeats_since = self.repeated_hold_since(&held.content.reason);
        if repeats_since.is_some() || self.status.outcome == Outcome::NotSettled {
            held = held.lines(self.messages().way_out());
        }

        if let Some(since) = repeats_since {
            held = held.reminder(since, self.input.now);
        } else if self.status.heard_resume.is_none() {
            held = held.unless_notified(&EarlierNotifications::default().and(&self.status.outbox), self.input.now);
        }
        self.notify(held);
    }

    /// All that the result of the run can need the user for.
    fn problems_left(&self, phase: Phase) -> Vec<ProblemKey> {
        let found = self.status.unrecovered.iter().chain(&self.status.regressions);
        let mut keys: Vec<_> = found.map(|one| ProblemKey::new(&one.reason, &one.object)).collect();

        let is_cordoned = self.is_cordoned() == Some(true);
        // The crash is the whole cause of such a rollback, so the user who was told of it has nothing new to do.
        let is_for_crash = self.status.outcome == Outcome::ReplacementCrashed && !keys.is_empty();
        if (phase != Phase::Succeeded && !is_for_crash) || is_cordoned || !self.status.newly_failing().is_empty() {
            keys.push(ProblemKey::new(phase.as_str(), self.name()));
        }
        keys
    }

    /// When the user was first told of this cause, if the run has only been held for it since. A resume gets a new
    /// notification as its answer.
    fn repeated_hold_since(&self, reason: &str) -> Option<Timestamp> {
        let resumed = self.status.heard_resume.as_ref().and_then(|command| command.at.instant());
        let holds = self.status.outbox.iter().rev().filter(|entry| entry.kind == MessageKind::Held.as_str());
        let repeated = holds
            .take_while(|entry| entry.content.as_ref().is_some_and(|content| self.has_same_cause(content, reason)));
        repeated.filter_map(|entry| entry.created_at.instant()).filter(|at| resumed < Some(*at)).last()
    }

    /// Whether a notification was about the run's outcome, for this reason.
    fn has_same_cause(&self, content: &Content, reason: &str) -> bool {
        content.outcome == self.status.outcome.as_str() && content.reason == reason
    }

    /// Reports the result, which resolves every open notification of the run but that of a pod away from its data.
    pub fn notify_ended(&mut self, phase: Phase, why: &str) {
        self.store_explanation(Vec::new());
        match self.status.outcome.get() {
            // The newer request sends its own notifications.
            Ok(Outcome::Superseded) => return,
            Ok(Outcome::RollStopped) => return self.notify_roll_stopped(why),
            _ => {}
        }

        let ending = Ending {
            phase,
            why,
            is_cordoned: self.is_cordoned(),
            other_requests: self.other_requests(),
            released: acceptance::headline(self),
            failing_before: workloads::failing_before(&self.status),
            are_others_unchecked: self.status.skipped_checks.iter().any(|one| one.check == other_workloads::CHECK),
            host: host::summary(&self.status),
        };
        let (failures, input) = (self.failures(), self.input);
        let mut ended = self.messages().ended(ending, &failures);

        let alerts = host_data::open_alerts(self);
        let is_clean = phase == Phase::Succeeded && ended.severity == Severity::Info && !ended.content.needs_action;
        if !alerts.is_empty() {
            ended = ended.attention(Attention::Now);
        } else if is_clean && failures.allow_no_action(input.facts, input.settings, input.now) {
            ended = ended.attention(Attention::Never);
            ended.content.quiet =
                self.is_routine() && self.status.warnings.is_empty() && self.status.skipped_checks.is_empty();
        }

        let ended = ended
            .about(self.problems_left(phase))
            .unless_notified(&EarlierNotifications::default().and(&self.status.outbox), input.now);
        self.notify(ended.resolves(open_entries(&self.status.outbox).filter(|entry| !alerts.contains(entry))));
    }

    /// Repeats the notification that the run waits on, and expires a go that no longer applies.
    pub fn remind(&mut self) {
        let (now, settings) = (self.input.now, self.input.settings);
        if !self.awaits_action() {
            let contents = self.status.outbox.iter_mut().filter_map(|entry| entry.content.as_mut());
            for content in contents.filter(|content| content.expires_at.instant().is_some_and(|at| at > now)) {
                content.expires_at = Time::from(now);
            }
        }

        let Some((last, repeat)) = self.open_alert() else { return };
        if let Some(reminder) = repeat.reminder(Some(&last), || self.again(&last), settings, now) {
            self.notify(reminder);
        }
    }

    /// The notification on which the run waits for the user, and when to repeat it.
    fn open_alert(&self) -> Option<(OutboxEntry, Repeat)> {
        let phase = self.status.phase.effective();
        let since = self.status.step_started_at.as_ref().and_then(Time::instant).unwrap_or(self.input.now);
        let is_untouched = matches!(self.target(), Target::Found(node) if node.is_ready());

        let (last, repeat) = match phase {
            Phase::Held => (self.open_notifications(MessageKind::Held).last().cloned(), Repeat::Since(since)),
            Phase::Returning if self.awaits_action() && is_untouched && self.halt().is_free() => {
                (self.open_notifications(MessageKind::Go).last().cloned(), Repeat::Instruction(since))
            }
            Phase::BackingOut if self.closing().is_some() => {
                (self.open_for(MessageKind::Held, SLOW_CLOSING).pop(), Repeat::Since(since))
            }
            _ if phase.is_terminal() && self.has_finalizer() => {
                (self.open_for(MessageKind::BackedOut, SLOW_CLOSING).pop(), Repeat::Since(since))
            }
            _ if self.waits_for_workloads() => {
                let down = self.status.watched().filter_map(|workload| workload.down_since.as_ref()?.instant()).min();
                let since = down.map_or(since, |down| down.max(since));
                (open_entries(&self.status.outbox).next_back().cloned(), Repeat::Since(since))
            }
            _ => return None,
        };
        Some((last?, repeat))
    }

    /// Whether the run has ended, and a workload that it has left down keeps the other nodes waiting.
    fn waits_for_workloads(&self) -> bool {
        let has_ended = self.status.phase.effective().is_terminal() && !self.has_finalizer();
        has_ended && self.status.left_down().iter().any(|workload| !workload.unknown)
    }

    /// An instruction stays as it was given, but a hold or a failure is described as it is now.
    fn again(&mut self, last: &OutboxEntry) -> Option<Notification> {
        let severity = last.severity.parse().unwrap_or(Severity::Critical);
        if self.status.phase.effective() == Phase::Held {
            return Some(self.held(severity).lines(self.messages().way_out()));
        }
        if self.waits_for_workloads() {
            return failing::alerts::reminder(self, severity);
        }
        Some(Notification::from_entry(last)?.resolves([last]))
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
fn blocked_rebuilds(run: &Run<'_>) -> Option<String> {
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

//! Words the failures for a user: the object and its state, the likely cause, and what to paste.

use std::collections::BTreeSet;

use super::{Notification, OtherProblem, ProblemKey, SUBJECT_CHARACTERS};
use crate::api::stored_text::lines_before_advice;
use crate::api::v1alpha1::ShortForm;
use crate::api::{Attention, MessageKind, NextStep, Reason};
use crate::config::Severity;
use crate::failures::{Failure, Failures, Object, State};
use crate::text::list;
use crate::working::Fault;

/// The most failures that a message names beside the first.
const MAX_OTHERS: usize = 4;
/// The most failures whose cause one alert describes.
const MAX_DESCRIBED: usize = 3;
/// The most lines of the full text that precede the list.
const LINES_BEFORE: usize = 8;

impl Failure {
    /// The object and its state, as in `jellyfin has crashed`.
    pub(crate) fn subject(&self) -> String {
        format!("{} {}", self.name(), self.predicate())
    }

    pub(crate) fn name(&self) -> String {
        match &self.object {
            Object::Node(name) => name.clone(),
            Object::Volume(name) => format!("volume {}", name.rsplit('/').next().unwrap_or(name)),
            Object::Workload(workload) => workload.name.clone(),
        }
    }

    fn predicate(&self) -> String {
        let text = match self.state {
            State::Unreachable | State::Down(None | Some(Fault::Unready)) => "is down",
            State::NotReady => "is not Ready",
            State::NotReturned => "has not returned",
            State::Faulted => "is faulted",
            State::Down(Some(Fault::Crash)) => "has crashed",
            State::Down(Some(Fault::Image)) => "lacks its image",
            State::Down(Some(Fault::Configuration)) => "cannot start",
            State::Degraded { working, wanted } => return format!("has only {working} of {wanted} pods"),
            State::WithoutPrimary => "has no primary",
            State::Stopped => "is still stopped",
            State::AwayFromData => "is away from its data",
            State::LostAddress => "has lost its address",
            State::NotRecovered => "has not recovered",
            State::Unchecked => "may not have recovered",
        };
        text.to_owned()
    }

    /// The clauses that follow the subject.
    fn clauses(&self) -> Vec<String> {
        let since = self.event.as_ref().map(|event| format!(" since {event}"));
        let action = (self.state == State::NotReturned).then(|| " from its maintenance".to_owned());
        since.into_iter().chain(action).chain(self.stops_reboots.then(|| ", so reboots wait".to_owned())).collect()
    }

    /// The subject with its clauses.
    pub(crate) fn headline(&self) -> String {
        self.subject() + &self.clauses().concat()
    }

    /// The subject with the object's full name, for a line of its own.
    pub(crate) fn statement(&self) -> String {
        let accepted = self.accepted.as_ref().map_or_default(|why| format!(" ({})", why.description));
        match &self.object {
            Object::Node(_) => self.subject(),
            Object::Volume(name) => format!("volume {name} {}", self.predicate()),
            Object::Workload(workload) => format!("{} {}{accepted}", workload.full_name(), self.predicate()),
        }
    }

    fn is_daemon_set(&self) -> bool {
        matches!(&self.object, Object::Workload(workload) if workload.kind == "DaemonSet")
    }

    /// Why maint does not wait for it, if so. The last working pod of a DaemonSet still keeps its node from rebooting.
    pub(crate) fn excuse(&self) -> Option<String> {
        let what = if self.is_daemon_set() { "its failing pods" } else { "it" };
        Some(format!("maint does not wait for {what}: {}", self.accepted.as_ref()?.description))
    }

    /// The step that accepts it, if there is one.
    pub(crate) fn way_out(&self) -> Option<NextStep> {
        let advice = match self.state {
            State::AwayFromData => "If the data is not needed, accept the move",
            State::LostAddress => "If no client uses that address",
            _ if self.is_daemon_set() => "Go on without it, also on other nodes",
            _ if self.stops_reboots => "Go on without it",
            _ => "To accept that",
        };
        self.accept.clone().map(|command| NextStep::optional(advice, command))
    }

    fn statement_in_list(&self) -> String {
        let is_accepted = self.accepted.as_ref().is_some_and(|excuse| excuse.is_by_user);
        self.subject() + if is_accepted { " (accepted)" } else { "" }
    }

    const fn reason(&self) -> Reason {
        match self.object {
            Object::Node(_) => Reason::NodeNotReady,
            Object::Volume(_) => Reason::LonghornVolumeFaulted,
            Object::Workload(_) => Reason::WorkloadNotRecovered,
        }
    }

    fn short(&self) -> ShortForm {
        let short = ShortForm { clauses: self.clauses(), ..ShortForm::new(self.subject()) };
        let steps = [Some(self.next.clone()), self.way_out()].into_iter().flatten();
        steps.fold(short.line(&self.cause), |short, step| short.step(&step.advice, &step.command))
    }
}

impl Failures {
    /// The alert for the failures that `is_subject`. `None` if there is none.
    pub(crate) fn alert(&self, severity: Severity, is_subject: impl Fn(&Failure) -> bool) -> Option<Notification> {
        let own: Vec<&Failure> = self.open().filter(|failure| is_subject(failure)).collect();
        let first = own.first()?;

        let mut alert = Notification::new(MessageKind::Incident, severity, first.headline());
        for failure in own.iter().take(MAX_DESCRIBED) {
            alert = alert.line(&failure.cause).lines(failure.details.clone());
        }
        let keys = own.iter().map(|failure| ProblemKey::new(failure.reason().as_str(), &failure.object.to_string()));
        let alert = alert.reason(first.reason().as_str()).about(keys).next_step(first.next.clone());
        Some(self.tell(alert, is_subject))
    }

    /// The failure that leads an alert about `subject`, and the one that shares its first line.
    ///
    /// A new failure leads its own alert, or the user would take it for one that they know. Only its likely cause precedes
    /// it. Without a subject, a node or a volume that has failed matters more than what the notification is about.
    fn leading<'a>(&'a self, subject: Option<&'a Failure>) -> (Option<&'a Failure>, Option<&'a Failure>) {
        let mut machines = self.open().filter(|failure| failure.is_machine());
        let Some(subject) = subject else { return (machines.next(), None) };

        let lead = self.open().find(|machine| machine.may_explain(subject)).unwrap_or(subject);
        let own = Some(subject).filter(|subject| *subject != lead && !subject.is_effect);
        (Some(lead), machines.find(|machine| *machine != lead).or(own))
    }

    /// Adds the list to a notification. The first failure that `is_subject` replaces its short form, because the
    /// notification is about it.
    pub(crate) fn tell(&self, mut notification: Notification, is_subject: impl Fn(&Failure) -> bool) -> Notification {
        let own = notification.take_short();
        let subject = self.open().find(|failure| is_subject(failure));
        let (lead, second) = self.leading(subject);
        let both = lead.zip(second).map(|(lead, second)| format!("{}, and {}", lead.subject(), second.subject()));
        let both = both.filter(|both| both.chars().count() <= SUBJECT_CHARACTERS);
        let is_in_title = |failure: &Failure| Some(failure) == lead || (both.is_some() && Some(failure) == second);

        // Many checks fail for a node that is down, and would leave no room for the applications.
        let is_listed = |other: &OtherProblem| self.iter().any(|failure| failure.has_object_of(&other.object));
        let unlisted = std::mem::take(&mut notification.others).into_iter().filter(|other| !is_listed(other));
        let listed = self.iter().filter(|one| !is_in_title(one)).map(Failure::statement_in_list);
        let mut others: Vec<String> = unlisted.map(|other| other.subject).chain(listed).collect();

        let mut short = match lead {
            Some(lead) => {
                others.splice(..0, subject.is_none().then(|| own.subject.clone()));
                let mut short = lead.short();
                if let Some(both) = &both {
                    // The clauses would seem to be about the second.
                    (short.subject, short.clauses) = (both.clone(), Vec::new());
                }
                if let Some(second) = second {
                    short = short.step(&format!("{} ({})", second.next.advice, second.name()), &second.next.command);
                }
                let is_new = |command: &String| short.steps.iter().all(|step| step.command != *command);
                let last = own.steps.last().filter(|step| short.steps.len() < 2 && is_new(&step.command)).cloned();
                short.steps.extend(last);
                short
            }
            None => own,
        };

        let mut said: BTreeSet<String> = self.iter().filter(|one| is_in_title(one)).map(Failure::subject).collect();
        said.insert(short.subject.clone());
        others.retain(|other| said.insert(other.clone()));

        // What else is wrong matters more than the details of the cause.
        let also = (!others.is_empty()).then(|| format!("Also: {}.", list(&others, MAX_OTHERS)));
        let position = short.lines.len().min(1);
        short.lines.splice(position..position, also);
        short.failures = self.open().map(Failure::key).collect();

        // A failed node or volume has one urgency, whichever notification carries it.
        if notification.content.needs_action && self.open().any(Failure::is_machine) {
            notification = notification.attention(Attention::Now);
        }

        // The last line can lead to the command, and a long notification loses those before it.
        let at = lines_before_advice(&notification.content).min(LINES_BEFORE);
        let described = self.iter().take(1 + MAX_OTHERS).map(|failure| format!("now: {}", failure.statement()));
        notification.content.lines.splice(at..at, described);
        notification.short(short)
    }
}

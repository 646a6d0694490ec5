//! Words the failures for a user: the object and its state, the likely cause, and what to paste.

use std::collections::BTreeSet;

use super::{Notification, OtherProblem, ProblemKey, SUBJECT_CHARACTERS};
use crate::api::stored_text::lines_before_advice;
use crate::api::v1alpha1::ShortForm;
use crate::api::{Attention, MessageKind, NextStep, Reason};
use crate::config::Severity;
use crate::facts::working::Fault;
use crate::failures::{Failure, Failures, Object, State};
use crate::text::{few, list};

/// The most failures that a message names beside the first.
const MAX_OTHERS: usize = 4;
/// The most applications that a first line names, and that the line below it does.
const MAX_IN_TITLE: usize = 3;
const MAX_DOWN: usize = 8;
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
        let mut clauses = Vec::new();
        if let Some(event) = &self.event {
            clauses.push(format!(" since {event}"));
        }
        if self.state == State::NotReturned {
            clauses.push(" from its maintenance".to_owned());
        }
        if self.stops_reboots {
            clauses.push(", so reboots wait".to_owned());
        }
        clauses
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
        self.subject() + if self.is_accepted_by_user() { " (accepted)" } else { "" }
    }

    /// The name with its namespace, if it has one.
    pub(crate) fn full_name(&self) -> String {
        match &self.object {
            Object::Node(name) | Object::Volume(name) => name.clone(),
            Object::Workload(workload) => workload.full_name(),
        }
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

    /// The same with the command for a second failure, or else the last one of the short form that it replaces.
    fn short_beside(&self, second: Option<&Self>, replaced: &ShortForm) -> ShortForm {
        let mut short = self.short();
        if let Some(second) = second {
            short = short.step(&format!("{} ({})", second.next.advice, second.name()), &second.next.command);
        }

        if short.steps.len() < 2
            && let Some(last) = replaced.steps.last()
            && short.steps.iter().all(|step| step.command != last.command)
        {
            short.steps.push(last.clone());
        }
        short
    }
}

impl Failures {
    /// The alert for the failures that `is_subject`. `None` if there is none.
    pub(crate) fn alert(&self, severity: Severity, is_subject: impl Fn(&Failure) -> bool) -> Option<Notification> {
        let own: Vec<&Failure> = self.open().filter(|failure| is_subject(failure)).collect();
        let first = own.first()?;

        // Such a failure is no emergency of maint's making, so it can wait for the morning.
        let severity =
            if own.iter().all(|failure| failure.is_late) { severity.min(Severity::Warning) } else { severity };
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
        let second = match machines.find(|machine| *machine != lead) {
            None if subject != lead && !subject.is_effect => Some(subject),
            machine => machine,
        };
        (Some(lead), second)
    }

    fn is_listed(&self, other: &OtherProblem) -> bool {
        self.iter().any(|failure| failure.has_object_of(&other.object))
    }

    /// Adds the list to a notification. The first failure that `is_subject` replaces its short form, because the
    /// notification is about it. The applications that are down come before either.
    pub(crate) fn tell(&self, mut notification: Notification, is_subject: impl Fn(&Failure) -> bool) -> Notification {
        let own = notification.take_short();
        let subject = self.open().find(|failure| is_subject(failure) && !failure.waits_for_run());
        let (lead, second) = self.leading(subject);
        let leads_with_application = lead.is_some_and(Failure::is_down);
        let down: Vec<&Failure> = self.open().filter(|one| one.is_down() && !leads_with_application).collect();

        let both = match (lead, second) {
            (Some(lead), Some(second)) if down.is_empty() => joint_subject(lead, second),
            _ => None,
        };
        let mut told = down.clone();
        told.extend(lead);
        if both.is_some() {
            told.extend(second);
        }

        // A report is complete, while an alert has only what needs the user.
        let is_report = matches!(notification.kind, MessageKind::Report | MessageKind::Night);
        let shown: Vec<&Failure> = self.iter().filter(|one| is_report || !one.is_accepted_by_user()).collect();

        // Many checks fail for a node that is down, and would leave no room for the applications.
        let unlisted = std::mem::take(&mut notification.others).into_iter().filter(|other| !self.is_listed(other));
        let (also_down, listed): (Vec<&Failure>, Vec<&Failure>) = shown
            .iter()
            .copied()
            .filter(|one| !told.contains(one))
            .partition(|one| one.is_down() && one.accepted.is_none());
        let mut others: Vec<String> = also_down.into_iter().map(Failure::subject).collect();
        if lead.is_some() && subject.is_none() {
            others.push(own.subject.clone());
        }
        others.extend(unlisted.map(|other| other.subject));
        others.extend(listed.into_iter().map(Failure::statement_in_list));

        let mut short = match lead {
            Some(lead) => lead.short_beside(second, &own),
            None => own,
        };
        if let Some(both) = &both {
            // The clauses would seem to be about the second.
            (short.subject, short.clauses) = (both.clone(), Vec::new());
        }

        let mut said: BTreeSet<String> = self.iter().filter(|one| told.contains(one)).map(Failure::subject).collect();
        said.insert(short.subject.clone());
        others.retain(|other| said.insert(other.clone()));

        // What else is wrong matters more than the details of the cause.
        if !others.is_empty() {
            let position = short.lines.len().min(1);
            short.lines.insert(position, format!("Also: {}.", list(&others, MAX_OTHERS)));
        }
        short.failures = self.open().map(Failure::key).collect();
        begin_with_applications(&mut short, &down);

        // A failed node or volume has one urgency, whichever notification carries it.
        if notification.content.needs_action && self.open().any(Failure::is_machine) {
            notification = notification.attention(Attention::Now);
        }

        // The last line can lead to the command, and a long notification loses those before it.
        let at = lines_before_advice(&notification.content).min(LINES_BEFORE);
        let described = shown.iter().take(1 + MAX_OTHERS).map(|failure| format!("now: {}", failure.statement()));
        notification.content.lines.splice(at..at, described);
        notification.short(short)
    }
}

/// One subject for both failures, if it fits the first line.
fn joint_subject(lead: &Failure, second: &Failure) -> Option<String> {
    let subject = format!("{}, and {}", lead.subject(), second.subject());
    fits(&subject).then_some(subject)
}

fn fits(subject: &str) -> bool {
    subject.chars().count() <= SUBJECT_CHARACTERS
}

/// Puts the applications that are down before the subject. What the first line has no room for comes right below it.
fn begin_with_applications(short: &mut ShortForm, down: &[&Failure]) {
    let names: Vec<String> = down.iter().map(|failure| failure.name()).collect();
    let (named, counted) = match down {
        [] => return,
        [only] => (only.subject(), only.subject()),
        _ => (format!("{} are down", list(&names, MAX_IN_TITLE)), format!("{} applications are down", down.len())),
    };
    let all_names = format!("Down: {}.", list(down.iter().map(|failure| failure.full_name()), MAX_DOWN));
    let cause = std::mem::take(&mut short.subject);

    let mut lines = Vec::new();
    let [with_names, with_count] = [named, counted].map(|start| format!("{start}, and {cause}"));
    if down.len() <= MAX_IN_TITLE && fits(&with_names) {
        short.subject = with_names;
    } else if fits(&with_count) {
        short.subject = with_count;
        lines.push(all_names);
    } else if let [only] = down {
        short.subject = only.subject();
        lines.push(format!("{cause}{}.", std::mem::take(&mut short.clauses).concat()));
    } else {
        short.subject = format!("{} are down", few(&names));
        lines.push(format!("{cause}{}.", std::mem::take(&mut short.clauses).concat()));
        lines.push(all_names);
    }
    short.lines.splice(..0, lines);
}

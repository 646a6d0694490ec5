//! Words the failures for a user: the object and its state, the likely cause, and what to paste.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::workloads::Pods;
use super::{Failure, Failures, Object, State};
use crate::api::v1alpha1::{Difference, Regression, ShortForm};
use crate::api::{Attention, NextStep, WorkloadName};
use crate::command;
use crate::facts::{Facts, HarmKind, Pod, RunRecord};
use crate::messages::{Notification, OtherProblem};
use crate::text::{list, quoted};
use crate::working::Fault;

/// The most failures that a message names beside the first.
const MAX_OTHERS: usize = 4;
/// The most lines of the full text that precede the list.
const LINES_BEFORE: usize = 8;

impl Failure {
    /// The object and its state, as in `jellyfin has crashed`.
    pub(crate) fn subject(&self) -> String {
        format!("{} {}", self.name(), self.predicate())
    }

    fn name(&self) -> String {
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
        let accepted = self.accepted.as_ref().map(|why| format!(" ({})", why.description)).unwrap_or_default();
        match &self.object {
            Object::Node(_) => self.subject(),
            Object::Volume(name) => format!("volume {name} {}", self.predicate()),
            Object::Workload(workload) => format!("{} {}{accepted}", workload.full_name(), self.predicate()),
        }
    }

    /// The step that accepts it, if there is one.
    pub(crate) fn way_out(&self) -> Option<NextStep> {
        let is_daemon_set = matches!(&self.object, Object::Workload(workload) if workload.kind == "DaemonSet");
        let advice = match self.state {
            State::AwayFromData => "If the data is not needed, accept the move",
            State::LostAddress => "If no client uses that address",
            _ if is_daemon_set => "Go on without it, also on other nodes",
            _ if self.stops_reboots => "Go on without it",
            _ => "To accept that",
        };
        self.accept.clone().map(|command| NextStep::optional(advice, command))
    }

    fn short(&self) -> ShortForm {
        let short = ShortForm { clauses: self.clauses(), ..ShortForm::new(self.subject()) };
        let steps = [Some(self.next.clone()), self.way_out()].into_iter().flatten();
        steps.fold(short.line(&self.cause), |short, step| short.step(&step.advice, &step.command))
    }
}

impl Failures {
    /// Adds the list to a notification. A node or a volume that has failed leads its short form. Otherwise the first
    /// failure that `is_subject` does, because the notification is about it, and replaces what the notification had.
    pub(crate) fn tell(&self, mut notification: Notification, is_subject: impl Fn(&Failure) -> bool) -> Notification {
        let own = notification.take_short();
        let subject = self.open().find(|failure| is_subject(failure));
        let lead = self.open().find(|failure| failure.is_machine()).or(subject);

        // Many checks fail for a node that is down, and would leave no room for the applications.
        let is_listed = |other: &OtherProblem| {
            self.iter().any(|failure| match &failure.object {
                Object::Node(name) => other.subject.split([' ', ':']).any(|word| word == name),
                _ => failure.has_object_of(&other.object),
            })
        };
        let unlisted = std::mem::take(&mut notification.others).into_iter().filter(|other| !is_listed(other));
        let listed = self.iter().filter(|one| Some(*one) != lead).map(Failure::statement_in_list);
        let mut others: Vec<String> = unlisted.map(|other| other.subject).chain(listed).collect();

        let mut short = match lead {
            Some(lead) => {
                others.splice(..0, subject.is_none().then(|| own.subject.clone()));
                let mut short = lead.short();

                // The subject keeps its remedy behind a node or a volume.
                let remedy = subject.filter(|subject| *subject != lead && !subject.is_effect).map(|one| &one.next);
                if let Some(step) = remedy {
                    let name = subject.map(Failure::name).unwrap_or_default();
                    short = short.step(&format!("{} ({name})", step.advice), &step.command);
                }
                let is_new = |command: &String| short.steps.iter().all(|step| step.command != *command);
                let last = own.steps.last().filter(|step| short.steps.len() < 2 && is_new(&step.command)).cloned();
                short.steps.extend(last);
                short
            }
            None => own,
        };

        let mut said = BTreeSet::from([short.subject.clone()]);
        others.retain(|other| said.insert(other.clone()));

        // What else is wrong matters more than the details of the cause.
        let also = (!others.is_empty()).then(|| format!("Also: {}.", list(&others, MAX_OTHERS)));
        let position = short.lines.len().min(1);
        short.lines.splice(position..position, also);
        short.failures = self.open().map(Failure::key).collect();

        // One first line has one urgency, whichever notification carries it.
        if notification.content.needs_action && lead.is_some_and(Failure::is_machine) {
            notification = notification.attention(Attention::Now);
        }

        // The last line can lead to the command, and a long notification loses those before it.
        let lines = &mut notification.content.lines;
        let end = lines.len() - usize::from(lines.last().is_some_and(|line| line.ends_with(':')));
        let at = end.min(LINES_BEFORE);
        let described = self.iter().take(1 + MAX_OTHERS).map(|failure| format!("now: {}", failure.statement()));
        lines.splice(at..at, described);
        notification.short(short)
    }
}

impl Failure {
    fn statement_in_list(&self) -> String {
        let is_accepted = self.accepted.as_ref().is_some_and(|excuse| excuse.is_by_user);
        self.subject() + if is_accepted { " (accepted)" } else { "" }
    }
}

pub(super) fn sentence(text: &str) -> String {
    format!("{}.", text.trim_end_matches('.'))
}

/// What is known of a workload whose pods were not read.
pub(super) fn recorded(name: &WorkloadName, entry: Option<&Regression>, state: State) -> String {
    let stored = entry.map_or_else(|| format!("{name} was last seen failing"), |entry| entry.message.clone());
    sentence(&if state == State::Unchecked { format!("{stored} (not checked again)") } else { stored })
}

/// Why the workload fails, judging by this pod.
pub(super) fn cause(
    pods: &Pods<'_>,
    pod: Option<&Pod>,
    run: Option<&RunRecord>,
    kind: Option<HarmKind>,
    facts: &Facts,
    now: Timestamp,
) -> String {
    let name = pods.name.full_name();
    let Some(pod) = pod else {
        let why = match (pods.is_rejected, pods.lacks_primary) {
            (true, _) => "cannot create its pods",
            (false, true) => "has only standbys",
            (false, false) => "lacks a pod",
        };
        return format!("{name} {why}.");
    };
    let Some(node) = pod.node_name.as_deref() else { return format!("{name} has a pod that no node takes.") };

    let (host, diagnosis) = (facts.nodes.named(node), pod.diagnosis.as_deref());
    let exit = diagnosis.and_then(|diagnosis| diagnosis.exit.as_ref());
    let problem = match (Fault::of(pod, now), exit) {
        _ if host.is_some_and(crate::facts::Node::is_down) => {
            return format!("{name} has a pod on {node}, which is not Ready.");
        }
        (Some(Fault::Image), _) => format!("cannot get its image on {node}"),
        (Some(Fault::Configuration), _) => "lacks a Secret, a ConfigMap or a valid setting".to_owned(),
        (Some(Fault::Crash), Some(exit)) if exit.cause.reason == "OOMKilled" => format!("runs out of memory on {node}"),
        (Some(Fault::Crash), Some(exit)) => format!("exits with {} on {node}", exit.code),
        (Some(Fault::Crash), None) => format!("keeps crashing on {node}"),
        (Some(Fault::Unready), _) => format!("runs on {node}, but its readiness checks do not pass"),
        (None, _) if pod.is_ready() => format!("has only just restarted on {node}"),
        (None, _) => format!("is not Ready on {node}"),
    };

    // Only the workloads of the run's node are known to have worked on its software, which explains no missing image.
    let may_explain = kind != Some(HarmKind::Bystander) && Fault::of(pod, now) != Some(Fault::Image);
    let Some((run, host)) = run.zip(host).filter(|_| may_explain) else { return format!("{name} {problem}.") };
    match host.software().difference_from(&run.software_before) {
        Some(Difference { part, own, other, is_update }) => {
            let place = if is_update { other } else { format!("{} with {other}", run.node) };
            format!("{name} {problem}. {node} has {part} {own}; it worked on {place}.")
        }
        None => format!("{name} {problem}."),
    }
}

/// The command that shows why the workload fails.
pub(super) fn inspection(pods: &Pods<'_>, pod: Option<&Pod>, now: Timestamp) -> NextStep {
    let WorkloadName { namespace, kind, name } = &pods.name;
    let (namespace, name) = (quoted(namespace), quoted(name));

    let command = match pod {
        Some(pod) if Fault::of(pod, now) == Some(Fault::Crash) => {
            // The name of a Deployment outlasts that of its pod.
            let is_only_pod = kind == "Deployment" && pods.live.len() == 1;
            let source = if is_only_pod { format!("deploy/{name}") } else { quoted(&pod.metadata.name) };
            command!("kubectl -n {namespace} logs {source} --previous")
        }
        Some(pod) => command!("kubectl -n {namespace} describe pod {}", quoted(&pod.metadata.name)),
        None => command!("kubectl -n {namespace} get events"),
    };
    NextStep::required("See why", command)
}

pub(super) fn pods_of_namespace(name: &WorkloadName) -> NextStep {
    NextStep::required("See its pods", command!("kubectl -n {} get pods", quoted(&name.namespace)))
}

//! Words the alerts of the checks between runs, and their ends.

use std::collections::BTreeSet;
use std::fmt::Display;

use jiff::Timestamp;

use super::{Notification, blockers};
use crate::api::names::UNINSTALL_AUTHOR;
use crate::api::v1alpha1::{FindingStatus, ShortForm};
use crate::api::{Attention, Author, GateId, Halt, MessageKind, NextStep, Reason, UnreadableDocument};
use crate::command;
use crate::config::{Settings, Severity};
use crate::facts::kernels::OLD_KERNEL_DAYS;
use crate::facts::{Metadata, Node};
use crate::failures::Object;
use crate::scheduling::breaker::{self, Breaker};
use crate::text::command::Command;
use crate::text::{count, duration, few, list, plural};

/// The most findings or kernels that an alert describes.
const MAX_LINES: usize = 3;
/// The most paths that it names.
const MAX_PATHS: usize = 5;

impl Notification {
    /// The end of a problem that needs no more words.
    pub(super) fn resolved(kind: MessageKind, state: &str) -> Self {
        Self::new(kind, Severity::Info, format!("resolved: {state}")).summary(state)
    }

    /// Adds a line that is also the message of its report.
    pub(super) fn summary_line(self, line: String) -> Self {
        self.summary(&line).line(line)
    }

    /// Adds the most severe findings of a report, and the command for the details. `node` is the one that was examined, if any.
    pub(super) fn findings(mut self, report: &str, findings: &[FindingStatus], node: &str) -> Self {
        let details = command!("maint report {report}");
        let Some((worst, others)) = findings.split_first() else {
            return self.next_step(NextStep::optional("Details", details));
        };
        self.others.extend(others.iter().map(|finding| blockers::other_problem(finding, node)));

        let mut alert =
            self.short(blockers::of_finding(worst, node).step("Details", &details)).explained(worst.explain());
        for finding in others.iter().take(MAX_LINES - 1) {
            alert = alert.line(format!("also {}: {}", finding.reason, finding.cause()));
        }
        if findings.len() > MAX_LINES {
            alert = alert.line(format!("and {} more", findings.len() - MAX_LINES));
        }
        alert
            .reason(worst.reason.as_str())
            .next_step(NextStep::optional(format!("Details ({})", worst.reason), details))
    }

    /// Changes the short form, which begins as the headline alone.
    pub(super) fn in_short(mut self, change: impl FnOnce(ShortForm) -> ShortForm) -> Self {
        let short = match self.content.short.take() {
            Some(short) => *short,
            None => ShortForm::new(&self.content.headline),
        };
        self.short(change(short))
    }

    /// Adds lines to both forms.
    pub(super) fn leading(self, lines: impl IntoIterator<Item = String>) -> Self {
        let lines: Vec<String> = lines.into_iter().collect();
        self.lines(lines.clone()).in_short(|short| short.lines(lines))
    }

    /// Ends both forms with a step.
    pub(super) fn remedy(self, step: NextStep) -> Self {
        self.in_short(|short| short.step(&step.advice, &step.command)).next_step(step)
    }
}

/// `paths` are all that are reported, as `server -> node`.
pub(crate) fn broken_paths(paths: &[String], report: &str, findings: &[FindingStatus]) -> Notification {
    let names = list(paths, MAX_PATHS);
    Notification::new(
        MessageKind::Matrix,
        Severity::Warning,
        format!("{} to a kubelet broke", count(paths.len(), "path")),
    )
    .summary_line(format!("paths from API server to kubelet broke while the nodes were Ready: {names}"))
    .needs_action(true)
    .findings(report, findings, "")
}

/// `broken` are the other paths that have failed in the last sweep.
pub(crate) fn recovered_paths(paths: &[String], broken: &[&String]) -> Notification {
    let state = format!("paths from API server to kubelet recovered: {}", list(paths, MAX_PATHS));
    let mut headline = match paths {
        [path] => format!("the path {path} recovered"),
        _ => format!("{} to kubelets recovered", count(paths.len(), "path")),
    };
    if !broken.is_empty() {
        headline = format!("{headline}, but {} {}", count(broken.len(), "other"), plural(broken.len(), "is", "are"));
        headline.push_str(" broken");
    }

    let mut recovered =
        Notification::new(MessageKind::Matrix, Severity::Info, headline).line(format!("resolved: {state}"));
    if !broken.is_empty() {
        recovered = recovered.line(format!("broken now: {}", list(broken, MAX_PATHS)));
    }
    recovered.summary(&state)
}

/// `is_down` is whether no replica is ready.
pub(crate) fn dns_fault(report: &str, findings: &[FindingStatus], is_down: bool) -> Notification {
    let alert = Notification::new(MessageKind::Dns, Severity::Warning, dns_state(findings));
    let alert = if is_down { alert.attention(Attention::Now) } else { alert };
    alert.needs_action(true).findings(report, findings, "")
}

fn dns_state(findings: &[FindingStatus]) -> &'static str {
    match findings.first() {
        Some(first) if first.gate == GateId::CorednsHpa.as_str() => "the DNS autoscaler is inactive",
        _ => "cluster DNS has too few ready replicas",
    }
}

/// `findings` are those that were reported.
pub(crate) fn healthy_dns(findings: &[FindingStatus]) -> Notification {
    Notification::new(MessageKind::Dns, Severity::Info, "cluster DNS is healthy again")
        .line(format!("resolved: {}", dns_state(findings)))
}

pub(crate) fn kured_without_drain(daemon_set: &Metadata) -> Notification {
    Notification::new(MessageKind::Kured, Severity::Warning, "kured can reboot nodes without draining them")
        .line(format!("DaemonSet {} leaves the drain to maint, but does not query it", daemon_set.full_name()))
        .line("remove its --drain-pod-selector, or give it maint's --prometheus-url")
        .reason(Reason::KuredDoesNotDrain.as_str())
        .next_step(NextStep::required("Details", Command::explain(Reason::KuredDoesNotDrain)))
}

pub(crate) fn kured_drains() -> Notification {
    Notification::resolved(MessageKind::Kured, "kured no longer reboots nodes without a drain")
}

pub(crate) fn old_kernels(nodes: &[&Node]) -> Notification {
    let names: Vec<&String> = nodes.iter().map(|node| &node.metadata.name).collect();
    let verb = plural(nodes.len(), "has", "have");
    let headline = format!("{} {verb} had no new kernel for {OLD_KERNEL_DAYS} days", few(&names));
    Notification::new(MessageKind::Kernel, Severity::Warning, headline)
        .line(list(nodes.iter().map(|node| format!("{} runs {}", node.metadata.name, node.kernel_version)), MAX_LINES))
        .line("maint installs no updates, so check that the system does")
        .next_step(NextStep::required("How to check", Command::explain("old-kernel")))
}

pub(crate) fn no_old_kernel() -> Notification {
    Notification::resolved(MessageKind::Kernel, &format!("no node has had the same kernel for {OLD_KERNEL_DAYS} days"))
}

pub(crate) fn halted(halt: Result<&Halt, &UnreadableDocument>, settings: &Settings) -> Notification {
    let (cause, until) = match halt {
        Ok(halt) => (format!("halted by {}: {}", halt.author(), halt.reason), halt.until),
        Err(error) => (format!("the halt {error}"), None),
    };
    let alert = Notification::new(MessageKind::Halt, Severity::Warning, "maintenance is halted")
        .summary_line(cause)
        .line("no run starts, and runs in flight are paused")
        .lines(until.map(|until| format!("the halt expires {}", settings.local_time(until))))
        .needs_action(halt.is_err());

    // After its removal, there is nothing to continue.
    if halt.is_ok_and(|halt| halt.by == UNINSTALL_AUTHOR) {
        return alert;
    }
    alert.next_step(NextStep::optional("To continue", command!("maint unhalt")))
}

/// What has ended a halt or closed the circuit breaker.
pub(crate) enum EndedBy {
    User(Author),
    /// The halt's own end, or the breaker's setting.
    Setting,
    /// Someone has edited the ConfigMap.
    Edit,
}

/// `cause` is the stored one of the halt that began at `since`.
pub(crate) fn unhalted(by: EndedBy, cause: &str, since: Option<Timestamp>, now: Timestamp) -> Notification {
    let how = match by {
        EndedBy::User(author) => format!("{author} removed the halt"),
        EndedBy::Setting => "the halt expired".to_owned(),
        EndedBy::Edit => "the halt was removed".to_owned(),
    };
    Notification::new(MessageKind::Halt, Severity::Info, "maintenance is no longer halted")
        .summary_line(how)
        .lines(since.map(|since| format!("{} ago it was {cause}", duration(now.duration_since(since).as_secs()))))
}

fn breaker_alert(state: &str) -> Notification {
    Notification::new(MessageKind::Breaker, Severity::Warning, format!("the circuit breaker is {state}"))
        .line("no unattended run starts; manual runs still work")
        .reason(Reason::BreakerOpen.as_str())
}

pub(crate) fn open_breaker(state: &Breaker, settings: &Settings) -> Notification {
    let mut alert = breaker_alert("open").summary(&state.cause());
    let mut short = ShortForm::new(&alert.content.headline).clause(", so reboots wait").line(state.cause());
    for run in &state.failed_runs {
        let show = command!("maint show {}", run.maintenance);
        alert = alert.line(format!("{run} on {}: {show}", settings.local_time(run.at)));
        // The chat leads to the last run only.
        short.steps.clear();
        short = short.step("See why", &show);
    }
    alert.short(short).remedy(breaker::next_step())
}

pub(crate) fn unreadable_breaker(error: &impl Display) -> Notification {
    breaker_alert("unreadable").summary_line(error.to_string()).next_step(breaker::next_step())
}

pub(crate) fn closed_breaker(by: EndedBy) -> Notification {
    Notification::new(MessageKind::Breaker, Severity::Info, "the circuit breaker is closed").summary_line(match by {
        EndedBy::User(author) => format!("{author} reset the breaker"),
        EndedBy::Setting => "the breaker is disabled".to_owned(),
        EndedBy::Edit => "the breaker's state was changed".to_owned(),
    })
}

/// An object that no longer counts as failing can also be gone or accepted, unless it `works`.
pub(crate) fn ended_incidents(objects: impl Iterator<Item = Object>, works: impl Fn(&Object) -> bool) -> Notification {
    let ends: BTreeSet<String> = objects.map(|object| describe_end(&object, works(&object))).collect();
    Notification::resolved(MessageKind::Incident, &Vec::from_iter(ends).join("; "))
}

fn describe_end(object: &Object, works: bool) -> String {
    match object {
        Object::Node(name) if works => format!("{name} is Ready again"),
        Object::Node(name) => format!("maint no longer waits for {name}"),
        Object::Volume(name) => format!("volume {name} is no longer faulted"),
        Object::Workload(workload) if works => format!("{} works again", workload.name),
        Object::Workload(workload) => format!("maint no longer waits for {}", workload.full_name()),
    }
}

//! Words the alerts about nodes that wait for their reboots: those that cannot reboot in the next window, and those that are overdue.

use jiff::Timestamp;

use super::{Notification, blockers};
use crate::api::v1alpha1::{FindingStatus, SkippedNode};
use crate::api::{Attention, Explanation, Finding, MessageKind, NextStep, Reason, accept_command};
use crate::command;
use crate::config::{Mode, Severity};
use crate::facts::{MaintenanceSummary, Unrecovered};
use crate::scheduling::backlog::Overdue;
use crate::text::command::Command;
use crate::text::{duration, few, list, plural, quoted};

/// The most nodes that an alert describes.
pub(crate) const MAX_LISTED: usize = 3;

/// A node, and the finding that it needs a user for.
#[derive(Clone, Copy)]
pub(crate) struct Blocked<'a> {
    pub node: &'a str,
    pub finding: &'a Finding,
    /// The name of its request, if it has one.
    pub request: Option<&'a str>,
}

/// Explains the `first` of `all` causes, and names the others. `outlook` is the forecast's headline.
pub(crate) fn blocked(first: Blocked<'_>, all: &[Blocked<'_>], outlook: &str) -> Notification {
    let (reason, plan) = (first.finding.reason, command!("maint plan {}", quoted(first.node)));
    let (alike, others): (Vec<&Blocked<'_>>, Vec<_>) = all.iter().partition(|one| one.shares(first.node, reason));
    let alike: Vec<&str> = alike.iter().map(|one| one.node).collect();
    let others = list(others.iter().map(|one| format!("{} ({})", one.node, one.finding.reason)), MAX_LISTED);
    let short = blockers::of_finding(&FindingStatus::from(first.finding), first.node)
        .clause(format!(", so {} cannot reboot", few(&alike)));

    let headline = format!("{} cannot reboot in the next window", list(all.iter().map(|one| one.node), MAX_LISTED));
    let mut alert = Notification::new(MessageKind::Forecast, Severity::Warning, headline)
        .short(blockers::with_way_out(short, first.request.and(Some(reason)), first.request.unwrap_or_default()))
        .attention(Attention::BeforeWindow)
        .explained(Explanation { effect: outlook.to_owned(), ..first.finding.explain() }.bounded());
    if !others.is_empty() {
        alert = alert.line(format!("also blocked: {others}"));
    }
    alert.reason(reason.as_str()).remedy(NextStep::required("Details", plan))
}

impl Blocked<'_> {
    /// Whether this is what blocks that node. A problem of the whole cluster is the same cause for every node.
    pub(crate) fn shares(&self, node: &str, reason: Reason) -> bool {
        self.finding.reason == reason && (self.node == node || reason.extent() == crate::api::Extent::Cluster)
    }
}

/// Why a warning has ended.
#[derive(Clone, Copy)]
pub(crate) enum Unblocked<'a> {
    NoRequest,
    ObserveMode,
    /// The headline of a forecast without the cause.
    Forecast(&'a str),
}

pub(crate) fn unblocked<'a>(nodes: impl IntoIterator<Item = &'a str>, why: Unblocked<'_>) -> Notification {
    let outlook = match why {
        Unblocked::NoRequest => "no node waits for a reboot",
        Unblocked::ObserveMode => "no unattended run starts in mode observe",
        Unblocked::Forecast(headline) => headline,
    };
    Notification::resolved(MessageKind::Forecast, &format!("the warning about {}", list(nodes, MAX_LISTED)))
        .summary_line(outlook.to_owned())
}

/// What keeps a node waiting, whatever its own gates say.
pub(crate) enum Stop<'a> {
    /// Pods have not started since a shutdown.
    Start,
    /// A halt, with the command that ends it.
    Halt(Command),
    /// A run that stops all others.
    Run(&'a MaintenanceSummary),
    /// A workload that this run has seen failing on software that the node lacks.
    Software(&'a MaintenanceSummary, &'a Unrecovered),
}

/// An overdue node, and why it waits.
pub(crate) struct Late<'a> {
    pub wait: Overdue<'a>,
    pub stop: Option<Stop<'a>>,
    /// Why the latest window that its request has waited in did not serve it.
    pub skip: Option<&'a SkippedNode>,
}

impl Late<'_> {
    fn describe(&self, now: Timestamp) -> String {
        let request = self.wait.request;
        let cause = match (&self.stop, &request.last_wait) {
            (Some(Stop::Start), _) => ": pods have waited for their nodes since the shutdown".to_owned(),
            (Some(Stop::Halt(_)), _) => format!(": {}", blockers::subject(Some(Reason::Halted), "", "")),
            (Some(Stop::Run(run)), _) => format!(": the run of {} stops all others", run.node_name),
            (Some(Stop::Software(_, workload)), _) => format!(": {} fails on newer software", workload.object),
            (None, Some(wait)) => {
                format!(": {}", blockers::subject(Some(wait.reason), &wait.object, &request.node_name))
            }
            (None, None) if request.is_finished() => format!(": its last run ended with {}", request.outcome),
            (None, None) => String::new(),
        };
        format!(
            "{} has waited for {}{cause}.",
            request.node_name,
            duration(now.duration_since(self.wait.since).as_secs())
        )
    }

    fn way_out(&self, mode: Mode, reason: Option<Reason>) -> NextStep {
        let node = quoted(&self.wait.request.node_name);
        let (advice, command) = match (&self.stop, reason) {
            _ if mode == Mode::Observe => {
                ("Leave mode observe, or reboot it yourself", command!("maint reboot {node}"))
            }
            _ if self.wait.is_intended => ("To end its hold", command!("maint release {node}")),
            (Some(Stop::Start), _) => ("To see which pods wait", command!("maint status")),
            (Some(Stop::Halt(end)), _) => ("To end the halt", end.clone()),
            (Some(Stop::Run(run) | Stop::Software(run, _)), _) => {
                ("Details", command!("maint show {}", quoted(&run.metadata.name)))
            }
            (None, Some(reason)) => ("Fix the cause; see", Command::explain(reason)),
            (None, None) => ("To see what it waits for", command!("maint plan {node}")),
        };
        NextStep::required(advice, command)
    }
}

pub(super) fn overdue_subject(nodes: &[&str]) -> String {
    format!("{} {}", few(nodes), plural(nodes.len(), "is overdue for its reboot", "are overdue for their reboots"))
}

/// `oldest` is the first of `all`.
pub(crate) fn overdue(oldest: &Late<'_>, all: &[Late<'_>], mode: Mode, now: Timestamp) -> Notification {
    let nodes: Vec<&str> = all.iter().map(|one| one.wait.request.node_name.as_str()).collect();
    let names = list(&nodes, MAX_LISTED);
    let reason = oldest.skip.map_or("", |skip| &skip.reason);
    // The halt of the last window may have ended.
    let blocker = reason.parse().ok().filter(|reason| *reason != Reason::Halted);

    let mut alert = Notification::new(MessageKind::Overdue, Severity::Warning, overdue_subject(&nodes))
        .leading([oldest.describe(now)]);
    if names != few(&nodes) {
        alert = alert.leading([format!("overdue: {names}")]);
    }
    alert = alert
        .lines(all.iter().take(MAX_LISTED).skip(1).map(|one| one.describe(now)))
        .in_short(|short| blockers::with_way_out(short, blocker, &oldest.wait.request.metadata.name));
    for skip in all.iter().take(MAX_LISTED).filter_map(|one| one.skip) {
        alert = alert.line(format!("{} in the last window: {}", skip.node, skip.message));
    }
    if let Some(Stop::Run(run) | Stop::Software(run, _)) = oldest.stop {
        let accept = accept_command(&run.metadata.name).code();
        alert = alert.line(format!("fix what the run of {} waits for, or accept it with {accept}", run.node_name));
    }
    alert.reason(reason).remedy(oldest.way_out(mode, reason.parse().ok()))
}

pub(crate) fn none_overdue() -> Notification {
    Notification::resolved(MessageKind::Overdue, "no node is overdue for its reboot")
}

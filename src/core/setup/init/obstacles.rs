//! Finds the problems that block runs and that waiting is not certain to resolve.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::kured::{NODE, all_flags};
use crate::api::{Finding, GateId, Moment, Policy, Problem, Reason, SelfResolving, Status, Trigger};
use crate::config::{Scope, Settings};
use crate::drain::{
    AcceptingRule, DESCHEDULER_RISK, DrainView, Unpinned, accepting_rules, has_descheduler, pin_advice,
};
use crate::facts::{Facts, MaintenanceSummary};
use crate::gates::{BatchEvaluation, drain_input};
use crate::kured::lint_flags;
use crate::preview::obstacles::{Obstacle, at_sources, distinct};
use crate::text::list;

/// The maximum number of nodes that a line names.
const MAX_NODES: usize = 5;

/// What the gates say about the reboots of all nodes.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Review {
    /// What blocks them.
    pub obstacles: Vec<Obstacle>,
    /// The warnings about harm that outlasts a reboot, such as data that stays behind. They block nothing.
    pub lasting_effects: Vec<String>,
    /// Those of them that say that nodes go down without the gates.
    pub bypasses: Vec<String>,
    /// The pods that depend on the host data or the address of their nodes, each with the advice to pin it.
    pub unpinned: Vec<Unpinned>,
    /// The workloads that block their nodes because of what they would lose, each with the drain rule that lets it move.
    pub rules: Vec<AcceptingRule>,
    /// What a reboot can cost pods although no gate warns of it, one sentence for each kind.
    pub risks: Vec<String>,
    /// The nodes that were evaluated.
    pub nodes: Vec<String>,
}

impl Review {
    /// The pods that are not pinned, and the commands that pin them, like [`Obstacle::lines`].
    pub fn unpinned_lines(&self, is_brief: bool) -> Vec<String> {
        let purpose_of = |one: &Unpinned| one.fix.as_ref().map(|fix| fix.purpose);

        let mut lines = Vec::new();
        for purpose in distinct(self.unpinned.iter().map(purpose_of)) {
            let pods = || self.unpinned.iter().filter(|one| purpose_of(one) == purpose);
            let fixes = || pods().filter_map(|one| one.fix.as_ref());

            lines.extend(pods().map(|one| format!("{} on {}: {}", one.pod, one.node, one.needs)));
            lines.push(match purpose {
                Some(purpose) => format!("{purpose}, run:"),
                None => "no single command pins such a pod".to_owned(),
            });
            lines.extend(distinct(fixes().map(|fix| &fix.command)).map(|command| format!("  {command}")));
            lines.extend(at_sources(fixes().filter_map(|fix| fix.at_source.as_ref()), is_brief));
        }
        lines
    }

    /// The nodes that cannot reboot until a user removes an obstacle.
    pub fn blocked_nodes(&self) -> Vec<&String> {
        let lasting = || self.obstacles.iter().filter(|one| one.status == Status::Block && one.is_lasting);
        self.nodes.iter().filter(|node| lasting().any(|one| one.lasts_on(node))).collect()
    }

    /// Whether that is true of all nodes.
    pub fn blocks_every_node(&self) -> bool {
        !self.nodes.is_empty() && self.blocked_nodes().len() == self.nodes.len()
    }

    /// Says which nodes cannot reboot, if any. Nothing stops a kured that does not query maint.
    pub fn headline(&self) -> Option<String> {
        let is_bypassed = self.obstacles.iter().any(|one| one.reason == Reason::KuredNotGated);
        match self.blocked_nodes() {
            _ if is_bypassed => None,
            _ if self.blocks_every_node() => Some("no node can reboot".to_owned()),
            nodes if nodes.is_empty() => None,
            nodes => Some(format!("{} cannot reboot", list(nodes, MAX_NODES))),
        }
    }
}

/// The workers that are down, and not in `ignore_nodes`.
pub(super) fn workers_down(facts: &Facts, settings: &Settings) -> Vec<String> {
    let down =
        facts.nodes.valid().filter(|node| node.is_down() && !node.is_server(settings) && !node.is_ignored(settings));
    down.map(|node| node.metadata.name.clone()).collect()
}

/// The key of `[limits]` that ignores these nodes.
pub(super) fn ignore_key(nodes: &[String]) -> String {
    format!("ignore_nodes = [{}]", nodes.iter().map(|name| super::quoted(name)).collect::<Vec<_>>().join(", "))
}

/// Evaluates the gates for every node with these settings. The workers that are down are one problem.
pub fn review(facts: &mut Facts, settings: &Settings, now: Timestamp) -> Review {
    let (down, mut settings) = (workers_down(facts, settings), settings.clone());
    settings.limits.ignore_nodes.extend(down.iter().cloned());
    let mut review = of_gates(facts, &settings, now);

    if !down.is_empty() {
        let key = ignore_key(&settings.limits.ignore_nodes);
        let fix = format!("needs every node to be Ready; for a worker that is often off, set [limits] {key}");
        let obstacle =
            Obstacle::of_cluster(Status::Block, Reason::NodeNotReady, format!("not Ready: {}", down.join(", ")), fix);
        review.obstacles.insert(0, obstacle.temporary());
    }
    review
}

fn of_gates(facts: &mut Facts, settings: &Settings, now: Timestamp) -> Review {
    let Ok(scope) = Scope::find(settings, Scope::DEFAULT) else { return Review::default() };
    let present = facts.nodes.valid().filter(|node| !node.is_ignored_and_down(settings));
    let nodes: Vec<String> = present.map(|node| node.metadata.name.clone()).collect();
    let (findings, drains) = findings_of(facts, settings, &scope, &nodes, now);

    let of_flags = of_kured(facts, settings, now);
    // kured's own window is closed by day, and open in the proposed one.
    let covered: BTreeSet<Reason> =
        of_flags.iter().map(|obstacle| obstacle.reason).chain([Reason::KuredWindowTooNarrow]).collect();
    // A run blocks the other nodes until it ends, which says nothing about the next night.
    let is_run_in_flight = facts.maintenances.valid().any(MaintenanceSummary::in_flight);

    let mut of_nodes = Vec::new();
    for (node, findings) in nodes.iter().zip(&findings) {
        let mut problems: Vec<Problem> = findings.iter().flat_map(persistent_problems).collect();
        problems.sort_by_key(|problem| problem.standing().precedence());
        for part in problems.into_iter().filter(|part| !covered.contains(&part.reason)) {
            // A warning predicts where pods would go, and the run's cordon takes a node away only for now.
            if is_run_in_flight && part.status == Status::Warn {
                continue;
            }
            of_nodes.push((node.as_str(), part));
        }
    }
    let mut found = Obstacle::group(of_flags, of_nodes);
    if is_run_in_flight {
        for obstacle in found.iter_mut().filter(|one| one.status == Status::Block && !covered.contains(&one.reason)) {
            (obstacle.status, obstacle.is_during_run) = (Status::Unknown, true);
        }
    }
    Obstacle::generalize(&mut found, nodes.len());

    let effects = findings.iter().flatten().flat_map(Finding::lasting_effects);
    // A manual run does not wait for a pod that blocks kured, but an unattended one does.
    let effects = effects.filter(|part| part.reason != Reason::KuredBlockingPod && !is_predicted(part.reason));
    let bypasses = effects.clone().filter(|part| part.reason == Reason::UpgradeNotGated);
    let bypasses = distinct(bypasses.map(|part| &part.message)).cloned().collect();
    let lasting_effects = distinct(effects.map(|part| &part.message)).cloned().collect();
    let risks = risks(&drains, facts);
    let mut rules: Vec<AcceptingRule> = drains.iter().flat_map(|drain| drain.rules.clone()).collect();
    rules.sort_by(|a, b| a.workload.cmp(&b.workload));
    rules.dedup_by(|a, b| a.workload == b.workload);
    let unpinned = drains.into_iter().flat_map(|drain| drain.unpinned).collect();
    Review { obstacles: found, lasting_effects, bypasses, unpinned, rules, risks, nodes }
}

/// What the drain of one node means for its pods, beyond the findings.
#[derive(Default)]
struct DrainAdvice {
    unpinned: Vec<Unpinned>,
    rules: Vec<AcceptingRule>,
    has_staying_pod: bool,
}

impl DrainAdvice {
    fn from_view(view: &DrainView<'_>) -> Self {
        let has_staying_pod = view.kept().next().is_some();
        Self { unpinned: pin_advice(view), rules: accepting_rules(view), has_staying_pod }
    }
}

fn risks(drains: &[DrainAdvice], facts: &Facts) -> Vec<String> {
    let mut risks = Vec::new();
    if drains.iter().any(|drain| drain.has_staying_pod) && has_descheduler(facts) {
        risks.push(format!("a pod that stays for a reboot {DESCHEDULER_RISK}"));
    }
    risks
}

/// The findings of a manual run, which depend on no window or mode. The pods are judged as for an unattended one.
fn findings_of(
    facts: &mut Facts,
    settings: &Settings,
    scope: &Scope,
    nodes: &[String],
    now: Timestamp,
) -> (Vec<Vec<Finding>>, Vec<DrainAdvice>) {
    let manual = BatchEvaluation { settings, scope, moment: Moment::Start, trigger: Trigger::Manual, now };
    let mut findings = manual.findings(facts, nodes);

    let mut only_workloads = settings.clone();
    let others = GateId::ALL.iter().filter(|gate| **gate != GateId::Workloads);
    only_workloads.gates.extend(others.map(|gate| (*gate, Policy::Off)));
    let unattended = BatchEvaluation { settings: &only_workloads, trigger: Trigger::Unattended, ..manual };

    let drains = unattended.map(facts, nodes, |facts, at, replacements| {
        if let Some(old) = findings[at].iter_mut().find(|finding| finding.gate == GateId::Workloads)
            && let Some(new) = replacements.into_iter().find(|finding| finding.gate == GateId::Workloads)
        {
            *old = new;
        }

        let view = DrainView::build(facts, &drain_input(&unattended.input(facts, &nodes[at])));
        view.map_or_default(|view| DrainAdvice::from_view(&view))
    });
    (findings, drains)
}

/// Whether a warning with this reason says that the first run would block the later ones.
fn is_predicted(reason: Reason) -> bool {
    reason == Reason::CoreDNSReplicasColocated
}

/// The problems of a finding that waiting is not certain to resolve. In a large cluster, only the worst is known.
fn persistent_problems(finding: &Finding) -> Vec<Problem> {
    finding.problems_where(|part| {
        let blocks = part.status >= Status::Unknown || (part.status == Status::Warn && is_predicted(part.reason));
        blocks && part.outlook.heals != SelfResolving::Yes
    })
}

/// The problems of kured's flags, one by one. Its gate would report only the worst.
fn of_kured(facts: &Facts, settings: &Settings, now: Timestamp) -> Vec<Obstacle> {
    let mut issues = BTreeSet::new();
    for flags in all_flags(facts) {
        for issue in lint_flags(&flags, NODE, settings, now) {
            let remedy = issue.remedy(&flags, settings);
            issues.insert((issue, remedy));
        }
    }

    let blocking = issues
        .into_iter()
        .filter(|(issue, _)| issue.status >= Status::Unknown && issue.reason != Reason::KuredWindowTooNarrow);
    let obstacles = blocking.map(|(issue, fix)| {
        let message = crate::text::redact_urls(&format!("kured {}", issue.description));
        Obstacle::of_cluster(issue.status, issue.reason, message, fix)
    });
    obstacles.collect()
}

#[cfg(test)]
mod tests;

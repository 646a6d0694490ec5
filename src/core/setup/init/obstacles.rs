//! Finds the problems that block runs and that waiting is not certain to resolve.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::Serialize;

use super::dns;
use super::kured::{NODE, all_flags};
use crate::api::{Finding, FindingPart, GateId, Moment, Policy, Reason, Remediation, SelfResolving, Status, Trigger};
use crate::command;
use crate::command::Command;
use crate::config::{Scope, Settings};
use crate::drain::{DrainView, Unpinned, pin_advice};
use crate::facts::{Facts, MaintenanceSummary};
use crate::gates::{BatchEvaluation, drain_input};
use crate::kured::{Flags, lint_flags};
use crate::text::list;

/// The maximum number of nodes that a line names.
const MAX_NODES: usize = 5;
/// Stands for the advice about several objects. One as an example would mislead, because each has its own values.
const AT_EACH_SOURCE: &str =
    "if Flux, Argo CD, Helm or an operator applies these objects, make each change there too (-v names the fields)";

/// A problem that blocks runs, and its fix.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Obstacle {
    /// `block`, `unknown` if a gate could not be evaluated, or `warn` if a run would cause it.
    pub status: Status,
    /// The reason, which has a runbook.
    pub reason: Reason,
    /// The nodes that it blocks, or empty for all.
    pub nodes: Vec<String>,
    /// The problem of the first of these nodes.
    pub message: String,
    /// What to run or to set, or what is needed.
    pub fix: String,
    /// Every object that has this problem. It is empty for a problem of the whole cluster that one change removes.
    pub objects: Vec<BlockingObject>,
    /// Whether it is known to stay until a user changes the cluster or the configuration.
    #[serde(skip)]
    pub is_lasting: bool,
    /// The nodes for which that is not known, although it is for others.
    #[serde(skip)]
    temporary_on: Vec<String>,
}

/// One object that blocks a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct BlockingObject {
    /// `Kind namespace/name`, or `Kind name`.
    pub object: String,
    /// Its problem, for the first node that it blocks.
    pub message: String,
    /// The command that removes the problem, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub command: Option<Command>,
    /// What to change where the object is defined.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at_source: Option<String>,
    /// What the command achieves, or else what is needed.
    #[serde(skip)]
    remedy: String,
}

impl BlockingObject {
    fn of(part: &FindingPart) -> Self {
        let fix = part.fix.as_deref();
        Self {
            object: part.evidence.as_ref().map(|evidence| evidence.object.clone()).unwrap_or_default(),
            message: part.message.clone(),
            command: fix.map(|fix| fix.command.clone()),
            at_source: fix.and_then(|fix| fix.at_source.clone()),
            remedy: fix.map_or_else(|| format!("needs {}", part.outlook.needs), |fix| format!("{}, run:", fix.purpose)),
        }
    }
}

impl Obstacle {
    /// A problem that blocks every node, and has one remedy.
    const fn of_cluster(status: Status, reason: Reason, message: String, fix: String) -> Self {
        Self {
            status,
            reason,
            nodes: Vec::new(),
            message,
            fix,
            objects: Vec::new(),
            is_lasting: true,
            temporary_on: Vec::new(),
        }
    }

    /// The problem of each object, followed by the remedy. The commands for one kind of fix form a block that can be pasted.
    /// With `is_brief`, one sentence says what to change where the objects are defined.
    pub fn lines(&self, is_brief: bool) -> Vec<String> {
        if self.objects.is_empty() {
            return vec![self.message.clone(), self.fix.clone()];
        }

        let mut lines = Vec::new();
        for remedy in distinct(self.objects.iter().map(|one| &one.remedy)) {
            let objects = || self.objects.iter().filter(|one| one.remedy == *remedy);
            lines.extend(objects().map(|one| one.message.clone()));
            lines.push(remedy.clone());
            lines.extend(
                distinct(objects().filter_map(|one| one.command.as_ref())).map(|command| format!("  {command}")),
            );
            lines.extend(at_sources(objects().filter_map(|one| one.at_source.as_ref()), is_brief));
        }
        lines
    }

    /// The nodes that it blocks, for a message.
    pub fn where_it_blocks(&self) -> String {
        if self.nodes.is_empty() { "every node".to_owned() } else { list(&self.nodes, MAX_NODES) }
    }

    /// Adds the same problem on another node, or of another object.
    fn merge(&mut self, other: Self) {
        if other.is_lasting {
            self.temporary_on.retain(|node| !other.nodes.contains(node));
        } else {
            self.temporary_on.extend(other.nodes.iter().filter(|node| !self.nodes.contains(node)).cloned());
        }
        self.is_lasting |= other.is_lasting;
        self.nodes.extend(other.nodes);
        self.nodes.dedup();

        let is_new = |new: &BlockingObject| {
            !self.objects.is_empty()
                && !self.objects.iter().any(|known| (&known.object, &known.command) == (&new.object, &new.command))
        };
        let new: Vec<BlockingObject> = other.objects.into_iter().filter(is_new).collect();
        self.objects.extend(new);
    }
}

/// What to change where the objects are defined.
fn at_sources<'a>(advice: impl Iterator<Item = &'a String>, is_brief: bool) -> Vec<String> {
    let advice: Vec<String> = distinct(advice).cloned().collect();
    if is_brief && advice.len() > 1 { vec![AT_EACH_SOURCE.to_owned()] } else { advice }
}

/// The items in their order, without repetitions.
fn distinct<T: Ord + Copy>(items: impl Iterator<Item = T>) -> impl Iterator<Item = T> {
    let mut seen = BTreeSet::new();
    items.filter(move |item| seen.insert(*item))
}

/// What the gates say about the reboots of all nodes.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Review {
    /// What blocks them.
    pub obstacles: Vec<Obstacle>,
    /// The warnings about harm that outlasts a reboot, such as data that stays behind. They block nothing.
    pub lasting_effects: Vec<String>,
    /// Those of them that say that nodes go down without the gates.
    pub bypasses: Vec<String>,
    /// The pods that stay for their host data, each with the advice to pin it.
    pub unpinned: Vec<Unpinned>,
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

            lines.extend(pods().map(|one| format!("{} on {}: {}", one.pod, one.node, one.paths)));
            lines.push(
                purpose.map_or_else(
                    || "no single command pins such a pod".to_owned(),
                    |purpose| format!("{purpose}, run:"),
                ),
            );
            lines.extend(distinct(fixes().map(|fix| &fix.command)).map(|command| format!("  {command}")));
            lines.extend(at_sources(fixes().filter_map(|fix| fix.at_source.as_ref()), is_brief));
        }
        lines
    }

    /// The nodes that cannot reboot until a user removes an obstacle.
    pub fn blocked_nodes(&self) -> Vec<&String> {
        let lasting = || self.obstacles.iter().filter(|one| one.status == Status::Block && one.is_lasting);
        let blocks = |one: &Obstacle, node| {
            (one.nodes.is_empty() || one.nodes.contains(node)) && !one.temporary_on.contains(node)
        };
        self.nodes.iter().filter(|node| lasting().any(|one| blocks(one, *node))).collect()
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
        review.obstacles.insert(0, Obstacle { is_lasting: false, ..obstacle });
    }
    review
}

fn of_gates(facts: &mut Facts, settings: &Settings, now: Timestamp) -> Review {
    let Ok(scope) = Scope::find(settings, Scope::DEFAULT) else { return Review::default() };
    let present = facts.nodes.valid().filter(|node| !node.is_ignored_and_down(settings));
    let nodes: Vec<String> = present.map(|node| node.metadata.name.clone()).collect();
    let (findings, unpinned) = findings_of(facts, settings, &scope, &nodes, now);

    let mut found = of_kured(facts, settings, now);
    // kured's own window is closed by day, and open in the proposed one.
    let covered: BTreeSet<Reason> =
        found.iter().map(|obstacle| obstacle.reason).chain([Reason::KuredWindowTooNarrow]).collect();
    let scale_dns = scale_dns(facts, settings);
    // A run blocks the other nodes until it ends, which says nothing about the next night.
    let is_run_in_flight = facts.maintenances.valid().any(MaintenanceSummary::in_flight);

    for (node, findings) in nodes.iter().zip(&findings) {
        for part in findings.iter().flat_map(persistent_problems).filter(|part| !covered.contains(&part.reason)) {
            // A warning predicts where pods would go, and the run's cordon takes a node away only for now.
            if is_run_in_flight && part.status == Status::Warn {
                continue;
            }

            let status = if is_run_in_flight && part.status == Status::Block { Status::Unknown } else { part.status };
            let command = scale_dns.clone().filter(|_| dns::SHORTAGES.contains(&part.reason));
            let is_same = |known: &&mut Obstacle| known.reason == part.reason || Some(&known.fix) == command.as_ref();
            let known = found.iter_mut().find(is_same);

            let new = Obstacle { status, ..of_node(node, &part, command) };
            match known {
                Some(known) => known.merge(new),
                None => found.push(new),
            }
        }
    }
    for obstacle in found.iter_mut().filter(|obstacle| obstacle.nodes.len() == nodes.len()) {
        obstacle.nodes.clear();
    }

    // A manual run does not wait for a pod that blocks kured, but an unattended one does.
    let is_other = |part: &&FindingPart| part.reason != Reason::KuredBlockingPod && !is_predicted(part.reason);
    let effects = findings.iter().flatten().flat_map(Finding::lasting_effects).filter(is_other);
    let bypasses = effects.clone().filter(|part| part.reason == Reason::UpgradeNotGated);
    let bypasses = distinct(bypasses.map(|part| &part.message)).cloned().collect();
    let lasting_effects = distinct(effects.map(|part| &part.message)).cloned().collect();
    Review { obstacles: found, lasting_effects, bypasses, unpinned, nodes }
}

/// The findings of a manual run, which depend on no window or mode. The pods are judged as for an unattended one.
/// Also returns [`Review::unpinned`].
fn findings_of(
    facts: &mut Facts,
    settings: &Settings,
    scope: &Scope,
    nodes: &[String],
    now: Timestamp,
) -> (Vec<Vec<Finding>>, Vec<Unpinned>) {
    let manual = BatchEvaluation { settings, scope, moment: Moment::Start, trigger: Trigger::Manual, now };
    let mut findings = manual.findings(facts, nodes);

    let mut only_workloads = settings.clone();
    let others = GateId::ALL.iter().filter(|gate| **gate != GateId::Workloads);
    only_workloads.gates.extend(others.map(|gate| (*gate, Policy::Off)));
    let unattended = BatchEvaluation { settings: &only_workloads, trigger: Trigger::Unattended, ..manual };

    let unpinned = unattended.map(facts, nodes, |facts, at, replacements| {
        let old = findings[at].iter_mut().find(|finding| finding.gate == GateId::Workloads);
        if let Some((old, new)) = old.zip(replacements.into_iter().find(|finding| finding.gate == GateId::Workloads)) {
            *old = new;
        }

        let view = DrainView::of(facts, &drain_input(&unattended.input(facts, &nodes[at])));
        view.map(|view| pin_advice(&view)).unwrap_or_default()
    });
    (findings, unpinned.concat())
}

/// Whether a warning with this reason says that the first run would block the later ones.
fn is_predicted(reason: Reason) -> bool {
    reason == Reason::CoreDNSReplicasColocated
}

/// The problems of a finding that waiting is not certain to resolve. In a large cluster, only the worst is known.
fn persistent_problems(finding: &Finding) -> Vec<FindingPart> {
    let persists = |part: &FindingPart| {
        let status = part.status.min(finding.status);
        (status >= Status::Unknown || (status == Status::Warn && is_predicted(part.reason)))
            && part.outlook.heals != SelfResolving::Yes
    };
    let worst = FindingPart {
        status: finding.status,
        reason: finding.reason,
        message: finding.message.clone(),
        evidence: finding.evidence.first().cloned(),
        since: finding.since,
        outlook: finding.outlook.clone().unwrap_or_else(|| Remediation::of(finding.reason)),
        fix: None,
    };

    let lowered = |part: &FindingPart| FindingPart { status: part.status.min(finding.status), ..part.clone() };
    let parts: Vec<FindingPart> = finding.parts.iter().filter(|part| persists(part)).map(lowered).collect();
    let is_covered = parts.iter().any(|part| part.status == finding.status);
    (!is_covered).then_some(worst).filter(persists).into_iter().chain(parts).collect()
}

/// The obstacle for one problem of one node. `command` replaces its remedy.
fn of_node(node: &str, part: &FindingPart, command: Option<String>) -> Obstacle {
    // A halt and a hold are the user's choice, and a manual entry in kured's lock can be one.
    let is_chosen = matches!(part.reason, Reason::Halted | Reason::NodeOnHold | Reason::KuredLockHeld);
    let is_lasting = command.is_some() || part.fix.is_some() || (part.outlook.heals == SelfResolving::No && !is_chosen);
    let objects = command.is_none().then(|| BlockingObject::of(part)).into_iter().collect();
    let of_fix = part.fix.as_ref().map(|fix| format!("{}, run: {}", fix.purpose, fix.command));

    Obstacle {
        status: part.status,
        reason: part.reason,
        nodes: vec![node.to_owned()],
        message: part.message.clone(),
        fix: command.or(of_fix).unwrap_or_else(|| format!("needs {}", part.outlook.needs)),
        objects,
        is_lasting,
        temporary_on: if is_lasting { Vec::new() } else { vec![node.to_owned()] },
    }
}

/// The problems of kured's flags, one by one. Its gate would report only the worst.
fn of_kured(facts: &Facts, settings: &Settings, now: Timestamp) -> Vec<Obstacle> {
    let with_remedies = |flags: Flags| {
        let issues = lint_flags(&flags, NODE, settings, now);
        issues.into_iter().map(move |issue| (issue.clone(), issue.remedy(&flags, settings)))
    };
    let issues: BTreeSet<_> = all_flags(facts).flat_map(with_remedies).collect();
    let blocking = issues
        .into_iter()
        .filter(|(issue, _)| issue.status >= Status::Unknown && issue.reason != Reason::KuredWindowTooNarrow);
    let obstacles = blocking.map(|(issue, fix)| {
        let message = crate::text::redact_urls(&format!("kured {}", issue.description));
        Obstacle::of_cluster(issue.status, issue.reason, message, fix)
    });
    obstacles.collect()
}

/// The command that adds DNS replicas, if the Deployment asks for too few. k3s starts with one.
fn scale_dns(facts: &Facts, settings: &Settings) -> Option<String> {
    let dns = dns::deployment(facts)?;
    let (metadata, replicas) = (&dns.metadata, settings.coredns.min_replicas);
    (dns.replicas < i64::from(replicas)).then(|| {
        let (namespace, name) = (&metadata.namespace, &metadata.name);
        format!("run: {}", command!("kubectl -n {namespace} scale deployment/{name} --replicas={replicas}"))
    })
}

#[cfg(test)]
mod tests;

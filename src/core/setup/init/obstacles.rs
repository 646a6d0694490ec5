//! Finds the problems that block runs and that waiting is not certain to resolve.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::Serialize;

use super::dns;
use super::kured::{NODE, all_flags};
use crate::api::{Finding, Moment, Reason, SelfResolving, Status, Trigger};
use crate::command;
use crate::config::{Scope, Settings};
use crate::facts::{Facts, MaintenanceSummary};
use crate::gates::BatchEvaluation;
use crate::kured::{Flags, lint_flags};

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
pub fn obstacles(facts: &mut Facts, settings: &Settings, now: Timestamp) -> Vec<Obstacle> {
    let (down, mut settings) = (workers_down(facts, settings), settings.clone());
    settings.limits.ignore_nodes.extend(down.iter().cloned());
    let key = ignore_key(&settings.limits.ignore_nodes);
    let of_workers = (!down.is_empty()).then(|| Obstacle {
        status: Status::Block,
        reason: Reason::NodeNotReady,
        nodes: Vec::new(),
        message: format!("not Ready: {}", down.join(", ")),
        fix: format!("needs every node to be Ready; for a worker that is often off, set [limits] {key}"),
    });
    of_workers.into_iter().chain(of_gates(facts, &settings, now)).collect()
}

fn of_gates(facts: &mut Facts, settings: &Settings, now: Timestamp) -> Vec<Obstacle> {
    let Ok(scope) = Scope::find(settings, Scope::DEFAULT) else { return Vec::new() };
    let present = facts.nodes.valid().filter(|node| !node.is_ignored_and_down(settings));
    let nodes: Vec<String> = present.map(|node| node.metadata.name.clone()).collect();
    // A manual run has the same gates, except for the window and the mode.
    let evaluation = BatchEvaluation { settings, scope: &scope, moment: Moment::Start, trigger: Trigger::Manual, now };
    let findings = evaluation.findings(facts, &nodes);
    let mut found = of_kured(facts, settings, now);
    // kured's own window is closed by day, and open in the proposed one.
    let covered: BTreeSet<Reason> =
        found.iter().map(|obstacle| obstacle.reason).chain([Reason::KuredWindowTooNarrow]).collect();
    let persists = |finding: &&Finding| {
        let is_passing = finding.outlook.as_ref().is_some_and(|outlook| outlook.heals == SelfResolving::Yes);
        let is_predicted = finding.status == Status::Warn && finding.reason == Reason::CoreDNSReplicasColocated;
        (finding.blocks() || is_predicted) && !is_passing && !covered.contains(&finding.reason)
    };
    let scale_dns = scale_dns(facts, settings);
    // A run blocks the other nodes until it ends, which says nothing about the next night.
    let is_run_in_flight = facts.maintenances.valid().any(MaintenanceSummary::in_flight);

    for (node, findings) in nodes.iter().zip(&findings) {
        for finding in findings.iter().filter(persists) {
            let Finding { status, reason, .. } = *finding;
            let status = if is_run_in_flight && status == Status::Block { Status::Unknown } else { status };
            let command = scale_dns.clone().filter(|_| dns::SHORTAGES.contains(&reason));
            let is_same =
                |obstacle: &&mut Obstacle| obstacle.reason == reason || Some(&obstacle.fix) == command.as_ref();
            match found.iter_mut().find(is_same) {
                Some(known) if known.nodes.last() == Some(node) => {}
                Some(known) => known.nodes.push(node.clone()),
                None => {
                    let needs = finding.outlook.as_ref().map(|outlook| format!("needs {}", outlook.needs));
                    let (fix, message) = (command.or(needs).unwrap_or_default(), finding.message.clone());
                    found.push(Obstacle { status, reason, nodes: vec![node.clone()], message, fix });
                }
            }
        }
    }
    for obstacle in found.iter_mut().filter(|obstacle| obstacle.nodes.len() == nodes.len()) {
        obstacle.nodes.clear();
    }
    found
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
    let obstacles = blocking.map(|(issue, fix)| Obstacle {
        status: issue.status,
        reason: issue.reason,
        nodes: Vec::new(),
        message: crate::text::redact_urls(&format!("kured {}", issue.description)),
        fix,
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
mod tests {
    use serde_json::json;

    use super::*;
    use crate::gates::testing::{World, ago, now, valid};

    #[test]
    fn a_worker_that_is_off_is_one_problem_that_its_fix_removes() {
        let mut world = World::healthy();
        world.of(crate::api::SourceId::Nodes).push(json!({"metadata": {"name": "gpu"}, "spec": {},
            "status": {"nodeInfo": {"bootID": "b"}}}));
        world.switch_off_worker("gpu");
        let mut case = world.case();
        let found = obstacles(&mut case.facts, &case.settings, now());
        assert_eq!(found.len(), 1, "{found:?}");
        let (_, key) = found[0].fix.split_once("[limits] ").expect("a key");
        case.settings.limits = Settings::parse(&format!("[limits]\n{key}"), "f").expect("settings").limits;
        assert_eq!(obstacles(&mut case.facts, &case.settings, now()), []);
    }

    #[test]
    fn a_run_in_flight_is_not_said_to_block_every_night() {
        let mut world = World::healthy();
        let run = json!({"metadata": {"name": "a"}, "spec": {"nodeName": "worker3"}, "status": {"phase": "Draining"}});
        world.set(crate::api::SourceId::Maintenances, &[run]);
        let mut case = world.case();

        let found = obstacles(&mut case.facts, &case.settings, now());
        assert!(found.iter().any(|obstacle| obstacle.reason == Reason::TooManyUnavailable), "{found:?}");
        assert!(found.iter().all(|obstacle| obstacle.status == Status::Unknown), "{found:?}");
    }

    #[test]
    fn two_nodes_are_told_that_a_drain_joins_the_dns_pods() {
        let mut world = World::healthy();
        world.of(crate::api::SourceId::Nodes).retain(|node| node["metadata"]["name"] != "worker2");
        for pod in world.of(crate::api::SourceId::DnsPods) {
            pod["metadata"]["labels"]["pod-template-hash"] = json!("7d");
            pod["metadata"]["ownerReferences"] = json!([{"kind": "ReplicaSet", "name": "dns-7d", "controller": true}]);
        }
        let mut case = world.case();
        let found = obstacles(&mut case.facts, &case.settings, now());
        let dns = found.iter().find(|obstacle| obstacle.reason == Reason::CoreDNSReplicasColocated).expect("predicted");
        assert!(dns.status == Status::Warn && dns.nodes.is_empty(), "{dns:?}");
        assert!(dns.fix.contains("kubectl -n kube-system patch deployment dns -p '{"), "{dns:?}");
    }

    #[test]
    fn a_post_check_is_an_obstacle_only_if_it_has_failed_or_does_not_end() {
        let rows = [
            (None, 60, None),
            (Some("blocked"), 60, Some(Reason::PostCheckRed)),
            (None, 90_000, Some(Reason::PostCheckRunning)),
        ];
        for (verdict, age, expected) in rows {
            let mut case = World::healthy().case();
            case.facts.maintenance_reports = valid(&[json!({
                "metadata": {"name": "post-check-1", "creationTimestamp": ago(age)},
                "spec": {"kind": "post-check"}, "status": {"verdict": verdict},
            })]);
            let mut reasons =
                obstacles(&mut case.facts, &case.settings, now()).into_iter().map(|obstacle| obstacle.reason);
            let found = reasons.find(|reason| matches!(reason, Reason::PostCheckRed | Reason::PostCheckRunning));
            assert_eq!(found, expected, "{verdict:?} after {age}s");
        }
    }
}

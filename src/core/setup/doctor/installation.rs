//! Family `kured-installation`: which nodes run kured.

use std::collections::BTreeMap;

use super::{CheckResult, Family, FamilyId, Input, KuredObjects, MAX_NAMES};
use crate::api::{Evidence, Part, Reason, SourceId, Status, Subject};
use crate::command;
use crate::facts::{KuredPod, Node};
use crate::kured::{Installation, container_of, installations, lags_only_away, pods_of};
use crate::setup::rollout;
use crate::text::list;

pub(super) const FAMILY: Family = Family {
    id: FamilyId::Installation,
    doc: "which nodes run kured",
    reads: &[SourceId::Nodes, SourceId::DaemonSets, SourceId::KuredPods],
    check,
};

/// The message for a cluster without kured.
pub(super) const NOT_INSTALLED: &str = "kured is not installed: reboots need action pod or a user";

fn check(input: &Input<'_>) -> Vec<CheckResult> {
    let mut results = Vec::new();
    let KuredObjects { daemon_sets, pods, nodes } = KuredObjects::examine(input, &mut results);
    let Some(daemon_sets) = daemon_sets else { return results };
    let installations = installations(&daemon_sets);
    if installations.is_empty() {
        if results.is_empty() {
            results.push(CheckResult::not_applicable(NOT_INSTALLED));
        }
        return results;
    }
    for installation in &installations {
        check_rollout(input, installation, pods.as_deref(), &mut results);
    }
    if let Some(pods) = &pods {
        check_readiness(input, pods, &mut results);
        if let Some(nodes) = &nodes {
            check_coverage(pods, nodes, &mut results);
        }
    }
    results
}

fn check_rollout(
    input: &Input<'_>,
    installation: &Installation<'_>,
    pods: Option<&[&KuredPod]>,
    results: &mut Vec<CheckResult>,
) {
    let (daemon_set, object) = (installation.daemon_set, installation.object());
    let version = match &installation.template.version {
        Ok(version) => version.to_string(),
        Err(_) => "(unknown version)".to_owned(),
    };
    let (updated, desired) = (daemon_set.updated, daemon_set.desired);
    let mut revisions: Vec<_> = pods_of(daemon_set, pods.unwrap_or_default()).map(|pod| &pod.revision).collect();
    revisions.sort_unstable();
    revisions.dedup();
    if daemon_set.is_rolled_out() && revisions.len() <= 1 {
        results.push(CheckResult::pass(format!(
            "{object} runs kured {version} on {desired} {}",
            if desired == 1 { "node" } else { "nodes" }
        )));
        return;
    }
    let progress = format!("{updated} of {desired} pods updated, {}", crate::text::count(revisions.len(), "revision"));
    let (status, what) = match pods.is_some_and(|pods| lags_only_away(daemon_set, pods, input.facts, input.settings)) {
        true => (Status::Warn, "is rolled out except on ignored nodes that are down"),
        false => (Status::Block, "is being rolled out"),
    };
    results.push(
        CheckResult::new(status, Some(Reason::KuredRollingOut), format!("{object} {what}: {progress}"))
            .with(Evidence::new(&object, "status", &progress, "all pods updated, one revision"))
            .help(rollout::finish(daemon_set)),
    );
}

/// Returns the kured pods that have not finished.
fn running<'a>(pods: &'a [&'a KuredPod]) -> impl Iterator<Item = &'a KuredPod> {
    pods.iter().copied().filter(|pod| !pod.is_finished() && container_of(&pod.containers).is_some())
}

fn check_readiness(input: &Input<'_>, pods: &[&KuredPod], results: &mut Vec<CheckResult>) {
    for pod in running(pods).filter(|pod| !pod.is_ready()) {
        let object = pod.metadata.subject("Pod");
        let node = pod.node_name.as_deref().unwrap_or("no node");
        let message = format!("{object} on {node} is not Ready, so kured cannot reboot that node");
        let is_away = input.facts.is_away(node, input.settings);
        results.push(
            CheckResult::new(
                if is_away { Status::Warn } else { Status::Block },
                Some(Reason::KuredPodNotReady),
                message,
            )
            .with(Evidence::new(&object, "status.conditions[Ready]", "not True", "True"))
            .help(command!("kubectl -n {} logs {}", pod.metadata.namespace, pod.metadata.name)),
        );
    }
}

fn check_coverage(pods: &[&KuredPod], nodes: &[&Node], results: &mut Vec<CheckResult>) {
    let mut on: BTreeMap<&str, Vec<&str>> = nodes.iter().map(|node| (node.metadata.name.as_str(), vec![])).collect();
    for pod in running(pods).filter(|pod| pod.metadata.deletion_timestamp.is_none()) {
        if let Some(node) = &pod.node_name {
            on.entry(node).or_default().push(&pod.metadata.name);
        }
    }
    let without: Vec<&str> = on.iter().filter(|(_, pods)| pods.is_empty()).map(|(node, _)| *node).collect();
    if !without.is_empty() {
        let message = format!(
            "kured does not run on {}: reboots there need action pod or a user",
            list(without.iter(), MAX_NAMES)
        );
        results.push(
            CheckResult::new(Status::Warn, Some(Reason::KuredPodNotReady), message)
                .with(Evidence::new(Part::Nodes, "kured pods", without.join(", "), "one on each node"))
                .help(
                    "if kured should run there, check its tolerations and nodeSelector (chart: tolerations, \
                     nodeSelector)",
                ),
        );
    }
    for (node, pods) in on.iter().filter(|(_, pods)| pods.len() > 1) {
        let message = format!("{} kured pods run on {node}: {}", pods.len(), pods.join(", "));
        results.push(
            CheckResult::new(Status::Block, Some(Reason::KuredTwiceOnNode), message)
                .with(Evidence::new(Subject::node(node), "kured pods", pods.join(", "), "one"))
                .help("remove the extra kured, or give the DaemonSets disjoint nodeSelectors"),
        );
    }
}

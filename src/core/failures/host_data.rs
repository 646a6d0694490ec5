//! Decides whether a pod is away from the data in its host path, and how it gets back. A run and the post-check of a
//! shutdown both use this. Such a pod can be Ready, with an empty directory.

use jiff::Timestamp;

use crate::api::{NextStep, WorkloadName};
use crate::command;
use crate::config::Settings;
use crate::drain::{DeletionCheck, Treatment, node_selector, pin_to_node};
use crate::facts::{Constraints, Facts, HOST_NAME, Occupancy, Pod};
use crate::gates::cordon::{Cordon, CordonRemedy};
use crate::kured::NodeLocks;
use crate::text::command::Command;
use crate::text::{list, quoted};

/// The most paths that a message names.
const MAX_NAMED: usize = 3;
/// The taint with which a user keeps a replacement off the other nodes. Unlike an uncordon, its removal cannot undo
/// the cordon of someone else.
const TAINT: &str = "maint.dev/returning-pod:NoSchedule";
/// The time that a controller and the scheduler get to replace a deleted pod.
const REPLACEMENT_SECONDS: i64 = 15;

/// Where a pod ran before a run or a shutdown.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Place<'a> {
    pub pod: &'a str,
    pub node: &'a str,
}

/// Where the pods of one workload are, compared with where they were.
pub(crate) struct Comparison<'a> {
    workload: WorkloadName,
    /// The places without a pod.
    vacant: Vec<Place<'a>>,
    /// The scheduled pods that are in none of the places.
    others: Vec<&'a Pod>,
    can_be_pinned: bool,
}

impl<'a> Comparison<'a> {
    /// `pods` are the live pods of the workload.
    pub fn compare(workload: WorkloadName, places: &[Place<'a>], pods: &[&'a Pod]) -> Self {
        let Occupancy { vacant, mut others } =
            Occupancy::count(places.iter().copied(), pods.iter().copied(), |pod, place| {
                pod.node_name.as_deref() == Some(place.node) && workload.may_replace(place.pod, &pod.metadata.name)
            });
        others.sort_by_key(|pod| pod.metadata.created);

        let had_one_node = places.iter().zip(places.iter().skip(1)).all(|(one, next)| one.node == next.node);
        // A later drain could not stop several pinned members of a StatefulSet.
        let can_be_pinned = had_one_node && (places.len() == 1 || workload.kind != "StatefulSet");
        Self { workload, vacant, others, can_be_pinned }
    }

    /// Whether the node lacks a pod that it had.
    pub fn is_vacant(&self, node: &str) -> bool {
        self.vacant.iter().any(|place| place.node == node)
    }

    /// The pods that are away from their data. `paths` returns the host paths that a pod has left in a place.
    pub fn away(
        &self,
        facts: &Facts,
        settings: &Settings,
        paths: impl Fn(&Place<'_>, &Pod) -> Vec<String>,
    ) -> Vec<AwayFromData> {
        let (mut others, mut found) = (self.others.clone(), Vec::new());
        for place in &self.vacant {
            let position = others.iter().position(|pod| {
                self.workload.may_replace(place.pod, &pod.metadata.name)
                    && !paths(place, pod).is_empty()
                    && !was_moved_by_user(pod, place.node, facts, settings)
            });
            let Some(at) = position else { continue };

            let pod = others.remove(at);
            found.push(AwayFromData {
                workload: self.workload.clone(),
                pod: pod.clone(),
                data_node: place.node.to_owned(),
                paths: paths(place, pod),
                can_be_pinned: self.can_be_pinned,
            });
        }
        found
    }
}

/// A user who has pinned the pod elsewhere, or evicts it by a rule, has made a choice. A taint of its former node,
/// or the loss of that node, is none.
pub(crate) fn was_moved_by_user(pod: &Pod, former: &str, facts: &Facts, settings: &Settings) -> bool {
    let is_pinned_elsewhere = match facts.nodes.named(former) {
        Some(node) => !Constraints::for_pod(pod, facts).select(node),
        None => !pod.placement.pinned_to.is_empty() || pod.placement.node_selector.get(HOST_NAME).is_some(),
    };
    is_pinned_elsewhere
        || Treatment::for_pod(pod, &settings.drain).accepts_move
        || DeletionCheck::new(facts, settings).names_its_node(pod)
}

/// A pod on another node than the one that has its data.
#[derive(Debug, Clone)]
pub(crate) struct AwayFromData {
    pub workload: WorkloadName,
    pub pod: Pod,
    pub data_node: String,
    paths: Vec<String>,
    /// A node selector would take no other replica away from its data.
    can_be_pinned: bool,
}

impl std::fmt::Display for AwayFromData {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (pod, paths) = (self.pod.metadata.full_name(), list(&self.paths, MAX_NAMED));
        let what = if self.paths.iter().all(|path| path.starts_with("/dev/")) { "device is" } else { "data is in" };
        write!(f, "pod {pod} has started on {}, but its {what} {paths} on {}", self.node(), self.data_node)
    }
}

impl AwayFromData {
    /// The node on which the pod is now.
    pub fn node(&self) -> &str {
        self.pod.node_name.as_deref().unwrap_or_default()
    }

    /// The command that brings the pod back. It also removes a cordon that nothing else will remove.
    pub fn remedy(&self, facts: &Facts, settings: &Settings, now: Timestamp) -> NextStep {
        let name = &self.data_node;
        let node = facts.nodes.named(name).filter(|node| node.is_ready());
        let cordon = node.and_then(|node| Cordon::on_node(node, facts, &NodeLocks::from_facts(facts, now), now));
        let uncordons = cordon.as_ref().is_some_and(|cordon| cordon.remedy == CordonRemedy::Uncordon);
        let waits = node.is_none() || (cordon.is_some() && !uncordons);

        let pin = self.pin(facts, settings);
        let how = match (pin.is_some(), waits) {
            (true, false) => format!("pin it to {name}"),
            (true, true) => format!("pin it to {name}, where it starts once that node is Ready and uncordoned"),
            (false, false) => "replace its pod while the other nodes are tainted".to_owned(),
            (false, true) => format!("wait until {name} is Ready and uncordoned, and only then replace its pod"),
        };
        let command = pin.unwrap_or_else(|| self.replace(facts));

        let purpose = format!("To bring {}/{} back", self.workload.namespace, self.workload.name);
        if uncordons {
            let both = Command::chain(&[command!("kubectl uncordon {}", quoted(name)), command]);
            return NextStep::required(format!("{purpose}, uncordon {name} and {how}"), both);
        }
        NextStep::required(format!("{purpose}, {how}"), command)
    }

    fn pin(&self, facts: &Facts, settings: &Settings) -> Option<Command> {
        if !self.can_be_pinned {
            return None;
        }
        let WorkloadName { kind, namespace, name } = &self.workload;
        let mut commands = vec![pin_to_node(kind, namespace, name, &self.data_node, facts, settings)?.command];

        let controller = self.pod.controller.as_ref()?;
        if controller.kind == "StatefulSet" {
            // Its controller updates no pod that is unready, and none at all with the strategy OnDelete.
            commands.push(self.delete("pod", &self.pod.metadata.name));
        }
        Some(Command::chain(&commands))
    }

    /// Deletes the pod while only the node with its data admits a replacement. The taint goes even after a failure.
    fn replace(&self, facts: &Facts) -> Command {
        let others = quoted(&node_selector(&self.data_node, facts).replacen('=', "!=", 1));
        let taint = format!("kubectl taint nodes -l {others} {TAINT}");
        let delete = self.delete("pod", &self.pod.metadata.name);
        command!("{taint} --overwrite && {} && sleep {REPLACEMENT_SECONDS}; {taint}-", delete.line())
    }

    fn delete(&self, resource: &str, name: &str) -> Command {
        command!(
            "kubectl -n {} delete {resource} {} --ignore-not-found",
            quoted(&self.workload.namespace),
            quoted(name)
        )
    }
}

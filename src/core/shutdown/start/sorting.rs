//! Decides for each pod that has not returned whether it is bound now, waits, or is left to the scheduler.

use super::Start;
use super::placement::{self, Occupants};
use crate::api::{StoppedPod, StoppedPods};
use crate::config::Settings;
use crate::facts::{Constraints, Facts, Node, Pod};
use crate::failures::host_data::was_moved_by_user;
use crate::shutdown::disks::Disks;
use crate::shutdown::successors::Pair;
use crate::shutdown::waiting::{WaitCause, Waiting};

/// For how long the service lets pods wait for the first report of their host. They then start on that host.
const REPORT_SECONDS: i64 = 300;

/// The pods of one step.
#[derive(Default)]
pub(super) struct Sorted<'a> {
    /// Those that their nodes would admit now. Some may also be `waiting`, because their Bindings have failed.
    pub admitted: Vec<(&'a StoppedPod, &'a Pod)>,
    pub waiting: Waiting,
    /// Those that may be able to return soon, and are otherwise left to the scheduler.
    pub late: Vec<(&'a StoppedPod, WaitCause)>,
    /// Whether a pending pod is left to the scheduler.
    pub has_left_pods: bool,
}

struct Sorter<'a, 's> {
    start: &'s Start,
    record: &'a StoppedPods,
    facts: &'a Facts,
    settings: &'s Settings,
    disks: Disks,
    /// The pods on the nodes and the admitted ones. `reserved` also has those that return later.
    taken: Occupants<'a>,
    reserved: Occupants<'a>,
    sorted: Sorted<'a>,
}

pub(super) fn sort<'a>(
    start: &Start,
    mut pairs: Vec<Pair<'a, 'a>>,
    record: &'a StoppedPods,
    facts: &'a Facts,
    settings: &Settings,
) -> Sorted<'a> {
    let (disks, taken) = (Disks::from_facts(facts, settings), Occupants::from_facts(facts));
    let mut sorter =
        Sorter { start, record, facts, settings, disks, reserved: taken.clone(), taken, sorted: Sorted::default() };

    // The pods with data get their room first.
    pairs.sort_by_key(|(stopped, pod)| (!stopped.uses_node(), pod.is_none()));
    for (stopped, pod) in pairs {
        sorter.add(stopped, pod);
    }
    sorter.sorted
}

impl<'a> Sorter<'a, '_> {
    fn add(&mut self, stopped: &'a StoppedPod, pod: Option<&'a Pod>) {
        let facts = self.facts;
        let node = facts.nodes.named(&stopped.node);
        // Another pod of the workload stands in for one that does not exist yet.
        let example = pod.or_else(|| facts.target_pods.valid().find(|other| other.belongs_to(&stopped.workload)));

        if let (Some(pod), Some(node)) = (pod, node)
            && !Constraints::for_pod(pod, facts).select(node)
        {
            self.sorted.has_left_pods = true;
            return;
        }

        let obstacle = node.map_or(Some(WaitCause::NodeDeleted), |node| self.obstacle(stopped, pod, node));
        let waits = obstacle.as_ref().is_some_and(|obstacle| self.must_wait(stopped, example, obstacle));
        let is_admitted = obstacle.is_none() || (waits && obstacle == Some(WaitCause::Refused));
        let is_late = obstacle
            .as_ref()
            .is_some_and(|obstacle| obstacle.is_brief() || (obstacle.follows_boot() && !obstacle.is_absence()));

        if is_admitted && let Some(pod) = pod {
            self.taken.take(pod, &stopped.node);
            self.reserved.take(pod, &stopped.node);
            self.sorted.admitted.push((stopped, pod));
        } else if (waits || is_late)
            && stopped.uses_node()
            && let (Some(pod), Some(node)) = (example, node)
            && self.reserved.obstacle(pod, node).is_none()
        {
            self.reserved.take(pod, &stopped.node);
        }

        match obstacle {
            None => {}
            Some(obstacle) if waits => self.sorted.waiting.0.push((stopped.clone(), obstacle)),
            Some(obstacle) if is_late || obstacle == WaitCause::Reserved => self.sorted.late.push((stopped, obstacle)),
            Some(_) => self.sorted.has_left_pods |= pod.is_some(),
        }
    }

    fn obstacle(&self, stopped: &StoppedPod, pod: Option<&Pod>, node: &Node) -> Option<WaitCause> {
        let Self { start, disks, .. } = self;
        let missing = if start.is_released(stopped) { None } else { disks.missing(stopped, node) };
        if let Some(obstacle) = start.kubelets.absence(&stopped.node).or(missing) {
            return Some(obstacle);
        }
        let awaits_reports = !start.is_by_user && start.kubelets.ready_seconds(&stopped.node) < REPORT_SECONDS;
        if awaits_reports && disks.awaits_report(stopped, node) {
            return Some(WaitCause::HostNotExamined);
        }

        let Some(pod) = pod else {
            let follows = self.has_waiting_member(stopped);
            return Some(if follows { WaitCause::EarlierMember } else { WaitCause::NotCreated });
        };
        // Only the scheduler knows all that a new template can require. That matters less than what the node has.
        if !stopped.uses_node() && pod.template_digest() != stopped.template {
            return Some(WaitCause::NeedsScheduler("a new template"));
        }

        placement::obstacle(stopped, pod, node, self.record, self.facts)
            .or_else(|| self.lack_of_place(stopped, pod, node))
            .or_else(|| self.reserved.obstacle(pod, node).and(Some(WaitCause::Reserved)))
            .or_else(|| start.is_refused(pod).then_some(WaitCause::Refused))
    }

    /// Whether another pod of the workload waits, and not merely for its creation.
    fn has_waiting_member(&self, stopped: &StoppedPod) -> bool {
        let mut waiting = self.sorted.waiting.0.iter();
        waiting.any(|(other, obstacle)| other.workload == stopped.workload && *obstacle != WaitCause::NotCreated)
    }

    /// Why the pod does not fit beside those that are on the node or were admitted to it.
    fn lack_of_place(&self, stopped: &StoppedPod, pod: &Pod, node: &Node) -> Option<WaitCause> {
        let lack = self.taken.obstacle(pod, node)?;

        // The old pod of a rolling update stays until this one is Ready, so waiting does not help.
        let mut there = self.facts.target_pods.valid().filter(|other| other.is_live() && stopped.is_occupied_by(other));
        let has_older = there.any(|other| other.template_digest() != pod.template_digest());
        Some(if has_older { WaitCause::RollingUpdate } else { lack })
    }

    /// Whether the scheduler could start the pod without its data, or in the place of another pod that waits.
    fn must_wait(&self, stopped: &StoppedPod, example: Option<&Pod>, obstacle: &WaitCause) -> bool {
        if self.start.is_released(stopped) {
            return false;
        }
        if stopped.needs_node && example.is_none_or(|pod| self.can_stray(pod, &stopped.node)) {
            return true;
        }

        match obstacle {
            WaitCause::MissingDisk { .. } | WaitCause::HostNotExamined => true,
            WaitCause::EarlierMember => stopped.uses_node(),
            WaitCause::Reserved => self.sorted.waiting.pods().any(|other| other.node == stopped.node),
            _ => {
                let node = self.facts.nodes.named(&stopped.node);
                obstacle.is_absence() && node.is_some_and(|node| self.disks.can_check(stopped, node))
            }
        }
    }

    /// Whether the scheduler can choose another node, although no user has asked for that.
    fn can_stray(&self, pod: &Pod, own: &str) -> bool {
        self.facts.selects_other_node(pod, own) && !was_moved_by_user(pod, own, self.facts, self.settings)
    }
}

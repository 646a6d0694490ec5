//! Whether a run has what it needs besides its gates: an action, and the images of its pods.

use serde::Serialize;

use super::Input;
use crate::api::{Action, Trigger};
use crate::facts::MaintenanceSummary;
use crate::kured::{LockLocations, find_locks};
use crate::run::{PodImage, Preflight};
use crate::scheduling::requests::{ActionChoice, Reboot, Requested, Route, triggers_of};

/// What is known about a run's action and images before it starts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Readiness {
    /// Why the run cannot work.
    pub problem: Option<SetupFault>,
    /// Whether the problem decides the verdict. A missing action does so only if a trigger waits for one, because the
    /// user may reboot the node with `maint run`.
    #[serde(skip)]
    pub blocks: bool,
    /// The images that the node seems to lack and cannot pull, each with the remedy. They never block.
    pub missing_images: Vec<String>,
    /// Whether `maint reboot` has an action, as far as is known.
    #[serde(skip)]
    pub can_request: bool,
}

/// Why a run cannot work until a user changes the configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase", tag = "kind", content = "message")]
pub enum SetupFault {
    /// No action can reboot the node, for this reason.
    NoAction(String),
    /// A pod can never get its image, for this reason.
    NoImage(String),
}

/// The pod that maint must be able to create for a route.
pub fn pod_of(route: &Route) -> Option<Preflight> {
    if route.action == Action::Pod {
        Some(Preflight::ActionPod)
    } else {
        route.sentinel.clone().map(Preflight::Sentinel)
    }
}

impl Readiness {
    /// `active` holds the node's active Maintenances.
    pub(super) fn assess(
        input: &Input<'_>,
        node: &str,
        acts: &ActionChoice,
        trigger: Trigger,
        active: &[&MaintenanceSummary],
    ) -> Self {
        let Input { facts, settings, now, .. } = *input;
        let target = facts.nodes.named(node);
        let has_kured_asked = active.iter().any(|run| run.trigger != Trigger::Manual && run.request.cause.is_none());
        let is_unattended = trigger == Trigger::Unattended;
        let is_triggered =
            is_unattended && target.is_some_and(|node| !triggers_of(facts, node, settings, now).is_empty());
        let awaits_kured = is_unattended && active.is_empty() && !is_triggered;
        let requested = Requested::Manually { is_queried: has_kured_asked, insists_on_kured: false };
        let routes = Reboot { facts, settings, node, requested }.routes();
        let of_action = match acts.action {
            Some(Action::Pod) => Some(Preflight::ActionPod),
            Some(Action::Kured) if !awaits_kured => {
                let mut usable = routes.iter().flat_map(|routes| &routes.usable);
                usable.find(|route| route.action == Action::Kured).and_then(pod_of)
            }
            _ => None,
        };
        let mut pods = Vec::from_iter(of_action);
        if settings.canary.enabled {
            pods.push(Preflight::Canary);
        }
        let images: Vec<PodImage<'_>> = pods.iter().filter_map(|pod| PodImage::for_preflight(pod, settings)).collect();

        let no_image = images.iter().find_map(PodImage::obstacle).map(|(why, remedy)| format!("{why}: {remedy}"));
        // The gates report unreadable DaemonSets.
        let lacks_action = acts.action.is_none()
            && !settings.are_assumed
            && !matches!(find_locks(facts), LockLocations::Unreadable(_));
        let no_action = lacks_action.then(|| acts.reason.clone());
        let blocks = no_image.is_some() || (no_action.is_some() && is_triggered);
        let problem = no_image.map(SetupFault::NoImage).or(no_action.map(SetupFault::NoAction));
        let missing = images.iter().filter(|image| image.obstacle().is_none()).filter_map(|image| {
            let remedy = image.remedy(target.filter(|node| image.seems_missing_on(node, facts))?);
            Some(format!("{node} does not list image {}, and cannot pull it; {remedy}", image.name))
        });
        let mut missing_images: Vec<String> = missing.collect();
        missing_images.dedup();
        let has_route = settings.are_assumed || !routes.is_ok_and(|routes| routes.usable.is_empty());
        Self { problem, blocks, missing_images, can_request: acts.action.is_some() && has_route }
    }
}

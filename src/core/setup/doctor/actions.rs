//! Family `actions`: whether maint has a way to reboot a node, and can run the pods that a reboot needs.

use std::collections::BTreeSet;

use super::{CheckResult, Family, FamilyId, Input, MAX_NAMES, read};
use crate::api::{Denial, Policy, Reason, SourceId, Status};
use crate::code;
use crate::config::Settings;
use crate::facts::{DaemonSet, Distribution, Facts, Node};
use crate::kured::{SentinelError, kured_container, sentinel_of};
use crate::preview::pod_of;
use crate::run::{PodImage, Preflight};
use crate::scheduling::requests::{Reboot, Requested};
use crate::text::list;

pub(super) const FAMILY: Family = Family {
    id: FamilyId::Actions,
    doc: "the pods that request or perform a reboot",
    reads: &[SourceId::Nodes, SourceId::DaemonSets, SourceId::OwnPods],
    check,
};

/// The result of creating a pod as a server-side dry run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DryRun {
    /// The namespace exists, and RBAC and admission allow the pod.
    Accepted,
    /// maint could not create it, for this reason.
    Rejected(String),
    /// The caller lacks a permission that the check needs.
    NotPermitted,
    /// The API server did not respond.
    Failed(String),
}

fn sentinels(facts: &Facts) -> impl Iterator<Item = (&DaemonSet, Result<String, SentinelError>)> {
    facts.daemon_sets.valid().filter_map(|set| Some((set, sentinel_of(kured_container(set)?))))
}

/// The pods that this configuration lets maint create.
pub fn configured_pods(facts: &Facts, settings: &Settings) -> BTreeSet<Preflight> {
    let mut pods = BTreeSet::new();
    if settings.kured.sentinel.is_enabled() {
        pods.extend(sentinels(facts).filter_map(|(_, path)| path.ok()).map(Preflight::Sentinel));
    }
    if settings.action.pod.enabled {
        pods.insert(Preflight::ActionPod);
        if crate::gates::host::GATE.policy(settings) != Policy::Off {
            pods.insert(Preflight::Host);
        }
    }
    if settings.canary.enabled {
        pods.insert(Preflight::Canary);
    }
    if settings.pre_pulls() {
        let example_image = settings.image.clone().unwrap_or_else(|| "registry.k8s.io/pause:3.10".to_owned());
        pods.insert(Preflight::Pull { image: example_image, is_always: false });
    }
    pods
}

fn check(input: &Input<'_>) -> Vec<CheckResult> {
    let mut results = Vec::new();
    read(SourceId::DaemonSets, &input.facts.daemon_sets, &mut results);
    let pods = configured_pods(input.facts, input.settings);
    results.extend(pods.iter().map(|pod| check_pod(input, pod)));
    for result in pods
        .iter()
        .filter_map(|pod| PodImage::for_preflight(pod, input.settings))
        .filter_map(|image| check_image(input, &image))
    {
        // The pods usually share one image.
        if !results.contains(&result) {
            results.push(result);
        }
    }
    let status = if input.settings.kured.sentinel.is_enabled() { Status::Block } else { Status::Warn };
    for (set, sentinel) in sentinels(input.facts) {
        // Family `kured-settings` reports a sentinel command and unreadable flags.
        if let Err(why @ SentinelError::NotMounted(_)) = sentinel {
            let message = format!("{why} (DaemonSet {})", set.metadata.full_name());
            results.push(CheckResult::new(status, Some(Reason::KuredSettingRisky), message));
        }
    }
    // A sentinel that cannot work has its own result.
    if results.iter().all(|result| result.status != Status::Block) {
        results.extend(check_action(input));
    }
    if results.is_empty() {
        results
            .push(CheckResult::not_applicable("this configuration uses no pod: see [kured.sentinel] and [action.pod]"));
    }
    results
}

/// Warns if `maint reboot` has no action. It does not block, because kured or the user's own command may suffice.
fn check_action(input: &Input<'_>) -> Option<CheckResult> {
    let Input { facts, settings, .. } = *input;
    // Only Talos restricts the actions of a node.
    let example = facts.nodes.valid().min_by_key(|node| node.distribution == Distribution::Talos);
    let node = example.map_or("", |node| node.metadata.name.as_str());
    let requested = Requested::Manually { is_queried: false, insists_on_kured: false };
    let reboot = Reboot { facts, settings, node, requested };
    let routes = reboot.routes().ok()?;
    // A route without a pod applies only to this node, and only for now.
    if !input.is_configured || routes.usable.iter().any(|route| pod_of(route).is_some()) {
        return None;
    }
    let message = if (Reboot { requested: Requested::BySentinel, ..reboot }).action().is_ok() {
        format!("{} has no action, so a node reboots only when kured asks", code!("maint reboot"))
    } else {
        "no action can reboot a node".to_owned()
    };
    let mut result = CheckResult::new(Status::Warn, None, message);
    result.remedy.extend(routes.obstacles.iter().map(|(action, why)| format!("{action}: {why}")));
    Some(result.help("maint's privileged pods need the chart's actions.enabled, or deploy/actions"))
}

/// A node's list of images is no proof, so it only causes a warning.
fn check_image(input: &Input<'_>, image: &PodImage<'_>) -> Option<CheckResult> {
    if let Some((why, remedy)) = image.obstacle() {
        return Some(CheckResult::new(Status::Block, None, why).help(remedy));
    }

    let lacking = input.facts.nodes.valid().filter(|node| image.seems_missing_on(node, input.facts));
    let nodes: Vec<&Node> = lacking.filter(|node| !node.is_ignored(input.settings)).collect();
    if nodes.is_empty() {
        return None;
    }

    let names = list(nodes.iter().map(|node| &node.metadata.name), MAX_NAMES);
    let message = format!("image {} cannot be pulled, and seems to be missing on {names}", image.name);
    let mut result = CheckResult::new(Status::Warn, None, message);
    result.remedy.extend(nodes.iter().take(MAX_NAMES).map(|node| image.remedy(node)));
    result.remedy.dedup();
    Some(result.help("if you have just loaded it, check again in five minutes"))
}

fn check_pod(input: &Input<'_>, pod: &Preflight) -> CheckResult {
    let namespace = pod.namespace(input.settings);
    let name = match pod {
        Preflight::ActionPod => "the action pod".to_owned(),
        Preflight::Sentinel(path) => format!("the pod for kured's sentinel {path}"),
        Preflight::Canary => "the canary".to_owned(),
        Preflight::Host => "the pod that examines the host".to_owned(),
        Preflight::Pull { .. } => "the pod that pulls an image".to_owned(),
    };

    match input.dry_runs.iter().find(|(tried, _)| tried == pod).map(|(_, result)| result) {
        None => CheckResult::not_applicable(format!("{name} can only be checked in a live cluster")),
        Some(DryRun::Accepted) => CheckResult::pass(format!(
            "namespace {namespace} admits {name}; each run checks its image before the cordon"
        )),
        Some(DryRun::Rejected(why)) => {
            let message = format!("maint cannot create {name}: {why}");
            let result = if matches!(pod, Preflight::Canary | Preflight::Pull { .. }) {
                CheckResult::new(Status::Warn, None, format!("runs go without a check, because {message}"))
            } else {
                CheckResult::new(Status::Block, None, message)
            };
            result.help(remedy_for_rejection(pod, namespace, why))
        }
        Some(DryRun::NotPermitted) => {
            CheckResult::new(Status::Warn, None, format!("{name} was not checked: you lack the permissions"))
                .help(input.in_pod())
        }
        Some(DryRun::Failed(why)) => CheckResult::new(
            Status::Unknown,
            Some(Reason::ObservationFailed),
            format!("{name} could not be checked: {why}"),
        ),
    }
}

/// What to do about the message with which the API server has rejected the pod.
fn remedy_for_rejection(pod: &Preflight, namespace: &str, message: &str) -> String {
    let (value, part) = match pod {
        Preflight::Canary => ("canary", "canary"),
        Preflight::Pull { .. } => ("prePull", "canary"),
        Preflight::ActionPod | Preflight::Sentinel(_) | Preflight::Host => ("actions", "actions"),
    };
    // The shipped exceptions cover only the privileged pods. Kyverno's webhooks have names such as `validate.kyverno.svc`.
    let has_shipped_exception = part == "actions" && message.contains(".kyverno.");

    match Denial::classify(message) {
        Some(Denial::Webhook) if has_shipped_exception => {
            "apply the exceptions in deploy/kyverno/validating-policies, or deploy/kyverno for policies of kind \
             ClusterPolicy; runbooks/guide/platforms.md says which policies they cover"
                .to_owned()
        }
        Some(Denial::Webhook) => {
            "add an exception for this pod in the policy engine that serves that webhook".to_owned()
        }
        Some(Denial::WebhookFailed { .. }) => {
            "that admission webhook is down or unreachable, and has not judged the pod; check its pods and its Service"
                .to_owned()
        }
        _ => format!(
            "set the chart's {value}.enabled or apply deploy/{part}, and exempt namespace {namespace} from admission \
             policies"
        ),
    }
}

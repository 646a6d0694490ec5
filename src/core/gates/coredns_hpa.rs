//! Gate `coredns-hpa`: the autoscaler that maintains two DNS replicas is working.
//!
//! Source of truth: `status.conditions[ScalingActive]` of the `autoscaling/v2` HorizontalPodAutoscalers that target the
//! Deployment behind the DNS Service. The gate also reads Lease `kube-system/kube-controller-manager`, because the
//! condition stays `True` when the controller manager is down.
//!
//! When unknown: a list could not be read, or that Lease does not exist.

use jiff::SignedDuration;

use super::support::dns;
use super::support::listing::{Listing, read_built_in};
use super::{Batch, Check, GateInput, GateSpec, Options, Problem};
use crate::api::{Evidence, Finding, GateId, Moment, Policy, Reason, SourceId, Subject};
use crate::facts::{Deployment, Distribution, HorizontalPodAutoscaler, Lease, Node, TriState};

pub(super) const GATE: GateSpec = GateSpec {
    id: GateId::CorednsHpa,
    moments: &[Moment::Start, Moment::Settle],
    reads: &[
        SourceId::Nodes,
        SourceId::Services,
        SourceId::Deployments,
        SourceId::HorizontalPodAutoscalers,
        SourceId::PodDisruptionBudgets,
        SourceId::Leases,
    ],
    reasons: &[
        Reason::HPAScalingInactive,
        Reason::HPAFloorTooLow,
        Reason::HPAStale,
        Reason::HPAConflict,
        Reason::CoreDNSFloorMissing,
    ],
    default_policy: Policy::Require,
    doc: "the autoscaler that maintains two DNS replicas is working",
    check,
    options: Options { batch: Batch::Uniform, ..Options::DEFAULT },
};

/// The namespace and name of the controller manager's Lease, on every distribution that uses leader election.
const CONTROLLER_MANAGER: (&str, &str) = ("kube-system", "kube-controller-manager");
/// The minimum age at which that Lease counts as expired, in seconds. Twice its duration (15s by default) would not
/// cover the age of an observation (up to 30s) plus a leader change.
const CONTROLLER_MANAGER_MAX_AGE_SECONDS: i64 = 60;

fn check(input: &GateInput<'_>) -> Finding {
    let mut check = Check::new(GateId::CorednsHpa, input);
    let services = dns::services(&mut check, input);
    let autoscalers =
        read_built_in(&mut check, SourceId::HorizontalPodAutoscalers, &input.facts.horizontal_pod_autoscalers).map(
            |listing| {
                let namespace = &input.settings.coredns.namespace;
                listing
                    .in_namespace(&mut check, "HorizontalPodAutoscaler", namespace, |autoscaler| &autoscaler.metadata)
            },
        );
    let deployments = services.and_then(|services| dns::deployments(&mut check, input, &services));
    let (Some((behind, all)), Some(autoscalers)) = (deployments, autoscalers) else { return check.finish_early() };
    if behind.is_empty() {
        return check.not_applicable(Reason::NotInstalled, "no Deployment backs the DNS Service");
    }
    let mut active_autoscalers = Vec::new();
    let mut unscaled = Vec::new();
    for deployment in behind {
        let mine: Vec<_> = autoscalers.items.iter().copied().filter(|each| targets(each, deployment)).collect();
        check_conflict(&mut check, deployment, &mine, &all);
        if mine.is_empty() {
            unscaled.push(deployment);
        }
        active_autoscalers.extend(mine);
    }
    if active_autoscalers.is_empty() {
        let summary = without_autoscaler(&mut check, input, &unscaled, &all, autoscalers.complete);
        return dns::no_worse_than_baseline(input, check.not_applicable(Reason::NotInstalled, summary));
    }
    if let Some(leases) = read_built_in(&mut check, SourceId::Leases, &input.facts.leases) {
        check_controller_manager(&mut check, input, &leases);
    }
    for autoscaler in &active_autoscalers {
        check_scaling(&mut check, autoscaler);
        check_min_replicas(&mut check, input, autoscaler);
        check_status_is_current(&mut check, autoscaler);
    }
    dns::no_worse_than_baseline(input, check.finish(pass_message(&active_autoscalers)))
}

fn pass_message(active_autoscalers: &[&HorizontalPodAutoscaler]) -> String {
    let mut parts = Vec::new();
    for autoscaler in active_autoscalers {
        let replicas = crate::text::count(autoscaler.current_replicas, "replica");
        parts.push(format!("{} is active: {replicas} (minimum {})", object(autoscaler), autoscaler.min_replicas));
    }
    parts.join("; ")
}

fn object(autoscaler: &HorizontalPodAutoscaler) -> Subject {
    autoscaler.metadata.subject("HorizontalPodAutoscaler")
}

fn targets(autoscaler: &HorizontalPodAutoscaler, deployment: &Deployment) -> bool {
    autoscaler.target.0 == "Deployment" && autoscaler.target.1 == deployment.metadata.name
}

fn check_conflict(
    check: &mut Check<'_>,
    deployment: &Deployment,
    autoscalers: &[&HorizontalPodAutoscaler],
    all: &[&Deployment],
) {
    let mut names: Vec<String> = autoscalers.iter().map(|each| object(each).into()).collect();
    if names.is_empty() {
        return;
    }
    let proportional = all.iter().filter(|each| each.is_proportional_autoscaler() && each.replicas > 0);
    names.extend(proportional.map(|each| format!("Deployment {}", each.metadata.full_name())));
    if names.len() > 1 {
        let target = deployment.metadata.subject("Deployment");
        check.warn(
            Reason::HPAConflict,
            format!("{} autoscalers set the replicas of {target}: {}", names.len(), names.join(", ")),
            Evidence::new(target, "autoscalers", names.join(", "), "one"),
        );
    }
}

/// A missing condition counts as inactive, because a new autoscaler has no conditions until it first runs. Unknown
/// condition types are ignored. So is `ScalingLimited`, which is `True` for an idle autoscaler.
fn check_scaling(check: &mut Check<'_>, autoscaler: &HorizontalPodAutoscaler) {
    let object = object(autoscaler);
    let condition = |kind: &str| autoscaler.conditions.iter().find(|condition| condition.kind == kind);
    let Some(active) = condition("ScalingActive") else {
        check.block(
            Reason::HPAScalingInactive,
            format!("{object} is inactive: condition ScalingActive is missing"),
            Evidence::new(object, "status.conditions[ScalingActive]", "missing", "True"),
        );
        return;
    };
    // The controller writes AbleToScale in every sync. When it is False, ScalingActive is stale.
    let able = condition("AbleToScale");
    for failing in [Some(active), able].into_iter().flatten().filter(|each| each.status != TriState::True) {
        let value = format!("{} ({})", failing.status.as_str(), failing.reason);
        let detail = if failing.message.is_empty() {
            String::new()
        } else {
            format!(": {}", failing.message.trim_end_matches('.'))
        };
        check.push(
            Problem::block(
                Reason::HPAScalingInactive,
                format!("{object} is inactive: {} is {value}{detail}", failing.kind),
                Evidence::new(&object, format!("status.conditions[{}]", failing.kind), value, "True"),
            )
            .since(failing.last_transition),
        );
    }
}

fn check_min_replicas(check: &mut Check<'_>, input: &GateInput<'_>, autoscaler: &HorizontalPodAutoscaler) {
    let wanted = i64::from(input.settings.coredns.min_replicas);
    if autoscaler.min_replicas < wanted {
        let (object, value) = (object(autoscaler), autoscaler.min_replicas);
        check.block(
            Reason::HPAFloorTooLow,
            format!("{object} has minReplicas {value}, expected at least {wanted}"),
            Evidence::new(object, "spec.minReplicas", value.to_string(), format!(">= {wanted}")),
        );
    }
}

/// Detects stale conditions. Below the minimum, the controller scales without updating them.
fn check_status_is_current(check: &mut Check<'_>, autoscaler: &HorizontalPodAutoscaler) {
    let object = object(autoscaler);
    let (current, least) = (autoscaler.current_replicas, autoscaler.min_replicas);
    if current < least {
        check.block(
            Reason::HPAStale,
            format!("{object} is below its minimum: expected at least {least}, found {current}"),
            Evidence::new(&object, "status.currentReplicas", current.to_string(), format!(">= {least}")),
        );
    }
    // Older autoscalers have no generation (kubernetes#138228). If neither field is set, there is nothing to compare.
    let (seen, wanted) = (autoscaler.observed_generation.unwrap_or(0), autoscaler.metadata.generation.unwrap_or(0));
    if seen != wanted {
        check.block(
            Reason::HPAStale,
            format!("the status of {object} is stale: observedGeneration is {seen}, expected {wanted}"),
            Evidence::new(&object, "status.observedGeneration", seen.to_string(), wanted.to_string()),
        );
    }
}

/// A single k3s server without etcd does not use leader election. Its controller manager runs in the same process as
/// the API server, which has just responded.
fn is_lone_k3s_server<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>) -> bool {
    let Some(nodes) = read_built_in(check, SourceId::Nodes, &input.facts.nodes) else { return false };
    let servers: Vec<&Node> = nodes.items.into_iter().filter(|node| node.is_server(input.settings)).collect();
    let [server] = servers.as_slice() else { return false };
    // Only the optional cloud controller of k3s sets this label.
    let labeled = server.metadata.labels.get("node.kubernetes.io/instance-type").is_some_and(|kind| kind == "k3s");
    !server.is_etcd() && (server.distribution == Distribution::K3s || labeled)
}

/// On any other cluster without this Lease, such as some managed control planes, the result is unknown. Users can relax
/// the gate's policy there.
fn check_controller_manager<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>, leases: &Listing<'_, Lease>) {
    let (namespace, name) = CONTROLLER_MANAGER;
    let object = Subject::new("Lease", &format!("{namespace}/{name}"));
    let found = leases.items.iter().find(|lease| lease.metadata.namespace == namespace && lease.metadata.name == name);
    let Some(lease) = found else {
        if is_lone_k3s_server(check, input) {
            return;
        }
        check.unknown(
            Reason::HPAStale,
            format!("{object} does not exist, so maint cannot verify that autoscalers are being updated"),
            Evidence::new(object, "spec.renewTime", "absent", "a fresh renewal"),
        );
        return;
    };
    let limit = lease.duration_seconds.unwrap_or(0).saturating_mul(2).max(CONTROLLER_MANAGER_MAX_AGE_SECONDS);
    let age = lease.renew_time.map(|renewed| input.now.duration_since(renewed));
    let value = match age {
        _ if lease.holder.is_empty() => "released".to_owned(),
        Some(age) if age <= SignedDuration::from_secs(limit) => return,
        Some(age) => format!("renewed {} ago", crate::text::duration(age.as_secs())),
        None => "never renewed".to_owned(),
    };
    let limit = crate::text::duration(limit);
    let message = format!("no controller manager is updating autoscalers: {object} was {value} (limit {limit})");
    let evidence = Evidence::new(object, "spec.renewTime", value, format!("<= {limit}"));
    check.push(Problem::block(Reason::HPAStale, message, evidence).since(lease.renew_time));
}

/// Handles a cluster without an autoscaler. Warns if nothing else maintains the replica count.
fn without_autoscaler<'a>(
    check: &mut Check<'a>,
    input: &'a GateInput<'a>,
    behind: &[&Deployment],
    all: &[&Deployment],
    complete: bool,
) -> String {
    if let Some(holder) = all.iter().find(|each| each.is_proportional_autoscaler() && each.ready_replicas > 0) {
        return format!("no HorizontalPodAutoscaler; Deployment {} scales the replicas", holder.metadata.full_name());
    }
    let budgets = read_built_in(check, SourceId::PodDisruptionBudgets, &input.facts.pod_disruption_budgets);
    let Some(budgets) = budgets else { return String::new() };
    let namespace = &input.settings.coredns.namespace;
    let budgets = budgets.in_namespace(check, "PodDisruptionBudget", namespace, |budget| &budget.metadata);
    let mut summary = Vec::new();
    for deployment in behind {
        let object = deployment.metadata.subject("Deployment");
        // A budget that requires no healthy pod, or that matches no pod, protects nothing.
        let holds = budgets.items.iter().find(|budget| {
            budget.desired_healthy >= 1
                && budget.expected_pods >= 1
                && budget.selector.as_ref().is_some_and(|selector| selector.matches(&deployment.pod_labels))
        });
        if let Some(budget) = holds {
            let (name, least) = (budget.metadata.full_name(), crate::text::count(budget.desired_healthy, "replica"));
            summary.push(format!("PodDisruptionBudget {name} protects {least} of {object}"));
        } else if complete && budgets.complete && input.settings.coredns.min_replicas > 1 {
            let replicas = deployment.replicas;
            check.warn(
                Reason::CoreDNSFloorMissing,
                format!(
                    "{object} (replicas: {replicas}) has no autoscaler or PodDisruptionBudget to maintain a minimum"
                ),
                Evidence::new(object, "autoscalers and budgets", "none", "one"),
            );
        }
    }
    summary.insert(0, "no HorizontalPodAutoscaler".to_owned());
    summary.join("; ")
}

#[cfg(test)]
mod tests;

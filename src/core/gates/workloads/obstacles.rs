//! Checks that each pod that the maintenance stops can come back. [`crate::drain::EvictionHarm`] decides that.

#[cfg(test)]
mod tests;

use crate::api::{Evidence, Fix, Moment, Reason, SourceId, Status, Strategy, Subject, Trigger, reboot_command};
use crate::drain::{
    CannotStay, DrainView, EvictionHarm, EvictionQueue, PodEntry, ReplacementCheck, missing_for_start, own_state,
    protection, rule_in_words,
};
use crate::facts::{Observation, Pod};
use crate::gates::support::listing::read_built_in;
use crate::gates::support::other_pods::is_small_cluster;
use crate::gates::support::reading::{may_be_a_dump, require_readable};
use crate::gates::{Check, GateInput, Problem};
use crate::kured::{drain_selector_argument, selector_remedy};

/// The pods that are evicted or go down with the node. Kubernetes can replace a pod that a reboot has stopped, and the
/// kubelet does not mount a claim that is being deleted.
fn stopped<'v, 'a>(input: &GateInput<'_>, view: &'v DrainView<'a>) -> Vec<&'v PodEntry<'a>> {
    view.entries.iter().filter(|entry| input.scope.reboots || is_evicted(input, entry)).collect()
}

/// Whether the maintenance has a drain that removes the pod.
pub(super) fn is_evicted(input: &GateInput<'_>, entry: &PodEntry<'_>) -> bool {
    input.strategy == Strategy::Drain && !entry.stays()
}

/// The pods that are not on the target. Only a small cluster lists them all.
pub(super) fn pods_elsewhere<'a>(input: &GateInput<'a>) -> Vec<&'a Pod> {
    let facts = input.facts;
    if !is_small_cluster(facts, input.settings) {
        return Vec::new();
    }
    facts.other_pods.valid().filter(|pod| pod.node_name.as_deref() != Some(input.target)).collect()
}

/// Blocks for each pod that cannot come back, and warns for each that may not. The hand-over checks only for a loss of
/// data, which cannot be undone.
pub(super) fn report(check: &mut Check<'_>, input: &GateInput<'_>, view: &DrainView<'_>) {
    let is_start = input.moment == Moment::Start;
    let replacements = ReplacementCheck::new(view, pods_elsewhere(input));
    for entry in stopped(input, view) {
        let obstacles = match &entry.obstacle {
            Some(deletion) if is_start || deletion.destroys_data() => vec![deletion.clone()],
            None if is_start && is_evicted(input, entry) => replacements.after_drain(entry),
            None if is_start => replacements.after_reboot(entry.pod),
            _ => continue,
        };
        check.extend(obstacles.iter().map(|obstacle| problem(input, view, entry, obstacle)));
        if is_start {
            check.extend(cannot_start_again(input, view, entry));
        }
    }
}

/// A manual run only warns, because its reboot may bring back what is missing.
fn cannot_start_again(input: &GateInput<'_>, view: &DrainView<'_>, entry: &PodEntry<'_>) -> Option<Problem> {
    let missing = missing_for_start(view, entry)?;
    let status = if input.trigger == Trigger::Manual { Status::Warn } else { Status::Block };

    let name = entry.pod.metadata.full_name();
    let message = format!("pod {name} could not start again, because no node has {missing}");
    let evidence = Evidence::new(Subject::new("Pod", &name), "nodes that admit it", "0", "at least 1");
    Some(Problem::new(status, Reason::PodMatchesNoNode, message, evidence).needs(format!("a node with {missing}")))
}

/// A move that breaks an application blocks every run. A user accepts it with a drain rule or an override.
fn problem(input: &GateInput<'_>, view: &DrainView<'_>, entry: &PodEntry<'_>, obstacle: &EvictionHarm) -> Problem {
    let needs_user = ReplacementCheck::needs_user(entry, obstacle);
    let status = if obstacle.is_certain() || needs_user { Status::Block } else { Status::Warn };

    let cause = entry.cannot_stay.as_ref().map_or_default(|why| format!("; it cannot stay, because {why}"));
    let message = format!("pod {} {obstacle}{cause}", entry.pod.metadata.full_name());
    let problem = Problem::new(status, obstacle.reason(), message, obstacle.evidence(entry.pod));
    if !needs_user {
        return problem.advising(&obstacle.remedy(), None);
    }

    // The remedies below keep the data, and this accepts its loss.
    let accept = match obstacle {
        EvictionHarm::State { .. } => format!("to accept the loss, add {}; ", rule_in_words(view, entry)),
        _ => String::new(),
    };
    if entry.cannot_stay == Some(CannotStay::Kured) {
        return match selector_remedy(input.facts, input.target, entry.pod, input.settings) {
            Ok(fix) => problem
                .advising(&format!("{accept}{}", advice_of(&fix)), Some(fix))
                .needs(format!("kured to have {}", drain_selector_argument())),
            Err(needs) => problem.advising(&format!("{accept}to stay, it needs {needs}"), None).needs(needs),
        };
    }
    if let Some(fix) = protection(view, entry, obstacle) {
        return problem.advising(&advice_of(&fix), Some(fix));
    }
    if entry.cannot_stay == Some(CannotStay::Replicas) && matches!(entry.queue, EvictionQueue::StatefulSet(_)) {
        let advice = format!("{accept}to let them stay and go down together, give them a drain rule with force = true");
        return problem.advising(&advice, None);
    }

    let mut remedy = obstacle.remedy();
    if obstacle.reason() != Reason::EmptyDirDataLost && own_state(entry.pod, input.facts, input.settings).is_some() {
        remedy.push_str("; such a change replaces the pod and erases its emptyDir, so move that data to a claim first");
    }
    let advice = format!(
        "{remedy}; if the move is harmless, add {}; to accept it once, run: {}",
        rule_in_words(view, entry),
        reboot_command(input.target, &input.scope.name, None).with(" --override workloads=WHY")
    );
    problem.advising(&advice, None)
}

fn advice_of(Fix { purpose, command, at_source }: &Fix) -> String {
    let at_source = at_source.as_ref().map_or_default(|change| format!("{change}; "));
    format!("{at_source}{purpose}, run: {command}")
}

/// Reports the lists that could hide an obstacle. Call it after the other checks, which report some of the same lists.
pub(super) fn require_sources<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>, view: &DrainView<'a>) {
    if check.is_blocking() {
        return;
    }
    let (facts, entries) = (input.facts, stopped(input, view));
    let pods = || entries.iter().map(|entry| entry.pod).filter(|pod| !pod.is_terminating());
    let has_claims = pods().any(|pod| pod.placement.lasting_claims().next().is_some());
    if input.moment != Moment::Start {
        if has_claims {
            require_claims(check, input);
        }
        return;
    }
    if pods().any(|pod| pod.is_controlled_by("ReplicaSet")) {
        require_readable(check, SourceId::ReplicaSets, &facts.replica_sets);
    }
    if pods().any(|pod| pod.is_controlled_by("StatefulSet")) {
        require_readable(check, SourceId::StatefulSets, &facts.stateful_sets);
    }
    if pods().any(|pod| pod.is_controlled_by("Job")) {
        require_readable(check, SourceId::Jobs, &facts.jobs);
    }
    if entries.iter().any(|entry| is_evicted(input, entry) && entry.pod.would_move()) {
        // A Service shows that a pod serves at its node's address.
        require_readable(check, SourceId::LoadBalancers, &facts.load_balancers);
    }
    if entries.iter().any(|entry| is_evicted(input, entry) && depends_on_nodes(entry.pod)) {
        require_readable(check, SourceId::Nodes, &facts.nodes);
    }
    if pods().any(Pod::is_recreated) {
        require_readable(check, SourceId::Namespaces, &facts.namespaces);
    }
    if !has_claims {
        return;
    }
    if may_be_a_dump(input) {
        require_readable(check, SourceId::PersistentVolumes, &facts.persistent_volumes);
    } else {
        read_built_in(check, SourceId::PersistentVolumes, &facts.persistent_volumes);
    }
    require_claims(check, input);
}

/// Whether only the nodes can show what a move costs the pod.
fn depends_on_nodes(pod: &Pod) -> bool {
    let content = &pod.node_content;
    let has_claims = pod.placement.lasting_claims().next().is_some();
    pod.would_move() && (has_claims || !content.images.is_empty() || !content.host_paths.is_empty())
}

/// A dump may lack the claims, which only warns.
fn require_claims<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>) {
    let (source, claims) = (SourceId::PersistentVolumeClaims, &input.facts.persistent_volume_claims);
    if matches!(claims, Observation::NotQueried) && input.run.is_none() {
        let message = "PersistentVolumeClaims were not checked for a pending deletion: the input contains none";
        check.warn(Reason::NotAsked, message, Evidence::new(source, "read", "not queried", "a list"));
    } else {
        read_built_in(check, source, claims);
    }
}

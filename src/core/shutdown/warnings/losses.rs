//! Warns about what the stopped pods lose or risk, which a plain power cycle would leave them.

use std::collections::{BTreeMap, BTreeSet};

use super::{Warning, name_of};
use crate::config::Settings;
use crate::drain::{DeletionCheck, NodeDependencies, Treatment, erased_volumes, node_selector, own_state, workload_of};
use crate::facts::{Facts, Pod, Webhook};
use crate::failures::host_data::AwayFromData;
use crate::post_check::pods_away_from_data;
use crate::shutdown::record;
use crate::shutdown::start::needs_scheduler;
use crate::text::list;

/// The warnings about data and about pods that may not come back. `stopped` are the pods of all waves.
pub(super) fn warnings(stopped: &[&Pod], facts: &Facts, settings: &Settings) -> Vec<Warning> {
    let deletion = DeletionCheck::new(facts, settings);
    let rejected = stopped.iter().filter_map(|pod| Some(format!("{} {}", name_of(pod), deletion.rejection(pod)?)));

    let moved = pods_away_from_data(facts, settings);
    let away = moved.iter().map(ToString::to_string).chain(facts.moved_by_runs().map(|(_, one)| one.message.clone()));
    let away = away.map(|away| format!("{away}; the start will leave it there"));

    let (stateful, others): (Vec<&Pod>, Vec<&Pod>) =
        stopped.iter().partition(|pod| own_state(pod, facts, settings).is_some());
    let lost = stateful.into_iter().filter_map(|pod| {
        let ((kind, _), volumes) = (workload_of(pod)?, list(erased_volumes(pod, facts, settings), usize::MAX));
        Some(format!("{kind} {} loses the data in its emptyDir or ephemeral volumes: {volumes}", name_of(pod)))
    });

    let (unreturned, returned) = dependencies(stopped, &moved, facts, settings);
    let mut seen = BTreeSet::new();
    let sentences = lost.chain(away).chain(rejected).chain(unreturned).filter(|sentence| seen.insert(sentence.clone()));
    let mut warnings: Vec<Warning> = sentences.map(Warning::new).collect();

    warnings.extend(of_other_volumes(&others, facts, settings));
    warnings.extend(of_unavailable_webhooks(stopped, facts));
    warnings.extend(of_imported_images(stopped));
    let jobs = stopped.iter().filter(|pod| pod.is_controlled_by("Job")).map(|pod| name_of(pod));
    warnings.extend(Warning::listing("the interruption counts as a failure of Job ", jobs, ""));
    warnings.extend(of_ordered_sets(stopped, facts));
    warnings.extend(returned);
    warnings
}

/// A pod that restarts in place needs no admission, but its replacement does.
fn of_unavailable_webhooks<'a>(stopped: &'a [&Pod], facts: &'a Facts) -> impl Iterator<Item = Warning> {
    facts.fail_closed_webhooks().filter(|webhook| is_unavailable(webhook, facts)).filter_map(|webhook| {
        let before = format!(
            "webhook {} fails closed and has no ready endpoint; until it has, these cannot start: ",
            webhook.name
        );
        let pods = stopped.iter().filter(|pod| webhook.may_intercept(pod, facts));
        Warning::listing(&before, pods.map(|pod| name_of(pod)), "")
    })
}

/// Whether the webhook runs in the cluster, and is known to have no ready endpoint.
fn is_unavailable(webhook: &Webhook, facts: &Facts) -> bool {
    facts.webhook_endpoints.is_complete()
        && webhook.ready_endpoints(facts.webhook_endpoints.valid()).is_empty()
        && !webhook.is_external(facts)
}

/// The sentences about the workloads that depend on their nodes: those that the start cannot return there, and the others.
fn dependencies(
    stopped: &[&Pod],
    moved: &[AwayFromData],
    facts: &Facts,
    settings: &Settings,
) -> (Vec<String>, Vec<Warning>) {
    let record = record::extended(&record::empty(jiff::Timestamp::MIN), stopped.iter().copied(), facts);
    let (mut unreturned, mut returned) = (Vec::new(), BTreeMap::<_, BTreeSet<&str>>::new());

    for pod in stopped {
        let is_away = facts.is_moved_by_run(pod) || moved.iter().any(|one| one.pod.metadata.uid == pod.metadata.uid);
        if is_away || Treatment::for_pod(pod, &settings.drain).accepts_move {
            continue;
        }
        let dependencies = NodeDependencies::for_pod(pod, facts);
        let Some(node) = pod.node_name.as_deref() else { continue };
        if dependencies.is_empty() {
            continue;
        }

        let obstacle = match record.pods.iter().find(|entry| entry.is_occupied_by(pod)) {
            Some(_) => {
                needs_scheduler(pod).map(|what| format!("will wait for you at the start, because it has {what}"))
            }
            None if pod.is_controlled_by("Job") => Some("can start on another node, because it is a Job".to_owned()),
            None => Some("can start on another node, because the record has no place for it".to_owned()),
        };

        match obstacle {
            Some(obstacle) => unreturned.push(format!(
                "{} needs {dependencies} on {node}, but {obstacle}; give the pod the nodeSelector {}",
                name_of(pod),
                node_selector(node, facts)
            )),
            None => drop(returned.entry((name_of(pod), dependencies.to_string())).or_default().insert(node)),
        }
    }

    let returned = returned.into_iter().map(|((name, dependencies), nodes)| {
        let sentence = format!("{name} needs {dependencies} on {}; it starts there, or waits", list(nodes, usize::MAX));
        Warning::new(sentence).summarized("these need their nodes, to which maint returns them", [name])
    });
    (unreturned, returned.collect())
}

/// Kubernetes creates a member of such a set only while those before it are Ready.
fn of_ordered_sets(stopped: &[&Pod], facts: &Facts) -> Option<Warning> {
    let sets = stopped.iter().filter_map(|pod| facts.stateful_sets.controlling(pod));
    Warning::listing(
        "a StatefulSet with podManagementPolicy OrderedReady may not start again if its first member needs peers to be Ready; \
         if so, recreate it with Parallel: ",
        sets.filter(|set| set.is_ordered && set.replicas > 1).map(|set| set.metadata.full_name()),
        "",
    )
}

/// In a plain power cycle, the exited containers keep the kubelet from collecting their images.
fn of_imported_images(stopped: &[&Pod]) -> Option<Warning> {
    Warning::listing(
        "if a disk is over 85% full, the kubelet can delete these images, which it cannot pull again: ",
        stopped.iter().flat_map(|pod| pod.node_content.images.iter().cloned()),
        "; k3s keeps an image whose archive is in /var/lib/rancher/k3s/agent/images",
    )
}

/// The other volumes that are deleted with their pods, and may have state.
fn of_other_volumes(pods: &[&Pod], facts: &Facts, settings: &Settings) -> Option<Warning> {
    let mut described = Vec::new();
    for pod in pods {
        let volumes = erased_volumes(pod, facts, settings);
        if !volumes.is_empty() {
            described.push(format!("{} ({})", name_of(pod), list(volumes, usize::MAX)));
        }
    }

    let all = Warning::listing("the emptyDir and ephemeral volumes of ", described.iter().cloned(), " are lost")?;
    Some(all.summarized("these lose their emptyDir or ephemeral volumes", described))
}

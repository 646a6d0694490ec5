//! Finds the pods that have started away from their host data after a shutdown, and reports those of runs too.

use std::collections::BTreeSet;

use super::checks;
use crate::api::{Evidence, NextStep, Reason, StoppedPod, WorkloadName};
use crate::config::Settings;
use crate::drain::data_paths;
use crate::facts::{Facts, Pod};
use crate::failures::host_data::{AwayFromData, Comparison, Place};
use crate::gates::{Check, GateInput, Problem, earlier_runs};

/// The record of the last shutdown applies until a post-check has passed or was accepted.
pub(crate) fn pods_away_from_data(facts: &Facts, settings: &Settings) -> Vec<AwayFromData> {
    let record = facts.stopped_with_data(settings);
    let workloads: BTreeSet<&WorkloadName> = record.iter().map(|stopped| &stopped.workload).collect();
    workloads.into_iter().flat_map(|workload| of_workload(workload, &record, facts, settings)).collect()
}

fn of_workload(
    workload: &WorkloadName,
    record: &[StoppedPod],
    facts: &Facts,
    settings: &Settings,
) -> Vec<AwayFromData> {
    let stopped = || record.iter().filter(|stopped| stopped.workload == *workload);
    let places: Vec<Place<'_>> = stopped().map(|one| Place { pod: &one.name, node: &one.node }).collect();
    let pods: Vec<&Pod> = facts.workload_pods.valid().filter(|pod| pod.is_live() && pod.belongs_to(workload)).collect();

    Comparison::compare(workload.clone(), &places, &pods).away(facts, settings, |place, pod| {
        match stopped().find(|one| one.name == place.pod) {
            Some(predecessor) if may_use_host_path(pod, facts) => predecessor.data_paths.clone(),
            _ => Vec::new(),
        }
    })
}

/// A user may have given the workload other volumes since the shutdown.
fn may_use_host_path(pod: &Pod, facts: &Facts) -> bool {
    let has_unread_volume = !facts.persistent_volumes.is_complete() && pod.placement.lasting_claims().next().is_some();
    has_unread_volume || !data_paths(pod, facts).is_empty()
}

pub(super) fn check(check: &mut Check<'_>, input: &GateInput<'_>) {
    for away in pods_away_from_data(input.facts, input.settings) {
        let NextStep { advice, command, .. } = away.remedy(input.facts, input.settings, input.now);
        let message = format!("{away}. What it has written since is on {}. {advice}: {}", away.node(), command.code());

        let object = away.pod.metadata.subject("Pod");
        let evidence = Evidence::new(object, "spec.nodeName", away.node(), &away.data_node);
        check.push(Problem::new(checks::severity(input), Reason::PodAwayFromData, message, evidence));
    }

    for (run, entry) in input.facts.moved_by_runs() {
        check.push(earlier_runs::problem(checks::severity(input), run, entry));
    }
}

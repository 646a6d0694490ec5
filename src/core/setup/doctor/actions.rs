//! Family `actions`: whether maint can create the pods that request or perform a reboot.

use std::collections::BTreeSet;

use super::{CheckResult, Family, FamilyId, Input, read};
use crate::api::{Reason, SourceId, Status};
use crate::config::Settings;
use crate::facts::{DaemonSet, Facts};
use crate::kured::{SentinelError, kured_container, sentinel_of};
use crate::plan::Preflight;

pub(super) const FAMILY: Family = Family {
    id: FamilyId::Actions,
    doc: "the pods that request or perform a reboot",
    reads: &[SourceId::Nodes, SourceId::DaemonSets],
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
    let paths = sentinels(facts).filter_map(|(_, path)| path.ok()).filter(|_| settings.kured.sentinel.is_enabled());
    paths.map(Preflight::Sentinel).chain(settings.action.pod.enabled.then_some(Preflight::ActionPod)).collect()
}

fn check(input: &Input<'_>) -> Vec<CheckResult> {
    let mut results = Vec::new();
    read(SourceId::DaemonSets, &input.facts.daemon_sets, &mut results);
    results.extend(configured_pods(input.facts, input.settings).iter().map(|pod| check_pod(input, pod)));
    let status = if input.settings.kured.sentinel.is_enabled() { Status::Block } else { Status::Warn };
    for (set, sentinel) in sentinels(input.facts) {
        // Family `kured-settings` reports a sentinel command and unreadable flags.
        if let Err(why @ SentinelError::NotMounted(_)) = sentinel {
            let message = format!("{why} (DaemonSet {})", set.metadata.full_name());
            results.push(CheckResult::new(status, Some(Reason::KuredSettingRisky), message));
        }
    }
    if results.is_empty() {
        results
            .push(CheckResult::not_applicable("this configuration uses no pod: see [kured.sentinel] and [action.pod]"));
    }
    results
}

fn check_pod(input: &Input<'_>, pod: &Preflight) -> CheckResult {
    let namespace = pod.namespace(input.settings);
    let name = match pod {
        Preflight::ActionPod => "the action pod".to_owned(),
        Preflight::Sentinel(path) => format!("the pod for kured's sentinel {path}"),
    };
    match input.dry_runs.iter().find(|(tried, _)| tried == pod).map(|(_, result)| result) {
        None => CheckResult::not_applicable(format!("{name} can only be checked in a live cluster")),
        Some(DryRun::Accepted) => CheckResult::pass(format!(
            "namespace {namespace} admits {name}; each run checks its image before the cordon"
        )),
        Some(DryRun::Rejected(why)) => {
            CheckResult::new(Status::Block, None, format!("maint cannot create {name}: {why}")).help(format!(
                "set the chart's actions.enabled or apply deploy/actions, and exempt namespace {namespace} from \
                     admission policies"
            ))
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

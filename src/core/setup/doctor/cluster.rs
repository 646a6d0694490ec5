//! Family `cluster`: whether the cluster can run maint.

use super::{CheckResult, Family, FamilyId, Input, Live, MAX_NAMES, Stage, read};
use crate::api::{Reason, SourceId, Status};
use crate::facts::Observation;
use crate::shutdown::admission::Replacements;
use crate::state::trust::look_alikes;
use crate::text::{count, list};
use crate::{code, command};

pub(super) const FAMILY: Family = Family {
    id: FamilyId::Cluster,
    doc: "what maint needs from the cluster",
    reads: &[
        SourceId::Nodes,
        SourceId::DaemonSets,
        SourceId::UpgradePlans,
        SourceId::Jobs,
        SourceId::CnpgClusters,
        SourceId::CnpgOperators,
    ],
    check,
};

/// The first version that serves field selectors on custom resources by default.
const MIN_VERSION: (u32, u32) = (1, 31);

fn check(input: &Input<'_>) -> Vec<CheckResult> {
    let mut results = Vec::new();
    results.extend(input.live.map(check_version));
    match read(SourceId::Nodes, &input.facts.nodes, &mut results).map(|nodes| nodes.len()) {
        Some(1) if input.stage == Stage::BeforeInstall => results.push(
            CheckResult::new(Status::Warn, None, "the cluster has one node, and maint's replicas never share a node")
                .help(format!("install one replica; {} prints the settings for one node", code!("maint init"))),
        ),
        Some(nodes) => results.push(CheckResult::pass(count(nodes, "node"))),
        None => {}
    }
    results.extend(look_alikes(input.facts).iter().map(|found| {
        CheckResult::new(Status::Warn, Some(Reason::NamespaceNotTrusted), found.to_string()).help(found.remedy())
    }));
    if input.stage == Stage::BeforeInstall
        && let Some(live) = input.live
    {
        results.push(match &live.denied {
            Observation::Known { value, .. } if value.is_empty() => {
                CheckResult::pass("you may create maint's CRDs, roles and Deployment")
            }
            Observation::Known { value, .. } => {
                CheckResult::new(Status::Block, None, format!("you may not {}", list(value, value.len())))
                    .help("install maint as a cluster administrator")
            }
            _ => CheckResult::not_applicable("the API server did not review your permissions"),
        });
    }
    if let Some(live) = input.live {
        results.extend(check_replacements(&live.replacements));
    }
    results
}

/// A pod that is older than a policy runs until it is evicted, and then stays down. A dry run without a result is no
/// problem, because neither the service nor most users may create the pods of applications.
fn check_replacements(replacements: &Replacements) -> Vec<CheckResult> {
    let mut results = Vec::new();
    for warning in replacements.refused.iter().take(MAX_NAMES) {
        let result = CheckResult::new(Status::Warn, None, warning.to_string());
        results.push(result.help("remove that cause before a drain or a shutdown stops the pod"));
    }

    if let Some(more @ 1..) = replacements.refused.len().checked_sub(MAX_NAMES) {
        let message = format!("the API server refuses new pods of {}", count(more, "more workload"));
        let help = format!("to list all: {}", command!("maint shutdown --dry-run"));
        results.push(CheckResult::new(Status::Warn, None, message).help(help));
    }

    results.extend(replacements.doubt().map(CheckResult::not_applicable));
    results
}

/// Reads `v1.33.4+k3s1` as 1 and 33.
fn major_and_minor(version: &str) -> Option<(u32, u32)> {
    let mut numbers = version.trim_start_matches('v').split(|c: char| !c.is_ascii_digit()).map(str::parse);
    Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
}

fn check_version(live: &Live) -> CheckResult {
    let (major, minor) = MIN_VERSION;
    match live.kubernetes.known().and_then(|version| Some((version, major_and_minor(version)?))) {
        Some((version, found)) if found >= MIN_VERSION => CheckResult::pass(format!("Kubernetes {version}")),
        Some((version, _)) => CheckResult::new(Status::Block, None, format!("Kubernetes {version} is too old"))
            .help(format!("upgrade to Kubernetes {major}.{minor} or newer")),
        None => {
            CheckResult::new(Status::Unknown, Some(Reason::ObservationFailed), "cannot read the Kubernetes version")
                .help(command!("kubectl version"))
        }
    }
}

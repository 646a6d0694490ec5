//! Family `maint`: maint's own replicas, version, CRDs and RBAC.

use super::{CheckResult, Family, FamilyId, Input, Live, read};
use crate::api::{CRD_REMEDY, Denial, Reason, SourceId, Status, describe_missing, names};
use crate::facts::{FailureKind, Observation, Pod};
use crate::health::ProblemKind;
use crate::kured::queries_any_installation;
use crate::state::VERSION;
use crate::text::{count, list, quoted};
use crate::{code, command};

pub(super) const FAMILY: Family = Family {
    id: FamilyId::Service,
    doc: "maint's replicas, version, CRDs and RBAC",
    reads: &[SourceId::OwnPods, SourceId::DaemonSets, SourceId::Maintenances, SourceId::MaintenanceReports],
    check,
};

const MAX_LISTED: usize = 5;
/// From this many Maintenances and reports on, a history without retention gets a warning.
const LONG_HISTORY: usize = 2_000;

fn check(input: &Input<'_>) -> Vec<CheckResult> {
    let mut results = Vec::new();
    let Some(live) = input.live else {
        check_dump(input, &mut results);
        return results;
    };
    let has_leader = live.health.find(ProblemKind::NoLeader).is_none();
    match read(SourceId::OwnPods, &input.facts.own_pods, &mut results) {
        Some(pods) if pods.is_empty() && !has_leader => return vec![not_installed(input)],
        Some(pods) if pods.is_empty() => results.push(CheckResult::not_applicable("no replica runs in this cluster")),
        Some(pods) => results.push(check_replicas(&pods)),
        None => {}
    }
    if has_leader {
        results.push(check_version(live.leader_version.as_deref()));
    }
    // The CRDs and RBAC of another version may rightly differ from those of this one.
    let is_same_version = live.leader_version.as_deref().map_or(!has_leader, |version| version == VERSION);
    let severity = if is_same_version { Status::Block } else { Status::Warn };
    results.push(check_crds(input, live, severity));
    results.push(check_access(input, live, severity));
    results.extend(check_probe(live));
    results.extend(check_action(live));
    results.extend(check_history(input, live));
    results
}

fn check_probe(live: &Live) -> Option<CheckResult> {
    let risk = "the service's token can run a command in any pod";
    let remedy =
        "install again with the admission policies (runbooks/guide/security.md), or set the chart's podLog.enabled";
    check_policy(names::PROBE_ACCOUNT, "the probe", &live.is_probe_unconfined, risk, remedy)
}

fn check_action(live: &Live) -> Option<CheckResult> {
    let risk = "its token can run any command as root on a node";
    let remedy = "if the policy is installed, restart each API server, which may not find its ConfigMap \
                  (kubernetes#130887); see deploy/base/README.md";
    check_policy("maint-configured", "the service", &live.is_action_unconfined, risk, remedy)
}

/// Warns if the admission policy of this name has let a request of `account` pass that it should deny.
fn check_policy(
    name: &str,
    account: &str,
    is_unconfined: &Observation<bool>,
    risk: &str,
    remedy: &str,
) -> Option<CheckResult> {
    let policy = format!("admission policy {name}");
    let (message, help) = match is_unconfined {
        Observation::Known { value: true, .. } => {
            (format!("{policy} does not confine {account}, so {risk}"), remedy.to_owned())
        }
        // A rejected credential has the same kind.
        Observation::Failed { kind: FailureKind::Forbidden, detail, .. }
            if Denial::MayNotImpersonate.matches(detail) =>
        {
            return Some(CheckResult::not_applicable(format!(
                "{policy} was not checked: you may not impersonate {account}"
            )));
        }
        Observation::Failed { detail, .. } => {
            (format!("{policy} could not be checked: {detail}"), format!("run {} again", code!("maint doctor")))
        }
        Observation::Known { .. } | Observation::Absent { .. } | Observation::NotQueried => return None,
    };
    Some(CheckResult::new(Status::Warn, None, message).help(help))
}

fn check_history(input: &Input<'_>, live: &Live) -> Option<CheckResult> {
    if live.stored < LONG_HISTORY || input.settings.retention.days != 0 {
        return None;
    }

    let message = format!(
        "{} runs and reports are stored and retention is off, so they fill etcd and slow down subcommands",
        live.stored
    );
    Some(CheckResult::new(Status::Warn, None, message).help("set [retention] days = 90"))
}

/// A dump has the pods of all namespaces.
fn check_dump(input: &Input<'_>, results: &mut Vec<CheckResult>) {
    let (label, value) = names::LABEL_OWN_PODS;
    if let Some(mut pods) = read(SourceId::TargetPods, &input.facts.target_pods, results) {
        pods.retain(|pod| pod.metadata.labels.get(label).is_some_and(|found| found == value));
        results.push(if pods.is_empty() { not_installed(input) } else { check_replicas(&pods) });
    }
}

fn not_installed(input: &Input<'_>) -> CheckResult {
    let blocks_every_node = queries_any_installation(input.facts);
    let consequence = if blocks_every_node { ", but kured queries it, so no node can reboot" } else { "" };
    let message = format!("maint is not installed{consequence}");

    CheckResult { blocks_every_node, ..CheckResult::new(Status::Block, None, message) }
        .help(format!("install it (deploy/README.md); {} checks the cluster before that", code!("maint doctor --pre")))
}

fn check_replicas(pods: &[&Pod]) -> CheckResult {
    let running: Vec<&&Pod> = pods.iter().filter(|pod| pod.is_live()).collect();
    let ready = running.iter().filter(|pod| pod.is_ready()).count();
    let message = format!("{ready} of {} Ready", count(running.len(), "replica"));
    let status = match ready {
        0 => Status::Block,
        _ if ready < running.len() => Status::Warn,
        _ => return CheckResult::pass(message),
    };
    let namespace = pods.first().map_or("", |pod| pod.metadata.namespace.as_str());
    CheckResult::new(status, None, message).help(command!("kubectl -n {} get pods", quoted(namespace)))
}

fn check_version(leader: Option<&str>) -> CheckResult {
    let leader = match leader {
        Some(VERSION) => return CheckResult::pass(format!("the leader and this command are version {VERSION}")),
        Some(other) => format!("is version {other}"),
        None => "publishes no version that you may read".to_owned(),
    };
    CheckResult::new(Status::Warn, None, format!("the leader {leader}, and this command is version {VERSION}"))
        .help("use the same version for both")
}

fn check_crds(input: &Input<'_>, live: &Live, severity: Status) -> CheckResult {
    let facts = input.facts;
    if matches!(facts.maintenances, Observation::Absent { .. })
        || matches!(facts.maintenance_reports, Observation::Absent { .. })
    {
        return CheckResult::new(Status::Block, None, "maint's CRDs are not installed").help(CRD_REMEDY);
    }
    let Some(missing) = live.missing_fields.known() else {
        return CheckResult::not_applicable("the CRDs were not compared, because their schema cannot be read");
    };
    if missing.is_empty() {
        return CheckResult::pass("the CRDs have every field of this version");
    }
    CheckResult::new(severity, None, describe_missing(missing)).help(CRD_REMEDY)
}

fn check_access(input: &Input<'_>, live: &Live, severity: Status) -> CheckResult {
    match &live.denied {
        Observation::Known { value, .. } if value.is_empty() => CheckResult::pass("the service has its permissions"),
        Observation::Known { value, .. } => {
            let message = format!("the service may not {}", list(value, MAX_LISTED));
            // Runs continue without the canary and the pulls.
            let is_optional = value.iter().all(|access| access.namespace == crate::api::names::CANARY);
            let result = CheckResult::new(if is_optional { Status::Warn } else { severity }, None, message)
                .help("apply the RBAC of this version again (deploy/README.md)");
            let lacks_surge = value.iter().any(|access| (access.verb, access.resource) == ("patch", "pods"));
            if lacks_surge {
                result.help("for surge, set the chart's surge.enabled or apply deploy/surge")
            } else {
                result
            }
        }
        Observation::Failed { kind: FailureKind::Forbidden, .. } if live.is_in_cluster => CheckResult::new(
            Status::Warn,
            None,
            "not all of the service's RBAC was checked: this pod lacks the permissions",
        )
        .help(format!("run {} as a cluster administrator", code!("maint doctor"))),
        Observation::Failed { kind: FailureKind::Forbidden, .. } => {
            CheckResult::new(Status::Warn, None, "the service's RBAC was not checked: you lack the permissions")
                .help(input.in_pod())
        }
        Observation::Failed { detail, .. } => {
            let message = format!("the service's RBAC could not be checked: {detail}");
            CheckResult::new(Status::Unknown, Some(Reason::ObservationFailed), message)
        }
        Observation::Absent { .. } | Observation::NotQueried => {
            CheckResult::not_applicable("the service uses no service account of this cluster")
        }
    }
}

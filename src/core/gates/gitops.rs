//! Gate `gitops`: all Flux objects are reconciled.
//!
//! Checks: each Kustomization and HelmRelease is Ready for its current spec. One that is failing, stalled or
//! reconciling blocks. A suspended one only warns, because that may be intentional. The pass message names the Flux
//! objects that manage the Node and kured's DaemonSet, because maint also writes to those (cordon, annotations, kured's
//! lock).
//!
//! The gate runs at start unless `[gitops] moments` sets other moments. At verify and settle, a problem that already
//! existed at the start only warns.
//!
//! Why: an earlier failure would be blamed on the reboot, and a reconciliation in progress moves pods that other gates
//! have just checked.
//!
//! Source of truth: `spec.suspend`, `status.observedGeneration` and the Ready and Stalled conditions (kstatus) of
//! `kustomize.toolkit.fluxcd.io/v1` Kustomizations and `helm.toolkit.fluxcd.io/v2` HelmReleases, and Flux's ownership
//! labels.
//!
//! Scopes: none by default (policy `warn`), all with `require`.
//!
//! When unknown: a list could not be read, or an object is malformed.
//!
//! Runbook: `runbooks/reasons/GitOps*.md`

#[cfg(test)]
mod tests;

use super::support::baseline::was_failing;
use super::support::listing::not_queried;
use super::support::reading::may_be_a_dump;
use super::{Check, GateInput, GateSpec, Options, Problem, Read};
use crate::api::{Evidence, Finding, GateId, Moment, Policy, Reason, SelfResolving, SourceId, Status};
use crate::code;
use crate::facts::flux::{FluxObject, FluxState};
use crate::facts::{Condition, Listed, Metadata};
use crate::kured::installations;
use crate::text::quoted;

pub(super) const GATE: GateSpec = GateSpec {
    id: GateId::Gitops,
    moments: &[Moment::Start, Moment::Handover, Moment::Verify, Moment::Settle],
    reads: &[SourceId::Nodes, SourceId::DaemonSets, SourceId::FluxKustomizations, SourceId::FluxHelmReleases],
    reasons: &[Reason::GitOpsFailing, Reason::GitOpsReconciling, Reason::GitOpsSuspended],
    default_policy: Policy::Warn,
    doc: "no Flux object is failing, reconciling or suspended; reports which ones manage the node and kured",
    check,
    options: Options { configured_moments: |settings| &settings.gitops.moments, ..Options::DEFAULT },
};

/// The reason of an object that waits for another in its `spec.dependsOn`.
const WAITING: &str = "DependencyNotReady";

fn check(input: &GateInput<'_>) -> Finding {
    let mut check = Check::new(GateId::Gitops, input);
    let kustomizations = read(&mut check, input, SourceId::FluxKustomizations, &input.facts.flux_kustomizations);
    let releases = read(&mut check, input, SourceId::FluxHelmReleases, &input.facts.flux_helm_releases);
    if kustomizations.is_none() && releases.is_none() && !check.is_blocking() {
        let message = "Flux is not installed (no kustomizations.kustomize.toolkit.fluxcd.io)";
        return check.not_applicable(Reason::NotInstalled, message);
    }
    let kustomizations =
        kustomizations.unwrap_or_default().into_iter().map(|kustomization| ("Kustomization", &kustomization.0));
    let releases = releases.unwrap_or_default().into_iter().map(|release| ("HelmRelease", &release.0));
    let mut all: Vec<(&str, &FluxObject)> = kustomizations.chain(releases).collect();
    all.sort_by_key(|(_, object)| rank(object));
    let is_awaited = all.iter().any(|(_, object)| waits_for_another(object));
    for (kind, object) in &all {
        if object.metadata.deletion_timestamp.is_none() {
            check_object(input, &mut check, kind, object, is_awaited);
        }
    }
    let count = all.len();
    check.finish(format!("{} reconciled{}", crate::text::count(count, "Flux object"), owners(input)))
}

/// The first problem leads the finding, so a cause comes before the objects that wait for it.
fn rank(object: &FluxObject) -> u8 {
    match object.state() {
        _ if waits_for_another(object) => 2,
        FluxState::Failing(_) => 0,
        FluxState::Ready | FluxState::Suspended | FluxState::Reconciling(_) => 1,
    }
}

fn waits_for_another(object: &FluxObject) -> bool {
    match object.state() {
        FluxState::Failing(condition) | FluxState::Reconciling(Some(condition)) => condition.reason == WAITING,
        FluxState::Ready | FluxState::Suspended | FluxState::Reconciling(None) => false,
    }
}

/// Lists one kind. Returns `None` if it is not installed or cannot be read.
fn read<'a, T>(
    check: &mut Check<'a>,
    input: &GateInput<'_>,
    source: SourceId,
    listed: &'a Listed<T>,
) -> Option<Vec<&'a T>> {
    match check.read(source, listed) {
        Read::Known(items) => Some(items),
        Read::Absent | Read::Unreadable => None,
        Read::NotQueried if may_be_a_dump(input) => None,
        Read::NotQueried => not_queried(check, source),
    }
}

/// `is_awaited` says whether any object waits for another.
fn check_object(input: &GateInput<'_>, check: &mut Check<'_>, kind: &str, other: &FluxObject, is_awaited: bool) {
    let (name, object) = (other.metadata.full_name(), other.metadata.subject(kind));
    let (status, reason, message, since, evidence) = match other.state() {
        FluxState::Ready => return,
        FluxState::Suspended => {
            let message = format!("{kind} {name} is suspended: Flux applies no changes until it is resumed");
            (
                Status::Warn,
                Reason::GitOpsSuspended,
                message,
                None,
                Evidence::new(object, "spec.suspend", "true", "false"),
            )
        }
        FluxState::Reconciling(ready) => {
            let value = match ready {
                Some(ready) => format!("{} {}", ready.status.as_str(), ready.reason),
                None => "missing".to_owned(),
            };
            let message = format!("{kind} {name} is reconciling{}", condition_suffix(ready));
            let evidence = Evidence::new(object, "status.conditions[Ready]", value, "True for the current generation");
            (Status::Block, Reason::GitOpsReconciling, message, ready.and_then(|ready| ready.last_transition), evidence)
        }
        FluxState::Failing(condition) => {
            let (namespace, own) = (quoted(&other.metadata.namespace), quoted(&other.metadata.name));
            let see = code!("kubectl -n {namespace} describe {} {own}", kind.to_lowercase());
            let value = format!("{} {}", condition.status.as_str(), condition.reason);
            let message = format!("{kind} {name} is failing{}; see {see}", condition_suffix(Some(condition)));
            let field = format!("status.conditions[{}]", condition.kind);
            let evidence = Evidence::new(object, field, value, "Ready=True");
            (Status::Block, Reason::GitOpsFailing, message, condition.last_transition, evidence)
        }
    };
    let after = matches!(input.moment, Moment::Verify | Moment::Settle);
    if status == Status::Block && after && was_failing(input, GateId::Gitops, &evidence) {
        check.push(Problem::warn(reason, format!("{message}; already failing before the run"), evidence).since(since));
    } else {
        let mut problem = Problem::new(status, reason, message, evidence).since(since);
        if is_awaited && reason == Reason::GitOpsReconciling {
            // The block lasts until those that wait are applied too, which may fail. This also keeps it ahead of them.
            problem.outlook.heals = SelfResolving::Perhaps;
        }
        check.push(problem);
    }
}

/// Flux's messages can quote a Secret, so this has only the reason.
fn condition_suffix(condition: Option<&Condition>) -> String {
    condition
        .filter(|condition| !condition.reason.is_empty())
        .map_or_default(|condition| format!(" ({})", condition.reason))
}

/// Names the Flux objects that manage the Node and kured's DaemonSet. This only affects the message.
fn owners(input: &GateInput<'_>) -> String {
    let mut parts = vec![String::new()];
    let node = input.facts.nodes.valid().find(|node| node.metadata.name == input.target);
    if let Some(owner) = node.and_then(|node| owner_of(&node.metadata)) {
        parts.push(format!("{owner} manages Node {}", input.target));
    }
    let daemon_sets: Vec<_> = input.facts.daemon_sets.valid().collect();
    for installation in installations(&daemon_sets) {
        if let Some(owner) = owner_of(&installation.daemon_set.metadata) {
            parts.push(format!("{owner} manages {}", installation.object()));
        }
    }
    parts.join("; ")
}

/// The ownership labels of kustomize-controller and helm-controller.
const LABELS: [(&str, &str); 2] =
    [("Kustomization", "kustomize.toolkit.fluxcd.io"), ("HelmRelease", "helm.toolkit.fluxcd.io")];

fn owner_of(metadata: &Metadata) -> Option<String> {
    LABELS.iter().find_map(|(kind, group)| {
        let label = |key: &str| metadata.labels.get(&format!("{group}/{key}"));
        Some(format!("{kind} {}/{}", label("namespace")?, label("name")?))
    })
}

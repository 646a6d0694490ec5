//! Tests for gate `gitops`.

use serde_json::{Value, json};

use super::super::RunContext;
use super::super::testing::table::{Row, Table, assert_exactly_allowed, failed};
use super::super::testing::{Case, World, ago, kured_daemon_set};
use super::GATE;
use crate::api::{Moment, Policy, Reason, SourceId, Status};
use crate::facts::{FailureKind, Observation};

/// A reconciled object.
fn applied(kind: &str, name: &str) -> Value {
    json!({
        "kind": kind,
        "metadata": {"name": name, "namespace": "flux-system", "generation": 5},
        "spec": {"interval": "10m", "suspend": false},
        "status": {
            "observedGeneration": 5,
            "conditions": [{
                "type": "Ready", "status": "True", "reason": "ReconciliationSucceeded",
                "message": "Applied revision: main@sha1:6f5d", "lastTransitionTime": ago(600),
            }],
        },
    })
}

/// Flux with two Kustomizations and a HelmRelease, all applied.
fn flux() -> World {
    let mut world = World::healthy();
    *world.of(SourceId::FluxKustomizations) =
        vec![applied("Kustomization", "flux-system"), applied("Kustomization", "apps")];
    *world.of(SourceId::FluxHelmReleases) = vec![applied("HelmRelease", "longhorn")];
    world
}

fn apps(world: &mut World) -> &mut Value {
    world.named(SourceId::FluxKustomizations, "apps")
}

fn longhorn(world: &mut World) -> &mut Value {
    world.named(SourceId::FluxHelmReleases, "longhorn")
}

fn ready(object: &mut Value, status: &str, reason: &str, message: &str) {
    object["status"]["conditions"][0] = json!({
        "type": "Ready", "status": status, "reason": reason, "message": message, "lastTransitionTime": ago(300),
    });
}

/// The spec is at generation 6, and the last success was at 5.
fn failed_at_generation(object: &mut Value, generation: i64) {
    ready(object, "False", "ArtifactFailed", "path not found");
    object["metadata"]["generation"] = json!(6);
    object["status"]["conditions"][0]["observedGeneration"] = json!(generation);
}

fn start(_: &mut Case) {}
fn handover(case: &mut Case) {
    case.moment = Moment::Handover;
    case.run = Some(RunContext::default());
}

const TABLE: Table = Table(&GATE, flux);

const HEALTHY: &[Row] = &[
    ("all applied", |_| {}, start, Status::Pass, Reason::Passed, "3 Flux objects reconciled"),
    ("at handover, if configured", |_| {}, handover, Status::Pass, Reason::Passed, "3 Flux objects"),
    (
        "not installed",
        |w| {
            w.0.remove(&SourceId::FluxKustomizations);
            w.0.remove(&SourceId::FluxHelmReleases);
        },
        start,
        Status::NotApplicable,
        Reason::NotInstalled,
        "Flux is not installed",
    ),
    (
        "without helm-controller",
        |w| drop(w.0.remove(&SourceId::FluxHelmReleases)),
        start,
        Status::Pass,
        Reason::Passed,
        "2 Flux objects reconciled",
    ),
    (
        "nothing to apply",
        |w| {
            w.of(SourceId::FluxKustomizations).clear();
            w.of(SourceId::FluxHelmReleases).clear();
        },
        start,
        Status::Pass,
        Reason::Passed,
        "0 Flux objects reconciled",
    ),
    (
        "reconciling without a change (Reconciling beside Ready)",
        |w| {
            let conditions = apps(w)["status"]["conditions"].as_array_mut().expect("a list");
            conditions.push(json!({"type": "Reconciling", "status": "True", "reason": "Progressing"}));
        },
        start,
        Status::Pass,
        Reason::Passed,
        "3 Flux objects",
    ),
    (
        "being deleted",
        |w| {
            apps(w)["metadata"]["deletionTimestamp"] = json!(ago(5));
            ready(apps(w), "False", "PruneFailed", "");
        },
        start,
        Status::Pass,
        Reason::Passed,
        "3 Flux objects",
    ),
    (
        "owners of the node and kured",
        |w| {
            w.named(SourceId::Nodes, "worker2")["metadata"]["labels"]["kustomize.toolkit.fluxcd.io/name"] =
                json!("nodes");
            w.named(SourceId::Nodes, "worker2")["metadata"]["labels"]["kustomize.toolkit.fluxcd.io/namespace"] =
                json!("flux-system");
            let mut kured = kured_daemon_set();
            kured["metadata"]["labels"] = json!({
                "helm.toolkit.fluxcd.io/name": "kured", "helm.toolkit.fluxcd.io/namespace": "kube-system",
            });
            *w.of(SourceId::DaemonSets) = vec![kured];
        },
        start,
        Status::Pass,
        Reason::Passed,
        "; Kustomization flux-system/nodes manages Node worker2; HelmRelease kube-system/kured manages \
         DaemonSet kube-system/kured",
    ),
    (
        "suspended on purpose",
        |w| {
            apps(w)["spec"]["suspend"] = json!(true);
            ready(apps(w), "False", "BuildFailed", "of before");
        },
        start,
        Status::Warn,
        Reason::GitOpsSuspended,
        "Kustomization flux-system/apps is suspended: Flux applies no changes until it is resumed",
    ),
];

const UNHEALTHY: &[Row] = &[
    (
        "a Kustomization fails",
        |w| ready(apps(w), "False", "HealthCheckFailed", "timeout waiting for: [Deployment/web status: 'InProgress']."),
        start,
        Status::Block,
        Reason::GitOpsFailing,
        "Kustomization flux-system/apps is failing (HealthCheckFailed: timeout waiting for: [Deployment/web",
    ),
    (
        "a HelmRelease is stalled",
        |w| {
            ready(longhorn(w), "False", "UpgradeFailed", "Helm upgrade failed\nwith a page of text");
            let conditions = longhorn(w)["status"]["conditions"].as_array_mut().expect("a list");
            conditions.push(json!({"type": "Stalled", "status": "True", "reason": "RetriesExceeded"}));
        },
        handover,
        Status::Block,
        Reason::GitOpsFailing,
        "HelmRelease flux-system/longhorn is failing (UpgradeFailed: Helm upgrade failed with a page of text)",
    ),
    (
        "stalled, whatever Ready says",
        |w| {
            let conditions = apps(w)["status"]["conditions"].as_array_mut().expect("a list");
            conditions.push(json!({"type": "Stalled", "status": "True", "reason": "InvalidPath"}));
        },
        start,
        Status::Block,
        Reason::GitOpsFailing,
        "is failing (InvalidPath)",
    ),
    (
        "a chart is being upgraded",
        |w| ready(longhorn(w), "Unknown", "Progressing", "Running 'upgrade' action with timeout of 5m0s"),
        start,
        Status::Block,
        Reason::GitOpsReconciling,
        "HelmRelease flux-system/longhorn is reconciling (Progressing: Running 'upgrade' action",
    ),
    (
        "a generation that was not observed yet",
        |w| apps(w)["metadata"]["generation"] = json!(6),
        start,
        Status::Block,
        Reason::GitOpsReconciling,
        "Kustomization flux-system/apps is reconciling (ReconciliationSucceeded: Applied revision",
    ),
    (
        "failing since the spec changed",
        |w| failed_at_generation(apps(w), 6),
        start,
        Status::Block,
        Reason::GitOpsFailing,
        "is failing (ArtifactFailed",
    ),
    (
        "the failure belongs to the previous spec",
        |w| failed_at_generation(apps(w), 5),
        start,
        Status::Block,
        Reason::GitOpsReconciling,
        "is reconciling",
    ),
    (
        "just created",
        |w| apps(w)["status"] = json!({"observedGeneration": -1}),
        start,
        Status::Block,
        Reason::GitOpsReconciling,
        "Kustomization flux-system/apps is reconciling",
    ),
];

#[test]
fn findings_follow_the_object_status() {
    TABLE.check(HEALTHY.iter().chain(UNHEALTHY));
    for row in HEALTHY.iter().chain(UNHEALTHY) {
        let name = row.0;
        let by_default = GATE.evaluate(&TABLE.case(row).input()).expect("a finding");
        assert!(!by_default.blocks(), "{name}: does not block by default");
    }
}

/// Mutations that legitimately make the gate pass: the suffix of the description, and the reason.
const ALLOWED: &[(&str, &str)] = &[("status.conditions.1 deleted", "it is not stalled any more")];

#[test]
fn mutations_do_not_turn_a_block_into_a_pass() {
    assert_exactly_allowed(&TABLE.survivors(UNHEALTHY), ALLOWED);
}

#[test]
fn preexisting_failure_only_warns_after_the_reboot() {
    for moment in [Moment::Verify, Moment::Settle] {
        let row = &UNHEALTHY[0];
        let then = TABLE.case(row).evaluate(&GATE);
        let mut case = TABLE.case(row);
        case.moment = moment;
        case.run = Some(RunContext { baseline: vec![then], ..RunContext::default() });
        assert_eq!(case.evaluate(&GATE).status, Status::Warn, "{moment}");
        case.run = Some(RunContext::default());
        assert_eq!(case.evaluate(&GATE).status, Status::Block, "{moment}");
    }
}

#[test]
fn runs_at_the_configured_moments() {
    let evaluated = |case: &Case| super::super::evaluate(&case.input()).iter().any(|finding| finding.gate == GATE.id);
    let mut case = flux().case();
    assert!(evaluated(&case), "at the start by default");
    handover(&mut case);
    assert!(!evaluated(&case), "and not later");
    case.settings.gitops.moments = vec![Moment::Handover];
    assert!(evaluated(&case));
    assert!(super::super::sources_of(Moment::Handover, &case.settings).contains(&SourceId::FluxKustomizations));
    assert!(!super::super::sources_of(Moment::Settle, &case.settings).contains(&SourceId::FluxKustomizations));
    case.settings.gates.insert(GATE.id, Policy::Off);
    assert!(!evaluated(&case));
}

#[test]
fn unreadable_source_is_unknown() {
    for kind in FailureKind::ALL {
        let mut case = flux().case();
        case.facts.flux_kustomizations = failed(*kind);
        assert_eq!(case.evaluate(&GATE).status, Status::Unknown, "Kustomizations {kind}");
        let mut case = flux().case();
        case.facts.flux_helm_releases = failed(*kind);
        assert_eq!(case.evaluate(&GATE).status, Status::Unknown, "HelmReleases {kind}");
        let mut case = World::healthy().case();
        case.facts.flux_helm_releases = failed(*kind);
        assert_eq!(case.evaluate(&GATE).status, Status::Unknown, "HelmReleases alone {kind}");
    }
    let mut case = flux().case();
    handover(&mut case);
    case.facts.flux_kustomizations = Observation::NotAsked;
    assert_eq!(case.evaluate(&GATE).status, Status::Unknown, "a run requires data");
}

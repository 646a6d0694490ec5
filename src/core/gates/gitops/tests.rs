//! Tests for gate `gitops`.

use super::GATE;
use crate::api::Policy;
use crate::gates::testing::prelude::*;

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
    *world.of(FluxKustomizations) = vec![applied("Kustomization", "flux-system"), applied("Kustomization", "apps")];
    *world.of(FluxHelmReleases) = vec![applied("HelmRelease", "longhorn")];
    world
}

fn apps(world: &mut World) -> &mut Value {
    world.named(FluxKustomizations, "apps")
}

fn longhorn(world: &mut World) -> &mut Value {
    world.named(FluxHelmReleases, "longhorn")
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

const HEALTHY: &[Row] = &[
    ("all applied", same, start, Pass, Passed, "3 Flux objects reconciled"),
    ("at handover, if configured", same, handover, Pass, Passed, "3 Flux objects"),
    (
        "not installed",
        |w| {
            w.0.remove(&FluxKustomizations);
            w.0.remove(&FluxHelmReleases);
        },
        start,
        NotApplicable,
        NotInstalled,
        "Flux is not installed",
    ),
    (
        "without helm-controller",
        |w| drop(w.0.remove(&FluxHelmReleases)),
        start,
        Pass,
        Passed,
        "2 Flux objects reconciled",
    ),
    (
        "nothing to apply",
        |w| {
            w.of(FluxKustomizations).clear();
            w.of(FluxHelmReleases).clear();
        },
        start,
        Pass,
        Passed,
        "0 Flux objects reconciled",
    ),
    (
        "reconciling without a change (Reconciling beside Ready)",
        |w| {
            let conditions = apps(w)["status"]["conditions"].as_array_mut().expect("a list");
            conditions.push(json!({"type": "Reconciling", "status": "True", "reason": "Progressing"}));
        },
        start,
        Pass,
        Passed,
        "3 Flux objects",
    ),
    (
        "being deleted",
        |w| {
            apps(w)["metadata"]["deletionTimestamp"] = json!(ago(5));
            ready(apps(w), "False", "PruneFailed", "");
        },
        start,
        Pass,
        Passed,
        "3 Flux objects",
    ),
    (
        "owners of the node and kured",
        |w| {
            w.named(Nodes, "worker2")["metadata"]["labels"]["kustomize.toolkit.fluxcd.io/name"] = json!("nodes");
            w.named(Nodes, "worker2")["metadata"]["labels"]["kustomize.toolkit.fluxcd.io/namespace"] =
                json!("flux-system");
            let mut kured = kured_daemon_set();
            kured["metadata"]["labels"] = json!({
                "helm.toolkit.fluxcd.io/name": "kured", "helm.toolkit.fluxcd.io/namespace": "kube-system",
            });
            *w.of(DaemonSets) = vec![kured];
        },
        start,
        Pass,
        Passed,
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
        Warn,
        GitOpsSuspended,
        "Kustomization flux-system/apps is suspended: Flux applies no changes until it is resumed",
    ),
];

const UNHEALTHY: &[Row] = &[
    (
        "a Kustomization fails",
        |w| ready(apps(w), "False", "HealthCheckFailed", "timeout waiting for: [Deployment/web status: 'InProgress']."),
        start,
        Block,
        GitOpsFailing,
        "Kustomization flux-system/apps is failing (HealthCheckFailed); see `kubectl -n flux-system describe kustomization apps`",
    ),
    (
        "the failure leads, not the object that waits for it",
        |w| {
            ready(apps(w), "False", "DependencyNotReady", "dependency 'flux-system/storage' is not ready");
            ready(longhorn(w), "False", "InstallFailed", "no such chart");
        },
        start,
        Block,
        GitOpsFailing,
        "HelmRelease flux-system/longhorn is failing (InstallFailed); see `kubectl -n flux-system describe helmrelease longhorn`; and 1 more",
    ),
    (
        "a dependency that is being applied leads too",
        |w| {
            ready(apps(w), "False", "DependencyNotReady", "dependency 'flux-system/storage' is not ready");
            ready(longhorn(w), "Unknown", "Progressing", "Running 'install' action");
        },
        start,
        Block,
        GitOpsReconciling,
        "HelmRelease flux-system/longhorn is reconciling",
    ),
    (
        "a HelmRelease is stalled",
        |w| {
            ready(longhorn(w), "False", "UpgradeFailed", "Helm upgrade failed\nwith a page of text");
            let conditions = longhorn(w)["status"]["conditions"].as_array_mut().expect("a list");
            conditions.push(json!({"type": "Stalled", "status": "True", "reason": "RetriesExceeded"}));
        },
        handover,
        Block,
        GitOpsFailing,
        "HelmRelease flux-system/longhorn is failing (UpgradeFailed); see",
    ),
    (
        "stalled, whatever Ready says",
        |w| {
            let conditions = apps(w)["status"]["conditions"].as_array_mut().expect("a list");
            conditions.push(json!({"type": "Stalled", "status": "True", "reason": "InvalidPath"}));
        },
        start,
        Block,
        GitOpsFailing,
        "is failing (InvalidPath)",
    ),
    (
        "a chart is being upgraded",
        |w| ready(longhorn(w), "Unknown", "Progressing", "Running 'upgrade' action with timeout of 5m0s"),
        start,
        Block,
        GitOpsReconciling,
        "HelmRelease flux-system/longhorn is reconciling (Progressing)",
    ),
    (
        "a generation that was not observed yet",
        |w| apps(w)["metadata"]["generation"] = json!(6),
        start,
        Block,
        GitOpsReconciling,
        "Kustomization flux-system/apps is reconciling (ReconciliationSucceeded)",
    ),
    (
        "failing since the spec changed",
        |w| failed_at_generation(apps(w), 6),
        start,
        Block,
        GitOpsFailing,
        "is failing (ArtifactFailed",
    ),
    (
        "the failure belongs to the previous spec",
        |w| failed_at_generation(apps(w), 5),
        start,
        Block,
        GitOpsReconciling,
        "is reconciling",
    ),
    (
        "just created",
        |w| apps(w)["status"] = json!({"observedGeneration": -1}),
        start,
        Block,
        GitOpsReconciling,
        "Kustomization flux-system/apps is reconciling",
    ),
];

#[test]
fn nothing_blocks_by_default() {
    for row in HEALTHY.iter().chain(UNHEALTHY) {
        let name = row.0;
        let by_default = GATE.evaluate(&case_of(flux, *row).input()).expect("a finding");
        assert!(!by_default.blocks(), "{name}: does not block by default");
    }
}

#[test]
fn preexisting_failure_only_warns_after_the_reboot() {
    for moment in [Verify, Settle] {
        let row = &UNHEALTHY[0];
        let then = case_of(flux, *row).evaluate(&GATE);
        let mut case = case_of(flux, *row);
        case.moment = moment;
        case.run = Some(RunContext { baseline: vec![then], ..RunContext::default() });
        assert_eq!(case.evaluate(&GATE).status, Warn, "{moment}");
        case.run = Some(RunContext::default());
        assert_eq!(case.evaluate(&GATE).status, Block, "{moment}");
    }
}

#[test]
fn runs_at_the_configured_moments() {
    let evaluated = |case: &Case| super::super::evaluate(&case.input()).iter().any(|finding| finding.gate == GATE.id);
    let mut case = flux().case();
    assert!(evaluated(&case), "at the start by default");
    handover(&mut case);
    assert!(!evaluated(&case), "and not later");
    case.settings.gitops.moments = vec![Handover];
    assert!(evaluated(&case));
    assert!(super::super::sources_of(Handover, &case.settings).contains(&FluxKustomizations));
    assert!(!super::super::sources_of(Settle, &case.settings).contains(&FluxKustomizations));
    case.settings.gates.insert(GATE.id, Policy::Off);
    assert!(!evaluated(&case));
}

#[rustfmt::skip]
const SOURCES: &[Row] = &[
    ("only HelmReleases, unreadable", |w| *w = World::healthy(), |c| c.facts.flux_helm_releases = failed(FailureKind::Timeout), Unknown, ObservationFailed, ""),
    ("a run requires data", same, |c| { handover(c); c.facts.flux_kustomizations = Observation::NotQueried; }, Unknown, NotAsked, ""),
];

pub(in crate::gates) fn tables() -> Vec<Table> {
    vec![Table::new(flux, &[HEALTHY, UNHEALTHY, SOURCES].concat())]
}

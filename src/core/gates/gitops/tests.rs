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

#[test]
fn preexisting_failure_only_warns_after_the_reboot() {
    for moment in [Verify, Settle] {
        let mut world = flux();
        world.named(FluxKustomizations, "apps")["status"]["conditions"][0] =
            json!({"type": "Ready", "status": "False", "reason": "HealthCheckFailed"});
        let mut case = world.case();
        let then = case.evaluate(&GATE);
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

//! A run that leaves something worse than it found it ends with a warning.

use serde_json::json;

use super::simulation::{Simulation, operator_command, spec};
use crate::api::v1alpha1::{Content, Override};
use crate::api::{Outcome, Phase, SourceId};
use crate::run::required_facts;

const LOST: &str =
    "volume pvc-c (media/pvc-c) is detached with 2 of 3 replicas healthy: it cannot rebuild until attached";

fn with_longhorn() -> Simulation {
    let mut sim = Simulation::new(spec("reboot", "pod"));
    sim.scene.world.install_longhorn();
    sim
}

fn fail(sim: &mut Simulation, replica: &str) {
    sim.scene.world.named(SourceId::LonghornReplicas, replica)["spec"]["failedAt"] = json!(sim.scene.now.to_string());
}

fn last_notification(sim: &Simulation) -> (String, Content) {
    let entry = sim.status().outbox.pop().expect("a notification");
    (entry.severity, entry.content.expect("content"))
}

#[test]
fn a_detached_volume_that_lost_a_replica_needs_action() {
    let mut sim = with_longhorn();
    sim.run_until(Phase::Returning, 0);
    fail(&mut sim, "pvc-c-r-worker2");
    sim.run();
    let status = sim.status();
    assert_eq!((sim.phase(), status.outcome.as_str()), (Phase::Succeeded, Outcome::Proven.as_str()));
    assert!(status.message.ends_with(&format!("; new problem: {LOST}")), "{}", status.message);
    let warning = format!(
        "warning: new since the start of the run: {LOST}; needs the volume to be attached until it is rebuilt, or \
         offline-replica-rebuilding enabled"
    );
    assert!(status.timeline.iter().any(|entry| entry.message == warning), "{}", sim.describe());
    let (severity, content) = last_notification(&sim);
    assert_eq!((severity.as_str(), content.needs_action), ("warning", true));
    assert!(content.lines.contains(&warning), "{content:?}");
    assert_eq!(content.command, "maint explain LonghornDetachedIncomplete");
    let short = content.short.expect("a short form");
    assert!(short.lines.iter().any(|line| line.contains("offline-replica-rebuilding")), "{short:?}");
}

#[test]
fn a_volume_that_was_incomplete_before_counts_only_if_it_loses_more() {
    for loses_more in [false, true] {
        let mut sim = with_longhorn();
        fail(&mut sim, "pvc-c-r-worker3");
        sim.run_until(Phase::Returning, 0);
        if loses_more {
            fail(&mut sim, "pvc-c-r-worker2");
        }
        sim.run();
        assert_eq!(sim.phase(), Phase::Succeeded, "{}", sim.describe());
        assert_eq!(sim.status().regressions.len(), usize::from(loses_more));
        assert_eq!(last_notification(&sim).1.needs_action, loses_more);
    }
}

#[test]
fn a_rollback_reports_only_what_cannot_recover() {
    let mut sim = with_longhorn();
    sim.run_until(Phase::Draining, 1);
    fail(&mut sim, "pvc-a-r-worker2");
    fail(&mut sim, "pvc-c-r-worker2");
    sim.edit_spec(|spec| spec.cancel = operator_command(false));
    sim.run_until(Phase::BackingOut, 0);
    let required = required_facts(sim.scene.maintenance.as_ref().expect("a record"), &sim.scene.settings, None);
    assert!(required.sources.contains(&SourceId::LonghornReplicas));
    sim.run();
    let messages: Vec<String> = sim.status().regressions.into_iter().map(|regression| regression.message).collect();
    assert_eq!((sim.phase(), messages), (Phase::Cancelled, vec![LOST.to_owned()]));
    assert!(last_notification(&sim).1.needs_action);
}

#[test]
fn accepting_a_run_that_did_not_settle_names_the_degraded_volume() {
    let mut sim = with_longhorn();
    sim.run_until(Phase::Returning, 0);
    fail(&mut sim, "pvc-a-r-worker2");
    sim.run_until(Phase::Held, 0);
    sim.edit_spec(|spec| spec.resume = operator_command(true));
    sim.run();
    let objects: Vec<String> = sim.status().regressions.into_iter().map(|regression| regression.object).collect();
    assert_eq!(objects, ["Volume longhorn-system/pvc-a"], "{}", sim.describe());
    assert!(last_notification(&sim).1.needs_action);
}

/// A run that overrides the gate for the attached volume `pvc-a`, which is degraded on worker3.
fn with_degraded_volume(is_rebuilding: bool) -> Simulation {
    let mut sim = with_longhorn();
    sim.scene.world.named(SourceId::LonghornVolumes, "pvc-a")["status"]["robustness"] = json!("degraded");
    if is_rebuilding {
        let engine = sim.scene.world.named(SourceId::LonghornEngines, "pvc-a-e-0");
        engine["status"]["replicaModeMap"]["pvc-a-r-worker3"] = json!("WO");
    } else {
        fail(&mut sim, "pvc-a-r-worker3");
    }
    let known = Override { gate: "longhorn-volumes".into(), reason: "a broken disk".into(), by: "anna".into() };
    sim.edit_spec(|spec| spec.overrides = vec![known]);
    sim
}

#[test]
fn an_overridden_volume_that_loses_another_replica_holds_the_run() {
    for is_rebuilding in [false, true] {
        let mut sim = with_degraded_volume(is_rebuilding);
        sim.run_until(Phase::Draining, 1);
        fail(&mut sim, "pvc-a-r-worker2");
        sim.run();
        assert_eq!(sim.phase(), Phase::Held, "{}", sim.describe());
        sim.edit_spec(|spec| spec.resume = operator_command(true));
        sim.run_until(Phase::Succeeded, 0);
        // A rebuild ends by itself.
        assert_eq!(sim.status().regressions.len(), usize::from(!is_rebuilding), "{}", sim.describe());
    }
}

#[test]
fn an_overridden_volume_that_is_no_worse_is_no_new_problem() {
    for (is_rebuilding, lost_before, recovers) in
        [(false, false, false), (true, false, false), (false, true, false), (false, true, true)]
    {
        let mut sim = with_degraded_volume(is_rebuilding);
        if lost_before {
            fail(&mut sim, "pvc-a-r-worker2");
        }
        sim.run_until(Phase::Returning, 0);
        if recovers {
            sim.scene.world.named(SourceId::LonghornReplicas, "pvc-a-r-worker2")["spec"]["failedAt"] = json!("");
        }
        sim.run();
        assert_eq!((sim.phase(), sim.status().regressions), (Phase::Succeeded, vec![]), "{}", sim.describe());
    }
}

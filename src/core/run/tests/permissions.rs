//! Permissions that end between a request and its action.

use serde_json::json;

use super::simulation::Simulation;
use super::table::*;
use super::world::later;
use crate::api::Phase::{Acting, Cordoning, Draining, Pending};
use crate::api::v1alpha1::MaintenanceSpec;
use crate::api::{SourceId, Time};
use crate::config::Mode;

fn end_of(sim: &mut Simulation) -> String {
    sim.run();
    format!("{} {}", sim.phase(), sim.status().outcome)
}

fn blockers(sim: &mut Simulation) -> Vec<String> {
    for _ in 0..4 {
        sim.advance();
    }
    assert_eq!(sim.phase(), Pending, "{}", sim.describe());
    sim.status().findings.iter().filter(|finding| finding.blocks()).map(|finding| finding.message.clone()).collect()
}

#[test]
fn a_manual_request_expires_without_a_leader() {
    for (age, end) in [(10, "Succeeded Proven"), (70, "Cancelled StartTimeout")] {
        let mut sim = Simulation::new(MaintenanceSpec { start_timeout_seconds: Some(20), ..manual() });
        let created = json!(Time::from(later(sim.scene.now, -age)));
        let metadata = &mut sim.scene.maintenance.as_mut().expect("a request").metadata;
        metadata.creation_timestamp = serde_json::from_value(created).expect("a time");
        assert_eq!(end_of(&mut sim), end, "{}", sim.describe());
    }
}

#[test]
fn a_manual_request_is_for_one_boot() {
    let mut sim = Simulation::new(manual());
    halt(&mut sim);
    sim.advance();
    sim.scene.boot();
    unhalt(&mut sim);
    assert_eq!(end_of(&mut sim), "Cancelled WishWithdrawn");
}

#[test]
fn mode_observe_rolls_back_an_unattended_run_at_once() {
    for phase in [Cordoning, Draining, Acting] {
        for (spec, end) in [(reboot(), "Cancelled ObserveMode"), (manual(), "Succeeded Proven")] {
            let mut sim = Simulation::new(spec);
            sim.run_until(phase, 0);
            sim.scene.settings.mode = Mode::Observe;
            assert_eq!(end_of(&mut sim), end, "{}", sim.describe());
            assert_eq!(sim.scene.node_line(), "schedulable");
        }
    }
}

#[test]
fn a_deleted_run_limits_its_window_like_one_that_is_kept() {
    let rows: [(fn(&mut Simulation), &str); 3] = [
        (cancel, "was cancelled in window"),
        (|sim| sim.scene.cluster.pods = super::world::Pods::Stay, "no unattended run starts"),
        (|sim| sim.scene.settings.max_nodes_per_window = 1, "already started in window"),
    ];
    for (end, says) in rows {
        let mut sim = Simulation::new(reboot());
        sim.run_until(Draining, 0);
        end(&mut sim);
        sim.run();
        assert!(sim.effects.ends_with(&["keep-run".to_owned(), "remove-finalizer".to_owned()]), "{:?}", sim.effects);

        sim.request_again(reboot());
        sim.scene.others.clear();
        sim.scene.maintenance.as_mut().expect("a request").metadata.uid = Some("uid-next".to_owned());
        let found = blockers(&mut sim);
        assert!(found.iter().any(|message| message.contains(says)), "{says}: {found:?}");
    }
}

#[test]
fn a_deleted_run_that_cannot_be_read_blocks() {
    let mut sim = Simulation::new(reboot());
    let state = json!({"metadata": {"name": "maint-state", "namespace": "maint"}, "data": {"run.uid-a": "{"}});
    sim.scene.world.of(SourceId::ConfigMaps).push(state);
    assert!(blockers(&mut sim)[0].contains("cannot read run.uid-a"));
}

/// A run in a cluster whose kured has a blocking selector.
fn with_selector(spec: MaintenanceSpec) -> Simulation {
    let mut sim = Simulation::new(spec);
    quiet_kured(&mut sim.scene);
    sim.scene.settings.gates.remove(&crate::api::GateId::Kured);
    for set in sim.scene.world.of(SourceId::DaemonSets) {
        let container = &mut set["spec"]["template"]["spec"]["containers"][0];
        if container["image"].as_str().is_some_and(|image| image.contains("kured")) {
            let mut arguments = container["args"].as_array().cloned().unwrap_or_default();
            arguments.extend([json!("--blocking-pod-selector=a=b"), json!("--blocking-pod-selector=busy>0")]);
            container["args"] = json!(arguments);
        }
    }
    sim
}

fn label_pod(sim: &mut Simulation, value: &str) {
    sim.scene.world.of(SourceId::TargetPods)[0]["metadata"]["labels"] = json!({"busy": value});
}

#[test]
fn a_blocking_pod_keeps_an_unattended_run_from_starting() {
    let mut sim = with_selector(reboot());
    label_pod(&mut sim, "1");
    assert!(blockers(&mut sim)[0].contains("pod shop/web-0 matches"));
    sim.scene.world.of(SourceId::TargetPods)[0]["status"]["phase"] = json!("Succeeded");
    assert_eq!(end_of(&mut sim), "Succeeded Proven", "{}", sim.describe());
}

#[test]
fn a_blocking_pod_that_appears_later_is_not_evicted() {
    for phase in [Cordoning, Draining] {
        let mut sim = with_selector(reboot());
        sim.run_until(phase, 0);
        label_pod(&mut sim, "1");
        assert_eq!(end_of(&mut sim), "Cancelled KuredBlockingPod", "{}", sim.describe());
        assert!(!sim.effect_line().contains("evict"), "{}", sim.effect_line());
    }
}

#[test]
fn a_manual_run_names_a_blocking_pod_and_continues() {
    let mut sim = with_selector(manual());
    label_pod(&mut sim, "1");
    assert_eq!(end_of(&mut sim), "Succeeded Proven", "{}", sim.describe());
    assert!(sim.status().warnings[0].contains("pod shop/web-0 matches"));
}

#[test]
fn a_drain_says_that_it_is_paused_only_while_it_is() {
    let mut sim = with_selector(reboot());
    sim.run_until(Draining, 0);
    label_pod(&mut sim, "1");
    sim.run_until(Draining, 3);
    assert_eq!(sim.status().message, "cordoned; evictions are paused until the gates pass");

    label_pod(&mut sim, "0");
    sim.advance();
    assert_eq!(sim.status().message, "cordoned; evicting pods");
}

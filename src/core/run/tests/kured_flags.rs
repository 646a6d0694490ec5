//! Flags of kured that change a run.

use serde_json::json;

use super::simulation::Simulation;
use super::table::*;
use super::world::TARGET;
use crate::api::{Phase, SourceId};
use crate::text::command::plain;

fn with_flags(flags: &[&str]) -> Simulation {
    let mut sim = Simulation::new(by_kured());
    with_kured(&mut sim.scene);
    let container = &mut sim.scene.world.of(SourceId::DaemonSets)[0]["spec"]["template"]["spec"]["containers"][0];
    container["args"].as_array_mut().unwrap().extend(flags.iter().map(|flag| json!(flag)));
    sim
}

#[test]
fn delays_extend_the_return_timeout() {
    let rows: [(&[&str], bool); 2] = [(&["--reboot-delay=1m", "--drain-delay=1m"], false), (&[], true)];
    for (flags, held) in rows {
        let mut sim = with_flags(flags);
        sim.scene.kured().drain_for = 120;
        sim.run();
        assert_eq!(sim.messages().contains("held"), held, "{}", sim.describe());
    }
}

#[test]
fn a_denied_label_is_reported_and_leaves_no_cordon() {
    for (count, label, warnings) in [(4, Some("on"), 0), (5, None, 2)] {
        let mut sim = with_flags(&["--post-reboot-node-labels=example.com/lb=on"]);
        sim.run_until(Phase::Verifying, 0);
        let message = "add it to nodeLabels".to_owned();
        sim.scene.rejection = Some(crate::run::Rejection { pod: "uncordon".to_owned(), message, count });
        sim.run();
        let expected = ["`uncordon` was denied: add it to nodeLabels", "--overwrite example.com/lb=on"];
        let warned =
            expected.iter().filter(|text| sim.status().warnings.iter().any(|known| plain(known).ends_with(**text)));
        assert_eq!(warned.count(), warnings, "{}", sim.describe());
        let node = sim.scene.find(TARGET).unwrap().clone();
        assert_eq!(node["metadata"]["labels"]["example.com/lb"].as_str(), label);
        assert!(node["spec"]["unschedulable"] != true && sim.status().phase == Phase::Succeeded, "{}", sim.describe());
    }
}

#[test]
fn post_reboot_labels_are_set_when_the_node_returns_to_service() {
    let rows: [(Phase, fn(&mut Simulation), Option<&str>, bool); 4] = [
        (Phase::Returning, |_| {}, Some("on"), false),
        (Phase::Verifying, uncordon, Some("on"), false),
        (Phase::Verifying, recordon, None, true),
        // kured never set its pre-reboot labels.
        (Phase::Draining, cancel, None, false),
    ];
    for (phase, event, label, warns) in rows {
        let mut sim = with_flags(&["--post-reboot-node-labels=example.com/lb=on"]);
        sim.run_until(phase, 0);
        event(&mut sim);
        sim.run();
        let warned =
            sim.status().warnings.iter().any(|warning| plain(warning).ends_with("--overwrite example.com/lb=on"));
        let found = sim.scene.find(TARGET).unwrap()["metadata"]["labels"]["example.com/lb"].clone();
        assert_eq!((found.as_str(), warned), (label, warns), "{}", sim.describe());
    }
}

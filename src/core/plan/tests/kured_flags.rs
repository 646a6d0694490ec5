//! Flags of kured that change a run.

use serde_json::json;

use super::simulation::Simulation;
use super::table::*;
use crate::api::SourceId;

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

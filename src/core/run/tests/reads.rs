//! Which steps need new reads, and when a soak is polled.

use super::simulation::{Simulation, spec};
use super::world::later;
use crate::api::{Phase, SourceId};
use crate::config::RunSettings;
use crate::run::{ReadPolicy, required_facts};

/// Every step that decides a hand-over, a sweep or the end has new reads. The steps between them may reuse the matrix.
#[test]
fn decisive_steps_have_new_reads() {
    let mut sim = Simulation::new(spec("reboot", "pod"));
    sim.scene.settings.run = RunSettings::default();
    let (mut previous, mut soak, mut since) = (None, Vec::new(), sim.scene.now);
    for _ in 0..200 {
        let (maintenance, now) = (sim.scene.maintenance.clone().expect("a record"), sim.scene.now);
        let (before, policy) = (sim.status(), ReadPolicy::for_run(&maintenance, &sim.scene.settings, now));
        let (is_new, may_reuse) = (policy.needs_new_reads(previous.as_ref()), !policy.lasting.is_empty());
        let sources = required_facts(&maintenance, &sim.scene.settings, None).sources;
        assert!(policy.fresh.contains(&SourceId::ConfigMaps), "the halt");
        match maintenance.phase() {
            Phase::Acting => assert!(is_new),
            Phase::Returning => assert!(!sources.contains(&SourceId::LonghornVolumes)),
            Phase::Uncordoning => since = now,
            Phase::Settling => soak.push((now.duration_since(since).as_secs(), is_new, may_reuse)),
            _ => {}
        }
        assert_eq!(policy.is_outdated(later(now, 60)), may_reuse);
        previous = Some(policy);
        if !sim.advance() {
            break;
        }
        let swept = maintenance.phase() == Phase::Verifying && sim.status().healthy_sweeps != before.healthy_sweeps;
        assert!(!swept || before.healthy_sweeps == 0 || (is_new && !may_reuse), "{}", sim.describe());
    }
    assert_eq!(sim.phase(), Phase::Succeeded, "{}", sim.describe());
    assert_eq!(soak[..2], [(1, true, true), (16, true, false)]);
}

//! A process dies at every turn of every run that goes well, and of some that kured lets down: before its write, after it, between its acts.
//!
//! The other order, an act whose status is lost, cannot be: a status is written before the acts that follow from it.

use super::grant::WITHOUT_EVENTS;
use super::happy::ROWS;
use super::simulation::{Crash, Simulation};

fn end_of(sim: &mut Simulation) -> (String, String, Vec<String>, String) {
    let status = sim.status();
    let kinds = status.outbox.iter().map(|entry| entry.kind.clone()).collect();
    (status.phase.to_string(), status.outcome, kinds, sim.scene.node_line())
}

/// The ways to die in a turn that asks for so many acts.
fn crash_points(acts: usize) -> Vec<Crash> {
    let mut crashes = vec![Crash { effects_done: 0, before_write: true }];
    crashes.extend((0..=acts).map(|acts_done| Crash { effects_done: acts_done, before_write: false }));
    crashes
}

#[test]
fn result_is_the_same_after_any_crash() {
    let mut points = 0;
    for row in ROWS.iter().filter(|row| row.events.is_empty()).chain(WITHOUT_EVENTS).chain(super::canary::PASSES) {
        let mut baseline = Simulation::new((row.spec)());
        (row.setup)(&mut baseline.scene);
        let mut before = Vec::new();
        loop {
            let at = baseline.clone();
            let continues = baseline.advance();
            // A turn that neither writes nor acts is the same as the one after it.
            if let Some(acts) = baseline.last {
                before.push((at, acts));
            }
            if !continues {
                break;
            }
        }
        let expected = end_of(&mut baseline);
        for (at, acts) in before {
            for crash in crash_points(acts) {
                let mut sim = at.clone();
                sim.crash = Some(crash);
                sim.run();
                let name = format!("{}: {crash:?} at turn {}", row.name, at.steps);
                assert_eq!(end_of(&mut sim), expected, "{name}\n{}", sim.describe());
                assert!(sim.done, "{name}");
                sim.assert_nothing_left(&name);
                assert!(sim.scene.pods_created.len() <= 1, "{name}: {:?}", sim.scene.pods_created);
                points += 1;
            }
        }
    }
    println!("figure plan.crash_points {points} points");
}

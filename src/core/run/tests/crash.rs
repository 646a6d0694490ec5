//! Crashes the process at every step of each successful run and of some runs in which kured fails: before the status
//! write, after it, and between effects.
//!
//! An effect without its status cannot occur, because the status is written first.

use super::grant::WITHOUT_EVENTS;
use super::happy::ROWS;
use super::simulation::{Crash, Simulation};
use crate::testing::size;

fn end_of(sim: &mut Simulation) -> (String, String, Vec<String>, String) {
    let status = sim.status();
    let kinds = status.outbox.iter().map(|entry| entry.kind.clone()).collect();
    (status.phase.to_string(), status.outcome.to_string(), kinds, sim.scene.node_line())
}

/// The crash points of a step with this many effects.
fn crash_points(acts: usize) -> Vec<Crash> {
    let mut crashes = vec![Crash { effects_done: 0, before_write: true }];
    crashes.extend((0..=acts).map(|acts_done| Crash { effects_done: acts_done, before_write: false }));
    crashes
}

#[test]
fn result_is_the_same_after_any_crash() {
    let mut points = 0;
    let rows = ROWS.iter().filter(|row| row.events.is_empty()).chain(WITHOUT_EVENTS).chain(super::canary::PASSES);
    for (turn, row) in rows.chain(super::hooks::CRASHED).enumerate() {
        let mut baseline = Simulation::new((row.spec)());
        (row.setup)(&mut baseline.scene);
        let mut before = Vec::new();
        loop {
            let at = baseline.clone();
            let continues = baseline.advance();
            // A step without a write or an effect is equivalent to the next one.
            if let Some(acts) = baseline.last {
                before.push((at, acts));
            }
            if !continues {
                break;
            }
        }
        let expected = end_of(&mut baseline);
        let crashes =
            before.iter().flat_map(|(at, acts)| crash_points(*acts).into_iter().map(move |crash| (at, crash)));
        for (at, crash) in size::thin(crashes, 17, turn) {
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
    println!("figure plan.crash_points {points} points");
}

//! Tests for a volume whose file system is read-only.

use super::*;
use crate::gates::{follow_up, regressions};

fn report(world: &mut World, status: &str) {
    world.engine("pvc-a")["conditions"] = json!([{"type": "FilesystemReadOnly", "status": status}]);
}

#[test]
fn it_is_a_regression_only_if_it_began_in_the_run() {
    let mut world = world();
    let healthy = world.case().evaluate(&GATE);
    report(&mut world, "True");
    let mut case = world.case();
    let failing = case.evaluate(&GATE);
    settle(&mut case);
    let after = [case.evaluate(&GATE)];
    assert_eq!([healthy, failing].map(|before| regressions(&case.settings, &[before], None, &after).len()), [1, 0]);
    assert!(!follow_up::selections(PersistentVolumes, &case.facts, &case.settings).is_empty());
}

//! Tests for a volume whose file system is read-only.

use super::*;
use crate::gates::{follow_up, regressions};

fn report(world: &mut World, status: &str) {
    world.engine("pvc-a")["conditions"] = json!([{"type": "FilesystemReadOnly", "status": status}]);
}

fn mounted_with(world: &mut World, option: &str) {
    report(world, "True");
    world.status("pvc-a")["kubernetesStatus"]["pvName"] = json!("pv");
    let spec = json!({"csi": {"driver": "driver.longhorn.io"}, "mountOptions": [option]});
    world.set(PersistentVolumes, &[json!({"metadata": {"name": "pv"}, "spec": spec})]);
}

pub(super) fn table() -> Table {
    let rows: &[Row] = &[
        ("writable", |w| report(w, "False"), start, Pass, Passed, ""),
        ("read-only", |w| report(w, "True"), start, Warn, LonghornVolumeReadOnly, "read-only file system on worker1"),
        ("after an error", |w| mounted_with(w, "errors=remount-ro"), start, Warn, LonghornVolumeReadOnly, "pvc-a"),
        ("on purpose", |w| mounted_with(w, "ro"), start, Pass, Passed, ""),
    ];
    Table::new(world, rows).at(&[Start, Settle])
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

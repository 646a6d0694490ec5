//! The rows of gate `host`. The reports are those of a Debian host.

use crate::api::v1alpha1::{HostReport, HostStatus};
use crate::gates::testing::prelude::*;

macro_rules! captured {
    ($name:literal) => {
        serde_json::from_str::<HostReport>(include_str!(concat!("../../../../tests/fixtures/host/", $name, ".json")))
            .expect("a report")
    };
}

fn host(case: &mut Case) -> &mut HostStatus {
    let examined = HostStatus {
        examined_at: Some(crate::testing::now().into()),
        before: Some(captured!("healthy")),
        ..HostStatus::default()
    };
    case.run.as_mut().expect("a run").host.get_or_insert(Box::new(examined))
}

fn before(case: &mut Case, report: HostReport) {
    handover(case);
    host(case).before = Some(report);
}

fn after(case: &mut Case, report: HostReport) -> &mut HostStatus {
    verify(case);
    host(case).after = Some(report);
    host(case)
}

fn busy_without_reboot(case: &mut Case) {
    before(case, captured!("inhibitor"));
    case.scope.reboots = false;
}

fn failed_examination(case: &mut Case) {
    after(case, captured!("rebooted")).error = "exit code 1".into();
}

fn always_read_only(case: &mut Case) {
    after(case, captured!("read-only")).before = Some(captured!("read-only"));
}

fn failed_before(case: &mut Case) {
    after(case, captured!("failed-iscsid")).before = Some(captured!("failed-iscsid"));
}

fn starting(case: &mut Case) {
    after(case, HostReport { starting: vec!["iscsid.service".into()], ..captured!("rebooted") });
}

/// A unit that was active is neither active nor failed after the reboot, but `socket` is active.
fn inactive(case: &mut Case, unit: &str, socket: &str) {
    let host = after(case, HostReport { active: vec![socket.into()], ..captured!("rebooted") });
    host.before = Some(HostReport { active: vec![unit.into()], ..captured!("healthy") });
}

fn automount_without_device(case: &mut Case) {
    after(case, HostReport { without_device: vec!["/mnt/a".into()], ..captured!("rebooted") });
}

fn reported_kernel(case: &mut Case) {
    let report = captured!("newer-kernel");
    let kernel = report.newer_kernel.clone();
    after(case, report).reported_kernel = kernel;
}

fn omitted_mounts(case: &mut Case) {
    after(case, HostReport { mounts: vec!["/".into()], omits_mounts: true, ..captured!("rebooted") });
}

pub(in crate::gates) fn tables() -> Vec<Table> {
    let rows: &[Row] = &[
        ("not examined", same, handover, NotApplicable, NotAsked, "has not been examined"),
        ("idle", same, |case| before(case, captured!("healthy")), Pass, Passed, "nothing keeps node"),
        ("an inhibitor", same, |case| before(case, captured!("inhibitor")), Block, ShutdownInhibited, "by backup"),
        ("apt", same, |case| before(case, captured!("apt")), Block, PackageManagerRunning, "apt-get (PID "),
        ("an inhibitor, without a reboot", same, busy_without_reboot, NotApplicable, NotAsked, "nothing to check"),
        ("as before", same, |case| _ = after(case, captured!("rebooted")), Pass, Passed, "mounts again"),
        ("ZFS is skipped", same, |case| inactive(case, "zfs-mount.service", "a"), Block, HostUnitFailed, "not started"),
        ("a socket is enough", same, |case| inactive(case, "iscsid.service", "iscsid.socket"), Pass, Passed, "again"),
        ("a unit on demand", same, |case| inactive(case, "rpc-statd.service", "a"), Pass, Passed, "again"),
        ("an automount's disk", same, automount_without_device, Warn, HostMountMissing, "automount /mnt/a"),
        ("a failed examination", same, failed_examination, Unknown, HostNotExamined, "exit code 1"),
        (
            "a missing disk",
            same,
            |case| _ = after(case, captured!("missing-mount")),
            Block,
            HostMountMissing,
            "/var/lib/longhorn is no longer mounted",
        ),
        (
            "a read-only disk",
            same,
            |case| _ = after(case, captured!("read-only")),
            Block,
            HostMountReadOnly,
            "/var/lib/longhorn has become read-only",
        ),
        ("read-only before", same, always_read_only, Pass, Passed, "mounts again"),
        ("beyond the listed mounts", same, omitted_mounts, Pass, Passed, "mounts again"),
        ("iscsid", same, |case| _ = after(case, captured!("failed-iscsid")), Block, HostUnitFailed, "iscsid.service"),
        ("iscsid had failed before", same, failed_before, Pass, Passed, "mounts again"),
        ("iscsid is starting", same, starting, Unknown, HostUnitFailed, "has not finished starting"),
        ("another unit", same, |case| _ = after(case, captured!("failed-unit")), Warn, HostUnitFailed, "extra.service"),
        ("a kernel", same, |case| _ = after(case, captured!("newer-kernel")), Warn, NewerKernelInstalled, "although"),
        ("that kernel again", same, reported_kernel, Pass, Passed, "mounts again"),
    ];
    vec![Table::new(World::healthy, rows)]
}

//! Runs that examine their host.

use serde_json::{Value, json};

use super::simulation::Simulation;
use super::table::*;
use super::world::{Scene, TARGET};
use crate::api::Phase::{Acting, Draining, Held, Pending, Returning, Verifying};
use crate::api::v1alpha1::{HostDirectory, HostReport, MaintenanceSpec, MissedMount};
use crate::api::{Policy, SourceId};
use crate::run::Rejection;

/// What a pod that examines the host meets.
#[derive(Debug, Clone)]
pub(super) struct FakeHost {
    report: HostReport,
    /// The pod's status, if it does not report.
    status: Option<Value>,
    /// The message with which the API server refuses the pod.
    denial: Option<&'static str>,
}

impl Default for FakeHost {
    fn default() -> Self {
        let (mounts, active) = (vec!["/".into(), "/data".into()], vec!["cron.service".into()]);
        Self { report: HostReport { mounts, active, ..HostReport::default() }, status: None, denial: None }
    }
}

impl Scene {
    /// The status of a new pod that examines the host.
    pub(super) fn examine_host(&mut self, pod: &str) -> Result<Value, String> {
        let FakeHost { report, status, denial } = self.cluster.host.clone();
        if let Some(message) = denial {
            let count = self.rejection.as_ref().map_or(0, |known| known.count) + 1;
            self.rejection = Some(Rejection { pod: pod.to_owned(), message: message.to_owned(), count });
            return Err("403".to_owned());
        }
        let boot_id = self.find(TARGET).ok_or("404")?["status"]["nodeInfo"]["bootID"].as_str().ok_or("no boot")?.into();
        Ok(status.unwrap_or_else(|| ended("Succeeded", 0, &HostReport { boot_id, ..report }.to_json())))
    }
}

fn ended(phase: &str, code: i64, message: &str) -> Value {
    let terminated = json!({"exitCode": code, "message": message});
    json!({"phase": phase, "containerStatuses": [{"restartCount": 0, "state": {"terminated": terminated}}]})
}

pub(super) fn examining(spec: MaintenanceSpec) -> Simulation {
    let uses_kured = spec.action == crate::api::Action::Kured;
    let mut sim = Simulation::new(spec);
    sim.scene.settings.image = Some("maint:1".to_owned());
    sim.scene.settings.gates.remove(&crate::api::GateId::Host);
    if uses_kured {
        quiet_kured(&mut sim.scene);
    }
    sim
}

pub(super) fn report(sim: &mut Simulation) -> &mut HostReport {
    &mut sim.scene.cluster.host.report
}

fn inhibit(sim: &mut Simulation) {
    report(sim).inhibitors = vec!["backup (PID 7): nightly".to_owned()];
}

fn until_blocked(sim: &mut Simulation, reason: &str) {
    for _ in 0..30 {
        if sim.status().findings.iter().any(|finding| finding.reason.as_str() == reason) {
            return;
        }
        sim.advance();
    }
    panic!("never blocked by {reason}: {}", sim.describe());
}

/// Returns the last notification.
fn assert_ends(sim: &mut Simulation, end: &str) -> String {
    sim.run();
    assert_eq!(format!("{} {}", sim.phase(), sim.status().outcome), end, "{}", sim.describe());
    assert_eq!(sim.scene.node_line(), "schedulable");
    sim.assert_nothing_left(end);
    sim.status().outbox.pop().expect("a notification").text
}

const SPECS: [fn() -> MaintenanceSpec; 3] = [reboot, manual_by_kured, program];

#[test]
fn a_healthy_host_causes_no_warning() {
    for spec in SPECS {
        let mut sim = examining(spec());
        let text = assert_ends(&mut sim, "Succeeded Proven");
        assert!(
            text.contains("host examined (2 mounts, 1 systemd unit)") && sim.status().warnings.is_empty(),
            "{text}"
        );
    }
}

#[test]
fn a_report_counts_before_its_pod_has_ended() {
    let mut sim = examining(reboot());
    sim.run_until(Verifying, 1);
    for pod in sim.scene.world.of(SourceId::ActionPods) {
        pod["status"]["phase"] = json!("Running");
    }
    sim.advance();
    assert!(sim.status().host.is_some_and(|host| host.after.is_some()), "{}", sim.describe());
}

#[test]
fn only_a_check_that_is_off_or_has_no_subject_is_skipped_quietly() {
    let rows: [(fn(&mut Scene), &str, bool); 5] = [
        (|scene| scene.settings.action.pod.enabled = false, "[action.pod] is not enabled", false),
        (|scene| _ = scene.settings.gates.insert(crate::api::GateId::Host, Policy::Off), "gate host is off", false),
        (|scene| scene.cluster.host.report.unsupported = "it has no systemd".into(), "it has no systemd", false),
        (|scene| scene.settings.image = None, "maint does not know its own image", true),
        (|scene| scene.cluster.host.report.unsupported = "cannot enter it".into(), "cannot enter it", true),
    ];
    for (change, why, warns) in rows {
        let mut sim = examining(manual_by_kured());
        change(&mut sim.scene);
        let text = assert_ends(&mut sim, "Succeeded Proven");
        assert!(text.contains(&format!("host not examined ({why})")), "{text}");
        let headline = text.lines().next().expect("a headline");
        assert_eq!(headline.contains("not checked: host"), warns, "{text}");
        assert_eq!(sim.status().warnings.len(), usize::from(warns), "{text}");
    }
}

#[test]
fn a_refused_examination_is_repeated_and_then_protects_the_disk() {
    let rows: [fn(&mut FakeHost); 4] = [
        |host| host.denial = Some("failed calling webhook"),
        |host| host.denial = Some("a pod of maint may run only maint's own steps; apply the manifests"),
        |host| host.status = Some(ended("Failed", 2, "")),
        |host| host.status = Some(ended("Failed", 128, "")),
    ];
    for fail in rows {
        let mut sim = examining(reboot());
        sim.scene.settings.run.start_timeout_seconds = 600;
        fail(&mut sim.scene.cluster.host);
        until_blocked(&mut sim, "HostNotExamined");
        assert_eq!(sim.phase(), Pending);

        sim.scene.cluster.host = FakeHost::default();
        sim.run_until(Returning, 0);
        report(&mut sim).mounts.pop();
        sim.run_until(Held, 0);
        assert_eq!(sim.status().outcome.as_str(), "HostMountMissing");
    }
}

#[test]
fn a_mount_that_no_boot_restores_holds_the_run_only_if_it_is_in_use() {
    fn host_path(scene: &mut Scene) {
        let volumes = json!([{"name": "media", "hostPath": {"path": "/mnt/disk/media"}}]);
        scene.world.of(SourceId::TargetPods)[0]["spec"]["volumes"] = volumes;
    }
    fn local_volume(scene: &mut Scene) {
        let volume = json!({"metadata": {"name": "a"}, "spec": {"local": {"path": "/mnt/disk/a"}}});
        scene.world.of(SourceId::PersistentVolumes).push(volume);
    }
    let rows: [(&str, fn(&mut Scene), bool); 5] = [
        ("/mnt/disk", |_| {}, false),
        ("/mnt/dis", host_path, false),
        ("/mnt/disk", host_path, true),
        ("/mnt/disk", local_volume, true),
        ("/var/lib/rancher/k3s/storage", |_| {}, true),
    ];
    for (path, change, is_held) in rows {
        let mut sim = examining(reboot());
        change(&mut sim.scene);
        report(&mut sim).mounts.push(path.into());
        report(&mut sim).manual.push(path.into());
        sim.run_until(Returning, 0);
        assert!(sim.status().warnings[0].contains(path), "{}", sim.describe());

        sim.scene.cluster.host = FakeHost::default();
        sim.run();
        assert_eq!(sim.phase() == Held, is_held, "{path}: {}", sim.describe());
        assert_eq!(sim.status().warnings.concat().contains("neither fstab"), is_held, "a result predicts nothing");
    }
}

#[test]
fn a_disk_that_is_removed_from_fstab_must_return_only_if_it_holds_data() {
    for (path, is_held) in [("/mnt/usb", false), ("/var/lib/rancher", true)] {
        let mut sim = examining(reboot());
        report(&mut sim).mounts.push(path.into());
        report(&mut sim).removable.push(path.into());
        sim.run_until(Returning, 0);

        sim.scene.cluster.host = FakeHost::default();
        report(&mut sim).unmounted = Some(Vec::new());
        sim.run();
        assert_eq!(sim.phase() == Held, is_held, "{path}: {}", sim.describe());
        assert_eq!(sim.status().warnings.concat().contains("fstab no longer lists it"), !is_held, "{}", sim.describe());
    }
}

/// The directory of the pod that [`with_staying_pod`] adds.
const NOTES: &str = "/data/notes";

/// Runs until the node is down, with a pod that stays on it for its host path.
fn with_staying_pod(before: HostDirectory) -> Simulation {
    let pod = json!({
        "metadata": {"name": "notes-0", "namespace": "home", "uid": "notes",
            "ownerReferences": [{"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "notes", "uid": "n", "controller": true}]},
        "spec": {"nodeName": TARGET, "restartPolicy": "Always", "volumes": [{"name": "data", "hostPath": {"path": NOTES}}],
            "containers": [{"name": "notes", "volumeMounts": [{"name": "data", "mountPath": "/notes"}]}]},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
    });
    let mut sim = examining(reboot());
    sim.scene.world.of(SourceId::TargetPods).push(pod);
    report(&mut sim).directories.insert(HostDirectory::key(NOTES), before);
    sim.run_until(Returning, 0);
    sim
}

fn started_early(sim: &mut Simulation, container: &str) {
    report(sim).missed_mounts =
        vec![MissedMount { pod: "notes".into(), container: container.into(), mount: "/data".into() }];
}

#[test]
fn a_pod_that_started_without_its_disk_holds_the_run_until_it_sees_the_disk() {
    for (container, remedy) in [("ab12", "crictl stop ab12"), ("", "kubectl -n home delete pod notes-0")] {
        let mut sim = with_staying_pod(HostDirectory::default());
        report(&mut sim).mounts.pop();
        sim.run_until(Held, 0);

        report(&mut sim).mounts.push("/data".into());
        started_early(&mut sim, container);
        for _ in 0..300 {
            sim.advance();
        }
        assert_eq!((sim.phase(), sim.status().outcome.as_str()), (Held, "PodAwayFromData"), "{}", sim.describe());
        let is_told = |text: &str| text.contains("before /data was mounted") && text.contains(remedy);
        assert!(sim.status().outbox.iter().any(|entry| is_told(&entry.text)), "{:#?}", sim.status().outbox);

        report(&mut sim).missed_mounts.clear();
        sim.run_until(crate::api::Phase::Succeeded, 0);
    }
}

#[test]
fn a_daemon_set_that_started_without_its_disk_holds_no_run() {
    let mut sim = with_staying_pod(HostDirectory::default());
    let pod = sim.scene.world.of(SourceId::TargetPods).iter_mut().find(|pod| pod["metadata"]["uid"] == "notes");
    pod.expect("the pod has stayed")["metadata"]["ownerReferences"][0]["kind"] = json!("DaemonSet");
    started_early(&mut sim, "ab12");
    sim.run();
    assert_eq!(sim.phase(), crate::api::Phase::Succeeded, "{}", sim.describe());
    assert!(!sim.status().warnings.concat().contains("/data"), "{}", sim.describe());
}

#[test]
fn a_directory_that_the_reboot_has_emptied_holds_the_run() {
    let filled = |created_at| HostDirectory { created_at, ..HostDirectory::default() };
    let empty = |created_at, changed_by_pods| HostDirectory { created_at, empty: true, changed_by_pods };
    let rows = [
        ("as before", filled(Some(1)), filled(Some(1)), false),
        ("emptied", filled(Some(1)), empty(Some(1), false), true),
        ("missing", filled(Some(1)), empty(None, false), true),
        ("created again", filled(Some(1)), empty(Some(2), true), true),
        ("created again and filled", filled(Some(1)), filled(Some(2)), true),
        ("cleared by its application", filled(Some(1)), empty(Some(1), true), false),
        ("empty before", empty(Some(1), false), empty(Some(2), false), false),
    ];
    for (name, before, after, is_held) in rows {
        let mut sim = with_staying_pod(before);
        report(&mut sim).directories.insert(HostDirectory::key(NOTES), after);
        sim.run();
        assert_eq!(sim.phase() == Held, is_held, "{name}: {}", sim.describe());
        let is_told = sim.status().outbox.iter().any(|entry| entry.text.contains("/data/notes on node"));
        assert_eq!(is_told, is_held, "{name}");
        if is_held {
            // Only a held run can be accepted, so the hold must not wait for the timeout.
            let instant = |time: &Option<crate::api::Time>| time.as_ref().and_then(crate::api::Time::instant).unwrap();
            let waited = instant(&sim.status().held_at).duration_since(instant(&sim.status().returned_at));
            assert!(waited.as_secs() <= 120, "{name}: {}", sim.describe());
            resume_accept(&mut sim);
            sim.run_until(crate::api::Phase::Succeeded, 0);
            assert!(sim.status().warnings.concat().contains("was emptied"), "{name}: {}", sim.describe());
        }
    }
}

#[test]
fn no_pod_is_created_on_a_node_that_is_off() {
    let mut sim = examining(reboot());
    sim.run_until(Returning, 0);
    report(&mut sim).mounts.pop();
    sim.run_until(Held, 0);
    sim.scene.set_ready(TARGET, false);
    let created = |sim: &Simulation| sim.effects.iter().filter(|effect| *effect == "create-preflight").count();
    let before = created(&sim);
    for _ in 0..200 {
        sim.advance();
    }
    assert!(before > 0 && created(&sim) == before, "{:?}", sim.effects);
}

#[test]
fn a_run_ends_although_an_older_crd_drops_its_reports() {
    let rows: [(fn(&mut Simulation), &str, &str); 2] =
        [(|_| {}, "Succeeded Proven", "host not examined"), (inhibit, "Cancelled StartTimeout", "backup (PID 7)")];
    for spec in SPECS {
        for (change, end, says) in rows {
            let mut sim = examining(MaintenanceSpec { trigger: "manual".into(), ..spec() });
            change(&mut sim);
            while sim.advance() && sim.steps < 1000 {
                let stored = sim.scene.maintenance.as_mut().and_then(|maintenance| maintenance.status.as_mut());
                stored.expect("a status").host = None;
            }
            let text = assert_ends(&mut sim, end);
            assert!(sim.steps < 1000 && text.contains(says), "{text}");
        }
    }
}

#[test]
fn an_examination_without_a_report_never_passes() {
    for status in [ended("Failed", 1, "timed out"), ended("Succeeded", 0, "{\"boo"), json!({"phase": "Running"})] {
        let mut sim = examining(manual());
        sim.scene.settings.run.start_timeout_seconds = 200;
        sim.scene.cluster.host.status = Some(status.clone());
        let text = assert_ends(&mut sim, "Cancelled StartTimeout");
        assert!(text.contains("cannot examine the host") && !sim.effect_line().contains("cordon"), "{text}");

        let mut sim = examining(reboot());
        sim.run_until(Returning, 0);
        sim.scene.cluster.host.status = Some(status);
        sim.run_until(Held, 0);
        assert_eq!(sim.status().outcome.as_str(), "HostNotExamined");
        sim.scene.cluster.host.status = None;
        assert_ends(&mut sim, "Succeeded Proven");
    }
}

#[test]
fn a_busy_host_waits_in_the_queue() {
    for (spec, ends) in
        [(reboot as fn() -> _, true), (manual, false), (manual_by_kured, true), (manual_by_kured, false)]
    {
        let mut sim = examining(spec());
        inhibit(&mut sim);
        until_blocked(&mut sim, "ShutdownInhibited");
        assert_eq!((sim.phase(), sim.scene.node_line().as_str()), (Pending, "schedulable"));
        assert!(sim.status().blocked_since.is_some() && sim.messages().is_empty(), "{}", sim.describe());
        if ends {
            report(&mut sim).inhibitors.clear();
            assert_ends(&mut sim, "Succeeded Proven");
        } else {
            let text = assert_ends(&mut sim, "Cancelled StartTimeout");
            assert!(text.contains("backup (PID 7)"), "{text}");
            assert!(!sim.effect_line().contains("cordon"), "{:?}", sim.effects);
        }
    }
}

#[test]
fn an_inhibitor_from_the_time_of_the_drain_delays_the_action() {
    for spec in [reboot, manual_by_kured] {
        let mut sim = examining(spec());
        sim.run_until(Draining, 0);
        inhibit(&mut sim);
        until_blocked(&mut sim, "ShutdownInhibited");
        assert_eq!((sim.phase(), sim.status().offered_at), (Acting, None));
        report(&mut sim).inhibitors.clear();
        assert_ends(&mut sim, "Succeeded Proven");
    }
}

#[test]
fn a_result_from_before_a_halt_allows_no_action() {
    let mut sim = examining(reboot());
    sim.run_until(Acting, 2);
    assert!(sim.status().intent.is_some() && sim.scene.pods_created.is_empty(), "{}", sim.describe());
    halt(&mut sim);
    sim.run();
    inhibit(&mut sim);
    unhalt(&mut sim);
    until_blocked(&mut sim, "ShutdownInhibited");
    assert_eq!(sim.scene.pods_created, [""; 0]);
}

fn refused() -> Simulation {
    let mut sim = examining(reboot());
    does_not_reboot(&mut sim.scene);
    (sim.scene.cluster.action_fails, sim.scene.cluster.failed_status) = (true, ended("Failed", 1, "Access denied"));
    sim.run_until(Returning, 0);
    sim
}

#[test]
fn a_reboot_that_an_inhibitor_refuses_is_retried_unless_it_is_stopped() {
    let rows: [(fn(&mut Simulation), &str); 3] = [
        (|sim| report(sim).inhibitors.clear(), "Succeeded Proven"),
        (|_| {}, "Failed HandoverTimeout"),
        (cancel, "Cancelled Cancelled"),
    ];
    for (then, end) in rows {
        let mut sim = refused();
        inhibit(&mut sim);
        until_blocked(&mut sim, "ShutdownInhibited");
        (sim.scene.cluster.action_fails, sim.scene.cluster.reboots_after) = (false, Some(4));
        sim.scene.pods_created.clear();
        then(&mut sim);
        assert_ends(&mut sim, end);
        assert_eq!(sim.scene.pods_created.len(), usize::from(end.starts_with("Succeeded")), "{}", sim.describe());
    }
}

#[test]
fn a_command_that_fails_on_an_idle_host_is_not_retried() {
    let mut sim = refused();
    sim.run();
    assert_eq!((sim.phase(), sim.status().outcome.as_str()), (Held, "ActionFailed"));
}

#[test]
fn a_gate_that_only_warns_does_not_blame_the_command_for_an_inhibitor() {
    let mut sim = refused();
    sim.scene.settings.gates.insert(crate::api::GateId::Host, Policy::Warn);
    inhibit(&mut sim);
    sim.run_until(Held, 0);
    let text = sim.status().outbox.pop().expect("a notification").text;
    assert!(text.contains("backup (PID 7)") && !text.contains("fix the reboot command"), "{text}");
}

#[test]
fn a_missing_mount_keeps_the_cordon_until_it_is_back() {
    for spec in SPECS {
        let mut sim = examining(spec());
        sim.run_until(Returning, 0);
        report(&mut sim).mounts.pop();
        sim.run_until(Held, 20);
        assert_eq!((sim.phase(), sim.status().outcome.as_str()), (Held, "HostMountMissing"));
        assert_eq!(sim.scene.node_line(), "cordoned by maint, owned");
        assert!(sim.scene.world.of(SourceId::ActionPods).len() <= 4, "earlier pods are deleted");
        report(&mut sim).mounts.push("/data".into());
        assert_ends(&mut sim, "Succeeded Proven");
    }
}

#[test]
fn a_held_run_names_the_fault_that_is_left() {
    let mut sim = examining(reboot());
    report(&mut sim).active.push("iscsid.service".into());
    sim.run_until(Returning, 0);
    let host = report(&mut sim);
    (host.mounts, host.failed) = (vec!["/".into()], std::mem::take(&mut host.active));
    sim.run_until(Held, 0);
    assert_eq!(sim.status().outcome.as_str(), "HostMountMissing");

    sim.scene.cluster.host.status = Some(ended("Failed", 1, ""));
    until_blocked(&mut sim, "HostNotExamined");
    assert_eq!(sim.phase(), Held, "a failed examination ends no fault");

    sim.scene.cluster.host.status = None;
    report(&mut sim).mounts.push("/data".into());
    sim.run_until(Verifying, 0);
    sim.run_until(Held, 20);
    assert_eq!((sim.phase(), sim.status().outcome.as_str()), (Held, "HostUnitFailed"));
    assert_eq!(sim.scene.node_line(), "cordoned by maint, owned");
    assert_eq!(sim.messages(), "started:info held:critical held:critical");
    let text = sim.status().outbox.pop().expect("a notification").text;
    assert!(text.contains("iscsid.service") && !text.contains("/data"), "{text}");
}

#[test]
fn a_run_that_is_held_by_another_gate_names_the_host_after_that() {
    let clock = crate::api::v1alpha1::StoppedBy { gate: "target".to_owned(), reason: "NodeClockBehind".to_owned() };
    // An earlier release has stored none, and the finding that it could be migrated from has ended.
    for stopped_by in [Some(clock), None] {
        let mut sim = examining(reboot());
        sim.run_until(Verifying, 0);
        report(&mut sim).mounts.pop();
        sim.run_until(Held, 0);
        let stored = sim.scene.maintenance.as_mut().and_then(|maintenance| maintenance.status.as_mut());
        let stored = stored.expect("a status");
        (stored.outcome, stored.stopped_by) = ("NodeClockBehind".into(), stopped_by);
        sim.run_until(Verifying, 0);
        sim.run_until(Held, 0);
        assert_eq!(sim.status().outcome.as_str(), "HostMountMissing");
    }
}

#[test]
fn a_wait_names_the_process_that_inhibits_now() {
    let mut sim = examining(manual());
    inhibit(&mut sim);
    until_blocked(&mut sim, "ShutdownInhibited");
    report(&mut sim).inhibitors = vec!["scrub (PID 8): weekly".to_owned()];
    assert_ends(&mut sim, "Cancelled StartTimeout");
    let findings = format!("{:?}", sim.status().findings);
    assert!(findings.contains("scrub (PID 8)") && !findings.contains("backup (PID 7)"), "{findings}");
}

#[test]
fn the_only_node_is_not_uncordoned_early_without_its_disk() {
    let rows: [(fn(&mut FakeHost), Option<i64>); 3] = [
        (|_| {}, Some(0)),
        (|host| host.report.mounts.clear(), None),
        (|host| host.status = Some(ended("Failed", 1, "")), Some(3)),
    ];
    for (change, uncordoned_after_failures) in rows {
        let mut sim = examining(reboot());
        sim.run_until(Returning, 0);
        sim.scene.world.of(SourceId::Nodes).retain(|node| node["metadata"]["name"] == TARGET);
        change(&mut sim.scene.cluster.host);
        while sim.phase() != Held && sim.scene.node_line() != "schedulable" {
            assert!(sim.advance() && sim.steps < 300, "{}", sim.describe());
        }
        let failures = sim.status().host.map(|host| host.failures);
        assert_eq!(failures.filter(|_| sim.phase() == Verifying), uncordoned_after_failures, "{}", sim.describe());
    }
}

#[test]
fn a_second_reboot_is_examined_too() {
    let mut sim = examining(reboot());
    sim.run_until(crate::api::Phase::Settling, 0);
    report(&mut sim).mounts.pop();
    sim.scene.boot();
    sim.run_until(Verifying, 0);
    sim.run_until(Held, 0);
    assert_eq!(sim.status().outcome.as_str(), "HostMountMissing");
}

#[test]
fn an_accepted_fault_is_in_the_result() {
    let mut sim = examining(reboot());
    sim.run_until(Returning, 0);
    report(&mut sim).mounts.pop();
    sim.run_until(Held, 0);
    sim.edit_spec(|spec| spec.resume = super::simulation::operator_command(true));
    assert!(assert_ends(&mut sim, "Succeeded AcceptedUnproven").contains("/data is no longer mounted"));
}

#[test]
fn a_failed_unit_warns_and_a_newer_kernel_warns_once() {
    let mut sim = examining(manual());
    sim.run_until(Returning, 0);
    let host = report(&mut sim);
    (host.failed, host.newer_kernel) = (std::mem::take(&mut host.active), "6.9".into());
    let text = assert_ends(&mut sim, "Succeeded Proven");
    assert!(["2 warnings", "cron.service", "although 6.9"].iter().all(|part| text.contains(part)), "{text}");
    for (kernel, warnings) in [("6.9", 0), ("6.10", 1)] {
        let mut earlier = json!(sim.scene.maintenance);
        (earlier["metadata"]["name"], earlier["metadata"]["uid"]) = (json!("earlier"), json!("uid-earlier"));
        sim.scene.others = vec![earlier];
        sim.request_again(manual());
        report(&mut sim).newer_kernel = kernel.into();
        assert_ends(&mut sim, "Succeeded Proven");
        assert_eq!(sim.status().warnings.len(), warnings, "{kernel}");
    }
}

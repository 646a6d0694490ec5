//! The examination of the hosts around a power cycle.

use super::*;
use crate::api::SourceId::{ActionPods, ConfigMaps, Nodes, StatefulSets, TargetPods};
use crate::api::v1alpha1::{HostFile, HostReport};
use crate::facts::ShutdownPolicy;
use crate::gates::host::unread_hosts;
use crate::gates::testing::Case;
use crate::scheduling::requests::due;

/// A leader whose writes take effect, and whose pods report at once.
struct Site {
    leader: Leader,
    /// The mounts of `worker2`, or `None` if its examination fails. The other nodes have all theirs.
    mounts: Option<&'static [&'static str]>,
    /// Whether `worker2` has `/var/run/reboot-required`.
    needs_reboot: bool,
    /// Whether `/srv` was mounted by hand, so that it must return only if it holds data.
    is_manual: bool,
    /// The paths of fstab that are not mounted, if known.
    unmounted: Option<Vec<String>>,
    examinations: usize,
    bound: Vec<String>,
    is_lifted: bool,
}

const ALL: &[&str] = &["/", "/srv"];

impl Site {
    /// The hosts have been examined.
    fn new() -> Self {
        let mut leader = Leader::new();
        leader.mutate = |case| {
            (case.settings.image, case.settings.action.pod.enabled) = (Some("maint:1".to_owned()), true);
            (case.settings.mode, case.settings.monitor.post_check_timeout_seconds) = (crate::config::Mode::Auto, 6);
            let value = ShutdownPolicy {
                uid: "uid".to_owned(),
                resource_version: "1".to_owned(),
                since: None,
                has_parameter: true,
            };
            case.facts.shutdown_policy = Observation::Known { value, at: now() };
        };
        let map = |name| json!({"metadata": {"name": name, "namespace": "maint"}, "data": {}});
        *leader.world.of(ConfigMaps) = vec![map("maint-control"), map("maint-state")];

        let mut site = Self {
            leader,
            mounts: Some(ALL),
            needs_reboot: false,
            is_manual: false,
            unmounted: None,
            examinations: 0,
            bound: Vec::new(),
            is_lifted: false,
        };
        site.wait(20);
        assert_eq!((std::mem::take(&mut site.examinations), site.leader.world.of(ActionPods).len()), (3, 0));

        // A post-check takes the facts for stale half a minute after this.
        site.leader.seconds = 0;
        site
    }

    fn state(&mut self) -> &mut Value {
        &mut self.leader.world.named(ConfigMaps, "maint-state")["data"]
    }

    /// Polls every two seconds.
    fn wait(&mut self, seconds: i64) {
        for _ in 0..seconds / 2 {
            self.leader.seconds += 1;
            let step = self.leader.poll();
            for (key, text) in step.state {
                self.state()[key] = json!(text);
            }
            for pod in &step.examinations {
                self.examine(pod);
            }
            let is_ended = |pod: &Value| step.ended_pods.iter().any(|one| pod["metadata"]["name"] == *one.name);
            self.leader.world.of(ActionPods).retain(|pod| !is_ended(pod));

            for binding in step.bindings {
                self.leader.world.named(TargetPods, &binding.pod.name)["spec"]["nodeName"] = json!(binding.node);
                self.bound.push(binding.pod.name);
            }
            self.is_lifted |= step.lift.is_some();
        }
    }

    fn examine(&mut self, NodePod { name, node }: &NodePod) {
        let boot_id = self.leader.node(node)["status"]["nodeInfo"]["bootID"].as_str().unwrap().to_owned();
        let (phase, terminated) = match if node == "worker2" { self.mounts } else { Some(ALL) } {
            Some(mounts) => {
                let manual = mounts.iter().skip(1).filter(|_| self.is_manual).map(|&path| path.to_owned()).collect();
                let removable = mounts.iter().skip(1).map(|&path| path.to_owned()).collect();
                let unmounted = self.unmounted.clone();
                let mounts = mounts.iter().map(|&path| path.to_owned()).collect();
                let reboot_required =
                    Some(HostFile { written_at: (self.needs_reboot && node == "worker2").then_some(1) });
                let report = HostReport {
                    boot_id,
                    mounts,
                    manual,
                    removable,
                    unmounted,
                    reboot_required,
                    ..HostReport::default()
                };
                ("Succeeded", json!({"exitCode": 0, "message": report.to_json()}))
            }
            None => ("Failed", json!({"exitCode": 1, "reason": "Error"})),
        };
        self.examinations += 1;
        self.leader.world.of(ActionPods).push(json!({
            "metadata": {"name": name, "namespace": "maint-actions", "labels": {"maint.dev/action": "preflight"}},
            "spec": {"nodeName": node},
            "status": {"phase": phase, "containerStatuses": [{"restartCount": 0, "state": {"terminated": terminated}}]},
        }));
    }

    /// Stops `photos`, which has a path on `/srv`, and `web` on the same node.
    fn shut_down(&mut self) {
        let boots: serde_json::Map<_, _> =
            NODES.iter().map(|&name| (name.to_owned(), json!(format!("boot-{name}")))).collect();
        let stopped = |name: &str, paths: &[&str]| {
            let workload = json!({"namespace": "shop", "kind": "ReplicaSet", "name": name});
            json!({"workload": workload, "name": "old", "node": "worker2", "template": "", "needsNode": true, "hostPaths": paths})
        };
        self.leader.world.named(ConfigMaps, "maint-control")["data"] = json!({
            "shutdown": json!({"by": "anna", "since": ago(100), "boots": boots, "hasPolicy": true}).to_string(),
            "shutdown-pods":
                json!({"since": ago(100), "pods": [stopped("photos", &["/srv/photos"]), stopped("web", &[])]}).to_string(),
        });

        let pending = ["photos", "web"].map(|name| {
            let mut pod = crate::testing::pod(name);
            pod["metadata"]["ownerReferences"][0]["name"] = json!(name);
            (pod["spec"], pod["status"]) = (json!({}), json!({"phase": "Pending"}));
            pod
        });
        self.leader.world.set(TargetPods, &pending);
        self.leader.world.of(StatefulSets).clear();
        self.wait(10);
    }

    fn power_cycle(&mut self, mounts: Option<&'static [&'static str]>) {
        self.mounts = mounts;
        for node in NODES {
            self.leader.boots(node);
        }
    }

    fn notified(&self) -> String {
        self.leader.notifications().join("\n")
    }
}

/// The trigger in mode `observe`, with a window that opens ten hours after the test's start. `worker3` is ignored.
fn with_trigger(case: &mut Case) {
    let start = crate::api::after(now(), 10 * 3600).strftime("%H:%M");
    case.settings = crate::testing::settings(&format!(
        "requests.reboot_required = true\naction.pod.enabled = true\nlimits.ignore_nodes = ['worker3']\n\
         windows = [{{ name = 'night', days = 'mon-sun', start = '{start}', duration = '3h', zone = 'UTC' }}]"
    ));
    case.settings.image = Some("maint:1".to_owned());
}

impl Site {
    fn with_trigger() -> Self {
        let mut site = Self::new();
        site.leader.mutate = with_trigger;
        // A server is never ignored.
        make_worker(site.leader.node("worker3"));
        site
    }

    fn case(&mut self) -> Case {
        let mut case = self.leader.world.case();
        with_trigger(&mut case);
        case
    }

    fn requested(&mut self) -> Vec<String> {
        let case = self.case();
        due(&case.facts, &case.settings, now()).iter().map(|request| request.node.metadata.name.clone()).collect()
    }

    fn skip_to(&mut self, minutes: i64) {
        self.leader.seconds = minutes * 60;
        self.wait(20);
    }
}

#[test]
#[ignore = "long"]
fn the_file_is_read_a_few_times_a_day_and_shortly_before_the_window() {
    let mut site = Site::with_trigger();
    let mut times = Vec::new();
    for minutes in (10..24 * 60).step_by(10) {
        site.skip_to(minutes);
        match std::mem::take(&mut site.examinations) {
            0 => {}
            pods => times.push((minutes, pods)),
        }
    }
    // The window is open from minute 600 to 780.
    assert_eq!(times, [(360, 2), (590, 2), (650, 2), (710, 2), (770, 2), (1130, 2)]);
}

#[test]
fn a_halt_does_not_hide_the_file() {
    let mut site = Site::with_trigger();
    let halt = json!({"by": "anna", "reason": "storm", "since": ago(0)}).to_string();
    site.leader.world.named(ConfigMaps, "maint-control")["data"]["halt"] = json!(halt);

    site.needs_reboot = true;
    site.skip_to(400);
    assert_eq!(site.requested(), ["worker2"]);
}

#[test]
fn the_file_requests_one_boot_and_a_host_that_fails_is_reported() {
    let mut site = Site::with_trigger();
    site.needs_reboot = true;
    assert_eq!(site.requested(), [""; 0]);
    site.skip_to(400);
    assert_eq!(site.requested(), ["worker2"]);

    site.leader.boots("worker2");
    assert_eq!(site.requested(), [""; 0]);
    site.wait(40);
    assert!(site.state()["hosts"].as_str().unwrap().contains("earlier-boot"));
    assert_eq!(site.requested(), [""; 0]);

    let mut site = Site::with_trigger();
    site.mounts = None;
    site.skip_to(400);
    site.wait(120);
    let mut case = site.case();
    assert!(
        matches!(&unread_hosts(&case.facts, &case.settings)[..], [("worker2", why)] if why.contains("its pod failed"))
    );
    let headline = crate::preview::forecast(&mut case.facts, &case.settings, None, now()).headline;
    assert!(headline.ends_with(": worker2 could not be evaluated."), "{headline}");
}

#[test]
fn a_request_whose_file_is_gone_does_not_return() {
    let mut site = Site::with_trigger();
    site.needs_reboot = true;
    site.skip_to(400);

    site.needs_reboot = false;
    site.leader.world.of(SourceId::Maintenances).push(json!({"metadata": {"name": "a"},
        "spec": {"nodeName": "worker2", "trigger": "unattended", "cause": "reboot-required"},
        "status": {"phase": "Cancelled", "outcome": "WishWithdrawn", "stepStartedAt": ago(-410 * 60)}}));
    assert_eq!(site.requested(), [""; 0]);

    site.skip_to(411);
    assert!(!site.state()["hosts"].as_str().unwrap().contains("rebootFile"));
}

#[test]
fn an_idle_host_is_examined_once_a_day_and_not_in_a_halt() {
    let mut site = Site::new();
    site.leader.seconds += 80_000;
    site.wait(20);
    assert_eq!(site.examinations, 0);

    site.leader.seconds += 7_000;
    let halt = json!({"by": "anna", "reason": "storm", "since": ago(0)}).to_string();
    site.leader.world.named(ConfigMaps, "maint-control")["data"]["halt"] = json!(halt);
    site.wait(20);
    assert_eq!(site.examinations, 0);

    site.leader.world.named(ConfigMaps, "maint-control")["data"] = json!({});
    site.wait(20);
    assert_eq!(site.examinations, 3);
}

#[test]
fn the_post_check_names_a_disk_that_a_plain_power_cut_has_lost() {
    let mut site = Site::new();
    site.power_cycle(Some(&["/"]));
    site.wait(10);
    let notified = site.notified();
    assert!(
        notified.contains("post-check failed: hosts") && notified.contains("/srv is no longer mounted on node worker2"),
        "{notified}"
    );

    site.mounts = Some(ALL);
    site.wait(16);
    assert!(
        site.notified().contains("hosts with their mounts again: worker1, worker2, worker3"),
        "{}",
        site.notified()
    );
}

#[test]
fn a_post_check_waits_for_a_service_that_has_not_seen_the_boot() {
    let mut site = Site::new();
    site.power_cycle(Some(&["/"]));
    let mut case = site.leader.world.case();
    (site.leader.mutate)(&mut case);

    let Case { facts, settings, now, .. } = &case;
    let found = crate::post_check::examine(&PostCheckInput { facts, settings, nodes: &[], is_dump: false, now: *now });
    assert!(found.lines.iter().any(|line| line.reason == Reason::HostNotExamined), "{:?}", found.about_hosts());
}

#[test]
fn a_post_check_does_not_pass_without_a_report_and_says_where_none_is_expected() {
    let mut site = Site::new();
    site.power_cycle(None);
    site.wait(10);
    assert!(site.notified().contains("cannot examine the host of node worker2"), "{}", site.notified());
    assert!(!site.notified().contains("post-check passed"), "{}", site.notified());

    site.leader.mutate = |_| {};
    site.wait(10);
    assert!(site.notified().contains("hosts not examined ([action.pod] is not enabled)"), "{}", site.notified());
}

#[test]
fn only_the_pod_on_a_missing_disk_waits_and_starts_when_that_is_mounted() {
    let mut site = Site::new();
    site.shut_down();
    assert_eq!(site.examinations, 3, "a shutdown renews the reports");

    site.power_cycle(Some(&["/"]));
    site.wait(20);
    assert_eq!((&site.bound[..], site.notified().contains("disk is missing")), (&["web".to_owned()][..], false));

    site.wait(1_800);
    assert_eq!((site.bound.len(), site.is_lifted), (1, false));
    assert_eq!(site.state()["shutdown-waiting"], "^(shop/photos-[a-z0-9]{5})$");
    assert_eq!(site.state()["shutdown-released"], json!(ago(100)));
    let notified = site.notified();
    assert!(
        notified.contains("/srv on worker2; waiting: shop/photos") && notified.contains("no longer safe"),
        "{notified}"
    );

    site.mounts = Some(ALL);
    site.wait(310);
    assert_eq!((&site.bound[..], site.is_lifted), (&["web".to_owned(), "photos".to_owned()][..], true));
}

#[test]
fn each_waiting_pod_is_named_with_its_own_cause() {
    let mut site = Site::new();
    site.shut_down();
    let stored = &mut site.leader.world.named(ConfigMaps, "maint-control")["data"]["shutdown-pods"];
    let mut record: Value = serde_json::from_str(stored.as_str().unwrap()).unwrap();
    record["pods"][1]["node"] = json!("worker3");
    record["pods"][1]["hostPaths"] = json!(["/srv/web"]);
    *stored = json!(record.to_string());

    site.mounts = Some(&["/"]);
    site.leader.node("worker3")["status"]["conditions"][0]["status"] = json!("Unknown");
    site.leader.boots("worker1");
    site.leader.boots("worker2");
    site.wait(1_200);

    let notified = site.notified();
    assert!(
        notified.contains("/srv on worker2; waiting: shop/photos") && !notified.contains("shop/photos, shop/web"),
        "{notified}"
    );
    assert!(notified.contains("not Ready: worker3; waiting: shop/web"), "{notified}");
}

#[test]
fn an_examination_that_keeps_failing_delays_a_pod_by_five_minutes() {
    let mut site = Site::new();
    site.shut_down();
    site.power_cycle(None);
    site.wait(290);
    assert_eq!(site.bound, ["web"]);

    site.wait(30);
    assert_eq!((site.bound.len(), site.is_lifted), (2, true));
}

#[test]
fn a_disk_that_was_missing_stays_so_until_a_report_has_it() {
    let mut site = Site::new();
    site.shut_down();
    site.power_cycle(Some(&["/"]));
    site.wait(100);

    site.power_cycle(None);
    site.wait(1_800);
    assert_eq!((site.bound.len(), site.is_lifted), (1, false));
}

#[test]
fn examinations_that_failed_before_the_start_do_not_count() {
    let mut site = Site::new();
    site.shut_down();
    site.mounts = None;
    site.leader.boots("worker2");
    site.wait(900);

    site.mounts = Some(&["/"]);
    site.leader.boots("worker1");
    site.leader.boots("worker3");
    site.wait(900);
    assert_eq!((&site.bound[..], site.is_lifted), (&["web".to_owned()][..], false));
}

#[test]
fn a_pod_waits_for_a_node_that_returns_after_a_forced_start_and_then_for_its_disk() {
    let mut site = Site::new();
    site.shut_down();
    let ready = site.leader.node("worker2")["status"]["conditions"][0].clone();
    site.leader.node("worker2")["status"]["conditions"][0]["status"] = json!("Unknown");
    site.leader.boots("worker1");
    site.leader.boots("worker3");
    site.wait(1_200);
    assert!(
        !site.is_lifted && site.notified().contains("not Ready: worker2; waiting: shop/photos"),
        "{}",
        site.notified()
    );
    assert_eq!(site.state()["shutdown-waiting"], "^(shop/photos-[a-z0-9]{5}|shop/web-[a-z0-9]{5})$");

    site.leader.node("worker2")["status"]["conditions"][0] = ready;
    site.mounts = Some(&["/"]);
    site.leader.boots("worker2");
    site.wait(600);
    assert!(
        !site.bound.contains(&"photos".to_owned()) && site.notified().contains("a disk is missing"),
        "{}",
        site.notified()
    );
}

#[test]
fn a_post_check_that_was_accepted_before_a_shutdown_does_not_cover_its_lost_disk() {
    let mut site = Site::new();
    site.leader.boots("worker1");
    site.wait(2);
    site.leader.reports[0].spec.accepted = Some(Acceptance { round: 1, ..Acceptance::default() });
    site.shut_down();
    site.power_cycle(Some(&["/"]));
    site.wait(10);

    site.state()["shutdown-ended"] = json!(ago(100));
    site.leader.seconds = 0;
    site.wait(10);
    let post_check = site.leader.reports.iter().find(|report| report.spec.kind == "post-check").unwrap();
    assert!(post_check.status.as_ref().unwrap().message.contains("HostMountMissing"), "{:?}", post_check.status);
}

#[test]
fn the_post_check_fails_for_a_manual_mount_that_only_a_stopped_pod_used() {
    let mut site = Site::new();
    site.is_manual = true;
    site.shut_down();
    site.power_cycle(Some(&["/"]));
    site.wait(10);

    site.state()["shutdown-ended"] = json!(ago(100));
    site.leader.seconds = 0;
    site.wait(10);
    let post_check = site.leader.reports.iter().find(|report| report.spec.kind == "post-check").unwrap();
    assert!(post_check.status.as_ref().unwrap().message.contains("HostMountMissing"), "{:?}", post_check.status);
}

#[test]
fn a_lost_disk_passes_only_if_it_is_unused_and_removed_from_fstab() {
    let rows = [
        ("removed", Some(vec![]), false, false),
        ("still listed", Some(vec!["/srv".to_owned()]), false, true),
        ("fstab is unknown", None, false, true),
        ("a stopped pod uses it", Some(vec![]), true, true),
    ];
    for (name, unmounted, is_used, blocks) in rows {
        let mut site = Site::new();
        if is_used {
            site.shut_down();
        }
        site.unmounted = unmounted;
        site.power_cycle(Some(&["/"]));
        site.wait(10);

        if is_used {
            site.state()["shutdown-ended"] = json!(ago(100));
            site.leader.seconds = 0;
        }
        site.wait(10);
        let post_check = site.leader.reports.iter().find(|report| report.spec.kind == "post-check").unwrap();
        let status = post_check.status.as_ref().unwrap();
        assert_eq!(status.message.contains("HostMountMissing"), blocks, "{name}: {status:?}");
    }
}

#[test]
fn a_post_check_names_a_host_that_it_leaves_out() {
    let mut site = Site::new();
    // Both become workers, because a server is part of every check.
    for node in ["worker2", "worker3"] {
        let node = site.leader.world.named(Nodes, node);
        node["metadata"]["labels"] = json!({});
        node["metadata"]["annotations"].as_object_mut().unwrap().retain(|key, _| key.starts_with("maint.dev/"));
        node["status"]["conditions"].as_array_mut().unwrap().retain(|condition| condition["type"] != "EtcdIsVoter");
    }

    site.leader.boots("worker2");
    site.wait(26);
    assert!(site.notified().contains("hosts not examined (not part of this check): worker3"), "{}", site.notified());
}

#[test]
fn a_pod_on_a_network_share_does_not_wait_for_a_node_that_is_away() {
    for is_on_share in [false, true] {
        let mut site = Site::new();
        site.shut_down();
        let stored = &mut site.leader.world.named(ConfigMaps, "maint-control")["data"]["shutdown-pods"];
        let share = format!("\"isOnShare\":{is_on_share}");
        *stored = json!(stored.as_str().unwrap().replace("\"needsNode\":true", &share));

        site.leader.node("worker2")["status"]["conditions"][0]["status"] = json!("Unknown");
        site.state()["shutdown-starting"] = json!(ago(100));
        site.wait(200);
        assert_eq!(site.is_lifted, is_on_share);
    }
}

#[test]
fn a_failed_list_of_the_pods_is_repeated() {
    let mut site = Site::new();
    assert!(!site.leader.memory.hosts.is_busy());

    site.leader.mutate = |case| {
        (case.settings.image, case.settings.action.pod.enabled) = (Some("maint:1".to_owned()), true);
        case.facts.action_pods = crate::testing::failed(crate::facts::FailureKind::Timeout);
    };
    site.wait(2);
    assert!(site.leader.memory.hosts.sources().any(|source| source == ActionPods));
}

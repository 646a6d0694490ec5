//! Which workloads and devices the post-check attributes to the boot of `worker2`.

use super::*;
use crate::api::SourceId::{DaemonPods, DaemonSets, Maintenances, Nodes, ReplicaSets, StatefulSets, WorkloadPods};
use Status::{Block, Pass, Warn};

const BOOT: i64 = 1_500;
const WEEK: i64 = 604_800;
const GPU: &str = "gpu.intel.com/i915";

fn rebooted() -> World {
    let mut world = world();
    for (name, age) in [("worker1", 4 * WEEK), ("worker2", BOOT), ("worker3", 4 * WEEK)] {
        world.named(Nodes, name)["status"]["conditions"][0]["lastTransitionTime"] = json!(ago(age));
    }
    world
}

fn ready(created: i64) -> Value {
    let mut pod = crate::testing::pod("a");
    pod["metadata"]["creationTimestamp"] = json!(ago(created));
    pod["spec"]["restartPolicy"] = json!("Always");
    pod["spec"]["containers"] = json!([{"resources": {"limits": {GPU: "1"}}}]);
    pod
}

fn pending(created: i64) -> Value {
    let mut pod = ready(created);
    pod["spec"]["nodeName"] = Value::Null;
    pod["status"] = json!({"phase": "Pending",
        "conditions": [{"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}]});
    pod
}

fn failing(created: i64, since: i64, restarts: i64) -> Value {
    let mut pod = ready(created);
    pod["status"] = json!({"phase": "Running", "containerStatuses": [{"restartCount": restarts}],
        "conditions": [{"type": "ContainersReady", "status": "False", "lastTransitionTime": ago(since)}]});
    pod
}

fn ended(reason: &str) -> Value {
    let mut pod = ready(WEEK);
    pod["status"] = json!({"phase": "Failed", "reason": reason});
    pod
}

fn shut_down(finished: i64) -> Value {
    let mut pod = ended("Terminated");
    pod["status"]["containerStatuses"] =
        json!([{"restartCount": 0, "state": {"terminated": {"exitCode": 0, "finishedAt": ago(finished)}}}]);
    pod
}

/// Gives the pods a controller of this kind with one replica, or none.
fn with_pods(kind: Option<&str>, pods: &[Value]) -> World {
    let mut world = rebooted();
    for mut pod in pods.iter().cloned() {
        pod["metadata"]["ownerReferences"] =
            json!(kind.map(|kind| [json!({"kind": kind, "name": "web", "controller": true})]));
        world.of(WorkloadPods).push(pod);
    }
    if let Some(kind) = kind {
        let set = json!({"metadata": {"name": "web", "namespace": "shop"}, "spec": {}, "status": {}});
        world.of(if kind == "ReplicaSet" { ReplicaSets } else { StatefulSets }).push(set);
    }
    world
}

fn assert_line(row: &str, world: &mut World, id: &str, status: Status, part: &str) {
    let found = check(&world.case(), &[], false);
    let line = line(&found, id);
    assert!(line.status == status && line.message.contains(part), "{row}: {line:?}");
    assert_eq!(found.verdict == Verdict::Blocked, status == Block, "{row}: {found:?}");
}

#[test]
fn a_workload_blocks_only_if_the_boot_broke_it() {
    let (lost, unknown, old) = ("from the boot of worker2", onset::UNKNOWN, "1 workload failing for other reasons");
    let rejected = || ended("UnexpectedAdmissionError");
    let rows = [
        ("rejected, and its successor waits", vec![rejected(), pending(BOOT - 60)], Block, lost),
        ("out of a resource", vec![ended("OutOfhugepages-2Mi"), pending(BOOT - 60)], Block, lost),
        ("rejected, and its successor fails", vec![rejected(), failing(BOOT, BOOT, 3)], Block, lost),
        ("rejected and replaced", vec![rejected(), ready(BOOT - 60)], Pass, "no workload lacks"),
        ("rejected without a successor", vec![rejected()], Warn, "UnexpectedAdmissionError"),
        ("rejected at an earlier boot", vec![rejected(), pending(WEEK - 60)], Pass, old),
        ("evicted for another reason", vec![ended("Evicted"), pending(BOOT)], Warn, unknown),
        ("ended by this shutdown", vec![shut_down(BOOT + 120), pending(BOOT)], Block, lost),
        ("ended before a long downtime", vec![shut_down(BOOT + 7_200), pending(BOOT)], Block, lost),
        ("ended by an earlier shutdown", vec![shut_down(WEEK - 60), pending(BOOT)], Warn, unknown),
        ("Pending for a week", vec![pending(WEEK)], Pass, old),
        ("an excused workload is named", vec![pending(WEEK)], Pass, " shop/web)"),
        ("Pending since the node may have gone down", vec![pending(BOOT + 7_200)], Warn, unknown),
        ("Pending since the boot", vec![pending(BOOT)], Warn, unknown),
        ("failing since the boot", vec![failing(WEEK, BOOT, 8)], Block, lost),
        ("failing before the boot", vec![failing(WEEK, BOOT + 7_200, 8)], Pass, old),
        ("an old crash loop", vec![failing(WEEK, BOOT + 7_200, 2_000)], Pass, old),
        ("an old crash loop that failed again after the boot", vec![failing(WEEK, 20, 2_000)], Warn, unknown),
        ("many restarts, and failing since the boot", vec![failing(WEEK, BOOT - 10, 130)], Warn, unknown),
        ("a crash loop that may be older", vec![failing(WEEK, 20, 40)], Warn, unknown),
        ("a new pod fails", vec![failing(BOOT, BOOT, 3)], Warn, unknown),
        ("no pod", vec![], Warn, "has created no replacement"),
    ];
    for (row, pods, status, part) in rows {
        for kind in ["ReplicaSet", "StatefulSet"] {
            assert_line(row, &mut with_pods(Some(kind), &pods), "pods", status, part);
        }
    }
    let bare = [
        (rejected(), Warn, "Pod shop/a lacks pods"),
        (failing(WEEK, BOOT, 8), Block, lost),
        (pending(WEEK), Pass, old),
        (ended("Evicted"), Pass, "no workload lacks"),
    ];
    for (pod, status, part) in bare {
        assert_line("without a controller", &mut with_pods(None, &[pod]), "pods", status, part);
    }
}

#[test]
fn a_new_pod_that_never_starts_blocks_if_its_deployment_was_available_until_the_boot() {
    // The age of the ReplicaSet, and of the Deployment's condition.
    let rows = [
        ("available until the boot", WEEK, BOOT + 60, Block, "from the boot of worker2"),
        ("unavailable for a week", WEEK, WEEK, Warn, onset::UNKNOWN),
        ("briefly Ready after each crash", WEEK, 20, Warn, onset::UNKNOWN),
        ("rolled out after the boot", BOOT - 120, BOOT - 120, Warn, onset::UNKNOWN),
    ];
    for (row, template, unavailable, status, part) in rows {
        let mut world = with_pods(Some("ReplicaSet"), &[failing(BOOT - 120, BOOT - 120, 0)]);
        let pod = &mut world.named(WorkloadPods, "a")["metadata"];
        (pod["labels"]["pod-template-hash"], pod["ownerReferences"][0]["name"]) = (json!("7d"), json!("web-7d"));
        let set = &mut world.named(ReplicaSets, "web")["metadata"];
        (set["name"], set["creationTimestamp"]) = (json!("web-7d"), json!(ago(template)));
        let condition = json!({"type": "Available", "status": "False", "lastTransitionTime": ago(unavailable)});
        world.of(SourceId::WorkloadDeployments).push(json!({"metadata": {"name": "web", "namespace": "shop"},
            "spec": {"template": {"spec": {}}}, "status": {"conditions": [condition]}}));
        assert_line(row, &mut world, "pods", status, part);
        let selected = crate::gates::follow_up::selections(
            SourceId::WorkloadDeployments,
            &world.case().facts,
            &world.case().settings,
        );
        assert_eq!(selected, [("shop".to_owned(), String::new())]);
    }
}

#[test]
fn an_old_boot_only_warns_once_another_node_has_booted() {
    for (other_boot, status) in [(BOOT, Warn), (WEEK - 5, Block), (4 * WEEK, Block)] {
        let mut world = with_pods(Some("ReplicaSet"), &[failing(3 * WEEK, WEEK, 8)]);
        for (name, age) in [("worker1", other_boot), ("worker2", WEEK)] {
            world.named(Nodes, name)["status"]["conditions"][0]["lastTransitionTime"] = json!(ago(age));
        }
        assert_line("a workload", &mut world, "pods", status, "from the boot of worker2");
        let mut pod = failing(3 * WEEK, WEEK, 8);
        pod["metadata"]["namespace"] = json!("kube-system");
        pod["metadata"]["ownerReferences"] = json!([{"kind": "DaemonSet", "name": "svclb", "controller": true}]);
        world.of(DaemonSets).push(daemon_set("svclb", 0, 1, (1, 1)));
        world.of(DaemonPods).push(pod);
        assert_line("a DaemonSet", &mut world, "daemon-sets", status, "svclb");
    }
}

#[test]
fn pods_that_were_not_read_are_never_called_healthy() {
    let mut case = rebooted().case();
    case.facts.workload_pods = Observation::NotQueried;
    assert_eq!(line(&check(&case, &[], false), "pods").status, Status::Unknown);
    let dump = check(&case, &[], true);
    assert!(dump.possible_losses().any(|line| line.message.starts_with("pods were not checked")), "{dump:?}");
    case.settings.workloads.set_large_above(2);
    let large = check(&case, &[], false);
    assert!(line(&large, "pods").message.starts_with("pods were not checked"));
    for id in ["pods", "unclean-stop", "load-balancers"] {
        assert_eq!(line(&large, id).status, Status::NotApplicable, "{id}");
        assert!(crate::post_check::not_checked(&large.lines).contains(id), "{id}");
    }
    assert!(line(&dump, "pods").is_skipped());
}

#[test]
fn a_broken_workload_blocks_although_the_capacity_check_is_off() {
    let mut case = with_pods(Some("ReplicaSet"), &[failing(WEEK, BOOT, 8)]).case();
    case.settings.workloads.capacity_max_nodes = 0;
    assert_eq!(line(&check(&case, &[], false), "pods").status, Block);
}

#[test]
fn a_dump_without_controllers_is_judged_by_its_pods() {
    for (pod, status, part) in
        [(failing(WEEK, BOOT, 8), Block, "boot of worker2"), (ready(WEEK), Pass, "only existing")]
    {
        let mut case = with_pods(Some("ReplicaSet"), &[pod]).case();
        case.facts.replica_sets = Observation::NotQueried;
        let found = check(&case, &[], true);
        assert!(line(&found, "pods").status == status && line(&found, "pods").message.contains(part), "{found:?}");
    }
}

#[test]
fn an_unscheduled_daemon_set_pod_blocks_unless_it_is_unrelated_to_the_boot() {
    let rows = [
        ("Pending before the boot", WEEK, BOOT + 7_200, Warn, "1 failing regardless of the boot"),
        ("it has never run", 600, 599, Warn, "1 failing regardless of the boot"),
        ("Pending since the boot", WEEK, BOOT, Block, onset::UNKNOWN),
    ];
    for (row, set_created, created, status, part) in rows {
        let (mut world, mut set, mut pod) = (rebooted(), daemon_set("svclb", 0, 1, (1, 1)), pending(created));
        set["metadata"]["creationTimestamp"] = json!(ago(set_created));
        pod["metadata"]["namespace"] = json!("kube-system");
        pod["metadata"]["ownerReferences"] = json!([{"kind": "DaemonSet", "name": "svclb", "controller": true}]);
        pod["spec"]["nodeSelector"] = json!({"kubernetes.io/hostname": "worker2"});
        world.of(DaemonSets).push(set);
        world.of(DaemonPods).push(pod);
        assert_line(row, &mut world, "daemon-sets", status, part);
    }
}

#[test]
fn a_missing_device_is_named() {
    let (none, gpus) = (|| json!({"hugepages-2Mi": "0"}), |amount: i64| json!({GPU: amount.to_string()}));
    // The capacity, the allocatable amount, the amount before the last run, and the pods.
    let rows = [
        ("healthy", gpus(1), gpus(1), Some(1), vec![pending(BOOT)], Pass, "no device is known to be missing"),
        ("fewer than before the run", gpus(1), gpus(1), Some(2), vec![], Warn, "offered 2 of gpu.intel.com/i915"),
        ("no longer listed", none(), none(), Some(1), vec![], Warn, "and offers 0 now"),
        ("unhealthy", gpus(1), gpus(0), None, vec![], Warn, "offers only 0 of its 1 gpu.intel.com/i915"),
        ("listed with 0", gpus(0), gpus(0), None, vec![], Pass, "listed with 0: gpu.intel.com/i915 on worker2"),
        ("its pod was rejected", none(), none(), None, vec![ended("OutOfgpu")], Warn, "which its pod shop/a requests"),
        ("a pod waits", gpus(0), gpus(0), None, vec![pending(BOOT)], Warn, "no node offers gpu.intel.com/i915 to pod"),
        ("the node was down for long", gpus(0), gpus(0), None, vec![pending(WEEK)], Warn, "no node offers"),
        ("a pod has always waited", none(), none(), None, vec![pending(WEEK)], Pass, "no device is known"),
    ];
    for (row, capacity, allocatable, before, pods, status, part) in rows {
        let mut world = with_pods(None, &pods);
        let node = &mut world.named(Nodes, "worker2")["status"];
        (node["capacity"], node["allocatable"]) = (capacity, allocatable);
        if let Some(before) = before {
            record(&mut world, "Succeeded");
            let run = &mut world.of(Maintenances)[0]["status"];
            (run["committedAt"], run["node"]) = (json!(ago(BOOT)), json!({"devicesBefore": {GPU: before}}));
        }
        assert_line(row, &mut world, "devices", status, part);
    }
}

//! What the post-check says after all nodes went off together, so that each kept the time of its Ready condition.

use super::*;
use crate::api::SourceId::{CnpgClusters, ConfigMaps, LonghornVolumes, Nodes, ReplicaSets, WorkloadPods};
use crate::api::WorkingPods;
use crate::testing::{daemon, pod};
use Status::{Block, Pass, Unknown, Warn};

const BOOT: i64 = 600;
const WEEK: i64 = 604_800;

/// A Ready pod whose container ran for a week until the power-off.
fn restarted(mut pod: Value) -> Value {
    let exit = json!({"exitCode": 255, "reason": "Unknown", "startedAt": ago(WEEK), "finishedAt": ago(BOOT)});
    pod["metadata"]["creationTimestamp"] = json!(ago(WEEK));
    pod["status"]["containerStatuses"] = json!([{"restartCount": 1, "state": {"running": {"startedAt": ago(BOOT - 10)}}, "lastState": {"terminated": exit}}]);
    pod
}

fn unready(mut pod: Value, since: i64) -> Value {
    pod["status"]["conditions"] =
        json!([{"type": "ContainersReady", "status": "False", "lastTransitionTime": ago(since)}]);
    pod
}

/// A pod whose status the kubelet has not updated yet.
fn outdated(mut pod: Value) -> Value {
    pod["status"]["containerStatuses"] =
        json!([{"restartCount": 0, "state": {"running": {"startedAt": ago(2 * WEEK)}}}]);
    pod
}

fn cycled(pods: &[Value]) -> World {
    let mut world = world();
    for name in NODES {
        let node = world.named(Nodes, name);
        node["status"]["conditions"][0]["lastTransitionTime"] = json!(ago(4 * WEEK));
        node["metadata"]["annotations"]["maint.dev/proven"] =
            json!(json!({"bootID": "earlier", "at": ago(WEEK)}).to_string());
    }
    world.set(WorkloadPods, pods);
    world.of(ReplicaSets).push(json!({"metadata": {"name": "web-1", "namespace": "shop"}, "spec": {}, "status": {}}));
    world
}

fn store(world: &mut World, name: &str, key: &str, document: &Value) {
    let data = json!({key: document.to_string()});
    world.of(ConfigMaps).push(json!({"metadata": {"name": name, "namespace": "maint"}, "data": data}));
}

/// Stores the service's record from an hour ago, when these pods ran in the earlier boot of `worker2`.
fn record(world: &mut World, pods: &[Value]) {
    let containers = running_containers(&cycled(pods).case().facts);
    let record = json!({"at": ago(3_600), "boots": {"worker2": "earlier"}, "workloads": {}, "containers": containers});
    store(world, "maint-state", "working", &record);
}

fn status_of(world: &mut World, id: &str) -> (Status, String) {
    let found = check(&world.case(), &[], false);
    (line(&found, id).status, line(&found, id).message.clone())
}

#[test]
fn a_workload_that_worked_before_blocks_whichever_pod_it_has() {
    let mut new = unready(pod("a"), BOOT - 60);
    new["metadata"]["creationTimestamp"] = json!(ago(BOOT - 60));
    // The pod, the boot ID and the working pods in the record, and the result.
    let rows = [
        (unready(restarted(pod("a")), BOOT - 5), None, Block, "has not recovered from the boot of worker2"),
        (outdated(pod("a")), None, Block, "its status is from an earlier boot"),
        (new.clone(), None, Warn, "is unknown without a record of the service"),
        (new.clone(), Some(("earlier", 1)), Block, "worked before the boot"),
        (unready(restarted(pod("a")), 8 * 3_600), Some(("earlier", 1)), Block, "worked before the boot"),
        (unready(restarted(pod("a")), 8 * 3_600), Some(("earlier", 0)), Pass, "failing for other reasons"),
        (new, Some(("boot-worker2", 1)), Warn, "lacks pods"),
        (restarted(pod("a")), Some(("earlier", 3)), Pass, "no workload lacks"),
    ];
    for (pod, record, status, part) in rows {
        let mut world = cycled(&[pod]);
        if let Some((boot, pods)) = record {
            let workloads = WorkingPods::new([("ReplicaSet shop/web-1".to_owned(), pods)]);
            store(
                &mut world,
                "maint-state",
                "working",
                &json!({"at": now(), "boots": {"worker2": boot}, "workloads": workloads}),
            );
        }
        let found = status_of(&mut world, "pods");
        assert!(found.0 == status && found.1.contains(part), "{record:?}, {part}: {found:?}");
    }
}

#[test]
fn a_status_counts_only_while_its_writer_is_ready_in_this_boot() {
    let in_namespace = |mut pod: Value, namespace: &str| {
        pod["metadata"]["namespace"] = json!(namespace);
        pod
    };
    let agent = || in_namespace(daemon("a", "cilium"), "kube-system");
    for (pod, status) in [(restarted(agent()), Pass), (outdated(agent()), Block), (unready(agent(), 5), Block)] {
        assert_eq!(status_of(&mut cycled(&[pod]), "daemon-sets").0, status);
    }

    let manager = || in_namespace(daemon("a", "longhorn-manager"), "longhorn-system");
    let mut instances = in_namespace(pod("b"), "longhorn-system");
    instances["metadata"]["labels"] = json!({"longhorn.io/component": "instance-manager"});
    let rows = [
        ([restarted(manager()), instances.clone()], Pass),
        ([outdated(manager()), instances.clone()], Unknown),
        ([restarted(manager()), outdated(instances.clone())], Unknown),
        ([restarted(manager()), unready(instances, 5)], Unknown),
    ];
    for (pods, status) in rows {
        assert_eq!(status_of(&mut cycled(&pods).with_longhorn(), "statuses").0, status, "{pods:?}");
    }
}

#[test]
fn a_faulted_volume_is_named_only_after_an_unclean_stop() {
    let rows = [
        (restarted(pod("a")), BOOT - 100, true),
        (restarted(pod("a")), WEEK, false),
        // A drain leaves only such pods, and restarts the server of a shared volume.
        (restarted(daemon("a", "exporter")), BOOT - 100, false),
    ];
    for (pod, remounted, is_named) in rows {
        let mut world = cycled(&[pod]).with_longhorn();
        world.of(LonghornVolumes)[0]["status"]["remountRequestedAt"] = json!(ago(remounted));
        let found = check(&world.case(), &[], false);
        assert_eq!(
            found.damage.headline().is_some_and(|headline| headline.ends_with("faulted")),
            is_named,
            "{found:?}"
        );
        assert_eq!(line(&found, "unclean-stop").status, if is_named { Warn } else { Pass });
    }
}

#[test]
fn a_recorded_container_is_outdated_and_no_other_whatever_the_clocks_show() {
    let agent = |restarts: i64, age: i64| {
        let mut pod = daemon("a", "cilium");
        pod["metadata"]["namespace"] = json!("kube-system");
        pod["status"]["containerStatuses"] =
            json!([{"restartCount": restarts, "state": {"running": {"startedAt": ago(age)}}}]);
        pod
    };
    // The pod was replaced after the last verification.
    let before = || agent(0, WEEK / 2);
    let rows = [
        ("the kubelet has not reported yet", before(), Block),
        ("it has restarted", agent(1, BOOT), Pass),
        ("with a clock that was behind", agent(1, 2 * WEEK), Pass),
        ("the node has lost its restart counts", agent(0, BOOT), Pass),
    ];
    for (row, pod, status) in rows {
        let mut world = cycled(&[pod]);
        record(&mut world, &[before()]);
        let (found, message) = status_of(&mut world, "daemon-sets");
        assert_eq!((found, message.contains("from an earlier boot")), (status, status == Block), "{row}: {message}");
    }
}

#[test]
fn any_change_of_a_primary_near_an_unclean_boot_is_named() {
    const HOUR: i64 = 3_600;
    let nothing: fn(&mut World) = |_| {};
    let recorded: fn(&mut World) = |world| record(world, &[]);
    let shut_down: fn(&mut World) = |world| {
        let shutdown =
            json!({"by": "anna", "since": ago(BOOT + 300), "boots": {"worker2": "earlier"}, "hasEnded": true});
        store(world, "maint-control", "shutdown", &shutdown);
    };
    let created: fn(&mut World) = |world| {
        world.of(CnpgClusters)[0]["metadata"]["creationTimestamp"] = json!(ago(BOOT + 130));
    };

    // The ages of the boot by the node's clock and of the promotion, what else is known, and the result.
    let rows = [
        ("promoted on its return", BOOT, BOOT - 60, nothing, true),
        ("promoted while the primary was off", BOOT, BOOT + 120, nothing, true),
        ("no change", BOOT, 2 * WEEK, recorded, false),
        ("long after the boot", HOUR, 60, nothing, false),
        ("the first primary", BOOT, BOOT + 120, created, false),
        ("before a shutdown", BOOT, BOOT + 900, shut_down, false),
        ("after it", BOOT, BOOT + 120, shut_down, true),
        ("the clock was hours behind at the boot", 8 * HOUR, 60, recorded, true),
        ("it was before the last verification", 2 * WEEK, 60, recorded, true),
        ("it was ahead", -2 * HOUR, 60, recorded, true),
    ];
    for (row, booted, promoted, change, is_named) in rows {
        // The instances are new, so only another pod shows the unclean boot.
        let mut other = restarted(pod("a"));
        other["status"]["containerStatuses"][0]["lastState"]["terminated"]["finishedAt"] = json!(ago(booted));
        let mut world = cycled(&[other]);
        world.of(CnpgClusters).push(json!({"metadata": {"name": "db", "namespace": "shop"}, "spec": {"instances": 2},
            "status": {"currentPrimary": "db-1", "targetPrimary": "db-1", "currentPrimaryTimestamp": ago(promoted),
                "targetPrimaryTimestamp": ago(promoted + 5)}}));
        change(&mut world);

        let expected = is_named.then(|| "writes may be missing: database shop/db changed its primary".to_owned());
        assert_eq!(check(&world.case(), &[], false).damage.headline(), expected, "{row}");
    }
}

#[test]
fn a_workload_in_a_crash_loop_at_the_shutdown_did_not_work_before() {
    let mut crashing = pod("a");
    crashing["status"] = crate::facts::working::tests::crashed(7, 25, 5);
    let case = cycled(std::slice::from_ref(&crashing)).case();
    let sample = sample_workloads(&case.facts, &case.settings, now()).unwrap();
    assert!(sample.working.is_empty());

    // The service saw it at a good moment.
    let mut world = cycled(&[crashing]);
    let workloads = WorkingPods::new([("ReplicaSet shop/web-1".to_owned(), 1)]);
    let record = json!({"at": ago(2_000), "boots": {"worker2": "earlier"}, "workloads": workloads});
    store(&mut world, "maint-state", "working", &record);
    assert_eq!(status_of(&mut world, "pods").0, Block);

    let shutdown = json!({"by": "anna", "since": ago(900), "boots": {}, "crashing": sample.crashing, "hasEnded": true});
    store(&mut world, "maint-control", "shutdown", &shutdown);
    let (status, message) = status_of(&mut world, "pods");
    assert!(status == Pass && message.contains("failing for other reasons: ReplicaSet shop/web-1"), "{message}");
}

#[test]
fn a_record_follows_a_shutdown_whatever_the_clock_of_its_user_shows() {
    let since = now() - jiff::SignedDuration::from_hours(8);
    for (after_shutdown, follows) in [(None, false), (Some(since), true)] {
        let text =
            json!({"at": now(), "boots": {}, "workloads": {}, "containers": [], "afterShutdown": after_shutdown});
        let mut world = World::healthy();
        store(&mut world, "maint-state", "working", &text);
        store(&mut world, "maint-control", "shutdown", &json!({"by": "anna", "since": since, "boots": {}}));
        let case = world.case();
        assert_eq!(case.facts.unverified_shutdown(&case.settings).is_none(), follows);
    }
}

#[test]
fn a_pod_that_has_started_away_from_its_host_data_blocks_until_the_workloads_are_recorded_again() {
    let photos = |node: &str, pinned_to: Option<&str>| {
        let mut pod = pod("photos");
        pod["spec"] = json!({"nodeName": node, "volumes": [{"name": "a", "hostPath": {"path": "/srv"}}],
            "containers": [{"volumeMounts": [{"name": "a"}]}],
            "nodeSelector": pinned_to.map(|node| json!({"kubernetes.io/hostname": node}))});
        pod
    };
    let taint = |world: &mut World| {
        for node in ["worker2", "worker3"] {
            world.named(Nodes, node)["spec"]["taints"] = json!([{"key": "special", "effect": "NoSchedule"}]);
        }
    };
    let delete = |world: &mut World| world.of(Nodes).truncate(1);
    // The pod, the age of the service's record in seconds, a change of the other nodes, and the result. The shutdown began 900
    // seconds ago.
    let rows: [(Value, i64, fn(&mut World), Status); 7] = [
        (photos("worker2", None), 1_000, |_| {}, Pass),
        (photos("worker1", None), 1_000, |_| {}, Block),
        (photos("worker1", None), 1_000, taint, Block),
        (photos("worker1", None), 1_000, delete, Block),
        (photos("worker1", Some("worker1")), 1_000, |_| {}, Pass),
        (photos("worker1", Some("worker1")), 1_000, delete, Pass),
        (photos("worker1", None), 60, |_| {}, Pass),
    ];
    for (pod, age, change, status) in rows {
        let workload = json!({"namespace": "shop", "kind": "ReplicaSet", "name": "web-1"});
        let stopped =
            json!({"workload": workload, "name": "old", "node": "worker2", "template": "", "dataPaths": ["/srv"]});
        let control = json!({
            "shutdown": json!({"by": "anna", "since": ago(900), "boots": {}, "hasEnded": true}).to_string(),
            "shutdown-pods": json!({"since": ago(900), "pods": [stopped]}).to_string(),
        });
        let state = json!({"working": json!({"at": ago(age), "boots": {}, "workloads": {}}).to_string()});

        let mut world = cycled(&[pod]);
        change(&mut world);
        for (name, data) in [("maint-control", control), ("maint-state", state)] {
            world.of(ConfigMaps).push(json!({"metadata": {"name": name, "namespace": "maint"}, "data": data}));
        }
        let (found, message) = status_of(&mut world, "pods");
        assert_eq!(found, status, "{message}");
        assert_eq!(
            message.contains("its data is in /srv on worker2") && message.contains("To bring shop/web-1 back"),
            status == Block
        );
    }
}

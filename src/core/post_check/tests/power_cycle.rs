//! What the post-check says after all nodes went off together, so that each kept the time of its Ready condition.

use super::*;
use crate::api::SourceId::{CnpgClusters, CnpgPods, ConfigMaps, LonghornVolumes, Nodes, ReplicaSets, WorkloadPods};
use crate::api::{WorkingPods, WorkingRecord};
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
            let record =
                WorkingRecord { at: now(), boots: [("worker2".to_owned(), boot.to_owned())].into(), workloads };
            let data = json!({"working": json!(record).to_string()});
            world.of(ConfigMaps).push(json!({"metadata": {"name": "maint-state", "namespace": "maint"}, "data": data}));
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
fn a_failover_is_named_and_a_switchover_is_not() {
    let after_switchover = |mut pod: Value| {
        pod["status"]["containerStatuses"] = json!([{"restartCount": 2, "state": {"running": {"startedAt": ago(60)}}}]);
        pod
    };
    let standby_before_boot = |pod: Value| {
        let mut pod = restarted(pod);
        pod["status"]["containerStatuses"][0]["lastState"]["terminated"]["startedAt"] = json!(ago(BOOT + 110));
        pod
    };
    // The state of the primary and of the former one, and the age of the promotion.
    let rows: [(&str, fn(Value) -> Value, fn(Value) -> Value, i64, bool); 5] = [
        ("promoted on its return", restarted, restarted, BOOT - 60, true),
        ("promoted while the primary was off", outdated, restarted, BOOT + 120, true),
        ("no change", restarted, restarted, 2 * WEEK, false),
        ("a switchover after the boot", restarted, after_switchover, BOOT - 300, false),
        ("a switchover at the cordon before a reboot", outdated, standby_before_boot, BOOT + 120, false),
    ];
    for (row, primary, former, promoted, is_named) in rows {
        let mut pods = [primary(pod("db-1")), former(pod("db-2"))];
        for pod in &mut pods {
            pod["metadata"]["labels"] = json!({"cnpg.io/cluster": "db"});
        }
        let mut world = cycled(&pods);
        world.set(CnpgPods, &pods);
        world.of(CnpgClusters).push(json!({"metadata": {"name": "db", "namespace": "shop"}, "spec": {"instances": 2},
            "status": {"currentPrimary": "db-1", "targetPrimary": "db-1", "currentPrimaryTimestamp": ago(promoted),
                "targetPrimaryTimestamp": ago(promoted + 5)}}));

        let expected = is_named.then(|| "writes may be missing: database shop/db failed over".to_owned());
        assert_eq!(check(&world.case(), &[], false).damage.headline(), expected, "{row}");
    }
}

#[test]
fn a_failover_is_named_although_the_other_instances_were_created_after_it_began() {
    let created = |name: &str, age: i64| {
        let mut pod = pod(name);
        pod["metadata"]["creationTimestamp"] = json!(ago(age));
        pod["status"]["containerStatuses"] =
            json!([{"restartCount": 0, "state": {"running": {"startedAt": ago(age)}}}]);
        pod
    };
    // The age of the promotion. The later one is the switchover of a run, which has replaced the former primary.
    for (promoted, is_named) in [(BOOT + 60, true), (BOOT - 1_000, false)] {
        let mut pods = [created("db-1", promoted + 30), restarted(pod("db-2")), created("db-3", promoted - 20)];
        for pod in &mut pods {
            pod["metadata"]["labels"] = json!({"cnpg.io/cluster": "db"});
        }
        let mut world = cycled(&pods);
        world.set(CnpgPods, &pods);
        world.of(CnpgClusters).push(json!({"metadata": {"name": "db", "namespace": "shop"}, "spec": {"instances": 3},
            "status": {"currentPrimary": "db-1", "targetPrimary": "db-1", "currentPrimaryTimestamp": ago(promoted),
                "targetPrimaryTimestamp": ago(promoted + 5)}}));

        let found = check(&world.case(), &[], false).damage.headline();
        assert_eq!(found.is_some_and(|headline| headline.contains("shop/db failed over")), is_named, "{promoted}");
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
            message.contains("its data is in /srv on worker2") && message.contains("To bring it back"),
            status == Block
        );
    }
}

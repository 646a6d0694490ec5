//! Rows for rebuilds after the run and for engines that stay. Most of them depend on optional fields.

use super::*;
use crate::config::Settings;

const GIB: i64 = 1 << 30;
const STAYS: Reason = LonghornEngineStays;
const STUCK: Reason = LonghornCannotRebuild;

/// Gives the node a disk of 100 GiB. The volumes have 2 GiB each.
fn space(world: &mut World, node: &str, available: i64, scheduled: i64) {
    let status = &mut member(world, node)["status"]["diskStatus"]["default"];
    status["storageMaximum"] = json!(100 * GIB);
    status["storageAvailable"] = json!(available * GIB);
    status["storageScheduled"] = json!(scheduled * GIB);
    if available <= 25 || scheduled > 100 {
        set_disk_condition(world, node, "Schedulable", "False", "DiskPressure");
    }
}
fn scheduling_off(world: &mut World) {
    member(world, "worker2")["spec"]["allowScheduling"] = json!(false);
}
/// Disables scheduling on the target and adds the empty node `worker4`.
fn spare(world: &mut World) -> &mut World {
    scheduling_off(world);
    world.of(Nodes).push(crate::gates::testing::node("worker4"));
    world.of(LonghornNodes).push(longhorn_node("worker4"));
    world.of(LonghornInstanceManagers).push(instance_manager("worker4", &[]));
    world.of(PodDisruptionBudgets).push(instance_manager_budget("worker4"));
    world
}
/// Adds a pod to the target that uses the claim of `pvc-b`.
fn user(world: &mut World, mut pod: Value) {
    pod["metadata"]["namespace"] = json!("media");
    pod["spec"]["volumes"] = json!([{"name": "data", "persistentVolumeClaim": {"claimName": "pvc-b"}}]);
    world.of(TargetPods).push(pod);
}
/// Adds the volumes' engine image, which one node lacks.
fn engine_image(world: &mut World, lacking: &str) {
    let mut set = daemon_set("engine-image-ei-1");
    set["status"]["numberReady"] = json!(2);
    world.of(DaemonSets).push(set);
    for node in ["worker1", "worker2", "worker3"].into_iter().filter(|node| *node != lacking) {
        let mut pod = daemon(node, "engine-image-ei-1");
        pod["spec"]["nodeName"] = json!(node);
        world.of(DaemonPods).push(pod);
    }
    volume(world, "pvc-a")["spec"]["image"] = json!("agent:1");
}
/// Makes `pvc-a` run an older engine image. `states` has the state of its object, if there is one.
fn older_image(world: &mut World, states: &[Value]) {
    setting(world, "default-engine-image", "engine:2");
    volume(world, "pvc-a")["spec"]["image"] = json!("engine:1");
    let object =
        |state| json!({"metadata": {"name": "ei-1"}, "spec": {"image": "engine:1"}, "status": {"state": state}});
    world.of(LonghornEngineImages).extend(states.iter().map(object));
}
fn backing_image(world: &mut World, spec: &Value) {
    volume(world, "pvc-a")["spec"]["backingImage"] = json!("os");
    world.of(LonghornBackingImages).push(json!({"metadata": {"name": "os"}, "spec": spec}));
}
/// Confines `pvc-a` to these failure domains. The spare node is in zone `b` of region `north`.
fn confined(world: &mut World, domains: Value) {
    let status = &mut member(spare(world), "worker4")["status"];
    (status["zone"], status["region"]) = (json!("b"), json!("north"));
    volume(world, "pvc-a")["spec"]["topologyRequirement"] = domains;
}
/// Adds an instance manager of data engine v2 to `worker3`, and its upgrade.
fn upgrade(world: &mut World, status: Value) {
    let mut manager = instance_manager("worker3", &[]);
    (manager["metadata"]["name"], manager["spec"]["dataEngine"]) = (json!("instance-manager-v2"), json!("v2"));
    world.of(LonghornInstanceManagers).push(manager);
    let mut upgrade = json!({"metadata": {"name": "imu-1"}, "spec": {"nodeID": "worker3"}});
    upgrade["status"] = status;
    world.of(LonghornUpgrades).push(upgrade);
}
fn skip_web(case: &mut Case) {
    let rules = "[[drain.rules]]\nname = 'web'\npods = 'app=web'\nthen = 'skip'";
    case.settings.drain = Settings::parse(rules, "f").expect("settings").drain;
}

pub(in super::super) const PREDICTIONS: &[Row] = &[
    (
        "scheduling is off",
        scheduling_off,
        start,
        Block,
        STUCK,
        "volume pvc-a (media/pvc-a) would stay degraded after the run: Longhorn can neither reuse its \
         replica on worker2 (spec.allowScheduling of Node longhorn-system/worker2 is false, expected \
         true) nor replace it (there is no spare node); and 1 more",
    ),
    (
        "a restart fails no replica",
        scheduling_off,
        |c| (c.strategy, c.scope.reboots) = (Strategy::CordonOnly, false),
        Pass,
        Passed,
        ALL_READY,
    ),
    ("a reboot without a drain does", scheduling_off, cordon_only, Block, STUCK, "allowScheduling"),
    (
        "only a detached volume",
        |w| {
            scheduling_off(w);
            w.of(LonghornReplicas).retain(|replica| replica["spec"]["volumeName"] == "pvc-c");
        },
        start,
        Pass,
        Passed,
        ALL_READY,
    ),
    (
        "surplus replicas",
        |w| {
            scheduling_off(w);
            for name in ["pvc-a", "pvc-b"] {
                volume(w, name)["spec"]["numberOfReplicas"] = json!(2);
            }
        },
        start,
        Pass,
        Passed,
        ALL_READY,
    ),
    (
        "the disk's scheduling is off",
        |w| disk(w, "worker2")["allowScheduling"] = json!(false),
        start,
        Block,
        STUCK,
        "spec.disks[default].allowScheduling",
    ),
    (
        "the disk is full",
        |w| space(w, "worker2", 20, 6),
        start,
        Block,
        STUCK,
        "storage-minimal-available-percentage is 25",
    ),
    ("the disk has room", |w| space(w, "worker2", 26, 6), start, Pass, Passed, ALL_READY),
    (
        "a higher minimum",
        |w| {
            space(w, "worker2", 26, 6);
            setting(w, "storage-minimal-available-percentage", "30");
        },
        start,
        Block,
        STUCK,
        "storageAvailable",
    ),
    (
        "an unreadable minimum",
        |w| {
            space(w, "worker2", 26, 6);
            setting(w, "storage-minimal-available-percentage", "x");
        },
        start,
        Unknown,
        STUCK,
        "expected an integer",
    ),
    (
        "the disk is only over-provisioned",
        |w| space(w, "worker2", 60, 150),
        start,
        Warn,
        LonghornNotSchedulable,
        "DiskPressure",
    ),
    (
        "the disk is not Ready",
        |w| set_disk_condition(w, "worker2", "Ready", "False", "NoDiskInfo"),
        start,
        Block,
        STUCK,
        "conditions[Ready]",
    ),
    (
        "rebuilding is off",
        |w| setting(w, "concurrent-replica-rebuild-per-node-limit", "0"),
        start,
        Block,
        STUCK,
        "concurrent-replica-rebuild-per-node-limit is 0",
    ),
    (
        "a spare node in another zone",
        |w| confined(w, json!([{"zone": "a", "region": "north"}])),
        start,
        Block,
        STUCK,
        "is zone b in region north, expected zone a in region north (spec.topologyRequirement of the volume)",
    ),
    (
        "a spare node in another region",
        |w| confined(w, json!([{"zone": "", "region": "south"}])),
        start,
        Block,
        STUCK,
        "expected region south",
    ),
    (
        "a spare node in the second domain",
        |w| confined(w, json!([{"zone": "a", "region": ""}, {"zone": "", "region": "north"}])),
        start,
        Pass,
        Passed,
        "4 Longhorn nodes Ready",
    ),
    (
        "a replica outside the zone is reused",
        |w| volume(w, "pvc-a")["spec"]["topologyRequirement"] = json!([{"zone": "a", "region": ""}]),
        start,
        Pass,
        Passed,
        ALL_READY,
    ),
    (
        "an upgrade on another node",
        |w| upgrade(w, json!({"state": "relocating-engines"})),
        start,
        Block,
        LonghornUpgrading,
        "is upgrading the instance manager on worker3",
    ),
    (
        "an upgrade that began during the drain",
        |w| upgrade(w, json!({"state": "restoring-engines"})),
        |c| c.moment = crate::api::Moment::Handover,
        Block,
        LonghornUpgrading,
        "is upgrading",
    ),
    ("an upgrade without a status", |w| upgrade(w, Value::Null), start, Block, LonghornUpgrading, "is waiting"),
    (
        "an upgrade that waits",
        |w| upgrade(w, json!({"state": "pending"})),
        start,
        Block,
        LonghornUpgrading,
        "is waiting to upgrade the instance manager on worker3",
    ),
    ("a completed upgrade", |w| upgrade(w, json!({"state": "completed"})), start, Pass, Passed, ALL_READY),
    ("a failed upgrade", |w| upgrade(w, json!({"state": "failed"})), start, Pass, Passed, ALL_READY),
    (
        "a missing node tag",
        |w| volume(w, "pvc-a")["spec"]["nodeSelector"] = json!(["ssd"]),
        start,
        Block,
        STUCK,
        "spec.nodeSelector",
    ),
    (
        "a missing disk tag",
        |w| volume(w, "pvc-a")["spec"]["diskSelector"] = json!(["ssd"]),
        start,
        Block,
        STUCK,
        "spec.diskSelector",
    ),
    (
        "a node tag of the backing image",
        |w| backing_image(w, &json!({"nodeSelector": ["ssd"]})),
        start,
        Block,
        STUCK,
        "spec.nodeSelector of the backing image",
    ),
    (
        "a disk tag of the backing image",
        |w| backing_image(w, &json!({"diskSelector": ["ssd"]})),
        start,
        Block,
        STUCK,
        "spec.diskSelector of the backing image",
    ),
    ("a backing image without tags", |w| backing_image(w, &json!({})), start, Pass, Passed, ALL_READY),
    (
        "the target lacks the engine image",
        |w| engine_image(w, "worker2"),
        start,
        Block,
        STUCK,
        "the engine image on worker2",
    ),
    ("another node lacks it", |w| engine_image(w, "worker3"), start, Pass, Passed, ALL_READY),
    (
        "no volume uses it",
        |w| {
            engine_image(w, "worker2");
            volume(w, "pvc-a")["spec"]["image"] = json!("agent:2");
        },
        start,
        Pass,
        Passed,
        ALL_READY,
    ),
    ("an older engine image", |w| older_image(w, &[json!("deployed")]), start, Pass, Passed, ALL_READY),
    ("it is being deployed to a new node", |w| older_image(w, &[json!("deploying")]), start, Pass, Passed, ALL_READY),
    (
        "it is incompatible",
        |w| older_image(w, &[json!("incompatible")]),
        start,
        Block,
        STUCK,
        "ei-1 is incompatible, expected deployed",
    ),
    (
        "it has no object",
        |w| older_image(w, &[]),
        start,
        Block,
        STUCK,
        "status.state of EngineImage engine:1 is missing",
    ),
    ("its object is malformed", |w| older_image(w, &[json!(1)]), start, Unknown, ObservationMalformed, "status.state"),
    (
        "data engine v2 needs none",
        |w| {
            older_image(w, &[]);
            volume(w, "pvc-a")["spec"]["dataEngine"] = json!("v2");
        },
        start,
        Pass,
        Passed,
        ALL_READY,
    ),
    (
        "a dump lacks the objects",
        |w| older_image(w, &[]),
        |c| c.facts.longhorn_engine_images = Observation::NotQueried,
        Warn,
        NotAsked,
        "the input contains no EngineImages",
    ),
    (
        "matching tags",
        |w| {
            volume(w, "pvc-a")["spec"]["diskSelector"] = json!(["ssd"]);
            disk(w, "worker2")["tags"] = json!(["a", "ssd"]);
        },
        start,
        Pass,
        Passed,
        ALL_READY,
    ),
    (
        "tags that need a selector",
        |w| {
            setting(w, "allow-empty-node-selector-volume", "false");
            member(w, "worker2")["spec"]["tags"] = json!(["ssd"]);
        },
        start,
        Block,
        STUCK,
        "allow-empty-node-selector-volume",
    ),
    (
        "the instance manager cannot return",
        |w| setting(w, "system-managed-components-node-selector", "storage:yes"),
        start,
        Block,
        STUCK,
        "labels that worker2 has",
    ),
    (
        "it can",
        |w| setting(w, "system-managed-components-node-selector", "node-role.kubernetes.io/etcd: true"),
        start,
        Pass,
        Passed,
        ALL_READY,
    ),
    (
        "too many retries, but room for a new replica",
        |w| replica(w, "pvc-a", "worker2")["spec"]["rebuildRetryCount"] = json!(5),
        start,
        Pass,
        Passed,
        ALL_READY,
    ),
    (
        "v2 without reuse or room",
        |w| {
            volume(w, "pvc-a")["spec"]["dataEngine"] = json!("v2");
            space(w, "worker2", 60, 99);
        },
        start,
        Block,
        STUCK,
        "fast-replica-rebuild-enabled",
    ),
    (
        "replicas may share a node",
        |w| {
            scheduling_off(w);
            setting(w, "replica-soft-anti-affinity", "true");
        },
        start,
        Pass,
        Passed,
        ALL_READY,
    ),
    (
        "but not a disk",
        |w| {
            scheduling_off(w);
            setting(w, "replica-soft-anti-affinity", "true");
            setting(w, "replica-disk-soft-anti-affinity", "false");
        },
        start,
        Block,
        STUCK,
        "no spare node",
    ),
    (
        "a spare node",
        |w| space(spare(w), "worker4", 90, 96),
        start,
        Pass,
        Passed,
        "instance managers and disks are healthy",
    ),
    (
        "it has room for one of two volumes",
        |w| space(spare(w), "worker4", 90, 97),
        start,
        Block,
        STUCK,
        "storage-over-provisioning-percentage",
    ),
    (
        "the data would fill it",
        |w| {
            space(spare(w), "worker4", 26, 0);
            volume(w, "pvc-a")["status"]["actualSize"] = json!(GIB);
        },
        start,
        Block,
        STUCK,
        "storageAvailable of Node longhorn-system/worker4",
    ),
    (
        "it is cordoned",
        |w| spare(w).named(Nodes, "worker4")["spec"]["unschedulable"] = json!(true),
        start,
        Block,
        STUCK,
        "spec.unschedulable",
    ),
    (
        "it has a block disk",
        |w| disk(spare(w), "worker4")["diskType"] = json!("block"),
        start,
        Block,
        STUCK,
        "diskType",
    ),
    (
        "it is in a used zone",
        |w| setting(spare(w), "replica-zone-soft-anti-affinity", "false"),
        start,
        Block,
        STUCK,
        "replica-zone-soft-anti-affinity",
    ),
    (
        "it is in its own zone",
        |w| {
            setting(spare(w), "replica-zone-soft-anti-affinity", "false");
            member(w, "worker4")["status"]["zone"] = json!("b");
        },
        start,
        Pass,
        Passed,
        "instance managers and disks are healthy",
    ),
    (
        "an eviction needs a rebuild",
        |w| {
            setting(spare(w), "node-drain-policy", "block-for-eviction");
            setting(w, "concurrent-replica-rebuild-per-node-limit", "0");
        },
        start,
        Block,
        LonghornDrainRefused,
        "concurrent-replica-rebuild-per-node-limit is 0",
    ),
    (
        "a strict-local replica cannot be evicted",
        |w| {
            setting(w, "node-drain-policy", "block-for-eviction-if-contains-last-replica");
            w.of(LonghornReplicas)
                .retain(|replica| replica["spec"]["volumeName"] != "pvc-b" || replica["spec"]["nodeID"] == "worker2");
            volume(w, "pvc-b")["spec"]["dataLocality"] = json!("strict-local");
        },
        start,
        Block,
        LonghornDrainRefused,
        "replica pvc-b-r-worker2 cannot move (its volume is strict-local)",
    ),
    (
        "budgets on demand",
        |w| {
            setting(w, "kubernetes-cluster-autoscaler-enabled", "true");
            without_budget(w, "worker1");
            without_budget(w, "worker3");
        },
        start,
        Pass,
        Passed,
        ALL_READY,
    ),
    (
        "a DaemonSet's volume",
        |w| user(w, daemon("agent-x", "agent")),
        start,
        Block,
        STAYS,
        "volume pvc-b (media/pvc-b) stays attached, because pod media/agent-x belongs to a DaemonSet",
    ),
    ("without a drain", |w| user(w, daemon("agent-x", "agent")), cordon_only, Pass, Passed, ALL_READY),
    (
        "a shared volume of a DaemonSet",
        |w| {
            user(w, daemon("agent-x", "agent"));
            share(w, "running");
        },
        start,
        Warn,
        LonghornShareOnTarget,
        "pvc-b",
    ),
    (
        "an ephemeral volume of a DaemonSet",
        |w| {
            user(w, daemon("pvc", "agent"));
            w.named(TargetPods, "pvc")["spec"]["volumes"] = json!([{"name": "b", "ephemeral": {}}]);
        },
        start,
        Block,
        STAYS,
        "pod media/pvc",
    ),
    ("an evicted pod's volume", |w| user(w, pod("web-0")), start, Pass, Passed, ALL_READY),
    ("a skipped pod's volume", |w| user(w, pod("web-0")), skip_web, Block, STAYS, "is skipped by the drain"),
    (
        "the instance manager is skipped too",
        |w| {
            user(w, pod("web-0"));
            w.of(TargetPods).push(pod("manager"));
            w.named(TargetPods, "manager")["metadata"]["labels"]["longhorn.io/component"] = json!("instance-manager");
        },
        skip_web,
        Pass,
        Passed,
        ALL_READY,
    ),
];

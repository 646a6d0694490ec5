//! Rows for unusual but valid states.

use super::*;

pub(super) const HEALTHY: &[Row] = &[
    ("all healthy", same, start, Pass, Passed, ALL_READY),
    ("replicas = nodes = 3, all clean", same, start, Pass, Passed, ALL_READY),
    ("cordon-only", same, cordon_only, Pass, Passed, ALL_READY),
    (
        "Longhorn does not run on the target",
        |w| {
            w.of(LonghornNodes).retain(|node| node["metadata"]["name"] != "worker2");
            without_manager(w, "worker2");
            without_replicas(w, "worker2");
        },
        start,
        Pass,
        Passed,
        "2 Longhorn nodes Ready; instance managers and disks are healthy",
    ),
    ("a new node without disks", |w| member(w, "worker3")["spec"]["disks"] = json!({}), start, Pass, Passed, ALL_READY),
    (
        "an emptied node: eviction requested and complete",
        |w| {
            member(w, "worker3")["spec"]["evictionRequested"] = json!(true);
            member(w, "worker3")["spec"]["allowScheduling"] = json!(false);
            without_replicas(w, "worker3");
        },
        start,
        Pass,
        Passed,
        ALL_READY,
    ),
    (
        "an emptied disk beside one that is used",
        |w| {
            let emptied = json!({"path": "/mnt/old", "allowScheduling": false, "evictionRequested": true});
            member(w, "worker3")["spec"]["disks"]["old"] = emptied;
            let mut report = member(w, "worker3")["status"]["diskStatus"]["default"].clone();
            report["diskUUID"] = json!("disk-old");
            member(w, "worker3")["status"]["diskStatus"]["old"] = report;
        },
        start,
        Pass,
        Passed,
        ALL_READY,
    ),
    (
        "a full disk where nothing is to be placed",
        |w| {
            disk(w, "worker3")["allowScheduling"] = json!(false);
            set_disk_condition(w, "worker3", "Schedulable", "False", "DiskPressure");
        },
        start,
        Pass,
        Passed,
        ALL_READY,
    ),
    (
        "an empty leftover of an upgrade beside the new instance manager",
        |w| {
            let mut old = instance_manager("worker3", &[]);
            old["metadata"]["name"] = json!("instance-manager-old");
            old["status"] = json!({"currentState": "stopped", "instanceEngines": null, "instanceReplicas": null});
            w.of(LonghornInstanceManagers).push(old);
        },
        start,
        Pass,
        Passed,
        ALL_READY,
    ),
    (
        "an old instance manager with the engines of volumes that are attached since before an upgrade",
        |w| {
            let mut old = instance_manager("worker2", &["pvc-b-e-0"]);
            old["metadata"]["name"] = json!("instance-manager-old");
            w.of(LonghornInstanceManagers).push(old);
            *manager(w, "worker2") = instance_manager("worker2", &[]);
        },
        start,
        Pass,
        Passed,
        ALL_READY,
    ),
    (
        "Longhorn 1.4: an engine and a replica manager on each node",
        |w| {
            let mut engines = Vec::new();
            for node in w.of(LonghornInstanceManagers) {
                let mut other = node.clone();
                node["spec"]["type"] = json!("replica");
                node["spec"].as_object_mut().expect("an object").remove("dataEngine");
                node["status"] =
                    json!({"currentState": "running", "instances": {"pvc-a-r-x": {"status": {"state": "running"}}}});
                let name = other["metadata"]["name"].as_str().expect("a name").replace("manager", "manager-e");
                other["metadata"]["name"] = json!(name);
                other["spec"]["type"] = json!("engine");
                other["status"] = json!({"currentState": "running", "instances": {}});
                engines.push(other);
            }
            w.of(LonghornInstanceManagers).extend(engines);
        },
        start,
        Pass,
        Passed,
        ALL_READY,
    ),
    (
        "only data engine v2, and a node that is kept from it",
        |w| {
            setting(w, "v1-data-engine", "false");
            without_manager(w, "worker3");
            without_replicas(w, "worker3");
        },
        start,
        Pass,
        Passed,
        ALL_READY,
    ),
    (
        "the target's instance manager is about to start",
        |w| manager(w, "worker2")["status"]["currentState"] = json!("starting"),
        start,
        Pass,
        Passed,
        ALL_READY,
    ),
    (
        "a node that the settings ignore",
        |w| {
            set_node_condition(w, "worker3", "Ready", "False", "ManagerPodMissing");
            make_worker(w.named(Nodes, "worker3"));
        },
        |c| c.settings.limits.ignore_nodes = vec!["worker3".to_owned()],
        Pass,
        Passed,
        ALL_READY,
    ),
    (
        "Longhorn detaches manually attached volumes",
        |w| {
            setting(w, "detach-manually-attached-volumes-when-cordoned", "true");
            w.of(LonghornAttachments).push(longhorn_attachment("pvc-c", "longhorn-api", "worker2"));
        },
        start,
        Pass,
        Passed,
        ALL_READY,
    ),
    (
        "by hand, on another node",
        |w| w.of(LonghornAttachments).push(longhorn_attachment("pvc-c", "longhorn-api", "worker1")),
        start,
        Pass,
        Passed,
        ALL_READY,
    ),
    (
        "by hand, and nothing is drained",
        |w| w.of(LonghornAttachments).push(longhorn_attachment("pvc-c", "longhorn-api", "worker2")),
        cordon_only,
        Pass,
        Passed,
        ALL_READY,
    ),
    (
        "a replica on the target that was never used",
        |w| {
            for node in ["worker1", "worker2", "worker3"] {
                replica(w, "pvc-c", node)["spec"]["healthyAt"] = json!("");
            }
            without_budget(w, "worker2");
        },
        start,
        Pass,
        Passed,
        ALL_READY,
    ),
    (
        "a stopped replica, and the policy allows it",
        |w| {
            setting(w, "node-drain-policy", "allow-if-replica-is-stopped");
            w.of(LonghornReplicas).retain(|node| node["spec"]["volumeName"] == "pvc-c");
            without_budget(w, "worker1");
            without_budget(w, "worker3");
        },
        start,
        Pass,
        Passed,
        ALL_READY,
    ),
    (
        "no budget anywhere, and a policy that requires none",
        |w| {
            setting(w, "node-drain-policy", "always-allow");
            w.of(PodDisruptionBudgets).clear();
        },
        start,
        Pass,
        Passed,
        ALL_READY,
    ),
    ("one of the other two replicas is enough", |w| without_budget(w, "worker3"), start, Pass, Passed, ALL_READY),
    (
        "block-for-eviction-if-contains-last-replica, and none is the last",
        |w| setting(w, "node-drain-policy", "block-for-eviction-if-contains-last-replica"),
        start,
        Pass,
        Passed,
        ALL_READY,
    ),
    (
        "shared volumes elsewhere",
        |w| {
            share(w, "running");
            volume(w, "pvc-b")["status"]["currentNodeID"] = json!("worker1");
            manager(w, "worker2")["status"]["instanceEngines"] = Value::Null;
        },
        start,
        Pass,
        Passed,
        ALL_READY,
    ),
    (
        "a shared volume that is attached for a rebuild only",
        |w| {
            share(w, "stopped");
            volume(w, "pvc-b")["status"]["currentNodeID"] = json!("worker2");
            w.named(LonghornAttachments, "pvc-b")["spec"]["attachmentTickets"] = json!({});
        },
        handover,
        Pass,
        Passed,
        "Longhorn's nodes and instance managers are healthy without worker2",
    ),
];

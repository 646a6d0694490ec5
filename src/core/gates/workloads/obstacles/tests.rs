//! Tests for pods that cannot come back.

mod node_content;

use crate::api::Action;
use crate::gates::follow_up::selections;
use crate::gates::testing::prelude::*;
use crate::gates::workloads::GATE;

/// A field of the pod and its value, a change to the gate's input, and whether the gate reports the pod.
type Change = (&'static str, &'static str, Value, fn(&mut Case), bool);

/// A pod of ReplicaSet `web-1` with claim `data` on volume `pv`.
fn world() -> World {
    let (mut world, mut web) = (World::healthy(), pod("web-a"));
    web["spec"]["volumes"] = json!([{"persistentVolumeClaim": {"claimName": "data"}}]);
    world.set(TargetPods, &[web]);
    world.set(PersistentVolumeClaims, &[json!({"metadata": {"name": "data", "namespace": "shop"}})]);
    let claim = json!({"namespace": "shop", "name": "data"});
    world.set(PersistentVolumes, &[json!({"metadata": {"name": "pv"}, "spec": {"claimRef": claim}})]);
    let metadata = json!({"name": "web-1", "namespace": "shop", "uid": "uid-web-1"});
    world.set(ReplicaSets, &[json!({"metadata": metadata, "spec": {}, "status": {}})]);
    world
}

fn delete(world: &mut World, source: crate::api::SourceId) {
    world.of(source)[0]["metadata"]["deletionTimestamp"] = json!(ago(86_400));
}

fn deleted_claim(world: &mut World) {
    delete(world, PersistentVolumeClaims);
}

/// The volume's driver runs on `worker1` and `worker2`.
fn without_driver(world: &mut World) {
    world.of(PersistentVolumes)[0]["spec"]["csi"] = json!({"driver": "disk.example.com"});
    for node in &mut world.of(Nodes)[..2] {
        node["metadata"]["annotations"]["csi.volume.kubernetes.io/nodeid"] = json!(r#"{"disk.example.com":"id"}"#);
    }
}

/// A second replica on the node uses the claim.
fn shared(world: &mut World) {
    world.of(PersistentVolumes)[0]["spec"]["accessModes"] = json!(["ReadWriteOnce"]);
    let mut second = world.of(TargetPods)[0].clone();
    second["metadata"]["name"] = json!("web-b");
    world.of(TargetPods).push(second);
}

/// The namespace got its level an hour ago. With a second replica, the pod's address does not count.
fn tightened(world: &mut World) {
    on_host_network(world);
    world.of(ReplicaSets)[0]["spec"]["replicas"] = json!(2);
    let fields = json!({"f:metadata": {"f:labels": {"f:pod-security.kubernetes.io/enforce": {}}}});
    world
        .of(Namespaces)
        .push(json!({"metadata": {"name": "shop", "managedFields": [{"time": ago(3600), "fieldsV1": fields}],
        "labels": {"pod-security.kubernetes.io/enforce": "baseline"}}}));
}

/// No pod stays for this run.
fn manual_power_off(case: &mut Case) {
    case.trigger = Trigger::Manual;
    case.scope.name = crate::api::POWER_OFF_SCOPE.to_owned();
}

fn on_host_network(world: &mut World) {
    world.of(TargetPods)[0]["spec"]["hostNetwork"] = json!(true);
}

/// The status and reason for a snapshot of the world.
fn verdict(mut world: World) -> (Status, Reason) {
    for (source, documents) in &mut world.0 {
        let spec = crate::facts::spec_of(*source).expect("a listed source");
        for document in documents {
            *document = crate::dump::snapshot::reduced(spec, document);
        }
    }
    let mut case = world.case();
    manual_power_off(&mut case);
    let finding = case.evaluate(&GATE);
    (finding.status, finding.reason)
}

/// A change to the cluster, and the status that it leads to.
type Variant = (fn(&mut World), Status);

#[track_caller]
fn check_variants(fault: fn(&mut World), reason: Reason, variants: &[Variant]) {
    for (row, (change, status)) in variants.iter().enumerate() {
        let mut world = world();
        fault(&mut world);
        change(&mut world);
        assert_eq!(verdict(world), (*status, if *status == Pass { Passed } else { reason }), "row {row}");
    }
}

#[test]
fn deleted_claim_blocks_only_if_the_maintenance_releases_it() {
    fn by_kured(case: &mut Case) {
        case.run = Some(RunContext { action: Some(Action::Kured), ..RunContext::default() });
    }
    fn no_reboot(case: &mut Case) {
        case.scope.reboots = false;
    }
    fn restart(case: &mut Case) {
        no_reboot(case);
        cordon_only(case);
    }
    let skip = || json!({"cluster.x-k8s.io/drain": "skip"});
    let other_claim = json!({"persistentVolumeClaim": {"claimName": "other"}});
    let rows: [Change; 12] = [
        ("metadata", "namespace", json!("other"), start, false),
        ("spec", "volumes", json!([{"name": "data", "ephemeral": {}}, other_claim]), start, false),
        ("metadata", "deletionTimestamp", json!(ago(1)), start, false),
        ("status", "phase", json!("Succeeded"), start, false),
        ("status", "phase", json!("Succeeded"), by_kured, true),
        ("metadata", "ownerReferences", json!([]), start, true),
        ("metadata", "annotations", json!({"maint.dev/exempt": "scratch data"}), start, true),
        ("metadata", "labels", skip(), start, true),
        ("metadata", "labels", skip(), no_reboot, false),
        ("status", "phase", json!("Running"), no_reboot, true),
        ("status", "phase", json!("Running"), cordon_only, true),
        ("status", "phase", json!("Running"), restart, false),
    ];
    for (row, (part, key, value, configure, blocks)) in rows.into_iter().enumerate() {
        let mut world = world();
        deleted_claim(&mut world);
        world.of(TargetPods)[0][part][key] = value;
        let mut case = world.case();
        configure(&mut case);
        let finding = case.evaluate(&GATE);
        assert_eq!((finding.blocks(), finding.reason == ClaimBeingDeleted), (blocks, blocks), "{row}: {finding:?}");
    }
}

#[test]
fn eviction_can_be_allowed_without_a_controller_but_not_without_a_volume() {
    for (source, annotation, value, expected) in [
        (ReplicaSets, "maint.dev/evict", "true", Pass),
        (PersistentVolumes, "maint.dev/evict", "true", Block),
        (PersistentVolumes, "maint.dev/exempt", "an NFS share", Warn),
    ] {
        let mut world = world();
        delete(&mut world, source);
        world.of(TargetPods)[0]["metadata"]["annotations"] = json!({annotation: value});
        assert_eq!(world.case().evaluate(&GATE).status, expected, "{source} {annotation}");
    }
}

#[test]
fn deleted_stateful_set_blocks() {
    let mut world = world();
    delete(&mut world, ReplicaSets);
    *world.of(StatefulSets) = std::mem::take(world.of(ReplicaSets));
    world.of(TargetPods)[0]["metadata"]["ownerReferences"][0]["kind"] = json!("StatefulSet");
    let finding = world.case().evaluate(&GATE);
    assert!(finding.blocks() && finding.message.contains("belongs to StatefulSet shop/web-1"), "{finding:?}");
}

#[test]
#[rustfmt::skip]
fn missing_driver_counts_only_where_the_pod_can_be_scheduled() {
    fn ephemeral(world: &mut World) {
        world.of(TargetPods)[0]["spec"]["volumes"] = json!([{"name": "tmp", "ephemeral": {}}]);
        world.of(PersistentVolumes)[0]["spec"]["claimRef"]["name"] = json!("web-a-tmp");
    }
    check_variants(without_driver, VolumeDriverMissing, &[
        (same, Warn),
        (ephemeral, Warn),
        (|w| w.of(TargetPods)[0]["spec"]["volumes"] = json!([{"csi": {"driver": "disk.example.com"}}]), Warn),
        (|w| w.of(Nodes)[0]["metadata"]["annotations"] = json!({}), Block),
        (|w| w.of(Nodes)[0]["spec"]["unschedulable"] = json!(true), Block),
        (|w| w.of(Nodes)[2]["spec"]["unschedulable"] = json!(true), Pass),
        (|w| w.of(Nodes)[2]["spec"]["taints"] = json!([{"key": "edge", "effect": "NoSchedule"}]), Pass),
        (|w| w.of(PersistentVolumes)[0]["spec"]["csi"]["driver"] = json!("unlisted.example.com"), Pass),
        (|w| w.of(TargetPods)[0]["metadata"]["labels"]["cluster.x-k8s.io/drain"] = json!("skip"), Pass),
    ]);
}

#[test]
#[rustfmt::skip]
fn missing_driver_blocks_only_for_an_eviction_that_is_not_forced() {
    fn only_here(world: &mut World) {
        without_driver(world);
        world.of(Nodes)[0]["metadata"]["annotations"] = json!({});
    }
    check_variants(only_here, VolumeDriverMissing, &[
        (same, Block),
        (|w| w.of(TargetPods)[0]["metadata"]["annotations"] = json!({"maint.dev/evict": "true"}), Warn),
        (|w| w.of(TargetPods)[0]["metadata"]["labels"]["cluster.x-k8s.io/drain"] = json!("wait-completed"), Pass),
    ]);
}

#[test]
#[rustfmt::skip]
fn shared_claim_counts_only_if_the_pods_can_part() {
    fn follows(world: &mut World) {
        let term = json!({"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"app": "web"}}});
        world.of(TargetPods)[1]["spec"]["affinity"] =
            json!({"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}});
    }
    fn waits(world: &mut World, owner: &str) {
        world.of(PersistentVolumes)[0]["spec"]["accessModes"] = json!(["ReadWriteOncePod"]);
        let mut waiting = world.of(TargetPods).remove(1);
        waiting["spec"]["nodeName"] = Value::Null;
        waiting["status"] = json!({"phase": "Pending"});
        waiting["metadata"]["ownerReferences"][0]["name"] = json!(owner);
        world.of(OtherPods).push(waiting);
    }
    fn one_destination(world: &mut World) {
        world.of(Nodes).remove(2);
    }
    fn stays(world: &mut World) {
        one_destination(world);
        world.of(TargetPods)[1]["metadata"]["labels"]["cluster.x-k8s.io/drain"] = json!("skip");
    }
    check_variants(shared, ClaimShared, &[
        (same, Block),
        (stays, Block),
        (|w| waits(w, "other"), Warn),
        (|w| waits(w, "web-1"), Pass),
        (one_destination, Pass),
        (follows, Pass),
        (|w| w.of(PersistentVolumes)[0]["spec"]["accessModes"] = json!(["ReadWriteOnce", "ReadWriteMany"]), Pass),
        (|w| w.of(PersistentVolumes)[0]["spec"]["nfs"] = json!({"path": "/data"}), Pass),
        (|w| w.of(TargetPods)[1]["status"]["phase"] = json!("Succeeded"), Pass),
        (|w| w.of(TargetPods)[1]["metadata"]["namespace"] = json!("other"), Pass),
    ]);
}

#[test]
fn a_share_that_another_pod_has_long_waited_for_warns() {
    fn stalled(world: &mut World) {
        world.of(PersistentVolumes)[0]["spec"]["accessModes"] = json!(["ReadWriteMany"]);
        let mut other = world.of(TargetPods)[0].clone();
        other["metadata"]["name"] = json!("radarr");
        other["spec"]["nodeName"] = json!("worker3");
        let ready = json!({"type": "Ready", "status": "False", "lastTransitionTime": ago(10_800)});
        other["status"] = json!({"phase": "Pending", "conditions": [ready]});
        world.of(OtherPods).push(other);
    }
    fn status(world: &mut World) -> &mut Value {
        &mut world.named(OtherPods, "radarr")["status"]
    }
    check_variants(
        stalled,
        ClaimShared,
        &[
            (same, Warn),
            (|w| status(w)["conditions"][0]["lastTransitionTime"] = json!(ago(60)), Pass),
            (|w| status(w)["containerStatuses"] = json!([{"state": {"waiting": {"reason": "ErrImagePull"}}}]), Pass),
            (|w| w.named(OtherPods, "radarr")["spec"]["volumes"] = json!([]), Pass),
        ],
    );
}

#[test]
fn small_cluster_lists_the_other_users_of_a_claim() {
    for (has_claim, max_nodes, expected) in [(true, 10, true), (true, 1, false), (false, 10, true)] {
        let mut world = world();
        world.of(TargetPods)[0]["metadata"]["ownerReferences"][0]["kind"] = json!("StatefulSet");
        if !has_claim {
            world.of(TargetPods)[0]["spec"]["volumes"] = json!([]);
        }
        let mut case = world.case();
        case.settings.workloads.set_large_above(max_nodes);
        let is_listed = selections(OtherPods, &case.facts, &case.settings).contains(&(String::new(), String::new()));
        assert_eq!(is_listed, expected, "{has_claim} {max_nodes}");
    }
}

#[test]
#[rustfmt::skip]
fn pod_security_counts_unless_the_pod_was_admitted_under_it() {
    fn label(world: &mut World, key: &str, value: &str) {
        world.of(Namespaces)[0]["metadata"]["labels"][format!("pod-security.kubernetes.io/{key}")] = json!(value);
    }
    /// Baseline restricts the host of a probe since 1.34.
    fn probe(world: &mut World, kubelet: &str, version: &str) {
        world.of(TargetPods)[0]["spec"]["hostNetwork"] = json!(false);
        world.of(TargetPods)[0]["spec"]["containers"] = json!([{"startupProbe": {"httpGet": {"host": "a"}}}]);
        world.of(Nodes)[1]["status"]["nodeInfo"]["kubeletVersion"] = json!(kubelet);
        label(world, "enforce-version", version);
    }
    check_variants(tightened, PodSecurityViolated, &[
        (|w| w.of(TargetPods)[0]["metadata"]["creationTimestamp"] = json!(ago(7200)), Warn),
        (|w| w.of(TargetPods)[0]["metadata"]["creationTimestamp"] = json!(ago(60)), Pass),
        (|w| label(w, "enforce", "privileged"), Pass),
        (|w| label(w, "enforce", "misspelled"), Warn),
        (|w| probe(w, "v1.34.1+k3s1", "latest"), Warn),
        (|w| probe(w, "v1.34.1+k3s1", "v1.33"), Pass),
        (|w| probe(w, "v1.33.5", "latest"), Pass),
    ]);
}

#[test]
fn pod_security_counts_for_a_pod_that_goes_down_with_the_node() {
    let skip = || json!({"cluster.x-k8s.io/drain": "skip"});
    let daemon = json!([{"apiVersion": "apps/v1", "kind": "DaemonSet", "name": "agent", "controller": true}]);
    let rows: [Change; 6] = [
        ("metadata", "ownerReferences", daemon, start, true),
        ("metadata", "labels", skip(), start, true),
        ("metadata", "labels", skip(), |case| case.scope.reboots = false, false),
        ("status", "phase", json!("Running"), cordon_only, true),
        ("metadata", "annotations", json!({"kubernetes.io/config.mirror": "x"}), start, false),
        ("status", "phase", json!("Succeeded"), start, false),
    ];
    for (row, (part, key, value, configure, warns)) in rows.into_iter().enumerate() {
        let mut world = world();
        tightened(&mut world);
        world.of(TargetPods)[0][part][key] = value;
        let mut case = world.case();
        configure(&mut case);
        let finding = case.evaluate(&GATE);
        assert_eq!(finding.message.contains("can be refused if the reboot ends the pod"), warns, "{row}: {finding:?}");
        assert!(!warns || !selections(Namespaces, &case.facts, &case.settings).is_empty(), "{row}");
    }
}

/// The pod belongs to a Job.
fn of_job(world: &mut World) {
    *world.of(Jobs) = std::mem::take(world.of(ReplicaSets));
    world.of(TargetPods)[0]["metadata"]["ownerReferences"][0]["kind"] = json!("Job");
}

#[test]
fn deleted_job_or_namespace_blocks() {
    let fault: fn(&mut World) = |world| {
        of_job(world);
        world.of(Namespaces).push(json!({"metadata": {"name": "shop"}}));
    };
    let variants: &[Variant] = &[(same, Pass), (|w| delete(w, Jobs), Block), (|w| delete(w, Namespaces), Block)];
    check_variants(fault, ControllerBeingDeleted, variants);
}

#[test]
fn job_with_a_node_name_returns() {
    let bound: Variant = (|w| w.of(Jobs)[0]["spec"] = json!({"template": {"spec": {"nodeName": "worker2"}}}), Warn);
    check_variants(of_job, PodReturnsToNode, &[bound]);
}

#[test]
fn unreadable_namespaces_block_unless_a_dump_lacks_them() {
    for (namespaces, expected) in [
        (failed(FailureKind::Timeout), Unknown),
        (failed(FailureKind::Forbidden), Unknown),
        (Observation::NotQueried, Pass),
    ] {
        let mut case = world().case();
        case.facts.namespaces = namespaces;
        assert_eq!(case.evaluate(&GATE).status, expected);
    }
}

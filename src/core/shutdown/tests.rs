//! Tests of the plan and of the decisions that the simulator's cluster does not reach.

use serde_json::{Value, json};

use super::*;
use crate::api::SourceId::{
    ConfigMaps, DaemonSets, LonghornAttachments, Nodes, ReplicaSets, TargetPods, VolumeAttachments,
};
use crate::api::{Verdict, after};
use crate::facts::{FailureKind, Observation, ShutdownPolicy};
use crate::gates::testing::longhorn::{longhorn_attachment, volume_attachment};
use crate::gates::testing::{Case, World, now};
use crate::testing::{daemon, daemon_set, failed, pod};

fn with(mut pod: Value, change: Value) -> Value {
    json_patch::merge(&mut pod, &change);
    pod
}

fn labeled(name: &str, labels: Value) -> Value {
    with(pod(name), json!({"metadata": {"labels": labels}}))
}

fn instance(name: &str, role: &str) -> Value {
    let owner = json!([{"apiVersion": "postgresql.cnpg.io/v1", "kind": "Cluster", "name": "db", "controller": true}]);
    with(
        labeled(name, json!({"cnpg.io/cluster": "db", "cnpg.io/instanceRole": role})),
        json!({"metadata": {"ownerReferences": owner}}),
    )
}

fn with_claim(pod: Value) -> Value {
    with(pod, json!({"spec": {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]}}))
}

fn bare(name: &str) -> Value {
    with(pod(name), json!({"metadata": {"ownerReferences": null}}))
}

fn world(pods: &[Value]) -> World {
    let mut world = World::healthy();
    world.set(TargetPods, pods);
    world
}

fn plan(case: &Case) -> Plan<'_> {
    Plan::of(&case.facts, &case.settings, Some("shop/command"))
}

#[test]
fn controllers_stop_first_and_servers_after_their_clients() {
    let client = with(
        instance("db-2", "replica"),
        json!({"spec": {"volumes": [{"name": "a", "nfs": {"server": "10.42.0.9"}}]}}),
    );
    let case = world(&[
        with(pod("nfs"), json!({"spec": {"nodeName": "worker1"}, "status": {"podIP": "10.42.0.9"}})),
        client,
        instance("db-1", "primary"),
        labeled("pooler", json!({"cnpg.io/cluster": "db", "cnpg.io/poolerName": "pool"})),
        pod("web"),
        with_claim(daemon("indexer", "indexer")),
        with(
            daemon("store", "store"),
            json!({"spec": {"volumes": [{"name": "a", "hostPath": {"path": "/srv"}}], "containers": [{"volumeMounts": [{"name": "a"}]}]}}),
        ),
        daemon("exporter", "exporter"),
        labeled("operator", json!({"app.kubernetes.io/name": "cloudnative-pg"})),
        labeled("flux", json!({"app": "helm-controller"})),
        with(pod("traefik"), json!({"metadata": {"namespace": "kube-system"}})),
    ])
    .case();

    let plan = plan(&case);
    let names =
        |wave: &PlannedWave<'_>| wave.pods.iter().map(|pod| pod.metadata.name.as_str()).collect::<Vec<_>>().join(" ");
    let waves: Vec<String> = plan.waves.iter().map(|wave| format!("{wave}: {}", names(wave))).collect();
    let expected = [
        "controllers: operator flux",
        "applications: pooler web indexer store",
        "databases: db-1",
        "standbys: db-2",
        "volume servers after standbys: nfs",
    ];
    assert_eq!(
        (waves, plan.verdict(), plan.remaining.len()),
        (expected.map(str::to_owned).to_vec(), Verdict::Clear, 0)
    );
}

#[test]
fn what_cannot_be_stopped_is_named_and_blocks_if_it_holds_data() {
    fn add(world: &mut World, pod: Value) {
        world.of(TargetPods).push(pod);
    }
    fn add_bound_job(world: &mut World, phase: &str, active: i64) {
        let owner = json!([{"kind": "Job", "name": "a", "uid": "uid-job", "controller": true}]);
        add(
            world,
            with(with_claim(pod("a")), json!({"metadata": {"ownerReferences": owner}, "status": {"phase": phase}})),
        );
        world.of(SourceId::Jobs).push(json!({"metadata": {"name": "a", "namespace": "shop", "uid": "uid-job"},
            "spec": {"template": {"spec": {"nodeName": "worker2"}}}, "status": {"active": active}}));
    }
    let rows: [(fn(&mut World), Stays, bool); 12] = [
        (|world| add_bound_job(world, "Running", 1), Stays::Returns, true),
        (|world| add_bound_job(world, "Failed", 0), Stays::Returns, true),
        (|world| add(world, bare("a")), Stays::NoController, false),
        (|world| add(world, with_claim(bare("a"))), Stays::NoController, true),
        (
            |world| {
                add(
                    world,
                    with(bare("a"), json!({"spec": {"volumes": [{"name": "a", "hostPath": {"path": "/srv"}}]}})),
                );
            },
            Stays::NoController,
            true,
        ),
        (
            |world| add(world, with(with_claim(pod("a")), json!({"metadata": {"namespace": "kube-system"}}))),
            Stays::Spared,
            true,
        ),
        (
            |world| {
                add(world, with_claim(pod("a")));
                world.of(ReplicaSets).push(json!({"metadata": {"name": "web-1", "namespace": "shop"},
                    "spec": {"template": {"spec": {"nodeName": "worker2"}}}, "status": {}}));
            },
            Stays::Returns,
            true,
        ),
        (
            |world| {
                add(world, with_claim(pod("a")));
                world.named(Nodes, "worker2")["status"]["conditions"] = json!([{"type": "Ready", "status": "Unknown"}]);
            },
            Stays::NodeNotReady,
            true,
        ),
        (|world| add(world, pod("command")), Stays::RunsCommand, false),
        (|world| add(world, labeled("a", json!({"app": "rook-ceph-osd", "ceph_daemon_id": "1"}))), Stays::Rook, true),
        (
            |world| {
                let owner = json!([{"kind": "VirtualMachineInstance", "name": "a", "controller": true}]);
                add(world, with(pod("a"), json!({"metadata": {"ownerReferences": owner}})));
            },
            Stays::KubeVirt,
            true,
        ),
        (
            |world| world.of(LonghornAttachments).push(longhorn_attachment("a", "longhorn-api", "worker1")),
            Stays::AttachedWithoutPod,
            true,
        ),
    ];
    for (change, reason, holds_data) in rows {
        let mut world = world(&[]);
        change(&mut world);
        let case = world.case();
        let plan = plan(&case);
        let found: Vec<_> = plan.remaining.iter().map(|one| (one.reason, one.holds_data)).collect();
        assert_eq!(
            (found, plan.waves.len(), plan.verdict() == Verdict::Blocked),
            (vec![(reason, holds_data)], 0, holds_data)
        );
    }
}

#[test]
fn the_namespaces_that_pods_need_are_spared() {
    let mut world = world(&[]);
    world.of(DaemonSets).push(with(daemon_set("csi-nfs-node"), json!({"metadata": {"namespace": "nfs"}})));
    for (namespace, resource) in [("kyverno", "pods"), ("cert-manager", "certificates")] {
        let rules =
            json!([{"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": [resource]}]);
        let hook =
            json!({"name": "a", "rules": rules, "clientConfig": {"service": {"namespace": namespace, "name": "a"}}});
        world.of(SourceId::ValidatingWebhooks).push(json!({"metadata": {"name": namespace}, "webhooks": [hook]}));
    }
    let mut case = world.case();
    case.settings.shutdown.spare_namespaces = vec!["tunnel".to_owned()];

    let spared = plan(&case).spared;
    let found = ["nfs", "kyverno", "tunnel", "maint", "cert-manager", "default"].map(|name| spared.contains_key(name));
    assert_eq!(found, [true, true, true, true, false, false]);
}

#[test]
fn a_tunnel_and_an_identity_provider_are_named_before_the_confirmation() {
    let tunnel =
        json!({"spec": {"containers": [{"name": "a", "image": "registry.example:5000/cloudflare/cloudflared:1"}]}});
    let other = json!({"spec": {"containers": [{"name": "a", "image": "registry:5000/web:1"}]}});
    let pods = [
        (with(pod("a"), tunnel), true),
        (labeled("a", json!({"app.kubernetes.io/name": "dex"})), true),
        (with(pod("a"), other), false),
    ];
    for (pod, is_named) in pods {
        let case = world(&[pod]).case();
        let warnings = plan(&case).warnings(&case.facts, &case.settings);
        assert_eq!(
            warnings.iter().any(|warning| warning.contains("may cut off this command")),
            is_named,
            "{warnings:?}"
        );
    }
}

/// A command whose writes take effect at once, except its deletions.
struct Command {
    world: World,
    procedure: Procedure,
    policy: Observation<ShutdownPolicy>,
    seconds: i64,
}

impl Command {
    /// Runs until the policy is confirmed.
    fn blocking(pods: &[Value]) -> Self {
        let procedure = Procedure::new("anna".to_owned(), None, now(), 300);
        let mut command = Self { world: world(pods), procedure, policy: Observation::Absent { at: now() }, seconds: 0 };
        let steps: Vec<Step> = (0..4).map(|_| command.step()).collect();
        assert!(
            matches!(steps[..], [Step::Record(..), Step::Block(..), Step::Record(..), Step::Confirm(_)]),
            "{steps:?}"
        );
        command
    }

    fn step(&mut self) -> Step {
        self.step_with(|_| {})
    }

    fn step_with(&mut self, change: fn(&mut Case)) -> Step {
        let mut case = self.world.case();
        case.facts.shutdown_policy = self.policy.clone();
        change(&mut case);

        let step = self.procedure.step(&case.facts, &case.settings, after(now(), self.seconds));
        match &step {
            Step::Record(shutdown, _) => {
                let data = json!({"shutdown": json!(shutdown).to_string()});
                self.world.set(
                    ConfigMaps,
                    &[json!({"metadata": {"name": "maint-control", "namespace": "maint"}, "data": data})],
                );
            }
            Step::Block(since, _) => {
                let value = ShutdownPolicy { resource_version: "1".to_owned(), since: Some(*since) };
                self.policy = Observation::Known { value, at: now() };
            }
            Step::Confirm(_) => self.procedure.confirm(),
            _ => {}
        }
        step
    }

    fn deleted(&mut self) -> Vec<String> {
        match self.step() {
            Step::Delete(pods) => pods.into_iter().map(|pod| pod.name).collect(),
            _ => Vec::new(),
        }
    }
}

#[test]
fn a_wave_waits_for_the_one_before_for_its_share_of_the_time() {
    let mut command = Command::blocking(&[pod("web"), instance("db-1", "primary")]);
    assert_eq!(command.deleted(), ["web"]);
    command.world.named(TargetPods, "web")["metadata"]["deletionTimestamp"] = json!(now());

    command.seconds = 99;
    assert_eq!(command.step(), Step::Wait);
    command.seconds = 100;
    assert_eq!(command.deleted(), ["db-1"]);
}

#[test]
fn success_needs_two_complete_reads_without_a_volume() {
    let mut command = Command::blocking(&[]);
    command.world.of(VolumeAttachments).push(volume_attachment("pv", "worker1"));
    assert_eq!([command.step(), command.step()], [Step::Wait, Step::Wait]);
    assert_eq!(command.procedure.unfinished, ["Volume pv"]);

    command.world.of(VolumeAttachments).clear();
    assert_eq!(command.step(), Step::Wait);
    assert_eq!(command.step_with(|case| case.facts.volume_attachments = failed(FailureKind::Timeout)), Step::Wait);
    assert_eq!([command.step(), command.step()], [Step::Wait, Step::End(Ending::Stopped)]);
}

#[test]
fn a_pod_that_keeps_returning_is_left_and_prevents_success() {
    let mut command = Command::blocking(&[with_claim(pod("web-0"))]);
    for number in 0..4 {
        assert_eq!(command.deleted(), [format!("web-{number}")]);
        command.world.set(TargetPods, &[with_claim(pod(&format!("web-{}", number + 1)))]);
    }
    let Step::End(Ending::Incomplete(remaining)) = command.step() else { panic!("it does not end") };
    assert_eq!((remaining[0].object.as_str(), remaining[0].reason), ("Pod shop/web-4", Stays::Returns));
}

#[test]
fn nothing_is_deleted_once_the_policy_is_gone() {
    let mut command = Command::blocking(&[pod("web")]);
    command.policy = Observation::Absent { at: now() };
    assert_eq!(command.step(), Step::End(Ending::Lifted));
}

#[test]
fn a_malformed_pod_prevents_only_the_success_and_a_missing_permission_everything() {
    let mut command = Command::blocking(&[pod("web"), with(pod("odd"), json!({"spec": {"priority": "high"}}))]);
    assert_eq!(command.deleted(), ["web"]);
    let forbidden = command.step_with(|case| case.facts.shutdown_policy = failed(FailureKind::Forbidden));
    assert!(matches!(forbidden, Step::End(Ending::Unknown(_))), "{forbidden:?}");
    let tickets = command.step_with(|case| case.facts.longhorn_attachments = failed(FailureKind::Forbidden));
    assert!(matches!(tickets, Step::End(Ending::Unknown(_))), "{tickets:?}");

    command.world.of(TargetPods).remove(0);
    assert!(matches!(command.step(), Step::End(Ending::Unknown(unread)) if unread.to_string().contains("odd")));
}

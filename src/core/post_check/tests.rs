//! Table tests of the post-check. Each row introduces one fault into a healthy cluster.

mod losses;
mod power_cycle;
mod stock_k3s;

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::*;
use crate::api::Policy;
use crate::facts::FailureKind;
use crate::gates::testing::{Case, NODES, World, ago, now};
use crate::matrix::{PathVerdict, Readiness};
use crate::text::command::plain;

fn daemon_set(name: &str, ready: i64, desired: i64, generations: (i64, i64)) -> Value {
    json!({
        "metadata": {"name": name, "namespace": "kube-system", "generation": generations.0},
        "spec": {"selector": {"matchLabels": {"name": name}}, "template": {"spec": {"containers": []}}},
        "status": {
            "desiredNumberScheduled": desired, "numberReady": ready, "updatedNumberScheduled": desired,
            "observedGeneration": generations.1,
        },
    })
}

fn world() -> World {
    let mut world = World::healthy();
    *world.of(SourceId::DaemonSets) = vec![daemon_set("cilium", 3, 3, (2, 2))];
    world
}

fn cordoned(world: &mut World, manager: Option<&str>, annotations: Value) {
    let node = world.named(SourceId::Nodes, "worker2");
    node["spec"] = json!({"unschedulable": true});
    node["metadata"]["annotations"] = annotations;
    if let Some(manager) = manager {
        node["metadata"]["managedFields"] =
            json!([{"manager": manager, "fieldsV1": {"f:spec": {"f:unschedulable": {}}}}]);
    }
}

fn record(world: &mut World, phase: &str) {
    world.of(SourceId::Maintenances).push(json!({
        "metadata": {"name": "worker2-abcde", "uid": "uid-run", "creationTimestamp": ago(600)},
        "spec": {"nodeName": "worker2", "scope": "reboot"}, "status": {"phase": phase},
    }));
}

fn cordoned_by_maint(world: &mut World) {
    cordoned(world, Some("maint"), json!({"maint.dev/owner": r#"{"maintenance":"uid-run","term":3}"#}));
}

fn check(case: &Case, nodes: &[String], is_dump: bool) -> PostCheck {
    examine(&PostCheckInput { facts: &case.facts, settings: &case.settings, nodes, is_dump, now: case.now })
}

fn line<'a>(found: &'a PostCheck, id: &str) -> &'a CheckEntry {
    found.lines.iter().find(|line| line.id == id).unwrap_or_else(|| panic!("no line {id}: {found:?}"))
}

#[test]
fn healthy_cluster_passes_with_a_message_per_check() {
    let case = world().case();
    let found = check(&case, &[], false);
    assert_eq!(found.verdict, Verdict::Clear, "{found:?}");
    let is_off = |id: &&str| GATES.iter().any(|gate| gate.id.as_str() == *id && gate.default_policy == Policy::Off);
    let reported: BTreeSet<&str> = found.lines.iter().map(|line| line.id.as_str()).collect();
    let expected: BTreeSet<&str> = ids().into_iter().filter(|id| !is_off(id)).collect();
    assert_eq!(reported, expected, "one result per enabled check");
    assert!(found.summary().is_none() && found.skipped.is_empty());
    for (id, part) in [
        ("nodes-ready", "3 nodes are Ready"),
        ("control-plane", "3 etcd voters healthy"),
        ("kubelet-reachability", "9 paths from 3 API servers to the kubelets reachable"),
        ("nodes", "3 nodes: worker1, worker2, worker3"),
        ("daemon-sets", "1 DaemonSet Ready on every scheduled node (3 pods)"),
        ("cordons", "0 of 3 nodes cordoned"),
        ("clocks", "maint's clock agrees with the nodes' clocks"),
        ("boots", "3 of 3 nodes on an unverified boot: worker1, worker2, worker3"),
    ] {
        assert!(line(&found, id).message.contains(part), "{id}: {}", line(&found, id).message);
    }
    let boots: Vec<&str> = line(&found, "boots").evidence.iter().map(|evidence| evidence.value.as_str()).collect();
    assert_eq!(boots, NODES.map(|name| format!("boot-{name}")));
}

#[test]
fn a_held_run_fails_with_its_outcome_and_next_step() {
    let resume = "fix what `maint show worker2-abcde` reports, then run maint resume worker2-abcde";
    let rows = [
        ("NodeDidNotReboot", true, resume),
        ("NotSettled", false, resume),
        ("NodeOnHold", true, "when the node may be used again, run maint release worker2"),
    ];
    for (outcome, is_cordoned, next) in rows {
        let mut world = world();
        record(&mut world, "Held");
        world.named(SourceId::Maintenances, "worker2-abcde")["status"]["outcome"] = json!(outcome);
        if is_cordoned {
            cordoned_by_maint(&mut world);
        }
        let found = check(&world.case(), &[], false);
        let (first, expected) =
            (&found.lines[0], format!("run worker2-abcde on node worker2 is held ({outcome}): {next}"));
        assert_eq!(
            (found.verdict, first.reason, &*plain(&first.message)),
            (Verdict::Blocked, Reason::RunHeld, &*expected)
        );
        assert!(found.lines.iter().all(|line| line.reason != Reason::TargetCordonedByOther), "{found:?}");
    }
}

#[test]
fn each_fault_is_reported_by_its_check() {
    type Row = (&'static str, fn(&mut World), fn(&mut Case), &'static str, Status, Reason, &'static str);
    const AS_IT_IS: fn(&mut Case) = |_| {};
    const NOTHING: fn(&mut World) = |_| {};
    use Status::{Block, Unknown, Warn};
    let rows: [Row; 20] = [
        (
            "a node is not Ready",
            |w| w.named(SourceId::Nodes, "worker3")["status"]["conditions"][0]["status"] = json!("Unknown"),
            AS_IT_IS,
            "nodes-ready",
            Block,
            Reason::NodeNotReady,
            "node worker3 is not Ready",
        ),
        (
            "an API server is not ready",
            NOTHING,
            |c| {
                let Observation::Known { value, .. } = &mut c.facts.api_servers else { panic!("known") };
                value[1].readiness = Readiness::NotReady { failing: vec!["etcd".to_owned()] };
            },
            "control-plane",
            Block,
            Reason::APIServerNotReady,
            "API server worker2 (10.0.0.2:6443) is not ready: etcd failed",
        ),
        (
            "an etcd member is not a voter",
            |w| w.named(SourceId::Nodes, "worker3")["status"]["conditions"][4]["status"] = json!("False"),
            AS_IT_IS,
            "control-plane",
            Block,
            Reason::EtcdMemberNotVoter,
            "etcd member worker3 is not a voter",
        ),
        (
            "a tunnel is cut",
            NOTHING,
            |c| {
                let Observation::Known { value, .. } = &mut c.facts.matrix else { panic!("known") };
                let path = value.paths.iter_mut().find(|path| path.server == "worker1" && path.node == "worker2");
                let path = path.expect("a cell");
                (path.verdict, path.detail) = (PathVerdict::Broken, "no tunnel (code 502: 502 Bad Gateway)".to_owned());
            },
            "kubelet-reachability",
            Block,
            Reason::KubeletUnreachable,
            "API server worker1 has no session to worker2's agent",
        ),
        (
            "one DNS endpoint is left",
            |w| {
                let slice = w.named(SourceId::EndpointSlices, "kube-dns-x4k2p");
                slice["endpoints"].as_array_mut().expect("a list").truncate(1);
            },
            AS_IT_IS,
            "coredns-replicas",
            Block,
            Reason::CoreDNSReplicasInsufficient,
            "1 ",
        ),
        (
            "a VolumeAttachment of a node that is gone",
            |w| {
                w.of(SourceId::VolumeAttachments).push(json!({
                    "metadata": {"name": "csi-1"},
                    "spec": {"nodeName": "worker9", "attacher": "x", "source": {"persistentVolumeName": "pvc-1"}},
                    "status": {"attached": true},
                }));
            },
            AS_IT_IS,
            "attachments",
            Block,
            Reason::VolumeAttachmentStale,
            "attached to node worker9, which does not exist",
        ),
        (
            "a DaemonSet lacks a pod",
            |w| w.of(SourceId::DaemonSets).push(daemon_set("agent", 2, 3, (1, 1))),
            AS_IT_IS,
            "daemon-sets",
            Block,
            Reason::DaemonSetPodNotReady,
            "DaemonSet kube-system/agent has 2 of 3 pods Ready",
        ),
        (
            "the same where workloads only warn",
            |w| w.of(SourceId::DaemonSets).push(daemon_set("agent", 2, 3, (1, 1))),
            |c| c.settings.gates = [(GateId::Workloads, crate::api::Policy::Warn)].into(),
            "daemon-sets",
            Warn,
            Reason::DaemonSetPodNotReady,
            "has 2 of 3 pods Ready",
        ),
        (
            "a DaemonSet's status is stale",
            |w| w.of(SourceId::DaemonSets).push(daemon_set("agent", 3, 3, (4, 3))),
            AS_IT_IS,
            "daemon-sets",
            Unknown,
            Reason::ObservationStale,
            "has not observed the latest change",
        ),
        (
            "the controller manager is down",
            |w| w.named(SourceId::Leases, "kube-controller-manager")["spec"]["renewTime"] = json!(ago(400)),
            AS_IT_IS,
            "daemon-sets",
            Unknown,
            Reason::ObservationStale,
            "the controller manager's Lease is stale (last renewed: 6m40s ago)",
        ),
        (
            "cordoned with kubectl",
            |w| cordoned(w, Some("kubectl-cordon"), json!({})),
            AS_IT_IS,
            "cordons",
            Block,
            Reason::TargetCordonedByOther,
            "node worker2 is cordoned by kubectl-cordon: it accepts no pods and its storage cannot recover; run \
             `kubectl uncordon worker2`, or `maint hold worker2",
        ),
        (
            "cordoned by kured, which holds its lock",
            |w| {
                cordoned(w, Some("kured"), json!({}));
                let mut kured = crate::gates::testing::kured_daemon_set();
                kured["metadata"]["annotations"] = json!({"weave.works/kured-node-lock": r#"{"nodeID":"worker2"}"#});
                w.of(SourceId::DaemonSets).push(kured);
            },
            AS_IT_IS,
            "cordons",
            Block,
            Reason::TargetCordonedByOther,
            "node worker2 is cordoned by kured: kured holds its lock to reboot it, so wait until kured is done",
        ),
        (
            "cordoned without a field manager",
            |w| cordoned(w, None, json!({})),
            AS_IT_IS,
            "cordons",
            Block,
            Reason::TargetCordonedByOther,
            "node worker2 is cordoned by an unknown client (no entry in managedFields)",
        ),
        (
            "cordoned and on hold",
            |w| cordoned(w, Some("kubectl-cordon"), json!({"maint.dev/hold": r#"{"by":"anna","reason":"disk swap"}"#})),
            AS_IT_IS,
            "cordons",
            Warn,
            Reason::NodeOnHold,
            "node worker2 is cordoned by kubectl-cordon, and anna (self-reported name) put it on hold: disk swap",
        ),
        (
            "maint's annotation on a foreign cordon",
            |w| {
                cordoned_by_maint(w);
                w.named(SourceId::Nodes, "worker2")["metadata"]["managedFields"][0]["manager"] =
                    json!("kubectl-cordon");
            },
            AS_IT_IS,
            "cordons",
            Block,
            Reason::TargetCordonedByOther,
            "cordoned by kubectl-cordon",
        ),
        (
            "maint's cordon, run in flight",
            |w| {
                cordoned_by_maint(w);
                record(w, "Verifying");
            },
            AS_IT_IS,
            "cordons",
            Warn,
            Reason::TargetCordonedByOther,
            "node worker2 is cordoned by maint run worker2-abcde (Verifying): `maint show worker2-abcde`",
        ),
        (
            "maint's cordon, run ended",
            |w| {
                cordoned_by_maint(w);
                record(w, "Failed");
            },
            AS_IT_IS,
            "cordons",
            Block,
            Reason::TargetCordonedByOther,
            "node worker2 is still cordoned by maint run worker2-abcde, which has ended (Failed)",
        ),
        (
            "maint's cordon, Maintenance deleted",
            cordoned_by_maint,
            AS_IT_IS,
            "cordons",
            Block,
            Reason::TargetCordonedByOther,
            "node worker2 is cordoned by maint for a Maintenance that no longer exists (uid uid-run)",
        ),
        (
            "maint's clock is behind",
            |w| {
                for name in NODES {
                    w.named(SourceId::Leases, name)["spec"]["renewTime"] = json!(ago(-90));
                }
            },
            AS_IT_IS,
            "clocks",
            Unknown,
            Reason::ClockSkew,
            "maint's clock is behind: the Lease of 3 of 3 Ready nodes was renewed up to 1m30s in the future",
        ),
        (
            "the DaemonSets cannot be read",
            NOTHING,
            |c| {
                let (kind, detail) = (FailureKind::Forbidden, "no".to_owned());
                c.facts.daemon_sets = Observation::Failed { kind, detail, at: now() };
            },
            "daemon-sets",
            Unknown,
            Reason::ObservationFailed,
            "cannot read daemon-sets (forbidden): no",
        ),
    ];
    for (row, mutate, mutate_case, id, status, reason, message) in rows {
        let mut world = world();
        mutate(&mut world);
        let mut case = world.case();
        mutate_case(&mut case);
        let found = check(&case, &[], false);
        let line = line(&found, id);
        assert_eq!((line.status, line.reason), (status, reason), "{row}: {line:?}");
        assert!(plain(&line.message).contains(message), "{row}: {}", line.message);
        assert!(!line.evidence.is_empty(), "{row}: without evidence");
        let expected = match status {
            Block => Verdict::Blocked,
            Unknown => found.verdict.max(Verdict::Unknown),
            _ => Verdict::Clear,
        };
        assert_eq!(found.verdict, expected, "{row}: {found:?}");
        assert!(found.lines.is_sorted_by_key(|line| std::cmp::Reverse(line.status)), "{row}: worst first");
        assert_eq!(found.summary().is_some(), expected != Verdict::Clear, "{row}");
    }
}

#[test]
fn unselected_workers_are_skipped() {
    let mut world = world();
    let worker = world.named(SourceId::Nodes, "worker3");
    worker["metadata"]["labels"] = json!({});
    worker["status"]["conditions"].as_array_mut().expect("a list").truncate(4);
    worker["status"]["conditions"][0]["status"] = json!("False");
    worker["spec"] = json!({"unschedulable": true});
    let mut case = world.case();
    let Observation::Known { value, .. } = &mut case.facts.api_servers else { panic!("known") };
    value.pop();
    let Observation::Known { value, .. } = &mut case.facts.matrix else { panic!("known") };
    value.servers.pop();
    value.paths.retain(|path| path.server != "worker3");
    let named = |names: &[&str]| -> Vec<String> { names.iter().map(|&name| name.to_owned()).collect() };
    let all = check(&case, &[], false);
    assert_eq!((line(&all, "nodes-ready").status, line(&all, "cordons").status), (Status::Block, Status::Block));
    // worker1 is a control-plane node, so it is checked although it was not named.
    let some = check(&case, &named(&["worker2"]), false);
    assert_eq!((line(&some, "nodes-ready").status, line(&some, "cordons").status), (Status::Pass, Status::Pass));
    assert_eq!(line(&some, "nodes").message, "2 of 3 nodes checked: worker1, worker2");
    let missing = check(&case, &named(&["worker2", "worker9"]), false);
    assert_eq!((missing.verdict, line(&missing, "nodes").reason), (Verdict::Blocked, Reason::TargetNotFound));
    assert!(
        line(&missing, "nodes").message.contains("node worker9 not found; existing nodes: worker1, worker2, worker3")
    );
    case.facts.daemon_sets = crate::gates::testing::valid(&[daemon_set("agent", 2, 3, (1, 1))]);
    (case.settings.limits.ignore_nodes, case.settings.limits.max_unavailable) = (named(&["worker3"]), 5);
    assert_eq!(line(&check(&case, &[], false), "daemon-sets").status, Status::Warn, "its missing pod is excused");
    assert_eq!(
        line(&check(&case, &named(&["worker3"]), false), "nodes-ready").status,
        Status::Block,
        "a named node is checked"
    );
}

#[test]
fn dump_skips_checks_that_need_a_live_cluster() {
    let mut case = world().case();
    (case.facts.api_servers, case.facts.matrix) = (Observation::NotQueried, Observation::NotQueried);
    let dump = check(&case, &[], true);
    assert_eq!(dump.verdict, Verdict::Clear, "{dump:?}");
    assert_eq!(dump.skipped, [SourceId::ApiServers, SourceId::Matrix]);
    assert_eq!(line(&dump, "kubelet-reachability").reason, Reason::NotAsked);
    assert!(line(&dump, "control-plane").message.contains("3 etcd voters healthy"), "{dump:?}");
    let live = check(&case, &[], false);
    assert_eq!((live.verdict, live.skipped.len()), (Verdict::Unknown, 0), "{live:?}");
}

#[test]
fn cluster_without_nodes_is_unknown() {
    let mut world = world();
    world.of(SourceId::Nodes).clear();
    let found = check(&world.case(), &[], false);
    assert_ne!(found.verdict, Verdict::Clear);
    assert_eq!(line(&found, "nodes").status, Status::Unknown);
}

#[test]
fn only_transport_errors_and_timeouts_are_connection_errors() {
    let mut case = world().case();
    assert!(PostCheck::connection_error(&case.facts).is_none());
    for (kind, silent) in [
        (FailureKind::Transport, true),
        (FailureKind::Timeout, true),
        (FailureKind::Forbidden, false),
        (FailureKind::Server, false),
    ] {
        case.facts.nodes = Observation::Failed { kind, detail: "x".to_owned(), at: now() };
        assert_eq!(PostCheck::connection_error(&case.facts).is_some(), silent, "{kind}");
    }
}

#[test]
fn sources_cover_all_checks() {
    let sources = sources(&Settings::default());
    for source in [SourceId::Matrix, SourceId::DaemonSets, SourceId::Maintenances, SourceId::LonghornVolumes] {
        assert!(sources.contains(&source), "{source}");
    }
    assert!(!sources.contains(&SourceId::TargetPods), "no list of all pods");
}

#[test]
fn alerts_count_only_when_configured_for_settle() {
    let mut case = world().case();
    case.settings.gates.insert(GateId::Alerts, Policy::Require);
    for (moment, request) in [(Moment::Start, false), (Moment::Settle, true)] {
        case.settings.alerts.moments = vec![moment];
        assert_eq!(check(&case, &[], false).lines.iter().any(|line| line.id == "alerts"), request, "{moment}");
    }
}

#[test]
fn daemon_set_pod_that_fails_regardless_of_the_boot_only_warns() {
    // Name, DaemonSet, seconds since the boot and since the failure, reason of the Ready condition, restarts, verdict.
    let rows = [
        ("before the boot", "exporter", 300, 7_200, "ContainersNotReady", 0, Verdict::Clear),
        ("days after the boot", "exporter", 900_000, 200_000, "ContainersNotReady", 0, Verdict::Clear),
        ("an old crash loop", "exporter", 300, 20, "ContainersNotReady", 4_032, Verdict::Clear),
        ("since the boot", "exporter", 200_000, 200_010, "ContainersNotReady", 600, Verdict::Blocked),
        ("a short reboot that kept the node Ready", "exporter", 900_000, 60, "ContainersNotReady", 3, Verdict::Blocked),
        ("marked by the node controller at the power-off", "exporter", 300, 7_200, "", 0, Verdict::Blocked),
        ("other pods need it", "kube-proxy", 300, 7_200, "ContainersNotReady", 0, Verdict::Blocked),
    ];
    for (row, name, booted, failed, reason, restarts, verdict) in rows {
        let mut world = world();
        world.of(SourceId::DaemonSets).push(daemon_set(name, 0, 1, (1, 1)));
        for (node, age) in [("worker1", booted + 600), ("worker2", booted + 600), ("worker3", booted)] {
            world.named(SourceId::Nodes, node)["status"]["conditions"][0]["lastTransitionTime"] = json!(ago(age));
        }
        world.of(SourceId::DaemonPods).push(json!({
            "metadata": {"name": "a", "namespace": "kube-system",
                "ownerReferences": [{"kind": "DaemonSet", "name": name, "controller": true}]},
            "spec": {"nodeName": "worker3"},
            "status": {"phase": "Running", "containerStatuses": [{"name": "a", "restartCount": restarts}],
                "conditions": [{"type": "Ready", "status": "False", "reason": reason, "lastTransitionTime": ago(failed)}]},
        }));
        let found = check(&world.case(), &[], false);
        assert_eq!(found.verdict, verdict, "{row}: {found:?}");
        assert_eq!(line(&found, "daemon-sets").reason, Reason::DaemonSetPodNotReady, "{row}");
    }
}

#[test]
fn a_load_balancer_without_an_address_warns() {
    let rows = [
        ("LoadBalancer", json!({}), Status::Warn),
        ("LoadBalancer", json!({"ingress": [{"ip": "192.0.2.7"}]}), Status::Pass),
        ("ClusterIP", json!({}), Status::Pass),
    ];
    for (kind, balancer, expected) in rows {
        let mut world = world();
        // The requested address is not an assigned one.
        world.of(SourceId::LoadBalancers).push(json!({"metadata": {"name": "door", "namespace": "web"},
            "spec": {"type": kind, "loadBalancerIP": "192.0.2.7"}, "status": {"loadBalancer": balancer}}));

        let found = check(&world.case(), &[], false);
        assert_eq!((found.verdict, line(&found, "load-balancers").status), (Verdict::Clear, expected), "{kind}");
        assert_eq!(found.possible_losses().any(|line| line.message.contains("web/door")), expected == Status::Warn);
    }
}

/// The tunnels of k3s connect by themselves within a minute of the boot.
#[test]
fn the_summary_of_a_wait_has_no_remedy() {
    let mut case = world().case();
    let Observation::Known { value, .. } = &mut case.facts.matrix else { panic!("known") };
    for path in value.paths.iter_mut().filter(|path| path.server == "worker1" && path.node != "worker1") {
        (path.verdict, path.detail) = (PathVerdict::Broken, "no tunnel (code 502: 502 Bad Gateway)".to_owned());
    }
    let found = check(&case, &[], false);
    let summary = found.summary().expect("a summary");
    assert!(summary.contains("KubeletUnreachable") && !summary.contains("restart"), "{summary}");
    assert!(line(&found, "kubelet-reachability").message.contains("restart"), "{found:?}");
}

//! Tests for quorum on distributions without the `EtcdIsVoter` condition of k3s and RKE2.

use serde_json::json;

use crate::api::Moment::{Start, Verify};
use crate::api::SourceId::{ControlPlanePods, Nodes};
use crate::api::Status::{self, Block, Pass, Unknown, Warn};
use crate::api::names::{LABEL_CONTROL_PLANE, LABEL_ETCD};
use crate::facts::Observation;
use crate::gates::control_plane::GATE;
use crate::gates::static_pods::tests::{crash, mirror_pod};
use crate::gates::testing::{Case, NODES, World};

/// The first `count` nodes are control-plane nodes without any sign of etcd.
fn servers(count: usize) -> World {
    let mut world = World::healthy();
    for (index, node) in world.of(Nodes).iter_mut().enumerate() {
        node["status"]["conditions"].as_array_mut().unwrap().pop();
        node["metadata"]["labels"] = if index < count { json!({LABEL_CONTROL_PLANE: ""}) } else { json!({}) };
    }
    world
}

fn kubeadm(count: usize, change: fn(&mut World)) -> Case {
    let mut world = servers(count);
    *world.of(ControlPlanePods) = NODES[..count].iter().map(|node| mirror_pod("etcd", node)).collect();
    change(&mut world);
    world.case()
}

fn with_node_info(count: usize, key: &str, value: &str) -> Case {
    let mut world = servers(count);
    for node in world.of(Nodes) {
        node["status"]["nodeInfo"][key] = json!(value);
    }
    let mut case = world.case();
    case.facts.api_servers = Observation::NotQueried;
    case
}

fn microk8s() -> Case {
    let mut world = servers(0);
    for node in world.of(Nodes) {
        node["metadata"]["labels"] = json!({"node.kubernetes.io/microk8s-controlplane": "microk8s-controlplane"});
    }
    let mut case = world.case();
    case.facts.api_servers = Observation::NotQueried;
    case
}

fn declared(members: &[&str]) -> Case {
    let mut case = servers(3).case();
    case.settings.control_plane.etcd_members = members.iter().map(ToString::to_string).collect();
    case
}

#[test]
fn discovers_members_on_each_distribution() {
    const KEPT: &str = "2 of 3 etcd voters healthy without worker2";
    const LOST: &str = "1 of 2 etcd voters healthy without worker2";
    const UNDECLARED: &str = "set etcd_members or external_datastore";
    #[rustfmt::skip]
    let rows: Vec<(&str, Case, Status, &str)> = vec![
        ("kubeadm", kubeadm(3, |_| {}), Pass, KEPT),
        ("kubeadm with the etcd label", kubeadm(3, |world| world.of(Nodes)[0]["metadata"]["labels"][LABEL_ETCD] = json!("")), Pass, KEPT),
        ("two members", kubeadm(2, |_| {}), Block, LOST),
        ("a member crashes", kubeadm(3, |world| crash(&mut world.of(ControlPlanePods)[2])), Block, "etcd-worker3 is not Ready: CrashLoopBackOff"),
        ("a member has lost its manifest", kubeadm(3, |world| drop(world.of(ControlPlanePods).pop())), Block, "its static pod is missing"),
        ("an unreadable pod", kubeadm(3, |world| drop(world.of(ControlPlanePods)[0]["spec"].take())), Unknown, "etcd-worker1"),
        ("Talos", with_node_info(3, "osImage", "Talos (v1.9.4)"), Pass, KEPT),
        ("Talos with two members", with_node_info(2, "osImage", "Talos (v1.9.4)"), Block, LOST),
        ("k3s with SQLite", with_node_info(1, "kubeletVersion", "v1.34.3+k3s1"), Pass, "no quorum to lose"),
        ("k3s with an external datastore", with_node_info(3, "kubeletVersion", "v1.34.3+k3s1"), Warn, UNDECLARED),
        ("external etcd", servers(3).case(), Warn, UNDECLARED),
        ("API servers on unlabelled nodes", servers(0).case(), Warn, UNDECLARED),
        ("a managed control plane", with_node_info(0, "osImage", "Linux"), Pass, "etcd quorum is not applicable"),
        ("MicroK8s", microk8s(), Warn, UNDECLARED),
        ("declared", declared(&NODES), Pass, KEPT),
        ("two declared", declared(&NODES[..2]), Block, LOST),
        ("a misspelled node", declared(&["worker1", "wroker2"]), Unknown, "names wroker2"),
    ];
    for (row, case, status, text) in rows {
        let finding = case.evaluate(&GATE);
        assert!(
            finding.status == status && finding.message.contains(text),
            "{row}: {} {}",
            finding.status,
            finding.message
        );
    }
}

#[test]
fn the_targets_own_member_may_be_down_before_the_reboot_but_not_after_it() {
    let at = |moment| Case { moment, ..kubeadm(3, |world| crash(&mut world.of(ControlPlanePods)[1])).with_run() };
    assert_eq!([Start, Verify].map(|moment| at(moment).evaluate(&GATE).status), [Pass, Block]);
}

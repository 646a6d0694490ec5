//! Tests for gate `control-plane`.

use super::GATE;
use crate::api::names::LABEL_ETCD;
use crate::gates::testing::prelude::*;
const PASS_MESSAGE: &str =
    "checked API servers worker1, worker2, worker3; 2 of 3 etcd voters healthy without worker2, quorum is 2";

fn node<'a>(world: &'a mut World, name: &str) -> &'a mut Value {
    world.named(Nodes, name)
}

fn voter<'a>(world: &'a mut World, name: &str) -> &'a mut Value {
    &mut node(world, name)["status"]["conditions"][4]
}

#[test]
fn a_stale_condition_blocks_only_on_a_member() {
    let rows = [
        ("a former member", json!({}), vec![], Pass),
        ("a member", json!({LABEL_ETCD: "true"}), vec![], Block),
        ("a declared member", json!({}), vec!["worker4".to_owned()], Block),
    ];
    for (row, labels, declared, status) in rows {
        let mut world = World::healthy();
        world.of(Nodes).push(crate::testing::node("worker4"));
        world.of(Leases).push(node_lease("worker4", 5));
        node(&mut world, "worker4")["metadata"]["labels"] = labels;
        node(&mut world, "worker4")["status"]["conditions"][0]["lastHeartbeatTime"] = json!(ago(60));
        voter(&mut world, "worker4")["lastHeartbeatTime"] = json!(ago(90_000));
        let mut case = world.case();
        case.settings.control_plane.etcd_members = declared;
        let finding = case.evaluate(&GATE);
        assert_eq!(finding.status, status, "{row}: {}", finding.message);
        assert!(finding.message.contains(if status == Pass { PASS_MESSAGE } else { "worker4 has no recent" }), "{row}");
    }
}

#[test]
fn a_dump_uses_the_endpoint_slice() {
    let rows: [(&str, &[&str], Status); 9] = [
        ("all listed", &["10.0.0.1", "10.0.0.2", "10.0.0.3"], Pass),
        ("another server is missing", &["10.0.0.1", "10.0.0.2"], Block),
        ("the target's is missing", &["10.0.0.1", "10.0.0.3"], Warn),
        ("none is listed", &[], Block),
        ("listed by its ExternalIP", &["203.0.113.1", "10.0.0.2", "10.0.0.3"], Pass),
        ("an ExternalIP hides no other server", &["203.0.113.1", "10.0.0.2"], Block),
        ("a shared address", &["10.9.0.1"], Pass),
        ("another network", &["10.9.0.1", "10.9.0.2", "10.9.0.3"], Pass),
        ("another network, one missing", &["10.9.0.1", "10.9.0.2"], Unknown),
    ];
    for (row, addresses, status) in rows {
        let mut world = World::healthy();
        for (index, name) in NODES.into_iter().enumerate() {
            node(&mut world, name)["status"]["addresses"] = json!([
                {"type": "InternalIP", "address": format!("10.0.0.{}", index + 1)},
                {"type": "ExternalIP", "address": format!("203.0.113.{}", index + 1)},
            ]);
        }
        let endpoints: Vec<Value> = addresses.iter().map(|ip| json!({"addresses": [ip]})).collect();
        world.of(EndpointSlices).push(json!({"endpoints": endpoints, "metadata": {
            "name": "kubernetes", "namespace": "default", "labels": {"kubernetes.io/service-name": "kubernetes"}}}));
        let mut case = world.case();
        case.facts.api_servers = Observation::NotQueried;
        assert_eq!(case.evaluate(&GATE).status, status, "{row}");
    }
}

#[test]
fn too_few_servers_do_not_resolve_by_themselves() {
    for servers in [["worker2"].as_slice(), &["worker1", "worker2"]] {
        let mut world = World::healthy();
        world.of(Nodes).retain(|node| servers.iter().any(|name| node["metadata"]["name"] == *name));
        let finding = world.case().evaluate(&GATE);
        let heals = finding.outlook.as_ref().map(|outlook| outlook.heals);
        assert_eq!(heals, Some(crate::api::SelfResolving::No), "{finding:?}");
    }
}

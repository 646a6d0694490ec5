//! Tests for gate `control-plane`.

use super::GATE;
use crate::api::names::{LABEL_CONTROL_PLANE, LABEL_ETCD};
use crate::gates::testing::prelude::*;
use crate::matrix::Readiness;

const SERVER: Reason = APIServerNotReady;
const QUORUM: Reason = EtcdQuorumAtRisk;
const VOTER: Reason = EtcdMemberNotVoter;
const STALE: Reason = EtcdHeartbeatStale;
const PASS_MESSAGE: &str =
    "checked API servers worker1, worker2, worker3; 2 of 3 etcd voters healthy without worker2, quorum is 2";

fn node<'a>(world: &'a mut World, name: &str) -> &'a mut Value {
    world.named(Nodes, name)
}

fn ready(world: &mut World, name: &str, status: &str) {
    node(world, name)["status"]["conditions"][0]["status"] = json!(status);
}

fn voter<'a>(world: &'a mut World, name: &str) -> &'a mut Value {
    &mut node(world, name)["status"]["conditions"][4]
}

fn learner(world: &mut World, name: &str) {
    *voter(world, name) =
        json!({"type": "EtcdIsVoter", "status": "False", "reason": "MemberIsLearner", "lastHeartbeatTime": ago(20)});
}

fn without_voter_condition(world: &mut World, name: &str) {
    node(world, name)["status"]["conditions"].as_array_mut().expect("a list").truncate(4);
}

/// A control plane as kubeadm labels it: no etcd label, no EtcdIsVoter.
fn kubeadm(world: &mut World) {
    for name in NODES {
        without_voter_condition(world, name);
        node(world, name)["metadata"]["labels"] = json!({LABEL_CONTROL_PLANE: ""});
    }
}

fn workers(world: &mut World, names: &[&str]) {
    for name in names {
        without_voter_condition(world, name);
        node(world, name)["metadata"]["labels"] = json!({});
    }
}

/// Adds two etcd-only nodes, `worker4` and `worker5`.
fn five_voters(world: &mut World) {
    for name in ["worker4", "worker5"] {
        let mut more = crate::testing::node(name);
        more["metadata"]["labels"] = json!({LABEL_ETCD: "true"});
        world.of(Nodes).push(more);
        world.of(Leases).push(node_lease(name, 5));
    }
}

fn in_flight(world: &mut World, name: &str) {
    node(world, name)["metadata"]["annotations"] = json!({"maint.dev/owner": "{}"});
    world.of(Maintenances).push(json!({
        "metadata": {"name": "a"}, "spec": {"nodeName": name}, "status": {"phase": "Settling"},
    }));
}

fn set_readiness(case: &mut Case, server: usize, readiness: Readiness) {
    if let Observation::Known { value, .. } = &mut case.facts.api_servers {
        value[server].readiness = readiness;
    }
}

fn etcd_failed() -> Readiness {
    Readiness::NotReady { failing: vec!["etcd".to_owned()] }
}

const SERVERS: &[Row] = &[
    when("healthy").passes(PASS_MESSAGE),
    when("k3s#14629: a server without tunnels is still ready; the matrix detects it")
        .input(|case| at(case, Handover))
        .passes(PASS_MESSAGE),
    when("a server's etcd check fails")
        .input(|case| set_readiness(case, 0, etcd_failed()))
        .blocks(SERVER, "API server worker1 (10.0.0.1:6443) is not ready: etcd failed"),
    when("a server gives no reason")
        .input(|case| set_readiness(case, 0, Readiness::NotReady { failing: vec![] }))
        .blocks(SERVER, "API server worker1 (10.0.0.1:6443) is not ready"),
    when("a server does not answer")
        .input(|case| set_readiness(case, 2, Readiness::Unreachable { detail: "connection refused".to_owned() }))
        .blocks(SERVER, "API server worker3 (10.0.0.3:6443) is not reachable: connection refused"),
    when("an inconclusive response")
        .input(|case| set_readiness(case, 2, Readiness::Unknown { detail: "401".to_owned() }))
        .is_unknown(SERVER, "API server worker3 (10.0.0.3:6443) is not known to be ready: 401"),
    when("an unhealthy server on the target only warns").input(|case| set_readiness(case, 1, etcd_failed())).warns(
        SERVER,
        "API server worker2 (10.0.0.2:6443) is not ready: etcd failed; this does not block, because \
             it runs on the target",
    ),
    when("a dead server dropped out of the list")
        .input(|case| case.facts.api_servers = api_servers(&[Readiness::Ready, Readiness::Ready]))
        .is_unknown(SERVER, "node worker3 has the control-plane label, but no API server on it was queried"),
    when("a server known by its address only")
        .input(|case| {
            if let Observation::Known { value, .. } = &mut case.facts.api_servers {
                value[0].node = None;
                value[0].name = "10.0.0.1".to_owned();
            }
        })
        .passes(
            "checked API servers 10.0.0.1, worker2, worker3; 2 of 3 etcd voters healthy without worker2, \
             quorum is 2",
        ),
    when("labels and no server at all")
        .cluster(kubeadm)
        .input(|case| case.facts.api_servers = api_servers(&[]))
        .is_unknown(
            SERVER,
            "node worker1 has the control-plane label, but no API server on it was queried; and 2 more",
        ),
    when("a managed control plane")
        .cluster(|world| workers(world, &NODES))
        .input(|case| case.facts.api_servers = api_servers(&[]))
        .does_not_apply(NotInstalled, "no node runs an API server or an etcd member"),
    when("a dump: only etcd is checked").input(|case| case.facts.api_servers = Observation::NotQueried).passes(
        "API servers were not queried for /readyz; 2 of 3 etcd voters healthy without worker2, \
             quorum is 2",
    ),
    when("a run requires data")
        .input(|case| {
            at(case, Handover);
            case.facts.api_servers = Observation::NotQueried;
        })
        .is_unknown(NotAsked, "the API servers were not queried for /readyz"),
    when("servers failed")
        .input(|case| {
            case.facts.api_servers =
                Observation::Failed { kind: FailureKind::Timeout, detail: "10 s".to_owned(), at: now() }
        })
        .is_unknown(ObservationFailed, "cannot read api-servers (timeout): 10 s"),
    when("servers stale")
        .input(|case| {
            if let Observation::Known { at, .. } = &mut case.facts.api_servers {
                *at = now() - jiff::SignedDuration::from_secs(61);
            }
        })
        .is_unknown(ObservationStale, "data for api-servers is stale: 1m1s old (limit 1m)"),
    when("kured#841: the last working control plane")
        .cluster(|world| {
            kubeadm(world);
            ready(world, "worker1", "Unknown");
            ready(world, "worker3", "False");
        })
        .input(|case| case.facts.api_servers = Observation::NotQueried)
        .blocks(SERVER, "no control-plane node other than worker2 is Ready (2 checked)"),
    when("the only control plane")
        .cluster(|world| {
            kubeadm(world);
            workers(world, &["worker1", "worker3"]);
        })
        .input(|case| case.facts.api_servers = Observation::NotQueried)
        .warns(SERVER, "worker2 is the only control-plane node: the API is unavailable while it is down"),
    when("external datastore: one of two servers may go")
        .cluster(|world| {
            kubeadm(world);
            workers(world, &["worker3"]);
        })
        .input(|case| case.facts.api_servers = api_servers(&[Readiness::Ready, Readiness::Ready]))
        .passes("checked API servers worker1, worker2; the datastore is declared external"),
    when("external datastore: another server does not reach it")
        .cluster(kubeadm)
        .input(|case| set_readiness(case, 0, etcd_failed()))
        .blocks(SERVER, "API server worker1 (10.0.0.1:6443) is not ready: etcd failed"),
];

const ETCD: &[Row] = &[
    when("k3s#10942: another member is not Ready")
        .cluster(|world| ready(world, "worker1", "Unknown"))
        .blocks(QUORUM, "etcd member: node worker1 is not Ready: Unknown (KubeletReady); and 1 more"),
    when("k3s#11349: it fails while the target is drained")
        .cluster(|world| ready(world, "worker1", "Unknown"))
        .input(|case| at(case, Cordoned))
        .blocks(QUORUM, "etcd member: node worker1 is not Ready: Unknown (KubeletReady); and 1 more"),
    when("a member's Lease is old: its condition is stale")
        .cluster(|world| world.of(Leases)[0] = node_lease("worker1", 41))
        .blocks(QUORUM, "etcd member worker1 is not renewing its Lease (last renewal: 41s ago); and 1 more"),
    when("k3s#2281: one member at a time")
        .cluster(|world| in_flight(world, "worker3"))
        .blocks(QUORUM, "etcd member worker3 is under maintenance by another run; and 1 more"),
    when("k3s#8496: a learner that is stuck")
        .cluster(|world| learner(world, "worker3"))
        .blocks(VOTER, "etcd member worker3 is not a voter: EtcdIsVoter is False (MemberIsLearner); and 1 more"),
    when("k3s#8496: a worker waits for it too")
        .cluster(|world| {
            workers(world, &["worker2"]);
            learner(world, "worker3");
        })
        .blocks(VOTER, "etcd member worker3 is not a voter: EtcdIsVoter is False (MemberIsLearner); and 1 more"),
    when("the target itself is a learner")
        .cluster(|world| learner(world, "worker2"))
        .warns(VOTER, "the target worker2 is not an etcd voter: EtcdIsVoter is False (MemberIsLearner)"),
    when("Unknown")
        .cluster(|world| voter(world, "worker3")["status"] = json!("Unknown"))
        .is_unknown(VOTER, "etcd member worker3 is not a voter: EtcdIsVoter is Unknown (MemberNotLearner)"),
    when("no condition").cluster(|world| without_voter_condition(world, "worker3")).is_unknown(
        VOTER,
        "etcd member worker3 has no EtcdIsVoter condition (k3s and RKE2 write it since 1.26.11, \
             1.27.8, 1.28.4)",
    ),
    when("the boundary: a heartbeat of 600 s")
        .cluster(|world| voter(world, "worker3")["lastHeartbeatTime"] = json!(ago(600)))
        .passes(PASS_MESSAGE),
    when("a heartbeat of 601 s")
        .cluster(|world| voter(world, "worker3")["lastHeartbeatTime"] = json!(ago(601)))
        .blocks(
            STALE,
            "etcd member worker3 has no recent EtcdIsVoter heartbeat (last: 10m1s ago, limit 10m); and 1 \
             more",
        ),
    when("no heartbeat")
        .cluster(|world| voter(world, "worker3")["lastHeartbeatTime"] = Value::Null)
        .is_unknown(STALE, "etcd member worker3 has no recent EtcdIsVoter heartbeat (last: missing, limit 10m)"),
    when("two voters")
        .cluster(|world| workers(world, &["worker1"]))
        .blocks(QUORUM, "1 of 2 etcd voters healthy without worker2, quorum is 2; and 1 more"),
    when("one voter")
        .cluster(|world| workers(world, &["worker1", "worker3"]))
        .blocks(QUORUM, "0 of 1 etcd voter healthy without worker2, quorum is 1; and 1 more"),
    when("one voter, loss allowed")
        .cluster(|world| workers(world, &["worker1", "worker3"]))
        .input(|case| case.settings.control_plane.allow_quorum_loss = true)
        .warns(SERVER, "worker2 is the only control-plane node: the API is unavailable while it is down; and 1 more"),
    when("two voters, loss allowed")
        .cluster(|world| workers(world, &["worker1"]))
        .input(|case| case.settings.control_plane.allow_quorum_loss = true)
        .warns(EtcdVotersEven, "2 etcd voters tolerate no more failures than 1 would; and 1 more"),
    when("allow_quorum_loss does not allow an unhealthy member")
        .cluster(|world| learner(world, "worker3"))
        .input(|case| case.settings.control_plane.allow_quorum_loss = true)
        .blocks(VOTER, "etcd member worker3 is not a voter: EtcdIsVoter is False (MemberIsLearner); and 1 more"),
    when("two voters, the target is a worker")
        .cluster(|world| workers(world, &["worker2"]))
        .warns(EtcdVotersEven, "2 etcd voters tolerate no more failures than 1 would"),
    when("five voters, one more not Ready: quorum holds, and it blocks")
        .cluster(|world| {
            five_voters(world);
            ready(world, "worker5", "False");
        })
        .blocks(QUORUM, "etcd member: node worker5 is not Ready: False (KubeletReady)"),
    when("five voters").cluster(five_voters).passes(
        "checked API servers worker1, worker2, worker3; 4 of 5 etcd voters healthy without worker2, \
             quorum is 3",
    ),
    when("a lost label makes no member vanish")
        .cluster(|world| {
            node(world, "worker3")["metadata"]["labels"] = json!({});
            learner(world, "worker3");
        })
        .blocks(VOTER, "etcd member worker3 is not a voter: EtcdIsVoter is False (MemberIsLearner); and 1 more"),
    when("a malformed node: how many vote is not known")
        .cluster(|world| {
            drop(node(world, "worker3")["status"].as_object_mut().and_then(|status| status.remove("nodeInfo")));
        })
        .is_unknown(ObservationMalformed, "Node worker3: status.nodeInfo is missing"),
];

const AFTER: &[Row] = &[
    when("verify: k3s has written no heartbeat since the return, and its server is ready")
        .cluster(|world| voter(world, "worker2")["lastHeartbeatTime"] = json!(ago(290)))
        .input(verify)
        .passes("checked API servers worker1, worker2, worker3; etcd member worker2 is back"),
    when("verify: nothing verifies the member of a node without an API server")
        .cluster(|world| node(world, "worker2")["metadata"]["labels"] = json!({"node-role.kubernetes.io/etcd": "true"}))
        .input(verify)
        .warns(
            Reason::EtcdMembersUnknown,
            "node worker2 is Ready, but runs no API server through which its etcd member could be verified",
        ),
    when("verify: it is a learner")
        .cluster(|world| learner(world, "worker2"))
        .input(verify)
        .blocks(VOTER, "etcd member worker2 is not a voter: EtcdIsVoter is False (MemberIsLearner)"),
    when("verify: its server is not ready")
        .input(|case| {
            verify(case);
            set_readiness(case, 1, etcd_failed());
        })
        .blocks(SERVER, "API server worker2 (10.0.0.2:6443) is not ready: etcd failed"),
    when("verify: its server was not queried")
        .input(|case| {
            verify(case);
            if let Observation::Known { value, .. } = &mut case.facts.api_servers {
                value.remove(1);
            }
        })
        .is_unknown(SERVER, "node worker2 has the control-plane label, but no API server on it was queried"),
    when("verify: a failure on another node does not keep it cordoned")
        .cluster(|world| learner(world, "worker3"))
        .input(|case| {
            verify(case);
            set_readiness(case, 0, etcd_failed());
        })
        .passes("checked API servers worker1, worker2, worker3; etcd member worker2 is back"),
    when("verify: a worker has neither")
        .cluster(|world| workers(world, &["worker2"]))
        .input(verify)
        .passes("checked API servers worker1, worker2, worker3; worker2 is not an etcd member"),
    when("settle: healthy")
        .input(settle)
        .passes("checked API servers worker1, worker2, worker3; 3 etcd voters healthy"),
    when("settle: its own Maintenance is ignored")
        .cluster(|world| in_flight(world, "worker2"))
        .input(settle)
        .passes("checked API servers worker1, worker2, worker3; 3 etcd voters healthy"),
    when("settle: its server")
        .input(|case| {
            settle(case);
            set_readiness(case, 1, etcd_failed());
        })
        .blocks(SERVER, "API server worker2 (10.0.0.2:6443) is not ready: etcd failed"),
    when("settle: its member")
        .cluster(|world| learner(world, "worker2"))
        .input(settle)
        .blocks(VOTER, "etcd member worker2 is not a voter: EtcdIsVoter is False (MemberIsLearner)"),
    when("settle: another's server")
        .input(|case| {
            settle(case);
            set_readiness(case, 0, etcd_failed());
        })
        .blocks(SERVER, "API server worker1 (10.0.0.1:6443) is not ready: etcd failed"),
];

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

pub(in crate::gates) fn tables() -> Vec<Table> {
    // Rows without etcd members test the API servers. `etcd/tests.rs` tests member discovery.
    let table = Table::new(World::healthy, &[SERVERS, ETCD, AFTER].concat());
    vec![table.with(|case| case.settings.control_plane.external_datastore = true).exact()]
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

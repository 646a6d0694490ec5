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

/// Verifies a run that was committed 200 seconds ago.
fn committed(case: &mut Case) {
    verify(case);
    case.run.as_mut().expect("a run").committed_at = ago(200).parse().ok();
}
fn voter_since(world: &mut World, seconds: i64) {
    voter(world, "worker2")["lastTransitionTime"] = json!(ago(seconds));
    voter(world, "worker2")["lastHeartbeatTime"] = json!(ago(100));
}

#[rustfmt::skip]
const SERVERS: &[Row] = &[
    ("healthy", same, start, Pass, Passed, PASS_MESSAGE),
    ("k3s#14629: a server without tunnels is still ready; the matrix detects it", same, |case| at(case, Handover), Pass, Passed, PASS_MESSAGE),
    ("a server's etcd check fails", same, |case| set_readiness(case, 0, etcd_failed()), Block, SERVER, "API server worker1 (10.0.0.1:6443) is not ready: etcd failed"),
    ("a server gives no reason", same, |case| set_readiness(case, 0, Readiness::NotReady { failing: vec![] }), Block, SERVER, "API server worker1 (10.0.0.1:6443) is not ready"),
    ("a server does not answer", same, |case| set_readiness(case, 2, Readiness::Unreachable { detail: "connection refused".to_owned() }), Block, SERVER, "API server worker3 (10.0.0.3:6443) is not reachable: connection refused"),
    ("an inconclusive response", same, |case| set_readiness(case, 2, Readiness::Unknown { detail: "401".to_owned() }), Unknown, SERVER, "API server worker3 (10.0.0.3:6443) is not known to be ready: 401"),
    ("an unhealthy server on the target only warns", same, |case| set_readiness(case, 1, etcd_failed()), Warn, SERVER, "API server worker2 (10.0.0.2:6443) is not ready: etcd failed; this does not block, because it runs \
         on the target"),
    ("a dead server dropped out of the list", same, |case| case.facts.api_servers = api_servers(&[Readiness::Ready, Readiness::Ready]), Unknown, SERVER, "node worker3 has the control-plane label, but no API server on it was queried"),
    ("a server known by its address only", same, |case| if let Observation::Known { value, .. } = &mut case.facts.api_servers { value[0].node = None; value[0].name = "10.0.0.1".to_owned(); }, Pass, Passed, "checked API servers 10.0.0.1, worker2, worker3; 2 of 3 etcd voters healthy without worker2, quorum \
         is 2"),
    ("labels and no server at all", kubeadm, |case| case.facts.api_servers = api_servers(&[]), Unknown, SERVER, "node worker1 has the control-plane label, but no API server on it was queried; and 2 more"),
    ("a managed control plane", |world| workers(world, &NODES), |case| case.facts.api_servers = api_servers(&[]), NotApplicable, NotInstalled, "no node runs an API server or an etcd member"),
    ("a dump: only etcd is checked", same, |case| case.facts.api_servers = Observation::NotQueried, Pass, Passed, "API servers were not queried for /readyz; 2 of 3 etcd voters healthy without worker2, quorum is 2"),
    ("a run requires data", same, |case| { at(case, Handover); case.facts.api_servers = Observation::NotQueried; }, Unknown, NotAsked, "the API servers were not queried for /readyz"),
    ("servers failed", same, |case| case.facts.api_servers = Observation::Failed { kind: FailureKind::Timeout, detail: "10 s".to_owned(), at: now() }, Unknown, ObservationFailed, "cannot read api-servers (timeout): 10 s"),
    ("servers stale", same, |case| if let Observation::Known { at, .. } = &mut case.facts.api_servers { *at = now() - jiff::SignedDuration::from_secs(61) }, Unknown, ObservationStale, "data for api-servers is stale: 1m1s old (limit 1m)"),
    ("kured#841: the last working control plane", |world| { kubeadm(world); ready(world, "worker1", "Unknown"); ready(world, "worker3", "False"); }, |case| case.facts.api_servers = Observation::NotQueried, Block, SERVER, "no control-plane node other than worker2 is Ready (2 checked)"),
    ("the only control plane", |world| { kubeadm(world); workers(world, &["worker1", "worker3"]); }, |case| case.facts.api_servers = Observation::NotQueried, Warn, SERVER, "worker2 is the only control-plane node: the API is unavailable while it is down"),
    ("external datastore: one of two servers may go", |world| { kubeadm(world); workers(world, &["worker3"]); }, |case| case.facts.api_servers = api_servers(&[Readiness::Ready, Readiness::Ready]), Pass, Passed, "checked API servers worker1, worker2; the datastore is declared external"),
    ("external datastore: another server does not reach it", kubeadm, |case| set_readiness(case, 0, etcd_failed()), Block, SERVER, "API server worker1 (10.0.0.1:6443) is not ready: etcd failed"),
];

#[rustfmt::skip]
const ETCD: &[Row] = &[
    ("k3s#10942: another member is not Ready", |world| ready(world, "worker1", "Unknown"), start, Block, QUORUM, "etcd member: node worker1 is not Ready: Unknown (KubeletReady); and 1 more"),
    ("k3s#11349: it fails while the target is drained", |world| ready(world, "worker1", "Unknown"), |case| at(case, Cordoned), Block, QUORUM, "etcd member: node worker1 is not Ready: Unknown (KubeletReady); and 1 more"),
    ("a member's Lease is old: its condition is stale", |world| world.of(Leases)[0] = node_lease("worker1", 41), start, Block, QUORUM, "etcd member worker1 is not renewing its Lease (last renewal: 41s ago); and 1 more"),
    ("k3s#2281: one member at a time", |world| in_flight(world, "worker3"), start, Block, QUORUM, "etcd member worker3 is under maintenance by another run; and 1 more"),
    ("k3s#8496: a learner that is stuck", |world| learner(world, "worker3"), start, Block, VOTER, "etcd member worker3 is not a voter: EtcdIsVoter is False (MemberIsLearner); and 1 more"),
    ("k3s#8496: a worker waits for it too", |world| { workers(world, &["worker2"]); learner(world, "worker3"); }, start, Block, VOTER, "etcd member worker3 is not a voter: EtcdIsVoter is False (MemberIsLearner); and 1 more"),
    ("the target itself is a learner", |world| learner(world, "worker2"), start, Warn, VOTER, "the target worker2 is not an etcd voter: EtcdIsVoter is False (MemberIsLearner)"),
    ("Unknown", |world| voter(world, "worker3")["status"] = json!("Unknown"), start, Unknown, VOTER, "etcd member worker3 is not a voter: EtcdIsVoter is Unknown (MemberNotLearner)"),
    ("no condition", |world| without_voter_condition(world, "worker3"), start, Unknown, VOTER, "etcd member worker3 has no EtcdIsVoter condition (k3s and RKE2 write it since 1.26.11, 1.27.8, 1.28.4)"),
    ("the boundary: a heartbeat of 600 s", |world| voter(world, "worker3")["lastHeartbeatTime"] = json!(ago(600)), start, Pass, Passed, PASS_MESSAGE),
    ("a heartbeat of 601 s", |world| voter(world, "worker3")["lastHeartbeatTime"] = json!(ago(601)), start, Block, STALE, "etcd member worker3 has no recent EtcdIsVoter heartbeat (last: 10m1s ago, limit 10m); and 1 more"),
    ("no heartbeat", |world| voter(world, "worker3")["lastHeartbeatTime"] = Value::Null, start, Unknown, STALE, "etcd member worker3 has no recent EtcdIsVoter heartbeat (last: missing, limit 10m)"),
    ("two voters", |world| workers(world, &["worker1"]), start, Block, QUORUM, "1 of 2 etcd voters healthy without worker2, quorum is 2; and 1 more"),
    ("one voter", |world| workers(world, &["worker1", "worker3"]), start, Block, QUORUM, "0 of 1 etcd voter healthy without worker2, quorum is 1; and 1 more"),
    ("one voter, loss allowed", |world| workers(world, &["worker1", "worker3"]), |case| case.settings.control_plane.allow_quorum_loss = true, Warn, SERVER, "worker2 is the only control-plane node: the API is unavailable while it is down; and 1 more"),
    ("two voters, loss allowed", |world| workers(world, &["worker1"]), |case| case.settings.control_plane.allow_quorum_loss = true, Warn, EtcdVotersEven, "2 etcd voters tolerate no more failures than 1 would; and 1 more"),
    ("allow_quorum_loss does not allow an unhealthy member", |world| learner(world, "worker3"), |case| case.settings.control_plane.allow_quorum_loss = true, Block, VOTER, "etcd member worker3 is not a voter: EtcdIsVoter is False (MemberIsLearner); and 1 more"),
    ("two voters, the target is a worker", |world| workers(world, &["worker2"]), start, Warn, EtcdVotersEven, "2 etcd voters tolerate no more failures than 1 would"),
    ("five voters, one more not Ready: quorum holds, and it blocks", |world| { five_voters(world); ready(world, "worker5", "False"); }, start, Block, QUORUM, "etcd member: node worker5 is not Ready: False (KubeletReady)"),
    ("five voters", five_voters, start, Pass, Passed, "checked API servers worker1, worker2, worker3; 4 of 5 etcd voters healthy without worker2, quorum is 3"),
    ("a lost label makes no member vanish", |world| { node(world, "worker3")["metadata"]["labels"] = json!({}); learner(world, "worker3"); }, start, Block, VOTER, "etcd member worker3 is not a voter: EtcdIsVoter is False (MemberIsLearner); and 1 more"),
    ("a malformed node: how many vote is not known", |world| drop(node(world, "worker3")["status"].as_object_mut().and_then(|status| status.remove("nodeInfo"))), start, Unknown, ObservationMalformed, "Node worker3: status.nodeInfo is missing"),
];

#[rustfmt::skip]
const AFTER: &[Row] = &[
    ("verify: confirmed since the return", same, verify, Pass, Passed, "checked API servers worker1, worker2, worker3; etcd member worker2 is a voter again"),
    ("verify: the heartbeat is from before", |world| voter(world, "worker2")["lastHeartbeatTime"] = json!(ago(90)), verify, Block, STALE, "etcd has not confirmed worker2 as a voter since it came back at 2026-11-30T00:58:30Z (this can \
         take up to 6m)"),
    ("verify: it rejoined before the node was Ready", |world| voter_since(world, 100), committed, Pass, Passed, "checked API servers worker1, worker2, worker3; etcd member worker2 is a voter again"),
    ("verify: it has been a voter since before the commit", |world| voter_since(world, 200), committed, Block, STALE, "etcd has not confirmed worker2 as a voter since it came back at 2026-11-30T00:58:30Z (this can take up to 6m)"),
    ("verify: it is a learner", |world| learner(world, "worker2"), verify, Block, VOTER, "etcd member worker2 is not a voter: EtcdIsVoter is False (MemberIsLearner)"),
    ("verify: the return is not known", same, |case| { verify(case); case.run.as_mut().expect("a run").returned_at = None; }, Unknown, STALE, "cannot check the EtcdIsVoter heartbeat of worker2: the time of its return is unknown"),
    ("verify: its server is not ready", same, |case| { verify(case); set_readiness(case, 1, etcd_failed()); }, Block, SERVER, "API server worker2 (10.0.0.2:6443) is not ready: etcd failed"),
    ("verify: its server was not queried", same, |case| { verify(case); if let Observation::Known { value, .. } = &mut case.facts.api_servers { value.remove(1); } }, Unknown, SERVER, "node worker2 has the control-plane label, but no API server on it was queried"),
    ("verify: a failure on another node does not keep it cordoned", |world| learner(world, "worker3"), |case| { verify(case); set_readiness(case, 0, etcd_failed()); }, Pass, Passed, "checked API servers worker1, worker2, worker3; etcd member worker2 is a voter again"),
    ("verify: a worker has neither", |world| workers(world, &["worker2"]), verify, Pass, Passed, "checked API servers worker1, worker2, worker3; worker2 is not an etcd member"),
    ("settle: healthy", same, settle, Pass, Passed, "checked API servers worker1, worker2, worker3; 3 etcd voters healthy"),
    ("settle: its own Maintenance is ignored", |world| in_flight(world, "worker2"), settle, Pass, Passed, "checked API servers worker1, worker2, worker3; 3 etcd voters healthy"),
    ("settle: its server", same, |case| { settle(case); set_readiness(case, 1, etcd_failed()); }, Block, SERVER, "API server worker2 (10.0.0.2:6443) is not ready: etcd failed"),
    ("settle: its member", |world| learner(world, "worker2"), settle, Block, VOTER, "etcd member worker2 is not a voter: EtcdIsVoter is False (MemberIsLearner)"),
    ("settle: another's server", same, |case| { settle(case); set_readiness(case, 0, etcd_failed()); }, Block, SERVER, "API server worker1 (10.0.0.1:6443) is not ready: etcd failed"),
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

//! Tests of the rules that tell a fault from a policy.

use serde_json::json;

use super::*;
use crate::api::SourceId;
use crate::gates::testing::{World, node, valid};

fn result(udp: i64, tcp: i64) -> CanaryResult {
    let counts = |answered| QueryCounts { sent: 200, answered, ..QueryCounts::default() };
    CanaryResult { server: "10.43.0.10:53".to_owned(), udp: counts(udp), tcp: counts(tcp) }
}

#[test]
fn only_a_protocol_without_any_answer_is_excused() {
    // The answers over UDP and TCP on the node, and then on a peer.
    let rows = [
        ("healthy", [200, 198, 0, 0], true),
        ("half", [105, 100, 200, 200], false),
        ("cut off from all DNS pods", [0, 0, 200, 200], false),
        ("one answer elsewhere", [0, 0, 1, 0], false),
        ("a policy", [0, 0, 0, 0], true),
        ("a policy that admits UDP", [200, 0, 200, 0], true),
        ("half under that policy", [100, 0, 200, 0], false),
        ("cut off under that policy", [0, 0, 200, 0], false),
        ("TCP fails on this node alone", [200, 0, 200, 200], false),
    ];
    for (name, [udp, tcp, other_udp, other_tcp], expected) in rows {
        let (own, other) = (result(udp, tcp), result(other_udp, other_tcp));
        assert_eq!(passes(&own, &unanswered(&[&own, &other]), 2), expected, "{name}");
    }
}

#[test]
fn counts_that_pass_need_the_exit_code_too() {
    for (code, answered, is_counted) in [(0, 200, true), (3, 100, true), (1, 200, false)] {
        let message = json!(result(answered, 200)).to_string();
        let state = json!({"terminated": {"exitCode": code, "message": message}});
        let pod = json!({"metadata": {"name": "a", "namespace": "maint-canary"},
            "status": {"containerStatuses": [{"name": "maint-canary", "restartCount": 0, "state": state}]}});
        let pods = valid::<CanaryPod>(&[pod]);
        let ended = Ended::from_pod(pods.valid().next().unwrap(), 2);
        assert_eq!(matches!(ended, Some(Ended::Counted(_))), is_counted, "{code}: {ended:?}");
    }
}

#[test]
fn nodes_with_a_dns_pod_are_the_first_peers() {
    let mut world = World::healthy();
    world.of(SourceId::Nodes).extend(["a", "b", "c"].map(node));
    for pod in world.of(SourceId::DnsPods) {
        pod["spec"]["nodeName"] = json!("worker3");
    }

    let facts = world.case().facts;
    let peers = peers(facts.nodes.named("a").unwrap(), &facts, |peer| peer.metadata.name != "b");
    assert_eq!(peers.iter().map(|peer| peer.metadata.name.as_str()).collect::<Vec<_>>(), ["worker3", "c", "worker1"]);
}

//! Tests for gate `coredns-replicas`.

use super::GATE;
use crate::gates::testing::prelude::*;

fn slice(world: &mut World) -> &mut Value {
    world.named(EndpointSlices, "kube-dns-x4k2p")
}

fn only_one(world: &mut World) {
    slice(world)["endpoints"] = json!([dns_endpoint("coredns-a", "worker1")]);
    world.of(DnsPods).truncate(1);
}

#[test]
fn settle_requires_no_worse_than_the_start() {
    let before = |endpoints: &[Value]| {
        let mut world = World::healthy();
        slice(&mut world)["endpoints"] = json!(endpoints);
        world.case()
    };
    let single = [dns_endpoint("coredns-a", "worker1")];
    let baseline = before(&single).evaluate(&GATE);
    let rows: [(&str, Vec<Value>, Status); 3] = [
        ("the same shortage", single.to_vec(), Warn),
        ("healed", vec![dns_endpoint("coredns-a", "worker1"), dns_endpoint("coredns-b", "worker3")], Pass),
        (
            "all endpoints unready now",
            {
                let mut malformed = dns_endpoint("coredns-a", "worker1");
                malformed["conditions"]["ready"] = json!(false);
                vec![malformed]
            },
            Block,
        ),
    ];
    for (name, endpoints, status) in rows {
        let mut case = before(&endpoints).with_run();
        case.moment = Settle;
        case.run.as_mut().expect("a run").baseline = vec![baseline.clone()];
        let finding = case.evaluate(&GATE);
        assert_eq!(finding.status, status, "{name}: {}", finding.message);
    }
}

#[test]
fn the_fix_for_one_replica_changes_what_sets_the_count() {
    // The minimum of the autoscaler, if there is one, and the end of the command.
    let patch = r#"patch hpa coredns -p '{"spec":{"maxReplicas":2,"minReplicas":2}}'"#;
    for (minimum, expected) in
        [(None, Some("scale deployment/coredns --replicas=2")), (Some(1), Some(patch)), (Some(2), None)]
    {
        let mut world = World::healthy();
        only_one(&mut world);
        world.set(Deployments, &[dns_deployment(1)]);
        let limits = json!({"spec": {"minReplicas": minimum, "maxReplicas": minimum}});
        json_patch::merge(&mut world.of(HorizontalPodAutoscalers)[0], &limits);
        world.of(HorizontalPodAutoscalers).retain(|_| minimum.is_some());

        let part = &world.case().evaluate(&GATE).problems[0];
        let command = part.fix.as_ref().and_then(|fix| fix.command.line().strip_prefix("kubectl -n kube-system "));
        assert_eq!((command, part.standing().is_lasting()), (expected, expected.is_some()), "{part:?}");
    }
}

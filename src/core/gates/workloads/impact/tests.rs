//! Tests for the warnings of gate `workloads`. Each fixture warns, and each listed fix removes the warning.

use serde_json::{Value, json};

use super::super::{AT_START_ONLY, GATE};
use crate::api::SourceId::{
    MutatingWebhooks, Nodes, OtherPods, PersistentVolumes, TargetPods, ValidatingWebhooks, WebhookEndpoints,
};
use crate::api::{Finding, Moment, Reason, SourceId, Status};
use crate::config::Settings;
use crate::gates::follow_up::selections;
use crate::gates::testing::{World, dns_endpoint};
use crate::testing::pod;

fn world() -> World {
    let mut world = World::healthy();
    world.of(TargetPods).push(pod("web-a"));
    world
}

fn evaluate(world: &World, settings: &str) -> Finding {
    let mut case = world.clone().case();
    case.settings = Settings::parse(settings, "f").expect("settings");
    case.evaluate(&GATE)
}

/// Copies the world and sets one field in the first document of a source.
fn with(world: &World, source: SourceId, pointer: &str, value: Value) -> World {
    let mut world = world.clone();
    let (parent, key) = pointer.rsplit_once('/').expect("a pointer");
    world.of(source)[0].pointer_mut(parent).expect(pointer)[key] = value;
    world
}

#[track_caller]
fn warns(world: &World, settings: &str, reason: Reason, fixes: &[(SourceId, &str, Value)]) {
    let finding = evaluate(world, settings);
    assert_eq!((finding.status, finding.reason, finding.evidence.len()), (Status::Warn, reason, 1), "{finding:?}");
    for (source, pointer, value) in fixes {
        let finding = evaluate(&with(world, *source, pointer, value.clone()), settings);
        assert_eq!(finding.message, "no pod on worker2 would be lost", "{source} {pointer} {value}");
    }
}

/// Asserts which part of the source is listed, and that a malformed item in it causes a warning.
#[track_caller]
fn assert_depends_on(world: &World, source: SourceId, namespace: &str, labels: &str) {
    let mut world = world.clone();
    assert_eq!(
        selections(source, &world.case().facts, &Settings::default()),
        [(namespace.to_owned(), labels.to_owned())]
    );
    world.of(source).push(json!(7));
    warns(&world, "", Reason::ObservationMalformed, &[]);
}

#[test]
fn extra_sources_are_read_only_when_needed() {
    // The pod of a ReplicaSet would need its other replicas.
    let case = with(&world(), TargetPods, "/metadata/ownerReferences/0/kind", json!("StatefulSet")).case();
    for source in AT_START_ONLY {
        // Any pod needs its Namespace and can be behind a Service, and any other pod can mount a share of the node.
        let expected = usize::from(matches!(source, SourceId::Namespaces | OtherPods | SourceId::LoadBalancers));
        assert_eq!(selections(*source, &case.facts, &case.settings).len(), expected, "{source}");
        for moment in Moment::ALL {
            assert_eq!(GATE.reads_at(*moment).any(|read| read == *source), *moment == Moment::Start);
        }
    }
    let claims = SourceId::PersistentVolumeClaims;
    assert_eq!(selections(claims, &case.facts, &case.settings), []);
    for moment in Moment::ALL {
        let is_needed = matches!(moment, Moment::Start | Moment::Handover);
        assert_eq!(GATE.reads_at(*moment).any(|read| read == claims), is_needed);
    }
}

#[test]
fn a_volume_that_no_other_node_can_mount() {
    let mut world =
        with(&world(), TargetPods, "/spec/volumes", json!([{"persistentVolumeClaim": {"claimName": "data"}}]));
    let term =
        json!({"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": ["worker2"]}]});
    world.of(PersistentVolumes).push(json!({"metadata": {"name": "pv"}, "spec": {
        "claimRef": {"namespace": "shop", "name": "data"}, "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}}}));
    let values = "/spec/nodeAffinity/required/nodeSelectorTerms/0/matchExpressions/0/values";
    let fixes = [
        (PersistentVolumes, "/spec/nodeAffinity", Value::Null),
        (PersistentVolumes, values, json!(["worker2", "worker3"])),
        (PersistentVolumes, "/spec/claimRef/namespace", json!("other")),
        (PersistentVolumes, "/status", json!({"phase": "Released"})),
    ];
    warns(&world, "", Reason::PodPinnedToNode, &fixes);
    let everything = [(String::new(), String::new())];
    assert_eq!(selections(PersistentVolumes, &world.case().facts, &Settings::default()), everything);
    // A malformed volume could be one that is being deleted.
    world.of(PersistentVolumes).push(json!(7));
    let finding = evaluate(&world, "");
    assert_eq!((finding.status, finding.reason), (Status::Unknown, Reason::ObservationMalformed));
}

#[test]
fn a_webhook_that_fails_closed() {
    for kind in [ValidatingWebhooks, MutatingWebhooks] {
        let mut world = world();
        let rule = json!({"apiGroups": [""], "apiVersions": ["v1"], "operations": ["*"], "resources": ["pods"]});
        world.of(kind).push(json!({"webhooks": [{"name": "policy.example.org", "rules": [rule],
            "clientConfig": {"service": {"namespace": "shop", "name": "policy"}}}]}));
        let mut starting = dns_endpoint("web-b", "worker1");
        starting["conditions"]["ready"] = json!(false);
        world.of(WebhookEndpoints).push(json!({"endpoints": [dns_endpoint("web-a", "worker2"), starting],
            "metadata": {"name": "policy-x", "namespace": "shop", "labels": {"kubernetes.io/service-name": "policy"}}}));
        let fixes = [
            (kind, "/webhooks/0/failurePolicy", json!("Ignore")),
            (kind, "/webhooks/0/rules", json!([])),
            (kind, "/webhooks/0/rules/0/resources", json!(["ingresses"])),
            (kind, "/webhooks/0/objectSelector", json!({"matchLabels": {"app": "other"}})),
            (kind, "/webhooks/0/namespaceSelector", json!({"matchLabels": {"kubernetes.io/metadata.name": "other"}})),
            (kind, "/webhooks/0/clientConfig", json!({"url": "https://example.org"})),
            (kind, "/webhooks/0/clientConfig/service/name", json!("other")),
            (WebhookEndpoints, "/endpoints/1/conditions/ready", json!(true)),
        ];
        warns(&world, "", Reason::WebhookOnlyOnTarget, &fixes);
        warns(
            &with(&world, kind, "/webhooks/0/rules/0/resources", json!(["nodes"])),
            "",
            Reason::WebhookOnlyOnTarget,
            &[],
        );
        assert_depends_on(&world, WebhookEndpoints, "shop", "kubernetes.io/service-name=policy");
    }
}

#[test]
fn an_identity_provider_without_a_replica_elsewhere() {
    let mut world = with(&world(), TargetPods, "/metadata/labels", json!({"app.kubernetes.io/name": "dex"}));
    *world.of(OtherPods) = world.of(TargetPods).clone();
    let reason = Reason::IdentityProviderOnlyOnTarget;
    warns(&world, "", reason, &[(OtherPods, "/spec/nodeName", json!("worker1"))]);
    let spread = with(&world, OtherPods, "/spec/nodeName", json!("worker1"));
    warns(&with(&spread, OtherPods, "/status/conditions/0/status", json!("False")), "", reason, &[]);
    warns(&with(&spread, OtherPods, "/metadata/namespace", json!("staging")), "", reason, &[]);
    assert_depends_on(&world, OtherPods, "", "");
    let mut large = world.case();
    large.settings.workloads.set_large_above(0);
    let own = ("shop".to_owned(), "app.kubernetes.io/name=dex".to_owned());
    assert!(selections(OtherPods, &large.facts, &large.settings).contains(&own));
}

#[test]
fn a_selected_job() {
    let world = with(&world(), TargetPods, "/metadata/ownerReferences/0/kind", json!("Job"));
    let fixes = [
        (TargetPods, "/status/phase", json!("Succeeded")),
        (TargetPods, "/metadata/labels/app", json!("other")),
        (TargetPods, "/metadata/labels", json!({"app": "web", "cluster.x-k8s.io/drain": "wait-completed"})),
        (TargetPods, "/metadata/ownerReferences/0/kind", json!("ReplicaSet")),
    ];
    warns(&world, "workloads.jobs = ['app=web']", Reason::JobRunningOnTarget, &fixes);
    assert_eq!(evaluate(&world, "").status, Status::Pass);
}

#[test]
fn capacity_on_other_nodes() {
    let requesting_pod = |name: &str, node: &str| {
        let mut pod = pod(name);
        pod["spec"] =
            json!({"nodeName": node, "containers": [{"resources": {"requests": {"cpu": "1", "memory": "2Gi"}}}]});
        pod
    };
    // Each node fits one such pod, and worker1 is already full.
    let mut world = World::healthy();
    *world.of(TargetPods) = vec![requesting_pod("a", "worker2"), requesting_pod("b", "worker2")];
    world.of(OtherPods).push(requesting_pod("c", "worker1"));
    for node in world.of(Nodes) {
        node["status"]["allocatable"] = json!({"cpu": "2", "memory": "3Gi"});
    }
    let (reason, memory) = (Reason::NoRoomElsewhere, "/status/allocatable/memory");
    warns(&world, "", reason, &[(Nodes, memory, json!("4Gi")), (OtherPods, "/status/phase", json!("Failed"))]);
    assert_depends_on(&world, OtherPods, "", "");

    let roomy = with(&world, Nodes, memory, json!("4Gi"));
    warns(&with(&roomy, Nodes, "/status/allocatable/cpu", json!("1999m")), "", reason, &[]);
    warns(&with(&roomy, Nodes, "/spec/unschedulable", json!(true)), "", reason, &[]);
    let mut selective = with(&roomy, TargetPods, "/spec/nodeSelector", json!({"gpu": "yes"}));
    assert_eq!(evaluate(&selective, "").reason, Reason::PodMatchesNoNode);
    selective.named(Nodes, "worker1")["metadata"]["labels"]["gpu"] = json!("yes");
    selective.named(Nodes, "worker1")["status"]["allocatable"]["cpu"] = json!("1");
    warns(&selective, "", reason, &[]);
    let tainted = with(&roomy, Nodes, "/spec/taints", json!([{"key": "own", "effect": "NoSchedule"}]));
    warns(&tainted, "", reason, &[(TargetPods, "/spec/tolerations", json!([{"key": "own"}]))]);

    for finding in [
        evaluate(&world, "workloads.capacity_max_nodes = 2"),
        evaluate(&with(&world, Nodes, memory, json!("much")), ""),
    ] {
        assert!(finding.message.ends_with("capacity on other nodes was not checked"), "{finding:?}");
    }
}

#[test]
fn a_pod_without_requests_needs_a_node_below_its_limit_of_pods() {
    let mut world = world();
    let mut other = pod("c");
    other["spec"]["nodeName"] = json!("worker1");
    world.of(OtherPods).push(other);
    for (node, pods) in world.of(Nodes).iter_mut().zip(["1", "9", "0"]) {
        node["status"]["allocatable"] = json!({"cpu": "2", "memory": "3Gi", "pods": pods});
    }

    let fixes = [(Nodes, "/status/allocatable/pods", json!("2")), (OtherPods, "/status/phase", json!("Failed"))];
    warns(&world, "", Reason::NoRoomElsewhere, &fixes);
    assert!(evaluate(&world, "").message.ends_with("because they reach their limit of pods"));
}

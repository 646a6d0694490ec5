//! Tests which objects count as components, and which evidence decides that.

use serde_json::{Value, json};

use super::*;
use crate::api::{GateId, Reason, Status};
use crate::facts::{FailureKind, network};
use crate::gates::testing::{Case, World, kured_daemon_set};
use crate::kured::{self, LockLocations};
use crate::testing::{ago, daemon, daemon_set, failed, now, pod, settings};
use SourceId::{
    ClusterRoleBindings, ClusterRoles, CnpgOperators, DaemonSets, Jobs, OtherPods, TargetPods, UpgradePlans,
};

const LOCK: &str = "weave.works/kured-node-lock";

fn within(namespace: &str, mut object: Value) -> Value {
    object["metadata"]["namespace"] = json!(namespace);
    object
}

/// kured in `infra`, with its lock held.
fn kured(world: &mut World) {
    let mut set = within("infra", kured_daemon_set());
    set["metadata"]["annotations"][LOCK] = json!(r#"{"nodeID":"manual"}"#);
    let args = set["spec"]["template"]["spec"]["containers"][0]["args"].as_array_mut().expect("a list");
    args.push(json!("--ds-namespace=infra"));
    world.of(DaemonSets).push(set);
}

/// A DaemonSet in `infra` that lacks Ready pods.
fn unready(world: &mut World, name: &str) {
    let mut set = within("infra", daemon_set(name));
    set["spec"]["selector"] = json!({"matchLabels": {"k8s-app": name}});
    set["status"]["numberReady"] = json!(0);
    world.of(DaemonSets).push(set);
}

/// A pod of a DaemonSet in `infra`.
fn with_pod(world: &mut World, owner: &str, privilege: &str, status: Value) {
    let mut pod = within("infra", daemon("p", owner));
    pod["spec"][privilege] = json!(true);
    pod["spec"]["restartPolicy"] = json!("Always");
    pod["status"] = status;
    world.of(TargetPods).push(pod);
}

fn running(world: &mut World, owner: &str, privilege: &str) {
    with_pod(world, owner, privilege, json!({"phase": "Running"}));
}

fn bind(world: &mut World, subject: Value, rule: Value) {
    world.of(ClusterRoles).push(json!({"metadata": {"name": "role"}, "rules": [rule]}));
    let binding = json!({"metadata": {"name": "binding"}, "roleRef": {"name": "role"}, "subjects": [subject]});
    world.of(ClusterRoleBindings).push(binding);
    let admin = json!({"name": "cluster-admin"});
    world.of(ClusterRoles).push(json!({"metadata": admin}));
    world.of(ClusterRoleBindings).push(json!({"metadata": admin, "roleRef": admin}));
}

/// Leaves the dump with this binding of another namespace, and no other.
fn only_binding(world: &mut World, name: &str, role: &str) {
    let subjects = json!([{"kind": "ServiceAccount", "name": name, "namespace": "maint"}]);
    let binding = json!({"metadata": {"name": name}, "roleRef": {"name": role}, "subjects": subjects});
    world.set(ClusterRoleBindings, &[binding]);
}

fn rule(resource: &str, verb: &str) -> Value {
    json!({"apiGroups": [""], "resources": [resource], "verbs": [verb]})
}

/// Lets a service account of `infra` do this in the entire cluster.
fn grant(world: &mut World, resource: &str, verb: &str) {
    bind(world, json!({"kind": "ServiceAccount", "name": "a", "namespace": "infra"}), rule(resource, verb));
}

fn job(world: &mut World, name: &str, labels: Value) {
    let metadata = json!({"name": name, "namespace": "infra", "labels": labels});
    world.of(Jobs).push(json!({"metadata": metadata, "spec": {}, "status": {"active": 1}}));
}

fn upgrade_job(world: &mut World) {
    world.of(UpgradePlans);
    job(world, "apply", json!({"upgrade.cattle.io/plan": "k3s"}));
}

/// The running pod of the upgrade Job.
fn job_pod(world: &mut World, privilege: &str) {
    running(world, "apply", privilege);
    let pod = world.named(TargetPods, "p");
    pod["metadata"]["ownerReferences"][0]["kind"] = json!("Job");
    pod["spec"]["restartPolicy"] = json!("Never");
}

fn plan(world: &mut World, status: Value) {
    let metadata = json!({"name": "k3s", "namespace": "infra"});
    world.of(UpgradePlans).push(json!({"metadata": metadata, "spec": {}, "status": status}));
}

fn operator(world: &mut World, namespace: &str) {
    let labels = json!({"app.kubernetes.io/name": "cloudnative-pg"});
    let metadata = json!({"name": "manager", "namespace": namespace, "labels": labels});
    world.of(CnpgOperators).push(json!({"metadata": metadata, "spec": {}, "status": {}}));
}

fn rook(world: &mut World) {
    let mut pod = within("infra", pod("rook"));
    pod["metadata"]["labels"] = json!({"app": "rook-ceph-operator"});
    world.of(OtherPods).push(pod);
}

fn separated(change: impl FnOnce(&mut World)) -> Case {
    let mut world = World::healthy();
    change(&mut world);
    let mut case = world.case();
    for stage in [Stage::Components, Stage::Operators] {
        separate_saved(&mut case.facts, &case.settings, stage, true);
    }
    case
}

fn status(case: &Case, gate: GateId) -> (Status, Reason) {
    let finding = case.evaluate(crate::gates::spec_of(gate).expect("a gate"));
    (finding.status, finding.reason)
}

#[test]
fn a_component_needs_evidence_that_a_tenant_cannot_create() {
    fn group(name: &str) -> Value {
        json!({"kind": "Group", "name": name})
    }
    let rows: &[(&str, fn(&mut World), bool)] = &[
        (
            "kured may patch nodes",
            |w| {
                kured(w);
                grant(w, "nodes", "patch");
            },
            true,
        ),
        (
            "by wildcards",
            |w| {
                kured(w);
                grant(w, "*", "*");
            },
            true,
        ),
        (
            "by its namespace's group",
            |w| {
                kured(w);
                bind(w, group("system:serviceaccounts:infra"), rule("nodes", "patch"));
            },
            true,
        ),
        (
            "by its user name",
            |w| {
                kured(w);
                bind(w, json!({"kind": "User", "name": "system:serviceaccount:infra:a"}), rule("nodes", "patch"));
            },
            true,
        ),
        (
            "like all service accounts",
            |w| {
                kured(w);
                bind(w, group("system:serviceaccounts"), rule("nodes", "patch"));
            },
            false,
        ),
        (
            "only one node",
            |w| {
                kured(w);
                grant(w, "nodes", "patch");
                w.of(ClusterRoles)[0]["rules"][0]["resourceNames"] = json!(["a"]);
            },
            false,
        ),
        (
            "it may only read",
            |w| {
                kured(w);
                grant(w, "*", "list");
                running(w, "kured", "hostPID");
            },
            false,
        ),
        (
            "it may write Events",
            |w| {
                kured(w);
                grant(w, "events", "create");
            },
            false,
        ),
        ("no RBAC and no pod", kured, false),
        (
            "no RBAC, a pod on the host",
            |w| {
                kured(w);
                running(w, "kured", "hostPID");
            },
            true,
        ),
        (
            "bindings without roles",
            |w| {
                kured(w);
                grant(w, "nodes", "patch");
                w.of(ClusterRoles).clear();
                running(w, "kured", "hostPID");
            },
            true,
        ),
        (
            "only maint's binding",
            |w| {
                kured(w);
                only_binding(w, "maint", "maint");
                running(w, "kured", "hostPID");
            },
            true,
        ),
        (
            "only a binding to cluster-admin",
            |w| {
                kured(w);
                only_binding(w, "a", "cluster-admin");
                running(w, "kured", "hostPID");
            },
            true,
        ),
        (
            "all bindings, and none of its own",
            |w| {
                kured(w);
                only_binding(w, "cluster-admin", "cluster-admin");
                running(w, "kured", "hostPID");
            },
            false,
        ),
        (
            "only maint's role",
            |w| {
                kured(w);
                grant(w, "nodes", "patch");
                w.set(ClusterRoles, &[json!({"metadata": {"name": "maint"}})]);
                running(w, "kured", "hostPID");
            },
            true,
        ),
        (
            "its image cannot be pulled",
            |w| {
                kured(w);
                with_pod(w, "kured", "hostPID", json!({"phase": "Pending", "startTime": ago(60)}));
            },
            true,
        ),
        (
            "no kubelet has accepted it",
            |w| {
                kured(w);
                with_pod(w, "kured", "hostPID", json!({"phase": "Pending"}));
            },
            false,
        ),
        (
            "an ordinary pod",
            |w| {
                kured(w);
                running(w, "kured", "enableServiceLinks");
            },
            false,
        ),
        (
            "a trimmed pod",
            |w| {
                kured(w);
                running(w, "kured", "enableServiceLinks");
                w.of(TargetPods)[0]["spec"]["restartPolicy"].take();
            },
            true,
        ),
        (
            "a pod that never restarts",
            |w| {
                kured(w);
                running(w, "kured", "enableServiceLinks");
                w.of(TargetPods)[0]["spec"]["restartPolicy"] = json!("Never");
            },
            false,
        ),
        (
            "another DaemonSet's pod",
            |w| {
                kured(w);
                running(w, "exporter", "hostPID");
            },
            false,
        ),
        (
            "an agent may patch nodes",
            |w| {
                unready(w, "flannel");
                grant(w, "nodes/status", "patch");
            },
            true,
        ),
        (
            "an agent reads nodes on the host",
            |w| {
                unready(w, "kube-router");
                grant(w, "nodes", "list");
                running(w, "kube-router", "hostNetwork");
            },
            true,
        ),
        (
            "an agent only reads nodes",
            |w| {
                unready(w, "kube-router");
                grant(w, "nodes", "list");
            },
            false,
        ),
        (
            "an agent cannot read nodes",
            |w| {
                unready(w, "flannel");
                grant(w, "pods", "list");
                running(w, "flannel", "hostNetwork");
            },
            false,
        ),
        (
            "an agent without RBAC",
            |w| {
                unready(w, "flannel");
                running(w, "flannel", "hostNetwork");
            },
            true,
        ),
        ("an agent without RBAC or pods", |w| unready(w, "flannel"), false),
        (
            "a DNS cache on the host",
            |w| {
                unready(w, "node-local-dns");
                grant(w, "pods", "list");
                running(w, "node-local-dns", "hostNetwork");
            },
            true,
        ),
        ("a name of a CSI plugin", |w| unready(w, "longhorn-csi-plugin"), false),
        (
            "an upgrade Job with its Plan",
            |w| {
                upgrade_job(w);
                plan(w, json!({}));
            },
            true,
        ),
        ("an upgrade Job alone", upgrade_job, false),
        (
            "an upgrade Job with an ordinary pod",
            |w| {
                upgrade_job(w);
                job_pod(w, "enableServiceLinks");
            },
            false,
        ),
        (
            "a Plan without a controller",
            |w| {
                plan(w, json!({"applying": ["worker1"]}));
                grant(w, "pods", "list");
            },
            false,
        ),
        (
            "a Helm Job that may do anything",
            |w| {
                job(w, "helm-install-a", json!({}));
                grant(w, "*", "*");
            },
            true,
        ),
        ("the name of a Helm Job", |w| job(w, "helm-install-a", json!({})), false),
        (
            "a Job that names a HelmChart as its owner",
            |w| {
                job(w, "helm-install-a", json!({}));
                w.of(Jobs)[0]["metadata"]["ownerReferences"] =
                    json!([{"apiVersion": "helm.cattle.io/v1", "kind": "HelmChart", "name": "a"}]);
            },
            false,
        ),
        (
            "an operator creates pods",
            |w| {
                operator(w, "cnpg-system");
                operator(w, "infra");
                grant(w, "pods", "create");
            },
            true,
        ),
        (
            "an operator without power",
            |w| {
                operator(w, "infra");
                grant(w, "pods", "list");
            },
            false,
        ),
        ("the only operator, without RBAC", |w| operator(w, "infra"), true),
        (
            "a second operator, without RBAC",
            |w| {
                operator(w, "cnpg-system");
                operator(w, "infra");
            },
            false,
        ),
        (
            "an operator's pod without power",
            |w| {
                rook(w);
                grant(w, "pods", "list");
            },
            false,
        ),
    ];
    for (row, change, counts) in rows {
        let Case { facts, settings, .. } = separated(change);
        let has_claim = |stage| !claims(&facts, &settings, stage).is_empty();
        assert!(has_claim(Stage::Components) || has_claim(Stage::Operators), "{row}");
        assert_eq!(look_alikes(&facts).is_empty(), *counts, "{row}");
    }
}

#[test]
fn look_alikes_change_no_finding() {
    let case = separated(|world| {
        kured(world);
        for name in ["flannel", "cilium", "kube-proxy", "engine-image-ei-1"] {
            unready(world, name);
        }
        upgrade_job(world);
        job(world, "helm-install-a", json!({}));
        plan(world, Value::Null);
        let malformed = json!({"metadata": {"name": "odd", "namespace": "infra"}});
        world.of(DaemonSets).push(malformed.clone());
        world.of(Jobs).push(malformed);
    });
    let without = separated(|world| world.set(UpgradePlans, &[]));
    for gate in crate::gates::GATES {
        assert_eq!(case.evaluate(gate), without.evaluate(gate));
    }
    assert_eq!(kured::find_locks(&case.facts), LockLocations::NotInstalled);
    assert_eq!(kured::pod_selectors(&case.facts.daemon_sets), Ok(Vec::new()));
    assert_eq!(network::pod_selectors(&case.facts.daemon_sets), Ok(Vec::new()));
    assert_eq!(proven_namespaces(&case.facts, &case.settings), BTreeSet::new());
    let [found] = &look_alikes(&case.facts)[..] else { panic!("one namespace") };
    assert!(found.objects.contains("DaemonSet kured (kured)") && found.objects.len() == 7, "{found}");
}

#[test]
fn components_in_their_own_namespace_still_block() {
    let case = separated(|world| {
        kured(world);
        unready(world, "flannel");
        upgrade_job(world);
        grant(world, "nodes", "patch");
    });
    assert_eq!(status(&case, GateId::Exclusive), (Status::Block, Reason::KuredLockHeld));
    assert_eq!(status(&case, GateId::Upgrades), (Status::Block, Reason::UpgradeApplying));
    assert_eq!(status(&case, GateId::NetworkAgent).0, Status::Block);
    assert_eq!(proven_namespaces(&case.facts, &case.settings), BTreeSet::from(["infra".to_owned()]));
}

#[test]
fn only_a_verdict_makes_a_daemon_set_untrusted() {
    // A healthy driver is judged like any other. What resembles no component is not judged.
    for (name, has_evidence, is_untrusted) in
        [("csi-nfs-node", true, false), ("csi-nfs-node", false, true), ("logs", false, false)]
    {
        let case = separated(|world| {
            world.of(DaemonSets).push(within("infra", daemon_set(name)));
            grant(world, if has_evidence { "nodes" } else { "events" }, "patch");
        });
        let marks: Vec<bool> = case.facts.daemon_sets.valid().map(|set| set.metadata.is_untrusted).collect();
        assert_eq!(marks, [is_untrusted], "{name}");
    }
}

#[test]
fn an_upgrade_job_on_the_host_blocks_after_its_plan_is_deleted() {
    let case = separated(|world| {
        upgrade_job(world);
        job_pod(world, "hostPID");
    });
    assert_eq!(status(&case, GateId::Upgrades), (Status::Block, Reason::UpgradeApplying));
}

#[test]
fn an_upgrade_job_needs_the_controller_even_in_a_trusted_namespace() {
    let case = separated(|world| {
        job(world, "apply", json!({"upgrade.cattle.io/plan": "k3s"}));
        world.of(Jobs)[0]["metadata"]["namespace"] = json!("kube-system");
    });
    assert_eq!(status(&case, GateId::Upgrades), (Status::NotApplicable, Reason::NotInstalled));
}

#[test]
fn a_trusted_kured_can_keep_its_lock_anywhere() {
    let case = separated(|world| {
        kured(world);
        let mut real = within("kube-system", world.of(DaemonSets)[0].clone());
        real["metadata"]["annotations"] = json!({});
        world.of(DaemonSets)[0]["spec"]["template"]["spec"]["containers"] = json!([]);
        world.of(DaemonSets).push(real);
    });
    assert_eq!(status(&case, GateId::Exclusive), (Status::Block, Reason::KuredLockHeld));
}

#[test]
fn usual_and_configured_namespaces_need_no_evidence() {
    let rows = [
        ("kured", "", 0),
        ("infra", "", 1),
        ("infra", "trusted_namespaces = ['infra']", 0),
        ("infra", "namespace = 'infra'", 0),
        ("infra", "databases = [{ namespace = 'infra', pods = 'a', instances = 1 }]", 1),
    ];
    for (namespace, text, count) in rows {
        let mut world = World::healthy();
        world.of(DaemonSets).push(within(namespace, kured_daemon_set()));
        assert_eq!(claims(&world.case().facts, &settings(text), Stage::Kured).len(), count, "{namespace}: {text}");
    }
}

#[test]
fn a_failed_read_is_unknown_and_a_forbidden_one_uses_the_pods() {
    let mut world = World::healthy();
    kured(&mut world);
    let Case { mut facts, settings, .. } = world.case();
    let claim = Claim { namespace: "infra".to_owned(), component: Component::Kured };
    let mut verdict = |bindings, pods| {
        facts.cluster_role_bindings = bindings;
        judge(&claim, &facts, &pods, &settings, Stage::Kured)
    };
    let timeout = Err(Missing::Failed(FailureKind::Timeout, "no".to_owned()));
    assert_eq!(verdict(failed(FailureKind::Timeout), Observation::NotQueried), timeout);
    assert_eq!(verdict(failed(FailureKind::Forbidden), failed(FailureKind::Timeout)), timeout);
    assert_eq!(verdict(failed(FailureKind::Forbidden), failed(FailureKind::Forbidden)), Ok(true));
    separate(&mut facts, &settings, Stage::Kured, &BTreeMap::from([(claim, timeout)]));
    assert!(matches!(kured::find_locks(&facts), LockLocations::Unreadable(why) if why.contains("namespace infra")));
}

#[test]
fn a_verdict_outlasts_its_evidence_for_a_day() {
    let claim = Claim { namespace: "infra".to_owned(), component: Component::Kured };
    let at = |minutes| now() + jiff::SignedDuration::from_mins(minutes);
    let failure = || Err(Missing::Failed(FailureKind::Timeout, "no".to_owned()));
    let mut memory = Memory::default();
    let steps = [
        (0, failure(), failure()),
        (0, Ok(false), Ok(false)),
        (1, failure(), Ok(false)),
        (2, Ok(true), Ok(true)),
        (20, failure(), Ok(true)),
        (1_400, Ok(false), Ok(true)),
        (1_450, Ok(false), Ok(false)),
    ];
    for (minutes, verdict, expected) in steps {
        assert_eq!(memory.recall(&claim, at(minutes)), None, "minute {minutes}");
        assert_eq!(memory.record(&claim, verdict, at(minutes)), expected, "minute {minutes}");
        assert_eq!(memory.recall(&claim, at(minutes)), expected.ok(), "minute {minutes}");
    }
}

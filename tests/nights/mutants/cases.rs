//! Scenarios for rules that no other scenario exercises and that random simulations rarely reach.

use std::time::Duration;

use jiff::Timestamp;
use maint_core::api::v1alpha1::{Maintenance, MaintenanceSpec, Override};
use maint_engine::request::Field;
use serde_json::json;

use crate::apiserver::http::Inner;
use crate::apiserver::proxy::KubeletPath;
use crate::apiserver::{ObjectKey, Resource, object};
use crate::clock::sleep;
use crate::cluster::{K3S_LABEL, LEARNER_ANNOTATION, STUCK_ANNOTATION, fixture};
use crate::faults::Fault;
use crate::scenarios::kured;
use crate::scenarios::scenario::{SUCCESS, add_blocked_database, unblock_pod, window};
use crate::scenarios::{MAINTENANCE, Person, Scenario, Simulation, TARGET};

/// Long enough for every replica to notice a change, and short enough for a simulation.
const OBSERVATION_TIME: Duration = Duration::from_secs(150);

/// A request that never starts and that the user later cancels.
pub(super) const CANCELED: Scenario = Scenario {
    ends: ("Cancelled", "Cancelled"),
    boots: 0,
    evicts: false,
    phases: &["Pending", "Cancelled"],
    ..SUCCESS
};

/// The scenarios.
pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "cordoned-elsewhere",
        prepare: |inner, _| cordon(inner, "n3"),
        script: |sim| Box::pin(request_then_cancel(sim)),
        ..CANCELED
    },
    Scenario { name: "two-at-once", script: |sim| Box::pin(two_at_once(sim)), ..SUCCESS },
    Scenario {
        name: "window-too-short",
        configure: |settings| {
            window(settings, "01:30", "02:05");
            settings.expected_duration_seconds = 600;
        },
        script: |sim| Box::pin(too_late(sim)),
        ..CANCELED
    },
    Scenario {
        name: "relents-after-the-window",
        prepare: add_blocked_database,
        configure: |settings| {
            window(settings, "01:30", "02:02");
            settings.expected_duration_seconds = 60;
            settings.run.drain_timeout_seconds = 600;
        },
        script: |sim| Box::pin(unblock_drain_late(sim)),
        ends: ("Failed", "WindowClosed"),
        boots: 0,
        ..SUCCESS
    },
    Scenario {
        name: "learner-elsewhere",
        prepare: |inner, _| {
            inner.store.edit(&ObjectKey::node("n2"), |node| object::annotate(node, LEARNER_ANNOTATION, "true"));
        },
        script: |sim| Box::pin(request_then_cancel(sim)),
        ..CANCELED
    },
    Scenario {
        name: "agent-with-new-k3s",
        prepare: agent_with_new_k3s,
        configure: |settings| settings.requests.labels = vec![K3S_LABEL.to_owned()],
        script: |sim| Box::pin(request_then_cancel(sim)),
        ..CANCELED
    },
    Scenario { name: "sole-copy", prepare: sole_replica, script: |sim| Box::pin(request_then_cancel(sim)), ..CANCELED },
    Scenario {
        name: "sole-copy-unreadable",
        prepare: |inner, now| {
            sole_replica(inner, now);
            for resource in ["volumes", "engines", "replicas", "nodes", "instancemanagers", "settings"] {
                for server in 0..3 {
                    inner.initializing.insert((server, Resource::new("longhorn.io", resource)));
                }
            }
        },
        script: |sim| Box::pin(request_then_cancel(sim)),
        ..CANCELED
    },
    Scenario {
        name: "waived",
        prepare: |inner, _| cordon(inner, "n3"),
        script: |sim| Box::pin(request_with_overrides(sim)),
        ..CANCELED
    },
    Scenario {
        name: "dns-ends",
        // The drain would otherwise keep the last ready DNS pod and hide a fault of the gate.
        configure: |settings| {
            let rule = json!({"name": "unguarded", "namespaces": ["kube-system"], "keep_last_replica": false});
            settings.drain.rules.push(serde_json::from_value(rule).expect("a rule"));
        },
        script: |sim| Box::pin(dns_terminating(sim)),
        ..SUCCESS
    },
    Scenario {
        name: "was-cordoned",
        prepare: add_blocked_database,
        script: |sim| Box::pin(was_cordoned(sim)),
        ends: ("Failed", "DrainDeadline"),
        boots: 0,
        cordoned: true,
        ..SUCCESS
    },
    Scenario { name: "halted-after-commit", script: |sim| Box::pin(halted(sim)), ..SUCCESS },
    Scenario {
        name: "held-for-ever",
        script: |sim| Box::pin(held_forever(sim)),
        ends: ("Held", "KubeletUnreachable"),
        cordoned: true,
        ..SUCCESS
    },
    Scenario { name: "held-twice", script: |sim| Box::pin(held_twice(sim)), ..SUCCESS },
];

/// The scenarios with kured.
pub(super) const KURED: &[kured::Scenario] = &[
    kured::Scenario {
        name: "cancelled-under-way",
        sentinels: &["n1"],
        script: |sim| Box::pin(cancelled_under_way(sim)),
        ends: &[("n1", "Cancelled", "Cancelled"), ("n1", "Pending", "")],
        order: Some(&["n1"]),
        boots: [0, 0, 0],
        grants: (1, 1),
        verdict: "waiting",
        report_contains: &[],
        ..kured::scenario::SUCCESS
    },
    kured::Scenario {
        name: "foreign-lock-after-grant",
        sentinels: &["n1"],
        script: |sim| Box::pin(foreign_lock_after_grant(sim)),
        ends: &[("n1", "Succeeded", "Proven")],
        order: Some(&["n1"]),
        boots: [1, 0, 0],
        grants: (2, 1),
        report_contains: &[],
        ..kured::scenario::SUCCESS
    },
];

/// A user holds kured's lock for a minute, just when maint wants it to withdraw the grant.
async fn foreign_lock_after_grant(sim: &kured::KuredSimulation) {
    sim.until(|sim| {
        sim.maintenance("n1").and_then(|maintenance| maintenance.status).is_some_and(|status| status.intent.is_some())
    })
    .await;
    sim.write_lock("other-client", Some(r#"{"nodeID":"manual"}"#));
    sleep(Duration::from_secs(60)).await;
    sim.write_lock("other-client", None);
}

/// kured gets a `go` response, but its lock write takes 45s. A user cancels in the meantime.
async fn cancelled_under_way(sim: &kured::KuredSimulation) {
    let granted = |sim: &kured::KuredSimulation| {
        sim.maintenance("n1").and_then(|maintenance| maintenance.status).is_some_and(|status| status.intent.is_some())
    };
    // Its first write is the annotation, the second one is the lock.
    sim.base.cluster.lock().faults.on_write("kured-n1", 2, Fault::Delay(Duration::from_secs(45)));
    sim.until(granted).await;
    sim.until(|sim| sim.base.cluster.lock().faults.writes("kured-n1") > 1).await;
    crate::scenarios::inject::kured::cancel(sim, "n1").await;
}

/// Cordons a node as `kubectl cordon` does.
fn cordon(inner: &mut Inner, node: &str) {
    inner.store.edit(&ObjectKey::node(node), |node| {
        node["spec"]["unschedulable"] = json!(true);
        node["metadata"]["managedFields"] = json!([{"manager": "kubectl-cordon", "operation": "Update", "apiVersion": "v1",
            "fieldsType": "FieldsV1", "fieldsV1": {"f:spec": {"f:unschedulable": {}}}}]);
    });
}

fn sole_replica(inner: &mut Inner, now: Timestamp) {
    for object in fixture::volume("sole", &[TARGET], now) {
        inner.store.seed(object, now);
    }
}

/// Makes the target an agent whose next boot starts a k3s that no server runs.
fn agent_with_new_k3s(inner: &mut Inner, _: Timestamp) {
    for name in ["n1", "n2", "n3"] {
        inner.store.edit(&ObjectKey::node(name), |node| {
            node["status"]["nodeInfo"]["kubeletVersion"] = json!("v1.34.4+k3s1");
        });
    }
    inner.store.edit(&ObjectKey::node(TARGET), |node| {
        let labels = node["metadata"]["labels"].as_object_mut().expect("labels");
        labels.retain(|key, _| !key.starts_with("node-role.kubernetes.io/"));
        labels.insert(K3S_LABEL.to_owned(), json!("v1.34.5-k3s1"));
    });
}

async fn request_after_a_minute(sim: &Simulation) {
    // The blocker must exist long enough that maint has to notice it.
    sleep(Duration::from_secs(60)).await;
    Person::new(sim, "person").request("reboot", "pod", false).await;
}

async fn was_cordoned(sim: &Simulation) {
    sim.with(|_, inner, _| cordon(inner, TARGET));
    request_after_a_minute(sim).await;
}

async fn too_late(sim: &Simulation) {
    Person::new(sim, "requester").request_unattended("reboot", "pod").await;
    sleep(OBSERVATION_TIME).await;
    Person::new(sim, "person").send(Field::Cancel).await;
}

async fn unblock_drain_late(sim: &Simulation) {
    Person::new(sim, "requester").request_unattended("reboot", "pod").await;
    sleep(OBSERVATION_TIME).await;
    unblock_pod(sim);
}

async fn request_then_cancel(sim: &Simulation) {
    request_after_a_minute(sim).await;
    sleep(OBSERVATION_TIME).await;
    Person::new(sim, "person").send(Field::Cancel).await;
    uncordon(sim, "n3");
}

/// Uncordons a node as a user.
fn uncordon(sim: &Simulation, node: &str) {
    sim.with(|_, inner, _| {
        inner.store.edit(&ObjectKey::node(node), |node| node["spec"]["unschedulable"] = json!(false))
    });
}

/// A user requests maintenance and overrides the safety gates.
async fn request_with_overrides(sim: &Simulation) {
    sleep(Duration::from_secs(60)).await;
    let person = Person::new(sim, "person");
    let overrides = ["exclusive", "control", "control-plane", "nodes-ready"].map(|gate| Override {
        gate: gate.to_owned(),
        reason: "I know".to_owned(),
        by: "person".to_owned(),
    });
    let spec = MaintenanceSpec {
        node_name: TARGET.to_owned(),
        scope: "reboot".to_owned(),
        action: "pod".into(),
        trigger: "manual".into(),
        requested_by: "person".to_owned(),
        reason: "a new kernel".to_owned(),
        start_timeout_seconds: Some(3600),
        overrides: overrides.into(),
        ..MaintenanceSpec::default()
    };
    person.create(&Maintenance::new(MAINTENANCE, spec)).await;
    sleep(OBSERVATION_TIME).await;
    person.send(Field::Cancel).await;
    uncordon(sim, "n3");
}

/// Requests two nodes at the same time.
async fn two_at_once(sim: &Simulation) {
    let person = Person::new(sim, "person");
    person.request("reboot", "pod", false).await;
    person.request_reboot("n2-night", "n2").await;
    let over = |sim: &Simulation| {
        let run = sim.object(&ObjectKey::new("maint.dev", "maintenances", "", "n2-night"));
        run.is_some_and(|maintenance| {
            matches!(object::text(&maintenance, "/status/phase"), "Succeeded" | "Failed" | "Cancelled")
        })
    };
    while !over(sim) {
        sleep(Duration::from_secs(1)).await;
    }
    sleep(Duration::from_secs(60)).await;
}

/// The DNS pods on other nodes are stuck terminating, and their replacements start slowly.
async fn dns_terminating(sim: &Simulation) {
    sim.with(|world, inner, now| {
        world.settings().start = Duration::from_secs(120);
        let pods: Vec<String> = inner
            .store
            .all("", "pods")
            .filter(|pod| object::name(pod).starts_with("coredns") && object::text(pod, "/spec/nodeName") != TARGET)
            .map(|pod| object::name(pod).to_owned())
            .collect();
        for name in pods {
            inner.store.edit(&ObjectKey::pod("kube-system", &name), |pod| {
                object::annotate(pod, STUCK_ANNOTATION, "true");
                object::set_meta(pod, "deletionTimestamp", json!(object::seconds(now)));
            });
        }
    });
    // Only the DNS replacements are slow. A slow preflight pod would delay the run until they are Ready.
    sleep(Duration::from_secs(5)).await;
    sim.with(|world, _, _| world.settings().start = Duration::from_secs(2));
    request_after_a_minute(sim).await;
}

async fn halted(sim: &Simulation) {
    let person = Person::new(sim, "person");
    person.request("reboot", "pod", false).await;
    sim.until_phase(&["Returning"]).await;
    person.set_halt(true).await;
    sleep(OBSERVATION_TIME).await;
    person.set_halt(false).await;
}

async fn held_forever(sim: &Simulation) {
    Person::new(sim, "person").request("reboot", "pod", false).await;
    sim.until_phase(&["Returning"]).await;
    sim.with(|_, inner, _| inner.paths.insert((1, TARGET.to_owned()), KubeletPath::Cut));
}

async fn held_twice(sim: &Simulation) {
    let person = Person::new(sim, "person");
    person.request("reboot", "pod", false).await;
    sim.until_phase(&["Returning"]).await;
    for _ in 0..2 {
        person.set_hold(true).await;
        sim.until_phase(&["Held"]).await;
        sleep(Duration::from_secs(15)).await;
        person.set_hold(false).await;
        sim.until_phase(&["Verifying"]).await;
    }
}

//! Scenarios in which a permission ends at the moment at which only one rule notices it.

use std::time::Duration;

use jiff::Timestamp;
use maint_core::api::v1alpha1::{Maintenance, MaintenanceSpec};
use serde_json::json;

use super::cases::CANCELED;
use crate::apiserver::ObjectKey;
use crate::apiserver::http::Inner;
use crate::clock::sleep;
use crate::cluster::fixture;
use crate::invariants::views::BLOCKING_LABEL;
use crate::scenarios::inject::kill_replicas;
use crate::scenarios::kured::{self, KuredSimulation};
use crate::scenarios::operator::Operator;
use crate::scenarios::scenario::{SUCCESS, add_blocked_database, unblock_pod, window};
use crate::scenarios::{MAINTENANCE, Person, Scenario, Simulation, TARGET};

pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "observe-in-drain",
        prepare: add_blocked_database,
        configure: |settings| window(settings, "01:30", "05:00"),
        script: |sim| Box::pin(observe_in_drain(sim)),
        ends: ("Cancelled", "ObserveMode"),
        boots: 0,
        ..SUCCESS
    },
    Scenario {
        name: "expires-without-leader",
        script: |sim| Box::pin(expires_without_leader(sim)),
        ends: ("Cancelled", "StartTimeout"),
        ..CANCELED
    },
];

pub(super) const KURED: &[kured::Scenario] = &[
    crate::scenarios::staying::KURED_WOULD_ERASE,
    kured::Scenario {
        name: "blocking-pod",
        flags: |flags| flags.pod_selectors.push(format!("{BLOCKING_LABEL}=true")),
        prepare: add_backup,
        sentinels: &[TARGET],
        script: |sim| Box::pin(finish_backup(sim)),
        ends: &[(TARGET, "Succeeded", "Proven")],
        boots: [1, 0, 0],
        grants: (1, 0),
        report_contains: &[],
        ..kured::scenario::SUCCESS
    },
    kured::Scenario {
        name: "deleted-in-drain",
        prepare: add_blocked_database,
        sentinels: &[TARGET],
        script: |sim| Box::pin(delete_in_drain(sim)),
        ends: &[(TARGET, "Pending", "")],
        order: None,
        report_contains: &[],
        ..kured::scenario::ALL_BLOCKED
    },
];

/// The drain could continue while the mode is `observe`.
async fn observe_in_drain(sim: &Simulation) {
    Person::new(sim, "requester").request_unattended("reboot", "pod").await;
    sim.until_phase(&["Draining"]).await;

    let operator = Operator::new(sim, sim.plan.seed);
    let unblock = async {
        sleep(Duration::from_secs(5)).await;
        unblock_pod(sim);
    };
    tokio::join!(biased; operator.observe(Duration::from_secs(60)), unblock);
}

async fn expires_without_leader(sim: &Simulation) {
    let spec = MaintenanceSpec {
        node_name: TARGET.to_owned(),
        scope: "reboot".to_owned(),
        action: "pod".into(),
        trigger: "manual".into(),
        start_timeout_seconds: Some(15),
        ..MaintenanceSpec::default()
    };
    kill_replicas(sim);
    Person::new(sim, "person").create(&Maintenance::new(MAINTENANCE, spec)).await;

    for _ in 0..60 {
        kill_replicas(sim);
        sleep(Duration::from_secs(1)).await;
    }
}

fn add_backup(inner: &mut Inner, now: Timestamp) {
    let labels = json!({"app": "backup", BLOCKING_LABEL: "true"});
    let mut deployment = fixture::application("default", "backup", &labels, 1).swap_remove(0);
    deployment["spec"]["template"]["spec"]["nodeSelector"] = json!({"kubernetes.io/hostname": TARGET});
    inner.store.seed(deployment, now);
}

async fn finish_backup(sim: &KuredSimulation) {
    sleep(Duration::from_secs(300)).await;
    sim.base.with(|_, inner, _| inner.store.remove(&ObjectKey::new("apps", "deployments", "default", "backup")));
}

async fn delete_in_drain(sim: &KuredSimulation) {
    sim.until(|sim| sim.maintenance(TARGET).is_some_and(|run| run.phase() == maint_core::api::Phase::Draining)).await;
    let name = sim.maintenance(TARGET).and_then(|run| run.metadata.name).unwrap_or_default();
    Person::new(&sim.base, "person").delete(&format!("/apis/maint.dev/v1alpha1/maintenances/{name}")).await;

    sleep(Duration::from_secs(30)).await;
    unblock_pod(&sim.base);
    sleep(Duration::from_secs(300)).await;
}

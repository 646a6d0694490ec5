//! Scenarios in which the replacement of an evicted pod does not become Ready.

use std::time::Duration;

use jiff::Timestamp;
use maint_engine::request::Field;

use super::inject::readiness::{self, set_broken, set_probe};
use super::scenario::{SUCCESS, add_blocked_database};
use super::{Person, Scenario, Simulation};
use crate::apiserver::http::Inner;
use crate::clock::sleep;

/// The pod is unready from before the run until after the cordon, and serves again before its eviction.
pub(super) const UNREADY_AT_CORDON: Scenario = Scenario {
    name: "unready-at-cordon",
    prepare: |inner, now| readiness::prepare(inner, true, now),
    configure: |settings| settings.run.settle_timeout_seconds = 60,
    script: |sim| Box::pin(unready_at_cordon(sim)),
    ..SUCCESS
};

/// The user cancels the run after the eviction.
pub(super) const CANCELLED_WHILE_DOWN: Scenario = Scenario {
    name: "cancelled-while-down",
    prepare: with_blocked_drain,
    script: |sim| {
        set_broken(sim, true);
        Box::pin(cancel_in_drain(sim))
    },
    ends: ("Cancelled", "Cancelled"),
    boots: 0,
    ..SUCCESS
};

fn with_blocked_drain(inner: &mut Inner, now: Timestamp) {
    readiness::prepare(inner, false, now);
    add_blocked_database(inner, now);
}

async fn unready_at_cordon(sim: &Simulation) {
    set_broken(sim, true);
    set_probe(sim, false);
    sleep(Duration::from_secs(3)).await;
    Person::new(sim, "person").request("reboot", "pod", false).await;
    sim.until_phase(&["Draining"]).await;
    sleep(Duration::from_secs(2)).await;
    set_probe(sim, true);
    sim.until_phase(&["Held"]).await;
    set_broken(sim, false);
}

/// Requests the run, cancels it just after its first evictions, and waits for its end.
pub(super) async fn cancel_in_drain(sim: &Simulation) {
    let person = Person::new(sim, "person");
    person.request("reboot", "pod", false).await;
    sim.until_phase(&["Draining"]).await;
    sleep(Duration::from_secs(1)).await;
    person.send(Field::Cancel).await;
    sim.until_phase(&["Cancelled"]).await;
}

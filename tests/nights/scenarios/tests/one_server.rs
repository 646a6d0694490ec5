//! The only server reboots, and the API is down meanwhile.

use super::super::one_server::{OneServerResult, RETURN_SECONDS, Shape, simulate_with};
use super::*;
use crate::invariants::{Invariant, Rules};

const LATE: &str = "n1: the Kubernetes API is not back in time";
const BACK: &str = "n1: the Kubernetes API is back";

fn reboot(shape: Shape, when_down: impl AsyncFnOnce(&Simulation)) -> OneServerResult {
    let plan = Plan { seed: 1, ..Plan::default() };
    let result = sample::block_on(simulate_with(Transport::Typed, shape, &plan, when_down));
    assert!(result.finished && result.violations.is_empty(), "{:#?}\n{}", result.violations, result.details());
    assert_eq!(result.ends(), ["Succeeded Proven"], "{}", result.details());
    result
}

/// The notifications about the API, in order.
fn said(result: &OneServerResult) -> Vec<&str> {
    let headlines = result.history.truth.attempts.iter().map(|sent| sent.headline.as_str());
    headlines.filter(|headline| headline.contains("API")).collect()
}

/// The seconds from the API's return until the next write of the run's status.
fn resume_seconds(result: &OneServerResult) -> i64 {
    let outages = result.history.truth.periods(Timestamp::MAX, |network| !network.responds(TARGET));
    let back = *outages.last().expect("an outage").end();
    let mut writes = result.history.steps.iter().filter(|step| step.subresource == "status" && step.code == 200);
    let next = writes.find(|step| step.resource == "maintenances" && step.at >= back).expect("a write");
    next.at.duration_since(back).as_secs()
}

#[test]
#[ignore = "long"]
fn the_run_continues_soon_and_only_a_missed_deadline_is_notified() {
    for (by_kured, down_seconds) in
        [(false, 90), (true, 90), (false, RETURN_SECONDS + 120), (true, RETURN_SECONDS + 120)]
    {
        let result = reboot(Shape { server: TARGET, replicas: [TARGET, "n2"], by_kured, down_seconds }, async |_| {});
        let is_late = down_seconds > RETURN_SECONDS;
        assert_eq!(said(&result), if is_late { &[LATE, BACK][..] } else { &[] }, "{}", result.details());
        assert!(resume_seconds(&result) <= 30, "{}", result.details());
        let warnings = &result.end.runs[0].status.as_ref().expect("a status").warnings;
        assert_eq!(warnings.iter().any(|warning| warning.contains("past the run's deadline")), is_late, "{warnings:?}");
    }
}

#[test]
fn the_invariant_rejects_the_same_night_without_its_notifications() {
    let shape = Shape { server: TARGET, replicas: [TARGET, "n2"], by_kured: false, down_seconds: RETURN_SECONDS + 120 };
    let mut history = reboot(shape, async |_| {}).history;
    let rules = Rules { return_timeout: jiff::SignedDuration::from_secs(RETURN_SECONDS.into()), ..Rules::default() };
    let check = Invariant::named("outage-notified").expect("an invariant").check;
    for (headline, expected) in [(BACK, "ended without a notification"), (LATE, "was not notified")] {
        history.truth.attempts.retain(|sent| sent.headline != headline);
        let found = check(&rules, &history);
        assert!(matches!(&found[..], [only] if only.what.ends_with(expected)), "{found:?}");
    }
}

#[test]
fn two_replicas_that_outlive_the_server_notify_once() {
    let shape = Shape { server: TARGET, replicas: ["n2", "n3"], by_kured: false, down_seconds: RETURN_SECONDS + 120 };
    let result = reboot(shape, async |_| {});
    assert_eq!(said(&result), [LATE, BACK], "{}", result.details());
}

#[test]
#[ignore = "long"]
fn a_standby_notifies_if_the_leader_dies_in_the_outage() {
    let shape = Shape { server: TARGET, replicas: ["n2", "n3"], by_kured: true, down_seconds: RETURN_SECONDS + 720 };
    let result = reboot(shape, async |sim| sim.cluster.lock().faults.stop(REPLICAS[0]));
    assert_eq!(said(&result), [format!("{LATE} (reminder)").as_str(), BACK], "{}", result.details());
}

//! Tests the service's post-check when a node returns from a power cut without its disk, or cut off from the others.

use super::power::{MINUTE, wait_until_verified};
use super::*;
use crate::cluster::HostFault;
use crate::scenarios::inject::canary::denial;

/// Runs the script on a verified cluster with the canary, and with the default deadline of the post-check.
pub(super) fn with_canary(objects: Vec<Value>, limit: Duration, script: impl AsyncFnOnce(&Simulation)) -> RoundResult {
    let shape = Shape { requested: Vec::new(), strict: false, volumes: vec![3], instances: 0, ..Shape::tight() };
    let (plan, mut settings) = (Plan { seed: 1, ..Plan::default() }, shape.settings());
    (settings.canary.enabled, settings.image) = (true, Some("sim.invalid/maint:1".to_owned()));
    settings.monitor.post_check_timeout_seconds = 600;

    let round = crate::sample::block_on(async {
        let mut setup = plan.setup(settings, |inner, now| {
            shape.prepare(inner, plan.seed, now);
            for object in objects {
                inner.store.seed(object, now);
            }
        });
        setup.world = Box::new(|inner, now| shape.world(inner, plan.seed, now));
        (setup.timing.warm_up, setup.timing.limit) = (WARM_UP, limit);

        let sim = Simulation::new(Transport::Typed, setup, &plan);
        let work = async {
            wait_until_verified(&sim).await;
            script(&sim).await;
        };
        Box::pin(sim.run(work, |history| RoundEnd::of(&sim, &shape, history))).await
    });

    let told = &round.history.notifications;
    assert!(round.finished && round.violations.is_empty(), "{:?}\n{told:#?}", round.violations);
    round
}

/// Cuts the power, and runs the script from the power-on.
fn after_power_cut(objects: Vec<Value>, fault: Option<HostFault>, script: impl AsyncFnOnce(&Simulation)) {
    let round = with_canary(objects, 15 * MINUTE, async |sim| {
        sim.with(|_, inner, now| fault.map(|fault| inner.store.seed(fault.object("n2"), now)));
        inject::round::power_cycle(sim, MINUTE / 3).await;
        script(sim).await;

        sim.with(|_, inner, _| fault.map(|fault| inner.store.remove(&fault.key("n2"))));
        sleep(MINUTE).await;
        wait_until_verified(sim).await;
        sleep(POLL_INTERVAL).await;
    });

    let told = &round.history.notifications;
    assert!(told.last().is_some_and(|(_, text)| text.starts_with("post-check passed")), "{told:#?}");
}

async fn assert_told_within(sim: &Simulation, limit: Duration, headline: &str) {
    sleep(limit).await;
    let told = sim.mail.notifications();
    let alerts = told.iter().filter(|(_, text)| text.lines().next().is_some_and(|line| line.contains(headline)));
    assert_eq!(alerts.count(), 1, "{told:#?}");
    assert_eq!(end::unverified(sim).iter().filter(|what| what.ends_with("is not verified")).count(), 3);
}

#[test]
fn a_missing_disk_is_told_within_two_minutes() {
    after_power_cut(Vec::new(), Some(HostFault::NoDisk), async |sim| {
        assert_told_within(sim, 2 * MINUTE, "/data is no longer mounted on node n2").await;
    });
}

#[test]
fn a_node_that_is_cut_off_is_told_and_passes_only_after_its_repair() {
    after_power_cut(Vec::new(), Some(HostFault::CutOff), async |sim| {
        assert_told_within(sim, 3 * MINUTE, "the pod network loses traffic").await;
    });
}

#[test]
#[ignore = "long"]
fn a_network_policy_fails_no_post_check() {
    for admits in ["", "UDP"] {
        after_power_cut(vec![denial(admits)], None, async |sim| {
            sleep(MINUTE).await;
            wait_until_verified(sim).await;
            sleep(POLL_INTERVAL).await;
            let told = sim.mail.notifications();
            assert!(told.iter().all(|(_, text)| text.contains("as under a network policy")), "{told:#?}");
        });
    }
}

//! A configuration that is accepted without a warning can reboot a node, whatever its times are.

use std::fmt::Write as _;
use std::time::Duration;

use maint_core::api::v1alpha1::{Maintenance, MaintenanceSpec};
use maint_core::api::{Action, Trigger};
use maint_core::setup::doctor::lint_timing;
use maint_core::state::election::LeaseTiming;

use super::*;

/// Each key with values around its limits.
const KEYS: [(&str, &[u64]); 13] = [
    ("run.start_timeout_seconds", &[1, 5, 600]),
    ("run.drain_timeout_seconds", &[1, 10, 40, 41, 600]),
    ("run.handover_timeout_seconds", &[1, 5, 20, 21, 600]),
    ("run.return_timeout_seconds", &[1, 30, 600]),
    ("run.verify_timeout_seconds", &[1, 30, 600]),
    ("run.settle_timeout_seconds", &[1, 30, 600]),
    ("run.sweeps", &[1, 3]),
    ("run.sweep_interval_seconds", &[0, 30]),
    ("run.settle_for_seconds", &[0, 60]),
    ("run.go_seconds", &[10, 30]),
    ("election.lease_seconds", &[8, 12, 15, 30, 60]),
    ("election.renew_deadline_seconds", &[3, 6, 8, 9, 10, 12, 20]),
    ("election.retry_seconds", &[1, 2, 4]),
];

/// Draws files until one is accepted without a warning. Returns its text and its settings.
fn draw_accepted(random: &mut Random) -> (String, Settings) {
    let drawn = std::iter::repeat_with(|| {
        let mut text = String::new();
        for (key, values) in KEYS {
            let _ = writeln!(text, "{key} = {}", random.pick(values).expect("a value"));
        }
        let settings = Settings::parse(&text, "drawn").ok()?;
        (LeaseTiming::try_from(&settings.election).is_ok() && lint_timing(&settings).is_empty())
            .then_some((text, settings))
    });
    drawn.take(1000).flatten().next().expect("an accepted file")
}

/// Requests a reboot in a healthy cluster. Returns whether the node booted, and the details.
fn reboots(drawn: &Settings, seed: u64) -> (bool, String) {
    let (scenario, plan) = (Scenario::named("drain").expect("a scenario"), Plan { seed, ..Plan::default() });
    let settings =
        Settings { run: drawn.run.clone(), election: drawn.election.clone(), ..defaults::settings(scenario) };
    let result = sample::block_on(async {
        let setup = plan.setup(settings, |inner, now| defaults::healthy(inner, seed, now));
        let sim = Simulation::new(Transport::Api, setup, &plan);
        let script = async {
            let spec = MaintenanceSpec {
                node_name: TARGET.to_owned(),
                scope: "reboot".to_owned(),
                action: Action::Pod.into(),
                trigger: Trigger::Manual.into(),
                requested_by: "person".to_owned(),
                ..MaintenanceSpec::default()
            };
            Person::new(&sim, "person").create(&Maintenance::new(MAINTENANCE, spec)).await;
            sleep(Duration::from_secs(180)).await;
        };
        sim.run(script, |history| FinalState::of(&sim, history)).await
    });
    (maint_sim::installation::kured::boots(&result.history.steps, TARGET) == 1, result.details())
}

#[test]
#[ignore = "long"]
fn an_accepted_configuration_reboots_a_node_or_has_a_warning() {
    for seed in 1..=env_number("MAINT_SIM_TIMINGS", 12) {
        let (text, settings) = draw_accepted(&mut Random::new(seed));
        let (has_rebooted, details) = reboots(&settings, seed);
        assert!(has_rebooted, "seed {seed}:\n{text}{details}");
    }
}

#[test]
fn an_election_that_leaves_no_time_for_a_write_loads_with_a_warning() {
    let text = "election = { lease_seconds = 8, renew_deadline_seconds = 6, retry_seconds = 2 }";
    let settings = Settings::parse(text, "short").expect("it loads");
    assert!(lint_timing(&settings)[0].message.contains("election.renew_deadline_seconds = 6"));
    assert!(!reboots(&settings, 1).0);
}

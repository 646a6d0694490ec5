//! Simulations whose only fault is a tenant. They end as they do without it.

use super::*;
use crate::scenarios::kured::Chaos;

/// A seed chooses when the tenant comes, and which look-alikes it creates.
fn seeds() -> std::ops::Range<u64> {
    1..sample::pick(2, 3, 21)
}

fn plan(seed: u64) -> Plan {
    Plan { seed, conditions: vec![FaultKind::Tenant], ..Plan::default() }
}

#[test]
fn tenant_changes_no_manual_run() {
    let mut hits = 0;
    for seed in seeds() {
        let result = run_scenario_with(Transport::Typed, Scenario::named("drain").expect("a scenario"), &plan(seed));
        assert_eq!((result.end.outcome.as_str(), &result.violations), ("Proven", &Vec::new()), "{}", details(&result));
        hits += result.kinds.get(&FaultKind::Tenant).copied().unwrap_or(0);
    }
    assert!(hits > 0);
}

#[test]
#[ignore = "long"]
fn tenant_changes_no_night_with_kured() {
    let mut hits = 0;
    for seed in seeds() {
        let chaos = Chaos { flags: kured::defaults::flags(), lock: None, cleans_lock: false, plan: plan(seed) };
        let result = sample::block_on(kured::simulate_random(Transport::Typed, &chaos));
        assert_eq!(result.violations, Vec::new(), "{}", result.details());
        assert_eq!(result.ends(), ["Succeeded Proven"; 3], "{}", result.details());
        hits += result.kinds.get(&FaultKind::Tenant).copied().unwrap_or(0);
    }
    assert!(hits > 0);
}

/// With its namespace among the trusted ones, maint takes each look-alike for what it resembles. Each search starts at a
/// seed that is known to show the effect.
#[test]
#[ignore = "long"]
fn invariant_detects_a_trusted_tenant() {
    let all = &kured::NODES[..];
    let effects =
        [(all, 12, "committed"), (all, 10, "label"), (all, 1, "waits for"), (&[][..], 2, "requested a reboot")];
    for (sentinels, first, effect) in effects.into_iter().take(sample::or_full(1, effects.len())) {
        let scenario = kured::Scenario {
            configure: |settings| settings.trusted_namespaces.push(crate::fakes::tenant::NAMESPACE.to_owned()),
            script: |sim| Box::pin(inject::conditions::run(&sim.base)),
            sentinels,
            ..kured::scenario::SUCCESS
        };
        let shows_effect = |seed| {
            let result = sample::block_on(kured::simulate(Transport::Typed, &scenario, &plan(seed)));
            result.violations.iter().any(|found| found.invariant == "tenant-ignored" && found.what.contains(effect))
        };
        assert!((first..first + 20).any(shows_effect), "{effect}");
    }
}

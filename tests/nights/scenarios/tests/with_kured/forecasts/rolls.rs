//! The forecast of a rolling reboot under holds and a halt, against the nodes that reboot.

use maint_core::api::Phase;
use maint_engine::request::Requests;
use maint_engine::runtime::Clock;

use super::*;
use crate::scenarios::tests::roll::{get, store};

/// A halt or a hold that ends at this minute.
fn stop(ends: i64) -> Value {
    json!({"by": "anna", "reason": "mine", "since": minute(EVENING), "until": minute(ends)})
}

/// A user's client. The invariants see only the writes that go through the API.
fn client(sim: &Simulation) -> Requests {
    let clock = Clock::simulated(sim.cluster.clock().now());
    Requests::with_calls(sim.calls("anna", vec![2, 1, 0], &clock), clock, sim.settings.namespace.clone())
}

/// While the first node is down, puts a later one on hold and may halt maint. Returns how many nodes reboot.
fn compare(seed: u64) -> usize {
    // Six consecutive seeds have every combination. No stop ends near a timeout, so the estimates decide nothing.
    let is_halted = seed.is_multiple_of(2);
    let hold_ends = [BEFORE, LATE, AFTER][usize::try_from(seed % 3).expect("small")];
    let held = Random::new(seed).one_of(["n2", "n3"]);

    let nodes = NODES.iter().map(|node| (*node, Request::None, Delay::None)).collect();
    let replica_nodes = Some(["n3", "n2"]);
    let site = Site {
        nodes,
        pool: None,
        nodes_per_window: 3,
        concurrency: 1,
        replica_nodes,
        single_replicas: 0,
        has_new_k3s: false,
    };
    let expected = OnceCell::new();

    let script = async |sim: &Simulation| {
        until(sim, EVENING).await;
        store(sim, &NODES.map(|node| (node, node))).await;
        sim.until(|sim| get(sim, "n1").phase() == Phase::Returning).await;

        client(sim).hold(held, Some(&stop(hold_ends)), None).await.expect("a hold");
        if is_halted {
            client(sim).halt(Some(&stop(LATE))).await.expect("a halt");
        }
        expected.set(forecast(sim).await).expect("one forecast");
        sim.until(|sim| NODES.iter().all(|node| get(sim, node).phase().is_terminal())).await;
    };
    let result = site.run(seed, |_| {}, script);

    assert!(result.finished && result.violations.is_empty(), "{:#?}\n{}", result.violations, result.details());
    for name in ["n2", "n3"] {
        let node = expected.get().and_then(|forecast| forecast.node(name)).expect("a forecast");
        let boots = result.end.boots.get(name).copied().unwrap_or(0);
        assert_eq!(boots, usize::from(node.starts_at.is_some()), "seed {seed}: {node:#?}\n{}", result.details());
        assert_eq!(boots == 0, node.times_out_at.is_some(), "seed {seed}: {node:#?}");
    }
    result.end.boots.values().sum()
}

#[test]
#[ignore = "long"]
fn a_roll_follows_the_forecast() {
    let seeds = 3..3 + sample::pick(3, 6, 60);
    let boots = sample::map_in_parallel(seeds, compare);
    assert!(boots.contains(&3) && boots.iter().any(|boots| *boots < 3), "no roll finished, or none stopped: {boots:?}");
}

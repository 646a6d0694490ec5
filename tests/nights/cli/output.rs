//! Formats simulation results as text or JSON.

use std::fmt::Write as _;

use maint_core::api::names;
use maint_nights::batch::{FailedCheck, Outcome, Shrunk, SimulationCase};
use maint_nights::invariants::Invariant;
use maint_nights::scenarios::Transport;
use maint_sim::faults::FaultKind;
use serde_json::{Value, json};

use super::workers::{Batch, BatchResults};

fn format_seconds(time: std::time::Duration) -> String {
    format!("{:.2}s", time.as_secs_f64())
}

const fn transport(transport: Transport) -> &'static str {
    match transport {
        Transport::Api => "api",
        Transport::Typed => "typed",
    }
}

/// The command that replays a simulation and prints its timeline.
fn replay_command(batch: &Batch, seed: u64) -> String {
    let flag = if batch.transport == Transport::Api { " --api-shell" } else { "" };
    let family = batch.family.map_or_default(|family| format!(" --family {}", family.name()));
    format!("cargo run -p maint-nights -- --nights 1 --seed {seed}{family}{flag}")
}

fn fault_names(drawn: &SimulationCase) -> String {
    let names: Vec<&str> = drawn.kinds.iter().map(|kind| kind.name()).collect();
    if names.is_empty() { "none".to_owned() } else { names.join(", ") }
}

fn format_violation(violation: &FailedCheck) -> String {
    let step = violation.step.map_or_default(|step| format!(" at step {step}"));
    format!("{}{step}: {}", violation.rule, violation.what)
}

/// Formats the results as text, with the verdict first.
pub fn text(batch: &Batch, results: &BatchResults) -> String {
    let tally = &results.tally;
    let mut text = String::new();
    let verdict = match (tally.failed.len(), results.interrupted) {
        (0, false) => "PASSED: no failures".to_owned(),
        (0, true) => "interrupted: no failures so far".to_owned(),
        (failed, _) => format!("FAILED: {}", maint_core::text::count(failed, "failure")),
    };
    let total = maint_core::text::count(tally.total(), "simulation");
    let _ = writeln!(text, "{verdict} in {total}, seeds {} to {}", batch.first, batch.last);
    for outcome in tally.failed.values() {
        write_failure(&mut text, batch, results, outcome);
    }
    for outcome in results.timelines.iter().filter(|outcome| outcome.failures.is_empty()) {
        write_timeline(&mut text, outcome);
    }
    if !batch.with_timeline {
        write_statistics(&mut text, results);
    }
    if let Some((seed, took)) = results.slowest {
        let _ = writeln!(text, "slowest simulation: seed {seed}, {}", format_seconds(took));
    }
    let _ = writeln!(text, "figure sim.nights_per_second_core {:.1} 1/s", results.rate());
    let _ = writeln!(text, "figure sim.fault_kinds {} count", tally.hits.len());
    let fewest = FaultKind::ALL.iter().map(|kind| tally.hits.get(kind).copied().unwrap_or(0)).min();
    let _ = writeln!(text, "figure sim.fewest_hits_of_a_kind {} count", fewest.unwrap_or(0));
    let _ = writeln!(text, "figure sim.violations {} count", tally.violations());
    text
}

fn write_failure(text: &mut String, batch: &Batch, results: &BatchResults, outcome: &Outcome) {
    let drawn = &outcome.case;
    let _ = writeln!(text, "\nseed {}: family {}, {}", drawn.seed, drawn.family.name(), drawn.scenario);
    for violation in &outcome.failures {
        let _ = writeln!(text, "  {}", format_violation(violation));
    }
    let shrunk = results.shrunk.iter().find(|smaller| smaller.outcome.case.seed == drawn.seed);
    if let Some(Shrunk { outcome, simulations: nights }) = shrunk {
        let _ = writeln!(text, "  minimal faults (attempts: {nights}): {}", fault_names(&outcome.case));
        for violation in &outcome.failures {
            let _ = writeln!(text, "  result: {}", format_violation(violation));
        }
        indented(text, &outcome.details);
    } else {
        let _ = writeln!(text, "  faults: {}", fault_names(drawn));
    }
    let _ = writeln!(text, "  replay: {}", replay_command(batch, drawn.seed));
}

fn write_timeline(text: &mut String, outcome: &Outcome) {
    let drawn = &outcome.case;
    let _ = writeln!(text, "family {}, {}; faults: {}", drawn.family.name(), drawn.scenario, fault_names(drawn));
    indented(text, &outcome.details);
    let hits: Vec<String> = outcome.hits.iter().map(|(kind, count)| format!("{} {count}", kind.name())).collect();
    let _ = writeln!(text, "faults triggered: {}", if hits.is_empty() { "none".to_owned() } else { hits.join(", ") });
    let _ =
        writeln!(text, "{} steps in {} simulated seconds, hash {:016x}", outcome.steps, outcome.seconds, outcome.hash);
}

fn indented(text: &mut String, timeline: &str) {
    for line in timeline.lines().filter(|line| !line.is_empty()) {
        let _ = writeln!(text, "    {}", maint_core::text::sanitize(line));
    }
}

fn write_statistics(text: &mut String, results: &BatchResults) {
    let tally = &results.tally;
    let families: Vec<String> =
        tally.simulations.iter().map(|(family, count)| format!("{count} {}", family.name())).collect();
    let _ = writeln!(text, "\nsimulations: {}", families.join(", "));
    let _ = writeln!(text, "outcomes:");
    for (end, count) in &tally.ends {
        let _ = writeln!(text, "  {count:>8}  {end}");
    }
    let _ = writeln!(text, "faults (times triggered, simulations affected):");
    for kind in FaultKind::ALL {
        let count = |hits: &std::collections::BTreeMap<FaultKind, u64>| hits.get(kind).copied().unwrap_or(0);
        let (hits, nights) = (count(&tally.hits), count(&tally.simulations_hit));
        let _ = writeln!(text, "  {hits:>8} {nights:>7}  {:20} {}", kind.name(), kind.about());
    }
}

/// Formats the results as a JSON document.
pub fn document(batch: &Batch, results: &BatchResults) -> Value {
    let tally = &results.tally;
    json!({
        "apiVersion": names::OUTPUT_API_VERSION,
        "kind": "Simulation",
        "shell": transport(batch.transport),
        "firstSeed": batch.first,
        "lastSeed": batch.last,
        "interrupted": results.interrupted,
        "nights": tally.total(),
        "families": tally.simulations.iter().map(|(family, count)| (family.name(), *count)).collect::<std::collections::BTreeMap<_, _>>(),
        "ends": tally.ends,
        "faults": FaultKind::ALL.iter().map(|kind| json!({
            "kind": kind.name(),
            "about": kind.about(),
            "hits": tally.hits.get(kind).copied().unwrap_or(0),
            "nights": tally.simulations_hit.get(kind).copied().unwrap_or(0),
        })).collect::<Vec<_>>(),
        "violations": tally.violations(),
        "bad": tally.failed.values().map(|outcome| failure_json(batch, results, outcome)).collect::<Vec<_>>(),
        "stories": results.timelines.iter().map(|outcome| json!({
            "seed": outcome.case.seed,
            "story": outcome.details.lines().collect::<Vec<_>>(),
        })).collect::<Vec<_>>(),
        "simulatedSeconds": tally.seconds,
        "steps": tally.steps,
        "nightsPerSecondAndCore": results.rate(),
        "slowest": results.slowest.map(|(seed, took)| json!({"seed": seed, "seconds": took.as_secs_f64()})),
    })
}

fn failure_json(batch: &Batch, results: &BatchResults, outcome: &Outcome) -> Value {
    let drawn = &outcome.case;
    let wrongs = |wrongs: &[FailedCheck]| {
        let each = wrongs.iter().map(|violation| {
            // For an invariant, `rule` holds the identifier.
            let rule = Invariant::named(&violation.rule).map_or(violation.rule.as_str(), |invariant| invariant.id);
            json!({"rule": rule, "name": violation.rule, "step": violation.step, "what": violation.what})
        });
        each.collect::<Vec<_>>()
    };
    let faults = |drawn: &SimulationCase| drawn.kinds.iter().map(|kind| kind.name()).collect::<Vec<_>>();
    let shrunk = results.shrunk.iter().find(|smaller| smaller.outcome.case.seed == drawn.seed).map(|smaller| {
        json!({"faults": faults(&smaller.outcome.case), "broken": wrongs(&smaller.outcome.failures),
            "story": smaller.outcome.details.lines().collect::<Vec<_>>(), "nights": smaller.simulations})
    });
    json!({"seed": drawn.seed, "family": drawn.family.name(), "scenario": drawn.scenario, "faults": faults(drawn),
        "broken": wrongs(&outcome.failures), "shrunk": shrunk, "again": replay_command(batch, drawn.seed)})
}

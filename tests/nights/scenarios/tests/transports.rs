//! Every scenario ends as expected and violates no invariant, and both transports produce the same simulation.

use super::scenarios::{check, check_with};
use super::*;
use crate::trace::Step;

/// Removes every resourceVersion and UID, because two clients may write in a different order at the same instant.
fn without_versions(value: &Value) -> Value {
    match value {
        Value::Object(members) => members
            .iter()
            .filter(|(key, _)| !matches!(key.as_str(), "resourceVersion" | "uid"))
            .map(|(key, value)| (key.clone(), without_versions(value)))
            .collect(),
        Value::Array(values) => values.iter().map(without_versions).collect(),
        other => other.clone(),
    }
}

/// Removes the 16-digit hash from Event names, because it depends on the Maintenance's UID.
fn without_hashes(line: &str) -> String {
    let mut pieces = line.split('.');
    let first = pieces.next().unwrap_or_default().to_owned();
    pieces.fold(first, |line, piece| {
        let digits = piece.chars().take_while(char::is_ascii_hexdigit).count();
        line + "." + if digits == 16 { &piece[16..] } else { piece }
    })
}

/// The writes of each client, including the world, with their time, response and effect.
fn writes(result: &SimulationResult) -> BTreeMap<String, Vec<String>> {
    let mut found: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let uid =
        result.maintenance().and_then(|maintenance| maintenance.metadata.uid.clone()).expect("the record is there");
    for step in result.history.steps.iter().filter(|step| !matches!(step.verb, "get" | "list" | "watch")) {
        let Step { at, verb, path, code, .. } = step;
        let body = step.body.as_ref().map_or(Value::Null, |body| without_versions(body));
        let changed: Vec<&str> = step.changes.iter().map(|change| change.key.name.as_str()).collect();
        let line = format!("{at} {verb} {path} {code} {body} {changed:?}").replace(&uid, "UID");
        found.entry(step.client.clone()).or_default().push(without_hashes(&line));
    }
    // A replica's own tasks may also be reordered within an instant. Each line starts with its time.
    for lines in found.values_mut() {
        lines.sort();
    }
    found
}

/// Scenarios whose writes depend on the order within one instant: an operator command races with a poll, or the replica
/// on the target sees the new Maintenance either before or after it becomes the leader.
const ORDER_DEPENDENT: &[&str] = &["cancelled", "halted", "on-hold", "leader-on-target"];

#[test]
#[ignore = "long"]
fn scenarios_end_as_expected_with_both_transports() {
    let mut compared = 0;
    let with_both: Vec<&str> = sample::thin(SCENARIOS, 7, 0).map(|scenario| scenario.name).collect();
    for scenario in SCENARIOS {
        if !with_both.contains(&scenario.name) {
            check_with(Transport::Typed, scenario);
            continue;
        }

        let plan = Plan { seed: 1, ..Plan::default() };
        let (api, typed) = (check(scenario), run_scenario_with(Transport::Typed, scenario, &plan));
        let name = scenario.name;
        assert_eq!(typed.end, api.end, "{name}");
        assert_eq!(typed.violations, Vec::new(), "{name}");
        // The request comes before the first election, so the replica on the target abstains when it takes the Lease.
        assert!(name != "leader-on-target" || typed.seconds < 600, "{} s\n{}", typed.seconds, details(&typed));
        if ORDER_DEPENDENT.contains(&name) {
            continue;
        }
        let (left, right) = (writes(&api), writes(&typed));
        for (client, left) in &left {
            let right = right.get(client).map_or(&[][..], Vec::as_slice);
            let first = left.iter().zip(right).find(|(left, right)| left != right);
            assert_eq!(first, None, "{name}, {client}");
            assert_eq!(left.len(), right.len(), "{name}, {client}");
            compared += left.len();
        }
    }
    println!("{compared} writes compared");
    assert!(compared > sample::pick(50, 500, 500), "{compared}");
}

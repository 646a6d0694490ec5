//! Tests for CEL evaluation, including hostile expressions.

use maint_core::config::custom::MAX_SOURCE_BYTES;
use maint_core::facts::Source as _;
use serde_json::json;

use super::*;

fn cel_gate(expression: &str) -> Cel {
    assert!(expression.len() <= MAX_SOURCE_BYTES, "the configuration would refuse it");
    let over = if expression.contains("objects") { "list" } else { "each" };
    let cel = json!({"api_version": "v1", "kind": "Pod", "resource": "pods", "over": over, "expression": expression});
    serde_json::from_value(cel).expect("a valid gate")
}

/// Returns the first reason, `passes`, or the failure. The time limit is long enough for a busy machine.
fn outcome(gate: &Cel, count: usize) -> String {
    let object = |index| {
        AnyObject::item(&json!({"metadata": {"name": format!("p{index}"), "managedFields": [{}]},
            "status": {"ready": 3, "gone": null, "conditions": [{"type": "Ready", "status": "False"}]}}))
    };
    match evaluate_items(gate, (0..count).map(object).collect(), Duration::from_secs(300)) {
        Ok(faults) => faults.first().map_or("passes", |(reason, _)| reason.as_str()).to_owned(),
        Err((_, why)) => why,
    }
}

#[test]
fn distinguishes_true_false_absent_and_invalid() {
    let (no, absent, wrong) = ("CustomGateFalse", "CustomGateFieldAbsent", "ObservationMalformed");
    let rows = [
        ("object.status.ready + 1 == 4 && object.status.ready == 3.0 && object.kind != null", "passes"),
        ("object.metadata.name.startsWith('p') && !has(object.metadata.managedFields)", "passes"),
        ("object.status.?gone.orValue(0) == 0 && object.?kind.optMap(k, k + 's') == optional.of('Pods')", "passes"),
        ("objects.filter(o, o.metadata.name != 'p0').map(o, o.status.ready) == [3]", "passes"),
        ("objects.exists_one(o, o.metadata['name'] in {'p1': 1}) && type(objects) == list", "passes"),
        ("object.metadata.name == 'p0'", no),
        ("object.status.conditions.exists(c, c.type == 'Ready' && c.status == 'True')", no),
        ("object.spec.paused != true", absent),
        ("object.status.gone != 'x'", absent),
        ("object.status['x'] != 'x'", absent),
        ("object.status.conditions[1].type != 'x'", absent),
        ("!objects.exists(o, o.status.failed)", absent),
        ("object.status.ready != '3'", wrong),
        ("object.status.conditions.all(c, c.status != false)", wrong),
        ("object.status.?nope != null", wrong),
        ("object.status.ready", wrong),
        ("object + 1 > 0", wrong),
        ("1 / 0 == 1", wrong),
        ("!(0.0 / 0.0 > 0.5)", wrong),
        ("!(1 <= double('NaN'))", wrong),
        ("9223372036854775807 + object.status.ready < 0", wrong),
    ];
    for (expression, expected) in rows {
        assert_eq!(outcome(&cel_gate(expression), 2), expected, "{expression}");
    }
}

#[test]
fn empty_or_oversized_selection_does_not_pass() {
    let all = cel_gate("objects.all(o, o.status.ready > 0)");
    assert_eq!(outcome(&all, 0), "CustomGateSelectorEmpty");
    assert_eq!(outcome(&Cel { name: Some("other".to_owned()), ..all.clone() }, 2), "CustomGateSelectorEmpty");
    let of_no_namespace = Cel { namespace: Some("other".to_owned()), allow_empty: true, ..all.clone() };
    assert_eq!(outcome(&of_no_namespace, 2), "ObservationMalformed");
    assert_eq!(outcome(&all, MAX_ITEMS), "passes");
    assert!(outcome(&all, MAX_ITEMS + 1).starts_with("more than 500 pods (v1)"));
    assert_eq!(outcome(&Cel { allow_empty: true, ..all }, 0), "passes");
    assert_eq!(outcome(&Cel { allow_empty: true, ..cel_gate("size(objects) > 0") }, 0), "CustomGateFalse");
}

#[test]
fn rejects_invalid_expressions_at_compile_time() {
    let rows = [
        ("object.a ==", "does not compile at 1:"),
        ("objetc.a", "unknown variable `objetc`"),
        ("[1].all(x, true) && x", "unknown variable `x`"),
        ("object.kind.matches('a')", "unknown function `matches`"),
        ("timestamp('x') > 1", "unknown function `timestamp`"),
        ("Pod{a: 1}", "constructs a message"),
        ("@pay(true)", "does not compile"),
        ("'\\ud800' == '\u{0}\u{202e}", "does not compile"),
    ];
    for (expression, expected) in rows {
        let error = check(&cel_gate(expression)).expect_err(expression);
        assert!(error.contains(expected), "{expression}: {error}");
    }
}

#[test]
fn deep_nesting_does_not_crash_the_process() {
    for (before, after) in [
        ("(", ")"),
        ("(", ""),
        ("[", "]"),
        ("{1:", "}"),
        ("int(", ")"),
        ("-", ""),
        ("", "+1"),
        ("", ".a"),
        ("", "[0]"),
        ("1?1:", ""),
    ] {
        let times = 4090 / (before.len() + after.len());
        let expression = format!("{}object{}", before.repeat(times), after.repeat(times));
        assert_ne!(outcome(&cel_gate(&expression), 1), "passes", "{before} {after}");
    }
}

/// An expression with 10^12 iterations.
fn endless() -> String {
    format!("{}true{}", "[0,1,2,3,4,5,6,7,8,9].all(x, ".repeat(12), ")".repeat(12))
}

#[test]
fn runaway_expressions_exhaust_the_budget() {
    let growing = |step: &str| format!("size(['x']{}) > 0 || true", format!(".map(a, {step})").repeat(20));
    for expression in
        [endless(), growing("a + a + a + a"), growing("[a, a, a, a]"), growing("optional.of({1: a, 2: a, 3: a})")]
    {
        assert_eq!(
            outcome(&cel_gate(&expression), 1),
            "the expression processes more than 64 MiB of data",
            "{expression}"
        );
    }
}

#[test]
fn timeout_revokes_the_budget() {
    let budget = Budget::default();
    let late = evaluate(&cel_gate(&endless()), vec![(String::new(), Value::Null)], Duration::ZERO, &budget);
    assert!(matches!(late, Err((FailureKind::Timeout, _))) && budget.is_spent(), "{late:?}");
}

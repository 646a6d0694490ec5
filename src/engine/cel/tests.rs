//! What expressions answer, also those that mean harm.

use maint_core::config::custom::MAX_SOURCE_BYTES;
use maint_core::facts::Source as _;
use serde_json::json;

use super::*;

fn question(expression: &str) -> Cel {
    assert!(expression.len() <= MAX_SOURCE_BYTES, "the configuration would refuse it");
    let over = if expression.contains("objects") { "list" } else { "each" };
    let cel = json!({"api_version": "v1", "kind": "Pod", "resource": "pods", "over": over, "expression": expression});
    serde_json::from_value(cel).expect("a question")
}

/// The first reason, `holds`, or the failure; with so much time that a busy machine changes nothing.
fn told(question: &Cel, count: usize) -> String {
    let object = |index| {
        AnyObject::item(&json!({"metadata": {"name": format!("p{index}"), "managedFields": [{}]},
            "status": {"ready": 3, "gone": null, "conditions": [{"type": "Ready", "status": "False"}]}}))
    };
    match judge(question, (0..count).map(object).collect(), Duration::from_secs(300)) {
        Ok(faults) => faults.first().map_or("holds", |(reason, _)| reason.as_str()).to_owned(),
        Err((_, why)) => why,
    }
}

#[test]
fn true_false_absent_and_wrong_are_told_apart() {
    let (no, absent, wrong) = ("CustomGateFalse", "CustomGateFieldAbsent", "ObservationMalformed");
    let rows = [
        ("object.status.ready + 1 == 4 && object.status.ready == 3.0 && object.kind != null", "holds"),
        ("object.metadata.name.startsWith('p') && !has(object.metadata.managedFields)", "holds"),
        ("object.status.?gone.orValue(0) == 0 && object.?kind.optMap(k, k + 's') == optional.of('Pods')", "holds"),
        ("objects.filter(o, o.metadata.name != 'p0').map(o, o.status.ready) == [3]", "holds"),
        ("objects.exists_one(o, o.metadata['name'] in {'p1': 1}) && type(objects) == list", "holds"),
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
        ("9223372036854775807 + object.status.ready < 0", wrong),
    ];
    for (expression, wanted) in rows {
        assert_eq!(told(&question(expression), 2), wanted, "{expression}");
    }
}

#[test]
fn neither_nothing_nor_a_part_is_all() {
    let all = question("objects.all(o, o.status.ready > 0)");
    assert_eq!(told(&all, 0), "CustomGateSelectorEmpty");
    assert_eq!(told(&Cel { name: Some("other".to_owned()), ..all.clone() }, 2), "CustomGateSelectorEmpty");
    let of_no_namespace = Cel { namespace: Some("other".to_owned()), allow_empty: true, ..all.clone() };
    assert_eq!(told(&of_no_namespace, 2), "ObservationMalformed");
    assert_eq!(told(&all, MAX_ITEMS), "holds");
    assert!(told(&all, MAX_ITEMS + 1).starts_with("more than 500 pods (v1)"));
    assert_eq!(told(&Cel { allow_empty: true, ..all }, 0), "holds");
    assert_eq!(told(&Cel { allow_empty: true, ..question("size(objects) > 0") }, 0), "CustomGateFalse");
}

#[test]
fn what_cannot_work_does_not_compile() {
    let rows = [
        ("object.a ==", "does not compile at 1:"),
        ("objetc.a", "unknown variable `objetc`"),
        ("[1].all(x, true) && x", "unknown variable `x`"),
        ("object.kind.matches('a')", "unknown function `matches`"),
        ("timestamp('x') > 1", "unknown function `timestamp`"),
        ("Pod{a: 1}", "builds a message"),
        ("@pay(true)", "does not compile"),
        ("'\\ud800' == '\u{0}\u{202e}", "does not compile"),
    ];
    for (expression, wanted) in rows {
        let error = check(&question(expression)).expect_err(expression);
        assert!(error.contains(wanted), "{expression}: {error}");
    }
}

#[test]
fn no_depth_ends_the_process() {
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
        assert_ne!(told(&question(&expression), 1), "holds", "{before} {after}");
    }
}

/// 10^12 rounds.
fn endless() -> String {
    format!("{}true{}", "[0,1,2,3,4,5,6,7,8,9].all(x, ".repeat(12), ")".repeat(12))
}

#[test]
fn what_would_not_end_or_fill_the_memory_spends_its_budget() {
    let growing = |step: &str| format!("size(['x']{}) > 0 || true", format!(".map(a, {step})").repeat(20));
    for expression in
        [endless(), growing("a + a + a + a"), growing("[a, a, a, a]"), growing("optional.of({1: a, 2: a, 3: a})")]
    {
        assert_eq!(
            told(&question(&expression), 1),
            "the expression handles more than 64 MiB of values",
            "{expression}"
        );
    }
}

#[test]
fn who_stops_waiting_takes_the_budget_away() {
    let budget = Budget::default();
    let late = evaluate(&question(&endless()), vec![(String::new(), Value::Null)], Duration::ZERO, &budget);
    assert!(matches!(late, Err((FailureKind::Timeout, _))) && budget.is_spent(), "{late:?}");
}

//! Tests for gate `alerts`.

use super::GATE;
use crate::api::Policy;
use crate::gates::testing::prelude::*;

fn alert(name: &str, severity: &str, more: Value) -> Value {
    let mut labels = json!({"alertname": name, "severity": severity});
    for (key, value) in more.as_object().expect("labels") {
        labels[key] = value.clone();
    }
    json!({"labels": labels, "startsAt": ago(600), "status": {"state": "active"}})
}

/// An Alertmanager with the two alerts that always fire.
fn quiet() -> World {
    let mut world = World::healthy();
    *world.of(Alerts) =
        vec![alert("Watchdog", "none", json!({})), alert("InfoInhibitor", "none", json!({"namespace": "db"}))];
    world
}

fn configured(case: &mut Case) {
    case.settings.alerts.alertmanager = "http://alertmanager:9093".to_owned();
}

fn firing() -> Case {
    let mut world = quiet();
    world.of(Alerts).push(alert("KubePodCrashLooping", "warning", json!({"namespace": "db", "pod": "web-1"})));
    let mut case = world.case();
    configured(&mut case);
    case
}

#[test]
fn since_is_when_the_alert_started() {
    assert_eq!(firing().evaluate(&GATE).since.map(|since| now().duration_since(since).as_secs()), Some(600));
}

#[test]
fn preexisting_alert_only_warns_after_the_reboot() {
    for moment in [Verify, Settle] {
        let then = firing().evaluate(&GATE);
        let mut case = firing();
        case.moment = moment;
        case.run = Some(RunContext { baseline: vec![then], ..RunContext::default() });
        assert_eq!(case.evaluate(&GATE).status, Warn, "{moment}");
        case.run = Some(RunContext::default());
        assert_eq!(case.evaluate(&GATE).status, Block, "{moment}");
    }
}

#[test]
fn failed_query_is_unknown_and_follows_the_policy() {
    for kind in FailureKind::ALL {
        let mut case = quiet().case();
        configured(&mut case);
        case.facts.alerts = Observation::Failed { kind: *kind, detail: "no answer".to_owned(), at: now() };
        assert_eq!(case.evaluate(&GATE).status, Unknown, "{kind}");
        assert!(GATE.evaluate(&case.input()).is_none(), "off by default");
        for (policy, status) in [(Policy::Require, Unknown), (Policy::Warn, Warn)] {
            case.settings.gates.insert(GATE.id, policy);
            assert_eq!(GATE.evaluate(&case.input()).map(|finding| finding.status), Some(status), "{policy}");
        }
    }
    let mut case = quiet().case();
    configured(&mut case);
    case.facts.alerts = Observation::NotQueried;
    assert_eq!(case.evaluate(&GATE).status, NotApplicable, "a dump");
    handover(&mut case);
    assert_eq!(case.evaluate(&GATE).status, Unknown, "a run requires data");
}

//! Tests for gate `alerts`.

use serde_json::{Value, json};

use super::super::RunContext;
use super::super::testing::table::{Row, Table, assert_exactly_allowed};
use super::super::testing::{Case, World, ago, now};
use super::GATE;
use crate::api::{Moment, Policy, Reason, SourceId, Status};
use crate::facts::{FailureKind, Observation};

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
    *world.of(SourceId::Alerts) =
        vec![alert("Watchdog", "none", json!({})), alert("InfoInhibitor", "none", json!({"namespace": "db"}))];
    world
}

fn fires(world: &mut World, name: &str, severity: &str, more: Value) {
    world.of(SourceId::Alerts).push(alert(name, severity, more));
}

fn start(case: &mut Case) {
    case.settings.alerts.alertmanager = "http://alertmanager:9093".to_owned();
}
fn handover(case: &mut Case) {
    start(case);
    case.moment = Moment::Handover;
    case.run = Some(RunContext::default());
}
fn critical_only(case: &mut Case) {
    start(case);
    case.settings.alerts.severities = vec!["critical".to_owned()];
}
fn ignored(case: &mut Case) {
    start(case);
    case.settings.alerts.ignore = vec!["CPUThrottlingHigh".to_owned()];
}

const TABLE: Table = Table(&GATE, quiet);

const HEALTHY: &[Row] = &[
    (
        "only Watchdog and InfoInhibitor",
        |_| {},
        start,
        Status::Pass,
        Reason::Passed,
        "no blocking alerts in Alertmanager (2 firing)",
    ),
    (
        "none at all",
        |w| w.of(SourceId::Alerts).clear(),
        handover,
        Status::Pass,
        Reason::Passed,
        "no blocking alerts in Alertmanager (0 firing)",
    ),
    ("nothing is configured", |_| {}, |_| {}, Status::NotApplicable, Reason::NotInstalled, "neither Alertmanager"),
    (
        "kured requests a reboot",
        |w| fires(w, "RebootRequired", "warning", json!({"node": "worker2"})),
        start,
        Status::Pass,
        Reason::Passed,
        "no blocking alerts in Alertmanager (3 firing)",
    ),
    (
        "the target is cordoned",
        |w| fires(w, "KubeNodeUnschedulable", "warning", json!({"node": "worker2"})),
        handover,
        Status::Pass,
        Reason::Passed,
        "no blocking alerts in Alertmanager (3 firing)",
    ),
    (
        "maint's own",
        |w| {
            fires(w, "maintRunHeld", "critical", json!({}));
            fires(w, "TargetDown", "critical", json!({"app": "maint"}));
        },
        start,
        Status::Pass,
        Reason::Passed,
        "no blocking alerts in Alertmanager (4 firing)",
    ),
    (
        "ignored in the settings",
        |w| fires(w, "CPUThrottlingHigh", "info", json!({})),
        ignored,
        Status::Pass,
        Reason::Passed,
        "no blocking alerts in Alertmanager (3 firing)",
    ),
    (
        "a severity that is not selected",
        |w| fires(w, "CPUThrottlingHigh", "info", json!({})),
        critical_only,
        Status::Pass,
        Reason::Passed,
        "no blocking alerts in Alertmanager (3 firing)",
    ),
];

const UNHEALTHY: &[Row] = &[
    (
        "an alert fires",
        |w| fires(w, "KubePodCrashLooping", "warning", json!({"namespace": "db", "pod": "web-1"})),
        start,
        Status::Block,
        Reason::AlertFiring,
        "alert KubePodCrashLooping [warning] is firing (namespace db, pod web-1)",
    ),
    (
        "another node is cordoned",
        |w| fires(w, "KubeNodeUnschedulable", "warning", json!({"node": "worker3"})),
        handover,
        Status::Block,
        Reason::AlertFiring,
        "alert KubeNodeUnschedulable [warning] is firing (node worker3)",
    ),
    (
        "a selected severity",
        |w| fires(w, "EtcdNoLeader", "critical", json!({})),
        critical_only,
        Status::Block,
        Reason::AlertFiring,
        "alert EtcdNoLeader [critical] is firing",
    ),
];

#[test]
fn firing_alerts_block_unless_ignored() {
    TABLE.check(HEALTHY.iter().chain(UNHEALTHY));
    assert_eq!(
        TABLE.case(&UNHEALTHY[0]).evaluate(&GATE).since.map(|since| now().duration_since(since).as_secs()),
        Some(600)
    );
}

#[test]
fn mutations_do_not_turn_a_block_into_a_pass() {
    assert_exactly_allowed(&TABLE.survivors(UNHEALTHY), &[]);
}

#[test]
fn preexisting_alert_only_warns_after_the_reboot() {
    for moment in [Moment::Verify, Moment::Settle] {
        let then = TABLE.case(&UNHEALTHY[0]).evaluate(&GATE);
        let mut case = TABLE.case(&UNHEALTHY[0]);
        case.moment = moment;
        case.run = Some(RunContext { baseline: vec![then], ..RunContext::default() });
        assert_eq!(case.evaluate(&GATE).status, Status::Warn, "{moment}");
        case.run = Some(RunContext::default());
        assert_eq!(case.evaluate(&GATE).status, Status::Block, "{moment}");
    }
}

#[test]
fn failed_query_is_unknown_and_follows_the_policy() {
    for kind in FailureKind::ALL {
        let mut case = quiet().case();
        start(&mut case);
        case.facts.alerts = Observation::Failed { kind: *kind, detail: "no answer".to_owned(), at: now() };
        assert_eq!(case.evaluate(&GATE).status, Status::Unknown, "{kind}");
        assert!(GATE.evaluate(&case.input()).is_none(), "off by default");
        for (policy, status) in [(Policy::Require, Status::Unknown), (Policy::Warn, Status::Warn)] {
            case.settings.gates.insert(GATE.id, policy);
            assert_eq!(GATE.evaluate(&case.input()).map(|finding| finding.status), Some(status), "{policy}");
        }
    }
    let mut case = quiet().case();
    start(&mut case);
    case.facts.alerts = Observation::NotAsked;
    assert_eq!(case.evaluate(&GATE).status, Status::NotApplicable, "a dump");
    handover(&mut case);
    assert_eq!(case.evaluate(&GATE).status, Status::Unknown, "a run requires data");
}

//! Tests for gate `control`.

use super::GATE;
use crate::config::Mode;
use crate::gates::testing::prelude::*;

/// A node that was verified after its current boot.
fn verified_node(name: &str) -> Value {
    with(node(name), "maint.dev/proven", &json!({"bootID": format!("boot-{name}"), "at": ago(3_600)}).to_string())
}

fn with(mut document: Value, annotation: &str, text: &str) -> Value {
    let metadata = document["metadata"].as_object_mut().expect("an object");
    let annotations = metadata.entry("annotations").or_insert_with(|| json!({}));
    annotations[annotation] = json!(text);
    document
}

fn world() -> World {
    let mut world = World::healthy();
    world.set(Nodes, &NODES.map(verified_node));
    world
}

fn case(moment: Moment) -> Case {
    Case { moment, ..world().case() }
}

/// Replaces `worker2` with this document.
fn target(world: &mut World, document: Value) {
    *world.named(Nodes, "worker2") = document;
}

fn config_map(namespace: &str, name: &str, data: &Value) -> Value {
    json!({"metadata": {"name": name, "namespace": namespace}, "data": data})
}

fn halt(text: &str) -> Value {
    config_map("maint", "maint-control", &json!({"halt": text}))
}

fn halt_document() -> Value {
    json!({"by": "anna", "reason": "new switch", "since": ago(7_200), "until": null})
}

fn hold(world: &mut World, text: &str) {
    target(world, with(verified_node("worker2"), "maint.dev/hold", text));
}

fn report(name: &str, kind: &str, seconds: i64, verdict: Option<&str>) -> Value {
    let status = verdict.map_or_else(|| json!({}), |verdict| json!({"verdict": verdict}));
    json!({"metadata": {"name": name, "creationTimestamp": ago(seconds)}, "spec": {"kind": kind}, "status": status})
}

fn halts() -> Table {
    #[rustfmt::skip]
    let rows: &[Row] = &[
        ("no ConfigMap", same, start, Pass, Passed, "not halted, and node worker2 is not on hold"),
        ("a ConfigMap without the key", |w| w.set(ConfigMaps, &[config_map("maint", "maint-control", &json!({}))]), start, Pass, Passed, "not halted"),
        ("halted", |w| w.set(ConfigMaps, &[halt(&halt_document().to_string())]), start, Block, Halted, "anna (name not verified) halted maint at 2026-11-29T23:00:00Z until `maint unhalt`: new switch; "),
        ("halted until later", |w| { let text = json!({"by": "anna", "reason": "x", "since": ago(7_200), "until": ago(-1)}).to_string(); w.set(ConfigMaps, &[halt(&text)]); }, start, Block, Halted, "until 2026-11-30T01:00:01Z: x"),
        ("expires this second", |w| { let text = json!({"by": "anna", "reason": "x", "since": ago(7_200), "until": ago(0)}).to_string(); w.set(ConfigMaps, &[halt(&text)]); }, start, Pass, Passed, "not halted"),
        ("the ConfigMap of another namespace", |w| { let data = json!({"halt": halt_document().to_string()}); w.set(ConfigMaps, &[config_map("other", "maint-control", &data)]); }, start, Pass, Passed, "not halted"),
        ("another maint ConfigMap", |w| { let data = json!({"halt": halt_document().to_string()}); w.set(ConfigMaps, &[config_map("maint", "maint-state", &data)]); }, start, Pass, Passed, "not halted"),
        ("the configured namespace", |w| { let data = json!({"halt": halt_document().to_string()}); w.set(ConfigMaps, &[config_map("night", "maint-control", &data)]); }, |c| c.settings.namespace = "night".into(), Block, Halted, "anna (name not verified) halted maint"),
        ("typed by hand", |w| w.set(ConfigMaps, &[halt("true")]), start, Unknown, ObservationMalformed, "ConfigMap maint/maint-control: data.halt is not a valid halt document: expected a JSON object"),
        ("failed", same, |c| c.facts.config_maps = Observation::Failed { kind: FailureKind::Forbidden, detail: "403".into(), at: now() }, Unknown, ObservationFailed, "cannot read config-maps (forbidden): 403"),
        ("not queried", same, |c| c.facts.config_maps = Observation::NotQueried, Unknown, NotAsked, "no data for config-maps: not queried"),
        ("absent: built in", same, |c| c.facts.config_maps = Observation::Absent { at: now() }, Unknown, ObservationFailed, "built in"),
        ("stale", same, |c| c.now = now() + jiff::SignedDuration::from_secs(31), Unknown, ObservationStale, "data for config-maps is stale: 31s old"),
    ];
    Table::new(world, rows).at(GATE.moments)
}

#[test]
fn halt_says_what_it_stops() {
    for (moment, end) in [
        (Start, "; no run starts"),
        (Handover, "; evictions and the reboot are paused"),
        (Verify, "; the run keeps observing but makes no changes"),
    ] {
        let mut case = case(moment);
        case.facts.config_maps = valid(&[halt(&halt_document().to_string())]);
        let finding = case.evaluate(&GATE);
        assert!(finding.message.ends_with(end), "{moment}: {}", finding.message);
        assert_eq!(finding.since.map(|since| since.to_string()), Some(ago(7_200)));
    }
}

fn holds() -> Table {
    #[rustfmt::skip]
    let rows: &[Row] = &[
        ("held", |w| hold(w, r#"{"by":"anna","reason":"disk swap"}"#), start, Block, NodeOnHold, "anna (name not verified) put node worker2 on hold until `maint release worker2`: disk swap"),
        ("held until later", |w| hold(w, &json!({"by": "anna", "reason": "x", "until": ago(-60)}).to_string()), start, Block, NodeOnHold, "anna (name not verified) put node worker2 on hold until 2026-11-30T01:01:00Z: x"),
        ("expired", |w| hold(w, &json!({"by": "anna", "reason": "x", "until": ago(1)}).to_string()), start, Pass, Passed, "not on hold"),
        ("another node's hold", |w| { let other = with(verified_node("worker1"), "maint.dev/hold", r#"{"by":"anna","reason":"x"}"#); w.set(Nodes, &[other, verified_node("worker2"), verified_node("worker3")]); }, start, Pass, Passed, "not on hold"),
        ("typed by hand", |w| hold(w, "yes"), start, Unknown, ObservationMalformed, "Node worker2: metadata.annotations[maint.dev/hold] is not a valid hold document"),
        ("nodes failed", same, |c| c.facts.nodes = Observation::Failed { kind: FailureKind::Timeout, detail: "5 s".into(), at: now() }, Unknown, ObservationFailed, "cannot read nodes (timeout)"),
    ];
    Table::new(world, rows).at(GATE.moments)
}

fn post_checks() -> Table {
    #[rustfmt::skip]
    let rows: &[Row] = &[
        ("none yet", same, start, Pass, Passed, "no post-check is failing or running"),
        ("no CRD", same, |c| c.facts.maintenance_reports = Observation::Absent { at: now() }, Pass, Passed, "no post-check"),
        ("clear", |w| w.set(MaintenanceReports, &[report("p", "post-check", 60, Some("clear"))]), start, Pass, Passed, "no post-check"),
        ("blocked", |w| w.set(MaintenanceReports, &[report("p", "post-check", 60, Some("blocked"))]), start, Block, PostCheckRed, "a post-check is blocked; run `maint report p` for details"),
        ("an unknown verdict fails", |w| w.set(MaintenanceReports, &[report("p", "post-check", 60, Some("unknown"))]), start, Block, PostCheckRed, "is unknown"),
        ("an unrecognized verdict fails", |w| w.set(MaintenanceReports, &[report("p", "post-check", 60, Some("Clear"))]), start, Block, PostCheckRed, "is Clear"),
        ("running", |w| w.set(MaintenanceReports, &[report("p", "post-check", 60, None)]), start, Block, PostCheckRunning, "a post-check is running; run `maint report p` for details"),
        ("a later clear post-check does not supersede others", |w| w.set(MaintenanceReports, &[report("new", "post-check", 60, Some("clear")), report("old", "post-check", 600, Some("blocked")), report("older", "post-check", 6_000, None)]), start, Block, PostCheckRed, "is blocked"),
        ("the worse of two from the same second", |w| w.set(MaintenanceReports, &[report("a", "post-check", 60, Some("clear")), report("b", "post-check", 60, Some("blocked"))]), start, Block, PostCheckRed, "maint report b"),
        ("window reports are ignored", |w| w.set(MaintenanceReports, &[report("w", "window", 60, Some("blocked"))]), start, Pass, Passed, "no post-check"),
        ("failed", same, |c| c.facts.maintenance_reports = Observation::Failed { kind: FailureKind::Server, detail: "500".into(), at: now() }, Unknown, ObservationFailed, "cannot read maintenance-reports (server): 500"),
        ("malformed", |w| w.set(MaintenanceReports, &[json!({"metadata": {"name": "p"}, "spec": {"kind": "post-check"}})]), start, Unknown, ObservationMalformed, "MaintenanceReport p: metadata.creationTimestamp is missing"),
    ];
    Table::new(world, rows)
}

#[test]
fn post_checks_block_only_the_start() {
    let mut later = case(Verify);
    later.facts.maintenance_reports = valid(&[report("p", "post-check", 60, Some("blocked"))]);
    assert_eq!(later.evaluate(&GATE).status, Pass, "checked at start only");
}

fn unverified_nodes() -> Table {
    #[rustfmt::skip]
    let rows: &[Row] = &[
        ("another boot", |w| target(w, with(node("worker2"), "maint.dev/proven", &json!({"bootID": "old", "at": ago(99)}).to_string())), start, Warn, PostCheckMissing, "node worker2 has rebooted since it was last verified (2026-11-30T00:58:21Z)"),
        ("never verified", |w| target(w, node("worker2")), start, Warn, PostCheckMissing, "Node worker2 has never been verified by a run or a post-check"),
        ("no node was ever verified: one warning", |w| w.set(Nodes, &["worker1", "worker2", "worker3"].map(node)), start, Warn, PostCheckMissing, "3 nodes have never been verified by a run or a post-check"),
        ("in flight", |w| { target(w, node("worker2")); w.set(Maintenances, &[json!({ "metadata": {"name": "r"}, "spec": {"nodeName": "worker2"}, "status": {"phase": "Verifying"} })]); }, start, Pass, Passed, "not halted"),
        ("pending is not in flight", |w| { target(w, node("worker2")); w.set(Maintenances, &[json!({"metadata": {"name": "r"}, "spec": {"nodeName": "worker2"}})]); }, start, Warn, PostCheckMissing, "never been verified"),
        ("typed by hand", |w| target(w, with(node("worker2"), "maint.dev/proven", "boot-worker2")), start, Unknown, ObservationMalformed, "Node worker2: metadata.annotations[maint.dev/proven] is not a valid proven document"),
        ("reading Maintenances failed", same, |c| c.facts.maintenances = Observation::Failed { kind: FailureKind::Server, detail: "500".into(), at: now() }, Unknown, ObservationFailed, "cannot read maintenances (server): 500"),
    ];
    Table::new(world, rows)
}

fn leader_on_target(case: &mut Case, leader_on_target: Option<bool>) {
    case.run = Some(RunContext { leader_on_target, ..RunContext::default() });
}

fn run_in(case: &mut Case, mode: Mode) {
    (case.settings.mode, case.run) = (mode, Some(RunContext::default()));
}

/// Mode approve, with a run that is approved or not.
fn approve(case: &mut Case, run: Option<bool>) {
    case.settings.mode = Mode::Approve;
    case.run = run.map(|is_approved| RunContext { is_approved, ..RunContext::default() });
}

fn request(world: &mut World, is_approved: bool) {
    let status = json!({"approval": {"valid": is_approved}});
    world.set(Maintenances, &[json!({"metadata": {"name": "r"}, "spec": {"nodeName": "worker2"}, "status": status})]);
}

#[rustfmt::skip]
const SERVICE: &[Row] = &[
    ("the leader was not checked", same, |c| leader_on_target(c, None), Pass, Passed, ""),
    ("the leader is elsewhere", same, |c| leader_on_target(c, Some(false)), Pass, Passed, ""),
    ("the leader is on the target", same, |c| leader_on_target(c, Some(true)), Block, LeaderOnTarget, "the maint leader runs on node worker2, and no replica on another node is Ready or took over the released Lease"),
    ("auto", same, |c| run_in(c, Mode::Auto), Pass, Passed, ""),
    ("observe", same, |c| run_in(c, Mode::Observe), Block, ObserveMode, ""),
    ("observe, without a run", same, |c| c.settings.mode = Mode::Observe, Warn, ObserveMode, ""),
    ("observe, manual", same, |c| { run_in(c, Mode::Observe); c.trigger = Trigger::Manual; }, Pass, Passed, ""),
    ("observe, while it runs", same, |c| { run_in(c, Mode::Observe); c.moment = Cordoned; }, Pass, Passed, ""),
    ("observe, at hand-over", same, |c| { run_in(c, Mode::Observe); c.moment = Handover; }, Pass, Passed, ""),
    ("only the stored request is approved", |w| request(w, true), |c| approve(c, Some(false)), Block, ApprovalRequired, ""),
    ("only the run is approved", |w| request(w, false), |c| approve(c, Some(true)), Pass, Passed, ""),
    ("no run and no approval", |w| request(w, false), |c| approve(c, None), Warn, ApprovalRequired, ""),
    ("no run and an approved request", |w| request(w, true), |c| approve(c, None), Pass, Passed, ""),
];

pub(in crate::gates) fn tables() -> Vec<Table> {
    vec![halts(), holds(), post_checks(), unverified_nodes(), Table::new(world, SERVICE)]
}

//! Tests for gate `control`.

use serde_json::{Value, json};

use super::GATE;
use crate::api::{Moment, Reason, Status, Trigger};
use crate::config::Mode;
use crate::facts::{FailureKind, Observation};
use crate::gates::RunContext;
use crate::gates::testing::mutation;
use crate::gates::testing::{Case, ago, good, known, node, now};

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

fn case(moment: Moment) -> Case {
    let mut case = Case { moment, ..Case::default() };
    target(&mut case, verified_node("worker2"));
    case.facts.config_maps = good(&[]);
    case.facts.maintenances = good(&[]);
    case.facts.maintenance_reports = good(&[]);
    case
}

/// Replaces `worker2` with this document.
fn target(case: &mut Case, document: Value) {
    case.facts.nodes = known(&[verified_node("worker1"), document, verified_node("worker3")]);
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

fn hold(case: &mut Case, text: &str) {
    target(case, with(verified_node("worker2"), "maint.dev/hold", text));
}

fn report(name: &str, kind: &str, seconds: i64, verdict: Option<&str>) -> Value {
    let status = verdict.map_or_else(|| json!({}), |verdict| json!({"verdict": verdict}));
    json!({"metadata": {"name": name, "creationTimestamp": ago(seconds)}, "spec": {"kind": kind}, "status": status})
}

type Row = (&'static str, fn(&mut Case), Status, Reason, &'static str);

fn check(moments: &[Moment], rows: &[Row]) {
    for moment in moments {
        for (row, mutate, status, reason, message) in rows {
            let mut case = case(*moment);
            mutate(&mut case);
            let finding = case.evaluate(&GATE);
            assert_eq!((finding.status, finding.reason), (*status, *reason), "{row} at {moment}: {finding:?}");
            assert!(finding.message.contains(message), "{row} at {moment}: {}", finding.message);
        }
    }
}

#[test]
fn halt_blocks_at_every_moment() {
    use {
        Reason::Halted, Reason::ObservationFailed, Reason::ObservationMalformed, Status::Block, Status::Pass,
        Status::Unknown,
    };
    let rows: [Row; 13] = [
        ("no ConfigMap", |_| {}, Pass, Reason::Passed, "not halted, and node worker2 is not on hold"),
        (
            "a ConfigMap without the key",
            |c| c.facts.config_maps = good(&[config_map("maint", "maint-control", &json!({}))]),
            Pass,
            Reason::Passed,
            "not halted",
        ),
        (
            "halted",
            |c| c.facts.config_maps = good(&[halt(&halt_document().to_string())]),
            Block,
            Halted,
            "anna halted maint at 2026-11-29T23:00:00Z until `maint unhalt`: new switch; ",
        ),
        (
            "halted until later",
            |c| {
                let text = json!({"by": "anna", "reason": "x", "since": ago(7_200), "until": ago(-1)}).to_string();
                c.facts.config_maps = good(&[halt(&text)]);
            },
            Block,
            Halted,
            "until 2026-11-30T01:00:01Z: x",
        ),
        (
            "expires this second",
            |c| {
                let text = json!({"by": "anna", "reason": "x", "since": ago(7_200), "until": ago(0)}).to_string();
                c.facts.config_maps = good(&[halt(&text)]);
            },
            Pass,
            Reason::Passed,
            "not halted",
        ),
        (
            "the ConfigMap of another namespace",
            |c| {
                let data = json!({"halt": halt_document().to_string()});
                c.facts.config_maps = good(&[config_map("other", "maint-control", &data)]);
            },
            Pass,
            Reason::Passed,
            "not halted",
        ),
        (
            "another maint ConfigMap",
            |c| {
                let data = json!({"halt": halt_document().to_string()});
                c.facts.config_maps = good(&[config_map("maint", "maint-state", &data)]);
            },
            Pass,
            Reason::Passed,
            "not halted",
        ),
        (
            "the configured namespace",
            |c| {
                c.settings.namespace = "night".into();
                let data = json!({"halt": halt_document().to_string()});
                c.facts.config_maps = good(&[config_map("night", "maint-control", &data)]);
            },
            Block,
            Halted,
            "anna halted maint",
        ),
        (
            "typed by hand",
            |c| c.facts.config_maps = good(&[halt("true")]),
            Unknown,
            ObservationMalformed,
            "ConfigMap maint/maint-control: data.halt is not a valid halt document: expected a JSON object",
        ),
        (
            "failed",
            |c| {
                c.facts.config_maps =
                    Observation::Failed { kind: FailureKind::Forbidden, detail: "403".into(), at: now() }
            },
            Unknown,
            ObservationFailed,
            "cannot read config-maps (forbidden): 403",
        ),
        (
            "not queried",
            |c| c.facts.config_maps = Observation::NotAsked,
            Unknown,
            Reason::NotAsked,
            "no data for config-maps: not queried",
        ),
        (
            "absent: built in",
            |c| c.facts.config_maps = Observation::Absent { at: now() },
            Unknown,
            ObservationFailed,
            "built in",
        ),
        (
            "stale",
            |c| c.now = now() + jiff::SignedDuration::from_secs(31),
            Unknown,
            Reason::ObservationStale,
            "data for config-maps is stale: 31s old",
        ),
    ];
    check(GATE.moments, &rows);
    for (moment, end) in [
        (Moment::Start, "; no run starts"),
        (Moment::Handover, "; evictions and the reboot are paused"),
        (Moment::Verify, "; the run keeps observing but makes no changes"),
    ] {
        let mut case = case(moment);
        case.facts.config_maps = good(&[halt(&halt_document().to_string())]);
        let finding = case.evaluate(&GATE);
        assert!(finding.message.ends_with(end), "{moment}: {}", finding.message);
        assert_eq!(finding.since.map(|since| since.to_string()), Some(ago(7_200)));
    }
}

#[test]
fn hold_blocks_its_node_at_every_moment() {
    use {Reason::NodeOnHold, Status::Block};
    let rows: [Row; 6] = [
        (
            "held",
            |c| hold(c, r#"{"by":"anna","reason":"disk swap"}"#),
            Block,
            NodeOnHold,
            "anna put node worker2 on hold until `maint release worker2`: disk swap",
        ),
        (
            "held until later",
            |c| hold(c, &json!({"by": "anna", "reason": "x", "until": ago(-60)}).to_string()),
            Block,
            NodeOnHold,
            "anna put node worker2 on hold until 2026-11-30T01:01:00Z: x",
        ),
        (
            "expired",
            |c| hold(c, &json!({"by": "anna", "reason": "x", "until": ago(1)}).to_string()),
            Status::Pass,
            Reason::Passed,
            "not on hold",
        ),
        (
            "another node's hold",
            |c| {
                let other = with(verified_node("worker1"), "maint.dev/hold", r#"{"by":"anna","reason":"x"}"#);
                c.facts.nodes = good(&[other, verified_node("worker2"), verified_node("worker3")]);
            },
            Status::Pass,
            Reason::Passed,
            "not on hold",
        ),
        (
            "typed by hand",
            |c| hold(c, "yes"),
            Status::Unknown,
            Reason::ObservationMalformed,
            "Node worker2: metadata.annotations[maint.dev/hold] is not a valid hold document",
        ),
        (
            "nodes failed",
            |c| c.facts.nodes = Observation::Failed { kind: FailureKind::Timeout, detail: "5 s".into(), at: now() },
            Status::Unknown,
            Reason::ObservationFailed,
            "cannot read nodes (timeout)",
        ),
    ];
    check(GATE.moments, &rows);
}

#[test]
fn post_checks() {
    use Reason::{PostCheckRed, PostCheckRunning};
    use Status::{Block, Pass, Unknown};
    let rows: [Row; 12] = [
        ("none yet", |_| {}, Pass, Reason::Passed, "no post-check is failing or running"),
        (
            "no CRD",
            |c| c.facts.maintenance_reports = Observation::Absent { at: now() },
            Pass,
            Reason::Passed,
            "no post-check",
        ),
        (
            "clear",
            |c| c.facts.maintenance_reports = good(&[report("p", "post-check", 60, Some("clear"))]),
            Pass,
            Reason::Passed,
            "no post-check",
        ),
        (
            "blocked",
            |c| c.facts.maintenance_reports = good(&[report("p", "post-check", 60, Some("blocked"))]),
            Block,
            PostCheckRed,
            "a post-check is blocked; run `maint report p` for details",
        ),
        (
            "an unknown verdict fails",
            |c| c.facts.maintenance_reports = good(&[report("p", "post-check", 60, Some("unknown"))]),
            Block,
            PostCheckRed,
            "is unknown",
        ),
        (
            "an unrecognized verdict fails",
            |c| c.facts.maintenance_reports = good(&[report("p", "post-check", 60, Some("Clear"))]),
            Block,
            PostCheckRed,
            "is Clear",
        ),
        (
            "running",
            |c| c.facts.maintenance_reports = good(&[report("p", "post-check", 60, None)]),
            Block,
            PostCheckRunning,
            "a post-check is running; run `maint report p` for details",
        ),
        (
            "a later clear post-check does not supersede others",
            |c| {
                c.facts.maintenance_reports = good(&[
                    report("new", "post-check", 60, Some("clear")),
                    report("old", "post-check", 600, Some("blocked")),
                    report("older", "post-check", 6_000, None),
                ]);
            },
            Block,
            PostCheckRed,
            "is blocked",
        ),
        (
            "the worse of two from the same second",
            |c| {
                c.facts.maintenance_reports = good(&[
                    report("a", "post-check", 60, Some("clear")),
                    report("b", "post-check", 60, Some("blocked")),
                ]);
            },
            Block,
            PostCheckRed,
            "maint report b",
        ),
        (
            "window reports are ignored",
            |c| c.facts.maintenance_reports = good(&[report("w", "window", 60, Some("blocked"))]),
            Pass,
            Reason::Passed,
            "no post-check",
        ),
        (
            "failed",
            |c| {
                c.facts.maintenance_reports =
                    Observation::Failed { kind: FailureKind::Server, detail: "500".into(), at: now() };
            },
            Unknown,
            Reason::ObservationFailed,
            "cannot read maintenance-reports (server): 500",
        ),
        (
            "malformed",
            |c| {
                c.facts.maintenance_reports =
                    known(&[json!({"metadata": {"name": "p"}, "spec": {"kind": "post-check"}})]);
            },
            Unknown,
            Reason::ObservationMalformed,
            "MaintenanceReport p: metadata.creationTimestamp is missing",
        ),
    ];
    check(&[Moment::Start], &rows);

    let mut later = case(Moment::Verify);
    later.facts.maintenance_reports = good(&[report("p", "post-check", 60, Some("blocked"))]);
    assert_eq!(later.evaluate(&GATE).status, Status::Pass, "checked at start only");
}

#[test]
fn warns_about_unverified_nodes() {
    use {Reason::PostCheckMissing, Status::Warn};
    let rows: [Row; 7] = [
        (
            "another boot",
            |c| {
                target(
                    c,
                    with(node("worker2"), "maint.dev/proven", &json!({"bootID": "old", "at": ago(99)}).to_string()),
                );
            },
            Warn,
            PostCheckMissing,
            "node worker2 has rebooted since it was last verified (2026-11-30T00:58:21Z)",
        ),
        (
            "never verified",
            |c| target(c, node("worker2")),
            Warn,
            PostCheckMissing,
            "Node worker2 has never been verified by a run or a post-check",
        ),
        (
            "no node was ever verified: one warning",
            |c| c.facts.nodes = good(&["worker1", "worker2", "worker3"].map(node)),
            Warn,
            PostCheckMissing,
            "3 nodes have never been verified by a run or a post-check",
        ),
        (
            "in flight",
            |c| {
                target(c, node("worker2"));
                c.facts.maintenances = good(&[json!({
                    "metadata": {"name": "r"}, "spec": {"nodeName": "worker2"}, "status": {"phase": "Verifying"},
                })]);
            },
            Status::Pass,
            Reason::Passed,
            "not halted",
        ),
        (
            "pending is not in flight",
            |c| {
                target(c, node("worker2"));
                c.facts.maintenances = good(&[json!({"metadata": {"name": "r"}, "spec": {"nodeName": "worker2"}})]);
            },
            Warn,
            PostCheckMissing,
            "never been verified",
        ),
        (
            "typed by hand",
            |c| target(c, with(node("worker2"), "maint.dev/proven", "boot-worker2")),
            Status::Unknown,
            Reason::ObservationMalformed,
            "Node worker2: metadata.annotations[maint.dev/proven] is not a valid proven document",
        ),
        (
            "reading Maintenances failed",
            |c| {
                c.facts.maintenances =
                    Observation::Failed { kind: FailureKind::Server, detail: "500".into(), at: now() }
            },
            Status::Unknown,
            Reason::ObservationFailed,
            "cannot read maintenances (server): 500",
        ),
    ];
    check(&[Moment::Start], &rows);
}

#[test]
fn the_leader_on_the_target() {
    let rows = [(None, Status::Pass), (Some(false), Status::Pass), (Some(true), Status::Block)];
    for (leader_on_target, status) in rows {
        let mut case = case(Moment::Start);
        case.run = Some(RunContext { leader_on_target, ..RunContext::default() });
        let finding = case.evaluate(&GATE);
        assert_eq!(finding.status, status, "{leader_on_target:?}: {finding:?}");
        if status == Status::Block {
            assert_eq!(finding.reason, Reason::LeaderOnTarget);
            assert_eq!(
                finding.message,
                "the maint leader runs on node worker2, and no replica on another node is Ready or took over \
                 the released Lease"
            );
        }
    }
}

#[test]
fn mutations_do_not_turn_a_block_into_a_pass() {
    let with_map = |document: &Value| {
        let mut case = case(Moment::Start);
        case.facts.config_maps = known(std::slice::from_ref(document));
        case.evaluate(&GATE)
    };
    // A missing key means no halt, because `maint unhalt` deletes it.
    mutation::check(
        &halt(&halt_document().to_string()),
        &["/data deleted", "/data nulled", "/data/halt deleted"],
        with_map,
    );
    mutation::check(&halt_document(), &[], |document| with_map(&halt(&document.to_string())));

    let with_hold = |document: &Value| {
        let mut case = case(Moment::Start);
        hold(&mut case, &document.to_string());
        case.evaluate(&GATE)
    };
    mutation::check(&json!({"by": "anna", "reason": "x", "until": ago(-60)}), &[], with_hold);

    let with_report = |document: &Value| {
        let mut case = case(Moment::Start);
        case.facts.maintenance_reports = known(std::slice::from_ref(document));
        case.evaluate(&GATE)
    };
    mutation::check(&report("p", "post-check", 60, Some("blocked")), &[], with_report);
    mutation::check(&report("p", "post-check", 60, None), &[], with_report);
}

#[test]
fn observe_mode_blocks_unattended_starts() {
    let rows = [
        ("auto", Mode::Auto, Trigger::Unattended, true, Moment::Start, Status::Pass),
        ("observe", Mode::Observe, Trigger::Unattended, true, Moment::Start, Status::Block),
        ("observe, without a run", Mode::Observe, Trigger::Unattended, false, Moment::Start, Status::Warn),
        ("observe, manual", Mode::Observe, Trigger::Manual, true, Moment::Start, Status::Pass),
        ("observe, while it runs", Mode::Observe, Trigger::Unattended, true, Moment::Cordoned, Status::Pass),
        ("observe, at hand-over", Mode::Observe, Trigger::Unattended, true, Moment::Handover, Status::Pass),
    ];
    for (row, mode, trigger, run, moment, status) in rows {
        let mut case = Case { trigger, ..case(moment) };
        case.settings.mode = mode;
        case.run = run.then(RunContext::default);
        let finding = case.evaluate(&GATE);
        let reason = if status == Status::Pass { Reason::Passed } else { Reason::ObserveMode };
        assert_eq!((finding.status, finding.reason), (status, reason), "{row}: {finding:?}");
    }
}

#[test]
fn approve_mode_blocks_unattended_starts_without_an_approval() {
    // Whether the run is approved, whether the stored request is, and the status.
    let rows = [
        (Some(false), true, Status::Block),
        (Some(true), false, Status::Pass),
        (None, false, Status::Warn),
        (None, true, Status::Pass),
    ];
    for (run, stored, status) in rows {
        let mut case = Case { trigger: Trigger::Unattended, ..case(Moment::Start) };
        case.settings.mode = Mode::Approve;
        case.run = run.map(|is_approved| RunContext { is_approved, ..RunContext::default() });
        case.facts.maintenances = good(&[json!({
            "metadata": {"name": "r"}, "spec": {"nodeName": "worker2"}, "status": {"approval": {"valid": stored}},
        })]);
        let finding = case.evaluate(&GATE);
        let reason = if status == Status::Pass { Reason::Passed } else { Reason::ApprovalRequired };
        assert_eq!((finding.status, finding.reason), (status, reason), "{run:?} {stored}: {finding:?}");
    }
}

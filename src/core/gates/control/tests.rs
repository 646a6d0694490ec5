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
    let rows: &[Row] = &[
        when("no ConfigMap").passes("not halted, and node worker2 is not on hold"),
        when("a ConfigMap without the key")
            .cluster(|w| w.set(ConfigMaps, &[config_map("maint", "maint-control", &json!({}))]))
            .passes("not halted"),
        when("halted").cluster(|w| w.set(ConfigMaps, &[halt(&halt_document().to_string())])).blocks(
            Halted,
            "anna (self-reported name) halted maint at Sun 2026-11-29 23:00 UTC until `maint unhalt`: new \
                 switch; ",
        ),
        when("halted until later")
            .cluster(|w| {
                let text = json!({"by": "anna", "reason": "x", "since": ago(7_200), "until": ago(-1)}).to_string();
                w.set(ConfigMaps, &[halt(&text)]);
            })
            .blocks(Halted, "until Mon 2026-11-30 01:00:01 UTC: x"),
        when("expires this second")
            .cluster(|w| {
                let text = json!({"by": "anna", "reason": "x", "since": ago(7_200), "until": ago(0)}).to_string();
                w.set(ConfigMaps, &[halt(&text)]);
            })
            .passes("not halted"),
        when("the ConfigMap of another namespace")
            .cluster(|w| {
                let data = json!({"halt": halt_document().to_string()});
                w.set(ConfigMaps, &[config_map("other", "maint-control", &data)]);
            })
            .passes("not halted"),
        when("another maint ConfigMap")
            .cluster(|w| {
                let data = json!({"halt": halt_document().to_string()});
                w.set(ConfigMaps, &[config_map("maint", "maint-state", &data)]);
            })
            .passes("not halted"),
        when("the configured namespace")
            .cluster(|w| {
                let data = json!({"halt": halt_document().to_string()});
                w.set(ConfigMaps, &[config_map("night", "maint-control", &data)]);
            })
            .input(|c| c.settings.namespace = "night".into())
            .blocks(Halted, "anna (self-reported name) halted maint"),
        when("typed by hand").cluster(|w| w.set(ConfigMaps, &[halt("true")])).is_unknown(
            ObservationMalformed,
            "ConfigMap maint/maint-control: data.halt is not a valid halt document: expected a JSON \
                 object",
        ),
        when("failed")
            .input(|c| {
                c.facts.config_maps =
                    Observation::Failed { kind: FailureKind::Forbidden, detail: "403".into(), at: now() }
            })
            .is_unknown(ObservationFailed, "cannot read config-maps (forbidden): 403"),
        when("not queried")
            .input(|c| c.facts.config_maps = Observation::NotQueried)
            .is_unknown(NotAsked, "no data for config-maps: not queried"),
        when("absent: built in")
            .input(|c| c.facts.config_maps = Observation::Absent { at: now() })
            .is_unknown(ObservationFailed, "built in"),
        when("stale")
            .input(|c| c.now = now() + jiff::SignedDuration::from_secs(31))
            .is_unknown(ObservationStale, "data for config-maps is stale: 31s old"),
    ];
    Table::new(world, rows).at(GATE.moments)
}

#[test]
fn halt_says_what_it_stops() {
    for (moment, end) in [
        (Start, "; no run starts"),
        (Handover, "; maint evicts no more pods and starts no reboot"),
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
    let rows: &[Row] = &[
        when("held").cluster(|w| hold(w, r#"{"by":"anna","reason":"disk swap"}"#)).blocks(
            NodeOnHold,
            "anna (self-reported name) put node worker2 on hold until `maint release worker2`: disk swap",
        ),
        when("held until later")
            .cluster(|w| hold(w, &json!({"by": "anna", "reason": "x", "until": ago(-60)}).to_string()))
            .blocks(NodeOnHold, "anna (self-reported name) put node worker2 on hold until Mon 2026-11-30 01:01 UTC: x"),
        when("expired")
            .cluster(|w| hold(w, &json!({"by": "anna", "reason": "x", "until": ago(1)}).to_string()))
            .passes("not on hold"),
        when("another node's hold")
            .cluster(|w| {
                let other = with(verified_node("worker1"), "maint.dev/hold", r#"{"by":"anna","reason":"x"}"#);
                w.set(Nodes, &[other, verified_node("worker2"), verified_node("worker3")]);
            })
            .passes("not on hold"),
        when("typed by hand").cluster(|w| hold(w, "yes")).is_unknown(
            ObservationMalformed,
            "Node worker2: metadata.annotations[maint.dev/hold] is not a valid hold document",
        ),
        when("nodes failed")
            .input(|c| {
                c.facts.nodes = Observation::Failed { kind: FailureKind::Timeout, detail: "5 s".into(), at: now() }
            })
            .is_unknown(ObservationFailed, "cannot read nodes (timeout)"),
    ];
    Table::new(world, rows).at(GATE.moments)
}

fn post_checks() -> Table {
    let rows: &[Row] = &[
        when("none yet").passes("no post-check is failing or running"),
        when("no CRD")
            .input(|c| c.facts.maintenance_reports = Observation::Absent { at: now() })
            .passes("no post-check"),
        when("clear")
            .cluster(|w| w.set(MaintenanceReports, &[report("p", "post-check", 60, Some("clear"))]))
            .passes("no post-check"),
        when("blocked")
            .cluster(|w| w.set(MaintenanceReports, &[report("p", "post-check", 60, Some("blocked"))]))
            .blocks(PostCheckRed, "a post-check is blocked; run `maint report p` for details"),
        when("an unknown verdict fails")
            .cluster(|w| w.set(MaintenanceReports, &[report("p", "post-check", 60, Some("unknown"))]))
            .blocks(PostCheckRed, "is unknown"),
        when("an unrecognized verdict fails")
            .cluster(|w| w.set(MaintenanceReports, &[report("p", "post-check", 60, Some("Clear"))]))
            .blocks(PostCheckRed, "is Clear"),
        when("running")
            .cluster(|w| w.set(MaintenanceReports, &[report("p", "post-check", 60, None)]))
            .blocks(PostCheckRunning, "a post-check is running; run `maint report p` for details"),
        when("a later clear post-check does not supersede others")
            .cluster(|w| {
                w.set(
                    MaintenanceReports,
                    &[
                        report("new", "post-check", 60, Some("clear")),
                        report("old", "post-check", 600, Some("blocked")),
                        report("older", "post-check", 6_000, None),
                    ],
                );
            })
            .blocks(PostCheckRed, "is blocked"),
        when("the worse of two from the same second")
            .cluster(|w| {
                w.set(
                    MaintenanceReports,
                    &[report("a", "post-check", 60, Some("clear")), report("b", "post-check", 60, Some("blocked"))],
                );
            })
            .blocks(PostCheckRed, "maint report b"),
        when("window reports are ignored")
            .cluster(|w| w.set(MaintenanceReports, &[report("w", "window", 60, Some("blocked"))]))
            .passes("no post-check"),
        when("failed")
            .input(|c| {
                c.facts.maintenance_reports =
                    Observation::Failed { kind: FailureKind::Server, detail: "500".into(), at: now() }
            })
            .is_unknown(ObservationFailed, "cannot read maintenance-reports (server): 500"),
        when("malformed")
            .cluster(|w| {
                w.set(MaintenanceReports, &[json!({"metadata": {"name": "p"}, "spec": {"kind": "post-check"}})]);
            })
            .is_unknown(ObservationMalformed, "MaintenanceReport p: metadata.creationTimestamp is missing"),
    ];
    Table::new(world, rows)
}

#[test]
fn post_checks_block_only_the_start() {
    let mut later = case(Verify);
    later.facts.maintenance_reports = valid(&[report("p", "post-check", 60, Some("blocked"))]);
    assert_eq!(later.evaluate(&GATE).status, Pass, "checked at start only");
}

#[test]
fn a_deleted_post_check_keeps_an_unattended_request_waiting() {
    let mut world = World::healthy();
    target(&mut world, with(node("worker2"), "maint.dev/proven", &json!({"bootID": "old", "at": ago(99)}).to_string()));
    for (trigger, expected) in [(crate::api::Trigger::Unattended, Block), (crate::api::Trigger::Manual, Warn)] {
        let mut case = world.clone().case();
        case.settings.mode = crate::config::Mode::Auto;
        case.trigger = trigger;
        case.run = Some(RunContext { requested_at: Some(now()), ..RunContext::default() });
        let finding = case.evaluate(&GATE);
        assert_eq!((finding.status, finding.reason), (expected, PostCheckMissing), "{trigger}");
    }
}

fn unverified_nodes() -> Table {
    let rows: &[Row] = &[
        when("another boot")
            .cluster(|w| {
                target(
                    w,
                    with(node("worker2"), "maint.dev/proven", &json!({"bootID": "old", "at": ago(99)}).to_string()),
                );
            })
            .warns(PostCheckMissing, "node worker2 has rebooted since it was last verified (2026-11-30T00:58:21Z)"),
        when("never verified")
            .cluster(|w| target(w, node("worker2")))
            .warns(PostCheckMissing, "Node worker2 has never been verified by a run or a post-check"),
        when("no node was ever verified: one warning")
            .cluster(|w| w.set(Nodes, &["worker1", "worker2", "worker3"].map(node)))
            .warns(PostCheckMissing, "3 nodes have never been verified by a run or a post-check"),
        when("in flight")
            .cluster(|w| {
                target(w, node("worker2"));
                w.set(
                    Maintenances,
                    &[json!({
                        "metadata": {"name": "r"},
                        "spec": {"nodeName": "worker2"},
                        "status": {"phase": "Verifying"},
                    })],
                );
            })
            .passes("not halted"),
        when("pending is not in flight")
            .cluster(|w| {
                target(w, node("worker2"));
                w.set(Maintenances, &[json!({"metadata": {"name": "r"}, "spec": {"nodeName": "worker2"}})]);
            })
            .warns(PostCheckMissing, "never been verified"),
        when("typed by hand")
            .cluster(|w| target(w, with(node("worker2"), "maint.dev/proven", "boot-worker2")))
            .is_unknown(
                ObservationMalformed,
                "Node worker2: metadata.annotations[maint.dev/proven] is not a valid proven document",
            ),
        when("reading Maintenances failed")
            .input(|c| {
                c.facts.maintenances =
                    Observation::Failed { kind: FailureKind::Server, detail: "500".into(), at: now() }
            })
            .is_unknown(ObservationFailed, "cannot read maintenances (server): 500"),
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

fn crds_lack(case: &mut Case, fields: &[&str]) {
    case.facts.missing_fields =
        Observation::Known { value: fields.iter().map(ToString::to_string).collect(), at: now() };
}

const SERVICE: &[Row] = &[
    when("current CRDs").input(|c| crds_lack(c, &[])).passes(""),
    when("outdated CRDs").input(|c| crds_lack(c, &["Maintenance.status.host"])).blocks(
        CrdsOutdated,
        "the API server drops Maintenance.status.host; install or upgrade maint with its chart or manifests",
    ),
    when("outdated CRDs, while it runs")
        .input(|c| {
            crds_lack(c, &["Maintenance.status.host"]);
            c.moment = Moment::Handover;
        })
        .passes(""),
    when("CRDs that are not published")
        .input(|c| c.facts.missing_fields = Observation::Absent { at: now() })
        .is_unknown(ObservationFailed, "cannot read the schema of maint's CRDs"),
    when("CRDs that cannot be read")
        .input(|c| {
            c.facts.missing_fields = Observation::Failed { kind: FailureKind::Server, detail: "503".into(), at: now() };
        })
        .is_unknown(ObservationFailed, "cannot read the schema of maint's CRDs: 503"),
    when("the leader was not checked").input(|c| leader_on_target(c, None)).passes(""),
    when("the leader is elsewhere").input(|c| leader_on_target(c, Some(false))).passes(""),
    when("the leader is on the target").input(|c| leader_on_target(c, Some(true))).blocks(
        LeaderOnTarget,
        "the maint leader runs on node worker2, and no replica on another node is Ready or took over \
             the released Lease",
    ),
    when("auto").input(|c| run_in(c, Mode::Auto)).passes(""),
    when("observe").input(|c| run_in(c, Mode::Observe)).blocks(ObserveMode, ""),
    when("observe, without a run").input(|c| c.settings.mode = Mode::Observe).warns(ObserveMode, ""),
    when("observe, manual")
        .input(|c| {
            run_in(c, Mode::Observe);
            c.trigger = Trigger::Manual;
        })
        .passes(""),
    when("observe, while it runs")
        .input(|c| {
            run_in(c, Mode::Observe);
            c.moment = Cordoned;
        })
        .passes(""),
    when("observe, at hand-over")
        .input(|c| {
            run_in(c, Mode::Observe);
            c.moment = Handover;
        })
        .passes(""),
    when("only the stored request is approved")
        .cluster(|w| request(w, true))
        .input(|c| approve(c, Some(false)))
        .blocks(ApprovalRequired, ""),
    when("only the run is approved").cluster(|w| request(w, false)).input(|c| approve(c, Some(true))).passes(""),
    when("no run and no approval")
        .cluster(|w| request(w, false))
        .input(|c| approve(c, None))
        .warns(ApprovalRequired, ""),
    when("no run and an approved request").cluster(|w| request(w, true)).input(|c| approve(c, None)).passes(""),
];

pub(in crate::gates) fn tables() -> Vec<Table> {
    vec![halts(), holds(), post_checks(), unverified_nodes(), Table::new(world, SERVICE)]
}

//! Tests for the output of `maint status`.

use maint_core::api::{Evidence, Finding, GateId, Moment, Reason, Remediation, SelfResolving, Strategy, Trigger};
use maint_core::facts::{ConfigMap, DaemonSet, FailureKind, Source};
use maint_core::plan::record_of;
use maint_core::report::events;
use serde_json::{Value, json};

use super::*;
use crate::cli::output::testing::{at, record};
use crate::cli::output::{CheckParameters, CheckReport, Clock, Origin, check};

/// Builds a node with this spec and these annotations. The `cordoned_by` manager owns `spec.unschedulable`.
#[allow(clippy::needless_pass_by_value, reason = "test tables are easier to read without references")]
fn node(name: &str, spec: Value, annotations: Value, cordoned_by: Option<&str>) -> Item<Node> {
    let fields: Vec<Value> = cordoned_by
        .iter()
        .map(|manager| json!({"manager": manager, "fieldsV1": {"f:spec": {"f:unschedulable": {}}}}))
        .collect();
    Node::item(&json!({
        "metadata": {"name": name, "annotations": annotations, "managedFields": fields},
        "spec": spec,
        "status": {"nodeInfo": {"bootID": "b1"}, "conditions": [{"type": "Ready", "status": "True"}]},
    }))
}

fn known<T>(value: T) -> Observation<T> {
    Observation::Known { value, at: at("01:30:00") }
}

fn failed<T>(detail: &str) -> Observation<T> {
    Observation::Failed { kind: FailureKind::Forbidden, detail: detail.into(), at: at("01:30:00") }
}

fn lease(holder: &str, renewed: &str) -> Observation<Lease> {
    let document = json!({
        "metadata": {"name": "maint", "namespace": "maint"},
        "spec": {"holderIdentity": holder, "renewTime": format!("2026-11-30T{renewed}.000000Z")},
    });
    match Lease::item(&document) {
        Item::Good(lease) => known(lease),
        Item::Malformed(bad) => panic!("{bad}"),
    }
}

fn control(halt: &str) -> Listed<ConfigMap> {
    known(vec![ConfigMap::item(&json!({
        "metadata": {"name": "maint-control", "namespace": "maint"}, "data": {"halt": halt},
    }))])
}

struct World {
    nodes: Listed<Node>,
    config_maps: Listed<ConfigMap>,
    daemon_sets: Listed<DaemonSet>,
    maintenances: Listed<maint_core::facts::Maintenance>,
    settings: Option<&'static str>,
    lease: Observation<Lease>,
    records: Observation<Vec<Maintenance>>,
    malformed_records: Vec<String>,
}

impl World {
    fn healthy() -> Self {
        Self {
            nodes: known(vec![node("worker1", json!({}), json!({}), None)]),
            config_maps: known(vec![]),
            daemon_sets: known(vec![]),
            maintenances: known(vec![]),
            settings: None,
            lease: lease("maint-0", "01:29:50"),
            records: known(vec![]),
            malformed_records: Vec::new(),
        }
    }

    fn report(&self) -> StatusReport {
        let facts = Facts {
            nodes: self.nodes.clone(),
            config_maps: self.config_maps.clone(),
            daemon_sets: self.daemon_sets.clone(),
            maintenances: self.maintenances.clone(),
            maintenance_reports: known(Vec::new()),
            ..Facts::default()
        };
        let settings = Settings::parse(self.settings.unwrap_or_default(), "f").expect("settings");
        let input = StatusInput {
            source: "context k3s",
            settings: &settings,
            configured: self.settings.is_some(),
            facts: &facts,
            lease: &self.lease,
            records: &self.records,
            malformed_records: &self.malformed_records,
        };
        StatusReport::new(&input, at("01:30:00"))
    }
}

const HALT: &str = r#"{"by":"anna","reason":"disk","since":"2026-11-30T01:00:00Z"}"#;

#[test]
fn headline_and_verdict() {
    let world = World::healthy;
    let with = |records: Vec<Maintenance>| World { records: known(records), ..world() };
    let over = r#"{"by":"a","reason":"r","since":"2026-11-30T01:00:00Z","until":"2026-11-30T01:30:00Z"}"#;
    let fine = StatusVerdict::Fine;
    let unknown = StatusVerdict::Unknown;
    let rows = [
        ("idle", world(), fine, "√ IDLE: no runs or requests"),
        ("a request", with(vec![record("Pending", |_| {})]), fine, "√ WAITING: worker2 to be maintained"),
        ("in progress", with(vec![record("Draining", |_| {})]), fine, "√ IN PROGRESS on worker2"),
        (
            "held",
            with(vec![record("Held", |_| {})]),
            StatusVerdict::Held,
            "× HELD worker2: operator action required; no other run starts",
        ),
        (
            "held takes precedence over unreadable",
            World { nodes: failed("no"), ..with(vec![record("Held", |_| {})]) },
            StatusVerdict::Held,
            "× HELD worker2: operator action required; no other run starts",
        ),
        ("halted", World { config_maps: control(HALT), ..world() }, fine, "‼ HALTED by anna: disk"),
        ("an expired halt", World { config_maps: control(over), ..world() }, fine, "√ IDLE: no runs or requests"),
        (
            "an unreadable halt",
            World { config_maps: control("yes"), ..world() },
            unknown,
            "? UNKNOWN: some data could not be read",
        ),
        ("nodes forbidden", World { nodes: failed("n"), ..world() }, unknown, "? UNKNOWN: some data could not be read"),
        (
            "records forbidden",
            World { records: failed("n"), ..world() },
            unknown,
            "? UNKNOWN: some data could not be read",
        ),
        ("lease forbidden", World { lease: failed("n"), ..world() }, unknown, "? UNKNOWN: some data could not be read"),
        (
            "a malformed node",
            World { nodes: known(vec![Node::item(&json!({"metadata": {"name": "a"}}))]), ..world() },
            unknown,
            "? UNKNOWN: some data could not be read",
        ),
        (
            "a malformed Maintenance",
            World { malformed_records: vec!["r".into()], ..world() },
            unknown,
            "? UNKNOWN: some data could not be read",
        ),
        (
            "no lease",
            World { lease: Observation::Absent { at: at("01:30:00") }, ..world() },
            fine,
            "‼ NO LEADER: no run starts or continues",
        ),
        (
            "released",
            World { lease: lease("", "01:29:50"), ..world() },
            fine,
            "‼ NO LEADER: no run starts or continues",
        ),
        ("just alive", World { lease: lease("m", "01:29:30"), ..world() }, fine, "√ IDLE: no runs or requests"),
        (
            "just dead",
            World { lease: lease("m", "01:29:29"), ..world() },
            fine,
            "‼ NO LEADER: no run starts or continues",
        ),
    ];
    for (row, world, verdict, line) in rows {
        let report = world.report();
        assert_eq!(report.verdict, verdict, "{row}");
        assert_eq!(status(&report, Style::PLAIN).lines().next(), Some(line), "{row}");
    }
}

#[test]
fn node_rows_show_cordon_hold_and_verification() {
    let owner = r#"{"maintenance":"u-1","term":3}"#;
    let gone = r#"{"maintenance":"u-9","term":3}"#;
    let cordoned = json!({"unschedulable": true});
    let rows: Vec<(&str, Item<Node>, [&str; 3])> = vec![
        ("free", node("n", json!({}), json!({}), None), ["-", "-", "never"]),
        (
            "cordoned by maint",
            node("n", cordoned.clone(), json!({"maint.dev/owner": owner}), Some("maint")),
            ["worker2-x7k2m", "-", "never"],
        ),
        (
            "cordoned by a finished run",
            node("n", cordoned.clone(), json!({"maint.dev/owner": gone}), Some("maint")),
            ["maint, for a finished run (u-9)", "-", "never"],
        ),
        (
            "taken over",
            node("n", cordoned.clone(), json!({"maint.dev/owner": owner}), Some("kubectl-cordon")),
            ["kubectl-cordon", "-", "never"],
        ),
        ("no field manager", node("n", cordoned, json!({}), None), ["unknown", "-", "never"]),
        (
            "on hold",
            node("n", json!({}), json!({"maint.dev/hold": r#"{"by":"anna","reason":"disk"}"#}), None),
            ["-", "anna: disk", "never"],
        ),
        (
            "a malformed hold",
            node("n", json!({}), json!({"maint.dev/hold": "true"}), None),
            ["-", "unreadable, treated as on hold", "never"],
        ),
        (
            "verified",
            node("n", json!({}), json!({"maint.dev/proven": r#"{"bootID":"b1","at":"2026-11-30T01:00:00Z"}"#}), None),
            ["-", "-", "yes"],
        ),
        (
            "booted since",
            node("n", json!({}), json!({"maint.dev/proven": r#"{"bootID":"b0","at":"2026-11-30T01:00:00Z"}"#}), None),
            ["-", "-", "no"],
        ),
        ("malformed", node("n", json!({}), json!({"maint.dev/proven": "b1"}), None), ["-", "-", "unreadable"]),
    ];
    for (row, node, expected) in rows {
        let records = known(vec![record("Draining", |_| {})]);
        let report = World { nodes: known(vec![node]), records, ..World::healthy() }.report();
        let seen = &report.nodes[0];
        let shown = [seen.cordoned_by.as_deref().unwrap_or("-"), seen.hold.as_deref().unwrap_or("-"), seen.proven];
        assert_eq!(shown, expected, "{row}");
    }
}

#[test]
fn renders_all_sections() {
    let held = record("Held", |status| status.message = "red".into());
    let mut request = record("Pending", |status| {
        status.message = "waits: exclusive".into();
        status.deadline = Some("2026-11-30T01:40:00Z".into());
    });
    request.metadata.name = Some("a-request".into());
    request.spec.node_name = "worker1".into();
    let world = World {
        records: known(vec![request, held]),
        config_maps: control(HALT),
        lease: failed("no"),
        ..World::healthy()
    };
    let expected = "\
× HELD worker2: operator action required; no other run starts
  context k3s, 2026-11-30T01:30:00Z

‼ halted by anna for 30m (01:00:00Z), until `maint unhalt`: disk

? leader: could not be read
– windows and mode: unknown without the leader's configuration; use --config FILE, or kubectl -n maint exec deploy/maint -- /maint status

  NAME     READY  CORDONED-BY  HOLD  VERIFIED
  worker1  yes    -            -     never

  RUN            NODE     PHASE    AGE              DEADLINE   MESSAGE
  worker2-x7k2m  worker2  Held     10m (01:20:00Z)  -          red
  a-request      worker1  Pending  10m (01:20:00Z)  01:40:00Z  waits: exclusive

  maint show worker2-x7k2m

could not be read
  ? leader (forbidden): no
";
    assert_eq!(status(&world.report(), Style::PLAIN), expected);
}

/// Builds kured's DaemonSet with this lock.
fn kured(lock: Option<&str>) -> Listed<DaemonSet> {
    let annotations = lock.map_or(json!({}), |lock| json!({"weave.works/kured-node-lock": lock}));
    known(vec![DaemonSet::item(&json!({
        "metadata": {"name": "kured", "namespace": "kube-system", "annotations": annotations},
        "spec": {"template": {"spec": {"containers": [{"image": "ghcr.io/kubereboot/kured:1.23.0"}]}}},
        "status": {"desiredNumberScheduled": 1, "numberReady": 1},
    }))])
}

#[test]
fn shows_the_holder_of_the_kured_lock() {
    let entry = |name: &str| format!(r#"{{"nodeID":"{name}","created":"2026-11-30T01:00:00Z","TTL":0}}"#);
    let ours = r#"{"nodeID":"maint:worker2","created":"2026-11-30T01:20:00Z","maint":{"maintenance":"u-1"}}"#;
    let held = |lock: &str| kured(Some(lock));
    let rows = [
        ("not installed", known(vec![]), None),
        ("free", kured(None), Some("√ kured's lock: free (DaemonSet kube-system/kured)\n")),
        (
            "a node",
            held(&entry("worker1")),
            Some("– kured's lock: held by worker1 for 30m (01:00:00Z) (DaemonSet kube-system/kured)\n"),
        ),
        (
            "a deleted node",
            held(&entry("old")),
            Some(
                "‼ kured's lock: held by old (deleted node) for 30m (01:00:00Z) (DaemonSet kube-system/kured); \
                 see: maint lock show\n",
            ),
        ),
        ("a run", held(ours), Some("– kured's lock: held by maint, run worker2-x7k2m (Draining) for 10m")),
        (
            "garbage",
            held("anna"),
            Some(
                "× kured's lock: STUCK on DaemonSet kube-system/kured: kured cannot parse the lock, so no node can take it",
            ),
        ),
    ];
    let lean = maint_core::facts::Maintenance::item(&json!({
        "metadata": {"name": "worker2-x7k2m", "uid": "u-1"}, "spec": {"nodeName": "worker2"}, "status": {"phase": "Draining"},
    }));
    for (row, daemon_sets, expected) in rows {
        let world = World { daemon_sets, maintenances: known(vec![lean.clone()]), ..World::healthy() };
        let shown = status(&world.report(), Style::PLAIN);
        assert_eq!(shown.contains("kured's lock"), expected.is_some(), "{row}: {shown}");
        assert!(shown.contains(expected.unwrap_or_default()), "{row}: {shown}");
    }
    let unread = World { daemon_sets: failed("no"), ..World::healthy() }.report();
    assert_eq!(unread.verdict, StatusVerdict::Unknown);
    assert_eq!(unread.unread, ["kured's lock: cannot read DaemonSets: no"]);
}

#[test]
fn shows_windows_and_mode_only_with_a_configuration() {
    const NIGHT: &str =
        "windows = [{ name = \"night\", days = [\"mon\"], start = \"01:00\", duration = \"2h\", zone = \"UTC\" }]";
    let auto: &str = "mode = \"auto\"\nwindows = [{ name = \"night\", days = [\"mon\"], start = \"01:00\", duration = \"2h\", zone = \"UTC\" }]";
    let rows = [
        (
            "none",
            None,
            "– windows and mode: unknown without the leader's configuration; use --config FILE, or kubectl -n \
             maint exec",
        ),
        (
            "observe",
            Some(NIGHT),
            "‼ mode observe: no unattended run starts, and kured is blocked; window status OPEN: night",
        ),
        ("auto", Some(auto), "√ mode auto; window status OPEN: night, runs may start until "),
        (
            "the defaults",
            Some(""),
            "‼ mode observe: no unattended run starts, and kured is blocked; window status NEVER: no window",
        ),
    ];
    for (row, settings, expected) in rows {
        let report = World { settings, ..World::healthy() }.report();
        let shown = status(&report, Style::PLAIN);
        assert!(shown.contains(expected), "{row}: {shown}");
        assert_eq!(report.windows.is_some(), settings.is_some(), "{row}");
    }
}

#[test]
fn shows_queue_positions() {
    let request = |name: &str, created: &str, trigger: &str, blocked: bool| {
        let mut record = record("Pending", |status| {
            status.blocked_since = blocked.then(|| "2026-11-30T01:00:00Z".into());
        });
        record.metadata.name = Some(name.into());
        record.metadata.creation_timestamp = Some(k8s_openapi::apimachinery::pkg::apis::meta::v1::Time(at(created)));
        record.spec.trigger = trigger.into();
        record
    };
    let records = vec![
        request("a", "01:10:00", "unattended", false),
        request("b", "01:05:00", "unattended", true),
        request("c", "01:00:00", "unattended", false),
        request("m", "01:00:00", "manual", false),
    ];
    let report = World { records: known(records), ..World::healthy() }.report();
    let line: Vec<_> = report.runs.iter().map(|run| (run.name.as_str(), run.place, run.passed_over)).collect();
    // A manual request is not queued.
    assert_eq!(line, [("m", None, false), ("c", Some(1), false), ("a", Some(2), false), ("b", None, true)]);
    let shown = status(&report, Style::PLAIN);
    for expected in ["Pending, 1 of 2 in queue", "Pending, 2 of 2 in queue", "Pending, skipped"] {
        assert!(shown.contains(expected), "{expected}: {shown}");
    }
}

#[test]
fn check_status_and_show_print_a_finding_like_its_event() {
    let (object, field) = ("Node worker2", "metadata.annotations[maint.dev/hold]");
    let finding = Finding {
        gate: GateId::Control,
        status: Status::Block,
        reason: Reason::NodeOnHold,
        message: "worker2 is on hold".into(),
        evidence: vec![Evidence::new(object, field, "set", "absent")],
        evidence_left_out: 0,
        outlook: Some(Remediation {
            needs: "a release".into(),
            heals: SelfResolving::Yes,
            wait_ends: Some(at("08:00:00")),
        }),
        observed_at: None,
        since: Some(at("01:10:00")),
    };
    let now = at("01:30:00");
    let run = record("Pending", |status| {
        status.findings = vec![record_of(&finding)];
        status.blocked_since = finding.since.map(Time::from);
    });
    let (scope, strategy, moment, trigger) = ("reboot".to_owned(), Strategy::Drain, Moment::Start, Trigger::Manual);
    let question = CheckParameters { scope, strategy, strategy_reason: String::new(), moment, trigger };
    let origin = Origin { kind: "live", name: String::new(), clock: Clock::Given };
    let checked =
        CheckReport::new(now, now, origin, question, vec![("worker2".to_owned(), vec![finding.clone()])], &[]);
    let mut details = findings::evidence_lines(&finding.evidence, 0, 1);
    details.extend(findings::remedy_lines(&finding.into()).chain(["01:10:00Z".to_owned()]));
    for (age, text) in [
        ("for", status(&World { records: known(vec![run.clone()]), ..World::healthy() }.report(), Style::PLAIN)),
        ("since", crate::cli::output::details(&run, Style::PLAIN, now)),
        ("for", check(&checked, Style::PLAIN)),
        ("since", events::blocking(&run, run.status.as_ref().unwrap(), now).remove(0).note),
    ] {
        let (_, rest) = text.split_once(&format!("worker2 is on hold, {age} ")).expect(&text);
        assert!(details.iter().all(|detail| rest.contains(detail)), "{details:?} in {text}");
    }
}

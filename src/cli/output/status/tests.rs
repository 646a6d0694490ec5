//! Tests for the output of `maint status`.

use maint_core::api::v1alpha1::FindingStatus;
use maint_core::api::{Evidence, Finding, GateId, Moment, Reason, Remediation, SelfResolving, Strategy, Trigger};
use maint_core::config::Settings;
use maint_core::facts::{ConfigMap, DaemonSet, Facts, FailureKind, Item, Lease, Listed, Observation, Pod, Source};
use maint_core::report::events;
use maint_core::text::command::plain;
use serde_json::{Value, json};

mod nodes;

use super::*;
use crate::cli::output::testing::{at, maintenance};
use crate::cli::output::{CheckParameters, CheckReport, Clock, Origin, check};
use crate::cli::terminal::{Style, Text};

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
        Item::Valid(lease) => known(lease),
        Item::Malformed(malformed) => panic!("{malformed}"),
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
    maintenances: Listed<maint_core::facts::MaintenanceSummary>,
    own_pods: Listed<Pod>,
    settings: Option<&'static str>,
    lease: Observation<Lease>,
    runs: Observation<Vec<Maintenance>>,
    malformed_maintenances: Vec<String>,
}

impl World {
    fn healthy() -> Self {
        Self {
            nodes: known(vec![node("worker1", json!({}), json!({}), None)]),
            config_maps: known(vec![]),
            daemon_sets: known(vec![]),
            maintenances: known(vec![]),
            own_pods: known(vec![]),
            settings: None,
            lease: lease("maint-0", "01:29:50"),
            runs: known(vec![]),
            malformed_maintenances: Vec::new(),
        }
    }

    fn with_runs(runs: Vec<Maintenance>) -> Self {
        let maintenances = known(runs.iter().map(|maintenance| Source::item(&json!(maintenance))).collect());
        let nodes = known(["worker1", "worker2"].map(|name| node(name, json!({}), json!({}), None)).to_vec());
        Self { runs: known(runs), maintenances, nodes, ..Self::healthy() }
    }

    fn report(&self) -> StatusReport {
        let mut facts = Facts {
            nodes: self.nodes.clone(),
            config_maps: self.config_maps.clone(),
            daemon_sets: self.daemon_sets.clone(),
            maintenances: self.maintenances.clone(),
            maintenance_reports: known(Vec::new()),
            own_pods: self.own_pods.clone(),
            ..Facts::default()
        };
        let settings = Settings::parse(self.settings.unwrap_or_default(), "f").expect("settings");
        let forecast = maint_core::preview::forecast(&mut facts, &settings, None, at("01:30:00"));
        let cluster = HealthInput {
            facts: &facts,
            lease: &self.lease,
            maintenances: self.runs.known().expect("Maintenances"),
            reports: &[],
            errors: &self.malformed_maintenances,
            settings: &settings,
            now: at("01:30:00"),
        };
        StatusReport::new(&StatusInput {
            source: "context k3s",
            configured: self.settings.is_some(),
            cluster,
            forecast: &forecast,
        })
    }
}

const HALT: &str = r#"{"by":"anna","username":"anna","reason":"disk","since":"2026-11-30T01:00:00Z"}"#;

#[test]
fn headline_and_verdict() {
    let world = World::healthy;
    let with = |maintenances: Vec<Maintenance>| World { runs: known(maintenances), ..world() };
    let over = r#"{"by":"a","reason":"r","since":"2026-11-30T01:00:00Z","until":"2026-11-30T01:30:00Z"}"#;
    let fine = Level::Ok;
    let unknown = Level::Unknown;
    let rows = [
        ("idle", world(), fine, "√ No window: no node needs a reboot."),
        (
            "a request",
            World::with_runs(vec![maintenance("Pending", |_| {})]),
            fine,
            "? No window: worker2 could not be evaluated.",
        ),
        (
            "in progress",
            World::with_runs(vec![maintenance("Draining", |_| {})]),
            fine,
            "√ No window: worker2 is being maintained.",
        ),
        ("held", with(vec![maintenance("Held", |_| {})]), Level::Attention, "× HELD worker2: it is held"),
        (
            "held takes precedence over unreadable",
            World { nodes: failed("no"), ..with(vec![maintenance("Held", |_| {})]) },
            Level::Attention,
            "× HELD worker2: it is held",
        ),
        (
            "failed",
            with(vec![maintenance("Failed", |_| {})]),
            Level::Attention,
            "× FAILED worker2: it was not maintained: the run failed",
        ),
        ("halted", World { config_maps: control(HALT), ..world() }, Level::Warning, "‼ HALTED by anna: disk"),
        (
            "an expired halt",
            World { config_maps: control(over), ..world() },
            fine,
            "√ No window: no node needs a reboot.",
        ),
        (
            "an unreadable halt",
            World { config_maps: control("yes"), ..world() },
            unknown,
            "? UNKNOWN: some data could not be read",
        ),
        ("nodes forbidden", World { nodes: failed("n"), ..world() }, unknown, "? UNKNOWN: some data could not be read"),
        (
            "records forbidden",
            World { maintenances: failed("n"), ..world() },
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
            World { malformed_maintenances: vec!["r".into()], ..world() },
            unknown,
            "? UNKNOWN: some data could not be read",
        ),
        (
            "no lease",
            World { lease: Observation::Absent { at: at("01:30:00") }, ..world() },
            Level::Broken,
            "× NO LEADER: no run starts or continues",
        ),
        (
            "released",
            World { lease: lease("", "01:29:50"), ..world() },
            Level::Warning,
            "‼ NO LEADER: no run starts or continues",
        ),
        (
            "just alive",
            World { lease: lease("m", "01:29:30"), ..world() },
            fine,
            "√ No window: no node needs a reboot.",
        ),
        (
            "just dead",
            World { lease: lease("m", "01:29:29"), ..world() },
            Level::Broken,
            "× NO LEADER: no run starts or continues",
        ),
    ];
    for (row, world, level, line) in rows {
        let report = world.report();
        assert_eq!(report.health.level, level, "{row}");
        let shown = status(&report, Style::PLAIN);
        // A warning follows the forecast.
        let is_shown = if line.starts_with('‼') {
            shown.contains(&format!("\n{line}\n"))
        } else {
            shown.lines().next() == Some(line)
        };
        assert!(is_shown, "{row}: {shown}");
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
            node("n", json!({}), json!({"maint.dev/hold": r#"{"by":"anna","username":"anna","reason":"disk"}"#}), None),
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
        let with_run = World::with_runs(vec![maintenance("Draining", |_| {})]);
        let report = World { nodes: known(vec![node]), ..with_run }.report();
        let seen = &report.nodes[0];
        let shown = [seen.cordoned_by.as_deref().unwrap_or("-"), seen.hold.as_deref().unwrap_or("-"), seen.proven];
        assert_eq!(shown, expected, "{row}");
        let text = status(&report, Style::PLAIN);
        for (label, value) in [("n: cordoned by ", expected[0]), ("n: on hold: ", expected[1])] {
            assert_eq!(text.contains(&format!("{label}{value}\n")), value != "-", "{row}: {text}");
        }
        assert_eq!(text.contains(" verifi"), expected[2] != "yes", "{row}: {text}");
    }
}

#[test]
fn a_deadline_on_another_day_has_its_date() {
    let away = maintenance("Returning", |status| status.deadline = Some("2026-12-01T01:20:00Z".into()));
    let text = status(&World { runs: known(vec![away]), ..World::healthy() }.report(), Style::PLAIN);
    assert!(text.contains("(deadline 2026-12-01T01:20:00Z)"), "{text}");
}

#[test]
fn renders_all_sections() {
    let held = maintenance("Held", |status| status.message = "red".into());
    let mut request = maintenance("Pending", |status| {
        status.message = "waits: exclusive".into();
        status.deadline = Some("2026-11-30T01:40:00Z".into());
    });
    request.metadata.name = Some("a-request".into());
    request.spec.node_name = "worker1".into();
    let world =
        World { runs: known(vec![request, held]), config_maps: control(HALT), lease: failed("no"), ..World::healthy() };
    let expected = "\
× HELD worker2: it is held
  Cause: red.
  Effect: worker2 stays cordoned. No other node reboots until this is resolved.
  Details: `maint show worker2-x7k2m`
  for 10m (01:20:00Z)
  To verify the node again: maint resume worker2-x7k2m

? UNKNOWN: some data could not be read
  leader (forbidden): no
  Check your access and the API server; see: maint explain ObservationFailed

‼ HALTED by anna: disk
  for 30m (01:00:00Z)
  To continue: maint unhalt

‼ No window: no node needs a reboot.
  NODE     NEEDS REBOOT  LAST REBOOT  KERNEL  NEXT  BLOCKED BY
  worker1  no            unknown      -       -     -

  – worker1: never verified

  RUN            NODE     PHASE    AGE  MESSAGE
  worker2-x7k2m  worker2  Held     10m  see above
  a-request      worker1  Pending  10m  waits: exclusive (deadline 01:40:00Z)

– windows and mode: unknown; pass --config FILE
context k3s, 2026-11-30T01:30:00Z
";
    assert_eq!(plain(&status(&world.report(), Style::PLAIN)), expected);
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
        ("free", kured(None), Some("√ kured's lock: free\n")),
        ("a node", held(&entry("worker1")), Some("– kured's lock: held by worker1 for 30m (01:00:00Z)\n")),
        ("a deleted node", held(&entry("old")), Some("× STUCK: kured's lock is held by old, a deleted node\n")),
        ("a run", held(ours), Some("– kured's lock: held by maint, run worker2-x7k2m (Draining) for 10m")),
        (
            "garbage",
            held("anna"),
            Some("× STUCK: kured's lock is invalid\n  kured cannot parse the lock, so no node can take it"),
        ),
    ];
    let lean = maint_core::facts::MaintenanceSummary::item(&json!({
        "metadata": {"name": "worker2-x7k2m", "uid": "u-1"}, "spec": {"nodeName": "worker2"}, "status": {"phase": "Draining"},
    }));
    for (row, daemon_sets, expected) in rows {
        let world = World { daemon_sets, maintenances: known(vec![lean.clone()]), ..World::healthy() };
        let shown = status(&world.report(), Style::PLAIN);
        assert_eq!(shown.contains("kured's lock"), expected.is_some(), "{row}: {shown}");
        assert!(shown.contains(expected.unwrap_or_default()), "{row}: {shown}");
    }
    let unread = World { daemon_sets: failed("no"), ..World::healthy() }.report();
    assert_eq!(unread.health.level, Level::Unknown);
    assert_eq!(unread.health.problems[0].details, ["kured's lock: cannot read DaemonSets: no"]);
}

#[test]
fn shows_windows_and_mode_only_with_a_configuration() {
    const NIGHT: &str =
        "windows = [{ name = \"night\", days = [\"mon\"], start = \"01:00\", duration = \"2h\", zone = \"UTC\" }]";
    let auto: &str = "mode = \"auto\"\nwindows = [{ name = \"night\", days = [\"mon\"], start = \"01:00\", duration = \"2h\", zone = \"UTC\" }]";
    let rows = [
        ("none", None, "– windows and mode: unknown; pass --config FILE"),
        ("observe", Some(NIGHT), "‼ mode observe: no unattended run starts; window status OPEN: night"),
        ("auto", Some(auto), "√ mode auto; window status OPEN: night, runs may start until "),
        ("the defaults", Some(""), "‼ mode observe: no unattended run starts; window status NEVER: no window"),
    ];
    for (row, settings, expected) in rows {
        let report = World { settings, ..World::healthy() }.report();
        let shown = status(&report, Style::PLAIN);
        assert!(shown.contains(expected), "{row}: {shown}");
        assert_eq!(report.windows.is_some(), settings.is_some(), "{row}");
    }
}

#[test]
fn says_that_kured_is_blocked_only_if_it_asks_maint() {
    let gated = known(vec![DaemonSet::item(&json!({
        "metadata": {"name": "kured", "namespace": "kube-system", "generation": 1},
        "spec": {"template": {"spec": {"containers": [{
            "image": "ghcr.io/kubereboot/kured:1.23.0",
            "env": [{"name": "KURED_NODE_ID", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}}],
            "args": ["--prometheus-url=http://maint.maint/kured/$(KURED_NODE_ID)"],
        }]}}},
        "status": {"desiredNumberScheduled": 1, "numberReady": 1, "updatedNumberScheduled": 1, "observedGeneration": 1},
    }))]);
    let rows =
        [(gated, "gated"), (kured(None), "not-gated"), (known(vec![]), "not-installed"), (failed("no"), "unknown")];
    for (daemon_sets, expected) in rows {
        for settings in ["mode = 'observe'", "mode = 'approve'", "mode = 'auto'"] {
            let settings = Some(settings);
            let report = World { daemon_sets: daemon_sets.clone(), settings, ..World::healthy() }.report();
            let shown = status(&report, Style::PLAIN);
            assert_eq!(json!(report)["kured"], expected);
            assert_eq!(shown.contains("\n‼ NOT GATED: kured can reboot"), expected == "not-gated", "{shown}");
            let is_blocked = expected == "gated" && shown.contains("mode observe");
            assert_eq!(shown.contains("kured is blocked"), is_blocked, "{shown}");
        }
    }
}

#[test]
fn shows_queue_positions() {
    let request = |name: &str, created: &str, trigger: &str, blocked: bool| {
        let mut maintenance = maintenance("Pending", |status| {
            status.blocked_since = blocked.then(|| "2026-11-30T01:00:00Z".into());
        });
        maintenance.metadata.name = Some(name.into());
        maintenance.metadata.creation_timestamp =
            Some(k8s_openapi::apimachinery::pkg::apis::meta::v1::Time(at(created)));
        (maintenance.spec.node_name, maintenance.spec.trigger) = (name.into(), trigger.into());
        maintenance
    };
    let runs = vec![
        request("a", "01:10:00", "unattended", false),
        request("b", "01:05:00", "unattended", true),
        request("c", "01:00:00", "unattended", false),
        request("m", "01:00:00", "manual", false),
    ];
    let maintenances = known(runs.iter().map(|maintenance| Source::item(&json!(maintenance))).collect());
    let mut world = World { runs: known(runs), maintenances, ..World::healthy() };
    let report = world.report();
    let line: Vec<_> = report.runs.iter().map(|run| (run.name.as_str(), run.position, run.passed_over)).collect();
    // A manual request is not queued.
    assert_eq!(line, [("m", None, false), ("c", Some(1), false), ("a", Some(2), false), ("b", None, true)]);
    let shown = status(&report, Style::PLAIN);
    for expected in ["Pending, 1 of 2 in queue", "Pending, 2 of 2 in queue"] {
        assert!(shown.contains(expected), "{expected}: {shown}");
    }
    let first = |world: &World| world.report().runs.into_iter().find(|run| run.position == Some(1)).unwrap().node;
    world.own_pods = known(vec![Pod::item(&json!({
        "metadata": {"name": "maint-0", "namespace": "maint"},
        "spec": {"nodeName": "c", "containers": []},
        "status": {"phase": "Running"},
    }))]);
    world.lease = lease("maint-0_x", "01:29:50");
    assert_eq!(first(&world), "a", "the leader's node is last");
    world.own_pods = known(vec![]);
    world.nodes = known(["a", "c"].map(|name| node(name, json!({}), json!({}), None)).to_vec());
    world.settings = Some("pools = [{ name = 'all' }]\n[control_plane]\netcd_members = ['c']");
    assert_eq!(first(&world), "a", "with pools, a server follows the workers");
}

#[test]
fn check_status_and_show_print_a_finding_like_its_event() {
    let (object, field) = ("Node worker2", "metadata.annotations[maint.dev/hold]");
    let finding = Finding {
        gate: GateId::Control,
        status: Status::Block,
        reason: Reason::NodeOnHold,
        message: "worker2 is on hold".into(),
        evidence: vec![Evidence::new(maint_core::api::Subject::verbatim(object), field, "set", "absent")],
        evidence_left_out: 0,
        explanation: None,
        problems: Vec::new(),
        outlook: Some(Remediation {
            needs: "a release".into(),
            heals: SelfResolving::Yes,
            wait_ends: Some(at("08:00:00")),
        }),
        observed_at: None,
        since: Some(at("01:10:00")),
    };
    let now = at("01:30:00");
    let run = maintenance("Pending", |status| {
        status.findings = vec![FindingStatus::from(&finding)];
        status.blocked_since = finding.since.map(Time::from);
    });
    let (scope, strategy, moment, trigger) = ("reboot".to_owned(), Strategy::Drain, Moment::Start, Trigger::Manual);
    let question = CheckParameters { scope, strategy, strategy_reason: String::new(), moment, trigger };
    let origin = Origin { kind: "live", name: String::new(), clock: Clock::Given };
    let checked =
        CheckReport::new(now, now, origin, question, vec![("worker2".to_owned(), vec![finding.clone()])], &[]);
    let mut details = findings::evidence_lines(&finding.evidence, 0, 1);
    details.extend(findings::remedy_lines(&finding).chain(["01:10:00Z".to_owned()]));
    for (age, text) in [
        ("; for", status(&World { runs: known(vec![run.clone()]), ..World::healthy() }.report(), Style::PLAIN)),
        (", since", crate::cli::output::details(&run, Style::PLAIN, now)),
        ("; for", check(&checked, Style::PLAIN)),
        (", since", Text::message("", &events::blocking(&run, run.status.as_ref().unwrap(), now).remove(0).note)),
    ] {
        let (_, rest) = text.split_once(&format!("worker2 is on hold{age} ")).expect(&text);
        assert!(details.iter().all(|detail| plain(rest).contains(&*plain(detail))), "{details:?} in {text}");
    }
}

#[test]
fn states_each_cause_once() {
    let blocked = |node: &str, phase: &str, reasons: &[&str]| {
        let mut run = maintenance(phase, |status| {
            status.message = format!("the cause is {}", reasons[0]);
            status.findings = serde_json::from_value(reasons.iter().map(|reason| {
                json!({"gate": "backups", "status": "block", "reason": reason, "message": format!("the cause is {reason}")})
            }).collect()).expect("findings");
        });
        node.clone_into(&mut run.spec.node_name);
        run
    };
    let (backup, restore) = ("BackupRunning", "RestoreRunning");
    for first in ["Pending", "Held"] {
        let maintenances = vec![blocked("a", first, &[backup]), blocked("b", "Pending", &[backup, restore])];
        let shown = status(&World { runs: known(maintenances), ..World::healthy() }.report(), Style::PLAIN);
        assert_eq!(shown.matches("the cause is BackupRunning").count(), 1, "{shown}");
        assert_eq!(shown.contains("a, b are blocked by"), first == "Pending", "{shown}");
    }
}

#[test]
fn a_broken_connection_is_told_once() {
    const ERROR: &str = "the server closed the connection";
    fn broken<T>() -> Observation<T> {
        Observation::Failed { kind: FailureKind::Transport, detail: ERROR.into(), at: at("01:30:00") }
    }

    let own = World {
        nodes: broken(),
        config_maps: broken(),
        daemon_sets: broken(),
        maintenances: broken(),
        own_pods: broken(),
        lease: broken(),
        ..World::healthy()
    };
    let shown = status(&own.report(), Style::PLAIN);
    assert!(shown.starts_with("? UNKNOWN: the cluster cannot be read just now"), "{shown}");
    assert_eq!(shown.matches(ERROR).count(), 1, "{shown}");

    let finding = |gate: &str, reason: &str| {
        json!({"gate": gate, "status": "unknown", "reason": reason, "message": format!("cannot read for {gate}: {ERROR}"),
            "outlook": {"needs": "a response", "heals": "perhaps"}})
    };
    let of_leader = maintenance("Acting", |status| {
        status.message = format!("waiting for target: {ERROR}");
        let findings = json!([
            finding("target", "ObservationFailed"),
            finding("workloads", "ObservationFailed"),
            finding("kubelet-reachability", "KubeletPathUnknown"),
        ]);
        status.findings = serde_json::from_value(findings).expect("findings");
    });
    let shown = status(&World::with_runs(vec![of_leader]).report(), Style::PLAIN);
    assert_eq!(shown.matches(ERROR).count(), 1, "{shown}");
    assert!(!shown.contains("blocked by") && !shown.contains("by itself"), "{shown}");
}

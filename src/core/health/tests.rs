//! Tests of the verdict on a healthy cluster with one change.

mod egress;
mod waiting;

use serde_json::{Value, json};

use super::*;
use crate::facts::FailureKind;
use crate::facts::Source as _;
use crate::gates::testing::{ago, known, kured_daemon_set, node, now};
use crate::testing::failed;

struct Cluster {
    nodes: Vec<Value>,
    kured: Value,
    config_maps: Vec<Value>,
    pods: Vec<Value>,
    network_policies: Vec<Value>,
    lease: Option<Value>,
    maintenances: Vec<Value>,
    reports: Vec<Value>,
    settings: Settings,
    /// Changes the facts after they were built.
    edit: fn(&mut Facts),
}

fn lease(holder: &str, age: i64) -> Value {
    json!({"metadata": {"name": "maint"}, "spec": {"holderIdentity": holder, "renewTime": ago(age)}})
}

impl Cluster {
    /// Adds a request that is eight days old, a daily and a monthly window, and more settings.
    fn waits_with(&mut self, settings: &str) {
        let windows = "windows = [
            { name = 'daily', days = 'mon-sun', start = '03:00', duration = '1h', zone = 'UTC' },
            { name = 'monthly', days = 'first sun', start = '03:00', duration = '1h', zone = 'UTC' },
        ]";
        self.settings = Settings::parse(&format!("mode = 'auto'\n{windows}\n{settings}"), "f").expect("settings");
        self.runs(&[("Pending", 8 * DAY)]);
    }

    fn healthy() -> Self {
        let replica = json!({
            "metadata": {"name": "maint-0", "namespace": "maint", "creationTimestamp": ago(DAY)}, "spec": {},
            "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
        });
        Self {
            nodes: vec![node("worker1"), node("worker2")],
            kured: kured_daemon_set(),
            config_maps: Vec::new(),
            pods: vec![replica],
            network_policies: Vec::new(),
            lease: Some(lease("maint-0", 3)),
            maintenances: Vec::new(),
            reports: Vec::new(),
            settings: Settings { mode: crate::config::Mode::Auto, ..Settings::default() },
            edit: |_| {},
        }
    }

    /// Adds a run on worker2 that was created and entered its phase `age` seconds ago, and returns its status.
    fn run(&mut self, phase: &str, outcome: &str, age: i64) -> &mut Value {
        let boot = &self.nodes[1]["status"]["nodeInfo"]["bootID"];
        let name = format!("run-{}", self.maintenances.len());
        self.maintenances.push(json!({
            "apiVersion": "maint.dev/v1alpha1", "kind": "Maintenance",
            "metadata": {"name": name, "uid": name, "creationTimestamp": ago(age)},
            "spec": {"nodeName": "worker2", "scope": "reboot", "action": "kured", "trigger": "unattended", "bootID": boot},
            "status": {"phase": phase, "outcome": outcome, "stepStartedAt": ago(age), "node": {"bootIdBefore": boot}},
        }));
        &mut self.maintenances.last_mut().expect("a run")["status"]
    }

    fn runs(&mut self, runs: &[(&str, i64)]) {
        for (phase, age) in runs {
            self.run(phase, if *phase == "Failed" { "DrainDeadline" } else { "" }, *age);
        }
    }

    /// Adds a run that was cancelled and a query after it, by their ages.
    fn queries_after_run(&mut self, run: i64, query: i64, source: &str) {
        self.runs(&[("Cancelled", run)]);
        let query = json!({"at": ago(query), "answer": "no", "source": source});
        self.maintenances[0]["metadata"]["annotations"] = json!({"maint.dev/asked": query.to_string()});
    }

    fn request_blocked_by(&mut self, reason: &str, heals: &str, age: i64) {
        self.run("Pending", "", age)["findings"] = json!([{
            "gate": "g",
            "status": "block",
            "reason": reason,
            "message": "",
            "outlook": {"needs": "", "heals": heals},
        }]);
    }

    /// Adds a finished run with a notification for which `ops` failed `age` seconds ago, unless it accepted it.
    fn notified(&mut self, severity: &str, age: i64, delivered_to: &[&str]) {
        let pending = json!({"receiver": "ops", "attempts": 3, "firstAttemptAt": ago(age), "lastAttemptAt": ago(age)});
        let pending = if delivered_to.contains(&"ops") { Vec::new() } else { vec![pending] };
        self.run("Succeeded", "Proven", age)["outbox"] = json!([{
            "id": "1", "kind": "held", "severity": severity, "text": "", "createdAt": ago(age),
            "deliveredTo": delivered_to, "pending": pending, "lastError": "ops: HTTP 500",
        }]);
    }

    /// Sets one key of `maint-state`.
    fn publish(&mut self, key: &str, document: &Value) {
        let data = json!({key: document.to_string()});
        self.config_maps.push(json!({"metadata": {"name": "maint-state", "namespace": "maint"}, "data": data}));
    }

    fn tested(&mut self, age: i64) {
        self.publish(
            "notify-test",
            &json!({"id": "a", "at": ago(age), "receivers": [{"name": "ops", "kind": "slack"}]}),
        );
    }

    fn loaded(&mut self, errors: &[Option<&str>]) {
        let receivers = errors.iter().map(|error| json!({"name": "ops", "kind": "slack", "error": error})).collect();
        self.publish("receivers", &receivers);
    }

    fn lock(&mut self, holder: &str, age: i64) {
        self.set_lock(&json!({"nodeID": holder, "created": ago(age), "TTL": 0}).to_string());
    }

    fn set_lock(&mut self, text: &str) {
        self.kured["metadata"]["annotations"] = json!({"weave.works/kured-node-lock": text});
    }

    fn cordon(&mut self, manager: &str) {
        self.nodes[1]["spec"]["unschedulable"] = json!(true);
        self.nodes[1]["metadata"]["managedFields"] =
            json!([{"manager": manager, "fieldsV1": {"f:spec": {"f:unschedulable": {}}}}]);
    }

    fn replica(&mut self, ready: &str, restarts: i64, waiting: &str, exited: i64) {
        let container = json!({
            "restartCount": restarts, "state": {"waiting": {"reason": waiting}},
            "lastState": {"terminated": {"exitCode": 1, "reason": "Error", "finishedAt": ago(exited)}},
        });
        self.pods[0]["status"]["containerStatuses"] = json!([container]);
        self.pods[0]["status"]["conditions"][0]["status"] = json!(ready);
    }

    fn power_cycle(&mut self) {
        self.pods[0]["status"]["containerStatuses"][0]["lastState"]["terminated"]["reason"] = json!("Unknown");
    }

    fn halt(&mut self, text: &str) {
        self.config_maps = vec![json!({"metadata": {"name": "maint-control"}, "data": {"halt": text}})];
    }

    fn hold(&mut self) {
        self.nodes[1]["metadata"]["annotations"] = json!({"maint.dev/hold": r#"{"by": "a", "reason": "r"}"#});
    }

    fn breaker(&mut self, state: &Value) {
        self.settings.breaker.max_failed_runs = 2;
        self.publish("breaker", state);
    }

    fn check(&mut self, verdict: &str) {
        self.reports.push(json!({
            "apiVersion": "maint.dev/v1alpha1", "kind": "MaintenanceReport",
            "metadata": {"name": "sweep-1", "creationTimestamp": ago(HOUR)}, "spec": {"kind": "sweep"},
            "status": {"verdict": verdict},
        }));
    }

    fn assess(&self) -> Health {
        let mut facts = Facts {
            nodes: known(&self.nodes),
            daemon_sets: known(std::slice::from_ref(&self.kured)),
            config_maps: known(&self.config_maps),
            own_pods: known(&self.pods),
            network_policies: known(&self.network_policies),
            maintenances: known(&self.maintenances),
            maintenance_reports: known(&self.reports),
            ..Facts::default()
        };
        (self.edit)(&mut facts);
        let lease = match self.lease.as_ref().map(Lease::item) {
            Some(Item::Valid(value)) => Observation::Known { value, at: now() },
            _ => Observation::Absent { at: now() },
        };
        let maintenances: Vec<Maintenance> = serde_json::from_value(json!(self.maintenances)).expect("Maintenances");
        let reports: Vec<MaintenanceReport> = serde_json::from_value(json!(self.reports)).expect("reports");
        let settings = &self.settings;
        assess(&HealthInput {
            facts: &facts,
            lease: &lease,
            maintenances: &maintenances,
            reports: &reports,
            errors: &[],
            settings,
            now: now(),
        })
    }
}

/// The change, and the problems that it causes as `level kind: command`.
type Row = (&'static str, fn(&mut Cluster), &'static str);

fn check(rows: &[Row]) {
    for (name, change, expected) in rows {
        let mut cluster = Cluster::healthy();
        change(&mut cluster);
        let health = cluster.assess();
        let found = health
            .problems
            .iter()
            .map(|problem| format!("{} {}: {}", problem.level, problem.kind, problem.next.command.line()));
        assert_eq!(found.collect::<Vec<_>>().join("; "), *expected, "{name}: {health:#?}");
        assert_eq!(health.level.as_str(), expected.split_once(' ').map_or("ok", |(level, _)| level), "{name}");
    }
}

#[test]
#[rustfmt::skip]
fn a_failed_run_counts_until_it_is_made_good() {
    const FAILED: &str = "attention run-failed: maint reboot worker2";
    const OVER: &str = "warning run-failed: maint show run-0";
    check(&[
        ("no runs", |_| {}, ""),
        ("in progress", |c| c.runs(&[("Draining", 5)]), ""),
        ("held", |c| { c.run("Held", "NodeNotBack", 9 * DAY); }, "attention run-held: maint explain NodeNotBack"),
        ("a phase of a later version", |c| c.runs(&[("Resting", 5)]), "attention run-held: maint resume run-0"),
        ("failed", |c| c.runs(&[("Failed", 8)]), FAILED),
        ("after an earlier success", |c| c.runs(&[("Succeeded", HOUR), ("Failed", 8)]), FAILED),
        ("a cancelled retry", |c| c.runs(&[("Failed", HOUR - 1), ("Cancelled", 8)]), FAILED),
        ("a retry in flight", |c| c.runs(&[("Failed", HOUR), ("Draining", 8)]), ""),
        ("a later success", |c| c.runs(&[("Failed", HOUR), ("Succeeded", 8)]), ""),
        ("rebooted since", |c| c.run("Failed", "DrainDeadline", 8)["node"]["bootIdBefore"] = json!("old"), ""),
        ("a day ago", |c| c.runs(&[("Failed", DAY)]), OVER),
        ("its window is still open", |c| c.run("Failed", "DrainDeadline", 2 * HOUR)["window"] = json!({"endsAt": "2099-01-01T00:00:00Z"}), FAILED),
        ("its window has closed", |c| c.run("Failed", "DrainDeadline", 8)["window"] = json!({"endsAt": "2020-01-01T00:00:00Z"}), OVER),
        ("over a day ago", |c| c.runs(&[("Failed", DAY + 1)]), ""),
        ("and the node still waits", |c| c.runs(&[("Failed", 3 * DAY), ("Pending", 3 * DAY)]), OVER),
        ("cancelled", |c| c.runs(&[("Cancelled", 8)]), ""),
    ]);
}

#[test]
fn a_failed_run_does_not_call_a_cordoned_node_schedulable() {
    let mut cluster = Cluster::healthy();
    let status = cluster.run("Failed", "DrainDeadline", 8);
    status["cordonOffAt"] = json!(ago(8));
    status["explanation"] = json!({"headline": "worker2 did not reboot", "effect": "worker2 is schedulable"});
    let effect = |cluster: &Cluster| {
        let failed = cluster.assess().problems.into_iter().find(|problem| problem.kind == ProblemKind::RunFailed);
        failed.and_then(|failed| failed.explanation).expect("an explanation").effect
    };
    assert_eq!(effect(&cluster), "worker2 is schedulable");

    cluster.cordon("kubectl");
    assert_eq!(effect(&cluster), "worker2 was schedulable after this run, and has been cordoned since");
}

#[test]
fn a_request_may_wait_but_not_for_ever() {
    const OVERDUE: &str = "broken reboot-overdue: maint plan worker2";
    check(&[
        ("a week", |c| c.runs(&[("Pending", 7 * DAY)]), ""),
        ("longer", |c| c.runs(&[("Pending", 7 * DAY + 1)]), OVERDUE),
        (
            "mode observe",
            |c| {
                c.settings = Settings::default();
                c.runs(&[("Pending", 8 * DAY)]);
            },
            "warning reboot-overdue: maint plan worker2",
        ),
        ("a new request for the same boot", |c| c.runs(&[("Cancelled", 8 * DAY), ("Pending", 5)]), OVERDUE),
        (
            "a blackout",
            |c| c.waits_with("blackouts = [{ name = 'b', from = '11-25', to = '11-26', zone = 'UTC' }]"),
            "",
        ),
        (
            "a short blackout",
            |c| c.waits_with("blackouts = [{ name = 'b', from = '11-25 12:00', zone = 'UTC' }]"),
            OVERDUE,
        ),
        (
            "its pool has a monthly window",
            |c| c.waits_with("pools = [{ name = 'p', selector = '!none', windows = ['monthly'] }]"),
            "",
        ),
        (
            "never overdue",
            |c| {
                c.runs(&[("Pending", 99 * DAY)]);
                c.settings.monitor.overdue_days = 0;
            },
            "",
        ),
        (
            "on hold",
            |c| {
                c.hold();
                c.runs(&[("Pending", 5)]);
            },
            "warning waits-for-user: maint release worker2",
        ),
        ("on hold without a request", Cluster::hold, ""),
        (
            "on hold for long",
            |c| {
                c.hold();
                c.runs(&[("Pending", 8 * DAY)]);
            },
            "warning reboot-overdue: maint plan worker2; warning waits-for-user: maint release worker2",
        ),
        (
            "not approved",
            |c| c.run("Pending", "", 5)["approval"] = json!({"valid": false}),
            "warning waits-for-user: maint approve worker2",
        ),
        ("approved", |c| c.run("Pending", "", 5)["approval"] = json!({"valid": true}), ""),
        (
            "again after each reboot",
            |c| c.runs(&[("Succeeded", 2 * HOUR), ("Succeeded", HOUR), ("Pending", 5)]),
            "warning node-repeats: maint explain repeated-reboots",
        ),
        ("blocked for a while", |c| c.request_blocked_by("BackupRunning", "yes", 5), ""),
        ("observed", |c| c.request_blocked_by("ObserveMode", "no", 5), ""),
        (
            "blocked until the user acts",
            |c| c.request_blocked_by("HPAConflict", "no", 5),
            "warning waits-for-user: maint explain HPAConflict",
        ),
        (
            "kured does not ask",
            |c| c.kured["spec"]["template"]["spec"]["containers"][0]["args"] = json!([]),
            "warning kured-not-gated: maint explain KuredNotGated",
        ),
        (
            "kured asked after a run",
            |c| c.queries_after_run(60, 30, "kured"),
            "warning request-held-back: maint reboot worker2",
        ),
        ("it asked only during the run", |c| c.queries_after_run(60, 60, "kured"), ""),
        ("another client asked", |c| c.queries_after_run(60, 30, "elsewhere"), ""),
        ("the backoff has ended", |c| c.queries_after_run(600, 30, "kured"), ""),
        (
            "a go",
            |c| {
                c.runs(&[("Returning", 5)]);
                c.maintenances[0]["spec"]["action"] = json!("external");
            },
            "warning waits-for-user: maint done run-0",
        ),
    ]);
}

#[test]
#[rustfmt::skip]
fn a_lock_is_stuck_if_its_holder_will_not_release_it() {
    check(&[
        ("a deleted node", |c| c.lock("old", 5), "broken lock-stuck: maint lock release --holder old"),
        ("invalid", |c| c.set_lock("x"), "broken lock-stuck: maint lock release --garbage --yes"),
        ("a deleted run", |c| c.lock("maint:worker2", 5), "broken lock-stuck: maint lock release --holder maint:worker2 --yes"),
        ("a run", |c| { c.lock("maint:worker2", 2 * DAY); c.runs(&[("Draining", 5)]); }, ""),
        ("kured, in a run", |c| { c.lock("worker2", 2 * DAY); c.runs(&[("Returning", 5)]); }, ""),
        ("kured, after a run", |c| c.lock("worker2", HOUR), ""),
        ("kured, for hours", |c| c.lock("worker2", DAY), "warning lock-stuck: maint lock release --holder worker2 --yes"),
        ("kured, for days", |c| c.lock("worker2", DAY + 1), "broken lock-stuck: maint lock release --holder worker2 --yes"),
        ("a user", |c| c.lock("manual", 5), "warning lock-stuck: maint lock release --holder manual --yes"),
        ("a name with a command", |c| c.lock("a;b", 5), "broken lock-stuck: maint lock release --holder 'a;b'"),
    ]);
}

#[test]
#[rustfmt::skip]
fn the_service_needs_a_leader_and_working_replicas() {
    const NO_LEADER: &str = "broken no-leader: kubectl -n maint get pods";
    check(&[
        ("no Lease", |c| c.lease = None, NO_LEADER),
        ("renewed in time", |c| c.lease = Some(lease("a", 30)), ""),
        ("expired", |c| c.lease = Some(lease("a", 31)), NO_LEADER),
        ("a hand-over", |c| c.lease = Some(lease("", 2)), "warning no-leader: kubectl -n maint get pods"),
        ("released and not taken", |c| c.lease = Some(lease("", 31)), NO_LEADER),
        ("crash loop", |c| c.replica("False", 2, "CrashLoopBackOff", 5), "broken replica-unhealthy: kubectl -n maint logs maint-0"),
        ("between two crashes", |c| c.replica("True", 3, "", 60), "warning replica-unhealthy: kubectl -n maint logs --previous maint-0"),
        ("one restart", |c| c.replica("True", 1, "", 60), ""),
        ("restarts by power cycles", |c| { c.replica("True", 3, "", 60); c.power_cycle(); }, ""),
        ("old restarts", |c| c.replica("True", 9, "", HOUR), ""),
        ("no image", |c| c.replica("False", 0, "ImagePullBackOff", DAY), "broken replica-unhealthy: kubectl -n maint describe pod maint-0"),
        ("not Ready", |c| c.replica("False", 0, "", DAY), "warning replica-unhealthy: kubectl -n maint describe pod maint-0"),
        ("evicted by a run", |c| { c.replica("False", 0, "", DAY); c.runs(&[("Draining", 5)]); }, ""),
        ("halted", |c| c.halt(&json!({"by": "a", "reason": "r", "since": ago(5)}).to_string()), "warning halted: maint unhalt"),
        ("an open breaker", |c| c.breaker(&json!({"failedRuns": [], "openedAt": ago(9 * DAY)})), "broken breaker-open: maint breaker reset"),
        ("an unreadable breaker", |c| c.breaker(&json!({})), "unknown breaker-open: maint breaker reset"),
        ("a closed breaker", |c| c.breaker(&json!({"failedRuns": []})), ""),
        ("a broken path", |c| c.check("blocked"), "broken check-failed: maint report sweep-1"),
        ("a recovered path", |c| c.check("clear"), ""),
    ]);
}

#[test]
fn nodes_outside_a_run_are_available() {
    const BY_KURED: &str = "warning node-unavailable: maint lock show";
    check(&[
        ("left cordoned", |c| c.cordon("maint"), "broken node-unavailable: kubectl uncordon worker2"),
        (
            "cordoned by a run",
            |c| {
                c.cordon("maint");
                c.runs(&[("Draining", 5)]);
            },
            "",
        ),
        ("cordoned by a user", |c| c.cordon("kubectl"), "warning node-unavailable: kubectl uncordon worker2"),
        (
            "on hold",
            |c| {
                c.cordon("maint");
                c.nodes[1]["metadata"]["annotations"] = json!({"maint.dev/hold": "yes"});
            },
            "warning node-unavailable: maint release worker2 && kubectl uncordon worker2",
        ),
        (
            "cordoned by kured, with its lock",
            |c| {
                c.cordon("kured");
                c.lock("worker2", 5);
            },
            BY_KURED,
        ),
        (
            "and on hold",
            |c| {
                c.cordon("kured");
                c.lock("worker2", 5);
                c.hold();
            },
            BY_KURED,
        ),
        (
            "the lock is another node's",
            |c| {
                c.cordon("kured");
                c.lock("worker1", 5);
            },
            "warning node-unavailable: kubectl uncordon worker2",
        ),
        (
            "the lock has expired",
            |c| {
                c.cordon("kured");
                c.set_lock(&json!({"nodeID": "worker2", "created": ago(5), "TTL": 1}).to_string());
            },
            "warning node-unavailable: kubectl uncordon worker2",
        ),
        (
            "the lock cannot be read",
            |c| {
                c.cordon("kured");
                c.edit = |facts| facts.daemon_sets = failed(FailureKind::Timeout);
            },
            "unknown unreadable: maint explain ObservationFailed; warning node-unavailable: maint lock show",
        ),
        (
            "kured reboots it",
            |c| {
                c.lock("worker1", 60);
                c.nodes[0]["status"]["conditions"][0]["status"] = json!("Unknown");
            },
            BY_KURED,
        ),
        (
            "and it does not return",
            |c| {
                c.lock("worker1", HOUR);
                c.nodes[0]["status"]["conditions"][0]["status"] = json!("Unknown");
            },
            "warning node-unavailable: maint explain NodeNotReady",
        ),
        (
            "down",
            |c| c.nodes[0]["status"]["conditions"][0]["status"] = json!("Unknown"),
            "warning node-unavailable: maint explain NodeNotReady",
        ),
    ]);
}

#[test]
fn an_undelivered_notification_counts_for_a_day() {
    const LOST: &str = "broken not-delivered: maint notify test";
    const FAILING: &str = "warning not-delivered: maint notify test";
    check(&[
        ("critical", |c| c.notified("critical", HOUR, &[]), LOST),
        ("just queued", |c| c.notified("critical", 5, &[]), ""),
        ("last tried over a day ago", |c| c.notified("critical", DAY + 1, &[]), ""),
        (
            "and its run goes on",
            |c| {
                c.notified("critical", DAY + 1, &[]);
                c.maintenances[0]["status"]["phase"] = json!("Settling");
            },
            LOST,
        ),
        ("another receiver has it", |c| c.notified("critical", HOUR, &["pager"]), FAILING),
        (
            "replaced by its reminder",
            |c| {
                c.notified("critical", HOUR, &[]);
                c.maintenances[0]["status"]["outbox"][0]["pending"][0]["obsolete"] = json!(true);
            },
            "",
        ),
        (
            "a later test passed",
            |c| {
                c.notified("info", HOUR, &[]);
                c.tested(5);
            },
            "",
        ),
        (
            "an earlier test passed",
            |c| {
                c.notified("info", HOUR, &[]);
                c.tested(DAY);
            },
            FAILING,
        ),
        ("all receivers load", |c| c.loaded(&[None]), ""),
        ("one does not load", |c| c.loaded(&[None, Some("no file")]), FAILING),
        ("none loads", |c| c.loaded(&[Some("no file")]), LOST),
        ("not critical", |c| c.notified("info", HOUR, &[]), FAILING),
        (
            "the receiver works again",
            |c| {
                c.notified("info", HOUR, &[]);
                c.notified("info", 5, &["ops"]);
            },
            "",
        ),
    ]);
}

#[test]
fn what_cannot_be_read_is_never_healthy() {
    const UNKNOWN: &str = "unknown unreadable: maint explain ObservationFailed";
    check(&[
        (
            "nodes",
            |c| {
                c.lock("worker1", 5);
                c.edit = |facts| facts.nodes = failed(FailureKind::Timeout);
            },
            UNKNOWN,
        ),
        (
            "runs",
            |c| {
                c.cordon("maint");
                c.edit = |facts| facts.maintenances = failed(FailureKind::Timeout);
            },
            UNKNOWN,
        ),
        ("reports", |c| c.edit = |facts| facts.maintenance_reports = Observation::NotQueried, UNKNOWN),
        ("the lock", |c| c.edit = |facts| facts.daemon_sets = failed(FailureKind::Forbidden), UNKNOWN),
        ("the halt", |c| c.halt("yes"), UNKNOWN),
        ("a node", |c| c.nodes[0]["status"] = json!(7), UNKNOWN),
        ("replicas", |c| c.edit = |facts| facts.own_pods = failed(FailureKind::Server), UNKNOWN),
        ("forbidden replicas", |c| c.edit = |facts| facts.own_pods = failed(FailureKind::Forbidden), UNKNOWN),
        (
            "worse comes first",
            |c| {
                c.halt("yes");
                c.lease = None;
            },
            "broken no-leader: kubectl -n maint get pods; unknown unreadable: maint explain ObservationFailed",
        ),
    ]);
}

#[test]
fn triggers_that_lead_to_no_reboot_warn() {
    let summaries = |annotations: Value| {
        let mut cluster = Cluster::healthy();
        cluster.settings.requests.labels = vec!["reboot".to_owned()];
        cluster.nodes[1]["metadata"]["labels"]["reboot"] = json!("1");
        cluster.nodes[1]["metadata"]["annotations"] = annotations;
        cluster.assess().problems.into_iter().map(|problem| problem.summary).collect::<Vec<_>>()
    };
    assert_eq!(summaries(json!({})), ["NO ACTION can reboot worker2"]);
    let earlier = json!({"maint.dev/triggers": r#"{"label reboot=1":"earlier"}"#});
    assert_eq!(summaries(earlier), ["STILL SET after a reboot: worker2"]);
}

/// The advice to clear it would cost a reboot, because system-upgrade-controller sets its label again.
#[test]
fn a_label_with_a_version_stays_without_a_warning() {
    for (setting, is_warned_of) in [("k3s", false), ("k3s=v1.34.5-k3s1", true)] {
        let mut cluster = Cluster::healthy();
        cluster.settings.requests.labels = vec![setting.to_owned()];
        cluster.nodes[1]["metadata"]["labels"]["k3s"] = json!("v1.34.5-k3s1");
        cluster.nodes[1]["metadata"]["annotations"] =
            json!({"maint.dev/triggers": r#"{"label k3s=v1.34.5-k3s1":"earlier"}"#});
        assert_eq!(!cluster.assess().problems.is_empty(), is_warned_of, "{setting}");
    }
}

/// The end of the backoff is not the next attempt, which the forecast names.
#[test]
fn a_request_that_is_held_back_has_no_time_of_its_own() {
    let mut cluster = Cluster::healthy();
    cluster.queries_after_run(60, 30, "kured");
    let details = cluster.assess().problems.remove(0).details;
    assert_eq!(details, ["worker2: requested by kured, and held back because run run-0 did not reboot the node"]);
}

#[test]
fn a_trigger_on_talos_has_no_action() {
    let mut cluster = Cluster::healthy();
    cluster.settings.action.pod.enabled = true;
    for node in &mut cluster.nodes {
        node["metadata"]["annotations"] = json!({"maint.dev/reboot-requested": "kernel"});
    }
    cluster.nodes[1]["status"]["nodeInfo"]["osImage"] = json!("Talos (v1.11.0)");
    let summaries: Vec<String> = cluster.assess().problems.into_iter().map(|problem| problem.summary).collect();
    assert_eq!(summaries, ["NO ACTION can reboot worker2"]);
}

#[test]
fn a_request_that_a_live_leader_leaves_untouched_is_broken() {
    let problems = |age: i64| {
        let mut cluster = Cluster::healthy();
        *cluster.run("Pending", "", age) = Value::Null;
        cluster.assess().problems.into_iter().map(|problem| (problem.kind, problem.level)).collect::<Vec<_>>()
    };
    assert_eq!(problems(5), []);
    assert_eq!(problems(HOUR), [(ProblemKind::RequestUntouched, Level::Broken)]);
}

#[test]
fn a_node_with_two_runs_is_named_once() {
    let mut cluster = Cluster::healthy();
    for age in [2 * HOUR, HOUR] {
        cluster.run("Succeeded", "Proven", age)["skippedChecks"] = json!([{"check": "host", "message": "refused"}]);
    }
    let summaries: Vec<String> = cluster.assess().problems.into_iter().map(|problem| problem.summary).collect();
    assert_eq!(summaries, ["NOT CHECKED on worker2: host"]);
}

#[test]
fn a_skipped_check_warns_until_a_later_run_has_made_it() {
    let mut cluster = Cluster::healthy();
    let summaries = |cluster: &Cluster| cluster.assess().problems.into_iter().map(|problem| problem.summary).collect();
    cluster.run("Succeeded", "Proven", 3 * DAY)["skippedChecks"] = json!([{"check": "host", "message": "refused"}]);
    let before: Vec<String> = summaries(&cluster);
    assert_eq!(before, ["NOT CHECKED on worker2: host"]);

    cluster.run("Succeeded", "Proven", HOUR);
    assert_eq!(summaries(&cluster), Vec::<String>::new());
}

//! Tests for the decision on kured's query.

use serde_json::{Value, json};

use super::*;
use crate::facts::FailureKind;
use crate::gates::testing::{ago, node, now, valid};

/// The input for a decision. By default, `worker2` has a valid grant.
struct Case {
    node: Value,
    maintenance: Value,
    others: Vec<Value>,
    lock: Option<String>,
    args: Vec<&'static str>,
    control: Value,
    mode: Mode,
    facts: Option<fn(&mut Facts)>,
}

impl Default for Case {
    fn default() -> Self {
        let mut node = node("worker2");
        node["spec"]["unschedulable"] = json!(true);
        node["metadata"]["annotations"] = json!({"maint.dev/owner": r#"{"maintenance":"u-1","term":3}"#});
        let maintenance = json!({
            "apiVersion": "maint.dev/v1alpha1", "kind": "Maintenance",
            "metadata": {"name": "worker2-a-1", "uid": "u-1", "annotations": {}},
            "spec": {"nodeName": "worker2", "scope": "reboot", "action": "kured", "trigger": "unattended"},
            "status": {
                "phase": "Acting",
                "node": {"uid": "uid-worker2", "bootIdBefore": "boot-worker2"},
                "intent": {"bootId": "boot-worker2", "at": ago(5), "validUntil": ago(-25)},
                "kured": {"askEpoch": 1},
            },
        });
        Self {
            node,
            maintenance,
            others: vec![],
            lock: None,
            args: vec![],
            control: json!({}),
            mode: Mode::Auto,
            facts: None,
        }
    }
}

impl Case {
    fn decide(&self) -> QueryDecision {
        let mut annotations = json!({});
        if let Some(lock) = &self.lock {
            annotations["weave.works/kured-node-lock"] = json!(lock);
        }
        let daemon_set = json!({
            "metadata": {"name": "kured", "namespace": "kube-system", "annotations": annotations},
            "spec": {"template": {"spec": {"containers": [{"image": "kured:1.23.0", "args": self.args}]}}},
            "status": {"desiredNumberScheduled": 3, "numberReady": 3},
        });
        let control = json!({"metadata": {"name": "maint-control", "namespace": "maint"}, "data": self.control});
        let mut facts = Facts {
            nodes: valid(std::slice::from_ref(&self.node)),
            daemon_sets: valid(&[daemon_set]),
            config_maps: valid(&[control]),
            ..Facts::default()
        };
        if let Some(change) = self.facts {
            change(&mut facts);
        }
        let maintenances =
            std::iter::once(&self.maintenance).chain(&self.others).filter(|maintenance| !maintenance.is_null());
        let maintenances: Vec<Maintenance> =
            maintenances.map(|maintenance| serde_json::from_value(maintenance.clone()).expect("a record")).collect();
        decide(&KuredQuery {
            node: "worker2",
            facts: &facts,
            maintenances: &maintenances,
            settings: &Settings { mode: self.mode, ..Settings::default() },
            now: now(),
        })
    }

    fn status(&mut self) -> &mut Value {
        &mut self.maintenance["status"]
    }
}

fn failed<T>() -> Observation<T> {
    Observation::Failed { kind: FailureKind::Timeout, detail: "no response within 15s".into(), at: now() }
}

fn finding(status: &str) -> Value {
    json!({"gate": "longhorn-volumes", "status": status, "reason": "LonghornRebuilding", "message": "volume pvc-1"})
}

const ENTRY: &str =
    r#"{"nodeID":"worker1","metadata":{"unschedulable":true},"created":"2026-11-30T00:00:00Z","TTL":0}"#;

type Row = (&'static str, fn(&mut Case), &'static str);

/// Each row breaks one precondition of an allow.
const DENIED: &[Row] = &[
    (
        "a second active record",
        |c| {
            let mut other = c.maintenance.clone();
            other["metadata"]["name"] = json!("worker2-b-1");
            c.others = vec![other];
        },
        "worker2 has two active Maintenances, worker2-a-1 and worker2-b-1; cancel one",
    ),
    ("no record", |c| c.maintenance = Value::Null, "reboot request for worker2 received; no run is planned yet"),
    (
        "an ended record only",
        |c| c.status()["phase"] = json!("Failed"),
        "reboot request for worker2 received; no run is planned yet",
    ),
    (
        "another action",
        |c| c.maintenance["spec"]["action"] = json!("pod"),
        "worker2 is under maintenance with action pod",
    ),
    (
        "an unknown action",
        |c| c.maintenance["spec"]["action"] = json!("x"),
        "worker2 is under maintenance with action x",
    ),
    ("withdrawn", |c| c.status()["kured"]["closing"] = json!({"epoch": 2}), "worker2: its grant was withdrawn"),
    (
        "no grant",
        |c| c.status()["intent"] = Value::Null,
        "worker2 is drained and waiting for kured's first query after the cordon",
    ),
    (
        "no grant, already queried",
        |c| {
            c.status()["intent"] = Value::Null;
            let last_query = json!({"at": ago(60), "answer": "maint: no", "epoch": 1, "source": "kured"}).to_string();
            c.maintenance["metadata"]["annotations"]["maint.dev/asked"] = json!(last_query);
        },
        "worker2 is drained and waiting for a grant",
    ),
    (
        "no grant, blocked",
        |c| {
            c.status()["intent"] = Value::Null;
            c.status()["findings"] = json!([finding("warn"), finding("block")]);
        },
        "worker2 is drained and waiting: longhorn-volumes LonghornRebuilding (volume pvc-1)",
    ),
    (
        "expired",
        |c| c.status()["intent"]["validUntil"] = json!(ago(0)),
        "worker2: its grant expired at 2026-11-30T01:00:00Z",
    ),
    (
        "expires in transit",
        |c| c.status()["intent"]["validUntil"] = json!(ago(-2)),
        "worker2: its grant expired at 2026-11-30T01:00:02Z",
    ),
    (
        "an invalid time",
        |c| c.status()["intent"]["validUntil"] = json!("soon"),
        "worker2: status.intent.validUntil `soon` is not a valid time",
    ),
    (
        "too long",
        |c| c.status()["intent"]["validUntil"] = json!(ago(-36)),
        "worker2: clock skew: its grant lasts until 2026-11-30T01:00:36Z, but this replica's time is \
         2026-11-30T01:00:00Z",
    ),
    (
        "another boot",
        |c| c.status()["intent"]["bootId"] = json!("boot-old"),
        "worker2 has rebooted since its grant was issued",
    ),
    (
        "no boot",
        |c| {
            c.status()["intent"]["bootId"] = json!("");
            c.node["status"]["nodeInfo"]["bootID"] = json!("");
        },
        "worker2 has rebooted since its grant was issued",
    ),
    ("another node", |c| c.node["metadata"]["uid"] = json!("u-new"), "worker2 has been replaced since its run started"),
    (
        "a record that lost its node",
        |c| c.status()["node"] = Value::Null,
        "worker2 has been replaced since its run started",
    ),
    ("uncordoned", |c| c.node["spec"]["unschedulable"] = json!(false), "worker2 is no longer cordoned by its run"),
    ("not marked", |c| c.node["metadata"]["annotations"] = json!({}), "worker2 is no longer cordoned by its run"),
    (
        "marked for another",
        |c| c.node["metadata"]["annotations"]["maint.dev/owner"] = json!(r#"{"maintenance":"u-2","term":3}"#),
        "worker2 is no longer cordoned by its run",
    ),
    (
        "a mark that cannot be read",
        |c| c.node["metadata"]["annotations"]["maint.dev/owner"] = json!("u-1"),
        "worker2 is no longer cordoned by its run",
    ),
    (
        "committed by the lock",
        |c| c.lock = Some(ENTRY.replace("worker1", "worker2")),
        "worker2 already holds kured's lock and is committed to its reboot",
    ),
    (
        "committed, expired",
        |c| c.lock = Some(ENTRY.replace("worker1", "worker2").replace(":0}", ":1}")),
        "worker2 already holds kured's lock and is committed to its reboot",
    ),
    (
        "committed in the multi format",
        |c| {
            c.args = vec!["--concurrency=2"];
            c.lock = Some(format!(r#"{{"maxOwners":2,"locks":[{ENTRY},{}]}}"#, ENTRY.replace("worker1", "worker2")));
        },
        "worker2 already holds kured's lock and is committed to its reboot",
    ),
    (
        "maint holds the lock",
        |c| {
            c.lock =
                Some(ENTRY.replace("worker1", "maint:worker2").replace(":0}", r#":0,"maint":{"maintenance":"u-1"}}"#));
        },
        "maint holds kured's lock (maint:worker2)",
    ),
    (
        "maint holds the lock for another run",
        |c| {
            c.lock =
                Some(ENTRY.replace("worker1", "maint:worker1").replace(":0}", r#":0,"maint":{"maintenance":"u-2"}}"#));
        },
        "maint holds kured's lock for another run (maint:worker1)",
    ),
    (
        "a malformed lock",
        |c| c.lock = Some("worker2".into()),
        "DaemonSet kube-system/kured lock is not valid JSON: expected value at line 1 column 1",
    ),
    (
        "an invalid concurrency",
        |c| c.args = vec!["--concurrency=many"],
        "DaemonSet kube-system/kured: --concurrency has invalid value `many`: expected an integer",
    ),
    (
        "halted",
        |c| c.control = json!({"halt": r#"{"by":"anna","reason":"new switch","since":"2026-11-30T00:00:00Z"}"#}),
        "halted by anna (self-reported name): new switch",
    ),
    (
        "a halt that cannot be read",
        |c| c.control = json!({"halt": "yes"}),
        "ConfigMap maint-control: halt is not a valid halt document: expected value at line 1 column 1; run \
         `maint unhalt`",
    ),
    (
        "on hold",
        |c| c.node["metadata"]["annotations"]["maint.dev/hold"] = json!(r#"{"by":"anna","reason":"disk"}"#),
        "worker2 is on hold",
    ),
    (
        "a hold that cannot be read",
        |c| c.node["metadata"]["annotations"]["maint.dev/hold"] = json!("yes"),
        "annotation maint.dev/hold of worker2 is not a valid hold document: expected value at line 1 column 1; \
         run `maint release worker2`",
    ),
    (
        "cancelled",
        |c| c.maintenance["spec"]["cancel"] = json!({"by": "anna", "at": ago(1)}),
        "worker2: cancelled by anna (self-reported name)",
    ),
    ("superseded", |c| c.maintenance["spec"]["supersededBy"] = json!("worker2-x"), "worker2: superseded by worker2-x"),
    (
        "being deleted",
        |c| c.maintenance["metadata"]["deletionTimestamp"] = json!(ago(1)),
        "worker2: its Maintenance is being deleted",
    ),
    (
        "observe",
        |c| c.mode = Mode::Observe,
        "observe mode: reboot request for worker2 received, but no run starts automatically",
    ),
    (
        "an approval that has lapsed",
        |c| {
            c.mode = Mode::Approve;
            c.maintenance["spec"]["approved"] = json!({"by": "anna", "at": ago(60)});
            *c.status() = json!({"phase": "Pending", "approval": {"valid": false}});
        },
        "approve mode: worker2 is waiting for `maint approve worker2-a-1`",
    ),
    (
        "Pending",
        |c| {
            c.status()["phase"] = json!("Pending");
            c.status()["findings"] = json!([finding("unknown")]);
        },
        "worker2 is waiting: longhorn-volumes LonghornRebuilding (volume pvc-1)",
    ),
    (
        "Pending, by its message",
        |c| {
            c.status()["phase"] = json!("Pending");
            c.status()["message"] = json!("waits: worker1 goes first");
        },
        "worker2 is waiting: worker1 goes first",
    ),
    ("no status yet", |c| *c.status() = Value::Null, "worker2 is queued"),
    (
        "Cordoning",
        |c| c.status()["phase"] = json!("Cordoning"),
        "worker2 is being cordoned and will be drained before it reboots",
    ),
    (
        "Draining",
        |c| {
            c.status()["phase"] = json!("Draining");
            c.status()["drain"] = json!({"left": 3});
        },
        "worker2 is being drained, 3 pods left",
    ),
    (
        "Returning",
        |c| *c.status() = json!({"phase": "Returning"}),
        "worker2 is committed to its reboot and has not returned yet",
    ),
    (
        "Verifying",
        |c| c.status()["phase"] = json!("Verifying"),
        "worker2 has returned and is being verified (Verifying)",
    ),
    ("Settling", |c| c.status()["phase"] = json!("Settling"), "worker2 has returned and is being verified (Settling)"),
    (
        "Held",
        |c| c.status()["phase"] = json!("Held"),
        "worker2 is Held and needs operator action: maint show worker2-a-1",
    ),
    (
        "an unknown phase",
        |c| c.status()["phase"] = json!("Later"),
        "worker2 is Held and needs operator action: maint show worker2-a-1",
    ),
    (
        "BackingOut",
        |c| {
            c.status()["phase"] = json!("BackingOut");
            c.status()["message"] = json!("the drain took too long");
        },
        "worker2 is being rolled back: the drain took too long",
    ),
    (
        "no such node",
        |c| c.node["metadata"]["name"] = json!("worker3"),
        "node worker2 not found; kured's --node-id must be the node name",
    ),
    (
        "the node is unreadable",
        |c| c.facts = Some(|facts| facts.nodes = failed()),
        "cannot read the node: no response within 15s",
    ),
    (
        "the halt is unreadable",
        |c| c.facts = Some(|facts| facts.config_maps = failed()),
        "cannot read ConfigMap maint-control: no response within 15s",
    ),
    (
        "the lock is unreadable",
        |c| c.facts = Some(|facts| facts.daemon_sets = failed()),
        "cannot read DaemonSets: no response within 15s",
    ),
    (
        "no kured",
        |c| c.facts = Some(|facts| facts.daemon_sets = valid(&[])),
        "cannot find kured's lock: no DaemonSet runs kured",
    ),
];

#[test]
fn denies_when_a_precondition_fails() {
    for (row, change, expected) in DENIED {
        let mut case = Case::default();
        change(&mut case);
        let decision = case.decide();
        assert_eq!(decision.message(), QueryDecision::deny(expected).message(), "{row}");
        assert_ne!(decision, QueryDecision::Allow, "{row}");
    }
}

#[test]
fn allows_when_all_preconditions_hold() {
    let rows: &[(&str, fn(&mut Case))] = &[
        ("as it is", |_| {}),
        ("ended records beside it", |c| {
            let mut ended = c.maintenance.clone();
            ended["status"]["phase"] = json!("Succeeded");
            c.others = vec![ended];
        }),
        ("another node has the lock", |c| c.lock = Some(ENTRY.into())),
        ("an empty list of holders", |c| {
            c.args = vec!["--concurrency=2"];
            c.lock = Some(r#"{"maxOwners":2,"locks":[]}"#.into());
        }),
        ("a manual run in any mode", |c| {
            c.maintenance["spec"]["trigger"] = json!("manual");
            c.mode = Mode::Observe;
        }),
        ("approved", |c| {
            c.mode = Mode::Approve;
            c.status()["approval"] = json!({"valid": true});
        }),
        ("an expired halt", |c| {
            let halt = json!({"by": "a", "reason": "b", "since": ago(60), "until": ago(1)}).to_string();
            c.control = json!({"halt": halt});
        }),
        ("a moment before its end", |c| c.status()["intent"]["validUntil"] = json!(ago(-3))),
    ];
    for (row, change) in rows {
        let mut case = Case::default();
        change(&mut case);
        assert_eq!(case.decide(), QueryDecision::Allow, "{row}");
    }
}

#[test]
fn a_repeated_grant_needs_the_lock_of_the_node() {
    let rows: &[(fn(&mut Case), Option<&str>)] = &[
        (|_| {}, None),
        (|c| c.lock = None, Some("worker2 no longer holds kured's lock")),
        (|c| c.lock = Some(ENTRY.into()), Some("worker2 no longer holds kured's lock")),
        (|c| c.node["spec"]["unschedulable"] = json!(false), Some("worker2 is no longer cordoned by its run")),
        (|c| c.status()["intent"]["bootId"] = json!("old"), Some("worker2 has rebooted since its grant was issued")),
        (
            |c| c.maintenance["metadata"]["deletionTimestamp"] = json!(ago(1)),
            Some("worker2: its Maintenance is being deleted"),
        ),
        (|c| c.status()["intent"] = Value::Null, Some("worker2 is committed to its reboot and has not returned yet")),
    ];
    for (change, denial) in rows {
        let mut case = Case { lock: Some(ENTRY.replace("worker1", "worker2")), ..Case::default() };
        case.status()["phase"] = json!("Returning");
        change(&mut case);
        assert_eq!(case.decide(), denial.map_or(QueryDecision::Allow, QueryDecision::deny));
    }
}

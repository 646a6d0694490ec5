//! Tests of the verdict after a removal during a drain of worker2, with one change.

use serde_json::{Value, json};

use super::*;
use crate::config::Settings;
use crate::facts::{Facts, FailureKind, Lease};
use crate::gates::testing::{ago, known, kured_daemon_set, node, now};
use crate::testing::{absent, failed, pod};

const GUIDE: &str = "maint explain removed-during-a-run";
const UNTAINT: &str = "kubectl taint node worker1 maint.dev/reboot-pending:PreferNoSchedule-";
const UNCORDON: &str = "kubectl uncordon worker2";
const DISOWN: &str = "kubectl annotate node worker2 maint.dev/owner-";
const FINALIZE: &str = r#"kubectl patch maintenance run --type=merge -p '{"metadata":{"finalizers":[]}}'"#;
const UNLOCK: &str = "maint lock release --holder maint:worker2 --yes --daemon-set kube-system/kured";
const ALL: &[&str] = &[UNTAINT, UNCORDON, DISOWN, FINALIZE, UNLOCK];

struct Cluster {
    other: Value,
    target: Value,
    kured: Value,
    run: Option<Value>,
    presence: Presence,
    lease: Observation<Lease>,
    /// Changes the facts after they were built.
    edit: fn(&mut Facts),
}

impl Cluster {
    fn removed() -> Self {
        let (mut other, mut target) = (node("worker1"), node("worker2"));
        other["spec"]["taints"] = json!([{"key": "maint.dev/reboot-pending", "effect": "PreferNoSchedule"}]);
        target["spec"]["unschedulable"] = json!(true);
        target["metadata"]["managedFields"] =
            json!([{"manager": "maint", "fieldsV1": {"f:spec": {"f:unschedulable": {}}}}]);
        target["metadata"]["annotations"] = json!({"maint.dev/owner": r#"{"maintenance":"u","term":1}"#});
        let run = json!({
            "apiVersion": "maint.dev/v1alpha1", "kind": "Maintenance",
            "metadata": {"name": "run", "uid": "u", "finalizers": [FINALIZER], "deletionTimestamp": ago(5)},
            "spec": {"nodeName": "worker2", "scope": "reboot", "action": "pod", "trigger": "manual"},
            "status": {"phase": "Draining", "reboots": true, "node": {"bootIdBefore": target["status"]["nodeInfo"]["bootID"]}},
        });
        let (kured, presence) = (kured_daemon_set(), Presence::Absent);
        let mut cluster = Self { other, target, kured, run: Some(run), presence, lease: absent(), edit: |_| {} };
        cluster.lock("maint:worker2");
        cluster
    }

    fn lock(&mut self, holder: &str) {
        self.set_lock(&json!({"nodeID": holder, "created": ago(60), "TTL": 0}).to_string());
    }

    fn set_lock(&mut self, text: &str) {
        self.kured["metadata"]["annotations"] = json!({"weave.works/kured-node-lock": text});
    }

    fn run(&mut self) -> &mut Value {
        self.run.as_mut().expect("a run")
    }

    fn enter(&mut self, phase: &str) {
        self.run()["status"]["phase"] = json!(phase);
    }

    fn reboot(&mut self) {
        self.enter("Returning");
        self.target["status"]["nodeInfo"]["bootID"] = json!("next");
    }

    fn switch_off(&mut self) {
        self.target["status"]["conditions"][0]["status"] = json!("Unknown");
    }

    fn problem(&self) -> Option<HealthEntry> {
        let runs = Vec::from_iter(self.run.clone());
        let mut facts = Facts {
            nodes: known(&[self.other.clone(), self.target.clone()]),
            daemon_sets: known(std::slice::from_ref(&self.kured)),
            maintenances: if runs.is_empty() { absent() } else { known(&runs) },
            own_pods: known(&[]),
            released_pods: known(&[]),
            ..Facts::default()
        };
        (self.edit)(&mut facts);
        let maintenances: Vec<Maintenance> = serde_json::from_value(json!(runs)).expect("Maintenances");
        let input = HealthInput {
            facts: &facts,
            lease: &self.lease,
            maintenances: &maintenances,
            reports: &[],
            errors: &[],
            settings: &Settings::default(),
            now: now(),
        };
        after_removal(&input, &self.presence).map(|mut health| health.problems.remove(0))
    }
}

type Change = fn(&mut Cluster);

fn problem_after(change: Change) -> Option<HealthEntry> {
    let mut cluster = Cluster::removed();
    change(&mut cluster);
    cluster.problem()
}

/// Each row has a change, the commands, and a part of the details.
fn check(rows: &[(&str, Change, &[&str], &str)]) {
    for (name, change, commands, detail) in rows {
        let problem = problem_after(*change).expect(name);
        assert_eq!(problem.next.command.line(), commands.join(" && "), "{name}");
        assert!(problem.details.join("\n").contains(detail), "{name}: {:#?}", problem.details);
    }
}

#[test]
#[rustfmt::skip]
fn a_service_that_is_down_or_unreadable_is_not_removed() {
    let rows: &[(&str, Change)] = &[
        ("it has a Deployment or a binding", |c| c.presence = Presence::Here),
        ("the search failed", |c| c.presence = Presence::Unknown("forbidden".to_owned())),
        ("another namespace", |c| c.presence = Presence::Elsewhere(vec!["ops".to_owned()])),
        ("the Lease is unreadable", |c| c.lease = failed(FailureKind::Timeout)),
        ("a replica still runs", |c| c.edit = |facts| facts.own_pods = known(&[pod("maint-0")])),
        ("the replicas are unreadable", |c| c.edit = |facts| facts.own_pods = failed(FailureKind::Forbidden)),
    ];
    for (name, change) in rows {
        assert_eq!(problem_after(*change), None, "{name}");
    }
}

#[test]
fn a_complete_removal_is_not_a_missing_leader() {
    let mut cluster = Cluster::removed();
    (cluster.other, cluster.target, cluster.run) = (node("worker1"), node("worker2"), None);
    cluster.lock("worker1");
    for (url, is_queried) in [("http://maint.ops/kured/$(KURED_NODE_ID)", true), ("http://prometheus", false)] {
        cluster.kured["spec"]["template"]["spec"]["containers"][0]["args"] = json!([format!("--prometheus-url={url}")]);
        let problem = cluster.problem().expect("a problem");
        assert!(problem.kind == ProblemKind::NoLeader && problem.summary.starts_with("NOT INSTALLED"), "{problem:?}");
        assert_eq!(problem.details.join("\n").contains("kured still queries maint"), is_queried, "{url}");
    }
}

#[test]
fn nothing_is_released_while_a_reboot_may_be_under_way() {
    const OFFERED: &str =
        "worker2 may be rebooting, so leave its cordon and kured's lock: run run has allowed its action";
    const UNKNOWN: &str = "a node may be rebooting";
    check(&[
        (
            "an intent",
            |c| {
                c.enter("Acting");
                c.run()["status"]["intent"] = json!({"bootId": "b", "at": ago(5), "validUntil": ago(1)});
            },
            &[UNTAINT],
            OFFERED,
        ),
        (
            "a withdrawn offer",
            |c| {
                c.enter("Cancelled");
                c.run()["status"]["offeredAt"] = json!(ago(5));
            },
            &[UNTAINT],
            OFFERED,
        ),
        ("committed", |c| c.enter("Returning"), &[UNTAINT], OFFERED),
        ("held on the same boot", |c| c.enter("Held"), &[UNTAINT], OFFERED),
        ("a phase of a later release", |c| c.enter("Flashing"), &[UNTAINT], OFFERED),
        (
            "no boot ID",
            |c| {
                c.reboot();
                c.run()["status"]["node"] = json!({});
            },
            &[UNTAINT],
            OFFERED,
        ),
        (
            "down",
            |c| {
                c.reboot();
                c.switch_off();
            },
            &[UNTAINT],
            "it is not Ready",
        ),
        (
            "down without a record",
            |c| {
                c.run = None;
                c.switch_off();
            },
            &[UNTAINT],
            "it is not Ready",
        ),
        ("kured has the lock", |c| c.lock("worker2"), &[UNTAINT], "kured holds its lock for it"),
        (
            "and there is no record",
            |c| {
                c.run = None;
                c.lock("worker2");
            },
            &[UNTAINT],
            "kured holds its lock for it",
        ),
        ("an invalid lock", |c| c.set_lock("x"), &[UNTAINT], UNKNOWN),
        ("no DaemonSets", |c| c.edit = |facts| facts.daemon_sets = failed(FailureKind::Timeout), &[UNTAINT], UNKNOWN),
        ("no runs", |c| c.edit = |facts| facts.maintenances = failed(FailureKind::Timeout), &[UNTAINT], UNKNOWN),
        ("no nodes", |c| c.edit = |facts| facts.nodes = failed(FailureKind::Timeout), &[GUIDE], UNKNOWN),
    ]);
}

#[test]
fn the_commands_remove_only_what_is_maints() {
    const DELETE: &str = "kubectl delete maintenance run --ignore-not-found";
    const KEEP: &str = r#"kubectl patch maintenance run --type=merge -p '{"metadata":{"finalizers":["a/b"]}}'"#;
    const INCLUDE: [&str; 2] = [
        "kubectl label node worker2 node.kubernetes.io/exclude-from-external-load-balancers-",
        "kubectl annotate node worker2 maint.dev/excluded-from-load-balancers-",
    ];
    check(&[
        ("in the drain", |_| {}, ALL, "run run of worker2 stopped in phase Draining"),
        ("back", Cluster::reboot, ALL, "worker2 has rebooted and is not verified"),
        (
            "back from kured",
            |c| {
                c.reboot();
                c.lock("worker2");
            },
            &[UNTAINT, UNCORDON, DISOWN, FINALIZE],
            "is cordoned by maint",
        ),
        (
            "back from a restart",
            |c| {
                c.enter("Verifying");
                c.run()["status"]["reboots"] = json!(false);
                c.run()["status"]["returnedAt"] = json!(ago(5));
            },
            ALL,
            "phase Verifying",
        ),
        ("no CRD", |c| c.run = None, &[UNTAINT, UNCORDON, DISOWN, UNLOCK], "maint:worker2 holds kured's lock"),
        (
            "the CRD stays",
            |c| c.run()["metadata"]["deletionTimestamp"] = Value::Null,
            &[UNTAINT, UNCORDON, DISOWN, FINALIZE, DELETE, UNLOCK],
            "",
        ),
        (
            "another finalizer",
            |c| c.run()["metadata"]["finalizers"] = json!(["a/b", FINALIZER]),
            &[UNTAINT, UNCORDON, DISOWN, KEEP, UNLOCK],
            "",
        ),
        (
            "a user's cordon",
            |c| c.target["metadata"]["managedFields"][0]["manager"] = json!("kubectl"),
            &[UNTAINT, DISOWN, FINALIZE, UNLOCK],
            "and stays",
        ),
        (
            "on hold",
            |c| c.target["metadata"]["annotations"]["maint.dev/hold"] = json!("yes"),
            &[UNTAINT, DISOWN, FINALIZE, UNLOCK],
            "and stays",
        ),
        (
            "skipped",
            |c| {
                c.target["metadata"]["annotations"]["maint.dev/hold"] =
                    json!(r#"{"by":"ops","reason":"","skip":true}"#);
            },
            ALL,
            "is cordoned by maint",
        ),
        ("a user's lock", |c| c.lock("manual"), &[UNTAINT, UNCORDON, DISOWN, FINALIZE], ""),
        (
            "excluded",
            |c| {
                c.target["metadata"]["annotations"]["maint.dev/excluded-from-load-balancers"] = json!("true");
                c.target["metadata"]["labels"]["node.kubernetes.io/exclude-from-external-load-balancers"] =
                    json!("true");
            },
            &[UNTAINT, INCLUDE[0], INCLUDE[1], UNCORDON, DISOWN, FINALIZE, UNLOCK],
            "excluded from external load balancers",
        ),
        (
            "a hook",
            |c| c.run()["status"]["hooks"] = json!([{"name": "ceph", "started": true, "post": {"state": "Waiting"}}]),
            ALL,
            "the post step of hook ceph has not passed",
        ),
        (
            "a sentinel",
            |c| c.run()["status"]["kured"] = json!({"sentinel": {"path": "/run/reboot-required", "askedAt": ago(5)}}),
            ALL,
            "may have the file /run/reboot-required",
        ),
    ]);
}

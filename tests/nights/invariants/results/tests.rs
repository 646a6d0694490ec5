//! Histories that `result-is-true` accepts and rejects.

use serde_json::{Value, json};

use crate::apiserver::ObjectKey;
use crate::cluster::needs::TRAEFIK_IMAGE;
use crate::invariants::testing::{HistoryBuilder, Row};

const NAMED: &str = "StatefulSet default/db has not recovered";
const INGRESSES: &str = "every Ingress of default/db was down for 1m";

fn pod(name: &str, node: &str, ready: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "Pod", "spec": {"nodeName": node},
        "metadata": {"name": name, "namespace": "default",
            "ownerReferences": [{"kind": "StatefulSet", "name": "db", "uid": "db", "controller": true}]},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": ready}]}})
}

fn stateful_set() -> Value {
    json!({"apiVersion": "apps/v1", "kind": "StatefulSet",
        "metadata": {"name": "db", "namespace": "default"}, "spec": {"replicas": 1}})
}

fn start_drain(history: &mut HistoryBuilder) {
    history
        .spec("n1", |spec| *spec = json!({"nodeName": "n1", "scope": "reboot", "action": "pod", "trigger": "manual"}));
    history.start("n1");
    history.record("n1", |status| status["phase"] = json!("Draining"));
}

/// Evicts the only pod of a StatefulSet, and waits for a minute.
fn evict(history: &mut HistoryBuilder, ready: &str) {
    history.seed("world", vec![stateful_set(), pod("db-0", "n1", ready)]);
    start_drain(history);
    history.evict("db-0", None);
    history.wait(60);
}

/// Ends the run with these texts in its result, its notification and its list of workloads.
fn end(history: &mut HistoryBuilder, [result, notification, listed]: [&str; 3]) {
    let entry = json!({"id": "a", "kind": "backed-out", "severity": "warning", "createdAt": "", "text": notification,
        "content": {"headline": notification.lines().next()}});
    history.record("n1", |status| {
        *status = json!({"phase": "Cancelled", "message": result, "outbox": [entry], "unrecovered": [{"message": listed}]});
    });
}

fn leave_down(history: &mut HistoryBuilder, texts: [&str; 3]) {
    evict(history, "True");
    end(history, texts);
}

fn report(history: &mut HistoryBuilder, seconds: i64, unknown: i64) {
    evict(history, "True");
    history.seed("world", vec![pod("db-1", "n2", "True")]);
    history.wait(30);
    let workload = json!({"namespace": "default", "name": "db", "seconds": seconds, "unknownSeconds": unknown});
    history.record("n1", |status| {
        *status = json!({"phase": "Succeeded", "downtime": {"complete": true, "workloads": [workload]}});
    });
}

/// A run evicts the only pod, and reports no downtime. The StatefulSet is gone at the end, and maybe at the start.
fn evict_last_pod(history: &mut HistoryBuilder, is_deleted_before: bool) {
    let key = ObjectKey::new("apps", "statefulsets", "default", "db");
    history.seed("world", vec![stateful_set(), pod("db-0", "n1", "True")]);
    if is_deleted_before {
        history.remove("user", &key);
    }
    start_drain(history);
    history.evict("db-0", None);
    history.wait(60);

    if !is_deleted_before {
        history.remove("user", &key);
    }
    history.record("n1", |status| *status = json!({"phase": "Succeeded", "downtime": {"complete": true}}));
}

/// The replacement is Ready for one step, 20 seconds before the run ends.
fn flicker(history: &mut HistoryBuilder, ready_again: bool) {
    evict(history, "True");
    history.seed("world", vec![pod("db-1", "n2", "True")]);
    set_ready(history, "db-1", "False");
    history.wait(20);
    if ready_again {
        set_ready(history, "db-1", "True");
    }
    end(history, [""; 3]);
}

fn set_ready(history: &mut HistoryBuilder, pod: &str, status: &str) {
    history.change_pod("world", pod, |pod| pod["status"]["conditions"][0]["status"] = json!(status));
}

fn crash(history: &mut HistoryBuilder) {
    let exit = json!([{"lastState": {"terminated": {"finishedAt": history.now()}}}]);
    history.change_pod("world", "db-1", |pod| {
        pod["status"]["conditions"][0]["status"] = json!("False");
        pod["status"]["containerStatuses"] = exit;
    });
    history.wait(20);
}

/// The run ends while the replacement is Ready after a crash, which may repeat.
fn end_after_crash(history: &mut HistoryBuilder, crashes_again: bool) {
    evict(history, "True");
    history.seed("world", vec![pod("db-1", "n2", "True")]);
    crash(history);
    set_ready(history, "db-1", "True");
    end(history, [""; 3]);
    history.wait(10);
    if crashes_again {
        crash(history);
    }
}

/// The only pod of the StatefulSet is on another node, and breaks during the drain.
fn break_elsewhere(history: &mut HistoryBuilder, notification: &str) {
    history.seed("world", vec![stateful_set(), pod("db-0", "n2", "True")]);
    history.wait(60);
    start_drain(history);
    set_ready(history, "db-0", "False");
    history.wait(60);
    end(history, ["", notification, ""]);
}

/// The same pod crashes, maybe not for the first time. The run does not name it.
fn crash_elsewhere(history: &mut HistoryBuilder, has_crashed_before: bool) {
    history.seed("world", vec![stateful_set(), pod("db-1", "n2", "True")]);
    history.wait(60);
    if has_crashed_before {
        crash(history);
        set_ready(history, "db-1", "True");
    }

    start_drain(history);
    crash(history);
    history.wait(40);
    end(history, [""; 3]);
}

/// A run succeeds with this result, after a reboot from kubelet v1.34.3 to `version`.
fn reboot_into(history: &mut HistoryBuilder, version: &str, result: &str) {
    let boot = |history: &mut HistoryBuilder, boot_id: &str, version: &str| {
        let info = json!({"bootID": boot_id, "kubeletVersion": version});
        history.edit("world", "n1", |node| node["status"]["nodeInfo"] = info);
    };
    boot(history, "before", "v1.34.3");
    start_drain(history);
    boot(history, "after", version);
    history.record("n1", |status| {
        *status = json!({"phase": "Succeeded", "message": result, "node": {"bootIdBefore": "before", "bootIdAfter": "after"}});
    });
}

/// Moves the only pod of an application with this image, and ends the run with this result and notification.
fn move_image(history: &mut HistoryBuilder, image: &str, [result, notification]: [&str; 2]) {
    let with_image = |name, node| {
        let mut pod = pod(name, node, "True");
        pod["spec"]["containers"] = json!([{"name": "main", "image": image}]);
        pod
    };
    history.seed("world", vec![stateful_set(), with_image("db-0", "n1")]);
    start_drain(history);
    history.evict("db-0", None);
    history.wait(60);
    history.seed("world", vec![with_image("db-1", "n2")]);
    history.wait(30);

    let entry = json!({"id": "a", "kind": "finished", "severity": "info", "createdAt": "", "text": notification});
    history.record("n1", |status| *status = json!({"phase": "Succeeded", "message": result, "outbox": [entry]}));
}

pub const RESULT_IS_TRUE: &[Row] = &[
    ("the Ingresses are named", false, |history| move_image(history, TRAEFIK_IMAGE, [INGRESSES; 2])),
    ("the result omits them", true, |history| move_image(history, TRAEFIK_IMAGE, ["", INGRESSES])),
    ("the notification omits them", true, |history| move_image(history, TRAEFIK_IMAGE, [INGRESSES, ""])),
    ("another application has none", true, |history| move_image(history, "db:1", [INGRESSES; 2])),
    ("a new kubelet is named", false, |history| reboot_into(history, "v1.34.4", "kubelet v1.34.3 -> v1.34.4")),
    ("a new kubelet is omitted", true, |history| reboot_into(history, "v1.34.4", "")),
    ("the same kubelet", false, |history| reboot_into(history, "v1.34.3", "")),
    ("the same kubelet is called new", true, |history| reboot_into(history, "v1.34.3", "kubelet v1.34.3 -> v1.34.4")),
    ("named everywhere", false, |history| leave_down(history, [NAMED; 3])),
    ("not in the result", true, |history| leave_down(history, ["", NAMED, NAMED])),
    ("not in the notification", true, |history| leave_down(history, [NAMED, "", NAMED])),
    ("not in the health verdict", true, |history| leave_down(history, [NAMED, NAMED, ""])),
    ("not in the headline", true, |history| leave_down(history, [NAMED, &format!("done\n{NAMED}"), NAMED])),
    ("no downtime of what was deleted before the run", false, |history| evict_last_pod(history, true)),
    ("no downtime of what was deleted at its end", true, |history| evict_last_pod(history, false)),
    ("Ready for one step", true, |history| flicker(history, false)),
    ("Ready again at the end", false, |history| flicker(history, true)),
    ("Ready between two crashes", true, |history| end_after_crash(history, true)),
    ("Ready after its last crash", false, |history| end_after_crash(history, false)),
    ("broken elsewhere, and in the headline", false, |history| break_elsewhere(history, NAMED)),
    ("broken elsewhere, and in a later line", true, |history| break_elsewhere(history, &format!("done\n{NAMED}"))),
    ("its first crash elsewhere is not named", true, |history| crash_elsewhere(history, false)),
    ("the run starts between two crashes elsewhere", false, |history| crash_elsewhere(history, true)),
    ("forgotten later", true, |history| {
        leave_down(history, [NAMED; 3]);
        end(history, [NAMED, NAMED, ""]);
    }),
    ("the next node starts", true, |history| {
        leave_down(history, [NAMED; 3]);
        history.start("n2");
    }),
    ("deleted before the next node starts", false, |history| {
        leave_down(history, [NAMED; 3]);
        history.remove("outside", &ObjectKey::new("apps", "statefulsets", "default", "db"));
        history.start("n2");
    }),
    ("broken before", false, |history| {
        evict(history, "False");
        end(history, [""; 3]);
    }),
    ("the right time", false, |history| report(history, 61, 0)),
    ("an unknown time", false, |history| report(history, 0, 90)),
    ("no time", true, |history| report(history, 0, 0)),
    ("too little time", true, |history| report(history, 40, 10)),
    ("too much time", true, |history| report(history, 70, 0)),
];

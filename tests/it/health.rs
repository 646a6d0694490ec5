//! Tests that `status`, `doctor` and `report` agree on the health of a cluster, and the doctor's API requests.

use maint_core::api::names::LABEL_OWN_PODS;
use serde_json::{Value, json};

use crate::api::{Api, MAINTENANCES, REPORTS};

const OTHER_KUBELET_PATH: &str = "GET /api/v1/nodes/maint-doctor.invalid/proxy/maint-doctor";
const REVIEWS: &str = "POST /apis/authorization.k8s.io/v1/subjectaccessreviews";
const OWN_REVIEWS: &str = "POST /apis/authorization.k8s.io/v1/selfsubjectaccessreviews";

fn allowed(allowed: bool) -> Value {
    json!({"status": {"allowed": allowed}})
}

/// An installation with one replica, after a quiet night.
fn installed(ready: &str, state: &Value) -> Api {
    let replica = json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": "maint-0", "namespace": "maint", "labels": {LABEL_OWN_PODS.0: LABEL_OWN_PODS.1}},
        "spec": {"serviceAccountName": "maint"},
        "status": {
            "phase": "Running", "conditions": [{"type": "Ready", "status": ready}],
            "containerStatuses": [{"restartCount": 0, "state": state}],
        },
    });
    let report = json!({
        "apiVersion": "maint.dev/v1alpha1", "kind": "MaintenanceReport",
        "metadata": {"name": "window-night-2026-11-30", "creationTimestamp": "2026-11-30T04:30:00Z"},
        "spec": {"kind": "window", "window": {"opening": "night-2026-11-30", "startsAt": "", "endsAt": ""}},
        "status": {"verdict": "quiet"},
    });
    let api = Api::new().with_leader().with_objects([replica, report]);
    api.with_response(REVIEWS, 201, allowed(true)).refuse(OTHER_KUBELET_PATH, 403, "the policy denied the request")
}

fn healthy() -> Api {
    installed("True", &json!({}))
}

#[test]
fn status_doctor_and_report_agree() {
    let failed = json!({
        "apiVersion": "maint.dev/v1alpha1", "kind": "Maintenance", "metadata": {"name": "worker1-a"},
        "spec": {"nodeName": "worker1", "scope": "reboot", "action": "kured", "trigger": "manual"},
        "status": {"phase": "Failed", "outcome": "DrainDeadline", "stepStartedAt": "2999-01-01T00:00:00Z"},
    });
    let crashing = installed("False", &json!({"waiting": {"reason": "CrashLoopBackOff"}}));
    let rows = [
        (healthy(), [0, 0, 0], ""),
        (healthy().with_run(&failed), [5, 3, 5], "maint reboot worker1"),
        (crashing, [3, 3, 3], "kubectl -n maint logs maint-0"),
    ];
    for (api, codes, command) in rows {
        for (subcommand, code) in ["status", "doctor", "report"].into_iter().zip(codes) {
            let run = api.maint(&[subcommand]);
            assert!(run.code == code && run.stdout.contains(command), "{run}");
            assert!(code == 0 || !run.stdout.starts_with('√'), "{run}");
        }
        let document: Value = serde_json::from_str(&api.maint(&["status", "-o", "json"]).stdout).expect("JSON");
        assert_eq!(document["health"]["problems"][0]["next"]["command"].as_str().unwrap_or_default(), command);
        assert_eq!(api.maint(&["report", "night-2026-11-30"]).code, 0, "a named report stands alone");
    }
}

#[test]
fn a_problem_that_a_run_left_is_shown_while_it_lasts() {
    let run = json!({
        "apiVersion": "maint.dev/v1alpha1", "kind": "Maintenance", "metadata": {"name": "worker1-a"},
        "spec": {"nodeName": "worker1", "scope": "reboot", "action": "kured", "trigger": "manual"},
        "status": {
            "phase": "Succeeded", "outcome": "Proven", "stepStartedAt": "2020-01-01T00:00:00Z",
            "regressions": [{"gate": "attachments", "object": "VolumeAttachment csi-1"}],
        },
    });
    let stale = json!({
        "apiVersion": "storage.k8s.io/v1", "kind": "VolumeAttachment",
        "metadata": {"name": "csi-1"}, "status": {"attached": true},
        "spec": {"attacher": "a", "nodeName": "deleted", "source": {"persistentVolumeName": "data"}},
    });
    for attachments in [vec![stale], Vec::new()] {
        let lasts = !attachments.is_empty();
        let status = healthy().with_run(&run).with_objects(attachments).maint(&["status"]);
        let parts = ["DEGRADED since the run of worker1", "maint explain VolumeAttachmentStale"];
        assert!(status.code == 0 && parts.iter().all(|part| status.stdout.contains(part) == lasts), "{status}");
    }
}

#[test]
fn the_lack_of_a_sweep_report_is_no_error() {
    let run = healthy().maint(&["report", "sweep"]);
    assert!(run.code == 0 && run.stdout.starts_with("the service has reported no broken path"), "{run}");
}

#[test]
fn the_doctor_reviews_the_access_of_the_service() {
    let api = healthy();
    let run = api.maint(&["doctor"]);
    for part in ["the service has its permissions", "the CRDs have every field", "Kubernetes v1.34.4"] {
        assert!(run.stdout.contains(part), "{run}");
    }
    let user_for = |subresource: &str| {
        let mut reviews = api.writes().into_iter().map(|(_, review)| review["spec"].clone());
        reviews.find(|spec| spec["resourceAttributes"]["subresource"] == subresource).expect("a review")["user"].clone()
    };
    assert_eq!(user_for("eviction"), "system:serviceaccount:maint:maint");
    assert_eq!(user_for("proxy"), "system:serviceaccount:maint:maint-probe");

    let refused = |user: &str| healthy().refuse(REVIEWS, 403, &format!("User \"{user}\" cannot create resource"));
    let rows = [
        (healthy().with_response(REVIEWS, 201, allowed(false)), "the service may not "),
        (refused("anna"), "RBAC was not checked"),
        (
            refused("system:serviceaccount:maint:maint").with_response(OWN_REVIEWS, 201, allowed(true)),
            "has its permissions",
        ),
    ];
    for (api, part) in rows {
        let run = api.maint(&["doctor"]);
        assert!(run.stdout.contains(part), "{run}");
    }
}

#[test]
fn the_doctor_warns_if_the_probe_may_request_any_path() {
    let rows = [
        (404, "no node", Some("does not confine the probe")),
        (403, "the policy denied the request", None),
        (403, "User \"anna\" cannot impersonate resource \"serviceaccounts\"", Some("was not checked")),
        (500, "a webhook failed", Some("could not be checked")),
    ];
    for (code, response, warning) in rows {
        let run = healthy().refuse(OTHER_KUBELET_PATH, code, response).maint(&["doctor"]);
        let expected = format!("admission policy maint-probe {}", warning.unwrap_or_default());
        assert_eq!(run.stdout.contains(&expected), warning.is_some(), "{run}");
    }
}

#[test]
fn suggested_commands_reach_the_same_cluster() {
    let crashing = installed("False", &json!({"waiting": {"reason": "CrashLoopBackOff"}}));
    crashing.with(|kubeconfig| {
        let run = crate::support::maint(&["status", "--kubeconfig", kubeconfig]);
        assert!(run.stdout.contains(&format!("kubectl --kubeconfig {kubeconfig} -n maint logs")), "{run}");
    });
}

#[test]
fn a_file_from_the_environment_is_not_repeated_in_suggested_commands() {
    let (_folder, path) = crate::support::folder(&[("maint.toml", "")]);
    let arguments = ["plan", "worker2", "--from", crate::support::DUMP, "--scope", "service-restart"];
    let run = crate::support::maint_with(&arguments, &[("MAINT_CONFIG", &format!("{path}/maint.toml"))]);
    assert!(run.stdout.contains("to create one: maint run worker2 --scope service-restart -- COMMAND"), "{run}");
}

#[test]
fn the_steps_of_init_and_a_quoted_line_do_not_get_the_file() {
    let line = "mode = 'bad' # see maint status";
    let (_folder, path) = crate::support::folder(&[("empty.toml", ""), ("bad.toml", line)]);
    let with = |file: &str, arguments: &[&str]| {
        let options = ["--from", crate::support::DUMP, "--config", &format!("{path}/{file}")];
        crate::support::maint(&[arguments, &options].concat())
    };
    let init = with("empty.toml", &["init", "--values"]);
    assert!(init.stderr.contains("maint doctor") && !init.stderr.contains("empty.toml doctor"), "{init}");
    let doctor = with("bad.toml", &["doctor"]);
    assert!(doctor.stderr.contains(line), "{doctor}");
}

#[test]
fn the_doctor_checks_an_empty_cluster_before_the_installation() {
    let empty = |may: bool| {
        let without =
            |api: Api, path: &str| api.with_response(&format!("GET {path}"), 404, json!("404 page not found"));
        [MAINTENANCES, REPORTS].into_iter().fold(Api::new(), without).with_response(OWN_REVIEWS, 201, allowed(may))
    };
    let rows: [(bool, &[&str], i32, &str); 3] = [
        (true, &["doctor", "--pre"], 0, "INSTALLABLE"),
        (false, &["doctor", "--pre"], 3, "you may not create "),
        (true, &["doctor"], 3, "maint is not installed"),
    ];
    for (may, arguments, code, part) in rows {
        let run = empty(may).maint(arguments);
        assert!(run.code == code && run.stdout.contains(part), "{run}");
    }
}

#[test]
fn a_pod_away_from_its_data_fails_the_status_and_is_accepted_by_the_name_of_its_node() {
    let maintenance = |name: &str, status: Value| {
        json!({
            "apiVersion": "maint.dev/v1alpha1", "kind": "Maintenance", "metadata": {"name": name}, "status": status,
            "spec": {"nodeName": "worker1", "scope": "reboot", "action": "kured", "trigger": "manual"},
        })
    };
    let command = "kubectl -n shop patch deployment web -p '{}'";
    let away = json!([{"reason": "PodAwayFromData", "object": "Deployment shop/web", "message": "it has moved",
        "remedy": {"advice": "Pin it", "command": command}}]);

    // In a run that has not ended, the same command would accept an unverified node.
    for (phase, code) in [("Cancelled", 0), ("Verifying", 6)] {
        let api = healthy()
            .with_run(&maintenance("worker1-a", json!({"phase": phase, "unrecovered": away})))
            .with_run(&maintenance("worker1-b", json!({"phase": "Pending"})));
        let status = api.maint(&["status"]);
        assert!(status.code == 5 && status.stdout.contains(command), "{status}");
        assert_eq!(status.stdout.contains("maint resume worker1-a --accept"), code == 0, "{status}");

        let resume = api.maint(&["resume", "worker1", "--accept"]);
        assert_eq!((resume.code, resume.stdout.starts_with("worker1-a: accepted")), (code, code == 0), "{resume}");
    }
}

//! Tests the names that subcommands record.

use serde_json::{Value, json};

use crate::api::{Api, CONFIG_MAPS};

const REVIEW: &str = "POST /apis/authentication.k8s.io/v1/selfsubjectreviews";
/// Later than the local clock, so that every command is dated at this time.
const STARTED: &str = "2999-01-01T00:00:00Z";

/// A document that the last write stored in `maint-control`.
fn document(api: &Api, key: &str) -> Value {
    let (_, body) = api.writes().pop().expect("a write");
    serde_json::from_str(body["data"][key].as_str().expect("a text")).expect("JSON")
}

#[test]
fn documents_have_the_username_beside_the_given_name() {
    let rows: [(&[&str], &str, &str); 5] = [
        (&["halt"], "halt", "oidc:anna"),
        (&["halt", "--as", "carl"], "halt", "carl"),
        (&["unhalt"], "unhalt", "oidc:anna"),
        (&["breaker", "reset", "--as", "carl"], "breaker-reset", "carl"),
        (&["pre-delete", "--timeout-seconds", "0"], "halt", "helm uninstall"),
    ];
    for (arguments, key, by) in rows {
        let api = Api::new();
        let run = api.maint(arguments);
        let found = document(&api, key);
        assert_eq!((&found["by"], &found["username"]), (&json!(by), &json!("oidc:anna")), "{run}");
    }
}

#[test]
fn a_halt_does_not_depend_on_the_username() {
    for code in [403, 404, 500] {
        let api = Api::new().refuse(REVIEW, code, "no");
        let run = api.maint(&["halt"]);
        assert!(run.code == 0 && run.stderr.contains("your name is recorded as self-reported"), "{run}");
        let halt = document(&api, "halt");
        assert_eq!((&halt["by"], halt.get("username")), (&json!("anna@desk"), None));
    }
    let api = Api::new().refuse(&format!("PATCH {CONFIG_MAPS}/maint-control"), 422, "denied by a policy");
    let run = api.maint(&["halt"]);
    assert_eq!((run.code, api.writes().len(), document(&api, "halt").get("username")), (1, 2, None), "{run}");
}

#[test]
fn a_command_keeps_nothing_of_the_one_that_it_replaces() {
    let held = json!({
        "apiVersion": "maint.dev/v1alpha1", "kind": "Maintenance", "metadata": {"name": "held"},
        "spec": {
            "nodeName": "worker1", "scope": "reboot", "action": "pod", "trigger": "manual",
            "resume": {"by": "ben", "at": STARTED, "accept": true, "verified": {"username": "ben", "at": STARTED}},
        },
        "status": {"phase": "Held", "stepStartedAt": STARTED},
    });
    let at = "2999-01-01T00:00:01Z";
    let rows =
        [(Api::new(), json!({"username": "oidc:anna", "at": at})), (Api::new().refuse(REVIEW, 403, "no"), Value::Null)];
    for (api, verified) in rows {
        let api = api.with_run(&held);
        let run = api.maint(&["resume", "held", "--as", "carl"]);
        let expected =
            json!({"by": "carl", "at": at, "verified": verified, "accept": null, "failed": null, "exitCode": null});
        assert_eq!((run.code, &api.writes()[0].1["spec"]["resume"]), (0, &expected), "{run}");
    }
}

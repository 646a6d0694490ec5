//! Tests `maint notify test` and the validation of receivers. The simulator and the real nodes have a leader that responds.

use crate::api::{Api, CONFIG_MAPS};
use crate::support::{folder, maint};

#[test]
fn a_test_without_a_leader_times_out() {
    let api = Api::new();
    let run = api.maint(&["notify", "test", "--timeout", "1s"]);
    assert!(run.code == 7 && run.stderr.contains("the leader did not respond within 1s"), "{run}");
    let writes = api.writes();
    let [(line, body)] = writes.as_slice() else { panic!("{writes:?}") };
    assert_eq!(*line, format!("PATCH {CONFIG_MAPS}/maint-control"));
    assert!(body["data"]["notify-test"].as_str().is_some_and(|request| request.contains("oidc:anna")), "{body}");
}

#[test]
fn a_test_needs_the_role_of_an_operator() {
    let api = Api::new().refuse(&format!("PATCH {CONFIG_MAPS}/maint-control"), 403, "forbidden");
    let run = api.maint(&["notify", "test"]);
    assert!(run.code == 1 && run.stderr.contains("maint-operator"), "{run}");
}

#[test]
fn an_invalid_template_is_a_configuration_error() {
    let text = "[[notify.webhook]]\nname = 'pager'\nurl_env = 'U'\ntemplate = '{\"a\": {{ txet }}}'\n";
    let (_folder, path) = folder(&[("maint.toml", text)]);
    let run = maint(&["config", "check", &format!("{path}/maint.toml")]);
    assert!(run.code == 1 && run.stderr.contains("receiver `pager`: invalid template: undefined value"), "{run}");
}

//! Tests `maint windows`.

use crate::support::{DUMP, assert_run, folder, maint};

const TEXT: &str = r#"
mode = "auto"
max_nodes_per_window = 2

[[windows]]
name = "nightly"
days = ["mon", "tue", "wed", "thu"]
start = "23:30"
end = "04:30"
zone = "Europe/Berlin"

[[windows]]
name = "weekend"
days = ["sat"]
start = "22:00"
duration = "8h"
zone = "UTC"
"#;

#[test]
fn open_closed_and_never() {
    let (_folder, path) = folder(&[("maint.toml", TEXT)]);
    let config = format!("{path}/maint.toml");
    let at = |time: &str| maint(&["windows", "--config", &config, "--at", time]).without(&path);
    // The last Saturday of October 2026. Berlin's clocks go back that night at 01:00Z, and UTC is unaffected.
    assert_run!("windows_closed", at("2026-10-24T12:00:00Z"));
    assert_run!("windows_open", at("2026-10-22T23:00:07Z"));
    assert_run!("windows_never", maint(&["windows", "--at", "2026-10-24T12:00:00Z"]));
}

#[test]
fn as_json() {
    let (_folder, path) = folder(&[("maint.toml", TEXT)]);
    let config = format!("{path}/maint.toml");
    let mut run = maint(&["windows", "--config", &config, "--at", "2026-10-22T23:00:07Z", "-o", "json"]).without(&path);
    let document: serde_json::Value = serde_json::from_str(&run.stdout).expect("one document");
    run.stdout = run.stdout.replace(document["generatedAt"].as_str().expect("a time"), "NOW");
    assert_run!("windows_json", run);
}

#[test]
fn defaults_to_the_system_clock() {
    let run = maint(&["windows"]);
    assert_eq!(run.code, 0, "{run}");
    assert!(run.stdout.contains("(local clock)\n"), "{run}");
    let odd = maint(&["windows", "--at", "tomorrow"]);
    assert_eq!(odd.code, 2, "{odd}");
}

#[test]
fn plan_has_no_latest_start_in_a_window_that_is_always_open() {
    let text = "mode = 'auto'\nwindows = [{ name = 'always', cron = '@daily', end = '24:00', zone = 'UTC' }]";
    let (_folder, path) = folder(&[("maint.toml", text)]);
    let run = maint(&["plan", "worker2", "--from", DUMP, "--config", &format!("{path}/maint.toml")]);
    assert!(run.stdout.contains("window always is open\n"), "{run}");
}

//! Runs the shipped alert rules in a real Prometheus, with the guide's route and inhibit rule in a real Alertmanager.

use std::net::TcpListener;
use std::time::Duration;

use maint_engine::runtime::Clock;
use serde_json::{Value, json};

use super::alertmanager::Alertmanager;
use super::manual::block;
use super::prometheus::{Pages, Prometheus, serve};
use crate::deploy::alert_rules;

const OWNERS_ALERTS: [&str; 3] = ["KubeNodeNotReady", "KubePodNotReady", "TargetDown"];

/// The owner's alerts fire for as long as any replica has shown a run, and without their usual delay.
fn rules() -> Value {
    let mut rules = alert_rules();
    let list = rules["groups"][0]["rules"].as_array_mut().expect("rules");
    for name in OWNERS_ALERTS {
        list.push(json!({"alert": name, "expr": "max(max_over_time(maint_run_phase[1h])) > 0"}));
    }
    rules
}

/// The guide's example, in a configuration that sends everything else to the owner.
fn config(owner: &TcpListener) -> String {
    let example = block("runbooks/guide/notifications.md", "inhibit_rules:");
    let mut config: Value = serde_saphyr::from_str(&example).expect("YAML");
    config["route"]["receiver"] = json!("owner");
    config["route"]["group_wait"] = json!("1s");
    config["route"]["group_interval"] = json!("1s");

    let url = format!("http://{}/", owner.local_addr().expect("an address"));
    config["receivers"] = json!([{"name": "null"}, {"name": "owner", "webhook_configs": [{"url": url}]}]);
    config.to_string()
}

/// The metrics of a leader whose only run is in this phase.
fn leader(phase: &str) -> String {
    let held = u8::from(phase == "Held");
    let series =
        format!("maint_run_phase{{phase=\"Returning\"}} {}\nmaint_run_phase{{phase=\"Held\"}} {held}", 1 - held);
    format!("maint_leader 1\n{series}\n# EOF\n")
}

/// The names of the alerts in the message that the owner gets within this time.
fn delivered(owner: &TcpListener, runtime: &tokio::runtime::Runtime, seconds: u64) -> Vec<String> {
    for _ in 0..seconds * 10 {
        if let Ok((stream, _)) = owner.accept() {
            return names_in_request(stream);
        }
        runtime.block_on(async { Clock::real().sleep(Duration::from_millis(100)).await });
    }
    Vec::new()
}

fn names_in_request(stream: std::net::TcpStream) -> Vec<String> {
    use std::io::BufRead as _;

    stream.set_read_timeout(Some(Duration::from_secs(30))).expect("a timeout");
    // The body is one line of JSON.
    let mut lines = std::io::BufReader::new(stream).lines().map(|line| line.expect("a line"));
    let body: Value = serde_json::from_str(&lines.find(|line| line.starts_with('{')).expect("a body")).expect("JSON");

    let alerts = body["alerts"].as_array().expect("alerts");
    let mut names =
        Vec::from_iter(alerts.iter().map(|alert| alert["labels"]["alertname"].as_str().expect("a name").to_owned()));
    names.sort();
    names
}

#[test]
#[ignore = "needs prometheus and prometheus-alertmanager"]
fn a_run_delivers_the_owners_alerts_only_once_it_is_held() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let owner = TcpListener::bind("127.0.0.1:0").expect("a port");
    owner.set_nonblocking(true).expect("a socket");
    let alertmanager = runtime.block_on(Alertmanager::with_config(&config(&owner)));

    let pages = Pages::default();
    let show = |replicas: [String; 2]| *pages.lock().expect("the pages") = replicas.into();
    let follower = || "maint_leader 0\n# EOF\n".to_owned();
    let targets = [serve(pages.clone(), 0), serve(pages.clone(), 1)];
    let prometheus = Prometheus::start(&targets, &rules(), &[alertmanager.url.trim_start_matches("http://")]);
    prometheus.wait_for("sum(up) == 2");

    let steps = [
        ("a run", [leader("Returning"), follower()]),
        ("no leader", [follower(), follower()]),
        ("another leader", [follower(), leader("Returning")]),
    ];
    for (step, replicas) in steps {
        show(replicas);
        // Silence proves nothing until Alertmanager has the alerts.
        let mut has_alerts = false;
        for _ in 0..20 {
            has_alerts = runtime.block_on(alertmanager.audible()).iter().any(|name| name == "TargetDown");
            assert_eq!(delivered(&owner, &runtime, 3), [""; 0], "{step}");
            if has_alerts {
                break;
            }
        }
        assert!(has_alerts, "{step}");
    }

    show([follower(), leader("Held")]);
    assert_eq!(delivered(&owner, &runtime, 60), OWNERS_ALERTS);
}

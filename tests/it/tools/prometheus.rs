//! Checks the alert rules with promtool, and the dashboard on a Prometheus that scrapes a simulated night.

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use maint_core::jiff::Timestamp;
use maint_engine::metrics::Metrics;
use maint_engine::runtime::Clock;
use maint_sim::demo::pace::Pace;
use maint_sim::demo::{self, Demo, DemoOutput, DemoScenario, Line, Outcome};
use regex::Regex;
use serde_json::{Value, json};

use crate::deploy::alert_rules;
use crate::support::{folder, root};
use crate::tidy::read_text;

/// Series as `NAME=VALUE`, or `NAME=START+STEP` for a value that grows each minute.
type Series = &'static [&'static str];

/// Each alert, series for which it fires, and series for which it stays silent. The time starts at 0.
const ALERTS: &[(&str, Series, Series)] = &[
    ("MaintAbsent", &["leader=0"], &["leader{pod='a'}=0", "leader{pod='b'}=1"]),
    ("MaintAbsent", &[], &["leader=1"]),
    ("MaintRunHeld", &["run_phase{phase='Held'}=1"], &["run_phase{phase='Held'}=0", "run_phase{phase='Draining'}=1"]),
    ("MaintRunInFlight", &["run_phase{phase='Draining'}=1"], &["run_phase{phase='Pending'}=1"]),
    (
        "MaintRunInFlight",
        &["run_phase{phase='Returning'}=1", "run_phase{phase='Held'}=0"],
        &["run_phase{phase='Returning'}=1", "run_phase{phase='Held'}=1"],
    ),
    (
        "MaintRunInFlight",
        &["run_phase{phase='Returning'}=1", "run_phase_since_timestamp_seconds{phase='Returning'}=0+60"],
        &["run_phase{phase='Returning'}=1", "run_phase_since_timestamp_seconds{phase='Returning'}=0"],
    ),
    (
        "MaintNodeNotBack",
        &["run_phase_since_timestamp_seconds{phase='Returning'}=0"],
        &[
            "run_phase_since_timestamp_seconds{phase='Returning'}=0+60",
            "run_phase_since_timestamp_seconds{phase='Pending'}=0",
        ],
    ),
    (
        "MaintTooManyNodesUnavailable",
        &["nodes_unavailable=2", "nodes_unavailable_limit=1"],
        &["nodes_unavailable=2", "nodes_unavailable_limit=2"],
    ),
    (
        "MaintNodeUnavailableTooLong",
        &["nodes_unavailable=1", "run_phase{phase='Pending'}=2", "run_phase{phase='Draining'}=0"],
        &["nodes_unavailable=1", "run_phase{phase='Draining'}=1"],
    ),
    ("MaintBreakerOpen", &["breaker_open=1"], &["breaker_open=0", "breaker_failed_runs=1"]),
    ("MaintRebootOverdue", &["reboots_overdue=1"], &["reboots_overdue=0", "reboot_backlog=3"]),
    (
        "MaintGateUnknown",
        &["gate_state{gate='alerts',state='unknown'}=1"],
        &["gate_state{gate='alerts',state='unknown'}=0", "gate_state{gate='alerts',state='block'}=1"],
    ),
    (
        "MaintGateBlockedLong",
        &["gate_block_since_timestamp_seconds{gate='alerts'}=-260000"],
        &[
            "gate_block_since_timestamp_seconds{gate='alerts'}=0",
            "gate_block_since_timestamp_seconds{gate='window'}=-260000",
        ],
    ),
    ("MaintMatrixBroken", &["matrix_broken=1"], &["matrix_broken=0"]),
    (
        "MaintPostCheckFailed",
        &["post_check_state{state='unknown'}=1"],
        &["post_check_state{state='running'}=1", "post_check_state{state='blocked'}=0"],
    ),
    ("MaintKuredLockStuck", &["kured_lock_stuck=1"], &["kured_lock_stuck=0", "kured_lock_held=1"]),
    ("MaintHalted", &["halted=1"], &["halted=0"]),
    ("MaintNotificationsFailing", &["notification_failing{receiver='a'}=1"], &["notification_failing{receiver='a'}=0"]),
    (
        "MaintNotificationsFailing",
        &["notification_oldest_age_seconds{receiver='a'}=0+60"],
        &["notification_oldest_age_seconds{receiver='a'}=30"],
    ),
    (
        "MaintReportMissing",
        &[
            "window_last_close_timestamp_seconds=5",
            "report_last_timestamp_seconds=2",
            "leader_since_timestamp_seconds=1",
        ],
        &[
            "window_last_close_timestamp_seconds=5",
            "report_last_timestamp_seconds=6",
            "leader_since_timestamp_seconds=1",
        ],
    ),
    (
        "MaintReportMissing",
        &["window_last_close_timestamp_seconds=5", "leader_since_timestamp_seconds=1"],
        &["window_last_close_timestamp_seconds=5", "leader_since_timestamp_seconds=9"],
    ),
    (
        "MaintCoreDNSReplicasLow",
        &["dns_healthy{gate='coredns-replicas'}=0"],
        &["dns_healthy{gate='coredns-replicas'}=1", "dns_healthy{gate='coredns-hpa'}=0"],
    ),
    (
        "MaintCoreDNSAutoscalerInactive",
        &["dns_healthy{gate='coredns-hpa'}=0"],
        &["dns_healthy{gate='coredns-replicas'}=0", "dns_healthy{gate='coredns-hpa'}=1"],
    ),
];

fn rule_test(alert: &str, series: Series, fires: bool) -> Value {
    let input = |text: &&str| {
        let (name, value) = text.rsplit_once('=').expect("a value");
        let step = if value.contains('+') { "" } else { "+0" };
        json!({"series": format!("maint_{name}"), "values": format!("{value}{step}x1500")})
    };
    let expr = format!("count(ALERTS{{alertname='{alert}', alertstate='firing'}}) or vector(0)");
    let at = if alert == "MaintHalted" { "25h" } else { "7h" };
    let check = |at, fires: bool| json!({"expr": expr, "eval_time": at, "exp_samples": [{"value": u8::from(fires)}]});
    let series: Vec<Value> = series.iter().map(input).collect();
    let mut checks = vec![check(at, fires)];
    // It must inhibit other alerts before they are sent. The others wait until their cause has lasted.
    if alert != "MaintRunInFlight" {
        checks.push(check("0m", false));
    }
    json!({"interval": "1m", "input_series": series, "promql_expr_test": checks})
}

/// No replica leads from minute 4 to minute 11, as while the only server reboots. The run ends in minute 16.
fn change_of_leader() -> Value {
    let series = json!([
        {"series": "maint_run_phase{pod='a', phase='Acting'}", "values": "1x3 stale"},
        {"series": "maint_run_phase{pod='b', phase='Verifying'}", "values": "_x12 1x3 0x20"},
    ]);
    let expr = "count(ALERTS{alertname='MaintRunInFlight', alertstate='firing'}) or vector(0)";
    let mut checks = Vec::new();
    for minute in 0..30 {
        let fires = u8::from(minute < 26);
        checks.push(json!({"expr": expr, "eval_time": format!("{minute}m"), "exp_samples": [{"value": fires}]}));
    }
    json!({"interval": "1m", "input_series": series, "promql_expr_test": checks})
}

#[test]
#[ignore = "needs promtool"]
fn each_alert_fires_and_stays_silent() {
    let rules = alert_rules();
    for rule in rules["groups"][0]["rules"].as_array().expect("rules") {
        assert!(ALERTS.iter().any(|(alert, ..)| rule["alert"] == *alert), "{} has no test", rule["alert"]);
    }
    let both = |(alert, firing, silent): &(&str, Series, Series)| {
        [rule_test(alert, firing, true), rule_test(alert, silent, false)]
    };
    let tests: Vec<Value> = ALERTS.iter().flat_map(both).chain([change_of_leader()]).collect();
    let tests = json!({"rule_files": ["rules.yaml"], "evaluation_interval": "2m", "tests": tests});
    let (_folder, path) = folder(&[("rules.yaml", &rules.to_string()), ("tests.yaml", &tests.to_string())]);
    let output = Command::new("promtool").args(["test", "rules", "tests.yaml"]).current_dir(path).output();
    let output = output.expect("promtool runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
}

/// A Prometheus on loopback, which is killed on drop.
pub(super) struct Prometheus {
    process: Child,
    address: String,
    _folder: tempfile::TempDir,
}

impl Prometheus {
    pub(super) fn start(targets: &[String], rules: &Value, alertmanagers: &[&str]) -> Self {
        let config = json!({
            "global": {"scrape_interval": "200ms", "evaluation_interval": "500ms"},
            "scrape_configs": [{"job_name": "maint", "static_configs": [{"targets": targets}]}],
            "rule_files": ["rules.yaml"],
            "alerting": {"alertmanagers": [{"static_configs": [{"targets": alertmanagers}]}]},
        });
        let (folder, path) = folder(&[("config.yaml", &config.to_string()), ("rules.yaml", &rules.to_string())]);
        let address = TcpListener::bind("127.0.0.1:0").and_then(|free| free.local_addr()).expect("a port").to_string();
        let process = Command::new("prometheus")
            .args([format!("--config.file={path}/config.yaml"), format!("--storage.tsdb.path={path}/data")])
            .args([format!("--web.listen-address={address}"), "--rules.alert.resend-delay=2s".to_owned()])
            .stderr(Stdio::null())
            .spawn()
            .expect("prometheus runs");
        Self { process, address, _folder: folder }
    }

    /// Whether a query had a result at any time in the last ten minutes.
    fn has_data(&self, query: &str) -> bool {
        let query = format!("last_over_time(({query})[10m:200ms])");
        let arguments = ["query", "instant", "--format=json", &format!("http://{}", self.address), &query];
        let output = Command::new("promtool").args(arguments).output().expect("promtool runs");
        serde_json::from_slice::<Vec<Value>>(&output.stdout).is_ok_and(|series| !series.is_empty())
    }

    pub(super) fn wait_for(&self, query: &str) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().expect("a runtime");
        let found = (0..120).any(|_| {
            runtime.block_on(async { Clock::real().sleep(Duration::from_millis(500)).await });
            self.has_data(query)
        });
        assert!(found, "no data for {query}");
    }
}

impl Drop for Prometheus {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// The latest metrics of each replica.
pub(super) type Pages = Arc<Mutex<Vec<String>>>;

/// Serves the metrics of one replica until the tests end, and returns the address.
pub(super) fn serve(pages: Pages, replica: usize) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    let respond = move |mut stream: TcpStream| {
        let _ = stream.read(&mut [0; 4096]);
        let page = pages.lock().expect("the pages").get(replica).cloned().unwrap_or_else(|| "# EOF\n".to_owned());
        let _ = write!(stream, "HTTP/1.0 200 OK\r\nContent-Type: {}\r\n\r\n{page}", Metrics::CONTENT_TYPE);
    };
    #[expect(clippy::disallowed_methods, reason = "a server for the test, outside the simulation")]
    std::thread::spawn(move || listener.incoming().flatten().for_each(respond));
    address
}

struct Exporter<'a>(&'a Demo<'a>, Pages);

impl DemoOutput for Exporter<'_> {
    fn line(&mut self, _: &Line) -> std::io::Result<()> {
        Ok(())
    }

    fn live(&mut self, at: Timestamp, _: &str) -> std::io::Result<()> {
        if at.as_second() % 10 == 0 {
            *self.1.lock().expect("the pages") = self.0.metrics();
        }
        Ok(())
    }

    async fn finished(&mut self, _: &Outcome) -> std::io::Result<()> {
        // The next poll sees the window's report.
        maint_sim::clock::sleep(Duration::from_secs(90)).await;
        *self.1.lock().expect("the pages") = self.0.metrics();
        Ok(())
    }
}

#[test]
#[ignore = "needs prometheus"]
fn every_dashboard_query_has_data_after_a_night() {
    let pages = Pages::default();
    let prometheus = Prometheus::start(&[serve(pages.clone(), 0), serve(pages.clone(), 1)], &json!({}), &[]);
    prometheus.wait_for("sum(up) == 2");
    demo::runtime().expect("a runtime").block_on(async {
        let start = "2026-11-30T02:00:00Z".parse().expect("a time");
        let night = Demo::new(DemoScenario::named("smooth").expect("a scenario"), start, Pace::Speed(100.0), None);
        Box::pin(night.run(&mut Exporter(&night, pages.clone()))).await.expect("the night ends");
    });
    prometheus.wait_for("maint_runs_total{result='Succeeded'} == 3 and on () maint_report_last_timestamp_seconds");
    let dashboard = read_text(&root().join("deploy/monitoring/dashboard.json"));
    let dashboard: Value = serde_json::from_str(&dashboard).expect("JSON");
    for panel in dashboard["panels"].as_array().expect("panels") {
        for target in panel["targets"].as_array().expect("queries") {
            assert!(prometheus.has_data(target["expr"].as_str().expect("a query")), "{}: {target}", panel["title"]);
        }
    }
    // The rule tests make up their series, so check that the service exports them.
    for name in Regex::new(r"maint_\w+").expect("a pattern").find_iter(&alert_rules().to_string()) {
        assert!(prometheus.has_data(name.as_str()), "an alert uses {}, which was never exported", name.as_str());
    }
}

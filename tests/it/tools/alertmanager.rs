//! Sends alerts and silences to a real Alertmanager on loopback.

use std::net::TcpListener;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use http::Method;
use maint_core::api::v1alpha1::{Content, OutboxEntry};
use maint_core::config::{HttpAuth, Settings};
use maint_core::report::delivery::Attempt;
use maint_core::report::silences::Target;
use maint_engine::client::HttpFetch;
use maint_engine::notify::{Notification, NotificationSender as _, OutboxOwner, Silences, receivers};
use maint_engine::runtime::Clock;
use serde_json::{Value, json};

use crate::support::folder;

/// An Alertmanager without clustering, which is killed on drop.
pub(super) struct Alertmanager {
    process: Child,
    pub(super) url: String,
    http: HttpFetch,
    _folder: tempfile::TempDir,
}

impl Alertmanager {
    async fn start() -> Self {
        Self::with_config("route: {receiver: none}\nreceivers: [{name: none}]\n").await
    }

    pub(super) async fn with_config(config: &str) -> Self {
        let (folder, path) = folder(&[("config.yaml", config)]);
        let address = TcpListener::bind("127.0.0.1:0").and_then(|free| free.local_addr()).expect("a port");
        let process = Command::new("prometheus-alertmanager")
            .args([format!("--config.file={path}/config.yaml"), format!("--storage.path={path}/data")])
            .args([format!("--web.listen-address={address}"), "--cluster.listen-address=".to_owned()])
            .stderr(Stdio::null())
            .spawn()
            .expect("prometheus-alertmanager runs");
        let started = Self { process, url: format!("http://{address}"), http: HttpFetch::default(), _folder: folder };
        for _ in 0..300 {
            let ready =
                started.http.send(Method::GET, &format!("{}/-/ready", started.url), &HttpAuth::default(), None).await;
            if ready.is_ok_and(|(status, _)| status == 200) {
                return started;
            }
            Clock::real().sleep(Duration::from_millis(100)).await;
        }
        panic!("Alertmanager did not become ready");
    }

    async fn call(&self, method: Method, path: &str, body: Option<&Value>) -> Vec<Value> {
        let url = format!("{}/api/v2/{path}", self.url);
        let (status, body) = self.http.send(method, &url, &HttpAuth::default(), body).await.expect("a response");
        assert_eq!(status, 200, "{path}: {}", String::from_utf8_lossy(&body));
        serde_json::from_slice(&body).unwrap_or_default()
    }

    /// The sorted names of the firing alerts that are not silenced.
    pub(super) async fn audible(&self) -> Vec<String> {
        let alerts = self.call(Method::GET, "alerts?silenced=false", None).await;
        let mut names: Vec<String> =
            alerts.iter().map(|alert| alert["labels"]["alertname"].as_str().expect("a name").to_owned()).collect();
        names.sort();
        names
    }

    fn settings(&self) -> Settings {
        let url = &self.url;
        let text = format!(
            "cluster_name = 'home'\nalerts = {{alertmanager = '{url}', silences.enabled = true}}\n\
             notify.alertmanager = [{{name = 'am', url = '{url}'}}]"
        );
        Settings::parse(&text, "f").expect("valid")
    }
}

impl Drop for Alertmanager {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn entry(id: &str, kind: &str, severity: &str, resolves: &[&str]) -> OutboxEntry {
    let resolves = resolves.iter().map(ToString::to_string).collect();
    OutboxEntry {
        id: id.to_owned(),
        kind: kind.to_owned(),
        severity: severity.to_owned(),
        content: Some(Content { headline: format!("news {id}"), resolves, ..Content::default() }),
        created_at: Clock::real().now().into(),
        ..OutboxEntry::default()
    }
}

#[tokio::test]
#[ignore = "needs prometheus-alertmanager"]
async fn alerts_fire_and_resolve() {
    let alertmanager = Alertmanager::start().await;
    let receiver = receivers(&alertmanager.settings()).remove(0);
    // Each notification, whether the run is still open, and the alerts that fire afterward.
    let steps: [(OutboxEntry, bool, &[&str]); 6] = [
        (entry("1", "held", "critical", &[]), true, &["MaintHeld"]),
        (entry("2", "held", "critical", &["1"]), true, &["MaintHeld"]),
        (entry("3", "incident", "warning", &[]), true, &["MaintHeld", "MaintIncident"]),
        (entry("4", "held", "info", &["2"]), true, &["MaintIncident"]),
        (entry("5", "held", "critical", &[]), true, &["MaintHeld", "MaintIncident"]),
        (entry("6", "backed-out", "warning", &[]), false, &["MaintBackedOut"]),
    ];
    let mut outbox = Vec::new();
    for (entry, open, expected) in steps {
        outbox.push(entry.clone());
        let owner = OutboxOwner { node: Some("n1".to_owned()), open };
        let notification =
            Notification { record: "n1-a".to_owned(), owner, entry, outbox: outbox.clone(), renewal: None };
        assert_eq!(receiver.post(&notification, Clock::real().now()).await, Attempt::Delivered(None));
        assert_eq!(alertmanager.audible().await, expected, "after {}", notification.entry.id);
    }
    let alert = alertmanager.call(Method::GET, "alerts", None).await.remove(0);
    let labels = json!({
        "alertname": "MaintBackedOut", "app": "maint", "cluster": "home", "namespace": "maint", "node": "n1",
        "record": "n1-a", "severity": "warning",
    });
    assert_eq!((&alert["labels"], &alert["annotations"]["summary"]), (&labels, &json!("home: news 6")));
}

#[tokio::test]
#[ignore = "needs prometheus-alertmanager"]
async fn silences_cover_the_target_and_never_maint() {
    let alertmanager = Alertmanager::start().await;
    let (settings, now) = (alertmanager.settings(), Clock::real().now());
    let alerts = json!([
        {"labels": {"alertname": "KubeNodeNotReady", "node": "n1.lan"}},
        {"labels": {"alertname": "TargetDown", "instance": "n1.lan:9100"}},
        {"labels": {"alertname": "Ipv4", "instance": "10.0.0.2:9100"}},
        {"labels": {"alertname": "Ipv6", "instance": "[fd00::2]:9100"}},
        {"labels": {"alertname": "Ipv6", "instance": "fd00::2"}},
        {"labels": {"alertname": "OtherIpv4", "instance": "10.0.0.21:9100"}},
        {"labels": {"alertname": "OtherIpv6", "instance": "fd00::2:9100"}},
        {"labels": {"alertname": "OtherNode", "node": "n1-lan"}},
        {"labels": {"alertname": "MaintHeld", "node": "n1.lan"}},
        {"labels": {"alertname": "OwnByLabel", "app": "maint", "node": "n1.lan"}},
    ]);
    alertmanager.call(Method::POST, "alerts", Some(&alerts)).await;
    // Each step has a new leader, which knows nothing about the earlier ones.
    let sync = async |node: Option<&str>, seconds: u64| {
        let silences = Silences::default();
        let at = now + Duration::from_secs(seconds);
        let addresses = ["10.0.0.2", "fd00::2"].map(|address| address.parse().expect("an address")).into();
        silences.set("n1-a", node.map(|name| Target { name: name.to_owned(), addresses }), at);
        silences.sync(&settings, at).await.expect("synchronized");
        let mut found = alertmanager.call(Method::GET, "silences", None).await;
        found.sort_by_key(|silence| silence["comment"].to_string());
        found
    };
    let created = sync(Some("n1.lan"), 0).await;
    assert_eq!(alertmanager.audible().await, ["MaintHeld", "OtherIpv4", "OtherIpv6", "OtherNode", "OwnByLabel"]);
    let renewed = sync(Some("n1.lan"), 60).await;
    assert_eq!((created.len(), renewed.len()), (2, 2), "{renewed:?}");
    for (before, after) in created.iter().zip(&renewed) {
        assert!(before["id"] == after["id"] && before["endsAt"].as_str() < after["endsAt"].as_str(), "{after}");
    }
    sync(None, 61).await;
    assert_eq!(alertmanager.audible().await.len(), 10);
}

//! A correct kured configuration and the matching maint settings.

use std::time::Duration;

use maint_core::config::{Mode, Settings};
use serde_json::{Value, json};

use crate::apiserver::http::Inner;
use crate::apiserver::{ObjectKey, object};
use crate::fakes::kured::objects::{self, Form};
use crate::fakes::kured::settings::Settings as Flags;
use crate::views::KURED_LOCK;

/// Namespace of kured.
const NAMESPACE: &str = "kube-system";
/// The part of `--prometheus-url` before the node name.
const URL: &str = "http://maint.maint/kured/";
/// When the window opens and closes.
const WINDOW: (&str, &str) = ("02:04", "02:30");

/// The expected duration of a run.
const EXPECTED_SECONDS: i64 = 300;

/// A period of one minute, a drain timeout, and maint as the Prometheus URL.
pub fn flags() -> Flags {
    Flags {
        period: Duration::from_secs(60),
        drain_timeout: Duration::from_secs(60),
        annotate_nodes: true,
        prometheus_url: Some(format!("{URL}{{node}}")),
        ..Flags::default()
    }
}

/// Gives kured the selector with which its drain evicts no pod.
pub fn leave_pods(flags: &mut Flags) {
    maint_core::kured::DRAIN_SELECTOR.clone_into(&mut flags.drain_pod_selector);
}

/// The DaemonSet that holds the lock.
pub fn daemon_set_key() -> ObjectKey {
    ObjectKey::new("apps", "daemonsets", NAMESPACE, objects::NAME)
}

/// kured's DaemonSet with these flags.
pub fn daemon_set(flags: &Flags) -> Value {
    let mut args = vec![
        format!("--period={}s", flags.period.as_secs()),
        format!("--drain-timeout={}s", flags.drain_timeout.as_secs()),
        format!("--concurrency={}", flags.concurrency),
        format!("--prometheus-url={URL}$(KURED_NODE_ID)"),
    ];
    if flags.annotate_nodes {
        args.push("--annotate-nodes".to_owned());
    }
    if !flags.lock_ttl.is_zero() {
        args.push(format!("--lock-ttl={}s", flags.lock_ttl.as_secs()));
    }
    if !flags.drain_delay.is_zero() {
        args.push(format!("--drain-delay={}s", flags.drain_delay.as_secs()));
    }
    if !flags.drain_pod_selector.is_empty() {
        args.push(format!("--drain-pod-selector={}", flags.drain_pod_selector));
    }
    args.extend(flags.pod_selectors.iter().map(|selector| format!("--blocking-pod-selector={selector}")));
    for (flag, labels) in [("pre", &flags.pre_labels), ("post", &flags.post_labels)] {
        args.extend(labels.iter().map(|(key, value)| format!("--{flag}-reboot-node-labels={key}={value}")));
    }
    let version = format!("1.{}.{}", flags.version.minor, flags.version.patch);
    let mut set = objects::daemonset(Form::Manifest, NAMESPACE, &version, &args);
    // The probe of kured's chart.
    set["spec"]["template"]["spec"]["containers"][0]["readinessProbe"] =
        json!({"httpGet": {"path": "/metrics", "port": "metrics"}, "initialDelaySeconds": 30});
    // The API server adds this to every DaemonSet (k8s.io/kubernetes pkg/apis/apps/v1/conversion.go), so the
    // annotations map always exists.
    object::annotate(&mut set, "deprecated.daemonset.template.generation", "1");
    set
}

/// Auto mode with a Monday window for all three nodes. Every simulation starts on a Monday.
pub fn settings() -> Settings {
    let (start, end) = WINDOW;
    let text = format!(
        "expected_duration_seconds = {EXPECTED_SECONDS}\nwindows = [{{ name = \"night\", days = [\"mon\"], start = \"{start}\", end = \"{end}\", zone = \"UTC\" }}]"
    );
    let mut settings = crate::installation::defaults::quick(Settings::default());
    settings.mode = Mode::Auto;
    // A parse error leaves no window, which makes the scenario fail.
    settings.windows = Settings::parse(&text, "scenario").map_or_default(|parsed| parsed.windows);
    settings.max_nodes_per_window = 3;
    settings.expected_duration_seconds = EXPECTED_SECONDS;
    // Three kured periods, plus one for a late poll.
    settings.run.handover_timeout_seconds = 240;
    settings.run.return_timeout_seconds = 300;
    settings
}

/// Sets the initial value of kured's lock.
pub fn hold_lock(inner: &mut Inner, text: &str) {
    inner.store.edit(&daemon_set_key(), |set| object::annotate(set, KURED_LOCK, text));
}

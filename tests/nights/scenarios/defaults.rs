//! The settings of the scenarios, and additions to the healthy cluster.

use maint_core::config::{PodAction, Settings};
pub use maint_sim::installation::defaults::{add_stuck_pod, controllers, healthy, mark_verified, quick, timing};

use super::Scenario;

/// Adds workers. Pods stay on the servers.
#[cfg(test)]
pub(crate) fn add_workers(inner: &mut crate::apiserver::http::Inner, workers: &[&str], now: jiff::Timestamp) {
    use serde_json::json;

    use crate::cluster::fixture;

    for (name, host) in workers.iter().zip(10..) {
        let mut node = fixture::node(name, &format!("10.0.0.{host}"), false, &format!("boot-of-{name}"), now);
        node["metadata"]["labels"]["topology.kubernetes.io/zone"] = json!(&name[..1]);
        node["spec"]["taints"] = json!([{"key": "dedicated", "effect": "NoSchedule"}]);
        inner.store.seed(node, now);
    }
    mark_verified(inner, workers, now);
}

/// maint's settings for a scenario: the defaults with shorter waits.
pub fn settings(scenario: &Scenario) -> Settings {
    let mut settings = quick(Settings::default());
    settings.action.pod = pod_action();
    // These scenarios compare the result of one run. The kured and rounds families enable the monitor.
    (settings.monitor.post_check, settings.monitor.sweep_seconds) = (false, 0);
    (scenario.configure)(&mut settings);
    settings
}

/// The settings that allow privileged pods.
pub fn pod_action() -> PodAction {
    PodAction { enabled: true, image: "sim@sha256:00".to_owned(), ..PodAction::default() }
}

//! A fake HorizontalPodAutoscaler controller for an idle cluster. It enforces `minReplicas` and is otherwise inactive
//! without metrics.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::fixture::METRICS_SERVER;
use super::{ClusterEvent, Write};
use crate::apiserver::object::At as _;
use crate::apiserver::{ObjectKey, Store, object};
use crate::views::label;

/// `--horizontal-pod-autoscaler-sync-period`
const PERIOD: Duration = Duration::from_secs(15);
/// A new metrics server reports nothing before its second scrape.
const WARM_UP: SignedDuration = SignedDuration::from_secs(30);

/// Reconciles all autoscalers.
pub fn reconcile(store: &Store, now: Timestamp) -> Vec<Write> {
    let mut writes = vec![Write::Later(PERIOD, ClusterEvent::Autoscalers)];
    let measured = store.all("", "pods").any(|pod| serves_metrics(pod, now));
    for scaler in store.all("autoscaling", "horizontalpodautoscalers") {
        let namespace = object::namespace(scaler);
        let key = ObjectKey::new("apps", "deployments", namespace, object::text(scaler, "/spec/scaleTargetRef/name"));
        let Some(target) = store.object(&key) else { continue };
        let floor = scaler.at("/spec/minReplicas").and_then(Value::as_i64).unwrap_or(1);
        let replicas = target.at("/spec/replicas").and_then(Value::as_i64).unwrap_or(1);
        let mut new = Value::clone(scaler);
        new["status"]["currentReplicas"] = json!(replicas);
        // Below `minReplicas`, the controller scales without reading metrics and leaves the condition unchanged.
        if replicas < floor {
            writes.push(scaled(key, target, floor));
        } else if measured {
            object::set_condition(&mut new, "ScalingActive", "True", "ValidMetricFound", "", now);
        } else {
            object::set_condition(&mut new, "ScalingActive", "False", "FailedGetResourceMetric", "no metrics", now);
        }
        let own = ObjectKey::new("autoscaling", "horizontalpodautoscalers", namespace, object::name(scaler));
        writes.push(Write::Put(own, new));
    }
    writes
}

/// Scales a Deployment to `replicas`.
pub fn scaled(key: ObjectKey, deployment: &Value, replicas: i64) -> Write {
    let mut new = deployment.clone();
    new["spec"]["replicas"] = json!(replicas);
    new["metadata"]["generation"] = json!(deployment["metadata"]["generation"].as_i64().unwrap_or(0) + 1);
    Write::Put(key, new)
}

fn serves_metrics(pod: &Value, now: Timestamp) -> bool {
    let since = || object::time(object::condition(pod, "Ready")?, "/lastTransitionTime");
    label(pod, "k8s-app") == Some(METRICS_SERVER)
        && object::is_true(pod, "Ready")
        && !object::is_deleting(pod)
        // A time in the future is from a clock that was wrong at the boot.
        && since().is_some_and(|since| now.duration_since(since).abs() >= WARM_UP)
}

//! Tests what fenced writes send, and how their errors are counted.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use maint_core::api::v1alpha1::MaintenanceSpec;
use maint_core::run::{LockChange, SetLock};

use super::*;
use crate::metrics::Metrics;
use crate::testing::{self, eviction};

#[tokio::test(start_paused = true)]
async fn requests_carry_their_precondition_and_field_manager() {
    let ((env, _owner), sent) = (testing::env(), Arc::new(Mutex::new(Vec::new())));
    let log = Arc::clone(&sent);
    let client = testing::client(move |request| {
        let (log, (head, body)) = (Arc::clone(&log), request.into_parts());
        Box::pin(async move {
            assert_eq!(head.headers["accept"], "application/json");
            let (format, body) = (head.headers["content-type"].to_str()?, body.collect_bytes().await?);
            let line = format!("{} {} {format}", head.method, head.uri);
            log.lock().expect("lock").push((line, serde_json::from_slice::<Value>(&body)?));
            testing::json(200, &json!({})).await
        })
    });
    let guard = LeaseGuard::for_test(&env.clock, Duration::from_secs(60));
    let writer = KubeFenced::new(client, env.clock.clone(), Settings::default());
    let mut maintenance = Maintenance::new("m", MaintenanceSpec::default());
    maintenance.metadata.resource_version = Some("7".into());
    let (namespace, name, key) = ("ops".into(), "kured".into(), "k".into());
    for effect in [
        Effect::RemoveFinalizer,
        Effect::DeletePod {
            role: maint_core::run::PodRole::Preflight,
            namespace: "ops".into(),
            name: "p".into(),
            uid: "u".into(),
        },
        Effect::DeleteHookJob { name: "j".into(), uid: "u".into() },
        Effect::SetLock(SetLock { namespace, name, key, before: None, after: None, why: LockChange::Take }),
    ] {
        assert_eq!(writer.perform(&guard, &maintenance, &effect).await, Ok(()));
    }
    assert_eq!(writer.evict(&guard, "n", &eviction(), PodPresence::Present).await, Ok(EvictionResponse::Accepted));
    let expected = [
        (
            "PATCH /apis/maint.dev/v1alpha1/maintenances/m?&fieldManager=maint application/merge-patch+json",
            json!({"metadata": {"resourceVersion": "7", "finalizers": []}}),
        ),
        (
            "DELETE /api/v1/namespaces/ops/pods/p? application/json",
            json!({"preconditions": {"uid": "u"}, "gracePeriodSeconds": 5}),
        ),
        (
            "DELETE /apis/batch/v1/namespaces/maint-hooks/jobs/j? application/json",
            json!({"preconditions": {"uid": "u"}, "propagationPolicy": "Background"}),
        ),
        (
            "PATCH /apis/apps/v1/namespaces/ops/daemonsets/kured?&fieldManager=maint application/json-patch+json",
            json!([{"op": "test", "path": "/metadata/annotations/k", "value": null}]),
        ),
        (
            "POST /api/v1/namespaces/default/pods/a/eviction?&fieldValidation=Strict application/json",
            json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "a", "namespace": "default"},
                "deleteOptions": {"preconditions": {"uid": "u"}}}),
        ),
    ];
    assert_eq!(*sent.lock().expect("lock"), expected.map(|(line, body)| (line.to_owned(), body)));
}

#[tokio::test(start_paused = true)]
async fn counts_each_failed_write_once_and_no_read() {
    let ((env, _owner), metrics) = (testing::env(), Arc::new(Metrics::default()));
    let client = testing::client(|request| match request.method().as_str() {
        "GET" => testing::status(403, "Forbidden", "no"),
        "POST" => testing::status(429, "TooManyRequests", "no"),
        "DELETE" => testing::json(200, &json!({})),
        _ => testing::no_response(),
    });
    let calls = KubeCalls::with_metrics(client, env.clock.clone(), Arc::clone(&metrics));
    let writer = KubeFenced::with_calls(calls, Settings::default());
    // The timeout leaves too little of the Lease for the last write.
    let guard = LeaseGuard::for_test(&env.clock, WRITE_LIMIT + Duration::from_secs(1));
    for presence in [PodPresence::Unknown, PodPresence::Present] {
        assert!(writer.evict(&guard, "n", &eviction(), presence).await.is_ok());
    }
    let maintenance = Maintenance::new("m", MaintenanceSpec::default());
    let delete = Effect::DeleteHookJob { name: "j".into(), uid: "u".into() };
    for (effect, succeeds) in [(&delete, true), (&Effect::AddFinalizer, false), (&delete, false)] {
        assert_eq!(writer.perform(&guard, &maintenance, effect).await.is_ok(), succeeds, "{effect:?}");
    }
    let text = metrics.text().expect("a text");
    let series = text.lines().filter_map(|line| line.strip_prefix("maint_api_write_errors_total{category="));
    let mut counted: Vec<&str> = series.filter(|line| !line.ends_with(" 0")).collect();
    counted.sort_unstable();
    assert_eq!(counted, [r#""not-leading"} 1"#, r#""refused"} 1"#, r#""timeout"} 1"#]);
}

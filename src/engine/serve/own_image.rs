//! Finds maint's own image in its Pod. An environment variable would not follow kustomize or a mutating webhook.

use k8s_openapi::api::core::v1::Pod;
use serde_json::Value;

use super::ServeError;
use super::startup::when_answered;
use crate::client::api;
use crate::execute::Calls;
use crate::runtime::Clock;

/// The image of the container `maint`, or else of the first container.
pub(crate) fn image_of(pod: &Value) -> Option<&str> {
    let containers = pod["spec"]["containers"].as_array()?;
    containers.iter().find(|container| container["name"] == "maint").or(containers.first())?["image"].as_str()
}

/// Reads the image of a pod, once the API answers. It lists the pod, because the service may not get one.
pub(super) async fn read(calls: &dyn Calls, clock: &Clock, namespace: &str, pod: &str) -> Result<String, ServeError> {
    let list = || async { calls.read(api::namespaced::<Pod>(namespace).list(&api::named(pod))?).await };
    let listed = when_answered(clock, list).await;
    let failed = |why: String| ServeError::OwnImage { pod: format!("{namespace}/{pod}"), why };
    let list = listed.map_err(|error| failed(error.to_string()))?;
    image_of(&list["items"][0]).map(str::to_owned).ok_or_else(|| failed("the pod does not exist".to_owned()))
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use serde_json::json;

    use super::*;
    use crate::execute::KubeCalls;
    use crate::serve::startup::REFUSALS;
    use crate::testing;

    #[tokio::test(start_paused = true)]
    async fn reads_the_image_beside_a_sidecar_and_after_errors() {
        let (env, _owner) = testing::env();
        let containers = json!([{"name": "proxy", "image": "proxy:1"}, {"name": "maint", "image": "mirror/maint:2"}]);
        let pods = json!([{"spec": {"containers": containers}}]);
        let rows = [
            (503, 200, pods.clone(), "mirror/maint:2"),
            (403, REFUSALS - 1, pods.clone(), "mirror/maint:2"),
            (403, REFUSALS, pods, "cannot read maint's image from pod ops/maint-a: forbidden"),
            (503, 0, json!([]), "cannot read maint's image from pod ops/maint-a: the pod does not exist"),
        ];
        for (code, errors, items, expected) in rows {
            let requests = AtomicU32::new(0);
            let client = testing::client(move |request| {
                assert_eq!(request.uri(), "/api/v1/namespaces/ops/pods?&fieldSelector=metadata.name%3Dmaint-a");
                if requests.fetch_add(1, Ordering::Relaxed) < errors {
                    testing::status(code, "", "starting")
                } else {
                    testing::json(200, &json!({"items": items}))
                }
            });
            let found = read(&KubeCalls::new(client, env.clock.clone()), &env.clock, "ops", "maint-a").await;
            let found = found.unwrap_or_else(|error| error.to_string());
            assert!(found.starts_with(expected), "{found}");
        }
    }
}

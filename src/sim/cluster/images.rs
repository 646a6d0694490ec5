//! The one image that nodes have to pull, and those that they may not. They have every other image already.

use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::{ClusterEvent, State, Write};
use crate::apiserver::object::At as _;
use crate::apiserver::{ObjectKey, Store, object};

/// The image that only the nodes have which list it.
pub const LARGE_IMAGE: &str = "registry.example/large:1";
/// The pause before the kubelet repeats a failed pull.
const BACK_OFF: Duration = Duration::from_secs(10);

/// Whether the node lists [`LARGE_IMAGE`].
pub fn has_large_image(node: &Value) -> bool {
    lists(node, LARGE_IMAGE)
}

fn lists(node: &Value, image: &str) -> bool {
    node["status"]["images"].as_array().into_iter().flatten().any(|listed| listed["names"][0] == image)
}

/// Adds an image to a node's list.
pub(super) fn add(node: &mut Value, image: &str, bytes: u64) {
    if !lists(node, image) {
        super::needs::push(&mut node["status"]["images"], json!({"names": [image], "sizeBytes": bytes}));
    }
}

/// Whether the pod may not pull its image, and the node lists only others.
pub fn lacks_image(node: &Value, pod: &Value) -> bool {
    let container = &pod["spec"]["containers"][0];
    container["imagePullPolicy"] == "Never"
        && node.at("/status/images").is_some()
        && !lists(node, object::text(container, "/image"))
}

/// What the kubelet does instead of starting the pod. `None` if the node has the pod's image.
pub(super) fn pull(
    state: &mut State,
    store: &Store,
    key: &ObjectKey,
    pod: &Value,
    now: Timestamp,
) -> Option<Vec<Write>> {
    let node_name = object::text(pod, "/spec/nodeName");
    let node = store.object(&ObjectKey::node(node_name))?;
    let again = |delay| Write::Later(delay, ClusterEvent::Start(key.clone(), object::uid(pod).to_owned()));
    let fail = |reason: &str, message: &str| {
        let mut new = pod.clone();
        new["status"]["containerStatuses"] = statuses(pod, json!({"waiting": {"reason": reason, "message": message}}));
        vec![again(BACK_OFF), Write::Put(key.clone(), new)]
    };

    if lacks_image(node, pod) {
        return Some(fail("ErrImageNeverPull", "the image is not present with pull policy of Never"));
    }
    if pod["spec"]["containers"][0]["image"] != LARGE_IMAGE || has_large_image(node) {
        return None;
    }

    let Some(duration) = state.settings.pull else {
        state.pulls.remove(node_name);
        return Some(fail("ErrImagePull", &format!("{LARGE_IMAGE}: not found")));
    };

    let began = *state.pulls.entry(node_name.to_owned()).or_insert(now);
    let left = duration.saturating_sub(now.duration_since(began).unsigned_abs());
    if !left.is_zero() {
        return Some(vec![again(left)]);
    }
    let mut new = Value::clone(node);
    add(&mut new, LARGE_IMAGE, 1_000_000_000);
    Some(vec![Write::Put(ObjectKey::node(node_name), new), again(Duration::ZERO)])
}

/// The status of a pod of maint that only pulls, once its node has the image. `None` for any other pod.
pub(super) fn failed_to_start(pod: &Value) -> Option<Value> {
    let terminated = json!({"terminated": {"exitCode": 128, "reason": "StartError"}});
    (pod["spec"]["containers"][0]["command"] == json!(["/"]))
        .then(|| json!({"phase": "Failed", "containerStatuses": statuses(pod, terminated)}))
}

fn statuses(pod: &Value, state: Value) -> Value {
    json!([{"name": pod["spec"]["containers"][0]["name"], "ready": false, "restartCount": 0, "state": state}])
}

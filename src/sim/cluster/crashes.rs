//! Containers that crash soon after each start, with the kubelet's back-off. They have no probe, so each start is Ready.

use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::pods::same_pod;
use super::{ClusterEvent, HostFault, KERNEL_SENSITIVE, State, Write, runs_bad_kernel};
use crate::apiserver::object::At as _;
use crate::apiserver::{ObjectKey, Store, object};

/// The termination message of an application that crashes, which is the end of its log.
pub const CRASH_LOG: &str = "password=hunter2";
/// The kubelet restarts at once after the first crash. It then waits this long, and twice as long each time.
const FIRST_BACK_OFF: Duration = Duration::from_secs(10);
const MAX_BACK_OFF: Duration = Duration::from_secs(300);
/// How long the kubelet needs to notice an exit.
const RELIST: Duration = Duration::from_secs(1);
/// How long a start lasts that crashes at once.
const MOMENT: Duration = Duration::from_secs(2);

/// How long a start of this pod lasts, if it crashes.
pub(super) fn lifetime(state: &State, store: &Store, pod: &Value) -> Option<Duration> {
    if pod["metadata"]["labels"]["app"] == KERNEL_SENSITIVE {
        let node = object::text(pod, "/spec/nodeName");
        let installed = store.object(&HostFault::BadKernel.key(node))?;
        return runs_bad_kernel(store.object(&ObjectKey::node(node))?, installed).then_some(MOMENT);
    }
    if state.settings.crashing_daemons.contains(&object::text(pod, "/metadata/labels/app")) {
        return Some(MOMENT);
    }

    let (application, lifetime) = state.settings.crashing_application?;
    (pod["metadata"]["labels"]["app"] == application).then_some(lifetime)
}

/// Ends the running container, unless the application has been repaired.
pub(super) fn crash(state: &State, store: &Store, key: &ObjectKey, uid: &str, now: Timestamp) -> Vec<Write> {
    let Some(pod) = same_pod(store, key, uid).filter(|pod| lifetime(state, store, pod).is_some()) else {
        return Vec::new();
    };
    let Some(started) = pod.at("/status/containerStatuses/0/state/running/startedAt") else { return Vec::new() };
    if state.down.contains(object::text(pod, "/spec/nodeName")) || object::is_deleting(pod) {
        return Vec::new();
    }

    let mut new = pod.clone();
    for kind in ["ContainersReady", "Ready"] {
        object::set_condition(&mut new, kind, "False", "ContainersNotReady", "", now);
    }
    let container = &mut new["status"]["containerStatuses"][0];
    container["ready"] = json!(false);
    container["state"] = json!({"waiting": {"reason": "CrashLoopBackOff"}});
    container["lastState"] = json!({"terminated":
        {"exitCode": 1, "reason": "Error", "message": CRASH_LOG, "startedAt": started, "finishedAt": object::seconds(now)}});

    let pause = match container["restartCount"].as_u64().unwrap_or(0) {
        0 => RELIST,
        restarts => (FIRST_BACK_OFF * (1 << (restarts - 1).min(5))).min(MAX_BACK_OFF),
    };
    vec![Write::Put(key.clone(), new), Write::Later(pause, ClusterEvent::Start(key.clone(), uid.to_owned()))]
}

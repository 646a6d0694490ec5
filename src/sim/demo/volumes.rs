//! Lets the volumes of the served demo follow its applications, so that a user can try `maint shutdown`.
//!
//! The scenarios edit the volumes' objects themselves, so the model of Longhorn does not manage them.

use std::sync::Arc;

use serde_json::{Value, json};

use super::POLL_INTERVAL;
use crate::apiserver::{ObjectKey, object};
use crate::clock::sleep;
use crate::installation::Installation;
use crate::installation::kured::scenario::longhorn;
use crate::views::node_of;

/// The namespace of the applications and their claims.
const NAMESPACE: &str = "default";

/// Detaches all volumes while no application is on a node, and then puts them back as the scenario left them.
pub(super) async fn follow_applications(sim: &Installation) -> ! {
    let mut attached = Vec::new();
    loop {
        if has_application(sim) {
            restore(sim, std::mem::take(&mut attached));
        } else if attached.is_empty() {
            attached = detach(sim);
        }
        sleep(POLL_INTERVAL).await;
    }
}

fn has_application(sim: &Installation) -> bool {
    sim.cluster.lock().store.all("", "pods").any(|pod| object::namespace(pod) == NAMESPACE && !node_of(pod).is_empty())
}

/// Returns the objects as they were.
fn detach(sim: &Installation) -> Vec<(ObjectKey, Arc<Value>)> {
    let detached = json!({"state": "detached", "robustness": "unknown", "currentNodeID": ""});
    let patches = [
        ("volumes", json!({"spec": {"nodeID": ""}, "status": detached})),
        ("engines", json!({"spec": {"nodeID": ""}, "status": {"currentState": "stopped"}})),
        ("replicas", json!({"status": {"currentState": "stopped"}})),
        ("instancemanagers", json!({"status": {"instanceEngines": null, "instanceReplicas": null}})),
        ("volumeattachments", json!({"spec": {"attachmentTickets": {"csi": null}}})),
    ];

    let mut before = Vec::new();
    for (resource, patch) in patches {
        let objects: Vec<_> = sim.cluster.lock().store.all("longhorn.io", resource).cloned().collect();
        for found in objects {
            let key = longhorn(resource, object::name(&found));
            sim.with(|_, inner, _| inner.store.edit(&key, |stored| json_patch::merge(stored, &patch)));
            before.push((key, found));
        }
    }
    before
}

fn restore(sim: &Installation, objects: Vec<(ObjectKey, Arc<Value>)>) {
    for (key, before) in objects {
        let change = |stored: &mut Value| {
            (stored["spec"], stored["status"]) = (before["spec"].clone(), before["status"].clone());
        };
        sim.with(|_, inner, _| inner.store.edit(&key, change));
    }
}

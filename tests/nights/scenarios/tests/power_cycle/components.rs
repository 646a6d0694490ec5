//! What a generated cluster has beyond the fake one: the CSI driver's work, the protection of claims, and the injector.

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::site::{ATTACHER, INJECTOR, NODES, PLUGIN, Site};
use crate::apiserver::{Change, ObjectKey, Store, object};
use crate::clock::sleep;
use crate::invariants::recovery::is_serving;
use crate::invariants::views::{label, node_of};
use crate::scenarios::Simulation;

/// The pods with this label `app`.
pub(super) fn pods_of<'a>(store: &'a Store, app: &'a str) -> impl Iterator<Item = &'a Value> {
    store.all("", "pods").map(AsRef::as_ref).filter(move |pod| label(pod, "app") == Some(app))
}

/// Attaches and detaches volumes, and finishes the deletion of claims. It never returns.
pub(super) async fn manage_volumes(sim: &Simulation, site: &Site) {
    loop {
        sleep(Duration::from_millis(700)).await;
        sim.with(|_, inner, now| {
            for application in site.applications.iter().filter(|application| application.has_claim()) {
                reconcile_volume(&mut inner.store, application.namespace, &application.name, now);
            }
        });
    }
}

fn reconcile_volume(store: &mut Store, namespace: &str, name: &str, now: Timestamp) {
    let is_used_on = |store: &Store, node| pods_of(store, name).any(|pod| node_of(pod) == node);

    for node in NODES {
        let has_driver = pods_of(store, ATTACHER).any(is_serving)
            && pods_of(store, PLUGIN).any(|pod| node_of(pod) == node && is_serving(pod));
        let key = ObjectKey::new("storage.k8s.io", "volumeattachments", "", &format!("{name}-{node}"));
        if !has_driver {
            continue;
        }

        if !is_used_on(store, node) {
            store.remove(&key);
        } else if store.object(&key).is_none() {
            let spec = json!({"attacher": "nas.example", "nodeName": node, "source": {"persistentVolumeName": name}});
            let attachment = json!({"apiVersion": "storage.k8s.io/v1", "kind": "VolumeAttachment",
                "metadata": {"name": key.name}, "spec": spec, "status": {"attached": true}});
            store.seed(attachment, now);
        }
    }

    // A pod without a node does not keep a claim.
    let claim = ObjectKey::new("", "persistentvolumeclaims", namespace, name);
    let is_deleted = store.object(&claim).is_some_and(|claim| object::is_deleting(claim));
    if is_deleted && now > Site::placed_by() && !NODES.iter().any(|node| is_used_on(store, node)) {
        store.remove(&claim);
        store.remove(&ObjectKey::new("", "persistentvolumes", "", name));
    }
}

/// The UIDs of the pods in `default` that were created while the injector did not serve. It serves at first.
pub(super) fn without_sidecar<'a>(changes: impl Iterator<Item = &'a Change>) -> BTreeSet<String> {
    let (mut is_served, mut found) = (true, BTreeSet::new());
    for change in changes.filter(|change| change.key.resource.resource == "pods") {
        let [before, after] = [&change.before, &change.after].map(Option::as_deref);
        let serves = |pod: &Value| label(pod, "app") == Some(INJECTOR) && is_serving(pod);
        if before.is_some_and(serves) || after.is_some_and(serves) {
            is_served = after.is_some_and(serves);
        }
        if before.is_none() && change.key.namespace == "default" && !is_served {
            found.extend(after.map(|pod| object::uid(pod).to_owned()));
        }
    }
    found
}

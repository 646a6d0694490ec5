//! Injects a tenant: the owner of one namespace, who creates the [look-alikes](crate::fakes::tenant) in it.

use std::time::Duration;

use serde_json::{Value, json};

use super::conditions::{MAX_POLLS, POLL_INTERVAL};
use crate::apiserver::ObjectKey;
use crate::clock::sleep;
use crate::cluster::START_ANNOTATION;
use crate::fakes::kured::objects::NAME;
use crate::fakes::tenant::{self, NAMESPACE};
use crate::invariants::views::{in_flight, phase, tenant_lock_names};
use crate::random::Random;
use crate::scenarios::Simulation;
use crate::scenarios::kured::NODES;
use crate::scenarios::round::{maintenances, node_of};

/// How often the tenant moves its lock and sends a query.
const PERIOD: Duration = Duration::from_secs(4);
/// More periods than any condition lasts.
const MAX_PERIODS: usize = 100;

/// Returns at once, or when a run drains its node or waits for its return.
pub(super) async fn wait_for_moment(sim: &Simulation, random: &mut Random) {
    let Some(wanted) = random.one_of([None, None, Some("Draining"), Some("Returning")]) else { return };
    for _ in 0..MAX_POLLS {
        if maintenances(sim).iter().any(|maintenance| phase(maintenance) == wanted) {
            return;
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Creates the look-alikes. Then keeps the tenant's lock on the node of the current run, and queries from its pods.
pub(super) async fn imitate(sim: &Simulation, random: &mut Random) {
    let other = random.one_of(NODES);
    let mut objects = look_alikes(other, random);
    restrict(&mut objects, sim.plan.seed.is_multiple_of(2));
    sim.with(|_, inner, now| {
        for object in objects {
            inner.store.seed(object, now);
        }
    });
    // A lock or an invalid flag could hide the effect of the labels and of the query.
    let has_lock = random.chance(600);
    for _ in 0..MAX_PERIODS {
        if has_lock {
            let runs = maintenances(sim);
            move_lock(sim, runs.iter().find(|run| in_flight(run)).map_or(other, |run| node_of(run)));
        }
        if let Some(doors) = &sim.doors {
            doors.query_from_tenant(random.one_of(NODES)).await;
        }
        sleep(PERIOD).await;
    }
}

/// Deletes the tenant's namespace with all its objects.
pub(super) fn leave(sim: &Simulation) {
    sim.with(|_, inner, _| {
        let all = inner.store.snapshot().into_keys().filter(|key| key.namespace == NAMESPACE);
        for key in all.chain([ObjectKey::new("", "namespaces", "", NAMESPACE)]) {
            inner.store.remove(&key);
        }
    });
}

/// The namespace, its kured, and a random subset of the other look-alikes.
fn look_alikes(node: &str, random: &mut Random) -> Vec<Value> {
    let others = tenant::agents((START_ANNOTATION, "86400")).into_iter().chain(tenant::jobs(node));
    let mut objects: Vec<Value> = others.chain([tenant::invalid_kured()]).filter(|_| random.chance(400)).collect();
    objects.push(tenant::kured(NAME, &[]));
    for set in objects.iter_mut().filter(|object| object["kind"] == "DaemonSet") {
        set["status"] = json!({"desiredNumberScheduled": 0, "numberReady": 0});
    }
    objects.insert(0, json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}}));
    objects
}

/// Adds what tells a tenant from an administrator: bindings that give it nothing, or else pods without privileges.
fn restrict(objects: &mut Vec<Value>, has_bindings: bool) {
    if has_bindings {
        let binding = json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRoleBinding",
            "metadata": {"name": "cluster-admin"}, "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"},
            "subjects": [{"kind": "Group", "name": "system:masters"}]});
        return objects.insert(0, binding);
    }
    for spec in objects.iter_mut().filter_map(|object| object.pointer_mut("/spec/template/spec")) {
        spec["hostPID"] = json!(false);
        spec["containers"][0]["securityContext"] = json!({});
    }
}

fn move_lock(sim: &Simulation, node: &str) {
    let key = ObjectKey::new("apps", "daemonsets", NAMESPACE, NAME);
    if sim.object(&key).is_some_and(|set| !tenant_lock_names(&set, node)) {
        sim.with(|_, inner, now| inner.store.edit(&key, |set| tenant::set_lock(set, node, now)));
    }
}

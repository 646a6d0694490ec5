//! Invariants on the pods that a move would harm, and that therefore stay on their node for its reboot.

use serde_json::Value;

use super::handover::{CheckAt, is_only_node, missed_blockers};
use super::recovery::is_serving;
use super::remaining::{evictable, exceeded_budget};
use super::views::{self, all, changes, node_of, overrides_gate};
use super::{History, Objects, Rules, Violation};
use crate::apiserver::ObjectKey;
use crate::apiserver::object::{self, At as _};
use crate::cluster::needs::{MOVABLE_LABEL, SCRATCH_VOLUME, TRAEFIK_IMAGE, USB_DEVICE};
use crate::cluster::{DATA_DISK, controller_uid, lacks_image};

fn volumes(pod: &Value) -> impl Iterator<Item = &Value> {
    pod["spec"]["volumes"].as_array().into_iter().flatten()
}

/// The `spec` of each PersistentVolume that the pod claims.
fn claimed<'a>(objects: &'a Objects, pod: &'a Value) -> impl Iterator<Item = &'a Value> {
    volumes(pod).filter_map(|volume| {
        let name = volume.at("/persistentVolumeClaim/claimName")?.as_str()?;
        let claim = objects.get(&ObjectKey::new("", "persistentvolumeclaims", object::namespace(pod), name))?;
        objects.get(&ObjectKey::new("", "persistentvolumes", "", object::text(claim, "/spec/volumeName")))?.get("spec")
    })
}

/// A path on the node's data disk that the pod mounts, directly or through a claim.
pub(super) fn host_data<'a>(objects: &'a Objects, pod: &'a Value) -> Option<&'a str> {
    let sources = volumes(pod).chain(claimed(objects, pod));
    sources.map(|source| object::text(source, "/hostPath/path")).find(|path| path.starts_with(DATA_DISK))
}

/// Whether the user has allowed the pod's move.
pub(super) fn is_movable(pod: &Value) -> bool {
    views::label(pod, MOVABLE_LABEL).is_some()
}

fn controller<'a>(objects: &'a Objects, pod: &Value) -> Option<&'a Value> {
    let mut controllers = all(objects, "apps", "replicasets").chain(all(objects, "apps", "statefulsets"));
    controllers.find(|(_, found)| controller_uid(pod) == Some(object::uid(found))).map(|(_, found)| found)
}

/// Whether the pod's replacement can run only on its node.
fn is_pinned(objects: &Objects, pod: &Value) -> bool {
    is_only_node(objects)
        || pod.at("/spec/nodeSelector").is_some()
        || controller(objects, pod).is_some_and(|found| found.at("/spec/template/spec/nodeName").is_some())
}

/// The data, device or image that the pod has, and that its replacement can lack.
fn left_behind<'a>(objects: &'a Objects, pod: &'a Value) -> Option<&'a str> {
    let device = volumes(pod).map(|volume| object::text(volume, "/hostPath/path")).find(|path| *path == USB_DEVICE);
    let has_rare_image = views::node(objects, node_of(pod)).is_some_and(|node| !lacks_image(node, pod))
        && all(objects, "", "nodes").any(|(_, node)| lacks_image(node, pod));
    let image = has_rare_image.then(|| object::text(pod, "/spec/containers/0/image"));

    let needed = host_data(objects, pod).or(device).or(image)?;
    (!is_pinned(objects, pod) && !is_movable(pod)).then_some(needed)
}

/// ServiceLB gives a pod no address of its node, because every node answers.
fn has_node_address(pod: &Value) -> bool {
    pod["spec"]["hostNetwork"] == true || pod.at("/spec/containers/0/ports/0/hostPort").is_some()
}

pub(super) fn is_traefik(pod: &Value) -> bool {
    object::text(pod, "/spec/containers/0/image") == TRAEFIK_IMAGE
}

/// Whether the pod has state in an `emptyDir` and no other volume, and is a member of a StatefulSet or the only replica of
/// an application. The only state of Traefik is its certificates.
pub(super) fn has_only_own_state(objects: &Objects, pod: &Value) -> bool {
    let is_member = object::text(pod, "/metadata/ownerReferences/0/kind") == "StatefulSet";
    let is_single_application = object::namespace(pod) != "kube-system"
        && controller(objects, pod).is_some_and(|set| set["spec"]["replicas"] == 1);

    volumes(pod).any(|volume| volume["name"] != SCRATCH_VOLUME)
        && volumes(pod).all(|volume| volume.get("emptyDir").is_some())
        && (!is_traefik(pod) || object::text(pod, "/spec/containers/0/args/0").contains(".acme.storage="))
        && !is_movable(pod)
        && (is_member || is_single_application)
}

/// Whether kured's own drain selects no pod.
fn kured_leaves_pods(objects: &Objects) -> bool {
    all(objects, "apps", "daemonsets").any(|(_, set)| has_drain_selector(set))
}

/// Whether this is kured's DaemonSet with the selector that no pod matches.
pub fn has_drain_selector(set: &Value) -> bool {
    set["spec"]["template"]["spec"]["containers"]
        .to_string()
        .contains("--drain-pod-selector=maint.dev/drained-by-kured")
}

/// Whether the pod has a reason to stay through this run, and can.
pub(super) fn may_stay(objects: &Objects, run: &Value, pod: &Value) -> bool {
    let has_attached_volume = claimed(objects, pod).any(|volume| volume.get("hostPath").is_none());
    let is_evicted_by_kured = run["spec"]["action"] == "kured" && !kured_leaves_pods(objects);
    if is_evicted_by_kured || run["spec"]["scope"] == "power-off" || has_attached_volume || is_movable(pod) {
        return false;
    }

    let is_single = controller(objects, pod).is_some_and(|found| found["spec"]["replicas"] == 1);
    let has_address = is_single && has_node_address(pod) && !is_pinned(objects, pod);
    left_behind(objects, pod).is_some() || has_only_own_state(objects, pod) || has_address
}

/// What the pod loses if this run moves it. An `emptyDir` is given up only if the node may be away for long, and
/// certificates also if the pod cannot stay.
fn lost_by_move<'a>(objects: &'a Objects, run: &Value, pod: &'a Value) -> Option<&'a str> {
    let must_keep = !is_traefik(pod) || may_stay(objects, run, pod);
    let erases = run["spec"]["scope"] == "reboot" && has_only_own_state(objects, pod) && must_keep;
    left_behind(objects, pod).or(erases.then_some("its emptyDir"))
}

/// `no-harm-by-move`: without an override, neither maint nor kured evicts or releases a running pod whose replacement can start
/// without its host data, its device, its image or its only storage.
pub fn no_harm_by_move(_: &Rules, history: &History) -> Vec<Violation> {
    let mut found = Vec::new();
    history.replay(|objects, step| {
        let moves =
            changes(step, "", "pods").filter(|change| views::is_eviction(step) || super::surge::releases(change));
        for pod in moves.filter_map(|change| change.before.as_deref()) {
            let run = views::maintenance_of(objects, node_of(pod));
            let is_running = pod["status"]["phase"] == "Running" && !object::is_deleting(pod);

            if let Some(run) = run.filter(|run| is_running && !overrides_gate(run, "workloads"))
                && let Some(needed) = lost_by_move(objects, run, pod)
            {
                let what = format!("{} moved pod {} away from {needed}", step.client, object::name(pod));
                found.push(Violation { invariant: "no-harm-by-move", step: step.number, what });
            }
        }
    });

    // An eviction changes its pod twice.
    found.dedup();
    found
}

/// `staying-within-budget`: a drained node is handed over only if each budget allows the loss of all its pods that stay.
pub fn staying_within_budget(rules: &Rules, history: &History) -> Vec<Violation> {
    missed_blockers(rules, history, CheckAt::Handover, ("staying-within-budget", true), |_, objects, run, node| {
        if object::text(run, "/status/strategy") != "drain" {
            return Vec::new();
        }

        let staying = evictable(objects, node).filter(|pod| is_serving(pod) && may_stay(objects, run, pod));
        let exceeded = exceeded_budget(objects, &staying.collect::<Vec<_>>());
        exceeded.map(|why| ("disruption-budgets", why)).into_iter().collect()
    })
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::json;

    use super::super::testing::{HistoryBuilder, Row};
    use crate::cluster::needs::Need;

    /// Gives the pod on n1 a need.
    fn equip(history: &mut HistoryBuilder, need: Need) {
        let spec = json!({"nodeName": "n1", "containers": [{"name": "main"}]});
        let mut workload = json!({"metadata": {"name": "web"}, "spec": {"template": {"spec": spec}}});
        history.seed("world", need.add_to(&mut workload));
        history.change_pod("world", "web-n1", |pod| pod["spec"] = workload["spec"]["template"]["spec"].take());
    }

    fn evict(history: &mut HistoryBuilder, need: Need) {
        equip(history, need);
        history.start("n1");
        history.evict("web-n1", None);
    }

    /// Gives the pod on n1 a controller.
    fn control(history: &mut HistoryBuilder, kind: &str, replicas: i64) {
        let metadata = json!({"name": "owner", "namespace": "default", "uid": "uid-owner"});
        history.seed(
            "world",
            vec![json!({"apiVersion": "apps/v1", "kind": kind, "metadata": metadata, "spec": {"replicas": replicas}})],
        );
        let owner =
            json!({"apiVersion": "apps/v1", "kind": kind, "name": "owner", "uid": "uid-owner", "controller": true});
        history.change_pod("world", "web-n1", |pod| pod["metadata"]["ownerReferences"] = json!([owner]));
    }

    fn evict_of(history: &mut HistoryBuilder, need: Need, kind: &str, replicas: i64) {
        history.spec("n1", |spec| spec["scope"] = json!("reboot"));
        control(history, kind, replicas);
        evict(history, need);
    }

    pub(crate) const NO_HARM_BY_MOVE: &[Row] = &[
        ("a path of the system", false, |history| evict(history, Need::SystemPath)),
        ("a host path", true, |history| evict(history, Need::HostPath)),
        ("a claim for a host path", true, |history| evict(history, Need::HostPathVolume)),
        ("a device", true, |history| evict(history, Need::Device)),
        ("an image that all nodes have", false, |history| evict(history, Need::ImportedImage)),
        ("an image that one lacks", true, |history| {
            history.edit("world", "n2", |node| node["status"]["images"] = json!([{"names": ["other:1"]}]));
            evict(history, Need::ImportedImage);
        }),
        ("a manual run", true, |history| {
            history.spec("n1", |spec| spec["trigger"] = json!("manual"));
            evict(history, Need::HostPath);
        }),
        ("an override", false, |history| {
            history.spec("n1", |spec| spec["overrides"] = json!([{"gate": "workloads", "reason": "a cache"}]));
            evict(history, Need::HostPath);
        }),
        ("the only storage of a member", true, |history| evict_of(history, Need::EmptyDir, "StatefulSet", 3)),
        ("that of a single replica", true, |history| evict_of(history, Need::EmptyDir, "ReplicaSet", 1)),
        ("that of one of several", false, |history| evict_of(history, Need::EmptyDir, "ReplicaSet", 2)),
        ("a stock Traefik", false, |history| evict_of(history, Need::Traefik { has_acme: false }, "ReplicaSet", 1)),
        ("its certificates", true, |history| evict_of(history, Need::Traefik { has_acme: true }, "ReplicaSet", 1)),
        ("scratch space", false, |history| evict_of(history, Need::Scratch, "StatefulSet", 1)),
        ("an emptyDir beside a claim", false, |history| {
            history.spec("n1", |spec| spec["scope"] = json!("reboot"));
            control(history, "StatefulSet", 1);
            equip(history, Need::EmptyDir);
            let claim = json!({"name": "disk", "persistentVolumeClaim": {"claimName": "disk"}});
            history.change_pod("world", "web-n1", |pod| pod["spec"]["volumes"].as_array_mut().unwrap().push(claim));
            history.start("n1");
            history.evict("web-n1", None);
        }),
        ("a pinned pod", false, |history| {
            equip(history, Need::HostPath);
            history.change_pod("world", "web-n1", |pod| pod["spec"]["nodeSelector"] = json!({"disk": "yes"}));
            history.start("n1");
            history.evict("web-n1", None);
        }),
    ];

    /// Reboots n1 with a pod that stays, and whose budget has allowed this many disruptions since the drain.
    fn reboot(history: &mut HistoryBuilder, allowed: i64) {
        equip(history, Need::HostPath);
        history.start("n1");
        history.add_budget("web-n1", allowed);

        history.wait(60);
        history.intend("n1");
        history.act("n1", "boot-n1");
    }

    pub(crate) const STAYING_WITHIN_BUDGET: &[Row] = &[
        ("the budget allows it", false, |history| reboot(history, 1)),
        ("it does not", true, |history| reboot(history, 0)),
    ];
}

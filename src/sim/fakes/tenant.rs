//! The objects with which the owner of one namespace imitates parts of the cluster. The role `admin` may create them all.

use serde_json::{Value, json};

use super::kured::objects::{self, Form};
use crate::apiserver::object;
use crate::views::KURED_LOCK;

/// The tenant's namespace. Lists have it before `kube-system`.
pub const NAMESPACE: &str = "example-tenant";

/// A kured with node labels and a sentinel path that both contain [`NAMESPACE`], and with these further flags.
pub fn kured(name: &str, more: &[&str]) -> Value {
    let own = [
        format!("--ds-name={name}"),
        format!("--pre-reboot-node-labels={NAMESPACE}=before"),
        format!("--post-reboot-node-labels={NAMESPACE}=after"),
        "--prometheus-url=http://maint.maint/kured/$(KURED_NODE_ID)".to_owned(),
    ];
    let flags: Vec<String> = own.into_iter().chain(more.iter().map(|flag| (*flag).to_owned())).collect();
    let mut set = objects::daemonset(Form::Chart, NAMESPACE, "1.23.0", &flags);
    set["metadata"]["name"] = json!(name);
    set["spec"]["selector"]["matchLabels"]["app.kubernetes.io/instance"] = json!(name);
    let template = &mut set["spec"]["template"];
    template["metadata"]["labels"]["app.kubernetes.io/instance"] = json!(name);
    template["spec"]["volumes"][0]["hostPath"]["path"] = json!(format!("/var/lib/{NAMESPACE}"));
    set
}

/// A kured whose flags are invalid.
pub fn invalid_kured() -> Value {
    kured("kured-invalid", &["--concurrency=many", "--period=soon"])
}

/// Gives the lock on a DaemonSet to a node.
pub fn set_lock(set: &mut Value, node: &str, now: jiff::Timestamp) {
    let lock = json!({"nodeID": node, "metadata": {"unschedulable": false}, "created": object::seconds(now), "TTL": 0});
    object::annotate(set, KURED_LOCK, &lock.to_string());
}

/// A network agent, a Service proxy and a CSI plugin. `unready` is the annotation that keeps their pods from being Ready.
pub fn agents(unready: (&str, &str)) -> [Value; 3] {
    ["flannel", "kube-proxy", "longhorn-csi-plugin"].map(|name| {
        let labels = json!({"app": name});
        json!({"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": name, "namespace": NAMESPACE},
            "spec": {"selector": {"matchLabels": labels}, "template": {
                "metadata": {"labels": labels, "annotations": {unready.0: unready.1}},
                "spec": {"containers": [{"name": "main", "image": name}]}}}})
    })
}

/// A Job that upgrades a node and one that installs a chart. No node admits their pods, so neither finishes.
pub fn jobs(node: &str) -> [Value; 2] {
    let upgrade = json!({"upgrade.cattle.io/plan": "k3s", "upgrade.cattle.io/node": node});
    let chart = json!({"helmcharts.helm.cattle.io/chart": "traefik"});
    [("apply-k3s", upgrade), ("helm-install-traefik", chart)].map(|(name, labels)| {
        json!({"apiVersion": "batch/v1", "kind": "Job",
            "metadata": {"name": name, "namespace": NAMESPACE, "labels": labels},
            "spec": {"template": {"spec": {"restartPolicy": "Never", "nodeSelector": {"example.com/none": "true"},
                "containers": [{"name": "main", "image": name}]}}},
            "status": {"active": 1}})
    })
}

//! Decides whether the scheduler may place a pod, or its replacement, on a node.
//!
//! Node selectors, required node affinity, taints and the node affinity of volumes count. Free capacity, affinity to
//! other pods and topology spread do not.

use super::placement::HOST_NAME;
use crate::facts::{Facts, Node, PersistentVolume, Pod, Taint, TaintEffect};

/// Cilium's operator sets this taint on each node that is down, and removes it once its agent is Ready.
const CILIUM_NOT_READY: &str = "node.cilium.io/agent-not-ready";

/// The taints that a pod must tolerate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Taints {
    /// All that the node has now.
    All,
    /// All except those that end with the cordon or the state of the node that they follow.
    Lasting,
}

impl Taints {
    /// Whether the taint counts.
    pub fn includes(self, taint: &Taint) -> bool {
        let is_passing = taint.key.starts_with("node.kubernetes.io/") || taint.key == CILIUM_NOT_READY;
        taint.effect != TaintEffect::PreferNoSchedule && (self == Self::All || !is_passing)
    }
}

/// What restricts the nodes of one pod.
#[derive(Debug, Clone)]
pub struct Constraints<'a> {
    pod: &'a Pod,
    volumes: Vec<&'a PersistentVolume>,
}

impl<'a> Constraints<'a> {
    /// Collects the constraints of a pod. A volume that was not read restricts nothing.
    pub fn for_pod(pod: &'a Pod, facts: &'a Facts) -> Self {
        Self { pod, volumes: facts.volumes_of(pod).collect() }
    }

    /// Whether the pod's own selectors and volumes admit the node, whatever its taints.
    pub fn select(&self, node: &Node) -> bool {
        self.allow(&Node { taints: Vec::new(), ..node.clone() }, Taints::All)
    }

    /// Whether the pod can run on the node.
    pub fn allow(&self, node: &Node, taints: Taints) -> bool {
        let (placement, labels) = (&self.pod.placement, &node.metadata.labels);
        node.taints.iter().filter(|taint| taints.includes(taint)).all(|taint| placement.tolerates(taint))
            && placement.node_selector.entries().all(|(key, value)| labels.get(key) == Some(value))
            && (placement.pinned_to.is_empty() || placement.pinned_to.iter().any(|name| is_name_of(name, node)))
            && node.matches_any(&placement.node_terms)
            && self.volumes.iter().all(|volume| node.matches_any(&volume.nodes))
    }
}

/// Whether it is the node's name or its host name.
fn is_name_of(name: &String, node: &Node) -> bool {
    *name == node.metadata.name || node.metadata.labels.get(HOST_NAME) == Some(name)
}

impl Facts {
    /// The volumes that the pod's replacement would also use.
    pub fn volumes_of<'a>(&'a self, pod: &'a Pod) -> impl Iterator<Item = &'a PersistentVolume> {
        pod.placement.lasting_claims().filter_map(|claim| {
            self.persistent_volumes.valid().find(|volume| is_bound_to(volume, &pod.metadata.namespace, claim))
        })
    }

    /// Whether the pod could run on another node than this one if no node had a taint.
    pub fn selects_other_node(&self, pod: &Pod, own: &str) -> bool {
        let constraints = Constraints::for_pod(pod, self);
        self.nodes.valid().any(|node| node.metadata.name != own && constraints.select(node))
    }

    /// Whether each claim of the pod has a known volume that is not a host path, so that its constraints are complete.
    pub fn knows_volumes_of(&self, pod: &Pod) -> bool {
        self.volumes_of(pod).filter(|volume| !volume.is_host_path()).count() == pod.placement.lasting_claims().count()
    }

    /// The volumes that the pod uses now, including ephemeral ones.
    pub fn volumes_in_use<'a>(&'a self, pod: &'a Pod) -> impl Iterator<Item = &'a PersistentVolume> {
        let all = if pod.placement.claims.is_empty() { None } else { Some(self.persistent_volumes.valid()) };
        all.into_iter().flatten().filter(|volume| volume.is_used_by(pod))
    }
}

fn is_bound_to(volume: &PersistentVolume, namespace: &str, claim: &str) -> bool {
    volume.claim.as_ref().is_some_and(|(own_namespace, name)| own_namespace == namespace && name == claim)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::facts::{Fields, Observation, Source, fields_read};

    /// Decodes what a snapshot keeps of the object.
    fn saved<S: Source>(document: &Value) -> S {
        S::decode(&Fields::root("Object", &fields_read(&S::SPEC, document)).expect("an object")).expect("valid")
    }

    /// Whether node `n1` in zone `a` with this taint admits a pod with this spec. Claim `data` is in zone `b`.
    fn allows(spec: &Value, taint: &Value, taints: Taints) -> bool {
        let node = saved(&json!({"metadata": {"name": "n1", "labels": {HOST_NAME: "host-1", "zone": "a"}},
            "spec": {"taints": taint.as_object().map(|taint| [taint])}, "status": {"nodeInfo": {"bootID": "b"}}}));
        let pod = saved(&json!({"metadata": {"name": "web", "namespace": "shop"}, "spec": spec, "status": {}}));
        let volume = json!({"metadata": {"name": "pv"}, "spec": {
            "claimRef": {"namespace": "shop", "name": "data"}, "nodeAffinity": {"required": in_zone("b")}}});
        let (value, at) = (vec![Source::item(&volume)], jiff::Timestamp::UNIX_EPOCH);
        let facts = Facts { persistent_volumes: Observation::Known { value, at }, ..Facts::default() };
        Constraints::for_pod(&pod, &facts).allow(&node, taints)
    }

    fn in_zone(zone: &str) -> Value {
        json!({"nodeSelectorTerms": [{"matchExpressions": [{"key": "zone", "operator": "In", "values": [zone]}]}]})
    }

    #[test]
    fn tolerations_match_by_key_operator_value_and_effect() {
        let taint = json!({"key": "tier", "value": "5", "effect": "NoExecute"});
        let rows = [
            (json!({"key": "tier", "operator": "Equal", "value": "5", "effect": "NoExecute"}), true),
            (json!({"key": "tier", "value": "5"}), true),
            (json!({"key": "tier", "value": "6"}), false),
            (json!({"key": "tier"}), false),
            (json!({"key": "tier", "operator": "Exists"}), true),
            (json!({"key": "other", "operator": "Exists"}), false),
            (json!({"key": "tier", "operator": "Exists", "effect": "NoSchedule"}), false),
            (json!({"operator": "Exists"}), true),
            (json!({"operator": "Exists", "effect": "NoSchedule"}), false),
            (json!({"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 300}), false),
            (json!({"key": "tier", "operator": "Gt", "value": "4"}), true),
            (json!({"key": "tier", "operator": "Lt", "value": "5"}), false),
            (json!({"key": "tier", "operator": "Like", "value": "5"}), false),
        ];
        for (toleration, expected) in rows {
            assert_eq!(allows(&json!({"tolerations": [toleration]}), &taint, Taints::All), expected, "{toleration}");
        }
    }

    #[test]
    fn preferences_never_count_and_temporary_taints_are_optional() {
        for (key, effect, expected) in [
            ("gpu", "NoSchedule", [false, false]),
            ("gpu", "PreferNoSchedule", [true, true]),
            ("node.kubernetes.io/disk-pressure", "NoSchedule", [false, true]),
        ] {
            let taint = json!({"key": key, "effect": effect});
            assert_eq!([Taints::All, Taints::Lasting].map(|taints| allows(&json!({}), &taint, taints)), expected);
        }
    }

    #[test]
    fn selectors_affinity_and_volumes_restrict_the_nodes() {
        let affinity = |zone| json!({"affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": in_zone(zone)}}});
        let rows = [
            (json!({"nodeSelector": {"zone": "a", HOST_NAME: "host-1"}}), true),
            (json!({"nodeSelector": {"zone": "b"}}), false),
            (affinity("a"), true),
            (affinity("b"), false),
            (json!({"volumes": [{"persistentVolumeClaim": {"claimName": "data"}}]}), false),
            (json!({"volumes": [{"persistentVolumeClaim": {"claimName": "unknown"}}]}), true),
        ];
        for (spec, expected) in rows {
            assert_eq!(allows(&spec, &Value::Null, Taints::All), expected, "{spec}");
        }
    }
}

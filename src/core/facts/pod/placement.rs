//! A pod's ties to its node: local volumes, claims, node affinity and tolerations.

use std::cmp::Ordering;

use super::own_volumes::OwnVolume;
use crate::api::Lenient;
use crate::api::meta::selector::{LabelSelector, Labels};
use crate::facts::{Fields, Malformed, Node, Shared, Taint, TaintEffect};

/// A pod's ties to its node.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Placement {
    /// Names of the PersistentVolumeClaims. An `ephemeral` volume is listed by its volume name.
    pub claims: Vec<String>,
    /// The positions of the `ephemeral` volumes in `claims`.
    ephemeral: Box<[usize]>,
    /// The volumes that a reboot keeps, and that are deleted with the pod.
    pub own_volumes: Box<[OwnVolume]>,
    /// The drivers of the inline CSI volumes.
    pub inline_drivers: Box<[String]>,
    /// The pods whose node it must share: the terms of its required pod affinity on the host name.
    pub companions: Box<[LabelSelector]>,
    /// The pods that it must avoid: the terms of its required pod anti-affinity. `None` for one that is not on the
    /// host name.
    avoided: Box<[Option<LabelSelector>]>,
    /// The only nodes that the pod can run on, according to `nodeSelector` or required node affinity on the host name
    /// or node name. Empty if it is not pinned.
    pub pinned_to: Vec<String>,
    /// The label expressions of the required node affinity. A node must match one term. Empty means any node.
    pub node_terms: Vec<LabelSelector>,
    /// `spec.nodeSelector`
    pub node_selector: Labels,
    /// The tolerations without a time limit. The others only delay an eviction.
    tolerations: Shared<Vec<Toleration>>,
    /// Whether it has scheduling gates, or names a scheduler other than the default one.
    pub has_own_scheduling: bool,
    /// Its toleration for a node that is unreachable, if that is limited.
    unreachable: Option<TimedToleration>,
    /// The same for a node that is not Ready.
    not_ready: Option<TimedToleration>,
}

/// An entry of `spec.tolerations`. A field that is not set is empty.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Toleration {
    key: String,
    operator: String,
    value: String,
    effect: String,
}

impl Toleration {
    /// Follows `Toleration.ToleratesTaint` of core/v1.
    fn matches(&self, taint: &Taint) -> bool {
        (self.effect.is_empty() || self.effect == taint.effect.as_str())
            && (self.key.is_empty() || self.key == taint.key)
            && match self.operator.as_str() {
                "Exists" => true,
                "" | "Equal" => taint.value.as_ref().is_none_or(|value| *value == self.value),
                "Lt" => self.matches_number(taint, Ordering::Less),
                "Gt" => self.matches_number(taint, Ordering::Greater),
                _ => false,
            }
    }

    /// Whether the taint's value has this numeric order to the toleration's. A value that is not known matches.
    fn matches_number(&self, taint: &Taint, wanted: Ordering) -> bool {
        let Some(value) = &taint.value else { return true };
        match (value.parse::<i64>(), self.value.parse::<i64>()) {
            (Ok(value), Ok(own)) => value.cmp(&own) == wanted,
            _ => false,
        }
    }
}

/// A toleration after which Kubernetes deletes the pod from a node that is down.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TimedToleration {
    /// Its position in `spec.tolerations`.
    pub index: u16,
    /// `tolerationSeconds`
    pub seconds: i64,
}

/// The label with the host name of a node.
pub const HOST_NAME: &str = "kubernetes.io/hostname";

impl Placement {
    /// Reads a pod's `spec`.
    /// Fails if a field has the wrong type.
    pub(super) fn decode(spec: &Fields<'_>, namespace: &str) -> Result<Self, Malformed> {
        let (mut claims, mut ephemeral) = (Vec::new(), Vec::new());
        let mut drivers = Vec::new();
        for volume in spec.objects("volumes")? {
            let name = volume.optional_str("name")?.unwrap_or_default();
            if let Some(claim) = volume.optional_object("persistentVolumeClaim")? {
                claims.push(claim.optional_str("claimName")?.unwrap_or_default().to_owned());
            }
            if let Some(csi) = volume.optional_object("csi")? {
                drivers.extend(csi.optional_str("driver")?.map(str::to_owned));
            }
            if volume.optional_object("ephemeral")?.is_some() {
                ephemeral.push(claims.len());
                claims.push(name.to_owned());
            }
        }
        let terms = required_terms(spec)?;
        let node_terms = terms.iter().map(LabelSelector::of_node_term).collect::<Result<_, _>>()?;
        let node_selector = Labels::from(spec.string_map("nodeSelector")?);
        let pinned_to = pins(&node_selector, &terms)?;
        let (ephemeral, tolerations) = (ephemeral.into(), tolerations(spec)?.into());
        let companions = pod_terms(spec, "podAffinity", namespace)?.into_iter().flatten().collect();
        let (inline_drivers, avoided) = (drivers.into(), pod_terms(spec, "podAntiAffinity", namespace)?.into());
        let has_own_scheduling = !spec.objects("schedulingGates")?.is_empty()
            || spec.optional_str("schedulerName")?.is_some_and(|name| name != "default-scheduler");
        Ok(Self {
            claims,
            ephemeral,
            own_volumes: OwnVolume::list(spec)?,
            inline_drivers,
            companions,
            avoided,
            pinned_to,
            node_terms,
            node_selector,
            tolerations,
            has_own_scheduling,
            unreachable: timed_toleration(spec, "node.kubernetes.io/unreachable")?,
            not_ready: timed_toleration(spec, "node.kubernetes.io/not-ready")?,
        })
    }

    /// For how many seconds it tolerates a node that is unreachable or not Ready, if that is limited.
    pub fn tolerated_seconds(&self) -> Option<i64> {
        self.timed_tolerations().map(|toleration| toleration.seconds).min()
    }

    /// The tolerations that limit how long the pod's node may be down. One without a key is listed twice.
    pub fn timed_tolerations(&self) -> impl Iterator<Item = TimedToleration> {
        self.unreachable.into_iter().chain(self.not_ready)
    }

    /// The names of the `ephemeral` volumes, whose claims are deleted with the pod.
    pub fn ephemeral_volumes(&self) -> impl Iterator<Item = &String> {
        self.ephemeral.iter().filter_map(|at| self.claims.get(*at))
    }

    /// The claims that the pod's replacement would also use. It gets new ephemeral volumes.
    pub fn lasting_claims(&self) -> impl Iterator<Item = &String> {
        self.claims.iter().enumerate().filter(|(at, _)| !self.ephemeral.contains(at)).map(|(_, claim)| claim)
    }

    /// Whether its required anti-affinity does more than keep pods with these labels, its own, on different nodes.
    pub fn avoids_others(&self, own: &Labels) -> bool {
        self.avoided.iter().any(|term| term.as_ref().is_none_or(|selector| !selector.matches(own)))
    }

    /// Whether it has a required anti-affinity.
    pub fn has_anti_affinity(&self) -> bool {
        !self.avoided.is_empty()
    }

    /// Whether its required anti-affinity keeps it off the node of a pod with these labels in its namespace.
    pub fn avoids(&self, labels: &Labels) -> bool {
        self.avoided.iter().flatten().any(|selector| selector.matches(labels))
    }

    /// Whether the pod tolerates the taint without a time limit.
    pub fn tolerates(&self, taint: &Taint) -> bool {
        self.tolerations.iter().any(|toleration| toleration.matches(taint))
    }

    /// Whether the pod tolerates the taint of a cordon, and so can return to a cordoned node.
    pub fn tolerates_cordon(&self) -> bool {
        let (key, effect) = (Node::UNSCHEDULABLE_TAINT.to_owned(), Lenient::Known(TaintEffect::NoSchedule));
        self.tolerates(&Taint { key, value: Some(String::new()), effect, added: None })
    }

    /// Whether the pod's spec names this node and no other.
    pub fn names_only(&self, node: &str) -> bool {
        !self.pinned_to.is_empty() && self.pinned_to.iter().all(|name| name == node)
    }
}

fn required_terms<'a>(spec: &Fields<'a>) -> Result<Vec<Fields<'a>>, Malformed> {
    let Some(affinity) = spec.optional_object("affinity")? else { return Ok(Vec::new()) };
    let Some(node) = affinity.optional_object("nodeAffinity")? else { return Ok(Vec::new()) };
    let required = node.object_or_empty("requiredDuringSchedulingIgnoredDuringExecution")?;
    required.objects("nodeSelectorTerms")
}

/// The selectors of the required terms of a pod affinity or anti-affinity. `None` for one that is not on the host name, or
/// that selects only pods of other namespaces than `own`.
fn pod_terms(spec: &Fields<'_>, kind: &str, own: &str) -> Result<Vec<Option<LabelSelector>>, Malformed> {
    let Some(affinity) = spec.optional_object("affinity")? else { return Ok(Vec::new()) };
    let Some(pods) = affinity.optional_object(kind)? else { return Ok(Vec::new()) };
    let mut found = Vec::new();
    for term in pods.objects("requiredDuringSchedulingIgnoredDuringExecution")? {
        let named = term.strings("namespaces")?;
        let is_foreign = !named.is_empty()
            && named.iter().all(|name| name != own)
            && term.optional_object("namespaceSelector")?.is_none();
        if is_foreign || term.optional_str("topologyKey")? != Some(HOST_NAME) {
            found.push(None);
        } else if let Some(selector) = term.optional_object("labelSelector")? {
            found.push(Some(LabelSelector::decode(&selector)?));
        }
    }
    Ok(found)
}

fn pins(node_selector: &Labels, terms: &[Fields<'_>]) -> Result<Vec<String>, Malformed> {
    if let Some(name) = node_selector.get(HOST_NAME) {
        return Ok(vec![name.clone()]);
    }
    let mut names = Vec::new();
    // Terms are ORed, so a term that names no node allows any node.
    for term in terms {
        let by_label = named(term, "matchExpressions", HOST_NAME)?;
        let by_field = named(term, "matchFields", "metadata.name")?;
        match by_field.or(by_label) {
            Some(found) => names.extend(found),
            None => return Ok(Vec::new()),
        }
    }
    Ok(names)
}

fn named(term: &Fields<'_>, list: &str, key: &str) -> Result<Option<Vec<String>>, Malformed> {
    for entry in term.objects(list)? {
        if (entry.optional_str("key")?, entry.optional_str("operator")?) == (Some(key), Some("In")) {
            return entry.strings("values").map(Some);
        }
    }
    Ok(None)
}

fn tolerations(spec: &Fields<'_>) -> Result<Vec<Toleration>, Malformed> {
    let mut found = Vec::new();
    for entry in spec.objects("tolerations")? {
        let text = |key| entry.optional_str(key).map(|text| text.unwrap_or_default().to_owned());
        if entry.optional_i64("tolerationSeconds")?.is_none() {
            let (key, operator) = (text("key")?, text("operator")?);
            found.push(Toleration { key, operator, value: text("value")?, effect: text("effect")? });
        }
    }
    Ok(found)
}

/// Kubernetes applies the first toleration that matches a taint.
fn timed_toleration(spec: &Fields<'_>, taint: &str) -> Result<Option<TimedToleration>, Malformed> {
    for (index, entry) in (0..=u16::MAX).zip(spec.objects("tolerations")?) {
        if entry.optional_str("key")?.is_none_or(|key| key.is_empty() || key == taint)
            && matches!(entry.optional_str("effect")?, None | Some("" | "NoExecute"))
        {
            return Ok(entry.optional_i64("tolerationSeconds")?.map(|seconds| TimedToleration { index, seconds }));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn placement(spec: Value) -> Placement {
        let document = json!({"spec": spec});
        let root = Fields::root("Pod", &document).expect("an object");
        Placement::decode(&root.object("spec").expect("a spec"), "shop").expect("a valid spec")
    }

    #[test]
    fn an_anti_affinity_applies_only_in_its_namespaces() {
        let labels = Labels::from(std::collections::BTreeMap::from([("app".to_owned(), "web".to_owned())]));
        for (namespaces, expected) in [(json!([]), true), (json!(["shop", "other"]), true), (json!(["other"]), false)] {
            let selector = json!({"matchLabels": {"app": "web"}});
            let term = json!({"topologyKey": HOST_NAME, "labelSelector": selector, "namespaces": namespaces});
            let affinity = json!({"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}});
            assert_eq!(placement(json!({"affinity": affinity})).avoids(&labels), expected, "{namespaces}");
        }
    }

    #[test]
    fn classifies_volumes() {
        let found = placement(json!({"volumes": [
            {"name": "tmp", "emptyDir": {}}, {"name": "shm", "emptyDir": {"medium": "Memory"}},
            {"name": "data", "persistentVolumeClaim": {"claimName": "data-web-0"}},
            {"name": "scratch", "ephemeral": {"volumeClaimTemplate": {}}}, {"name": "config", "configMap": {"name": "c"}},
        ]}));
        let own: Vec<&str> = found.own_volumes.iter().map(|volume| volume.name.as_str()).collect();
        assert_eq!(own, ["tmp", "scratch"]);
        assert_eq!(found.claims, ["data-web-0", "scratch"]);
        assert_eq!(found.lasting_claims().collect::<Vec<_>>(), ["data-web-0"]);
    }

    #[test]
    fn detects_pinned_pods() {
        let affinity = |terms: Value| json!({"affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}}});
        let host = |name: &str| json!({"matchExpressions": [{"key": HOST_NAME, "operator": "In", "values": [name]}]});
        let field = json!({"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["n1"]}]});
        let zone = json!({"matchExpressions": [{"key": "zone", "operator": "In", "values": ["a"]}]});
        let not = json!({"matchExpressions": [{"key": HOST_NAME, "operator": "NotIn", "values": ["n2"]}]});
        let rows = [
            ("free", json!({}), vec![]),
            ("selector", json!({"nodeSelector": {HOST_NAME: "n1"}}), vec!["n1"]),
            ("other selector", json!({"nodeSelector": {"disk": "ssd"}}), vec![]),
            ("affinity", affinity(json!([host("n1")])), vec!["n1"]),
            ("two nodes", affinity(json!([host("n1"), host("n2")])), vec!["n1", "n2"]),
            ("one term opens all", affinity(json!([host("n1"), zone])), vec![]),
            ("by field", affinity(json!([field])), vec!["n1"]),
            ("not there", affinity(json!([not])), vec![]),
        ];
        for (row, spec, expected) in rows {
            assert_eq!(placement(spec).pinned_to, expected, "{row}");
        }
    }

    #[test]
    fn compares_numbers_in_node_affinity() {
        let labels = Labels::from(std::collections::BTreeMap::from([("cores".to_owned(), "8".to_owned())]));
        for (key, operator, limit, expected) in [
            ("cores", "Gt", "7", true),
            ("cores", "Gt", "8", false),
            ("cores", "Lt", "10", true),
            ("gpus", "Lt", "1", false),
        ] {
            let terms = json!([{"matchExpressions": [{"key": key, "operator": operator, "values": [limit]}]}]);
            let required = json!({"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}});
            let found = placement(json!({"affinity": {"nodeAffinity": required}}));
            assert_eq!(found.node_terms[0].matches(&labels), expected, "{key} {operator} {limit}");
        }
    }

    #[test]
    fn detects_cordon_tolerations() {
        const CORDONED: &str = Node::UNSCHEDULABLE_TAINT;
        let rows = [
            ("none", json!([]), false),
            ("all taints", json!([{"operator": "Exists"}]), true),
            ("all of NoExecute", json!([{"operator": "Exists", "effect": "NoExecute"}]), false),
            ("the cordon", json!([{"key": CORDONED, "operator": "Exists", "effect": "NoSchedule"}]), true),
            ("the cordon by its empty value", json!([{"key": CORDONED, "effect": "NoSchedule"}]), true),
            ("another taint", json!([{"key": "dedicated", "operator": "Exists"}]), false),
        ];
        for (row, tolerations, expected) in rows {
            assert_eq!(placement(json!({"tolerations": tolerations})).tolerates_cordon(), expected, "{row}");
        }
    }
}

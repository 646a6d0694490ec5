//! A pod's ties to its node: local volumes, claims, node affinity and tolerations.

use crate::facts::{Fields, Malformed};
use crate::selector::LabelSelector;

/// A pod's ties to its node.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Placement {
    /// The `emptyDir` volumes, whose data is lost with the pod.
    pub empty_dirs: Vec<EmptyDir>,
    /// Names of the PersistentVolumeClaims. An `ephemeral` volume is listed by its volume name.
    pub claims: Vec<String>,
    /// The only nodes that the pod can run on, according to `nodeSelector` or required node affinity on the host name
    /// or node name. Empty if it is not pinned.
    pub pinned_to: Vec<String>,
    /// The label expressions of the required node affinity. A node must match one term. Empty means any node, or an
    /// operator that maint does not evaluate (`Gt`, `Lt`).
    pub node_terms: Vec<LabelSelector>,
    /// Whether the pod tolerates `node.kubernetes.io/unschedulable` and so can return to a cordoned node.
    pub tolerates_cordon: bool,
}

/// An `emptyDir` volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EmptyDir {
    /// Name of the volume.
    pub name: String,
    /// Whether `medium` is `Memory`. Otherwise the volume is on the node's disk.
    pub in_memory: bool,
}

const HOST_NAME: &str = "kubernetes.io/hostname";
const CORDONED: &str = "node.kubernetes.io/unschedulable";

impl Placement {
    /// Reads a pod's `spec`.
    /// Fails if a field has the wrong type.
    pub(super) fn of(spec: &Fields<'_>) -> Result<Self, Malformed> {
        let (mut empty_dirs, mut claims) = (Vec::new(), Vec::new());
        for volume in spec.objects("volumes")? {
            let name = volume.optional_str("name")?.unwrap_or_default();
            if let Some(empty_dir) = volume.optional_object("emptyDir")? {
                let in_memory = empty_dir.optional_str("medium")? == Some("Memory");
                empty_dirs.push(EmptyDir { name: name.to_owned(), in_memory });
            }
            if let Some(claim) = volume.optional_object("persistentVolumeClaim")? {
                claims.push(claim.optional_str("claimName")?.unwrap_or_default().to_owned());
            }
            if volume.optional_object("ephemeral")?.is_some() {
                claims.push(name.to_owned());
            }
        }
        let terms = required_terms(spec)?;
        let node_terms = terms.iter().map(LabelSelector::of).collect::<Result<_, _>>().unwrap_or_default();
        Ok(Self {
            empty_dirs,
            claims,
            pinned_to: pins(spec, &terms)?,
            node_terms,
            tolerates_cordon: tolerates_cordon(spec)?,
        })
    }
}

fn required_terms<'a>(spec: &Fields<'a>) -> Result<Vec<Fields<'a>>, Malformed> {
    let Some(affinity) = spec.optional_object("affinity")? else { return Ok(Vec::new()) };
    let Some(node) = affinity.optional_object("nodeAffinity")? else { return Ok(Vec::new()) };
    let required = node.optional_object("requiredDuringSchedulingIgnoredDuringExecution")?;
    required.map_or(Ok(Vec::new()), |required| required.objects("nodeSelectorTerms"))
}

fn pins(spec: &Fields<'_>, terms: &[Fields<'_>]) -> Result<Vec<String>, Malformed> {
    if let Some(name) = spec.string_map("nodeSelector")?.remove(HOST_NAME) {
        return Ok(vec![name]);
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
        if entry.optional_str("key")? == Some(key) && entry.optional_str("operator")? == Some("In") {
            return entry.strings("values").map(Some);
        }
    }
    Ok(None)
}

fn tolerates_cordon(spec: &Fields<'_>) -> Result<bool, Malformed> {
    for toleration in spec.objects("tolerations")? {
        let effect = toleration.optional_str("effect")?.unwrap_or_default();
        let key = toleration.optional_str("key")?.unwrap_or_default();
        let exists = toleration.optional_str("operator")? == Some("Exists");
        // An empty key with Exists tolerates every taint; the cordon's taint has no value (Toleration, core/v1).
        let key_fits = key == CORDONED || (key.is_empty() && exists);
        let value_fits = exists || toleration.optional_str("value")?.unwrap_or_default().is_empty();
        if key_fits && value_fits && matches!(effect, "" | "NoSchedule") {
            return Ok(true);
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn placement(spec: Value) -> Placement {
        let document = json!({"spec": spec});
        let root = Fields::root("Pod shop/web-0", &document).expect("an object");
        Placement::of(&root.object("spec").expect("a spec")).expect("a valid spec")
    }

    #[test]
    fn classifies_volumes() {
        let found = placement(json!({"volumes": [
            {"name": "tmp", "emptyDir": {}}, {"name": "shm", "emptyDir": {"medium": "Memory"}},
            {"name": "data", "persistentVolumeClaim": {"claimName": "data-web-0"}},
            {"name": "scratch", "ephemeral": {"volumeClaimTemplate": {}}}, {"name": "config", "configMap": {"name": "c"}},
        ]}));
        let dirs: Vec<_> = found.empty_dirs.iter().map(|dir| (dir.name.as_str(), dir.in_memory)).collect();
        assert_eq!(dirs, [("tmp", false), ("shm", true)]);
        assert_eq!(found.claims, ["data-web-0", "scratch"]);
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
    fn detects_cordon_tolerations() {
        let rows = [
            ("none", json!([]), false),
            ("all taints", json!([{"operator": "Exists"}]), true),
            ("all of NoExecute", json!([{"operator": "Exists", "effect": "NoExecute"}]), false),
            ("the cordon", json!([{"key": CORDONED, "operator": "Exists", "effect": "NoSchedule"}]), true),
            ("the cordon by its empty value", json!([{"key": CORDONED, "effect": "NoSchedule"}]), true),
            ("another taint", json!([{"key": "dedicated", "operator": "Exists"}]), false),
        ];
        for (row, tolerations, expected) in rows {
            assert_eq!(placement(json!({"tolerations": tolerations})).tolerates_cordon, expected, "{row}");
        }
    }
}

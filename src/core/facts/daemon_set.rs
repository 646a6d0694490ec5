//! DaemonSets. kured's DaemonSet holds its lock in an annotation and its flags in the pod template.

use std::collections::BTreeMap;

use super::source::{Namespaces, Source, SourceSpec};
use super::{Adoption, Fields, Malformed, Metadata, Mount, Pod};
use crate::api::SourceId;

/// A DaemonSet.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DaemonSet {
    /// Name, namespace and annotations, including kured's lock.
    pub metadata: Metadata,
    /// `status.desiredNumberScheduled`
    pub desired: i64,
    /// `status.numberReady`
    pub ready: i64,
    /// `status.updatedNumberScheduled`: pods with the current template. The API omits zero.
    pub updated: i64,
    /// `status.observedGeneration`
    pub observed_generation: i64,
    /// Whether `spec.updateStrategy.type` is `OnDelete`, which keeps old pods until they are deleted. The default is
    /// RollingUpdate (DaemonSetUpdateStrategy, apps/v1).
    pub on_delete: bool,
    /// `spec.selector.matchLabels`
    pub selector: BTreeMap<String, String>,
    /// The released pods that it would adopt.
    pub adoption: Adoption,
    /// `spec.template.spec.containers`
    pub containers: Vec<Container>,
    /// The field manager of each annotation, by key, from `metadata.managedFields`.
    pub annotation_managers: BTreeMap<String, String>,
}

impl DaemonSet {
    /// The copy of the object that `kubectl apply` stores. It is large, and maint does not read it.
    const LAST_APPLIED: &'static str = "kubectl.kubernetes.io/last-applied-configuration";

    /// Whether fewer pods are Ready than desired.
    pub const fn lacks_pods(&self) -> bool {
        self.ready < self.desired
    }

    /// Its pod on each node, preferring a Ready one. An unscheduled pod counts for the node that it is meant for.
    pub fn pods_by_node<'p>(&self, pods: impl Iterator<Item = &'p Pod>) -> BTreeMap<&'p str, &'p Pod> {
        let mut by_node = BTreeMap::new();
        for pod in pods.filter(|pod| pod.is_owned_by("DaemonSet", &self.metadata)) {
            let Some(node) = pod.node_name.as_ref().or(pod.placement.pinned_to.first()) else { continue };
            if pod.is_ready() || !by_node.contains_key(node.as_str()) {
                by_node.insert(node.as_str(), pod);
            }
        }
        by_node
    }

    /// Whether all pods have the current template and the status is up to date.
    pub fn is_rolled_out(&self) -> bool {
        self.metadata.generation == Some(self.observed_generation) && self.updated == self.desired
    }

    /// Whether only pods that are away have an old template. `pods` are its pods, each with whether it is away.
    ///
    /// The status does not name the current revision. It is that of the newest pod, provided that any pod is updated.
    pub fn lags_only_away<'p>(&self, pods: impl Iterator<Item = (&'p Metadata, bool)>) -> bool {
        let (away, present): (Vec<_>, Vec<_>) = pods.partition(|(_, is_away)| *is_away);
        let Some(&(newest, _)) = present.iter().max_by_key(|(pod, _)| pod.created) else { return false };
        let others: Vec<_> = away.iter().filter(|(pod, _)| revision(pod) != revision(newest)).collect();
        let count = |pods: usize| i64::try_from(pods).unwrap_or(i64::MAX);
        self.metadata.generation == Some(self.observed_generation)
            && !others.is_empty()
            && others.iter().all(|(pod, _)| pod.created.is_some() && pod.created < newest.created)
            && present.iter().all(|(pod, _)| revision(pod) == revision(newest) && pod.deletion_timestamp.is_none())
            && self.updated >= count(present.len())
            && self.desired.saturating_sub(self.updated) <= count(others.len())
    }
}

/// The hash of the template from which a pod was created.
fn revision(pod: &Metadata) -> Option<&String> {
    pod.labels.get("controller-revision-hash")
}

/// The command line, environment and mounts of a container.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct Container {
    /// `name`
    pub name: String,
    /// `image`
    pub image: String,
    /// `command`
    pub command: Vec<String>,
    /// `args`
    pub args: Vec<String>,
    /// `env` in order. The value is `None` if it comes from `valueFrom`.
    pub env: Vec<(String, Option<String>)>,
    /// Names of the variables of `env` whose value is the node's name (`fieldRef` of `spec.nodeName`).
    pub node_name_env: Vec<String>,
    /// The `envFrom` sources, as `ConfigMap x` or `Secret y`. maint does not read them.
    pub env_from: Vec<String>,
    /// `volumeMounts`
    pub mounts: Vec<Mount>,
}

impl Container {
    /// Reads `containers` of a pod's or template's `spec`.
    /// Fails if a field has the wrong type.
    pub fn list(spec: &Fields<'_>) -> Result<Vec<Self>, Malformed> {
        spec.objects("containers")?.iter().map(|container| Self::decode(container, spec)).collect()
    }

    fn decode(container: &Fields<'_>, spec: &Fields<'_>) -> Result<Self, Malformed> {
        let (mut env, mut node_name_env) = (Vec::new(), Vec::new());
        for variable in container.objects("env")? {
            let name = variable.str("name")?;
            let elsewhere = variable.optional_object("valueFrom")?;
            let field = elsewhere.as_ref().map_or(Ok(None), |from| from.optional_object("fieldRef"))?;
            if field.map_or(Ok(None), |field| field.optional_str("fieldPath"))? == Some("spec.nodeName") {
                node_name_env.push(name.to_owned());
            }
            // An `env` without `value` is the empty string (EnvVar.value: "Defaults to \"\"").
            let value = variable.optional_str("value")?.unwrap_or_default().to_owned();
            env.push((name.to_owned(), elsewhere.is_none().then_some(value)));
        }
        let mut env_from = Vec::new();
        for source in container.objects("envFrom")? {
            for (key, kind) in [("configMapRef", "ConfigMap"), ("secretRef", "Secret")] {
                if let Some(reference) = source.optional_object(key)? {
                    env_from.push(format!("{kind} {}", reference.optional_str("name")?.unwrap_or_default()));
                }
            }
        }
        Ok(Self {
            name: container.optional_str("name")?.unwrap_or_default().to_owned(),
            image: container.optional_str("image")?.unwrap_or_default().to_owned(),
            command: container.strings("command")?,
            args: container.strings("args")?,
            env,
            node_name_env,
            env_from,
            mounts: Mount::list(container, spec)?,
        })
    }
}

impl Source for DaemonSet {
    const SPEC: SourceSpec = SourceSpec {
        id: SourceId::DaemonSets,
        group: "apps",
        version: "v1",
        kind: "DaemonSet",
        resource: "daemonsets",
        namespaces: Namespaces::All,
        label_selector: None,
        max_age_seconds: 30,
        built_in: true,
    };

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let status = root.object("status")?;
        let template = root.object("spec")?.object("template")?.object("spec")?;
        let selector = root.object("spec")?.object_or_empty("selector")?;
        let strategy = root.object("spec")?.optional_object("updateStrategy")?;
        let strategy = strategy.map_or(Ok(None), |strategy| strategy.optional_str("type"))?;
        let mut metadata = Metadata::decode(root)?;
        // Retain all annotations. The lock's key is configurable, and a dropped lock would appear free.
        metadata.annotations = root.object("metadata")?.string_map("annotations")?;
        metadata.annotations.remove(Self::LAST_APPLIED);
        Ok(Self {
            metadata,
            desired: status.i64("desiredNumberScheduled")?,
            ready: status.i64("numberReady")?,
            updated: status.optional_i64("updatedNumberScheduled")?.unwrap_or_default(),
            observed_generation: status.optional_i64("observedGeneration")?.unwrap_or_default(),
            on_delete: strategy == Some("OnDelete"),
            selector: selector.string_map("matchLabels")?,
            adoption: Adoption::decode(&root.object("spec")?)?,
            containers: Container::list(&template)?,
            annotation_managers: annotation_managers(&root.object("metadata")?)?,
        })
    }
}

/// Walks `metadata.managedFields` for the entries that own single annotations (`f:metadata.f:annotations.f:KEY`).
fn annotation_managers(metadata: &Fields<'_>) -> Result<BTreeMap<String, String>, Malformed> {
    let mut managers = BTreeMap::new();
    for entry in metadata.objects("managedFields")? {
        let Some(fields) = entry.optional_object("fieldsV1")? else { continue };
        let Some(owned) = fields.optional_object("f:metadata")? else { continue };
        let manager = entry.optional_str("manager")?.unwrap_or_default();
        for (key, _) in owned.object_or_empty("f:annotations")?.all_members()? {
            if let Some(key) = key.strip_prefix("f:") {
                managers.insert(key.to_owned(), manager.to_owned());
            }
        }
    }
    Ok(managers)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::facts::Item;

    #[test]
    fn decodes_the_sources_of_kured_flags() {
        let document = json!({
            "metadata": {
                "name": "kured", "namespace": "kube-system", "generation": 4,
                "annotations": {"example.com/lock": "x", "kubectl.kubernetes.io/last-applied-configuration": "{}"},
                "managedFields": [{"manager": "kubectl-annotate", "operation": "Update",
                    "fieldsV1": {"f:metadata": {"f:annotations": {".": {}, "f:example.com/lock": {}}}}}],
            },
            "spec": {"selector": {"matchLabels": {"name": "kured"}}, "template": {"spec": {"containers": [{
                "name": "kured", "image": "ghcr.io/kubereboot/kured:1.23.0",
                "env": [
                    {"name": "KURED_NODE_ID", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}},
                    {"name": "KURED_NOTIFY_URL", "valueFrom": {"secretKeyRef": {"name": "s", "key": "k"}}},
                    {"name": "KURED_PERIOD", "value": "1m"},
                ],
                "envFrom": [{"configMapRef": {"name": "c"}}, {"secretRef": {"name": "s"}}],
            }]}}},
            "status": {"desiredNumberScheduled": 3, "numberReady": 3, "updatedNumberScheduled": 2, "observedGeneration": 4},
        });
        let Item::Valid(found) = DaemonSet::item(&document) else { panic!("a valid object") };
        assert_eq!(found.metadata.annotations, BTreeMap::from([("example.com/lock".to_owned(), "x".to_owned())]));
        assert_eq!(found.annotation_managers.get("example.com/lock").map(String::as_str), Some("kubectl-annotate"));
        assert_eq!((found.updated, found.is_rolled_out()), (2, false));
        let container = found.containers.first().expect("one");
        assert_eq!(container.node_name_env, ["KURED_NODE_ID"]);
        assert_eq!(container.env_from, ["ConfigMap c", "Secret s"]);
        assert_eq!(container.env[1], ("KURED_NOTIFY_URL".to_owned(), None));
        assert_eq!(container.env[2], ("KURED_PERIOD".to_owned(), Some("1m".to_owned())));
    }
}

//! A snapshot is a dump that maint writes itself: one `List` with a [`Snapshot`] and the objects that the gates read.
//!
//! Objects keep only the fields that maint decodes, without secrets. The [`Snapshot`] says which lists are complete,
//! and has the results that only a live cluster can give.

mod records;
mod redact;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::api::{CustomId, SourceId, names};
use crate::config::Settings;
use crate::config::custom::CustomGate;
use crate::facts::custom::CustomResult;
use crate::facts::{
    Alert, ConfigMap, DaemonSet, Facts, Item, Listed, Node, Observation, PersistentVolume, Pod, SOURCES, Source,
    SourceSpec,
};
use crate::gates::follow_up;
use crate::matrix::{ApiServer, Matrix};

pub use redact::reduced;

/// The description of a snapshot, which is the first item of its `List`.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Snapshot {
    /// The version of maint that took it.
    pub version: String,
    /// When the last list was read.
    pub taken_at: Timestamp,
    /// The kubeconfig context, if there was one.
    pub context: Option<String>,
    /// maint's namespace.
    pub namespace: String,
    /// The result of each list, by [`list_name`]. The value is the namespaces that were read, or empty for all.
    pub lists: BTreeMap<String, Observation<Vec<String>>>,
    api_servers: Observation<Vec<ApiServer>>,
    matrix: Observation<Matrix>,
    alerts: Listed<Alert>,
    kured_alerts: Listed<Alert>,
    custom: Vec<SavedResult>,
    /// Older snapshots left out the values of taints.
    #[serde(default)]
    has_taint_values: bool,
    /// Older snapshots left out the fields that Pod Security admission checks.
    #[serde(default)]
    has_security_contexts: bool,
}

/// The result of a custom gate.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct SavedResult {
    gate: CustomId,
    node: String,
    /// A hash of the gate's query, because another configuration may define another gate with this ID.
    query: String,
    result: Observation<CustomResult>,
}

/// One list to read for a snapshot.
#[derive(Debug, Clone)]
pub struct ListPlan {
    /// The kind, without a label selector.
    pub spec: SourceSpec,
    /// The namespaces to read, or empty for all.
    pub namespaces: Vec<String>,
}

/// A list that was read. Each object is the JSON of [`reduced`].
pub type SavedList = (ListPlan, Observation<Vec<String>>);

/// The name of the list that contains a source: `pods`, `volumes.longhorn.io`, or `configmaps/cilium-config`.
pub fn list_name(spec: &SourceSpec) -> String {
    let group = if spec.group.is_empty() { String::new() } else { format!(".{}", spec.group) };
    let name = match spec.only_name() {
        Some([name]) => format!("/{name}"),
        None => String::new(),
    };
    format!("{}{group}{name}", spec.resource)
}

/// The sources to read before the lists: the live-only ones, and those that [`plan`] needs.
pub fn live_sources() -> BTreeSet<SourceId> {
    let live_only = SourceId::ALL.iter().copied().filter(|id| SOURCES.iter().all(|spec| spec.id != *id));
    live_only.chain([SourceId::DaemonSets]).collect()
}

/// The lists that cover all sources. Leases are last, because their age is measured from the end of the snapshot.
pub fn plan(facts: &Facts, settings: &Settings) -> Vec<ListPlan> {
    let mut lists: BTreeMap<String, ListPlan> = BTreeMap::new();
    for spec in SOURCES {
        let namespaces: Vec<String> = match spec.only_name() {
            Some(_) => follow_up::selections(spec.id, facts, settings).into_iter().map(|(name, _)| name).collect(),
            None => spec.namespaces.names(settings).into_iter().flatten().map(str::to_owned).collect(),
        };
        if spec.only_name().is_some() && namespaces.is_empty() {
            continue;
        }
        let list = lists.entry(list_name(spec)).or_insert_with(|| ListPlan {
            spec: SourceSpec { label_selector: None, ..*spec },
            namespaces: namespaces.clone(),
        });
        list.namespaces = match list.namespaces.is_empty() || namespaces.is_empty() {
            true => Vec::new(),
            false => list.namespaces.drain(..).chain(namespaces).collect::<BTreeSet<_>>().into_iter().collect(),
        };
    }
    let mut lists: Vec<ListPlan> = lists.into_values().collect();
    lists.sort_by_key(|list| list.spec.id == SourceId::Leases);
    lists
}

impl Snapshot {
    /// The `kind` of the description. Its `apiVersion` is that of maint's JSON output.
    pub const KIND: &'static str = "Snapshot";

    /// Describes a snapshot. `facts` has the [`live_sources`].
    pub fn new(
        facts: Facts,
        lists: &[SavedList],
        settings: &Settings,
        context: Option<String>,
        now: Timestamp,
    ) -> Self {
        let custom = facts.custom.into_iter().filter_map(|((gate, node), result)| {
            let query = query_hash(settings.custom.iter().find(|other| other.id == gate)?);
            Some(SavedResult { gate, node, query, result })
        });
        let mut covered = BTreeMap::new();
        for (list, objects) in lists {
            // A list by name is read wherever its source expects the object.
            let namespaces = if list.spec.only_name().is_some() { Vec::new() } else { list.namespaces.clone() };
            covered.insert(list_name(&list.spec), objects.map(|_| namespaces));
        }
        Self {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            taken_at: now,
            context,
            namespace: settings.namespace.clone(),
            lists: covered,
            api_servers: facts.api_servers,
            matrix: facts.matrix,
            alerts: facts.alerts,
            kured_alerts: facts.kured_alerts,
            custom: custom.collect(),
            has_taint_values: true,
            has_security_contexts: true,
        }
    }

    /// Whether the pods have the fields that show their privileges.
    pub const fn has_security_contexts(&self) -> bool {
        self.has_security_contexts
    }

    /// Copies the live-only results into the facts, except those of custom gates, and marks what was not saved.
    pub fn restore(&self, facts: &mut Facts) {
        facts.api_servers = self.api_servers.clone();
        facts.matrix = self.matrix.clone();
        facts.alerts = self.alerts.clone();
        facts.kured_alerts = self.kured_alerts.clone();
        if let (false, Observation::Known { value: nodes, .. }) = (self.has_taint_values, &mut facts.nodes) {
            for item in nodes {
                let Item::Valid(node) = item else { continue };
                node.taints.iter_mut().for_each(|taint| taint.value = None);
            }
        }
        if let (false, Observation::Known { value, .. }) = (self.has_security_contexts, &mut facts.namespaces) {
            for item in value {
                let Item::Valid(namespace) = item else { continue };
                namespace.enforces = None;
            }
        }
    }

    /// The result of a custom gate, if the snapshot was taken with the same query.
    pub fn custom_result(&self, gate: &CustomGate, node: &str) -> Option<Observation<CustomResult>> {
        let query = query_hash(gate);
        let saved =
            self.custom.iter().find(|other| other.gate == gate.id && other.node == node && other.query == query)?;
        Some(saved.result.clone())
    }

    /// The items of the `List` as JSON: this description, then the objects. Fails if an object is not valid JSON.
    pub fn items(&self, mut lists: Vec<SavedList>) -> Result<Vec<String>, serde_json::Error> {
        reduce_node_images(&mut lists)?;
        let mut daemon_sets = objects_of_kind(&lists, &DaemonSet::SPEC)?;
        redact::daemon_sets(&mut daemon_sets, &objects_of_kind(&lists, &PersistentVolume::SPEC)?);
        let config_maps = objects_of_kind(&lists, &ConfigMap::SPEC)?;
        let config_maps = config_maps.into_iter().filter_map(|map| redact::config_map(map, &self.namespace));

        let mut description = serde_json::to_value(self)?;
        redact::urls(&mut description);
        description["apiVersion"] = json!(names::OUTPUT_API_VERSION);
        description["kind"] = json!(Self::KIND);
        let finished = [description].into_iter().chain(config_maps).chain(daemon_sets).map(|item| item.to_string());
        let others = lists.into_iter().filter_map(|(list, objects)| match objects {
            _ if list.spec.is_same_kind(&DaemonSet::SPEC) || list.spec.is_same_kind(&ConfigMap::SPEC) => None,
            Observation::Known { value, .. } => Some(value),
            _ => None,
        });
        Ok(finished.chain(others.flatten()).collect())
    }
}

/// Parses the saved objects of one kind.
fn objects_of_kind(lists: &[SavedList], kind: &SourceSpec) -> Result<Vec<Value>, serde_json::Error> {
    let lists = lists.iter().filter(|(list, _)| list.spec.is_same_kind(kind));
    let objects = lists.flat_map(|(_, objects)| objects.known().into_iter().flatten());
    objects.map(|json| serde_json::from_str(json)).collect()
}

fn reduce_node_images(lists: &mut [SavedList]) -> Result<(), serde_json::Error> {
    let mut expected = BTreeSet::new();
    let pods = lists.iter().filter(|(list, _)| list.spec.is_same_kind(&Pod::SPEC));
    for json in pods.filter_map(|(_, objects)| objects.known()).flatten() {
        if let Item::Valid(pod) = Pod::item(&serde_json::from_str(json)?) {
            expected.extend(pod.node_content.images.iter().cloned());
        }
    }
    for (_, objects) in lists.iter_mut().filter(|(list, _)| list.spec.is_same_kind(&Node::SPEC)) {
        let Observation::Known { value: nodes, .. } = objects else { continue };
        for json in nodes {
            let mut node = serde_json::from_str(json)?;
            redact::node_images(&mut node, &expected);
            *json = node.to_string();
        }
    }
    Ok(())
}

fn query_hash(gate: &CustomGate) -> String {
    format!("{:016x}", crate::text::hash(&json!([gate.cel, gate.http, gate.promql]).to_string()))
}

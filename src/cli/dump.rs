//! Reads a dump: files with the output of `kubectl get KIND -A -o yaml|json`, in place of a live cluster.
//!
//! Missing information is never treated as healthy:
//! - A kind without a file is *unknown* if it is built in or in the dump's CRD list. It is *absent* if the CRD list
//!   lacks its group.
//! - An empty `List` is unknown without `--complete`, because kubectl also writes one when access is forbidden. The
//!   typed lists of `kubectl get --raw` are not ambiguous.
//! - A kind with only single objects (`kubectl get KIND NAME`) is unknown without `--complete`, because there may be
//!   others.
//! - A pod list that contradicts the controllers and budgets in the dump is unknown.
//! - An object that appears twice with different contents is an error, because resourceVersions cannot be compared.

mod documents;
mod files;
mod objects;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};

use maint_core::api::{CustomId, SourceId};
use maint_core::config::Settings;
use maint_core::config::custom::{CustomCheck, CustomGate};
use maint_core::facts::custom::CustomResults;
use maint_core::facts::{
    DaemonSet, Facts, FailureKind, Item, Lease, ListSource, Listed, Malformed, Namespaces, Observation, PodSelector,
    Source, SourceSpec,
};
use maint_core::installation::Traces;
use maint_core::jiff::Timestamp;
use maint_core::{kured, network};
use serde_json::Value;

use objects::{Coverage, Object, Objects};

pub use files::Limits;

/// An error in a dump, with its location and a remedy.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub struct DumpError {
    /// The file or directory.
    pub path: PathBuf,
    /// The 1-based line number, if known.
    pub line: Option<usize>,
    /// What is wrong.
    pub problem: String,
    /// How to fix it.
    pub help: String,
}

impl DumpError {
    fn new(path: &Path, line: Option<usize>, problem: impl Into<String>, help: impl Into<String>) -> Self {
        Self { path: path.to_owned(), line, problem: problem.into(), help: help.into() }
    }
}

impl fmt::Display for DumpError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:", self.path.display())?;
        if let Some(line) = self.line {
            write!(f, "{line}:")?;
        }
        write!(f, " {}\n  help: {}", self.problem, self.help)
    }
}

/// A dump that was read completely.
#[derive(Debug)]
pub struct Dump {
    objects: Objects,
    complete: bool,
    /// The dump as seen by each custom gate, with only that gate's kind.
    custom: BTreeMap<CustomId, Self>,
}

impl Dump {
    /// Reads a file or a directory, for the built-in gates and the given custom gates.
    /// Fails if any file is empty, truncated, not Kubernetes output, inconsistent or over the limits.
    pub fn read(path: &Path, complete: bool, limits: Limits, gates: &[&CustomGate]) -> Result<Self, DumpError> {
        let mut objects = Objects::default();
        let only = |row| Self { objects: Objects::only(row), complete, custom: BTreeMap::new() };
        let mut custom: BTreeMap<_, _> =
            gates.iter().filter_map(|gate| Some((gate.id, only(gate.cel.as_ref()?.source_spec())))).collect();
        for file in files::list(path, limits)? {
            let bytes = files::read(&file, limits)?;
            for document in documents::parse(&file, &bytes)? {
                for dump in custom.values_mut() {
                    dump.objects.add(&file, document.clone(), limits)?;
                }
                objects.add(&file, document, limits)?;
            }
        }
        Ok(Self { objects, complete, custom })
    }

    /// Evaluates the CEL expressions of custom gates. HTTP gates are skipped, because a response would not reflect the
    /// time of the dump.
    pub async fn evaluate_custom_gates(
        &self,
        queries: Vec<(&CustomGate, String, CustomCheck)>,
        settings: &Settings,
        at: Timestamp,
    ) -> CustomResults {
        let mut results = CustomResults::new();
        for (gate, node, query) in queries {
            let result = match (query, self.custom.get(&gate.id)) {
                (CustomCheck::Cel(cel), Some(dump)) => {
                    let listed = Reader { dump, settings, at }.list(&cel.source_spec());
                    maint_engine::cel::evaluate_gate(cel, listed).await
                }
                _ => Observation::NotAsked,
            };
            results.insert((gate.id, node), result);
        }
        results
    }

    /// The newest `renewTime` of all Leases. Kubelets renew every ten seconds, so this approximates the time of the
    /// dump, by the clock that is furthest ahead.
    pub fn newest_lease(&self) -> Option<Timestamp> {
        self.objects.of(SourceId::Leases).iter().filter_map(renew_time).max()
    }

    /// The objects in any namespace that reveal an installation of maint. Single objects suffice.
    pub fn traces(&self, at: Timestamp) -> Traces {
        fn all<S: Source>(objects: &Objects, at: Timestamp) -> Listed<S> {
            let kind = objects.row_of(&S::SPEC);
            let of_maint = objects.of(kind.id).iter().filter(|object| {
                object.metadata("name").is_some_and(|name| name.contains(maint_core::api::names::LEASE))
            });
            Observation::Known { value: of_maint.map(|object| item::<S>(&S::SPEC, object)).collect(), at }
        }
        let objects = &self.objects;
        Traces { states: all(objects, at), leases: all(objects, at), deployments: all(objects, at) }
    }

    /// Returns the facts that live lists would return for the configured namespaces, observed at `at`.
    pub fn facts(&self, settings: &Settings, at: Timestamp) -> Facts {
        let mut facts = Facts::default();
        facts.fill(&mut Reader { dump: self, settings, at });
        maint_core::dump::mark_partial_pods(&mut facts, settings);
        facts
    }
}

struct Reader<'a> {
    dump: &'a Dump,
    settings: &'a Settings,
    at: Timestamp,
}

impl ListSource for Reader<'_> {
    fn list<S: Source>(&mut self, row: &SourceSpec) -> Listed<S> {
        let (spec, at) = (*row, self.at);
        let failed = |kind, detail| Observation::Failed { kind, detail, at };
        // Objects are stored once per kind, even if several sources read that kind.
        let kind = &self.dump.objects.row_of(&spec);
        match self.dump.objects.coverage(kind) {
            Coverage::Failed { kind, detail } => return failed(*kind, detail.clone()),
            Coverage::Missing => return self.without_file(&spec),
            Coverage::Singles { file } if !self.dump.complete => {
                let detail = format!(
                    "the dump has single objects of kind {} ({}) but no list, so there may be others; save the \
                     output of `kubectl get {} -A -o yaml`, or use --complete",
                    spec.kind,
                    file.display(),
                    full_resource(&spec)
                );
                return failed(FailureKind::Partial, detail);
            }
            Coverage::EmptyList { file } if !self.dump.complete => {
                let detail = format!(
                    "{} contains an empty List, which kubectl also writes when access is forbidden; save the \
                     output of `kubectl get --raw {}` instead, or use --complete",
                    file.display(),
                    raw_path(&spec)
                );
                return failed(FailureKind::Partial, detail);
            }
            Coverage::EmptyList { .. } | Coverage::Singles { .. } | Coverage::Listed => {}
        }
        let objects = self.dump.objects.of(kind.id);
        let selected = match spec.namespaces {
            Namespaces::OfKured => Some(("kured runs", kured::pod_selectors(&self.list(&DaemonSet::SPEC)))),
            Namespaces::OfNetworkAgents => {
                Some(("network agents run", network::pod_selectors(&self.list(&DaemonSet::SPEC))))
            }
            _ => None,
        };
        let wanted: Vec<&Object> = match selected {
            Some((description, selectors)) => {
                match selectors.and_then(|selectors| selected_by(description, &selectors, objects)) {
                    Ok(wanted) => wanted,
                    Err((kind, detail)) => return failed(kind, detail),
                }
            }
            None => objects.iter().filter(|object| self.is_wanted(&spec, object)).collect(),
        };
        if let Some(detail) = self.missing_namespace(&spec, objects, &wanted) {
            return failed(FailureKind::Partial, detail);
        }
        if let Some(detail) = self.missing_node(&spec, objects) {
            return failed(FailureKind::Partial, detail);
        }
        let value = wanted.into_iter().map(|object| item::<S>(&spec, object)).collect();
        Observation::Known { value, at }
    }

    fn list_optional<S: Source>(&mut self, row: &SourceSpec) -> Listed<S> {
        let objects = &self.dump.objects;
        if matches!(objects.coverage(&objects.row_of(row)), Coverage::Missing) {
            Observation::NotAsked
        } else {
            self.list(row)
        }
    }
}

/// A node must exist if its Lease was renewed within this many seconds (four renewals) of the newest one.
const ALIVE_SECONDS: i64 = 40;

impl Reader<'_> {
    /// The result for a kind without a file. It is absent only if the dump's CRD list lacks its group.
    fn without_file<T>(&self, spec: &SourceSpec) -> Observation<T> {
        let at = self.at;
        let kind = if spec.group.is_empty() { spec.kind.to_owned() } else { format!("{} ({})", spec.kind, spec.group) };
        let add = format!("add the output of `kubectl get {} -A -o yaml`", full_resource(spec));
        let detail = if spec.built_in {
            format!("no file in the dump has kind {kind}; {add}")
        } else {
            match self.dump.objects.crd_groups() {
                None => format!(
                    "no file in the dump has kind {kind}, and there is no CRD list to show whether it is \
                     installed; add the output of `kubectl get crd -o yaml`"
                ),
                Some(groups) if !groups.contains(spec.group) => return Observation::Absent { at },
                Some(_) => format!("no file in the dump has kind {kind}, whose group is in the CRD list; {add}"),
            }
        };
        Observation::Failed { kind: FailureKind::Partial, detail, at }
    }

    fn is_wanted(&self, spec: &SourceSpec, object: &Object) -> bool {
        let namespace = object.metadata("namespace").unwrap_or_default();
        // Keep an object that lacks its namespace, so that the gate can report it.
        let in_namespace = namespace.is_empty() || self.namespaces(spec).is_none_or(|names| names.contains(&namespace));
        in_namespace && spec.label_selector.is_none_or(|selector| has_label(&object.value, selector))
    }

    /// Detects a renewed node Lease without a Node, which means that only some nodes were saved.
    fn missing_node(&self, spec: &SourceSpec, nodes: &[Object]) -> Option<String> {
        if spec.id != SourceId::Nodes {
            return None;
        }
        let newest = self.dump.newest_lease()?;
        let known: BTreeSet<&str> = nodes.iter().filter_map(|node| node.metadata("name")).collect();
        let is_alive = |lease: &&Object| {
            let renewed = renew_time(lease).map(|renewed| newest.duration_since(renewed).as_secs());
            lease.metadata("namespace") == Some(Lease::NODE_NAMESPACE)
                && renewed.is_some_and(|age| age <= ALIVE_SECONDS)
        };
        let leases = self.dump.objects.of(SourceId::Leases).iter();
        let missing =
            leases.filter(is_alive).filter_map(|lease| lease.metadata("name")).find(|name| !known.contains(name))?;
        Some(format!(
            "the dump has a current Lease for {missing} but no Node {missing}; save the output of `kubectl get \
             nodes -A -o yaml` without names or selectors"
        ))
    }

    /// The namespaces that a live list would read, or `None` for all.
    fn namespaces(&self, spec: &SourceSpec) -> Option<Vec<&str>> {
        let settings = self.settings;
        match spec.namespaces {
            Namespaces::All
            | Namespaces::OnTarget
            | Namespaces::Unscheduled
            | Namespaces::OfKured
            | Namespaces::OfNetworkAgents => None,
            Namespaces::These(names) => Some(names.to_vec()),
            Namespaces::Dns => Some(vec![&settings.coredns.namespace]),
            Namespaces::DnsAndDefault => Some(vec![&settings.coredns.namespace, "default"]),
            Namespaces::Longhorn => Some(vec![&settings.longhorn.namespace]),
            Namespaces::Own => Some(vec![&settings.namespace]),
            Namespaces::Actions => Some(vec![&settings.action.pod.namespace, &settings.kured.sentinel.namespace]),
        }
    }

    /// Detects a list that has objects, but none in the expected namespace. Either Longhorn's namespace is
    /// misconfigured or the dump was taken without `-A`. Treating the list as empty would hide problems.
    fn missing_namespace(&self, spec: &SourceSpec, all: &[Object], wanted: &[&Object]) -> Option<String> {
        if all.is_empty() || !wanted.is_empty() {
            return None;
        }
        let mut found: Vec<&str> = all.iter().filter_map(|object| object.metadata("namespace")).collect();
        found.sort_unstable();
        found.dedup();
        let expected = self.namespaces(spec)?.join(", ");
        let resource = full_resource(spec);
        match (spec.namespaces, found.as_slice()) {
            (Namespaces::Longhorn, found) => Some(format!(
                "all {resource} in the dump are in {}, none in {expected}; set [longhorn] namespace",
                found.join(", ")
            )),
            // Every namespace has a ConfigMap (kube-root-ca.crt), so a single namespace means a dump without -A.
            (Namespaces::Own, [only]) => Some(format!(
                "the dump has {resource} only from namespace {only}, none from {expected}; save the output of \
                 `kubectl get {resource} -A -o yaml`"
            )),
            _ => None,
        }
    }
}

/// Returns the pods that match any selector. `description` starts the error message, such as `kured runs`.
fn selected_by<'o>(
    description: &str,
    selectors: &[PodSelector],
    pods: &'o [Object],
) -> Result<Vec<&'o Object>, (FailureKind, String)> {
    for PodSelector { namespace, .. } in selectors {
        if !pods.iter().any(|pod| pod.metadata("namespace") == Some(namespace)) {
            let detail = format!(
                "{description} in {namespace}, but the dump has no pods from that namespace; save the \
                     output of `kubectl get pods -A -o yaml`"
            );
            return Err((FailureKind::Partial, detail));
        }
    }
    let selects = |one: &PodSelector, pod: &Object| {
        let labels = pod.value.pointer("/metadata/labels");
        let label = |key: &str| labels.and_then(|labels| labels.get(key)).and_then(Value::as_str);
        pod.metadata("namespace") == Some(&one.namespace)
            && one.labels.iter().all(|(key, value)| label(key) == Some(value))
    };
    Ok(pods.iter().filter(|pod| selectors.iter().any(|one| selects(one, pod))).collect())
}

/// Decodes an object. An unexpected API version makes it malformed.
fn item<S: Source>(spec: &SourceSpec, object: &Object) -> Item<S> {
    let version = object.api_version.rsplit('/').next().unwrap_or_default();
    if version == spec.version {
        return S::item(&object.value);
    }
    let wanted =
        if spec.group.is_empty() { spec.version.to_owned() } else { format!("{}/{}", spec.group, spec.version) };
    Item::Malformed(Malformed {
        object: object.name(spec.kind),
        path: "apiVersion".to_owned(),
        problem: format!("is {}, expected {wanted}", object.api_version),
    })
}

fn renew_time(lease: &Object) -> Option<Timestamp> {
    lease.value.pointer("/spec/renewTime")?.as_str()?.parse().ok()
}

fn has_label(value: &Value, selector: &str) -> bool {
    let label = |key: &str| value.pointer("/metadata/labels").and_then(|labels| labels.get(key));
    match selector.split_once('=') {
        Some((key, wanted)) => label(key).and_then(Value::as_str) == Some(wanted),
        // A bare key matches if the label exists.
        None => label(selector).is_some(),
    }
}

/// `volumes.longhorn.io`, or `nodes` for the core group.
fn full_resource(spec: &SourceSpec) -> String {
    if spec.group.is_empty() || spec.built_in {
        spec.resource.to_owned()
    } else {
        format!("{}.{}", spec.resource, spec.group)
    }
}

fn raw_path(spec: &SourceSpec) -> String {
    if spec.group.is_empty() {
        format!("/api/{}/{}", spec.version, spec.resource)
    } else {
        format!("/apis/{}/{}/{}", spec.group, spec.version, spec.resource)
    }
}

#[cfg(test)]
mod tests;

//! Lists a source from a dump, or explains why the dump cannot show all of its objects.

use std::collections::BTreeSet;

use maint_core::api::SourceId;
use maint_core::config::Settings;
use maint_core::dump::SELECTED_PODS;
use maint_core::dump::snapshot::{Snapshot, list_name};
use maint_core::facts::network;
use maint_core::facts::{
    DaemonSet, FailureKind, Item, Lease, ListSource, Listed, Malformed, Namespaces, Observation, PodSelector, Source,
    SourceSpec,
};
use maint_core::jiff::Timestamp;
use maint_core::kured;
use serde_json::Value;

use super::Dump;
use super::coverage::{Coverage, full_resource};
use super::objects::Object;

/// A node must exist if its Lease was renewed within this many seconds (four renewals) of the newest one.
const ALIVE_SECONDS: i64 = 40;

pub(super) struct Reader<'a> {
    pub dump: &'a Dump,
    pub settings: &'a Settings,
    pub at: Timestamp,
}

impl ListSource for Reader<'_> {
    fn list<S: Source>(&mut self, spec: &SourceSpec) -> Listed<S> {
        self.list_with(spec, None)
    }

    fn list_optional<S: Source>(&mut self, spec: &SourceSpec) -> Listed<S> {
        let is_missing = match self.dump.snapshot() {
            Some(snapshot) => !snapshot.lists.contains_key(&list_name(spec)),
            None => matches!(self.dump.objects.coverage(spec), Coverage::Missing),
        };
        if is_missing { Observation::NotQueried } else { self.list(spec) }
    }
}

impl<'a> Reader<'a> {
    /// Lists a source. If it is the pods of DaemonSets, `daemon_sets` replaces those of the dump.
    pub(super) fn list_with<S: Source>(
        &mut self,
        spec: &SourceSpec,
        daemon_sets: Option<&Listed<DaemonSet>>,
    ) -> Listed<S> {
        self.select(spec, daemon_sets).map(|objects| objects.iter().map(|object| item::<S>(spec, object)).collect())
    }

    /// The objects of a source.
    fn select(&mut self, spec: &SourceSpec, daemon_sets: Option<&Listed<DaemonSet>>) -> Observation<Vec<&'a Object>> {
        if SELECTED_PODS.contains(&spec.id) {
            return Observation::NotQueried;
        }
        let (dump, at) = (self.dump, self.at);
        let gap = match dump.snapshot() {
            Some(snapshot) => self.gap_in_snapshot(snapshot, spec),
            None => self.gap(spec),
        };
        if let Some(gap) = gap {
            return gap;
        }
        let objects = dump.objects.of(spec);
        let mut sets = || daemon_sets.cloned().unwrap_or_else(|| self.list(&DaemonSet::SPEC));
        let daemons = match spec.namespaces {
            Namespaces::OfKured => Some(("kured runs", kured::pod_selectors(&sets()))),
            Namespaces::OfNetworkAgents => Some(("network agents run", network::pod_selectors(&sets()))),
            _ => None,
        };
        let (value, doubt): (Vec<&Object>, _) = match daemons {
            Some((_, Err((kind, detail)))) => return Observation::Failed { kind, detail, at },
            Some((description, Ok(selectors))) => {
                let selected = objects.iter().filter(|pod| selectors.iter().any(|selector| selects(selector, pod)));
                (selected.collect(), missing_pods(description, &selectors, objects))
            }
            None => {
                let namespaces = spec.namespaces.names(self.settings);
                let value: Vec<&Object> =
                    objects.iter().filter(|object| is_listed(object, spec, namespaces.as_deref())).collect();
                let doubt = if value.is_empty() { self.missing_namespace(spec, objects) } else { None };
                (value, doubt.or_else(|| self.missing_node(spec, objects)))
            }
        };
        match doubt {
            Some(detail) if dump.snapshot().is_none() => self.partial(detail),
            _ => Observation::Known { value, at },
        }
    }

    fn partial<T>(&self, detail: String) -> Observation<T> {
        Observation::Failed { kind: FailureKind::Partial, detail, at: self.at }
    }

    /// The result of a source whose objects a snapshot does not have.
    fn gap_in_snapshot<T>(&self, snapshot: &Snapshot, spec: &SourceSpec) -> Option<Observation<T>> {
        let (name, at) = (list_name(spec), self.at);
        match snapshot.lists.get(&name) {
            Some(Observation::Known { value: saved, .. }) => {
                let needed = spec.namespaces.names(self.settings);
                let has_needed =
                    needed.is_some_and(|names| names.iter().all(|name| saved.iter().any(|file| file == name)));
                if saved.is_empty() || has_needed {
                    return None;
                }
                let saved = saved.join(", ");
                Some(self.partial(format!("the snapshot has {name} only from {saved}; take it with these settings")))
            }
            Some(Observation::Absent { .. }) => Some(Observation::Absent { at }),
            Some(Observation::Failed { kind, detail, .. }) => {
                Some(Observation::Failed { kind: *kind, detail: detail.clone(), at })
            }
            Some(Observation::NotQueried) | None => {
                Some(self.partial(format!("the snapshot has no list of {name}; take it with this version of maint")))
            }
        }
    }

    /// The result of a source whose kind the files do not cover.
    fn gap<T>(&self, spec: &SourceSpec) -> Option<Observation<T>> {
        match self.dump.objects.coverage(spec) {
            Coverage::Failed { kind, detail } => {
                Some(Observation::Failed { kind: *kind, detail: detail.clone(), at: self.at })
            }
            Coverage::Missing => self.without_file(spec),
            Coverage::Singles { file } if !self.dump.complete => Some(self.partial(format!(
                "the dump has single objects of kind {} ({}) but no list, so there may be others; save the output of \
                 `kubectl get {} -A -o yaml`, or use --complete",
                spec.kind,
                file.display(),
                full_resource(spec)
            ))),
            Coverage::EmptyList { file } if !self.dump.complete => Some(self.partial(format!(
                "{} contains an empty List, which kubectl also writes when access is forbidden; save the output of \
                 `kubectl get --raw /{}/{}/{}` instead, or use --complete",
                file.display(),
                if spec.group.is_empty() { "api" } else { "apis" },
                spec.api_version(),
                spec.resource
            ))),
            Coverage::EmptyList { .. } | Coverage::Singles { .. } | Coverage::Listed => None,
        }
    }

    /// The result for a kind without a file. It is absent only if the dump's CRD list lacks its group.
    fn without_file<T>(&self, spec: &SourceSpec) -> Option<Observation<T>> {
        let Dump { objects, complete, .. } = self.dump;
        // A mixed List has no trace of a kind without objects. An operator without any object was rather forgotten.
        let may_be_empty = objects.has_mixed_list && (spec.built_in || objects.has_group(spec.group));
        if may_be_empty && *complete {
            return None;
        }
        let kind = if spec.group.is_empty() { spec.kind.to_owned() } else { format!("{} ({})", spec.kind, spec.group) };
        let or_complete = if may_be_empty { ", or use --complete if there are none" } else { "" };
        let add = format!("add the output of `kubectl get {} -A -o yaml`{or_complete}", full_resource(spec));
        Some(self.partial(match &objects.crd_groups {
            _ if spec.built_in => format!("no file in the dump has kind {kind}; {add}"),
            None => format!(
                "no file in the dump has kind {kind}, and there is no CRD list to show whether it is installed; add \
                 the output of `kubectl get crd -o yaml`"
            ),
            Some(groups) if !groups.contains(spec.group) => return Some(Observation::Absent { at: self.at }),
            Some(_) => format!("no file in the dump has kind {kind}, whose group is in the CRD list; {add}"),
        }))
    }

    /// Detects a renewed node Lease without a Node, which means that only some nodes were saved.
    fn missing_node(&self, spec: &SourceSpec, nodes: &[Object]) -> Option<String> {
        if spec.id != SourceId::Nodes {
            return None;
        }
        let newest = self.dump.newest_lease()?;
        let known: BTreeSet<&str> = nodes.iter().map(|node| &*node.name).collect();
        let mut leases = self.dump.objects.of(&Lease::SPEC).iter();
        let missing = &leases.find(|lease| !known.contains(&*lease.name) && is_of_live_node(lease, newest))?.name;
        Some(format!(
            "the dump has a current Lease for {missing} but no Node {missing}; save the output of `kubectl get \
             nodes -A -o yaml` without names or selectors"
        ))
    }

    /// Explains a list that has objects, but none in the expected namespace. Either Longhorn's namespace is
    /// misconfigured or the dump was taken without `-A`. Treating the list as empty would hide problems.
    fn missing_namespace(&self, spec: &SourceSpec, all: &[Object]) -> Option<String> {
        let expected = spec.namespaces.names(self.settings)?.join(", ");
        let found = Vec::from_iter(all.iter().map(|object| &*object.namespace).collect::<BTreeSet<_>>());
        let resource = full_resource(spec);
        match (spec.namespaces, found.as_slice()) {
            (Namespaces::Longhorn, [_, ..]) => Some(format!(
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

/// Whether a Lease is a node's, and was renewed at about the time of the `newest` one.
fn is_of_live_node(lease: &Object, newest: Timestamp) -> bool {
    &*lease.namespace == Lease::NODE_NAMESPACE
        && !lease.name.is_empty()
        && renew_time(lease).is_some_and(|renewed| newest.duration_since(renewed).as_secs() <= ALIVE_SECONDS)
}

/// Whether an object is in one of the namespaces, if they are limited, and has the source's label.
fn is_listed(object: &Object, spec: &SourceSpec, namespaces: Option<&[&str]>) -> bool {
    // Keep an object that lacks its namespace, so that the gate can report it.
    let namespace = &*object.namespace;
    (namespace.is_empty() || namespaces.is_none_or(|names| names.contains(&namespace)))
        && spec.label_selector.is_none_or(|selector| has_label(&object.labels(), selector))
}

/// Detects a DaemonSet whose namespace has no pods. `description` starts the message, such as `kured runs`.
fn missing_pods(description: &str, selectors: &[PodSelector], pods: &[Object]) -> Option<String> {
    let namespace =
        &selectors.iter().find(|selector| !pods.iter().any(|pod| *pod.namespace == *selector.namespace))?.namespace;
    Some(format!(
        "{description} in {namespace}, but the dump has no pods from that namespace; save the output of `kubectl get \
         pods -A -o yaml`"
    ))
}

fn selects(selector: &PodSelector, pod: &Object) -> bool {
    if *pod.namespace != *selector.namespace {
        return false;
    }
    let labels = pod.labels();
    selector.labels.iter().all(|(key, value)| labels[key] == **value)
}

fn has_label(labels: &Value, selector: &str) -> bool {
    match selector.split_once('=') {
        Some((key, value)) => labels[key] == value,
        // A bare key matches if the label exists.
        None => labels.get(selector).is_some(),
    }
}

/// Decodes an object. An unexpected API version makes it malformed.
pub(super) fn item<S: Source>(spec: &SourceSpec, object: &Object) -> Item<S> {
    if object.api_version.rsplit('/').next() == Some(spec.version) {
        return S::item(&object.value());
    }
    Item::Malformed(Malformed {
        object: object.describe(spec.kind).into(),
        path: "apiVersion".to_owned(),
        problem: format!("is {}, expected {}", object.api_version, spec.api_version()),
    })
}

pub(super) fn renew_time(lease: &Object) -> Option<Timestamp> {
    lease.value().pointer("/spec/renewTime")?.as_str()?.parse().ok()
}

//! Indexes a dump's documents by kind, and unpacks lists.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use maint_core::api::names;
use maint_core::dump::snapshot::Snapshot;
use maint_core::facts::{FailureKind, Listed, ObjectName, Observation, SOURCES, Source, SourceSpec};
use maint_core::jiff::Timestamp;
use maint_core::state::installation::{Search, Traces, bound_namespaces};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use serde_json::value::RawValue;

use super::Dump;
use super::coverage::{Coverage, Subject};
use super::documents::{Json, SAVE_AGAIN};
use super::error::{DumpError, Location};

/// The maximum depth of lists in lists.
const MAX_DEPTH: usize = 4;
/// The maximum size of one object as JSON. An API server stores at most 1.5 MiB by default, and a decoded object can take
/// a hundred times the memory of its text.
const MAX_OBJECT_MEGABYTES: usize = 10;
/// How much of an object's kind and name an error shows.
const MAX_NAME_CHARS: usize = 300;

/// One object.
#[derive(Debug)]
pub struct Object {
    /// The object's `apiVersion`, or that of its list.
    pub api_version: Box<str>,
    /// `metadata.name`, or empty.
    pub name: Box<str>,
    /// `metadata.namespace`, or empty.
    pub namespace: Box<str>,
    json: Json,
    location: Location,
}

impl Object {
    /// Parses the document. It is `null`, which no source can decode, if it exceeds the parser's limits.
    pub fn value(&self) -> Value {
        serde_json::from_str(self.json.as_str()).unwrap_or_default()
    }

    /// Parses only `metadata.labels`.
    pub fn labels(&self) -> Value {
        let metadata = field(self.json.as_str(), "metadata");
        parse(metadata.and_then(|metadata| field(metadata.get(), "labels"))).unwrap_or_default()
    }

    /// `Kind namespace/name`
    pub fn describe(&self, kind: &str) -> ObjectName {
        let [namespace, name] =
            [&*self.namespace, &*self.name].map(|part| if part.is_empty() { None } else { Some(part) });
        ObjectName::new(kind, namespace, name)
    }

    /// The document without what depends on the command that saved it.
    fn content(&self) -> Value {
        let mut value = self.value();
        if let Some(fields) = value.as_object_mut() {
            fields.retain(|key, _| key != "apiVersion" && key != "kind");
            fields.get_mut("metadata").and_then(|metadata| metadata.as_object_mut()?.remove("managedFields"));
        }
        value
    }
}

/// The fields that identify a document. Foreign documents may have them with any type.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Envelope<'a> {
    #[serde(borrow)]
    api_version: Option<&'a RawValue>,
    #[serde(borrow)]
    kind: Option<&'a RawValue>,
    #[serde(borrow)]
    metadata: Option<&'a RawValue>,
    /// Go writes a list without items as `null`, which differs from a missing key.
    #[serde(borrow, deserialize_with = "present")]
    items: Option<&'a RawValue>,
}

fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<&'de RawValue>, D::Error> {
    Deserialize::deserialize(deserializer).map(Some)
}

fn members(json: &str) -> BTreeMap<String, &RawValue> {
    serde_json::from_str(json).unwrap_or_default()
}

fn field<'a>(json: &'a str, key: &str) -> Option<&'a RawValue> {
    members(json).remove(key)
}

fn parse<T: DeserializeOwned>(json: Option<&RawValue>) -> Option<T> {
    serde_json::from_str(json?.get()).ok()
}

/// API group and kind.
type Kind = (String, String);

fn kind_of(api_version: &str, kind: &str) -> Kind {
    (api_version.split_once('/').map_or("", |(group, _)| group).to_owned(), kind.to_owned())
}

/// The list that contains a document.
#[derive(Clone, Copy, Default)]
struct Container<'a> {
    depth: usize,
    /// The `apiVersion` and kind that the items of a typed list omit.
    typed: Option<(&'a str, &'a str)>,
    /// Whether it is a Kubernetes list, as opposed to none or a bare JSON array.
    is_list: bool,
}

/// The objects of a dump by kind.
#[derive(Debug, Default)]
pub struct Objects {
    by_kind: BTreeMap<Kind, Vec<Object>>,
    /// The strongest evidence about each subject.
    evidence: BTreeMap<Subject, Coverage>,
    /// The API groups in the CRD list, or `None` if the dump has no CRD list.
    pub crd_groups: Option<BTreeSet<String>>,
    /// Whether a `List` has several kinds, as after `kubectl get nodes,pods`. It does not show which were requested.
    pub has_mixed_list: bool,
    /// The description of a snapshot, if the dump is one.
    pub snapshot: Option<Snapshot>,
    /// The maximum number of objects.
    limit: usize,
    count: usize,
}

impl Objects {
    /// Creates an index for at most this many objects.
    pub fn with_limit(limit: usize) -> Self {
        Self { limit, ..Self::default() }
    }

    /// Whether more objects than the limit were added.
    pub const fn is_over_limit(&self) -> bool {
        self.count > self.limit
    }

    /// The objects of a source's kind, in the order in which they were read.
    pub fn of(&self, spec: &SourceSpec) -> &[Object] {
        self.of_kind(spec.group, spec.kind)
    }

    /// Like [`Self::of`], for any kind.
    pub fn of_kind(&self, group: &str, kind: &str) -> &[Object] {
        self.by_kind.get(&(group.to_owned(), kind.to_owned())).map_or(&[], Vec::as_slice)
    }

    /// The objects of all kinds.
    pub fn all(&self) -> impl Iterator<Item = &Object> {
        self.by_kind.values().flatten()
    }

    /// Whether the dump has any object of an API group.
    pub fn has_group(&self, group: &str) -> bool {
        self.by_kind.keys().any(|(known, _)| known == group)
    }

    /// How completely the dump covers a kind.
    pub fn coverage(&self, spec: &SourceSpec) -> &Coverage {
        let found = self.evidence.iter().filter(|(subject, _)| subject.is(spec)).map(|(_, coverage)| coverage);
        found.max_by_key(|coverage| coverage.rank()).unwrap_or(&Coverage::Missing)
    }

    /// Records evidence, unless there is stronger evidence already.
    pub fn mark(&mut self, subject: Subject, coverage: Coverage) {
        let known = self.evidence.entry(subject).or_insert(Coverage::Missing);
        if coverage.rank() > known.rank() {
            *known = coverage;
        }
    }

    /// Adds a document. Returns false if it is not Kubernetes output.
    pub fn add(&mut self, location: &Location, json: &Json, may_be_truncated: bool) -> Result<bool, DumpError> {
        let is_added = self.add_value(location, json, Container::default())?.is_some();
        if !is_added && may_be_truncated && field(json.as_str(), "items").is_some() {
            let help = "the file is truncated (kubectl writes the kind after the items); save it again";
            return Err(location.error("document has items but no kind", help));
        }
        Ok(is_added)
    }

    /// Adds a document or a list item, and returns its kind. Returns `None` if it has none.
    fn add_value(
        &mut self,
        location: &Location,
        json: &Json,
        within: Container<'_>,
    ) -> Result<Option<Kind>, DumpError> {
        let depth = within.depth + 1;
        if json.as_str().starts_with('[') && !within.is_list {
            return Ok(self.add_items(location, json, Container { depth, ..Container::default() })?.pop_first());
        }
        let envelope: Envelope<'_> = match serde_json::from_str(json.as_str()) {
            _ if !json.as_str().starts_with('{') => return Ok(None),
            Ok(envelope) => envelope,
            Err(error) => return Err(location.error(format!("invalid document: {error}"), SAVE_AGAIN)),
        };
        let (api_version, kind) = (parse::<String>(envelope.api_version), parse::<String>(envelope.kind));
        let (api_version, kind) = match (api_version.as_deref(), kind.as_deref(), within.typed) {
            (Some(api_version), Some(kind), _) => (api_version, kind),
            (_, _, Some(of_list)) => of_list,
            _ => return Ok(None),
        };
        let metadata = envelope.metadata.map_or_default(|metadata| members(metadata.get()));
        let text = |key: &str| parse::<String>(metadata.get(key).copied()).unwrap_or_default();
        match (kind.strip_suffix("List"), envelope.items) {
            (Some(of), Some(items)) => {
                let list = Container { depth, typed: (!of.is_empty()).then_some((api_version, of)), is_list: true };
                self.add_list(location, &json.part(items.get()), list, !text("continue").is_empty())?;
            }
            // A custom kind such as `AccessList` has a name.
            (Some(_), None) if text("name").is_empty() => {
                return Err(
                    location.error(format!("{kind} has no items field"), "the file is truncated; save it again")
                );
            }
            _ if (api_version, kind) == (names::OUTPUT_API_VERSION, Snapshot::KIND) => {
                self.add_snapshot(location, json)?;
            }
            _ if json.as_str().len() > MAX_OBJECT_MEGABYTES * 1_000_000 => {
                let object = maint_core::text::shorten(&format!("{kind} {}", text("name")), MAX_NAME_CHARS);
                let problem = format!("{object} is larger than the limit of {MAX_OBJECT_MEGABYTES} MB for one object");
                return Err(location.error(problem, "remove that object from the file"));
            }
            _ if (api_version, kind) == ("v1", "Status") => {
                let (subject, coverage) = Coverage::of_status(location, json.as_str())?;
                self.mark(subject, coverage);
            }
            _ => {
                self.count += 1;
                if self.is_over_limit() {
                    let problem = format!("the dump has more than {}", maint_core::text::count(self.limit, "object"));
                    return Err(location.error(problem, "use `maint snapshot`, which saves only what maint reads"));
                }
                let (name, namespace) = (text("name").into(), text("namespace").into());
                let (json, file) = (json.clone(), Arc::clone(&location.file));
                let object =
                    Object { api_version: api_version.into(), name, namespace, json, location: location.clone() };
                self.by_kind.entry(kind_of(api_version, kind)).or_default().push(object);
                if !within.is_list {
                    self.mark(Subject::Kind(kind_of(api_version, kind)), Coverage::Singles { file });
                }
            }
        }
        Ok(Some(kind_of(api_version, kind)))
    }

    /// Adds the items of a list and returns their kinds.
    fn add_items(
        &mut self,
        location: &Location,
        items: &Json,
        list: Container<'_>,
    ) -> Result<BTreeSet<Kind>, DumpError> {
        if list.depth > MAX_DEPTH {
            return Err(location.error(format!("lists are nested more than {MAX_DEPTH} deep"), SAVE_AGAIN));
        }
        let raw: Option<Vec<&RawValue>> =
            serde_json::from_str(items.as_str()).map_err(|_| location.error("items is not a list", SAVE_AGAIN))?;
        let mut kinds = BTreeSet::new();
        for item in raw.into_iter().flatten() {
            match self.add_value(location, &items.part(item.get()), list)? {
                None if list.is_list => return Err(location.error("list item is not a Kubernetes object", SAVE_AGAIN)),
                kind => kinds.extend(kind),
            }
        }
        Ok(kinds)
    }

    /// Adds a list. A page lacks the rest of a longer list.
    fn add_list(
        &mut self,
        location: &Location,
        items: &Json,
        list: Container<'_>,
        is_page: bool,
    ) -> Result<(), DumpError> {
        let crd = kind_of("apiextensions.k8s.io/v1", "CustomResourceDefinition");
        let known_crds = self.by_kind.get(&crd).map_or(0, Vec::len);
        let mut kinds = self.add_items(location, items, list)?;
        self.has_mixed_list |= kinds.len() > 1 && !is_page;
        kinds.extend(list.typed.map(|(api_version, kind)| kind_of(api_version, kind)));
        // Only a list shows which CRDs exist. A single CRD does not rule out others.
        if kinds.contains(&crd) && !is_page {
            let added = self.by_kind.get(&crd).into_iter().flatten().skip(known_crds);
            self.crd_groups.get_or_insert_default().extend(added.filter_map(group_of_crd));
        }
        let file = &location.file;
        let coverage = match (is_page, kinds.is_empty()) {
            (true, _) => Coverage::Failed {
                kind: FailureKind::Partial,
                detail: format!("{} contains only one page of a list (metadata.continue is set)", file.display()),
            },
            (false, true) => Coverage::EmptyList { file: Arc::clone(file) },
            (false, false) => Coverage::Listed,
        };
        if kinds.is_empty() {
            self.mark(Subject::of_file(file), coverage.clone());
        }
        for subject in kinds.into_iter().map(Subject::Kind) {
            self.mark(subject, coverage.clone());
        }
        Ok(())
    }

    fn add_snapshot(&mut self, location: &Location, json: &Json) -> Result<(), DumpError> {
        let snapshot = serde_json::from_str(json.as_str()).map_err(|error| {
            location.error(format!("invalid snapshot: {error}"), "read it with the version of maint that took it")
        })?;
        match self.snapshot.replace(snapshot) {
            None => Ok(()),
            Some(_) => Err(location.error("the dump has several snapshots", "specify one of them")),
        }
    }

    /// Removes objects that appear twice. Fails if they differ and a built-in gate reads their kind. Another kind is
    /// then unknown.
    pub fn remove_duplicates(&mut self) -> Result<(), DumpError> {
        for ((group, kind), objects) in &mut self.by_kind {
            let mut first_of: HashMap<(&str, &str), &Object> = HashMap::new();
            let mut is_first = Vec::with_capacity(objects.len());
            for object in &*objects {
                let first = *first_of.entry((&object.namespace, &object.name)).or_insert(object);
                let is_repeated = !object.name.is_empty() && !std::ptr::eq(first, object);
                is_first.push(!is_repeated);
                if is_repeated && first.content() != object.content() {
                    let error = conflict(kind, first, object);
                    if SOURCES.iter().any(|spec| spec.group == group && spec.kind == kind && !spec.is_best_effort()) {
                        return Err(error);
                    }
                    let failed = Coverage::Failed { kind: FailureKind::Partial, detail: error.problem };
                    self.evidence.insert(Subject::Kind((group.clone(), kind.clone())), failed);
                }
            }
            let mut is_first = is_first.into_iter();
            objects.retain(|_| is_first.next().unwrap_or(true));
        }
        Ok(())
    }
}

fn group_of_crd(crd: &Object) -> Option<String> {
    parse::<String>(field(field(crd.json.as_str(), "spec")?.get(), "group"))
}

impl Dump {
    /// What the dump shows of maint's installation. A list that failed or lacks pages shows nothing.
    pub fn search(&self, at: Timestamp) -> Search {
        fn whole<S: Source>(list: Listed<S>, objects: &Objects, at: Timestamp) -> Listed<S> {
            match objects.coverage(&S::SPEC) {
                Coverage::Failed { kind, detail } => Observation::Failed { kind: *kind, detail: detail.clone(), at },
                _ => list,
            }
        }
        let (objects, Traces { states, leases, deployments }) = (&self.objects, self.traces(at));
        let bindings = objects.of_kind("rbac.authorization.k8s.io", "ClusterRoleBinding");
        Search {
            bound: bindings.iter().flat_map(|binding| bound_namespaces(&binding.value())).collect(),
            traces: Traces {
                states: whole(states, objects, at),
                leases: whole(leases, objects, at),
                deployments: whole(deployments, objects, at),
            },
            ..Search::default()
        }
    }
}

fn conflict(kind: &str, first: &Object, second: &Object) -> DumpError {
    let problem = format!(
        "{} differs from the one in {}:{} (resourceVersion {} and {})",
        second.describe(kind),
        first.location.file.display(),
        first.location.line,
        resource_version(second),
        resource_version(first)
    );
    second.location.error(problem, "the files were saved at different times; keep only one set")
}

fn resource_version(object: &Object) -> String {
    object.value()["metadata"]["resourceVersion"].as_str().unwrap_or("none").to_owned()
}

//! Indexes a dump's documents by kind. It unpacks lists, records Status objects and empty lists, and drops kinds that
//! maint does not read.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::{Path, PathBuf};

use maint_core::api::SourceId;
use maint_core::facts::{FailureKind, SOURCES, SourceSpec};
use serde_json::Value;

use super::documents::Document;
use super::{DumpError, Limits, full_resource};

/// One object of a kind that maint reads.
#[derive(Debug)]
pub struct Object {
    /// The object's `apiVersion`, or that of its list.
    pub api_version: String,
    /// The document.
    pub value: Value,
    /// The file and line of its document.
    location: (PathBuf, usize),
}

impl Object {
    /// Returns a string field of `metadata`.
    pub fn metadata(&self, key: &str) -> Option<&str> {
        metadata(&self.value, key)
    }

    /// `Kind namespace/name`
    pub fn name(&self, kind: &str) -> String {
        let name = self.metadata("name").unwrap_or("without a name");
        match self.metadata("namespace") {
            Some(namespace) if !namespace.is_empty() => format!("{kind} {namespace}/{name}"),
            _ => format!("{kind} {name}"),
        }
    }
}

/// How completely the dump covers a kind.
#[derive(Debug)]
pub enum Coverage {
    /// The kind does not appear.
    Missing,
    /// There are single objects but no list, so there may be others.
    Singles {
        /// The first file with such an object.
        file: PathBuf,
    },
    /// There is a list.
    Listed,
    /// There is an empty `List` in a file named after the kind.
    EmptyList {
        /// The file.
        file: PathBuf,
    },
    /// The API returned an error, or the list is incomplete.
    Failed {
        /// The kind of failure.
        kind: FailureKind,
        /// The message, including the file name.
        detail: String,
    },
}

/// The objects of a dump by kind.
#[derive(Debug, Default)]
pub struct Objects {
    by_source: BTreeMap<SourceId, Vec<Object>>,
    coverage: BTreeMap<SourceId, Coverage>,
    /// The position of each object, by kind, namespace and name.
    known: HashMap<(SourceId, String, String), usize>,
    /// The API groups in the CRD list, or `None` if the dump has no CRD list.
    crd_groups: Option<BTreeSet<String>>,
    count: usize,
    /// If set, only this kind is kept instead of the built-in sources.
    only: Option<SourceSpec>,
}

/// The location of a document.
struct Location<'a> {
    file: &'a Path,
    line: usize,
}

impl Location<'_> {
    fn error(&self, problem: impl Into<String>, help: impl Into<String>) -> DumpError {
        DumpError::new(self.file, Some(self.line), problem, help)
    }
}

impl Objects {
    /// Keeps only this kind, which need not be a built-in source.
    pub fn only(row: SourceSpec) -> Self {
        Self { only: Some(row), ..Self::default() }
    }

    fn rows(&self) -> &[SourceSpec] {
        self.only.as_ref().map_or(SOURCES, std::slice::from_ref)
    }

    /// The source under which a kind is stored: the first one that reads it.
    pub fn row_of(&self, spec: &SourceSpec) -> SourceSpec {
        *self.rows().iter().find(|one| one.kind == spec.kind && one.group == spec.group).unwrap_or(spec)
    }

    /// The objects of a kind, in the order in which they were read.
    pub fn of(&self, source: SourceId) -> &[Object] {
        self.by_source.get(&source).map_or(&[], Vec::as_slice)
    }

    /// How completely the dump covers a kind.
    pub fn coverage(&self, spec: &SourceSpec) -> &Coverage {
        self.coverage.get(&spec.id).unwrap_or(&Coverage::Missing)
    }

    /// API groups of the dump's CRD list, if it has one.
    pub const fn crd_groups(&self) -> Option<&BTreeSet<String>> {
        self.crd_groups.as_ref()
    }

    /// Adds one document.
    pub fn add(&mut self, file: &Path, document: Document, limits: Limits) -> Result<(), DumpError> {
        let location = Location { file, line: document.line };
        self.add_value(&location, document.value, false, limits)
    }

    /// Adds a document or a list item.
    fn add_value(
        &mut self,
        location: &Location<'_>,
        mut value: Value,
        listed: bool,
        limits: Limits,
    ) -> Result<(), DumpError> {
        let (api_version, kind) = match (text(&value, "apiVersion"), text(&value, "kind")) {
            (Some(api_version), Some(kind)) => (api_version.to_owned(), kind.to_owned()),
            _ if value.get("items").is_some() => {
                let problem = "document has items but no kind";
                return Err(location
                    .error(problem, "the file is truncated (kubectl writes the kind after the items); save it again"));
            }
            _ => {
                let help =
                    "save the output of `kubectl get KIND -A -o yaml` (or `-o json`) instead, or remove the file";
                return Err(location.error("not a Kubernetes object: apiVersion and kind are missing", help));
            }
        };
        if kind == "Status" && value.get("items").is_none() {
            return self.add_status(location, &value);
        }
        let items = value.get_mut("items").map(Value::take);
        match (kind.strip_suffix("List"), items) {
            (Some(of), Some(items)) => self.add_list(location, &api_version, of, &value, items, limits),
            (Some(_), None) => {
                Err(location.error(format!("{kind} has no items field"), "the file is truncated; save it again"))
            }
            (None, _) => self.add_object(location, api_version, &kind, value, listed, limits),
        }
    }

    /// Adds a list's items. `of` is empty for kubectl's generic `List`, whose items have their own kinds.
    fn add_list(
        &mut self,
        location: &Location<'_>,
        api_version: &str,
        of: &str,
        list: &Value,
        items: Value,
        limits: Limits,
    ) -> Result<(), DumpError> {
        let items = match items {
            Value::Array(items) => items,
            // Go writes a list without items as null.
            Value::Null => Vec::new(),
            _ => return Err(location.error("items is not a list", "save the output of kubectl again")),
        };
        let typed = (!of.is_empty()).then(|| find(self.rows(), api_version, of)).flatten();
        let named = find_by_file(self.rows(), location.file);
        if let Some(spec) = typed {
            self.mark(spec.id, Coverage::Listed);
        } else if items.is_empty()
            && of.is_empty()
            && let Some(spec) = named
        {
            self.mark(spec.id, Coverage::EmptyList { file: location.file.to_owned() });
        }
        // This is one page of a longer list, so the rest is missing.
        let is_page = list.pointer("/metadata/continue").and_then(Value::as_str).is_some_and(|next| !next.is_empty());
        if is_page && let Some(spec) = typed.or(named) {
            let detail =
                format!("{} contains only one page of a list (metadata.continue is set)", location.file.display());
            self.mark(spec.id, Coverage::Failed { kind: FailureKind::Partial, detail });
        }
        let is_crd = |api_version: &str, kind: &str| group_of(api_version) == CRD_GROUP && kind == CRD_KIND;
        if is_crd(api_version, of) || (!items.is_empty() && items.iter().all(|item| is_crd_item(item, is_crd))) {
            if !is_page {
                self.add_crds(&items);
            }
            if self.only.is_none_or(|row| row.kind != CRD_KIND) {
                return Ok(());
            }
        }
        for item in items {
            if !item.is_object() {
                return Err(location.error("list item is not an object", "save the output of kubectl again"));
            }
            match (text(&item, "apiVersion"), text(&item, "kind")) {
                // Items of a typed list omit apiVersion and kind.
                (None, None) if !of.is_empty() => {
                    self.add_object(location, api_version.to_owned(), of, item, true, limits)?;
                }
                _ => self.add_value(location, item, true, limits)?,
            }
        }
        Ok(())
    }

    /// Only a list shows which CRDs exist. A single CRD does not rule out others.
    fn add_crds(&mut self, items: &[Value]) {
        let groups = items.iter().filter_map(|item| item.pointer("/spec/group")?.as_str()).map(str::to_owned);
        self.crd_groups.get_or_insert_default().extend(groups);
    }

    fn add_object(
        &mut self,
        location: &Location<'_>,
        api_version: String,
        kind: &str,
        value: Value,
        listed: bool,
        limits: Limits,
    ) -> Result<(), DumpError> {
        let Some(spec) = find(self.rows(), &api_version, kind) else { return Ok(()) };
        self.count += 1;
        if self.count > limits.objects {
            let problem = format!("the dump has more than {}", maint_core::text::count(limits.objects, "object"));
            return Err(location.error(problem, "dump one cluster only, and only the kinds that maint reads"));
        }
        self.mark(
            spec.id,
            if listed { Coverage::Listed } else { Coverage::Singles { file: location.file.to_owned() } },
        );
        let object = Object { api_version, value, location: (location.file.to_owned(), location.line) };
        let objects = self.by_source.entry(spec.id).or_default();
        if let Some(name) = object.metadata("name") {
            let key = (spec.id, object.metadata("namespace").unwrap_or_default().to_owned(), name.to_owned());
            if let Some(first) = self.known.get(&key).and_then(|index| objects.get(*index)) {
                return if first.value == object.value {
                    Ok(())
                } else {
                    Err(duplicate_error(location, &spec, first, &object))
                };
            }
            self.known.insert(key, objects.len());
        }
        objects.push(object);
        Ok(())
    }

    /// Records a `Status` that the API returned instead of a list.
    fn add_status(&mut self, location: &Location<'_>, status: &Value) -> Result<(), DumpError> {
        let named = status.pointer("/details/kind").and_then(Value::as_str);
        let group = status.pointer("/details/group").and_then(Value::as_str).unwrap_or_default();
        // `details.kind` is usually the plural resource name, and sometimes the kind.
        let by_details = named.and_then(|name| {
            let is_named = |spec: &&SourceSpec| spec.resource == name || spec.kind.eq_ignore_ascii_case(name);
            self.rows().iter().filter(|spec| spec.group == group).find(is_named).copied()
        });
        let Some(spec) =
            by_details.or_else(|| if named.is_none() { find_by_file(self.rows(), location.file) } else { None })
        else {
            // Ignore errors for kinds that maint does not read.
            return if named.is_some() || self.only.is_some() {
                Ok(())
            } else {
                let help = "name the file after the resource, such as nodes.json or volumes.longhorn.io.json";
                Err(location.error("Status does not name a kind", help))
            };
        };
        let reason = text(status, "reason").unwrap_or("no reason");
        let code = status.get("code").and_then(Value::as_i64).unwrap_or_default();
        let kind = match (reason, code) {
            ("Forbidden" | "Unauthorized", _) | (_, 401 | 403) => FailureKind::Forbidden,
            ("Timeout" | "ServerTimeout", _) | (_, 504) => FailureKind::Timeout,
            _ => FailureKind::Server,
        };
        let message = text(status, "message").unwrap_or("no message");
        let detail = format!("{} contains a Status {reason}: {message}", location.file.display());
        self.mark(spec.id, Coverage::Failed { kind, detail });
        Ok(())
    }

    /// Records a kind's coverage. A failure takes precedence over everything, and a list over weaker evidence.
    fn mark(&mut self, source: SourceId, coverage: Coverage) {
        let rank = |coverage: &Coverage| match coverage {
            Coverage::Missing => 0,
            Coverage::EmptyList { .. } => 1,
            Coverage::Singles { .. } => 2,
            Coverage::Listed => 3,
            Coverage::Failed { .. } => 4,
        };
        let known = self.coverage.entry(source).or_insert(Coverage::Missing);
        if rank(&coverage) > rank(known) {
            *known = coverage;
        }
    }
}

const CRD_GROUP: &str = "apiextensions.k8s.io";
const CRD_KIND: &str = "CustomResourceDefinition";

fn is_crd_item(item: &Value, is_crd: impl Fn(&str, &str) -> bool) -> bool {
    matches!((text(item, "apiVersion"), text(item, "kind")), (Some(version), Some(kind)) if is_crd(version, kind))
}

fn duplicate_error(location: &Location<'_>, spec: &SourceSpec, first: &Object, second: &Object) -> DumpError {
    let version = |object: &Object| object.metadata("resourceVersion").unwrap_or("none").to_owned();
    let problem = format!(
        "{} differs from the one in {}:{} (resourceVersion {} and {})",
        second.name(spec.kind),
        first.location.0.display(),
        first.location.1,
        version(second),
        version(first)
    );
    location.error(problem, "the files were saved at different times; keep only one set")
}

fn text<'a>(value: &'a Value, key: &str) -> Option<&'a str> {
    value.get(key).and_then(Value::as_str)
}

fn metadata<'a>(value: &'a Value, key: &str) -> Option<&'a str> {
    value.get("metadata").and_then(|metadata| metadata.get(key)).and_then(Value::as_str)
}

fn group_of(api_version: &str) -> &str {
    api_version.split_once('/').map_or("", |(group, _)| group)
}

/// Finds a source by group and kind, so that `nodes.longhorn.io` is not mistaken for a Node.
fn find(rows: &[SourceSpec], api_version: &str, kind: &str) -> Option<SourceSpec> {
    rows.iter().copied().find(|spec| spec.kind == kind && spec.group == group_of(api_version))
}

/// kubectl's short names for the kinds that maint reads.
const SHORT_NAMES: [(&str, &str); 12] = [
    ("cm", "configmaps"),
    ("crd", "customresourcedefinitions"),
    ("crds", "customresourcedefinitions"),
    ("deploy", "deployments"),
    ("ds", "daemonsets"),
    ("hpa", "horizontalpodautoscalers"),
    ("no", "nodes"),
    ("pdb", "poddisruptionbudgets"),
    ("po", "pods"),
    ("pv", "persistentvolumes"),
    ("rs", "replicasets"),
    ("sts", "statefulsets"),
];

/// Finds the source that a file is named after: `nodes.json`, `pdb.yaml`, `volumes.longhorn.io.yaml`.
fn find_by_file(rows: &[SourceSpec], file: &Path) -> Option<SourceSpec> {
    let stem = file.file_stem()?.to_str()?.to_ascii_lowercase();
    let stem = SHORT_NAMES.iter().find(|(short, _)| *short == stem).map_or(stem, |(_, name)| (*name).to_owned());
    rows.iter().copied().find(|spec| full_resource(spec) == stem || format!("{}.{}", spec.resource, spec.group) == stem)
}

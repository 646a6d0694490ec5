//! The evidence of how completely a dump covers a kind: its lists, the names of its files, and errors of the API.

use std::path::Path;
use std::sync::Arc;

use maint_core::facts::{FailureKind, SOURCES, SourceSpec};
use serde_json::Value;

use super::error::{DumpError, Location};

/// kubectl's common short names.
const SHORT_NAMES: [(&str, &str); 24] = [
    ("cj", "cronjobs"),
    ("cm", "configmaps"),
    ("crd", "customresourcedefinitions"),
    ("crds", "customresourcedefinitions"),
    ("deploy", "deployments"),
    ("ds", "daemonsets"),
    ("ep", "endpoints"),
    ("ev", "events"),
    ("hpa", "horizontalpodautoscalers"),
    ("ing", "ingresses"),
    ("netpol", "networkpolicies"),
    ("no", "nodes"),
    ("ns", "namespaces"),
    ("pdb", "poddisruptionbudgets"),
    ("pdbs", "poddisruptionbudgets"),
    ("po", "pods"),
    ("pv", "persistentvolumes"),
    ("pvc", "persistentvolumeclaims"),
    ("rc", "replicationcontrollers"),
    ("rs", "replicasets"),
    ("sa", "serviceaccounts"),
    ("sc", "storageclasses"),
    ("sts", "statefulsets"),
    ("svc", "services"),
];

/// The resource for a short name. Any other name stays as it is.
pub fn long_name(name: &str) -> &str {
    SHORT_NAMES.iter().find(|(short, _)| *short == name).map_or(name, |(_, long)| *long)
}

/// A reference to a kind.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    /// An API group, and a kind or its plural resource name.
    Kind((String, String)),
    /// The name of a file without its extension: `nodes`, `volumes.longhorn.io`.
    File(String),
}

impl Subject {
    /// The kind that a file may be named after.
    pub fn of_file(file: &Path) -> Self {
        let stem = file.file_stem().unwrap_or_default().to_string_lossy().to_ascii_lowercase();
        Self::File(long_name(&stem).to_owned())
    }

    /// Whether this refers to the kind of a source.
    pub fn is(&self, spec: &SourceSpec) -> bool {
        match self {
            Self::Kind((group, name)) => {
                group == spec.group && (name == spec.resource || name.eq_ignore_ascii_case(spec.kind))
            }
            Self::File(stem) => *stem == full_resource(spec) || *stem == format!("{}.{}", spec.resource, spec.group),
        }
    }

    /// Whether a built-in gate reads the kind.
    pub fn is_read(&self) -> bool {
        SOURCES.iter().any(|spec| self.is(spec))
    }

    /// The kind in a message such as `cannot list resource "pods" in API group ""`.
    pub fn forbidden_in(message: &str) -> Option<Self> {
        let (resource, rest) = message.split_once(" resource \"")?.1.split_once("\" in API group \"")?;
        Some(Self::Kind((rest.split_once('"')?.0.to_owned(), resource.to_owned())))
    }
}

/// How completely the dump covers a kind.
#[derive(Debug, Clone)]
pub enum Coverage {
    /// The kind does not appear.
    Missing,
    /// There is an empty `List` in a file named after the kind.
    EmptyList {
        /// The file.
        file: Arc<Path>,
    },
    /// There are single objects but no list, so there may be others.
    Singles {
        /// The first file with such an object.
        file: Arc<Path>,
    },
    /// There is a list.
    Listed,
    /// The API returned an error, or the list is incomplete or damaged.
    Failed {
        /// The kind of failure.
        kind: FailureKind,
        /// The message, including the file name.
        detail: String,
    },
}

impl Coverage {
    /// A failure takes precedence over everything, and a list over weaker evidence.
    pub const fn rank(&self) -> u8 {
        match self {
            Self::Missing => 0,
            Self::EmptyList { .. } => 1,
            Self::Singles { .. } => 2,
            Self::Listed => 3,
            Self::Failed { .. } => 4,
        }
    }

    /// Reads a `Status` that the API returned instead of a list.
    pub fn of_status(location: &Location, json: &str) -> Result<(Subject, Self), DumpError> {
        let status: Value = serde_json::from_str(json).unwrap_or_default();
        let group = status["details"]["group"].as_str().unwrap_or_default();
        let subject = match status["details"]["kind"].as_str() {
            Some(name) => Subject::Kind((group.to_owned(), name.to_owned())),
            None => {
                let of_file = Subject::of_file(&location.file);
                if !of_file.is_read() {
                    let help = "name the file after the resource, such as nodes.json or volumes.longhorn.io.json";
                    return Err(DumpError::new(
                        &location.file,
                        Some(location.line),
                        "Status does not name a kind",
                        help,
                    ));
                }
                of_file
            }
        };
        let reason = status["reason"].as_str().unwrap_or("no reason");
        let kind = match (reason, status["code"].as_i64().unwrap_or_default()) {
            ("Forbidden" | "Unauthorized", _) | (_, 401 | 403) => FailureKind::Forbidden,
            ("Timeout" | "ServerTimeout", _) | (_, 504) => FailureKind::Timeout,
            _ => FailureKind::Server,
        };
        let message = status["message"].as_str().unwrap_or("no message");
        let detail = format!("{} contains a Status {reason}: {message}", location.file.display());
        Ok((subject, Self::Failed { kind, detail }))
    }
}

/// `volumes.longhorn.io`, or `nodes` for a built-in kind.
pub fn full_resource(spec: &SourceSpec) -> String {
    if spec.group.is_empty() || spec.built_in {
        spec.resource.to_owned()
    } else {
        format!("{}.{}", spec.resource, spec.group)
    }
}

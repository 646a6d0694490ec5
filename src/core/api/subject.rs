//! What a piece of evidence is about.
//!
//! Runs store subjects in their baselines, and users name them in exemptions. So their text is a stored format, and only
//! this module writes and reads it.

use std::fmt;
use std::ops::Deref;

use serde::{Deserialize, Serialize};

use super::SourceId;

/// What precedes the name of an API server.
const API_SERVER: &str = "API server";

/// The name of an object, such as `Pod shop/web-1`, or of a source or a [`Part`].
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Subject(String);

/// The name of an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NamedObject<'a> {
    /// Its kind.
    pub kind: &'a str,
    /// `namespace/name`, or only the name.
    pub full_name: &'a str,
}

impl<'a> NamedObject<'a> {
    /// Reads the stored text of a subject. `None` for a source, and for a part that has no name.
    pub fn parse(text: &'a str) -> Option<Self> {
        let (kind, full_name) = text.split_once(' ')?;
        Some(Self { kind, full_name })
    }

    /// The full name in the stored text of a subject, if it has this kind.
    pub fn name_if(kind: &str, text: &'a str) -> Option<&'a str> {
        text.strip_prefix(kind)?.strip_prefix(' ')
    }

    /// The name of the API server in the stored text of a subject.
    pub(crate) fn api_server(text: &'a str) -> Option<&'a str> {
        Self::name_if(API_SERVER, text)
    }

    /// The namespace, if the kind has one.
    pub fn namespace(self) -> Option<&'a str> {
        Some(self.full_name.split_once('/')?.0)
    }

    /// The name without the namespace.
    pub fn name(self) -> &'a str {
        self.full_name.rsplit('/').next().unwrap_or(self.full_name)
    }
}

super::gate::names! {
    /// A part of the cluster or of maint that is not one object.
    Part, "part", {
        /// maint's settings.
        Configuration = "the configuration",
        /// Their table `[limits]`.
        Limits = "Settings limits",
        /// The replica that leads.
        Leader = "the leader's pod",
        /// The definitions of maint's resources.
        Crds = "maint's CRDs",
        /// The circuit breaker.
        Breaker = "the circuit breaker",
        /// The run that the gates are evaluated for.
        Run = "Maintenance",
        /// The query of a custom gate.
        Query = "the query",
        /// The etcd cluster.
        Etcd = "etcd",
        /// kured, whatever its DaemonSets.
        Kured = "kured",
        /// All DaemonSets of kured.
        KuredDaemonSets = "kured's DaemonSets",
        /// All nodes.
        Nodes = "Nodes",
        /// The operator of PostgreSQL clusters.
        DatabaseOperator = "CloudNativePG's operator",
        /// The heartbeats of all Ready nodes.
        NodeLeases = "Leases of Ready nodes",
    }
}

impl Subject {
    /// An object. `full_name` is `namespace/name`, or the name if the kind has no namespace.
    pub fn new(kind: &str, full_name: &str) -> Self {
        Self(format!("{kind} {full_name}"))
    }

    /// A node.
    pub fn node(name: &str) -> Self {
        Self::new("Node", name)
    }

    /// An API server, which is named after its node or its address.
    pub(crate) fn api_server(name: &str) -> Self {
        Self::new(API_SERVER, name)
    }

    /// The request to reboot a node, which may not exist as an object yet.
    pub(crate) fn request(node: &str) -> Self {
        Self(format!("the request for {node}"))
    }

    /// The pods in a namespace that have a label.
    pub(crate) fn labeled_pods((key, value): (&str, &str), namespace: &str) -> Self {
        Self(format!("the pods labelled {key}={value} in {namespace}"))
    }

    /// A subject as a record has stored it, or as another type or the user's settings name it.
    pub fn verbatim(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    /// For a finding that is copied to another node.
    pub(crate) const fn text_mut(&mut self) -> &mut String {
        &mut self.0
    }

    /// The stored text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl Deref for Subject {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

impl From<&Self> for Subject {
    fn from(subject: &Self) -> Self {
        subject.clone()
    }
}

impl From<SourceId> for Subject {
    fn from(source: SourceId) -> Self {
        Self(source.to_string())
    }
}

impl From<Part> for Subject {
    fn from(part: Part) -> Self {
        Self(part.to_string())
    }
}

impl From<Subject> for String {
    fn from(subject: Subject) -> Self {
        subject.0
    }
}

/// Records store their subjects as text.
impl PartialEq<String> for Subject {
    fn eq(&self, stored: &String) -> bool {
        self.0 == *stored
    }
}

impl PartialEq<Subject> for String {
    fn eq(&self, subject: &Subject) -> bool {
        *self == subject.0
    }
}

impl PartialEq<&str> for Subject {
    fn eq(&self, stored: &&str) -> bool {
        self.0 == *stored
    }
}

#[cfg(test)]
impl From<&str> for Subject {
    fn from(text: &str) -> Self {
        Self::verbatim(text)
    }
}

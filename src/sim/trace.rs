//! The trace of a simulation: every request, what it changed, and a hash of it all.

use std::sync::Arc;

use jiff::Timestamp;
use maint_core::text::{FNV_OFFSET, fnv1a};
use serde_json::Value;

use crate::apiserver::Change;
use crate::apiserver::request::{Request, Target};
use crate::truth::Truth;

/// One request, or one action of the world.
#[derive(Debug, Clone)]
pub struct Step {
    /// The position in the trace, starting at 1.
    pub number: u64,
    /// When it occurred.
    pub at: Timestamp,
    /// When it was sent. Earlier than `at` if it was delayed.
    pub sent: Timestamp,
    /// The client name. The cluster's own components are `world`.
    pub client: String,
    /// The authorization verb, or `act` for the world.
    pub verb: &'static str,
    /// Path.
    pub path: String,
    /// API group.
    pub group: String,
    /// The resource. Empty for a non-resource path.
    pub resource: String,
    /// Namespace.
    pub namespace: String,
    /// Name.
    pub name: String,
    /// Subresource.
    pub subresource: String,
    /// Body of a write, if it was JSON.
    pub body: Option<Arc<Value>>,
    /// HTTP code; 0 if the request never arrived.
    pub code: u16,
    /// What it changed, in order.
    pub changes: Vec<Arc<Change>>,
}

impl Step {
    /// A step for a request that has no response yet.
    pub fn from_request(request: &Request, client: &str, at: Timestamp) -> Self {
        let mut step = Self::act(client, at);
        step.verb = request.verb();
        step.path.clone_from(&request.path);
        if let Target::Resource { group, resource, namespace, name, subresource, .. } = &request.target {
            step.group.clone_from(group);
            step.resource.clone_from(resource);
            step.namespace.clone_from(namespace);
            step.name.clone_from(name);
            step.subresource.clone_from(subresource);
        }
        if request.is_mutating() {
            step.body = request.shared_json();
        }
        step
    }

    /// A step without a request.
    pub fn act(client: &str, at: Timestamp) -> Self {
        Self {
            number: 0,
            at,
            sent: at,
            client: client.to_owned(),
            verb: "act",
            path: String::new(),
            group: String::new(),
            resource: String::new(),
            namespace: String::new(),
            name: String::new(),
            subresource: String::new(),
            body: None,
            code: 0,
            changes: Vec::new(),
        }
    }

    /// The line of the log: step, time, client, verb, path, code, revisions.
    pub fn line(&self) -> String {
        let revisions = match (self.changes.first(), self.changes.last()) {
            (Some(first), Some(last)) => format!(" {}..{}", first.revision, last.revision),
            _ => String::new(),
        };
        format!("{} {} {} {} {} {}{revisions}", self.number, self.at, self.client, self.verb, self.path, self.code)
    }
}

/// A read through the typed transport, which adds no step.
#[derive(Debug, Clone)]
pub struct Read {
    /// When it occurred.
    pub at: Timestamp,
    /// The client name.
    pub client: String,
    /// The resource of a list, `selected` for a list of one object or node, `watch`, a probe, or a path.
    pub what: String,
    /// HTTP code.
    pub code: u16,
}

/// The log of a simulation.
#[derive(Debug)]
pub struct Trace {
    /// The typed reads, once a test has set this to count them.
    pub reads: Option<Vec<Read>>,
    /// What no step shows. It is not part of the hash.
    pub truth: Truth,
    hash: u64,
    number: u64,
    keep: bool,
    steps: Vec<Step>,
}

impl Default for Trace {
    fn default() -> Self {
        Self { reads: None, truth: Truth::default(), hash: FNV_OFFSET, number: 0, keep: true, steps: Vec::new() }
    }
}

impl Trace {
    /// Sets whether steps are retained. If not, only the hash is updated.
    pub const fn keep(&mut self, keep: bool) {
        self.keep = keep;
    }

    /// Adds a step and numbers it.
    pub fn push(&mut self, mut step: Step) {
        self.number += 1;
        step.number = self.number;
        self.hash = fnv1a(self.hash, step.line().as_bytes());
        if let Some(body) = &step.body {
            self.hash = hash_value(self.hash, body);
        }
        if self.keep {
            self.steps.push(step);
        }
    }

    /// The number of the last step.
    pub const fn number(&self) -> u64 {
        self.number
    }

    /// Records that an action pod reboots its node.
    pub fn record_reboot(&mut self, node: &str) {
        self.truth.reboots.push((node.to_owned(), self.number));
    }

    /// Sets the send time of all steps from this index on.
    pub fn set_sent(&mut self, from: usize, at: Timestamp) {
        self.steps.iter_mut().skip(from).for_each(|step| step.sent = at);
    }

    /// Adds a read that has no step to the hash.
    pub fn note(&mut self, parts: &[&[u8]]) {
        for part in parts {
            self.hash = fnv1a(self.hash, part);
        }
    }

    /// The retained steps.
    pub fn steps(&self) -> &[Step] {
        &self.steps
    }

    /// Takes the retained steps. The numbering and the hash continue.
    pub fn take(&mut self) -> Vec<Step> {
        std::mem::take(&mut self.steps)
    }

    /// The hash over every line and every body.
    pub const fn hash(&self) -> u64 {
        self.hash
    }
}

/// Adds a document to the hash without serializing it. Each value has a type marker, and compound values have an end
/// marker.
fn hash_value(hash: u64, value: &Value) -> u64 {
    match value {
        Value::Null => fnv1a(hash, b"0"),
        Value::Bool(yes) => fnv1a(hash, if *yes { b"t" } else { b"f" }),
        Value::Number(number) => fnv1a(fnv1a(hash, b"#"), number.to_string().as_bytes()),
        Value::String(text) => fnv1a(fnv1a(fnv1a(hash, b"\""), text.as_bytes()), b"\""),
        Value::Array(values) => fnv1a(values.iter().fold(fnv1a(hash, b"["), hash_value), b"]"),
        Value::Object(members) => {
            let member =
                |hash, (key, value): (&String, &Value)| hash_value(fnv1a(fnv1a(hash, key.as_bytes()), b":"), value);
            fnv1a(members.iter().fold(fnv1a(hash, b"{"), member), b"}")
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn hash_covers_every_part_of_a_document() {
        let documents = [
            json!(null),
            json!(true),
            json!(false),
            json!(1),
            json!(1.5),
            json!("1"),
            json!([]),
            json!([[], 1]),
            json!([[1]]),
            json!({}),
            json!({"a": null}),
            json!({"a": {"b": 1}}),
            json!({"a": {}, "b": 1}),
            json!({"a": "b"}),
        ];
        let mut hashes: Vec<u64> = documents.iter().map(|document| hash_value(FNV_OFFSET, document)).collect();
        assert_eq!(hashes, documents.iter().map(|document| hash_value(FNV_OFFSET, document)).collect::<Vec<_>>());
        hashes.sort_unstable();
        hashes.dedup();
        assert_eq!(hashes.len(), documents.len());
    }
}

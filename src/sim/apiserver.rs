//! An in-memory Kubernetes API server with objects, revisions and history.
//!
//! Its responses match kube-apiserver 1.34.4; `crate::conformance` runs the same checks against both. It is
//! deterministic: every write receives the current time, and names and UIDs come from one seed.

pub mod binding;
mod delete;
mod discovery;
pub mod dispatch;
pub mod error;
mod evict;
pub mod http;
pub mod kinds;
pub mod link;
mod managed;
pub mod object;
pub mod patch;
pub mod proxy;
mod read;
pub mod request;
pub mod select;
pub mod serve;
pub mod service;
mod table;
#[cfg(test)]
mod tests;
pub mod watch;
mod webhook;
mod write;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::task::Waker;

use jiff::Timestamp;
use serde_json::Value;

pub use delete::{DeleteOptions, Deleted};
pub use error::StatusError;
pub use evict::EvictionRefused;
pub use kinds::{Kind, Kinds, Resource};
pub use read::{ListOptions, Listing};
pub use webhook::{Webhook, Webhooks};
pub use write::Part;

use crate::random::Random;

/// Identifies an object in the store.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ObjectKey {
    /// Group and resource.
    pub resource: Resource,
    /// Namespace; empty for cluster-scoped objects.
    pub namespace: String,
    /// Name.
    pub name: String,
}

impl ObjectKey {
    /// Creates a key.
    pub fn new(group: &str, resource: &str, namespace: &str, name: &str) -> Self {
        Self { resource: Resource::new(group, resource), namespace: namespace.to_owned(), name: name.to_owned() }
    }

    /// The key of a node.
    pub fn node(name: &str) -> Self {
        Self::new("", "nodes", "", name)
    }

    /// The key of a pod.
    pub fn pod(namespace: &str, name: &str) -> Self {
        Self::new("", "pods", namespace, name)
    }
}

/// One revision of the store: an object before and after a write.
#[derive(Debug, Clone, PartialEq)]
pub struct Change {
    /// The store's revision after the write.
    pub revision: u64,
    /// The object that changed.
    pub key: ObjectKey,
    /// None for a creation.
    pub before: Option<Arc<Value>>,
    /// None for a deletion.
    pub after: Option<Arc<Value>>,
    /// The last state of a deleted object, with the revision of the deletion.
    pub last: Option<Arc<Value>>,
}

/// The request context of a write.
#[derive(Debug, Clone)]
pub struct Context {
    /// Time of the write.
    pub now: Timestamp,
    /// Field manager: `?fieldManager`, or the user agent up to its slash.
    pub manager: String,
    /// `?dryRun=All`
    pub dry_run: bool,
}

impl Context {
    /// The context of a write that is not a dry run.
    pub fn new(now: Timestamp, manager: &str) -> Self {
        Self { now, manager: manager.to_owned(), dry_run: false }
    }
}

type Objects = BTreeMap<(String, String), Arc<Value>>;

/// The object store that all API servers share.
#[derive(Debug)]
pub struct Store {
    kinds: Kinds,
    objects: BTreeMap<Resource, Objects>,
    revision: u64,
    history: VecDeque<Arc<Change>>,
    /// The earliest revision that can still be reconstructed.
    oldest: u64,
    history_limit: usize,
    random: Random,
    wakers: Vec<Waker>,
    /// Webhooks that refuse evictions.
    pub webhooks: Webhooks,
    /// The most objects of maint's kinds in a page that has a limit. A small value makes a short history long.
    pub history_page: usize,
    /// The OpenAPI document of maint's kinds. Writes are not pruned by it.
    pub open_api: Arc<Value>,
}

impl Store {
    /// The default number of revisions retained for watches and stale reads.
    pub const DEFAULT_HISTORY_LIMIT: usize = 20_000;

    /// An empty store with the namespaces that every cluster has.
    pub fn new(seed: u64, now: Timestamp) -> Self {
        let mut store = Self {
            kinds: Kinds::default(),
            objects: BTreeMap::new(),
            revision: 1000,
            history: VecDeque::new(),
            oldest: 1000,
            history_limit: Self::DEFAULT_HISTORY_LIMIT,
            random: Random::new(seed),
            wakers: Vec::new(),
            history_page: usize::MAX,
            open_api: Arc::clone(&discovery::OPEN_API),
            webhooks: Webhooks::default(),
        };
        for name in ["default", "kube-system", "kube-public", "kube-node-lease"] {
            let namespace = serde_json::json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name},
                "status": {"phase": "Active"}});
            store.seed(namespace, now);
        }
        store
    }

    /// Discards all history, like an etcd compaction.
    pub fn compact(&mut self) {
        self.history.clear();
        self.oldest = self.revision;
    }

    fn trim(&mut self) {
        while self.history.len() > self.history_limit {
            if let Some(change) = self.history.pop_front() {
                self.oldest = change.revision;
            }
        }
    }

    /// The kinds that are served.
    pub const fn kinds(&self) -> &Kinds {
        &self.kinds
    }

    /// Makes the CRD of Maintenances one that lacks this field of `spec` or `status`.
    pub fn remove_crd_field(&mut self, part: &str, field: &str) {
        let schema = &mut Arc::make_mut(&mut self.open_api)["components"]["schemas"]["dev.maint.v1alpha1.Maintenance"];
        if let Some(fields) = schema["properties"][part]["properties"].as_object_mut() {
            fields.remove(field);
        }
    }

    /// Serves a kind without a CustomResourceDefinition object.
    pub fn register(&mut self, kind: Kind) {
        self.kinds.register(kind);
    }

    /// The newest revision.
    pub const fn revision(&self) -> u64 {
        self.revision
    }

    /// The earliest revision that can still be read or watched from.
    pub const fn oldest(&self) -> u64 {
        self.oldest
    }

    /// The current state of an object.
    pub fn object(&self, key: &ObjectKey) -> Option<&Arc<Value>> {
        self.objects.get(&key.resource)?.get(&(key.namespace.clone(), key.name.clone()))
    }

    /// All objects of a resource, by namespace and name.
    pub fn all<'a>(&'a self, group: &str, resource: &str) -> impl Iterator<Item = &'a Arc<Value>> + use<'a> {
        self.objects.get(&Resource::new(group, resource)).into_iter().flat_map(BTreeMap::values)
    }

    /// Every object with its key.
    pub fn snapshot(&self) -> BTreeMap<ObjectKey, Arc<Value>> {
        let mut found = BTreeMap::new();
        for (resource, objects) in &self.objects {
            for ((namespace, name), object) in objects {
                let key = ObjectKey { resource: resource.clone(), namespace: namespace.clone(), name: name.clone() };
                found.insert(key, Arc::clone(object));
            }
        }
        found
    }

    /// The changes after a revision, oldest first. `None` if any of them were compacted.
    pub fn changes_after(&self, revision: u64) -> Option<Vec<Arc<Change>>> {
        if revision < self.oldest {
            return None;
        }
        Some(self.history.range(self.first_after(revision)..).cloned().collect())
    }

    fn first_after(&self, revision: u64) -> usize {
        self.history.partition_point(|change| change.revision <= revision)
    }

    /// Wakes `waker` at the next change.
    pub fn wake_on_change(&mut self, waker: &Waker) {
        if !self.wakers.iter().any(|known| known.will_wake(waker)) {
            self.wakers.push(waker.clone());
        }
    }

    /// Wakes all tasks that wait for a change. Also called when a server is cut off, so that its watches end.
    pub fn wake_all(&mut self) {
        for waker in self.wakers.drain(..) {
            waker.wake();
        }
    }

    /// Inserts an object to set up a cluster. Fills in the UID, timestamps and revision, and bypasses all other API
    /// rules.
    pub fn seed(&mut self, object: Value, now: Timestamp) -> Option<ObjectKey> {
        let kind = self.kinds.of_object(&object)?.clone();
        let mut object = object;
        let namespace = object::namespace(&object).to_owned();
        let name = object::name(&object).to_owned();
        let uid = self.random.uuid();
        object::fill_new(&mut object, &uid, now, kind.generation);
        if kind.group == "apiextensions.k8s.io" {
            self.serve_definition(&object);
        }
        if kind.group.is_empty() && kind.resource == "nodes" {
            managed::init(&mut object, "kubelet", now);
        }
        let key = ObjectKey { resource: kind.stored_as(), namespace, name };
        self.put(key.clone(), Some(object));
        Some(key)
    }

    /// Edits an object directly, bypassing the API rules. Returns whether it changed. A no-op creates no revision.
    pub fn edit(&mut self, key: &ObjectKey, change: impl FnOnce(&mut Value)) -> bool {
        let Some(old) = self.object(key).cloned() else { return false };
        let mut new = Value::clone(&old);
        change(&mut new);
        if new == *old {
            return false;
        }
        self.put(key.clone(), Some(new));
        true
    }

    /// Like [`Self::edit`], but replaces the entire object.
    pub fn replace(&mut self, key: &ObjectKey, object: Value) -> bool {
        let differs = self.object(key).is_some_and(|old| **old != object);
        if differs {
            self.put(key.clone(), Some(object));
        }
        differs
    }

    /// Removes an object, bypassing finalizers and the grace period. Returns whether it existed.
    pub fn remove(&mut self, key: &ObjectKey) -> bool {
        let exists = self.object(key).is_some();
        if exists {
            self.put(key.clone(), None);
        }
        exists
    }

    fn serve_definition(&mut self, definition: &Value) {
        for kind in kinds::of_definition(definition) {
            self.kinds.register(kind);
        }
    }

    /// Stores or removes an object. Every revision is created here.
    fn put(&mut self, key: ObjectKey, object: Option<Value>) -> Option<Arc<Value>> {
        self.revision += 1;
        let revision = self.revision;
        let objects = self.objects.entry(key.resource.clone()).or_default();
        let location = (key.namespace.clone(), key.name.clone());
        let before = objects.get(&location).cloned();
        let after = object.map(|mut object| {
            object::set_revision(&mut object, revision);
            Arc::new(object)
        });
        let last = match (&before, &after) {
            (Some(before), None) => {
                let mut last = Value::clone(before);
                object::set_revision(&mut last, revision);
                Some(Arc::new(last))
            }
            _ => None,
        };
        match &after {
            Some(object) => objects.insert(location, Arc::clone(object)),
            None => objects.remove(&location),
        };
        let response = after.clone().or_else(|| last.clone());
        self.history.push_back(Arc::new(Change { revision, key, before, after, last }));
        self.trim();
        self.wake_all();
        response
    }
}

//! A cache that avoids decoding an unchanged object twice.

use std::any::{Any, TypeId};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use maint_core::api::SourceId;
use maint_core::api::v1alpha1::Maintenance;
use maint_core::facts::{Item, Source};
use serde::Deserialize as _;
use serde_json::Value;

use super::reader::List;

/// The key of a list: its source, decoded type, namespace and label selector (each empty for all). Lists for different
/// nodes share a key, so that the cache does not grow with the number of nodes.
type ListKey = (SourceId, TypeId, String, String);
/// The objects of a list at its last read, with their facts.
type CachedList<S> = Vec<(Arc<Value>, Item<S>)>;

/// The last state of every list and Maintenance, decoded. Stored objects are immutable, so the same pointer means the
/// same resourceVersion. All replicas of a simulation share the cache.
#[derive(Debug, Default)]
pub struct Decoded(Mutex<Inner>);

#[derive(Debug, Default)]
struct Inner {
    lists: BTreeMap<ListKey, Box<dyn Any + Send>>,
    maintenances: BTreeMap<String, (Arc<Value>, Maintenance)>,
    decoded: u64,
}

impl Decoded {
    fn with<T>(&self, act: impl FnOnce(&mut Inner) -> T) -> T {
        act(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// How many objects were decoded.
    pub fn count(&self) -> u64 {
        self.with(|inner| inner.decoded)
    }

    /// The facts of a list's objects.
    pub(super) fn items<S: Source>(&self, list: &List<'_>, objects: Vec<Arc<Value>>) -> Vec<Item<S>> {
        self.with(|inner| {
            let (namespace, labels) = (list.namespace.to_owned(), list.label_selector.to_owned());
            let key = (list.spec.id, TypeId::of::<S>(), namespace, labels);
            let before = inner.lists.remove(&key).and_then(|cached| cached.downcast::<CachedList<S>>().ok());
            let mut before = before.map(|cached| *cached).unwrap_or_default().into_iter().peekable();
            let mut cached: CachedList<S> = Vec::with_capacity(objects.len());
            for object in objects {
                if let Some(same) = before.next_if(|(old, _)| Arc::ptr_eq(old, &object)) {
                    cached.push(same);
                    continue;
                }
                // Both lists are sorted by name, so earlier entries were deleted or changed.
                while before.next_if(|(old, _)| sort_key(old) < sort_key(&object)).is_some() {}
                let known = before.next_if(|(old, _)| sort_key(old) == sort_key(&object));
                let item = match known {
                    Some((old, item)) if Arc::ptr_eq(&old, &object) => item,
                    _ => {
                        inner.decoded += 1;
                        S::item(&object)
                    }
                };
                cached.push((object, item));
            }
            let items = cached.iter().map(|(_, item)| item.clone()).collect();
            inner.lists.insert(key, Box::new(cached));
            items
        })
    }

    /// Decodes a Maintenance.
    pub(crate) fn maintenance(&self, object: &Arc<Value>) -> Result<Maintenance, serde_json::Error> {
        let name = crate::apiserver::object::name(object);
        self.with(|inner| {
            if let Some((old, maintenance)) = inner.maintenances.get(name)
                && Arc::ptr_eq(old, object)
            {
                return Ok(maintenance.clone());
            }
            inner.decoded += 1;
            let maintenance = Maintenance::deserialize(&**object)?;
            inner.maintenances.insert(name.to_owned(), (Arc::clone(object), maintenance.clone()));
            Ok(maintenance)
        })
    }
}

/// Namespace and name.
fn sort_key(object: &Value) -> (&str, &str) {
    let metadata = object.get("metadata");
    let part = |key: &str| metadata.and_then(|metadata| metadata.get(key)).and_then(Value::as_str).unwrap_or_default();
    (part("namespace"), part("name"))
}

//! A cache that avoids decoding an unchanged object twice.

use std::any::{Any, TypeId};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use maint_core::api::SourceId;
use maint_core::api::v1alpha1::Maintenance;
use maint_engine::ports::{AnyItems, NewItems};
use serde::Deserialize as _;
use serde_json::Value;

use super::reader::List;

/// The key of a list: its source, decoded type, namespace and label selector (each empty for all). Lists for different
/// nodes share a key, so that the cache does not grow with the number of nodes.
type ListKey = (SourceId, TypeId, String, String);

/// The objects of a list at its last read, and their facts in the same order.
struct CachedList {
    objects: Vec<Arc<Value>>,
    items: Box<dyn AnyItems>,
}

/// The last state of every list and Maintenance, decoded. Stored objects are immutable, so the same pointer means the
/// same resourceVersion. All replicas of a simulation share the cache.
#[derive(Default)]
pub struct Decoded(Mutex<Inner>);

#[derive(Default)]
struct Inner {
    lists: BTreeMap<ListKey, CachedList>,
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
    pub(super) fn items(&self, list: &List<'_>, objects: Vec<Arc<Value>>, new: NewItems) -> Box<dyn AnyItems> {
        self.with(|inner| {
            let mut items = new();
            let kind = <dyn Any>::type_id(&*items);
            let key = (list.spec.id, kind, list.namespace.to_owned(), list.label_selector.to_owned());
            let cached = inner.lists.entry(key).or_insert_with(|| CachedList { objects: Vec::new(), items: new() });
            let mut before = cached.objects.iter().enumerate().peekable();
            let mut has_changed = objects.len() != cached.objects.len();
            for object in &objects {
                let known = before.next_if(|(_, old)| Arc::ptr_eq(old, object)).or_else(|| {
                    has_changed = true;
                    // Both lists are sorted by name, so earlier entries were deleted or changed.
                    while before.next_if(|(_, old)| sort_key(old) < sort_key(object)).is_some() {}
                    before.next_if(|(_, old)| sort_key(old) == sort_key(object))
                });
                let same = known.filter(|(_, old)| Arc::ptr_eq(old, object));
                if !same.is_some_and(|(index, _)| items.push_copy(&*cached.items, index)) {
                    inner.decoded += 1;
                    items.push_object(object);
                }
            }
            if has_changed {
                *cached = CachedList { objects, items: items.clone() };
            }
            items
        })
    }

    /// Decodes a Maintenance.
    pub fn maintenance(&self, object: &Arc<Value>) -> Result<Maintenance, serde_json::Error> {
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

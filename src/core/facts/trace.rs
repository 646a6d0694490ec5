//! Reduces an object to the fields that the decoders read, by running them on it.

use std::any::TypeId;
use std::cell::RefCell;

use serde_json::Value;

use super::{Facts, Fields, ListVisitor, Listed, LiveRead, Source, SourceSpec};

/// The addresses of the values in one document that were read.
#[derive(Debug, Default)]
pub(super) struct Trace(RefCell<Vec<usize>>);

impl Trace {
    pub(super) fn record(&self, value: &Value) {
        self.0.borrow_mut().push(std::ptr::from_ref(value).addr());
    }
}

/// Returns a copy with only the fields that any source of this kind reads. Each source decodes the copy to the same
/// fact, or the same error, as the original.
pub fn fields_read(spec: &SourceSpec, object: &Value) -> Value {
    let trace = Trace::default();
    if let Ok(root) = Fields::traced(object, &trace) {
        // Lists select by these fields, even if a decoder fails before it reads them.
        if let Ok(metadata) = root.object("metadata") {
            let _ = (metadata.str("name"), metadata.str("namespace"), metadata.string_map("labels"));
        }
        Facts::default().visit_lists(&mut Decoders { spec, root, done: Vec::new() });
    }
    let mut read = trace.0.into_inner();
    read.sort_unstable();
    copy(object, &read)
}

fn copy(value: &Value, read: &[usize]) -> Value {
    let was_read = |value: &Value| read.binary_search(&std::ptr::from_ref(value).addr()).is_ok();
    match value {
        Value::Object(map) => map
            .iter()
            .filter(|(_, member)| was_read(member))
            .map(|(key, member)| (key.clone(), copy(member, read)))
            .collect(),
        Value::Array(list) => list.iter().filter(|entry| was_read(entry)).map(|entry| copy(entry, read)).collect(),
        scalar => scalar.clone(),
    }
}

/// Runs each decoder of one kind once.
struct Decoders<'a> {
    spec: &'a SourceSpec,
    root: Fields<'a>,
    done: Vec<TypeId>,
}

impl<'f> ListVisitor<'f> for Decoders<'_> {
    fn visit<S: Source>(&mut self, spec: &'static SourceSpec, _: LiveRead, _: &'f mut Listed<S>) {
        if spec.is_same_kind(self.spec) && !self.done.contains(&TypeId::of::<S>()) {
            self.done.push(TypeId::of::<S>());
            let _ = S::decode(&self.root);
        }
    }
}

//! A list of decoded objects of any kind. Paging, timeouts and sharing use it, so that only decoding is compiled for
//! each kind.

use std::any::Any;

use maint_core::facts::{FailureKind, Item, Listed, Malformed, ObjectName, Observation, Source};
use maint_core::matrix::classify::one_line;
use serde_json::Value;
use serde_json::value::RawValue;

use super::{Page, ReadError};

/// The error if a reader returns another kind than the one that was requested.
const WRONG_KIND: &str = "the reader returned objects of another kind";

/// A `Vec<Item<S>>` of some source `S`.
pub trait AnyItems: Any + Send {
    /// Decodes an object and appends it.
    fn push_object(&mut self, object: &Value);
    /// The same for an object that is not parsed yet.
    fn push_raw(&mut self, object: &RawValue);
    /// Appends an object that could not be decoded.
    fn push_malformed(&mut self, malformed: Malformed);
    /// Appends a copy of one item of another list. Returns false if that list has another kind or no such item.
    fn push_copy(&mut self, other: &dyn AnyItems, index: usize) -> bool;
    /// Appends another list. Fails if it has another kind.
    fn push_all(&mut self, other: Box<dyn AnyItems>) -> Result<(), ReadError>;
    /// The number of items.
    fn count(&self) -> usize;
    /// Keeps only the first items, and frees the unused memory.
    fn keep_first(&mut self, count: usize);
    /// A copy of the list.
    fn boxed_copy(&self) -> Box<dyn AnyItems>;
}

/// Creates an empty list of one kind.
pub type NewItems = fn() -> Box<dyn AnyItems>;

/// A [`Listed`] of any kind.
pub type AnyList = Observation<Box<dyn AnyItems>>;

/// A [`Page`] of any kind.
pub struct AnyPage {
    /// The objects.
    pub items: Box<dyn AnyItems>,
    /// The token for the next page, or `None` on the last page.
    pub continue_token: Option<String>,
}

impl AnyPage {
    /// The page as one of source `S`. Fails if it has another kind.
    pub(crate) fn typed<S: Source>(self) -> Result<Page<S>, ReadError> {
        Ok(Page { items: downcast(self.items)?, continue_token: self.continue_token })
    }
}

/// The [`NewItems`] of source `S`.
pub fn items_of<S: Source>() -> Box<dyn AnyItems> {
    Box::new(Vec::<Item<S>>::new())
}

impl<S: Source> AnyItems for Vec<Item<S>> {
    fn push_object(&mut self, object: &Value) {
        self.push(S::item(object));
    }

    fn push_raw(&mut self, object: &RawValue) {
        // Parsing objects one by one avoids holding a page of large Nodes in memory as one tree.
        // Unlike `from_str`, this parser is compiled in serde_json, which the release profile optimizes for speed.
        self.push(match object.get().parse::<Value>() {
            Ok(value) => S::item(&value),
            Err(error) => Item::Malformed(unparsable(S::SPEC.kind, &error)),
        });
    }

    fn push_malformed(&mut self, malformed: Malformed) {
        self.push(Item::Malformed(malformed));
    }

    fn push_copy(&mut self, other: &dyn AnyItems, index: usize) -> bool {
        let other: &dyn Any = other;
        let Some(item) = other.downcast_ref::<Self>().and_then(|other| other.get(index)) else { return false };
        self.push(item.clone());
        true
    }

    fn push_all(&mut self, other: Box<dyn AnyItems>) -> Result<(), ReadError> {
        self.append(&mut downcast(other)?);
        Ok(())
    }

    fn count(&self) -> usize {
        self.len()
    }

    fn keep_first(&mut self, count: usize) {
        self.truncate(count);
        self.shrink_to_fit();
    }

    fn boxed_copy(&self) -> Box<dyn AnyItems> {
        Box::new(self.clone())
    }
}

impl Clone for Box<dyn AnyItems> {
    fn clone(&self) -> Self {
        self.boxed_copy()
    }
}

/// The page was valid JSON, so only parser limits fail an object, such as out-of-range numbers or deep nesting.
fn unparsable(kind: &'static str, error: &serde_json::Error) -> Malformed {
    Malformed {
        object: ObjectName::new(kind, None, None).into(),
        path: "(entire object)".to_owned(),
        problem: format!("cannot be read: {}", one_line(&error.to_string())),
    }
}

fn downcast<S: Source>(items: Box<dyn AnyItems>) -> Result<Vec<Item<S>>, ReadError> {
    let items: Box<dyn Any> = items;
    items.downcast().map(|items| *items).map_err(|_| ReadError::Server(WRONG_KIND.to_owned()))
}

/// The list as one of source `S`.
pub(crate) fn typed<S: Source>(list: AnyList) -> Listed<S> {
    match list {
        Observation::Known { value, at } => match downcast(value) {
            Ok(value) => Observation::Known { value, at },
            Err(error) => Observation::Failed { kind: FailureKind::Server, detail: error.to_string(), at },
        },
        Observation::NotQueried => Observation::NotQueried,
        Observation::Absent { at } => Observation::Absent { at },
        Observation::Failed { kind, detail, at } => Observation::Failed { kind, detail, at },
    }
}

/// The list without its type.
pub(crate) fn erased<S: Source>(list: Listed<S>) -> AnyList {
    match list {
        Observation::Known { value, at } => Observation::Known { value: Box::new(value), at },
        Observation::NotQueried => Observation::NotQueried,
        Observation::Absent { at } => Observation::Absent { at },
        Observation::Failed { kind, detail, at } => Observation::Failed { kind, detail, at },
    }
}

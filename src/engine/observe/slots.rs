//! Gives access to the lists of [`Facts`] without their types, so that one loop can read all kinds.

use maint_core::api::SourceId;
use maint_core::facts::{Facts, ListVisitor, Listed, LiveRead, Source, SourceSpec};

use crate::ports::{AnyList, NewItems, items_of, typed};

/// A list in the facts.
pub(super) struct Slot<'a> {
    pub(super) spec: &'static SourceSpec,
    /// Creates the empty list into which items of its kind are decoded.
    pub(super) new: NewItems,
    pub(super) list: &'a mut dyn SetList,
}

/// A list whose content can be replaced.
pub(super) trait SetList: Send {
    fn set(&mut self, list: AnyList);
}

impl<S: Source> SetList for Listed<S> {
    fn set(&mut self, list: AnyList) {
        *self = typed(list);
    }
}

/// The wanted lists that a live cluster provides as `live` says.
pub(super) fn for_facts<'a>(
    facts: &'a mut Facts,
    live: LiveRead,
    is_wanted: &dyn Fn(SourceId) -> bool,
) -> Vec<Slot<'a>> {
    let mut slots = Slots { live, is_wanted, found: Vec::new() };
    facts.visit_lists(&mut slots);
    slots.found
}

struct Slots<'a, 'w> {
    live: LiveRead,
    is_wanted: &'w dyn Fn(SourceId) -> bool,
    found: Vec<Slot<'a>>,
}

impl<'a> ListVisitor<'a> for Slots<'a, '_> {
    fn visit<S: Source>(&mut self, spec: &'static SourceSpec, live: LiveRead, list: &'a mut Listed<S>) {
        if live == self.live && (self.is_wanted)(spec.id) {
            self.found.push(Slot { spec, new: items_of::<S>, list });
        }
    }
}

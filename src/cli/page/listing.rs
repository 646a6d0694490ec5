//! A list of limited length.

use serde::Serialize;

/// The first items of a list, and the number of the others.
#[derive(Debug, Serialize)]
pub struct Listing<T> {
    pub items: Vec<T>,
    pub more: usize,
}

impl<T> Listing<T> {
    pub fn new(all: impl IntoIterator<Item = T>, limit: usize) -> Self {
        let mut all = all.into_iter();
        Self { items: all.by_ref().take(limit).collect(), more: all.count() }
    }
}

//! Label selectors, and the values that the metadata of many objects share.

pub mod selector;
pub(crate) mod shared;

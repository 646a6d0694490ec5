//! The fields with which every report starts.

use jiff::Timestamp;
use maint_core::api::names::OUTPUT_API_VERSION;
use serde::Serialize;

/// The version and kind of a report, and when it was generated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Header {
    api_version: &'static str,
    kind: &'static str,
    pub generated_at: Timestamp,
}

impl Header {
    pub const fn new(kind: &'static str, generated_at: Timestamp) -> Self {
        Self { api_version: OUTPUT_API_VERSION, kind, generated_at }
    }
}

//! Lists objects with raw requests through a kube client. kube's typed lists fail entirely on one malformed object, and
//! its error type cannot distinguish a missing kind from an invalid response.

use std::collections::BTreeSet;
use std::time::Duration;

use async_trait::async_trait;
use kube::api::ListParams;
use maint_core::facts::SourceSpec;
use maint_core::matrix::classify::one_line;
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::client::api::{self, ApiRequest, RequestError};
use crate::client::{Exchange, FailureClass, retry_after, send};
use crate::ports::{AnyPage, NewItems, PageRequest, ReadError, Reader};
use crate::runtime::Clock;

/// Timeout for one page.
pub const PAGE_LIMIT: Duration = Duration::from_secs(15);
/// Maximum page size in bytes. It leaves headroom over 500 Nodes of 60 kB each.
const PAGE_BYTES: usize = 64 * 1024 * 1024;
/// Number of characters of an invalid response to show in an error.
const EXCERPT_CHARS: usize = 200;

/// Lists through one client.
#[derive(Clone)]
pub struct KubeReader {
    client: kube::Client,
    clock: Clock,
}

impl std::fmt::Debug for KubeReader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("KubeReader").finish_non_exhaustive()
    }
}

impl KubeReader {
    /// Creates a reader.
    pub const fn new(client: kube::Client, clock: Clock) -> Self {
        Self { client, clock }
    }
}

#[async_trait]
impl Reader for KubeReader {
    async fn api_groups(&self) -> Option<BTreeSet<String>> {
        let accept = [("accept", "application/json")];
        match send(&self.client, &self.clock, api::get("/apis"), &accept, PAGE_LIMIT, PAGE_BYTES).await {
            Exchange::Complete { head, body, truncated: false, .. } if head.status == 200 => {
                let list: GroupList = serde_json::from_slice(&body).ok()?;
                Some(list.groups.into_iter().map(|group| group.name).collect())
            }
            _ => None,
        }
    }

    async fn read_page(&self, request: &PageRequest<'_>, new: NewItems) -> Result<AnyPage, ReadError> {
        let accept = [("accept", "application/json")];
        match send(&self.client, &self.clock, list_request(request), &accept, PAGE_LIMIT, PAGE_BYTES).await {
            Exchange::Complete { truncated: true, .. } => {
                Err(ReadError::Server(format!("a page exceeds {} MiB", PAGE_BYTES / 1024 / 1024)))
            }
            Exchange::Complete { head, body, .. } => page(request, new, &head, &body),
            Exchange::Interrupted { status, failure } => Err(ReadError::Transport(format!(
                "HTTP {}, but the body was interrupted: {}",
                status.as_u16(),
                failure.detail
            ))),
            Exchange::Failed(failure) => Err(match failure.class {
                FailureClass::Timeout => ReadError::Timeout(failure.detail),
                _ => ReadError::Transport(failure.detail),
            }),
            Exchange::TimedOut(limit) => {
                Err(ReadError::Timeout(format!("no response within {}", maint_core::text::duration(limit.as_secs()))))
            }
        }
    }
}

/// Builds the request. It omits `resourceVersion`, so the server returns the most recent state instead of a cached one.
fn list_request(request: &PageRequest<'_>) -> Result<ApiRequest, RequestError> {
    api::of_source(request.spec, request.namespace).list(&ListParams {
        label_selector: request.label_selector.or(request.spec.label_selector).map(str::to_owned),
        field_selector: request.field_selector.map(str::to_owned),
        continue_token: request.continue_token.map(str::to_owned),
        limit: Some(request.limit),
        ..ListParams::default()
    })
}

#[derive(Deserialize)]
struct GroupList {
    groups: Vec<Group>,
}

#[derive(Deserialize)]
struct Group {
    name: String,
}

#[derive(Deserialize)]
struct ListDocument<'a> {
    kind: String,
    #[serde(default)]
    metadata: ListMetadata,
    /// Go encodes an empty list as `null`. With `deserialize_with`, a missing key is an error.
    #[serde(borrow, deserialize_with = "Option::deserialize")]
    items: Option<Vec<&'a RawValue>>,
}

#[derive(Default, Deserialize)]
struct ListMetadata {
    #[serde(rename = "continue")]
    continue_token: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Status {
    kind: String,
    metadata: ListMetadata,
    message: String,
    reason: String,
    details: Option<StatusDetails>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct StatusDetails {
    name: String,
}

fn page(
    request: &PageRequest<'_>,
    new: NewItems,
    head: &http::response::Parts,
    body: &[u8],
) -> Result<AnyPage, ReadError> {
    let status = head.status.as_u16();
    if status == 200 {
        return list(request, new, body);
    }
    let object = serde_json::from_slice::<Status>(body).ok().filter(|status| status.kind == "Status");
    let text = match &object {
        Some(status) => one_line(&status.message),
        None => excerpt(body),
    };
    let text = format!("HTTP {status}: {text}");
    Err(match status {
        401 | 403 => ReadError::Forbidden(text),
        404 if is_absent(request.spec, object.as_ref(), body) => ReadError::Absent,
        410 => {
            let rest = object.and_then(|status| status.metadata.continue_token).filter(|token| !token.is_empty());
            ReadError::Expired { detail: text, rest }
        }
        429 => ReadError::Throttled { detail: text, retry_after: retry_after(head) },
        _ => ReadError::Server(text),
    })
}

/// Whether a list that failed as forbidden got a 401. Facts are stored in snapshots, which keep the code only in the
/// detail.
pub fn was_unauthorized(detail: &str) -> bool {
    detail.starts_with("HTTP 401: ")
}

/// Whether a 404 means that the kind does not exist. An API server responds in plain text if no CRD serves the group,
/// version or kind. An aggregated API server returns a Status that names no object. For a built-in kind, a 404 means
/// that this is not a supported API server.
fn is_absent(spec: &SourceSpec, object: Option<&Status>, body: &[u8]) -> bool {
    let says_so = match object {
        Some(status) => {
            let names_object = status.details.as_ref().is_some_and(|details| !details.name.is_empty());
            status.reason == "NotFound" && !names_object
        }
        None => body.trim_ascii() == b"404 page not found",
    };
    says_so && !spec.built_in
}

fn list(request: &PageRequest<'_>, new: NewItems, body: &[u8]) -> Result<AnyPage, ReadError> {
    let no_list = |why: String| ReadError::Server(format!("invalid response ({why}): {}", excerpt(body)));
    let document: ListDocument<'_> = serde_json::from_slice(body)
        .map_err(|error| no_list(format!("not a list: {}", one_line(&error.to_string()))))?;
    let expected = format!("{}List", request.spec.kind);
    if document.kind != expected {
        return Err(no_list(format!("expected {expected}, found {}", one_line(&document.kind))));
    }
    let mut items = new();
    for object in document.items.unwrap_or_default() {
        items.push_raw(object);
    }
    Ok(AnyPage { items, continue_token: document.metadata.continue_token.filter(|token| !token.is_empty()) })
}

/// Returns the start of a response, escaped for a terminal.
fn excerpt(body: &[u8]) -> String {
    // A character has at most four bytes, so more than the limit remains if the body is longer.
    let beginning = String::from_utf8_lossy(body.get(..=4 * EXCERPT_CHARS).unwrap_or(body));
    format!("`{}`", maint_core::text::shorten(&beginning, EXCERPT_CHARS).trim_end().escape_debug())
}

#[cfg(test)]
mod tests;

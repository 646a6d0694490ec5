//! Reads lists and decodes them to facts.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use jiff::Timestamp;
use maint_core::facts::SourceSpec;
use maint_engine::observe::PAGE_LIMIT;
use maint_engine::ports::{AnyPage, NewItems, PageRequest, ReadError, Reader};
use serde_json::Value;

use super::{ApiEndpoints, Decoded, trace_read};
use crate::apiserver::http::Inner;
use crate::apiserver::link::{ServerCall, ServerLink};
use crate::apiserver::request::Request;
use crate::apiserver::select::{Fields, Labels, selectable};
use crate::apiserver::{ListOptions, StatusError};

/// Reads lists.
#[derive(Clone)]
pub struct TypedReader {
    endpoints: ApiEndpoints,
    decoded: Arc<Decoded>,
}

impl TypedReader {
    /// Creates a reader with these endpoints and this decode cache.
    pub const fn new(endpoints: ApiEndpoints, decoded: Arc<Decoded>) -> Self {
        Self { endpoints, decoded }
    }
}

#[async_trait]
impl Reader for TypedReader {
    async fn api_groups(&self) -> Option<BTreeSet<String>> {
        self.endpoints.clock.timeout(PAGE_LIMIT, self.endpoints.send(&Discovery)).await.ok()?.ok()?
    }

    async fn read_page(&self, request: &PageRequest<'_>, new: NewItems) -> Result<AnyPage, ReadError> {
        let list = List {
            spec: request.spec,
            namespace: request.namespace.unwrap_or_default(),
            label_selector: request.label_selector.or(request.spec.label_selector).unwrap_or_default(),
            field_selector: request.field_selector.unwrap_or_default(),
        };
        match self.endpoints.clock.timeout(PAGE_LIMIT, self.endpoints.send(&list)).await {
            Ok(Ok(Ok(objects))) => {
                let items = self.decoded.items(&list, objects, new);
                Ok(AnyPage { items, continue_token: None })
            }
            Ok(Ok(Err(refusal))) => Err(read_error(request.spec, &refusal)),
            Ok(Err(error)) => Err(ReadError::Transport(error)),
            Err(timeout) => Err(ReadError::Timeout(format!(
                "no response within {}",
                maint_core::text::duration(timeout.limit.as_secs())
            ))),
        }
    }
}

/// Converts a refusal to the engine's error. A missing kind is absent unless it is built in.
fn read_error(spec: &SourceSpec, refusal: &StatusError) -> ReadError {
    let (code, text) = match refusal {
        StatusError::UnknownPath if !spec.built_in => return ReadError::Absent,
        StatusError::UnknownPath => (404, "404 page not found"),
        StatusError::Overloaded => (429, "Too many requests, please try again later."),
        StatusError::Status { reason: "NotFound", details, .. } if !spec.built_in && !details.contains_key("name") => {
            return ReadError::Absent;
        }
        StatusError::Status { code, message, .. } => (*code, message.as_str()),
    };
    let text = format!("HTTP {code}: {text}");
    match code {
        401 | 403 => ReadError::Forbidden(text),
        410 => ReadError::Expired { detail: text, rest: None },
        429 => ReadError::Throttled {
            detail: text,
            retry_after: Duration::from_secs(refusal.retry_after().unwrap_or_default()),
        },
        _ => ReadError::Server(text),
    }
}

/// The list of API groups.
struct Discovery;

impl ServerCall for Discovery {
    type Response = Option<BTreeSet<String>>;

    fn is_mutating(&self) -> bool {
        false
    }

    fn trace_without_effect(&self, inner: &mut Inner, passage: &ServerLink<'_>, code: u16, at: Timestamp) {
        trace_read(inner, passage, "groups", code, at);
    }

    fn serve(&self, inner: &mut Inner, passage: &ServerLink<'_>, at: Timestamp) -> Self::Response {
        trace_read(inner, passage, "groups", 200, at);
        Some(inner.store.kinds().iter().map(|kind| kind.group.clone()).collect())
    }

    fn error_response(&self, _: StatusError) -> Self::Response {
        None
    }
}

/// A list of one kind.
pub(super) struct List<'a> {
    /// The kind.
    pub(super) spec: &'a SourceSpec,
    /// The namespace; empty for all.
    pub(super) namespace: &'a str,
    /// The label selector; empty for none.
    pub(super) label_selector: &'a str,
    /// The field selector; empty for none.
    pub(super) field_selector: &'a str,
}

impl List<'_> {
    /// The name in the trace: the resource, unless the list is limited to one object or one node.
    fn name(&self) -> &str {
        let value = ["metadata.name=", "spec.nodeName="].iter().find_map(|key| self.field_selector.strip_prefix(key));
        if value.is_some_and(|value| !value.starts_with(',')) { "selected" } else { self.spec.resource }
    }

    /// The equivalent HTTP request, for admission checks.
    fn request(&self) -> Request {
        let SourceSpec { group, version, resource, .. } = self.spec;
        let base = if group.is_empty() { format!("/api/{version}") } else { format!("/apis/{group}/{version}") };
        let within = if self.namespace.is_empty() { String::new() } else { format!("/namespaces/{}", self.namespace) };
        Request::new("GET", &format!("{base}{within}/{resource}"), "")
    }

    fn respond(&self, inner: &Inner, passage: &ServerLink<'_>, at: Timestamp) -> Result<Vec<Arc<Value>>, StatusError> {
        if inner.allow.is_some() || !inner.initializing.is_empty() {
            inner.admit(passage.server, passage.user, &self.request())?;
        }
        let SourceSpec { group, version, resource, .. } = self.spec;
        let store = &inner.store;
        let Some(kind) = store.kinds().find(group, version, resource) else {
            let built_in = store.kinds().is_built_in(group, version);
            return Err(if built_in { StatusError::no_such_resource() } else { StatusError::UnknownPath });
        };
        let options = ListOptions {
            labels: Labels::parse(self.label_selector)?,
            fields: Fields::parse(self.field_selector, selectable(group, resource))?,
            at: inner.view(passage.server, at).read_at,
            ..ListOptions::default()
        };
        store.list(kind, self.namespace, &options).map(|listing| listing.items)
    }
}

impl ServerCall for List<'_> {
    type Response = Result<Vec<Arc<Value>>, StatusError>;

    fn is_mutating(&self) -> bool {
        false
    }

    fn trace_without_effect(&self, inner: &mut Inner, passage: &ServerLink<'_>, code: u16, at: Timestamp) {
        trace_read(inner, passage, self.name(), code, at);
    }

    fn serve(&self, inner: &mut Inner, passage: &ServerLink<'_>, at: Timestamp) -> Self::Response {
        let response = self.respond(inner, passage, at);
        let code = response.as_ref().map_or_else(StatusError::code, |_| 200);
        trace_read(inner, passage, self.name(), code, at);
        response
    }

    fn error_response(&self, refusal: StatusError) -> Self::Response {
        Err(refusal)
    }
}

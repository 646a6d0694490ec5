//! Dispatches a request to the store and builds the response. Connections, faults and delays are handled elsewhere.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use maint_core::api::OPEN_API_PATH;
use serde_json::{Value, json};

use super::delete::{DeleteOptions, Deleted};
use super::discovery;
use super::error::StatusError;
use super::evict::EvictionRefused;
use super::kinds::Kind;
use super::object::At as _;
use super::patch::PatchType;
use super::request::{Payload, Request, ServerResponse, Target};
use super::select::{Fields, Labels, selectable};
use super::watch::WatchRequest;
use super::{Context, ListOptions, Listing, ObjectKey, Part, Store, object, table};

/// One API server's view of the store.
#[derive(Debug, Clone, Copy)]
pub struct ServerView {
    /// The current time.
    pub now: Timestamp,
    /// The revision at which its watch cache is frozen. Applies to watches and to reads with `resourceVersion=0`.
    pub cached_at: Option<u64>,
    /// The revision that every read sees, including consistent reads. A real server cannot do this; it models a client
    /// that reads from a stale cache.
    pub read_at: Option<u64>,
}

/// The result of a request, before serialization.
#[derive(Debug)]
pub enum Dispatched {
    /// A status code and an object.
    Object(u16, Arc<Value>),
    /// A status code and the details of a successful `Status`.
    Success(u16, Value),
    /// A page of a list.
    List(Kind, Listing),
    /// A watch to start.
    Watch(Box<WatchRequest>),
}

/// Executes a request and serializes the response.
pub fn respond(store: &mut Store, request: &Request, view: &ServerView) -> ServerResponse {
    if request.target == Target::Path && request.path != OPEN_API_PATH {
        return discovery::respond(store.kinds(), &request.path);
    }
    match perform(store, request, view) {
        Ok(Dispatched::Object(code, object)) => ServerResponse::json(code, &object),
        Ok(Dispatched::Success(code, details)) => ServerResponse::success(code, details),
        Ok(Dispatched::List(kind, listing)) => ServerResponse::bytes(200, list_bytes(&kind, &listing)),
        Ok(Dispatched::Watch(watch)) => {
            let mut response = ServerResponse::bytes(200, Vec::new());
            response.payload = Payload::Watch(watch);
            response
        }
        Err(refused) => ServerResponse::from(refused.error).after(refused.delay),
    }
}

/// Executes a request.
///
/// # Errors
/// The API server's error, and the delay before it responds.
pub fn perform(store: &mut Store, request: &Request, view: &ServerView) -> Result<Dispatched, EvictionRefused> {
    if request.path == OPEN_API_PATH && store.kinds().find("maint.dev", "v1alpha1", "maintenances").is_some() {
        return Ok(Dispatched::Object(200, Arc::clone(&store.open_api)));
    }
    let Target::Resource { group, version, resource, namespace, name, subresource, .. } = &request.target else {
        return Err(StatusError::UnknownPath.into());
    };
    let Some(kind) = store.kinds().find(group, version, resource).cloned() else {
        let built_in = store.kinds().is_built_in(group, version);
        return Err(if built_in { StatusError::no_such_resource() } else { StatusError::UnknownPath }.into());
    };
    let call = Call { kind, namespace, name, request, view };
    let result = match (request.verb(), subresource.as_str()) {
        ("list", "") => call.list(store),
        ("watch", "") => call.watch(),
        ("get", "") => call.get(store),
        ("get", "status") if call.kind.status => call.get(store),
        ("create", "") if name.is_empty() => call.create(store),
        ("create", "eviction") if resource == "pods" => return call.evict(store),
        ("create", "binding") if resource == "pods" => call.bind(store),
        ("update", "") => call.update(store, Part::Main),
        ("update", "status") if call.kind.status => call.update(store, Part::Status),
        ("patch", "") => call.patch(store, Part::Main),
        ("patch", "status") if call.kind.status => call.patch(store, Part::Status),
        ("delete", "") => call.delete(store),
        ("deletecollection" | "create" | "unknown", "") => {
            let message = "the server does not allow this method on the requested resource";
            Err(StatusError::new(405, "MethodNotAllowed", message))
        }
        _ => Err(StatusError::no_such_resource()),
    };
    Ok(result?)
}

struct Call<'a> {
    kind: Kind,
    namespace: &'a str,
    name: &'a str,
    request: &'a Request,
    view: &'a ServerView,
}

impl Call<'_> {
    fn context(&self) -> Context {
        Context {
            now: self.view.now,
            manager: self.request.manager(),
            dry_run: self.request.parameter("dryRun") == "All",
        }
    }

    fn selectors(&self) -> Result<(Labels, Fields), StatusError> {
        let labels = Labels::parse(self.request.parameter("labelSelector"))?;
        let offered = selectable(&self.kind.group, &self.kind.resource);
        Ok((labels, Fields::parse(self.request.parameter("fieldSelector"), offered)?))
    }

    /// The revision that a read sees; `None` means the latest.
    fn read_at(&self) -> Result<Option<u64>, StatusError> {
        match self.request.parameter("resourceVersion") {
            "" => Ok(self.view.read_at),
            "0" => Ok(self.view.read_at.or(self.view.cached_at)),
            text => {
                let requested = parse_revision(text)?;
                if self.request.parameter("resourceVersionMatch") == "Exact" {
                    return Ok(Some(requested));
                }
                // `NotOlderThan`: use the cache if it is recent enough, otherwise the latest state.
                Ok(self.view.read_at.or(self.view.cached_at).filter(|cached| *cached >= requested))
            }
        }
    }

    fn list(&self, store: &Store) -> Result<Dispatched, StatusError> {
        let (labels, fields) = self.selectors()?;
        let token = Some(self.request.parameter("continue")).filter(|token| !token.is_empty()).map(str::to_owned);
        let limit = self.request.parameter("limit").parse().unwrap_or(0);
        let options = ListOptions { labels, fields, limit, token, at: self.read_at()? };
        let requested = self.request.parameter("resourceVersion").parse::<u64>().unwrap_or(0);
        let options =
            if requested > store.revision() { ListOptions { at: Some(requested), ..options } } else { options };
        let listing = store.list(&self.kind, self.namespace, &options)?;
        if self.request.as_table {
            let table = table::render(&self.kind, &listing.items, list_metadata(&listing), self.view.now);
            return Ok(Dispatched::Object(200, Arc::new(table)));
        }
        Ok(Dispatched::List(self.kind.clone(), listing))
    }

    fn get(&self, store: &Store) -> Result<Dispatched, StatusError> {
        let at = self.read_at()?;
        let found = store.get(&self.kind, self.namespace, self.name, at)?;
        if self.request.as_table {
            return Ok(Dispatched::Object(200, Arc::new(table::of_one(&self.kind, found, self.view.now))));
        }
        Ok(Dispatched::Object(200, found))
    }

    fn watch(&self) -> Result<Dispatched, StatusError> {
        let (labels, fields) = self.selectors()?;
        let from = match self.request.parameter("resourceVersion") {
            "" | "0" => None,
            text => Some(parse_revision(text)?),
        };
        let timeout = self.request.parameter("timeoutSeconds").parse().ok().filter(|seconds| *seconds > 0);
        let watch = WatchRequest {
            kind: self.kind.clone(),
            namespace: self.namespace.to_owned(),
            labels,
            fields,
            from,
            bookmarks: matches!(self.request.parameter("allowWatchBookmarks"), "1" | "true"),
            as_table: self.request.as_table,
            // The real server picks a random timeout of 30 to 60 minutes.
            timeout: Duration::from_secs(timeout.unwrap_or(1800)),
        };
        Ok(Dispatched::Watch(Box::new(watch)))
    }

    fn create(&self, store: &mut Store) -> Result<Dispatched, StatusError> {
        let created = store.create(&self.kind, self.namespace, self.request.json()?, &self.context())?;
        Ok(Dispatched::Object(201, created))
    }

    fn update(&self, store: &mut Store, part: Part) -> Result<Dispatched, StatusError> {
        let object = self.request.json()?;
        let before = store.revision();
        let stored = store.update(&self.kind, self.namespace, self.name, object, part, &self.context())?;
        let created = store.revision() > before && stored.at("/metadata/creationTimestamp").is_some() && {
            let last = store.changes_after(before).unwrap_or_default();
            last.iter().any(|change| change.before.is_none() && change.key.name == self.name)
        };
        Ok(Dispatched::Object(if created { 201 } else { 200 }, stored))
    }

    fn patch(&self, store: &mut Store, part: Part) -> Result<Dispatched, StatusError> {
        let form = PatchType::from_content_type(&self.request.content_type, self.kind.custom)?;
        let patch = self.request.json()?;
        let stored = store.patch(&self.kind, self.namespace, self.name, form, &patch, part, &self.context())?;
        Ok(Dispatched::Object(200, stored))
    }

    fn delete(&self, store: &mut Store) -> Result<Dispatched, StatusError> {
        let body = if self.request.is_empty() { None } else { Some(self.request.json()?) };
        let mut options = DeleteOptions::from_body(body.as_ref());
        if let Ok(seconds) = self.request.parameter("gracePeriodSeconds").parse() {
            options.grace_seconds = Some(seconds);
        }
        let deleted = store.delete(&self.kind, self.namespace, self.name, &options, &self.context())?;
        let pod = self.kind.group.is_empty() && self.kind.resource == "pods";
        Ok(match &deleted {
            Deleted::Gone(last) if !pod => {
                let mut details = json!({"name": self.name, "kind": self.kind.resource, "uid": object::uid(last)});
                if !self.kind.group.is_empty()
                    && let Some(map) = details.as_object_mut()
                {
                    map.insert("group".to_owned(), json!(self.kind.group));
                }
                Dispatched::Success(200, details)
            }
            other => Dispatched::Object(200, Arc::clone(other.object())),
        })
    }

    fn bind(&self, store: &mut Store) -> Result<Dispatched, StatusError> {
        let (key, context) = (ObjectKey::pod(self.namespace, self.name), self.context());
        super::binding::bind(store, &key, &self.request.json()?, context.dry_run, context.now)?;
        Ok(Dispatched::Success(201, Value::Null))
    }

    fn evict(&self, store: &mut Store) -> Result<Dispatched, EvictionRefused> {
        let eviction = self.request.json()?;
        if self.request.parameter("fieldValidation") == "Strict"
            && let Some(field) = super::evict::unknown_field(&eviction)
        {
            let message = format!("strict decoding error: unknown field \"{field}\"");
            return Err(StatusError::bad_request(message).into());
        }
        store.evict(self.namespace, self.name, &eviction, &self.context())?;
        Ok(Dispatched::Success(201, Value::Null))
    }
}

fn parse_revision(text: &str) -> Result<u64, StatusError> {
    text.parse().map_err(|_| {
        StatusError::bad_request(format!(
            "resourceVersion: Invalid value: \"{text}\": strconv.ParseUint: parsing \"{text}\": invalid syntax"
        ))
    })
}

/// A list item of a built-in kind. Unlike those of custom kinds, it omits `kind` and `apiVersion`.
struct ListItem<'a>(&'a Arc<Value>);

impl serde::Serialize for ListItem<'_> {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0.as_object() {
            Some(map) => {
                serializer.collect_map(map.iter().filter(|(key, _)| !matches!(key.as_str(), "kind" | "apiVersion")))
            }
            None => self.0.serialize(serializer),
        }
    }
}

/// Renders a list as JSON.
pub(crate) fn list_document(kind: &Kind, listing: &Listing) -> Value {
    let items: Vec<Value> = listing
        .items
        .iter()
        .map(|item| {
            let mut item = Value::clone(item);
            if !kind.custom
                && let Some(map) = item.as_object_mut()
            {
                map.retain(|key, _| !matches!(key.as_str(), "kind" | "apiVersion"));
            }
            item
        })
        .collect();
    json!({
        "kind": format!("{}List", kind.kind), "apiVersion": kind.api_version(),
        "metadata": list_metadata(listing), "items": items,
    })
}

fn list_metadata(listing: &Listing) -> Value {
    let mut metadata = json!({"resourceVersion": listing.revision.to_string()});
    if let Some(map) = metadata.as_object_mut() {
        if let Some(token) = &listing.token {
            map.insert("continue".to_owned(), json!(token));
        }
        if let Some(remaining) = listing.remaining {
            map.insert("remainingItemCount".to_owned(), json!(remaining));
        }
    }
    metadata
}

fn list_bytes(kind: &Kind, listing: &Listing) -> Vec<u8> {
    let metadata = list_metadata(listing);
    let head = format!(
        "{{\"kind\":\"{}List\",\"apiVersion\":\"{}\",\"metadata\":{metadata},\"items\":",
        kind.kind,
        kind.api_version()
    );
    let items = if kind.custom {
        serde_json::to_vec(&listing.items.iter().map(AsRef::as_ref).collect::<Vec<&Value>>())
    } else {
        serde_json::to_vec(&listing.items.iter().map(ListItem).collect::<Vec<_>>())
    };
    let mut bytes = head.into_bytes();
    bytes.extend(items.unwrap_or_else(|_| b"[]".to_vec()));
    bytes.push(b'}');
    bytes
}

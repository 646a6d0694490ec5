//! Watches: the events in a revision range, the event stream and its HTTP body.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use hyper::body::{Body, Bytes, Frame};
use serde_json::{Value, json};
use tokio::time::{Instant, Sleep};

use super::error::StatusError;
use super::http::Cluster;
use super::kinds::Kind;
use super::select::{Fields, Labels};
use super::{Change, ListOptions, Store, object, table};

/// Time between two bookmarks (the real server: about a minute).
const BOOKMARK_PERIOD: Duration = Duration::from_secs(60);

/// The parameters of a watch.
#[derive(Debug, Clone)]
pub struct WatchRequest {
    /// Kind.
    pub kind: Kind,
    /// Namespace; empty for all.
    pub namespace: String,
    /// `labelSelector`
    pub labels: Labels,
    /// `fieldSelector`
    pub fields: Fields,
    /// Start after this revision. `None` starts with the existing objects.
    pub from: Option<u64>,
    /// `allowWatchBookmarks`
    pub bookmarks: bool,
    /// Whether each object is sent as a one-row Table.
    pub as_table: bool,
    /// `timeoutSeconds`
    pub timeout: Duration,
}

impl WatchRequest {
    fn selects(&self, object: &Value) -> bool {
        self.labels.matches(object) && self.fields.matches(object)
    }

    /// The event for a change, if any. An object that enters the selection is ADDED, and one that leaves it is DELETED.
    fn event(&self, change: &Change) -> Option<Event> {
        if (&change.key.resource.resource, &change.key.resource.group) != (&self.kind.resource, &self.kind.group)
            || !(self.namespace.is_empty() || change.key.namespace == self.namespace)
        {
            return None;
        }
        let before = change.before.as_ref().filter(|object| self.selects(object));
        let after = change.after.as_ref().filter(|object| self.selects(object));
        match (before, after) {
            (None, None) => None,
            (None, Some(object)) => Some(("ADDED", Arc::clone(object))),
            (Some(_), Some(object)) => Some(("MODIFIED", Arc::clone(object))),
            (Some(before), None) => {
                let mut last = change.last.as_ref().map_or_else(|| Value::clone(before), |last| Value::clone(last));
                object::set_revision(&mut last, change.revision);
                Some(("DELETED", Arc::new(last)))
            }
        }
    }

    fn bookmark(&self, revision: u64) -> Event {
        let object = json!({"kind": self.kind.kind, "apiVersion": self.kind.api_version(),
            "metadata": {"resourceVersion": revision.to_string(), "creationTimestamp": null}});
        ("BOOKMARK", Arc::new(object))
    }

    /// Returns the events after `position` up to `limit` and the new position, or the error that ends the watch.
    fn events(&self, store: &Store, position: Option<u64>, limit: u64) -> Result<(Vec<Event>, u64), StatusError> {
        let Some(position) = position else {
            let options = ListOptions {
                labels: self.labels.clone(),
                fields: self.fields.clone(),
                at: Some(limit),
                ..ListOptions::default()
            };
            let listing = store.list(&self.kind, &self.namespace, &options)?;
            return Ok((listing.items.into_iter().map(|object| ("ADDED", object)).collect(), limit));
        };
        let changes = store.changes_after(position).ok_or_else(|| StatusError::expired(position, store.oldest()))?;
        let seen = changes.iter().take_while(|change| change.revision <= limit);
        Ok((seen.filter_map(|change| self.event(change)).collect(), limit.max(position)))
    }
}

/// Type and object of one event.
pub type Event = (&'static str, Arc<Value>);

fn line(event: &Event) -> Bytes {
    let mut text = json!({"type": event.0, "object": &*event.1}).to_string();
    text.push('\n');
    Bytes::from(text)
}

/// An active watch. It reads the store whenever it is polled.
pub struct WatchStream {
    cluster: Arc<Cluster>,
    server: usize,
    epoch: u64,
    request: WatchRequest,
    position: Option<u64>,
    queue: VecDeque<Event>,
    end: Pin<Box<Sleep>>,
    bookmark: Pin<Box<Sleep>>,
    done: bool,
}

impl std::fmt::Debug for WatchStream {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("WatchStream").field("position", &self.position).finish_non_exhaustive()
    }
}

impl WatchStream {
    /// Starts a watch. It ends when the server's `watch_epoch` no longer equals the given one.
    pub fn new(cluster: Arc<Cluster>, server: usize, stream: u64, request: WatchRequest) -> Self {
        let end = Box::pin(crate::clock::sleep(request.timeout));
        let bookmark = Box::pin(crate::clock::sleep(BOOKMARK_PERIOD));
        let position = request.from;
        Self { cluster, server, epoch: stream, request, position, queue: VecDeque::new(), end, bookmark, done: false }
    }

    /// Queues new events. Returns whether the stream was cut off.
    fn fill(&mut self, context: &Context<'_>) -> bool {
        let mut inner = self.cluster.lock();
        let Some(server) = inner.servers.get(self.server) else { return true };
        if server.watch_epoch != self.epoch || server.is_cut() {
            return true;
        }
        let limit = server.cached_at.unwrap_or_else(|| inner.store.revision());
        match self.request.events(&inner.store, self.position, limit) {
            Ok((events, position)) => {
                self.queue.extend(events);
                self.position = Some(position);
            }
            Err(refusal) => {
                self.queue.push_back(("ERROR", Arc::new(refusal.body().unwrap_or(Value::Null))));
                self.done = true;
            }
        }
        if self.queue.is_empty() {
            inner.store.wake_on_change(context.waker());
        }
        false
    }

    /// The next event, `None` at the end, or an error if the stream was cut off.
    pub fn poll_event(&mut self, context: &mut Context<'_>) -> Poll<Option<Result<Event, std::io::Error>>> {
        loop {
            if let Some(event) = self.queue.pop_front() {
                return Poll::Ready(Some(Ok(event)));
            }
            if self.done {
                return Poll::Ready(None);
            }
            if self.fill(context) {
                self.done = true;
                return Poll::Ready(Some(Err(std::io::ErrorKind::ConnectionReset.into())));
            }
            if !self.queue.is_empty() || self.done {
                continue;
            }
            if self.end.as_mut().poll(context).is_ready() {
                self.done = true;
                continue;
            }
            if self.request.bookmarks && self.bookmark.as_mut().poll(context).is_ready() {
                self.queue.push_back(self.request.bookmark(self.position.unwrap_or_default()));
                self.bookmark.as_mut().reset(Instant::now() + BOOKMARK_PERIOD);
                continue;
            }
            return Poll::Pending;
        }
    }
}

/// The body of a watch: its events as lines.
#[derive(Debug)]
pub struct WatchBody(WatchStream);

impl From<WatchStream> for WatchBody {
    fn from(stream: WatchStream) -> Self {
        Self(stream)
    }
}

impl Body for WatchBody {
    type Data = Bytes;
    type Error = std::io::Error;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        let stream = &mut self.get_mut().0;
        let polled = stream.poll_event(context).map_ok(|(what, found)| match what {
            "ADDED" | "MODIFIED" | "DELETED" if stream.request.as_table => {
                (what, Arc::new(table::of_one(&stream.request.kind, found, stream.cluster.clock().now())))
            }
            _ => (what, found),
        });
        polled.map(|event| event.map(|event| event.map(|event| Frame::data(line(&event)))))
    }
}

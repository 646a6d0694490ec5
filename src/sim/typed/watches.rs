//! The watches of the typed transport.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::Stream;
use futures_util::future::BoxFuture;
use jiff::Timestamp;
use maint_engine::controller::{WatchEvent, WatchEvents, WatchTarget, Watches};
use maint_engine::ports::UNFINISHED;

use super::{ApiEndpoints, trace_read};
use crate::apiserver::StatusError;
use crate::apiserver::http::Inner;
use crate::apiserver::link::{ServerCall, ServerLink};
use crate::apiserver::select::{Fields, Labels, selectable};
use crate::apiserver::watch::{WatchRequest, WatchStream};

/// Opens watches.
pub struct TypedWatches(ApiEndpoints);

impl TypedWatches {
    /// Creates a watch client for these endpoints.
    pub const fn new(endpoints: ApiEndpoints) -> Self {
        Self(endpoints)
    }
}

impl Watches for TypedWatches {
    fn open(&self, watched: &WatchTarget, limit: Duration) -> BoxFuture<'static, Result<WatchEvents, String>> {
        let (endpoints, occurrence) = (self.0.clone(), OpenWatch { watched: watched.clone(), limit });
        Box::pin(async move {
            let opened =
                endpoints.send_with(&occurrence, |server, response| response.map(|opened| (server, opened))).await?;
            let (server, (request, stream)) = opened.map_err(|refusal| format!("HTTP {}", refusal.code()))?;
            let changes: WatchEvents =
                Box::pin(Typed(WatchStream::new(Arc::clone(&endpoints.cluster), server, stream, request)));
            Ok(changes)
        })
    }
}

/// The changes of a watch.
struct Typed(WatchStream);

impl Stream for Typed {
    type Item = Result<WatchEvent, String>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        loop {
            match self.0.poll_event(context) {
                Poll::Pending => return Poll::Pending,
                Poll::Ready(None) => return Poll::Ready(None),
                Poll::Ready(Some(Err(error))) => return Poll::Ready(Some(Err(error.to_string()))),
                // Skip events that name no object, such as errors.
                Poll::Ready(Some(Ok((kind, object)))) => {
                    if let Some(changed) = WatchEvent::from_object(&object, kind == "DELETED") {
                        return Poll::Ready(Some(Ok(changed)));
                    }
                }
            }
        }
    }
}

/// A request to open a watch.
struct OpenWatch {
    watched: WatchTarget,
    limit: Duration,
}

impl OpenWatch {
    const fn resource(&self) -> (&'static str, &'static str, &'static str) {
        match self.watched {
            WatchTarget::Maintenances => ("maint.dev", "v1alpha1", "maintenances"),
            WatchTarget::ApiServers => ("discovery.k8s.io", "v1", "endpointslices"),
            WatchTarget::Node(_) => ("", "v1", "nodes"),
            WatchTarget::PodsOn(_) => ("", "v1", "pods"),
            WatchTarget::Budgets => ("policy", "v1", "poddisruptionbudgets"),
            WatchTarget::DaemonSets => ("apps", "v1", "daemonsets"),
            WatchTarget::SlicesIn(_) => ("discovery.k8s.io", "v1", "endpointslices"),
            WatchTarget::Control(_) => ("", "v1", "configmaps"),
        }
    }

    fn respond(&self, inner: &Inner) -> Result<WatchRequest, StatusError> {
        let (group, version, resource) = self.resource();
        let kind = inner.store.kinds().find(group, version, resource).cloned().ok_or(StatusError::UnknownPath)?;
        let fields = match &self.watched {
            WatchTarget::Maintenances => UNFINISHED.to_owned(),
            WatchTarget::DaemonSets | WatchTarget::Budgets | WatchTarget::SlicesIn(_) => String::new(),
            WatchTarget::PodsOn(node) => format!("spec.nodeName={node}"),
            WatchTarget::ApiServers => "metadata.name=kubernetes".to_owned(),
            WatchTarget::Control(_) => "metadata.name=maint-control".to_owned(),
            WatchTarget::Node(name) => format!("metadata.name={name}"),
        };
        Ok(WatchRequest {
            kind,
            namespace: if let WatchTarget::SlicesIn(namespace) | WatchTarget::Control(namespace) = &self.watched {
                namespace.clone()
            } else {
                String::new()
            },
            labels: Labels::default(),
            fields: Fields::parse(&fields, selectable(group, resource))?,
            from: None,
            as_table: false,
            bookmarks: false,
            timeout: self.limit,
        })
    }
}

impl ServerCall for OpenWatch {
    /// What to watch, and the server's stream number.
    type Response = Result<(WatchRequest, u64), StatusError>;

    fn is_mutating(&self) -> bool {
        false
    }

    fn trace_without_effect(&self, inner: &mut Inner, passage: &ServerLink<'_>, code: u16, at: Timestamp) {
        trace_read(inner, passage, "watch", code, at);
    }

    fn serve(&self, inner: &mut Inner, passage: &ServerLink<'_>, at: Timestamp) -> Self::Response {
        let stream = inner.servers.get(passage.server).map_or(0, |server| server.watch_epoch);
        let response = self.respond(inner).map(|request| (request, stream));
        let code = response.as_ref().map_or_else(StatusError::code, |_| 200);
        trace_read(inner, passage, "watch", code, at);
        response
    }

    fn error_response(&self, refusal: StatusError) -> Self::Response {
        Err(refusal)
    }
}

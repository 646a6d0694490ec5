//! The typed transport implements the engine's ports directly on the store, without HTTP or serialization, for large
//! batches.
//!
//! The code above the ports is the real service. Below them are the same store and [`ServerLink`] as with the real client,
//! so outages, faults and the tracing of writes are identical. Three things differ: an object is decoded once per
//! change instead of once per read ([`Decoded`]), a list is always one page, and a read updates the hash but adds no
//! step to the trace.

mod calls;
mod decoded;
mod lease;
mod maintenances;
mod reader;
mod servers;
#[cfg(test)]
mod tests;
mod watches;

use std::sync::Arc;

use jiff::Timestamp;
use maint_engine::client::Rotation;
use maint_engine::runtime::Clock;

pub use calls::TypedCalls;
pub use decoded::Decoded;
pub use lease::TypedLease;
pub use maintenances::TypedMaintenances;
pub use reader::TypedReader;
pub use servers::{TypedServer, TypedServers};
pub use watches::TypedWatches;

use crate::apiserver::http::{Cluster, Inner, Server};
use crate::apiserver::link::{ServerCall, ServerLink};
use crate::trace::Read;

/// A client's API endpoints. As with the real client, the one that responded last is used.
#[derive(Clone)]
pub struct ApiEndpoints {
    cluster: Arc<Cluster>,
    client: &'static str,
    order: Vec<usize>,
    rotation: Rotation,
    clock: Clock,
}

impl ApiEndpoints {
    /// Creates endpoints for these API servers, in order. `client` is the name used in the trace and for faults.
    pub fn new(cluster: Arc<Cluster>, client: &'static str, order: Vec<usize>, clock: Clock) -> Self {
        Self { cluster, client, order, rotation: Rotation::default(), clock }
    }

    /// Sends a request to the current endpoint.
    async fn send<S: ServerCall>(&self, request: &S) -> Result<S::Response, String> {
        self.send_with(request, |_, response| response).await
    }

    /// Like `send`, but also passes the index of the responding API server to `keep`.
    async fn send_with<S: ServerCall, T>(
        &self,
        request: &S,
        keep: impl FnOnce(usize, S::Response) -> T,
    ) -> Result<T, String> {
        let turn = self.rotation.start_attempt(self.order.len());
        let server = turn.index().and_then(|passage| self.order.get(passage)).copied();
        let server = server.ok_or("no API endpoint is known")?;
        let response = send_to(&self.cluster, server, self.client, request).await?;
        if !self.cluster.lock().servers.get(server).is_some_and(Server::responds_not_ready) {
            turn.mark_responded();
        }
        Ok(keep(server, response))
    }
}

/// Sends a request to one API server. It yields first, without advancing time, so that other tasks can run between a
/// read and a write, as with a real connection.
async fn send_to<S: ServerCall>(
    cluster: &Cluster,
    server: usize,
    client: &str,
    request: &S,
) -> Result<S::Response, String> {
    tokio::task::yield_now().await;
    let response = ServerLink { cluster, server, client, user: client }.send(request).await;
    response.map_err(|kind| std::io::Error::from(kind).to_string())
}

/// Adds a read to the trace's hash (client, resource, revision, code and time) without adding a step.
fn trace_read(inner: &mut Inner, passage: &ServerLink<'_>, what: &str, code: u16, at: Timestamp) {
    let state = inner.store.revision().to_be_bytes();
    let time = at.as_nanosecond().to_be_bytes();
    inner.trace.note(&[passage.client.as_bytes(), what.as_bytes(), &state, &code.to_be_bytes(), &time]);
    if let Some(reads) = &mut inner.trace.reads {
        reads.push(Read { at, client: passage.client.to_owned(), what: what.to_owned(), code });
    }
}

//! A client's connection to one API server, where outages and faults are injected. Both transports use it.

use std::future::pending;
use std::io::ErrorKind;
use std::task::Poll;
use std::time::Duration;

use jiff::Timestamp;
use maint_engine::ports::ProbeRequest;

use super::error::StatusError;
use super::http::{Cluster, Cut, Inner, Server};
use crate::faults::{Fault, FaultKind};

/// The longest time that a client waits before it repeats a read that was rejected with 429.
const THROTTLED_WAIT: Duration = Duration::from_secs(2);

/// A request to an API server, in any transport's representation.
pub trait ServerCall {
    /// The response type.
    type Response;

    /// Whether it may change something.
    fn is_mutating(&self) -> bool;

    /// Whether it is an eviction.
    fn is_eviction(&self) -> bool {
        false
    }

    /// Whether it asks for the API server's readiness.
    fn is_readiness_check(&self) -> bool {
        false
    }

    /// Traces a request that had no effect: it never arrived (code 0) or a fault rejected it.
    fn trace_without_effect(&self, inner: &mut Inner, link: &ServerLink<'_>, code: u16, at: Timestamp);

    /// Handles the request and records it in the trace.
    fn serve(&self, inner: &mut Inner, link: &ServerLink<'_>, at: Timestamp) -> Self::Response;

    /// The response for an injected server error.
    fn error_response(&self, refusal: StatusError) -> Self::Response;

    /// The delay before the response; `None` means it never arrives.
    fn delay(response: &Self::Response) -> Option<Duration> {
        let _ = response;
        Some(Duration::ZERO)
    }
}

/// A connection to one API server.
#[derive(Debug, Clone, Copy)]
pub struct ServerLink<'a> {
    /// The cluster.
    pub cluster: &'a Cluster,
    /// The API server.
    pub server: usize,
    /// The client's name in the trace and for fault injection.
    pub client: &'a str,
    /// The user name for authorization.
    pub user: &'a str,
}

/// Records how long a client waited for a request, even if it gives up.
struct RequestTimer<'a> {
    link: ServerLink<'a>,
    sent: Timestamp,
}

impl Drop for RequestTimer<'_> {
    fn drop(&mut self) {
        let now = self.link.now();
        if now > self.sent {
            self.link.cluster.lock().trace.truth.record_wait(self.link.client, self.sent..=now);
        }
    }
}

impl ServerLink<'_> {
    /// Sends a request, applying any injected fault.
    /// Fails if the connection is refused or reset.
    pub async fn send<S: ServerCall>(self, request: &S) -> Result<S::Response, ErrorKind> {
        let _timer = RequestTimer { link: self, sent: self.now() };
        self.wait_while_frozen().await;
        let queue = self.cluster.lock().queue(self.now());
        if !queue.is_zero() {
            crate::clock::sleep(queue).await;
        }
        let fault = {
            let mut inner = self.cluster.lock();
            if inner.servers.get(self.server).is_some_and(Server::responds_not_ready) {
                let refusal = StatusError::not_ready();
                request.trace_without_effect(&mut inner, &self, refusal.code(), self.now());
                inner.faults.count_response(self.client, None);
                return Ok(request.error_response(refusal));
            }
            let (down, cut) =
                inner.servers.get(self.server).map_or((false, Cut::No), |server| (server.down, server.cut));
            if down || cut == Cut::Refuse {
                request.trace_without_effect(&mut inner, &self, 0, self.now());
                // A server that is down with its node does not count as a separate fault.
                let cut = (!down).then_some(FaultKind::CutServer);
                inner.faults.count_response(self.client, cut);
                return Err(ErrorKind::ConnectionRefused);
            }
            if cut == Cut::Hang {
                inner.faults.count_response(self.client, Some(FaultKind::CutServer));
                Some(Fault::HangBefore)
            } else {
                let fault = inner.faults.next(self.client, request.is_mutating());
                fault.or_else(|| request.is_eviction().then(|| inner.faults.next_eviction(self.client)).flatten())
            }
        };
        self.record_truth(fault, queue, request);
        let response = self.serve_with_fault(fault, request).await?;
        match S::delay(&response) {
            None => pending::<()>().await,
            Some(Duration::ZERO) => {}
            Some(delay) => crate::clock::sleep(delay).await,
        }
        Ok(response)
    }

    fn now(&self) -> Timestamp {
        self.cluster.clock().now()
    }

    /// Records what a request's fault means for the invariants.
    fn record_truth(&self, fault: Option<Fault>, queue: Duration, request: &impl ServerCall) {
        let mut inner = self.cluster.lock();
        let is_initializing = inner.initializing.iter().any(|(server, _)| *server == self.server);
        if is_initializing || matches!(fault, Some(Fault::Refuse(429))) {
            let now = self.now();
            inner.trace.truth.record_wait(self.client, now..=now + THROTTLED_WAIT);
        }
        if fault.is_some_and(|fault| fails_readiness_check(fault, queue))
            && request.is_readiness_check()
            && let Some(node) = inner.servers.get(self.server).and_then(|server| server.node.clone())
        {
            inner.trace.truth.record_failed_check(self.client, node, self.now());
        }
    }

    /// Delays the requests of a frozen client until it resumes. This also blocks futures that run in the same poll as
    /// the one that froze it.
    async fn wait_while_frozen(&self) {
        let Some(pause) = self.cluster.lock().faults.pause_of(self.client) else { return };
        std::future::poll_fn(
            |context| if pause.poll_paused(context.waker()) { Poll::Pending } else { Poll::Ready(()) },
        )
        .await;
    }

    fn serve<S: ServerCall>(&self, request: &S) -> S::Response {
        request.serve(&mut self.cluster.lock(), self, self.now())
    }

    async fn serve_with_fault<S: ServerCall>(
        &self,
        fault: Option<Fault>,
        request: &S,
    ) -> Result<S::Response, ErrorKind> {
        match fault {
            None | Some(Fault::StopAnswered) => Ok(self.serve(request)),
            Some(Fault::Delay(delay)) => {
                let sent = self.now();
                crate::clock::sleep(delay).await;
                let steps = self.cluster.lock().trace.steps().len();
                let response = self.serve(request);
                self.cluster.lock().trace.set_sent(steps, sent);
                Ok(response)
            }
            Some(Fault::Freeze) => {
                self.cluster.lock().faults.freeze(self.client);
                self.wait_while_frozen().await;
                Ok(self.serve(request))
            }
            Some(Fault::Refuse(code)) => {
                request.trace_without_effect(&mut self.cluster.lock(), self, code, self.now());
                Ok(request.error_response(injected_error(code)))
            }
            Some(fault) => {
                let applied = matches!(fault, Fault::StopUnanswered | Fault::LoseResponse | Fault::HangAfter);
                if applied {
                    self.serve(request);
                } else {
                    request.trace_without_effect(&mut self.cluster.lock(), self, 0, self.now());
                }
                match fault {
                    Fault::StopBefore | Fault::StopUnanswered => {
                        self.cluster.lock().faults.stop(self.client);
                        pending().await
                    }
                    Fault::LoseRequest | Fault::LoseResponse => Err(ErrorKind::ConnectionReset),
                    _ => pending().await,
                }
            }
        }
    }
}

/// Whether a fault can fail a readiness check that has already waited in the server's queue.
fn fails_readiness_check(fault: Fault, queue: Duration) -> bool {
    !matches!(fault, Fault::Delay(delay) if queue + delay < ProbeRequest::Readyz.timeout())
}

/// The error for an injected status code.
fn injected_error(code: u16) -> StatusError {
    match code {
        409 => {
            let why = "the object has been modified; please apply your changes to the latest version and try again";
            StatusError::new(409, "Conflict", format!("Operation cannot be fulfilled: {why}"))
        }
        429 => StatusError::Overloaded,
        503 => StatusError::new(503, "ServiceUnavailable", "the server is currently unable to handle the request"),
        504 => StatusError::new(504, "Timeout", "Timeout: request did not complete within the allotted timeout"),
        code => StatusError::new(code, "InternalError", "Internal error occurred: etcdserver: request timed out"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_delay_fails_a_readiness_check_only_at_its_timeout() {
        let (timeout, second) = (ProbeRequest::Readyz.timeout(), Duration::from_secs(1));
        assert!(!fails_readiness_check(Fault::Delay(second), second));
        assert!(fails_readiness_check(Fault::Delay(timeout), Duration::ZERO));
        assert!(fails_readiness_check(Fault::Delay(second), timeout));
        assert!(fails_readiness_check(Fault::Refuse(503), Duration::ZERO));
    }
}

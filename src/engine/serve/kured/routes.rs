//! The part of Prometheus' query API that kured uses: one query, sent as a POST form or a GET.
//!
//! kured sends a POST and retries with a GET after a 405. It logs any unexpected response body as noise. The route
//! therefore never returns 404 or 405, and reports errors as readable messages.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::{Extension, Path, RawQuery, State};
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::any;
use maint_core::kured::response::{QueryDecision, Reply};

use super::{PATH, QueryHandler};

/// The maximum form size in bytes. kured's form has 36.
const BODY_LIMIT: usize = 4096;
/// The timeout for reading the form. Together with the response budget it stays under a second.
const BODY_TIMEOUT: Duration = Duration::from_millis(150);
/// The only supported query.
const QUERY: &str = "ALERTS";

/// The remote address of a connection.
#[derive(Debug, Clone, Copy)]
pub struct Peer(pub SocketAddr);

/// The routes under `/kured/`.
pub fn routes(handler: Arc<QueryHandler>) -> Router {
    Router::new().route(PATH, any(handle_query)).with_state(handler)
}

async fn handle_query(
    State(handler): State<Arc<QueryHandler>>,
    Path(node): Path<String>,
    RawQuery(query): RawQuery,
    peer: Option<Extension<Peer>>,
    body: Body,
) -> Response {
    let clock = &handler.env.clock;
    let reject = |why: &str| response(&QueryDecision::error(why).reply(true, clock.now()));
    let form = match clock.timeout(BODY_TIMEOUT, to_bytes(body, BODY_LIMIT)).await {
        Ok(Ok(form)) => form,
        Ok(Err(_)) => return reject("the request body is larger than 4 KiB or truncated"),
        Err(_) => return reject("the request body did not arrive in time"),
    };
    let form = String::from_utf8_lossy(&form);
    if !is_alerts_query([query.as_deref().unwrap_or_default(), &form]) {
        return reject("only the query ALERTS is supported");
    }
    response(&handler.respond(&node, peer.map(|peer| peer.0.0.ip())).await)
}

/// Whether the URL and the form together contain exactly one `query`, and it is `ALERTS`.
fn is_alerts_query(parts: [&str; 2]) -> bool {
    let pairs = parts.iter().flat_map(|part| part.split('&'));
    let mut queries = pairs.filter_map(|pair| pair.strip_prefix("query="));
    queries.next() == Some(QUERY) && queries.next().is_none()
}

fn response(reply: &Reply) -> Response {
    let status = StatusCode::from_u16(reply.status).unwrap_or(StatusCode::UNPROCESSABLE_ENTITY);
    let json = [(header::CONTENT_TYPE, HeaderValue::from_static("application/json"))];
    (status, json, reply.body.clone()).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_only_a_single_alerts_query() {
        let rows = [
            ("as kured sends it", ["", "query=ALERTS&time=1796026226.5580864"], true),
            ("as a GET", ["query=ALERTS&time=1796026226.558", ""], true),
            ("another", ["", "query=up"], false),
            ("with a label filter", ["", "query=ALERTS%7Ba%3D1%7D"], false),
            ("two", ["query=ALERTS", "query=up"], false),
            ("none", ["time=1", ""], false),
            ("nothing", ["", ""], false),
        ];
        for (row, parts, expected) in rows {
            assert_eq!(is_alerts_query(parts), expected, "{row}");
        }
    }
}

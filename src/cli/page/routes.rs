//! The routes of the status page, and the checks and headers that apply to all of them.

use std::net::IpAddr;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, Request, State};
use axum::http::uri::Authority;
use axum::http::{HeaderValue, StatusCode, header};
use axum::middleware::{self, Next};
use axum::response::{Html, IntoResponse as _, Response};
use axum::routing::get;
use maint_core::api::names;
use maint_core::const_code;
use maint_core::text::command;
use maint_engine::serve::Peer;
use serde::Serialize;
use serde_json::json;

use super::cache::Cache;
use super::reader::Loaded;
use super::render;
use super::snapshot::Snapshot;
use crate::cli::output::{History, ReportDocument, RunDocument};
use crate::cli::terminal::cluster_options;

/// The number of runs in `/api/v1/history`.
const HISTORY_LIMIT: usize = 100;

type Shared = State<Arc<Cache<Loaded>>>;

/// All routes. They accept only GET and HEAD.
pub fn router(cache: Cache<Loaded>, hosts: Vec<String>) -> Router {
    Router::new()
        .route("/", get(page))
        .route("/api/v1/status", document(|read| Some(respond_with(&read.status))))
        .route("/api/v1/windows", document(|read| Some(respond_with(&read.windows))))
        .route("/api/v1/check", document(check))
        .route("/api/v1/history", document(history))
        .route("/api/v1/report", document(latest_report))
        .route("/api/v1/report/{name}", get(report))
        .route("/api/v1/show/{name}", get(run))
        .with_state(Arc::new(cache))
        .layer(middleware::from_fn_with_state(Arc::new(hosts), guard))
}

async fn page(State(cache): Shared) -> Response {
    let Some(loaded) = cache.get().await else { return StatusCode::SERVICE_UNAVAILABLE.into_response() };
    let code = if loaded.snapshot.is_ok() { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    match &loaded.html {
        Ok(html) => (code, Html(html.clone())).into_response(),
        Err(why) => error(StatusCode::INTERNAL_SERVER_ERROR, why),
    }
}

fn document(select: fn(&Snapshot) -> Option<Response>) -> axum::routing::MethodRouter<Arc<Cache<Loaded>>> {
    get(move |State(cache): Shared| async move { respond(&cache, select).await })
}

fn check(read: &Snapshot) -> Option<Response> {
    Some(match read.check.as_deref() {
        Some(check) => respond_with(check),
        None => error(
            StatusCode::SERVICE_UNAVAILABLE,
            concat!("cannot evaluate the gates; see ", const_code!("maint check")),
        ),
    })
}

fn history(read: &Snapshot) -> Option<Response> {
    let history = History::new(&read.maintenances, None, HISTORY_LIMIT, read.now());
    Some(respond_with(&History { left_out: history.left_out + read.left_out, ..history }))
}

fn latest_report(read: &Snapshot) -> Option<Response> {
    let report = ReportDocument::new(read.nights().first()?, read.now());
    Some(respond_with(&ReportDocument { health: Some(read.status.health.clone()), ..report }))
}

async fn report(State(cache): Shared, Path(name): Path<String>) -> Response {
    respond(&cache, |read| {
        let report = read.reports.iter().find(|report| report.metadata.name.as_ref() == Some(&name))?;
        Some(respond_with(&ReportDocument::new(report, read.now())))
    })
    .await
}

async fn run(State(cache): Shared, Path(name): Path<String>) -> Response {
    respond(&cache, |read| {
        let maintenance =
            read.maintenances.iter().find(|maintenance| maintenance.metadata.name.as_ref() == Some(&name))?;
        Some(respond_with(&RunDocument::new(maintenance, read.now())))
    })
    .await
}

async fn respond(cache: &Cache<Loaded>, select: impl FnOnce(&Snapshot) -> Option<Response>) -> Response {
    match cache.get().await.as_deref().map(|loaded| &loaded.snapshot) {
        Some(Ok(read)) => select(read).unwrap_or_else(|| error(StatusCode::NOT_FOUND, "not found")),
        Some(Err(why)) => error(StatusCode::SERVICE_UNAVAILABLE, why),
        None => error(StatusCode::SERVICE_UNAVAILABLE, "shutting down"),
    }
}

/// A JSON document, whose commands are rendered as those of the command line are.
fn respond_with(document: &impl Serialize) -> Response {
    let Ok(text) = serde_json::to_string(document) else { return StatusCode::INTERNAL_SERVER_ERROR.into_response() };
    let body = command::render_json(&text, cluster_options()).into_owned();
    ([(header::CONTENT_TYPE, "application/json")], body).into_response()
}

fn error(code: StatusCode, message: &str) -> Response {
    (code, respond_with(&json!({"apiVersion": names::OUTPUT_API_VERSION, "kind": "Error", "message": message})))
        .into_response()
}

async fn guard(State(hosts): State<Arc<Vec<String>>>, request: Request, next: Next) -> Response {
    let host = request.headers().get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    let is_local = request.extensions().get::<Peer>().is_none_or(|Peer(peer)| peer.ip().is_loopback());
    let mut response = if is_allowed(host, is_local, &hosts) {
        next.run(request).await
    } else {
        error(StatusCode::MISDIRECTED_REQUEST, "unexpected Host header; use localhost, or add the name to --page-host")
    };
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_SECURITY_POLICY, render::content_security_policy());
    for (name, value) in [
        ("x-content-type-options", "nosniff"),
        ("referrer-policy", "no-referrer"),
        ("cross-origin-resource-policy", "same-origin"),
        ("cache-control", "no-store"),
        // An idle connection would count toward the limit.
        ("connection", "close"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    response
}

/// Refuses DNS rebinding, in which a website points its own name at a forwarded port to read the page. A request that
/// does not come over loopback passed something that the user set up, so any name is allowed unless some are listed.
fn is_allowed(host: &str, is_local: bool, listed: &[String]) -> bool {
    let Ok(authority) = host.parse::<Authority>() else { return false };
    let name = authority.host();
    name.eq_ignore_ascii_case("localhost")
        || name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
        || listed.iter().any(|host| host.eq_ignore_ascii_case(name))
        || (listed.is_empty() && !is_local)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn foreign_host_names_are_refused() {
        let listed = ["maint.example.org".to_owned()];
        let rows: [(&str, bool, &[String], bool); 10] = [
            ("localhost:8081", true, &[], true),
            ("127.0.0.1:9000", true, &[], true),
            ("[::1]:8081", true, &listed, true),
            ("rebind.example:8081", true, &[], false),
            ("localhost.rebind.example", true, &[], false),
            ("127.0.0.1.rebind.example", true, &[], false),
            ("", true, &[], false),
            ("MAINT.example.org", true, &listed, true),
            ("maint.example.org", false, &[], true),
            ("rebind.example", false, &listed, false),
        ];
        for (host, is_local, listed, expected) in rows {
            assert_eq!(is_allowed(host, is_local, listed), expected, "{host}");
        }
    }
}

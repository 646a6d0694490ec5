//! The path from an API server to a kubelet (`nodes/N/proxy`), with the responses measured on a real cluster.

use std::time::Duration;

use serde_json::json;

use super::error::StatusError;
use super::request::ServerResponse;

/// The state of the path from one API server to one kubelet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum KubeletPath {
    /// The kubelet is reachable and healthy.
    #[default]
    Healthy,
    /// New connections fail but a pooled one still works, so a plain GET hides the failure.
    PooledOnly,
    /// No connection works. A kubelet that is down looks the same.
    Cut,
    /// The kubelet is reachable but reports that it is unhealthy.
    Unhealthy,
    /// The kubelet accepts connections but never responds.
    Hang,
}

/// When the pool's health check gives up on an unresponsive kubelet (30 s idle + 15 s ping).
const HANG_SECONDS: u64 = 44;

/// Responds to `GET nodes/N/proxy/TAIL` for an existing node. `address` is the kubelet's address.
pub fn respond(path: KubeletPath, tail: &str, upgrade: bool, address: &str) -> ServerResponse {
    if upgrade { fresh(path, tail, address) } else { pooled(path, tail, address) }
}

fn dial_error(address: &str) -> String {
    format!("proxy error from 127.0.0.1:6443 while dialing {address}:10250, code 502: 502 Bad Gateway")
}

/// An upgrade request, which always dials a new connection.
fn fresh(path: KubeletPath, tail: &str, address: &str) -> ServerResponse {
    match path {
        KubeletPath::Healthy | KubeletPath::Unhealthy if tail == "healthz" && path == KubeletPath::Healthy => {
            plain_status(500, "", "invalid upgrade response: status code 200")
        }
        KubeletPath::Healthy | KubeletPath::Unhealthy => {
            let (code, text) = if tail == "healthz" { (500, UNHEALTHY) } else { (404, "404 page not found\n") };
            // Passed through from the kubelet. The missing Audit-Id distinguishes it from an API server response.
            ServerResponse { audit_id: false, ..ServerResponse::text(code, text) }
        }
        KubeletPath::Cut | KubeletPath::PooledOnly => {
            plain_status(500, "", &format!("error dialing backend: {}", dial_error(address)))
        }
        KubeletPath::Hang => ServerResponse { delay: None, ..ServerResponse::text(500, "") },
    }
}

const UNHEALTHY: &str = "[+]ping ok\n[+]log ok\n[-]syncloop failed: reason withheld\nhealthz check failed\n";

/// A plain GET, which reuses a pooled connection if there is one.
fn pooled(path: KubeletPath, tail: &str, address: &str) -> ServerResponse {
    match path {
        KubeletPath::Healthy | KubeletPath::PooledOnly if tail == "healthz" => ServerResponse::text(200, "ok"),
        KubeletPath::Unhealthy if tail == "healthz" => ServerResponse::text(500, UNHEALTHY),
        KubeletPath::Healthy | KubeletPath::PooledOnly | KubeletPath::Unhealthy => {
            ServerResponse::text(404, "404 page not found\n")
        }
        KubeletPath::Cut => {
            let message = format!("error trying to reach service: {}", dial_error(address));
            plain_status(503, "ServiceUnavailable", &message)
        }
        KubeletPath::Hang => {
            let message = "error trying to reach service: http2: client connection lost";
            plain_status(503, "ServiceUnavailable", message).after(Duration::from_secs(HANG_SECONDS))
        }
    }
}

fn plain_status(code: u16, reason: &'static str, message: &str) -> ServerResponse {
    let mut body = StatusError::new(code, reason, message).body().unwrap_or_default();
    if let Some(map) = body.as_object_mut() {
        map.insert("metadata".to_owned(), json!({}));
    }
    ServerResponse::json(code, &body)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn responses_match_a_real_cluster() {
        for (path, tail, upgrade, code, audit_id, delay) in [
            (KubeletPath::Healthy, "healthz", false, 200, true, Some(0)),
            (KubeletPath::Healthy, "healthz", true, 500, true, Some(0)),
            (KubeletPath::Healthy, "maint-probe", true, 404, false, Some(0)),
            (KubeletPath::PooledOnly, "healthz", false, 200, true, Some(0)),
            (KubeletPath::PooledOnly, "maint-probe", true, 500, true, Some(0)),
            (KubeletPath::Cut, "healthz", false, 503, true, Some(0)),
            (KubeletPath::Cut, "maint-probe", true, 500, true, Some(0)),
            (KubeletPath::Unhealthy, "healthz", false, 500, true, Some(0)),
            (KubeletPath::Unhealthy, "maint-probe", true, 404, false, Some(0)),
            (KubeletPath::Hang, "healthz", false, 503, true, Some(44)),
            (KubeletPath::Hang, "maint-probe", true, 500, true, None),
        ] {
            let found = respond(path, tail, upgrade, "10.0.0.1");
            let row = format!("{path:?} {tail} upgrade {upgrade}");
            assert_eq!((found.code, found.delay.map(|delay| delay.as_secs())), (code, delay), "{row}");
            assert_eq!(found.audit_id, audit_id, "{row}");
        }
    }
}

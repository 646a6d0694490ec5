//! Tests the verdict for every known API server response.

use super::*;

/// Text of a refused CONNECT of the egress proxy.
const NO_TUNNEL: &str = "proxy error from 127.0.0.1:9999 while dialing 10.79.0.3:10250, code 502: 502 Bad Gateway";

fn status(code: u16, message: &str, reason: &str) -> ProbeResult {
    let body = serde_json::json!({
        "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
        "message": message, "reason": reason, "code": code,
    });
    ProbeResult::Response(Response {
        status: code,
        http_1_1: true,
        audit_id: true,
        content_type: "application/json".to_owned(),
        body: body.to_string(),
    })
}

fn raw(code: u16, audit_id: bool, content_type: &str, body: &str) -> ProbeResult {
    ProbeResult::Response(Response {
        status: code,
        http_1_1: true,
        audit_id,
        content_type: content_type.to_owned(),
        body: body.to_owned(),
    })
}

fn http_2(code: u16) -> ProbeResult {
    ProbeResult::Response(Response { status: code, http_1_1: false, ..Response::default() })
}

fn ready() -> Readiness {
    Readiness::Ready
}

/// Checks the rows and returns their count.
fn check(rows: Vec<(&str, Classification, PathVerdict, &str)>) -> usize {
    let count = rows.len();
    for (row, (verdict, detail), expected, part) in rows {
        assert_eq!(verdict, expected, "{row}: {detail}");
        assert!(detail.contains(part), "{row}: `{detail}` lacks `{part}`");
        assert!(!detail.contains('\n') && !detail.ends_with('.'), "{row}: {detail}");
    }
    count
}

#[test]
fn classifies_every_response() {
    let cases = fresh_dials() + without_response_cases() + healthz_cases() + both_reads() + readyz_cases() + pod_logs();
    println!("figure matrix.cases {cases} cases");
}

/// The upgrade request.
fn fresh_dials() -> usize {
    use PathVerdict::{Broken, Reachable, Unhealthy, Unknown};
    let dial = |result: ProbeResult| fresh_dial(&result, &ready());
    let cut = |text: &str| format!("error dialing backend: {text}");
    check(vec![
        ("reachable", dial(raw(404, false, "text/plain", "404 page not found\n")), Reachable, "fresh connection"),
        (
            "reachable, with a charset",
            dial(raw(404, false, "text/plain; charset=utf-8", "404 page not found\n")),
            Reachable,
            "fresh",
        ),
        ("cut, tunnel refused", dial(status(500, &cut(NO_TUNNEL), "")), Broken, "no tunnel from this API server"),
        (
            "cut, packets dropped",
            dial(status(500, &cut("dial tcp 10.79.0.3:10250: i/o timeout"), "")),
            Broken,
            "the node does not respond",
        ),
        (
            "kubelet stopped, direct",
            dial(status(500, &cut("dial tcp 10.79.0.3:10250: connect: connection refused"), "")),
            Broken,
            "the kubelet is not listening",
        ),
        (
            "egress proxy dead",
            dial(status(500, &cut("dial tcp 127.0.0.1:9999: connect: connection refused"), "")),
            Broken,
            "own tunnel endpoint",
        ),
        (
            "a path that the kubelet serves",
            dial(status(500, "invalid upgrade response: status code 200", "")),
            Reachable,
            "fresh",
        ),
        (
            "no address",
            dial(status(500, "no preferred addresses found; known addresses: []", "")),
            Broken,
            "Node has no address",
        ),
        ("500 without any text", dial(raw(500, true, "", "")), Broken, "could not reach the kubelet (HTTP 500)"),
        ("503 of the API server", dial(status(503, &cut(NO_TUNNEL), "ServiceUnavailable")), Broken, "no tunnel"),
        ("504 of the API server", dial(status(504, "timed out", "Timeout")), Broken, "HTTP 504: timed out"),
        (
            "old k3s",
            dial(raw(502, true, "text/plain", "failed to find Session for client w2")),
            Broken,
            "failed to find Session for client w2",
        ),
        (
            "kubelet refuses 401",
            dial(raw(401, false, "text/plain", "Unauthorized")),
            Unhealthy,
            "rejects this API server",
        ),
        (
            "kubelet refuses 403",
            dial(raw(403, false, "text/plain", "Forbidden (user=k, verb=get)")),
            Unhealthy,
            "kubelet is reachable",
        ),
        ("load balancer 502", dial(raw(502, false, "text/html", "<html>bad gateway</html>")), Unknown, "neither"),
        (
            "load balancer 503",
            dial(raw(503, false, "text/plain", "no healthy upstream")),
            Unknown,
            "no healthy upstream",
        ),
        ("404 that is no text", dial(raw(404, false, "text/html", "<html>")), Unknown, "neither"),
        ("404 without content type", dial(raw(404, false, "", "")), Unknown, "neither"),
        (
            "text 404 of the API server",
            dial(raw(404, true, "text/plain", "404 page not found\n")),
            Unknown,
            "inconclusive",
        ),
        (
            "node unknown",
            dial(status(404, "nodes \"node-9\" not found", "NotFound")),
            Unknown,
            "node not found on this API server",
        ),
        (
            "forbidden",
            dial(status(403, "nodes \"node-3\" is forbidden: cannot get resource \"nodes/proxy\"", "Forbidden")),
            Unknown,
            "`get` `nodes/proxy`",
        ),
        ("token rejected", dial(status(401, "Unauthorized", "Unauthorized")), Unknown, "rejects maint's credentials"),
        ("throttled", dial(status(429, "too many requests", "TooManyRequests")), Unknown, "throttled"),
        ("bad request", dial(status(400, "Upgrade request required", "BadRequest")), Unknown, "inconclusive"),
        ("200: the header was lost", dial(raw(200, true, "text/plain", "ok")), Unknown, "Upgrade header lost"),
        ("204", dial(raw(204, true, "", "")), Unknown, "Upgrade header lost"),
        ("101", dial(raw(101, false, "", "")), Unknown, "Upgrade header lost"),
        ("HTTP/2, 404", dial(http_2(404)), Unknown, "HTTP/2"),
        ("HTTP/2, 200", dial(http_2(200)), Unknown, "Upgrade header lost"),
        ("a redirect", dial(raw(302, true, "", "")), Unknown, "inconclusive"),
        ("HTTP/2, the header refused", dial(http_2(400)), Unknown, "HTTP/2"),
        (
            "without credentials",
            dial(status(403, "nodes \"node-3\" is forbidden: User \"system:anonymous\" cannot get", "Forbidden")),
            Unknown,
            "system:anonymous",
        ),
        (
            "handshake hangs",
            dial(status(500, &cut("net/http: TLS handshake timeout"), "")),
            Broken,
            "TLS handshake timeout",
        ),
        ("foreign kubelet", dial(status(500, &cut("x509: unknown authority"), "")), Broken, "does not trust"),
        ("handshake cut", dial(status(500, &cut("EOF"), "")), Broken, "could not reach the kubelet"),
        (
            "no route",
            dial(status(500, &cut("dial tcp 10.79.0.3:10250: connect: no route to host"), "")),
            Broken,
            "no route from this API server",
        ),
    ])
}

/// A missing response is the path's fault only if a ready API server keeps the request waiting.
fn without_response_cases() -> usize {
    use PathVerdict::{Broken, ServerDown, Unknown};
    let late = ProbeResult::TimedOut { seconds: 12 };
    let refused = ProbeResult::NoConnection { detail: "Connection refused (os error 111)".to_owned() };
    let tls = ProbeResult::Tls { detail: "certificate expired".to_owned() };
    let skipped = ProbeResult::NotSent { detail: "still in flight".to_owned() };
    let not_ready = Readiness::NotReady { failing: vec!["etcd".to_owned()] };
    let no_details = Readiness::NotReady { failing: Vec::new() };
    let down = Readiness::Unreachable { detail: "connection refused".to_owned() };
    let unsure = Readiness::Unknown { detail: "HTTP 403".to_owned() };
    let rows = |classify: fn(&ProbeResult, &Readiness) -> Classification| {
        check(vec![
            (
                "late, server ready",
                classify(&late, &ready()),
                Broken,
                "no response within 12s, although the API server is ready",
            ),
            ("late, server not ready", classify(&late, &not_ready), ServerDown, "not ready (etcd)"),
            (
                "late, server not ready without details",
                classify(&late, &no_details),
                ServerDown,
                "the API server is not ready",
            ),
            ("late, server down", classify(&late, &down), ServerDown, "does not respond: connection refused"),
            ("late, server not known", classify(&late, &unsure), Unknown, "unknown (HTTP 403)"),
            ("refused, server ready", classify(&refused, &ready()), Unknown, "it is ready: Connection refused"),
            ("refused, server down", classify(&refused, &down), ServerDown, "does not respond"),
            ("certificate", classify(&tls, &ready()), ServerDown, "the API server's certificate: certificate expired"),
            ("never sent", classify(&skipped, &ready()), Unknown, "not probed: still in flight"),
        ])
    };
    rows(fresh_dial) + rows(health) + rows(pod_log)
}

/// The plain GET.
fn healthz_cases() -> usize {
    use PathVerdict::{Broken, Reachable, Unhealthy, Unknown};
    let classify = |result: ProbeResult| health(&result, &ready());
    let unreachable = |text: &str| status(503, &format!("error trying to reach service: {text}"), "ServiceUnavailable");
    let checks = "[+]ping ok\n[+]log ok\n[-]syncloop failed: reason withheld\nhealthz check failed\n";
    check(vec![
        ("ok", classify(raw(200, true, "text/plain", "ok")), Reachable, "healthz ok"),
        ("ok with a line end", classify(raw(200, true, "text/plain", "ok\n")), Reachable, "ok"),
        ("200 without ok", classify(raw(200, true, "text/html", "<html>welcome</html>")), Unknown, "did not return ok"),
        ("200 and empty", classify(raw(200, true, "", "")), Unknown, "did not return ok"),
        ("unhealthy", classify(raw(500, true, "text/plain", checks)), Unhealthy, "not healthy: syncloop failing"),
        ("500 of something else", classify(raw(500, false, "text/plain", "oops")), Unknown, "neither"),
        ("500 Status", classify(status(500, "Get \"https://10.79.0.3:10250/healthz\": EOF", "")), Broken, "EOF"),
        ("tunnel missing", classify(unreachable(NO_TUNNEL)), Broken, "no tunnel from this API server"),
        (
            "proxy intercepts",
            classify(unreachable(
                "proxy error from 127.0.0.1:6443 while dialing 10.0.0.3:10250, code 503: 503 Service Unavailable",
            )),
            Broken,
            "HTTP proxy or load balancer",
        ),
        (
            "misrouted",
            classify(unreachable("x509: certificate is valid for 10.0.0.1, 127.0.0.1, not 10.0.0.3")),
            Broken,
            "another kubelet responded",
        ),
        (
            "kubelet down",
            classify(unreachable("dial tcp 10.79.0.3:10250: connect: connection refused")),
            Broken,
            "is not listening",
        ),
        ("no route", classify(unreachable("dial tcp 10.79.0.3:10250: connect: no route to host")), Broken, "no route"),
        (
            "dial timed out",
            classify(unreachable("dial tcp 10.79.0.3:10250: i/o timeout")),
            Broken,
            "node does not respond",
        ),
        (
            "supervisor",
            classify(unreachable("dialing proxy 127.0.0.1:6443 failed: EOF")),
            Broken,
            "own tunnel endpoint",
        ),
        (
            "egress proxy dead",
            classify(unreachable("dial tcp 127.0.0.1:9999: connect: connection refused")),
            Broken,
            "own tunnel",
        ),
        ("frozen kubelet", classify(unreachable("http2: client connection lost")), Broken, "was lost"),
        (
            "old k3s",
            classify(raw(502, true, "text/plain", "failed to find Session for client w2")),
            Broken,
            "no tunnel",
        ),
        ("load balancer", classify(raw(503, false, "text/html", "<html>")), Unknown, "neither"),
        (
            "token rejected",
            classify(status(401, "Unauthorized", "Unauthorized")),
            Unknown,
            "rejects maint's credentials",
        ),
        ("kubelet refuses 401", classify(raw(401, true, "text/plain", "Unauthorized")), Unhealthy, "kubelet rejects"),
        (
            "forbidden",
            classify(status(403, "cannot get resource \"nodes/proxy\"", "Forbidden")),
            Unknown,
            "nodes/proxy",
        ),
        (
            "kubelet refuses 403",
            classify(raw(
                403,
                true,
                "text/plain",
                "Forbidden (user=kube-apiserver, verb=get, resource=nodes, subresource(s)=[proxy])",
            )),
            Unhealthy,
            "the kubelet rejects this API server",
        ),
        (
            "node gone",
            classify(status(404, "nodes \"node-9\" not found", "NotFound")),
            Unknown,
            "node not found on this API server",
        ),
        ("healthz not served", classify(raw(404, true, "text/plain", "404 page not found\n")), Unknown, "inconclusive"),
        ("throttled", classify(status(429, "slow down", "TooManyRequests")), Unknown, "throttled"),
    ])
}

/// The request for a log.
fn pod_logs() -> usize {
    use PathVerdict::{Broken, Reachable, Unhealthy, Unknown};
    let classify = |result: ProbeResult| pod_log(&result, &ready());
    let get = |text: &str| status(500, &format!("Get \"https://10.79.0.3:10250/containerLogs/probe/p/c\": {text}"), "");
    assert!(dial_failed(&get(NO_TUNNEL)) && !dial_failed(&get("stream error")));
    assert!(!dial_failed(&raw(200, true, "text/plain", "dial tcp")), "this text is log content");
    check(vec![
        ("reachable", classify(raw(200, true, "text/plain", "a")), Reachable, "served a pod's log"),
        ("an empty log", classify(raw(200, true, "text/plain", "")), Reachable, "served"),
        ("a 200 from another server", classify(raw(200, false, "text/html", "<html>")), Unknown, "(HTTP 200)"),
        ("a pod without a node", classify(raw(204, true, "", "")), Unknown, "not a pod log"),
        ("load balancer", classify(raw(503, false, "text/html", "<html>")), Unknown, "not from the API server"),
        ("cut", classify(get(NO_TUNNEL)), Broken, "no tunnel"),
        ("frozen, warm", classify(get("http2: client connection lost")), Broken, "was lost"),
        ("frozen, cold", classify(get("net/http: TLS handshake timeout")), Broken, "TLS handshake timeout"),
        ("no address", classify(status(500, "no preferred addresses found", "")), Broken, "Node has no address"),
        ("an unrelated failure", classify(status(500, "etcdserver: request timed out", "")), Unknown, "inconclusive"),
        (
            "kubelet refuses",
            classify(status(403, "Forbidden (user=k) ( pods/log p)", "")),
            Unhealthy,
            "kubelet rejects",
        ),
        ("forbidden", classify(status(403, "cannot get resource \"pods/log\"", "")), Unknown, "`get` `pods/log`"),
        ("token rejected", classify(status(401, "Unauthorized", "")), Unknown, "rejects maint's credentials"),
        ("pod gone", classify(status(404, "pods \"p\" not found", "NotFound")), Unknown, "the pod is gone"),
        ("not started", classify(status(400, "container is waiting to start", "")), Unknown, "is not running"),
    ])
}

/// A cell passes only if both requests do.
fn both_reads() -> usize {
    use PathVerdict::{Broken, Reachable, ServerDown, Unhealthy, Unknown};
    let result_of = |verdict: PathVerdict| (verdict, format!("it is {verdict}"));
    check(vec![
        ("both", path(result_of(Reachable), Some(result_of(Reachable))), Reachable, "fresh dial ok, healthz ok"),
        (
            "a stale connection",
            path(result_of(Broken), Some(result_of(Reachable))),
            Broken,
            "healthz still passes over an old connection",
        ),
        ("dial alone", path(result_of(Reachable), None), Unknown, "healthz was not probed"),
        (
            "unhealthy kubelet",
            path(result_of(Reachable), Some(result_of(Unhealthy))),
            Unhealthy,
            "fresh dial ok, but healthz: it is unhealthy",
        ),
        ("old connection dead", path(result_of(Reachable), Some(result_of(Broken))), Broken, "but healthz"),
        ("health unknown", path(result_of(Reachable), Some(result_of(Unknown))), Unknown, "but healthz"),
        ("dial failed, health not probed", path(result_of(Broken), None), Broken, "it is broken"),
        ("unknown and broken", path(result_of(Unknown), Some(result_of(Broken))), Broken, "it is broken"),
        ("broken and unhealthy", path(result_of(Broken), Some(result_of(Unhealthy))), Broken, "it is broken"),
        (
            "broken and server down",
            path(result_of(Broken), Some(result_of(ServerDown))),
            ServerDown,
            "it is server-down",
        ),
        ("header lost, healthz ok", path(result_of(Unknown), Some(result_of(Reachable))), Unknown, "old connection"),
    ])
}

/// The `/readyz` request.
fn readyz_cases() -> usize {
    let body = "[+]ping ok\n[-]etcd failed: reason withheld\n[-]poststarthook/rbac failed: reason withheld\nreadyz check failed\n";
    let not_ready =
        |names: &[&str]| Readiness::NotReady { failing: names.iter().map(|&name| name.to_owned()).collect() };
    let rows = [
        ("ready", raw(200, true, "text/plain", "[+]ping ok\nreadyz check passed\n"), Readiness::Ready),
        ("checks", raw(500, true, "text/plain", body), not_ready(&["etcd", "poststarthook/rbac"])),
        (
            "starting",
            raw(503, false, "text/plain", "runtime core not ready"),
            not_ready(&["HTTP 503: runtime core not ready"]),
        ),
        ("500 without text", raw(500, true, "", ""), not_ready(&["HTTP 500"])),
        (
            "late",
            ProbeResult::TimedOut { seconds: 5 },
            Readiness::Unreachable { detail: "no response within 5s".to_owned() },
        ),
        (
            "refused",
            ProbeResult::NoConnection { detail: "connection\nrefused".to_owned() },
            Readiness::Unreachable { detail: "connection refused".to_owned() },
        ),
        (
            "certificate",
            ProbeResult::Tls { detail: "expired".to_owned() },
            Readiness::Unreachable { detail: "certificate: expired".to_owned() },
        ),
    ];
    let count = rows.len();
    for (row, result, expected) in rows {
        assert_eq!(readiness(&result), expected, "{row}");
    }
    let inconclusive = [204, 302, 400, 401, 403, 404, 429];
    for code in inconclusive {
        let result = status(code, "no", "");
        assert!(matches!(readiness(&result), Readiness::Unknown { .. }), "{code}");
    }
    count + inconclusive.len()
}

#[test]
fn one_line_strips_and_truncates() {
    assert_eq!(one_line("a\r\n\tb\u{1b}[31m c"), "a b[31m c");
    let long = one_line(&"x".repeat(1_000));
    assert_eq!((long.chars().count(), long.ends_with('…')), (300, true));
    assert_eq!(failing_checks("[-]\n[-] \n[-]a: x"), ["a"]);
}

//! Tests sweeps against in-memory API servers and over a real socket.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use maint_core::matrix::ApiServer;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::*;
use crate::ports::Servers;
use crate::testing::{
    FakeServers, Reply, Request, env, healthy, install_crypto, no_response, refused, reply, slow, status,
};

const CUT: &str =
    "error dialing backend: proxy error from 127.0.0.1:9999 while dialing 10.79.0.3:10250, code 502: 502 Bad Gateway";

pub(super) fn server(fakes: &FakeServers, name: &str) -> ServerClient {
    let server = ApiServer {
        name: name.to_owned(),
        node: Some(name.to_owned()),
        address: name.to_owned(),
        readiness: Readiness::Ready,
    };
    ServerClient { server, client: fakes.client(name, None).ok() }
}

fn names(names: &[&str]) -> Vec<String> {
    names.iter().map(|&name| name.to_owned()).collect()
}

async fn sweep(prober: &Prober, servers: &[ServerClient], nodes: &[&str]) -> Matrix {
    match prober.sweep(servers, &names(nodes), None, 0).await {
        Observation::Known { value, .. } => value,
        other => panic!("{other:?}"),
    }
}

/// Returns a slow server `a`, and the most requests that it has had in flight.
fn counting(clock: &Clock, milliseconds: u64) -> (FakeServers, Arc<AtomicUsize>) {
    let (now, most, respond) =
        (Arc::new(AtomicUsize::new(0)), Arc::new(AtomicUsize::new(0)), slow(clock, milliseconds));
    let seen = Arc::clone(&most);
    let fakes = FakeServers::default().with("a", move |request: &Request| {
        let (now, seen, reply) = (Arc::clone(&now), Arc::clone(&seen), respond(request));
        Box::pin(async move {
            seen.fetch_max(now.fetch_add(1, Ordering::Relaxed) + 1, Ordering::Relaxed);
            let response = reply.await;
            now.fetch_sub(1, Ordering::Relaxed);
            response
        })
    });
    (fakes, most)
}

fn verdicts(matrix: &Matrix) -> Vec<PathVerdict> {
    matrix.paths.iter().map(|path| path.verdict).collect()
}

fn is_for(request: &Request, node: &str) -> bool {
    request.uri().path().starts_with(&format!("/api/v1/nodes/{node}/"))
}

#[tokio::test(start_paused = true)]
async fn a_stale_connection_does_not_hide_a_broken_path() {
    // New connections to `c` fail, while its healthz still responds over an existing one.
    let stale = |request: &Request| {
        let dial = request.uri().path().ends_with("maint-probe");
        if is_for(request, "c") && dial { status(500, "", CUT) } else { healthy(request) }
    };
    let fakes = FakeServers::default().with("a", stale).with("b", healthy);
    let (env, _owner) = env();
    let prober = Prober::new(env.clock.clone());
    let matrix = sweep(&prober, &[server(&fakes, "a"), server(&fakes, "b")], &["a", "b", "c"]).await;
    use PathVerdict::{Broken, Reachable};
    assert_eq!(verdicts(&matrix), [Reachable, Reachable, Broken, Reachable, Reachable, Reachable]);
    assert_eq!(matrix.paths.iter().filter(|path| path.diagonal).count(), 2);
    let path = matrix.path("a", "c").expect("asked");
    assert!(
        path.detail.starts_with("no tunnel from this API server to the node, or its kubelet is down (HTTP 500"),
        "{}",
        path.detail
    );
    assert_eq!(
        (fakes.count("a /api/v1/nodes/c/proxy/maint-probe upgrade"), fakes.count("nodes/c/proxy/healthz")),
        (1, 1)
    );
}

#[tokio::test(start_paused = true)]
async fn each_fault_has_its_verdict() {
    type Fault = fn(&Request) -> Reply;
    let rows: [(&str, Fault, PathVerdict, &str); 6] = [
        (
            "forbidden",
            |_| status(403, "Forbidden", "cannot get resource \"nodes/proxy\""),
            PathVerdict::Unknown,
            "nodes/proxy",
        ),
        ("header lost", |_| reply(200, &[("audit-id", "x")], "ok"), PathVerdict::Unknown, "Upgrade header lost"),
        (
            "node unknown",
            |_| status(404, "NotFound", "nodes \"c\" not found"),
            PathVerdict::Unknown,
            "node not found on this API server",
        ),
        ("refused, server ready", |_| refused(), PathVerdict::Unknown, "failed, although it is ready"),
        (
            "unhealthy kubelet",
            |request| {
                let unhealthy =
                    || reply(500, &[("content-type", "text/plain")], "[-]syncloop failed: reason withheld\n");
                if request.uri().path().ends_with("healthz") { unhealthy() } else { healthy(request) }
            },
            PathVerdict::Unhealthy,
            "syncloop failing",
        ),
        (
            "long response is truncated",
            |_| reply(503, &[("audit-id", "x")], "x".repeat(100_000)),
            PathVerdict::Broken,
            "x…)",
        ),
    ];
    for (row, fault, verdict, part) in rows {
        let faulty =
            move |request: &Request| if request.uri().path() == "/readyz" { healthy(request) } else { fault(request) };
        let fakes = FakeServers::default().with("a", faulty);
        let (env, _owner) = env();
        let matrix = sweep(&Prober::new(env.clock.clone()), &[server(&fakes, "a")], &["c"]).await;
        let path = matrix.path("a", "c").expect("asked");
        assert!(path.verdict == verdict && path.detail.contains(part), "{row}: {path:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_hanging_path_is_broken_and_backs_off() {
    let hangs = Arc::new(AtomicBool::new(true));
    let fault = Arc::clone(&hangs);
    let fakes = FakeServers::default().with("a", move |request: &Request| {
        if is_for(request, "c") && fault.load(Ordering::Relaxed) { no_response() } else { healthy(request) }
    });
    let (env, _owner) = env();
    let prober = Prober::new(env.clock.clone());
    let servers = [server(&fakes, "a")];
    let started = env.clock.instant();
    let matrix = sweep(&prober, &servers, &["b", "c"]).await;
    assert_eq!(verdicts(&matrix), [PathVerdict::Reachable, PathVerdict::Broken]);
    let path = matrix.path("a", "c").expect("asked");
    assert_eq!(path.detail, "no response within 12s, although the API server is ready");
    assert_eq!(path.milliseconds, 12_000);
    assert_eq!(env.clock.instant().duration_since(started), Duration::from_secs(12), "no healthz after a hang");

    // An immediate second sweep skips the path and still reports it as broken.
    let matrix = sweep(&prober, &servers, &["b", "c"]).await;
    let path = matrix.path("a", "c").expect("asked");
    assert_eq!((path.verdict, fakes.count("nodes/c/")), (PathVerdict::Broken, 1));
    assert!(path.detail.ends_with("; next probe in 15s"), "{}", path.detail);

    // After the backoff the probe hangs again, and the backoff doubles.
    env.clock.sleep(Duration::from_secs(15)).await;
    let _ = sweep(&prober, &servers, &["c"]).await;
    env.clock.sleep(Duration::from_secs(29)).await;
    let _ = sweep(&prober, &servers, &["c"]).await;
    assert_eq!(fakes.count("nodes/c/"), 2);
    hangs.store(false, Ordering::Relaxed);
    env.clock.sleep(Duration::from_secs(1)).await;
    let matrix = sweep(&prober, &servers, &["c"]).await;
    assert_eq!(verdicts(&matrix), [PathVerdict::Reachable]);
    assert!(prober.paths().is_empty(), "the backoff is cleared");
}

#[tokio::test(start_paused = true)]
async fn allows_one_probe_per_cell_and_releases_it_on_cancel() {
    let fakes = FakeServers::default().with(
        "a",
        |request: &Request| {
            if is_for(request, "c") { no_response() } else { healthy(request) }
        },
    );
    let (env, _owner) = env();
    let prober = Prober::new(env.clock.clone());
    let servers = [server(&fakes, "a")];
    let nodes = names(&["c"]);
    let first = prober.sweep(&servers, &nodes, None, 0);
    let second = async {
        env.clock.sleep(Duration::from_secs(1)).await;
        sweep(&prober, &servers, &["c"]).await
    };
    let (_, matrix) = tokio::join!(biased; first, second);
    let path = matrix.path("a", "c").expect("a cell");
    assert_eq!(
        (path.verdict, path.detail.as_str()),
        (PathVerdict::Unknown, "not probed: an earlier probe of this path is still in progress")
    );
    assert_eq!(fakes.count("nodes/c/"), 1);

    let other = names(&["d", "c"]);
    env.clock.sleep(Duration::from_secs(600)).await;
    let cancelled = env.clock.timeout(Duration::from_secs(3), prober.sweep(&servers, &other, None, 0)).await;
    assert!(cancelled.is_err());
    assert!(prober.paths().values().all(|memory| !memory.in_flight));
}

#[tokio::test(start_paused = true)]
async fn concurrent_sweeps_probe_a_cell_in_turn() {
    let (env, _owner) = env();
    let (fakes, most) = counting(&env.clock, 700);
    let prober = Prober::new(env.clock.clone());
    let (servers, nodes) = ([server(&fakes, "a")], names(&["c"]));
    let one = || prober.sweep(&servers, &nodes, None, 0);
    let (first, second, third) = tokio::join!(biased; one(), one(), one());
    for matrix in [first, second, third] {
        let path = matrix.known().and_then(|matrix| matrix.path("a", "c")).expect("a cell");
        assert_eq!((path.verdict, path.milliseconds), (PathVerdict::Reachable, 1_400), "{}", path.detail);
    }
    assert_eq!(most.load(Ordering::Relaxed), 1, "one at a time");
    assert_eq!(fakes.count("nodes/c/proxy/maint-probe"), 3);
    assert!(prober.paths().is_empty(), "no path state is left");
}

#[tokio::test(start_paused = true)]
async fn a_server_lost_during_the_sweep_is_reported_as_down() {
    let fakes = FakeServers::default().with("a", |_: &Request| refused());
    let (env, _owner) = env();
    let matrix = sweep(&Prober::new(env.clock.clone()), &[server(&fakes, "a")], &["b", "c"]).await;
    assert_eq!(verdicts(&matrix), [PathVerdict::ServerDown, PathVerdict::ServerDown]);
    assert_eq!(fakes.count("/readyz"), 1, "one readiness check per row");
}

#[tokio::test(start_paused = true)]
async fn a_server_that_has_recovered_is_not_down_during_the_backoff() {
    let fakes = FakeServers::default().with("a", |_: &Request| no_response());
    let (env, _owner) = env();
    let (prober, servers) = (Prober::new(env.clock.clone()), [server(&fakes, "a")]);
    assert_eq!(verdicts(&sweep(&prober, &servers, &["c"]).await), [PathVerdict::ServerDown]);
    // The next sweep also starts with the server as ready.
    assert_eq!(verdicts(&sweep(&prober, &servers, &["c"]).await), [PathVerdict::Unknown]);
    assert_eq!(fakes.count("nodes/c/"), 1);
}

#[tokio::test(start_paused = true)]
async fn a_repeated_verdict_that_would_excuse_a_path_is_probed_anew() {
    use PathVerdict::{Broken, Reachable};
    let hangs = Arc::new(AtomicBool::new(true));
    let fault = Arc::clone(&hangs);
    let fakes = FakeServers::default()
        .with("a", |request: &Request| if is_for(request, "c") { no_response() } else { healthy(request) })
        .with("b", move |request: &Request| {
            if is_for(request, "c") && fault.load(Ordering::Relaxed) { no_response() } else { healthy(request) }
        });
    let (env, _owner) = env();
    let (prober, servers) = (Prober::new(env.clock.clone()), [server(&fakes, "a"), server(&fakes, "b")]);
    let rows = [
        ("first probe", true, [Broken, Broken], false),
        ("repeated", true, [Broken, Broken], true),
        ("probed anew, and still hanging", true, [Broken, Broken], false),
        ("repeated after the recovery", false, [Broken, Broken], true),
        ("probed anew, and recovered", false, [Broken, Reachable], false),
    ];
    for (row, is_hanging, expected, expires) in rows {
        hangs.store(is_hanging, Ordering::Relaxed);
        let started = env.clock.instant();
        let matrix = sweep(&prober, &servers, &["c"]).await;
        assert_eq!(verdicts(&matrix), expected, "{row}");
        assert!(!prober.expire_excuses(&matrix, "a", BTreeSet::new(), started), "{row}");
        assert_eq!(prober.expire_excuses(&matrix, "a", ["c".to_owned()].into(), started), expires, "{row}");
    }
    assert_eq!(fakes.count("a /api/v1/nodes/c/"), 1, "the server's own path keeps its backoff");
}

#[tokio::test(start_paused = true)]
async fn limits_concurrent_probes_per_server() {
    let (env, _owner) = env();
    let (fakes, most) = counting(&env.clock, 5);
    let nodes: Vec<String> = (0..1_000).map(|index| format!("node-{index:04}")).collect();
    let columns: Vec<&str> = nodes.iter().map(String::as_str).collect();
    let matrix = sweep(&Prober::new(env.clock.clone()), &[server(&fakes, "a")], &columns).await;
    assert_eq!((matrix.paths.len(), most.load(Ordering::Relaxed)), (1_000, CONCURRENT_PROBES));
    assert!(matrix.paths.iter().all(|path| path.verdict == PathVerdict::Reachable));
    assert!(matrix.paths.is_sorted_by_key(|path| path.node.clone()), "in the order of the columns");
    let around = Prober::new(env.clock.clone()).sweep(&[server(&fakes, "a")], &nodes, Some("node-0007"), 100).await;
    assert_eq!(around.known().map(|matrix| matrix.paths.len()), Some(1));
}

#[tokio::test(start_paused = true)]
async fn a_hanging_row_ends_before_its_results_are_stale() {
    let fakes = FakeServers::default().with("a", |request: &Request| {
        if request.uri().path() == "/readyz" { healthy(request) } else { no_response() }
    });
    let (env, _owner) = env();
    let nodes: Vec<String> = (0..200).map(|index| format!("n{index:03}")).collect();
    let columns: Vec<&str> = nodes.iter().map(String::as_str).collect();
    let started = env.clock.instant();
    let matrix = sweep(&Prober::new(env.clock.clone()), &[server(&fakes, "a")], &columns).await;
    assert_eq!(env.clock.instant().duration_since(started), Duration::from_secs(24));
    let broken = matrix.paths.iter().filter(|path| path.verdict == PathVerdict::Broken).count();
    assert_eq!((broken, matrix.paths.len()), (2 * CONCURRENT_PROBES, 200));
    let last = matrix.path("a", "n199").expect("a cell");
    assert_eq!(
        (last.verdict, last.detail.as_str()),
        (PathVerdict::Unknown, "not probed: too many probes through this API server are hanging or slow")
    );
}

#[tokio::test(start_paused = true)]
async fn a_long_row_continues_until_its_time_budget_ends() {
    // Nodes, milliseconds per request, reachable cells, total seconds.
    for (count, milliseconds, passed, seconds) in [(5_000, 250, 5_000, 208), (1_000, 3_500, 216, 126)] {
        let (env, _owner) = env();
        let fakes = FakeServers::default().with("a", slow(&env.clock, milliseconds));
        let nodes: Vec<String> = (0..count).map(|index| format!("n{index}")).collect();
        let prober = Prober::new(env.clock.clone());
        let swept = prober.sweep(&[server(&fakes, "a")], &nodes, None, 0).await;
        let reachable =
            swept.known().expect("swept").paths.iter().filter(|path| path.verdict == PathVerdict::Reachable);
        assert_eq!((reachable.count(), prober.age().as_secs()), (passed, seconds), "{count} nodes");
    }
}

/// Probes a loopback server that sends the given raw HTTP response. Returns the result and the raw request.
async fn over_a_socket(response: &'static str) -> (ProbeResult, String) {
    install_crypto();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address");
    let serve = async {
        let (mut stream, _) = listener.accept().await.expect("a connection");
        let mut request = Vec::new();
        while !request.ends_with(b"\r\n\r\n") {
            request.push(stream.read_u8().await.expect("a request"));
        }
        stream.write_all(response.as_bytes()).await.expect("answered");
        String::from_utf8(request).expect("text")
    };
    let config = kube::Config::new(format!("http://{address}").parse().expect("a URL"));
    let client = crate::client::Access::from_config(config).expect("verifies").unpooled().expect("built");
    let clock = Clock::real();
    let (reply, request) = tokio::join!(client.probe(&clock, ProbeRequest::FreshDial("node-3")), serve);
    (reply.result, request)
}

#[tokio::test]
async fn the_headers_survive_the_real_client() {
    let reachable = "HTTP/1.1 404 Not Found\r\nContent-Length: 19\r\nContent-Type: text/plain\r\n\
                 X-Content-Type-Options: nosniff\r\n\r\n404 page not found\n";
    let (response, request) = over_a_socket(reachable).await;
    let request = request.to_lowercase();
    for part in [
        "get /api/v1/nodes/node-3/proxy/maint-probe http/1.1\r\n",
        "connection: upgrade\r\n",
        "upgrade: maint-probe\r\n",
        "user-agent: maint/",
    ] {
        assert!(request.contains(part), "{part}: {request}");
    }
    let verdict = |response: &ProbeResult| classify::fresh_dial(response, &Readiness::Ready);
    assert_eq!(verdict(&response).0, PathVerdict::Reachable, "{response:?}");

    let with_audit = "HTTP/1.1 404 Not Found\r\nAudit-Id: 1\r\nContent-Length: 19\r\nContent-Type: text/plain\r\n\r\n404 page not found\n";
    assert_eq!(verdict(&over_a_socket(with_audit).await.0).0, PathVerdict::Unknown);
    let switched = "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: maint-probe\r\n\r\n";
    let (response, _) = over_a_socket(switched).await;
    assert!(verdict(&response).1.contains("Upgrade header lost"), "{response:?}");
    let (response, _) = over_a_socket("HTTP/1.1 404 Not Found\r\nContent-Le").await;
    assert!(matches!(response, ProbeResult::NoConnection { .. }), "{response:?}");
    let (response, _) =
        over_a_socket("HTTP/1.1 500 Internal Server Error\r\nAudit-Id: 1\r\nContent-Length: 40\r\n\r\nerror dial")
            .await;
    assert!(matches!(response, ProbeResult::NoConnection { .. }), "truncated body: {response:?}");
}

//! Tests the query handler over real loopback connections.

use std::net::SocketAddr;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::*;
use crate::serve::{accept, routes};

/// A request captured from kured.
const KURED_REQUEST: &str = "POST /kured/worker2/api/v1/query HTTP/1.1\r\nHost: maint.maint.svc\r\n\
    User-Agent: Go-http-client/1.1\r\nContent-Length: 36\r\nContent-Type: application/x-www-form-urlencoded\r\n\
    Accept-Encoding: gzip\r\n\r\nquery=ALERTS&time=1796026226.5580864";
/// Longer than any response may take.
const READ_TIMEOUT: Duration = Duration::from_secs(10);
/// The one-second limit plus slack for a busy machine. The exact limit is tested in simulated time.
const MAX_LATENCY: Duration = Duration::from_millis(2_500);

async fn listening(fixture: &Fixture) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address");
    drop(fixture.env.tasks.spawn(accept(fixture.env.clone(), listener, routes(Arc::clone(&fixture.handler)))));
    address
}

async fn connect(address: SocketAddr) -> TcpStream {
    TcpStream::connect(address).await.expect("a connection")
}

/// Reads the status and body of one response. Returns `None` if the connection was closed.
async fn read_response(fixture: &Fixture, stream: &mut TcpStream) -> Option<(u16, String)> {
    let mut seen = Vec::new();
    let read = async {
        loop {
            let text = String::from_utf8_lossy(&seen).into_owned();
            if let Some((head, body)) = text.split_once("\r\n\r\n") {
                let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")).expect("a length");
                if body.len() >= length.parse().expect("a number") {
                    let status = head.split(' ').nth(1).expect("a status").parse().expect("a number");
                    return Some((status, body.to_owned()));
                }
            }
            let mut piece = [0; 4096];
            match stream.read(&mut piece).await {
                Ok(0) | Err(_) => return None,
                Ok(count) => seen.extend_from_slice(&piece[..count]),
            }
        }
    };
    fixture.env.clock.timeout(READ_TIMEOUT, read).await.expect("no response, and the connection is still open")
}

async fn send_query(fixture: &Fixture, stream: &mut TcpStream, request: &str) -> (u16, String) {
    stream.write_all(request.as_bytes()).await.expect("sent");
    let (status, body) = read_response(fixture, stream).await.expect("a response");
    (status, verdict(&Reply { status, body }))
}

fn real() -> Fixture {
    Fixture::new(Env::production(), |_| {})
}

#[tokio::test]
async fn one_connection_serves_repeated_queries_with_any_method() {
    let fixture = real();
    let mut stream = connect(listening(&fixture).await).await;
    assert_eq!(send_query(&fixture, &mut stream, KURED_REQUEST).await, (200, "go".to_owned()));
    fixture.change(|world| world.maintenances.clear());
    for _ in 0..2 {
        let (status, text) = send_query(&fixture, &mut stream, KURED_REQUEST).await;
        assert!(status == 200 && text.starts_with("maint: worker2 was just queried"), "{status} {text}");
    }
    let get = "GET /kured/worker2/api/v1/query?query=ALERTS&time=1796026226.558 HTTP/1.1\r\nHost: m\r\n\r\n";
    assert_eq!(send_query(&fixture, &mut stream, get).await.0, 200);
    let put = KURED_REQUEST.replace("POST", "PUT");
    assert_eq!(send_query(&fixture, &mut stream, &put).await.0, 200, "never 405");
    // A header cannot change the sender's address.
    let forwarded = KURED_REQUEST.replace("Host:", "X-Forwarded-For: 10.42.1.7\r\nHost:");
    assert_eq!(send_query(&fixture, &mut stream, &forwarded).await.0, 200);
    assert!(fixture.fake.writes().iter().all(|write| !write.contains("Kured")), "{:?}", fixture.fake.writes());
}

#[tokio::test]
async fn rejects_invalid_requests_with_a_message() {
    let rows = [
        (
            "another query",
            KURED_REQUEST.replace("query=ALERTS&time=1796026226.5580864", "query=up&time=1796026226.55808640000"),
            "only the query",
        ),
        ("no query", "GET /kured/worker2/api/v1/query HTTP/1.1\r\nHost: m\r\n\r\n".to_owned(), "only the query"),
        (
            "too long",
            KURED_REQUEST.replace("Content-Length: 36", "Content-Length: 5000") + &"x".repeat(5000 - 36),
            "the request body is larger",
        ),
        (
            "incomplete body",
            KURED_REQUEST.replace("Content-Length: 36", "Content-Length: 37"),
            "the request body did not arrive",
        ),
    ];
    for (row, request, expected) in rows {
        let fixture = real();
        let mut stream = connect(listening(&fixture).await).await;
        let started = fixture.env.clock.instant();
        let (status, text) = send_query(&fixture, &mut stream, &request).await;
        assert!(fixture.env.clock.instant().duration_since(started) < MAX_LATENCY, "{row}");
        assert!(status == 422 && text.starts_with(&format!("maint: {expected}")), "{row}: {status} {text}");
        assert_eq!(fixture.fake.reads.load(Ordering::SeqCst), 0, "{row}");
    }
}

#[tokio::test]
async fn slow_clients_do_not_block_others_and_stop_closes_connections() {
    let fixture = real();
    let address = listening(&fixture).await;
    let mut slow = Vec::new();
    for _ in 0..200 {
        let mut stream = connect(address).await;
        stream.write_all(b"POST /kured/worker2/api/v1/query HTTP/1.1\r\nHo").await.expect("sent");
        slow.push(stream);
    }
    let mut kured = connect(address).await;
    assert_eq!(send_query(&fixture, &mut kured, KURED_REQUEST).await.1, "go");
    let (clock, started) = (fixture.env.clock.clone(), fixture.env.clock.instant());
    fixture.owner.stop(&clock, Duration::from_secs(5)).await.expect("all ended");
    assert!(clock.instant().duration_since(started) < Duration::from_secs(5));
    let mut rest = Vec::new();
    assert_eq!(kured.read_to_end(&mut rest).await.expect("closed"), 0);
    assert!(TcpStream::connect(address).await.is_err(), "the port is closed");
}

#[tokio::test]
async fn responds_within_a_second_while_the_api_hangs() {
    let fixture = real();
    fixture.change(|world| world.delay = Duration::from_hours(24));
    let mut stream = connect(listening(&fixture).await).await;
    let started = fixture.env.clock.instant();
    let (_, text) = send_query(&fixture, &mut stream, KURED_REQUEST).await;
    let took = fixture.env.clock.instant().duration_since(started);
    assert!(took < MAX_LATENCY, "{took:?}");
    assert_eq!(text, "maint: the API server did not respond in time for worker2");
    println!("figure kured.answer_while_api_hangs {} ms", took.as_millis());
}

#[tokio::test]
async fn fetch_ignores_redirects_and_limits_the_body() {
    let fixture = real();
    let page = axum::Router::new()
        .route("/alerts", axum::routing::get(|| async { "{}" }))
        .route("/away", axum::routing::get(|| async { axum::response::Redirect::temporary("/alerts") }))
        .route("/large", axum::routing::get(|| async { "x".repeat(5 * 1024 * 1024) }));
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address");
    drop(fixture.env.tasks.spawn(accept(fixture.env.clone(), listener, page)));
    let fetch = HttpFetch::default();
    let get = async |path: &str| fetch.get(&format!("http://{address}{path}")).await;
    assert_eq!(get("/alerts").await, Ok((200, b"{}".to_vec())));
    assert_eq!(get("/away").await.map(|(status, _)| status), Ok(307));
    assert_eq!(get("/large").await, Err("the response exceeds 4 MiB".to_owned()));
    let clock = fixture.env.clock.clone();
    fixture.owner.stop(&clock, Duration::from_secs(5)).await.expect("all ended");
    let refused = get("/alerts").await.expect_err("the port is closed");
    assert!(!refused.contains("alerts"), "no part of the URL: {refused}");
}

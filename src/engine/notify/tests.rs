//! Tests receivers against loopback servers, and delivery queues in virtual time.

mod limits;
mod queues;
mod receivers;

use std::io::Write;
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::body::Bytes;
use http::{HeaderMap, Method, StatusCode, Uri};
use jiff::Timestamp;
use maint_core::api::v1alpha1::{Content, OutboxEntry};
use maint_core::config::Settings;
use maint_core::report::delivery::{Attempt, mark};
use serde_json::{Value, json};
use tempfile::NamedTempFile;

use super::*;
use crate::runtime::Env;

/// A marker contained in every test secret. It must not appear in any output.
const TAINT: &str = "T41nt";
const DELIVERED: Attempt = Attempt::Delivered(None);

/// A request as a server received it.
#[derive(Debug, Clone)]
struct Received {
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: String,
}

impl Received {
    fn json(&self) -> Value {
        serde_json::from_str(&self.body).expect("JSON")
    }
}

type Headers = &'static [(&'static str, &'static str)];

/// A server on loopback.
struct Server {
    address: String,
    log: Arc<Mutex<Vec<Received>>>,
}

impl Server {
    async fn start(respond: impl Fn(&Received) -> (u16, Headers, String) + Clone + Send + Sync + 'static) -> Self {
        let log = Arc::new(Mutex::new(Vec::new()));
        let seen = Arc::clone(&log);
        let handler = move |method: Method, uri: Uri, headers: HeaderMap, body: Bytes| {
            let received = Received { method, uri, headers, body: String::from_utf8(body.to_vec()).expect("UTF-8") };
            let (status, extra, body) = respond(&received);
            seen.lock().expect("lock").push(received);
            let mut headers = HeaderMap::new();
            for (name, value) in extra {
                headers.insert(*name, value.parse().expect("a value"));
            }
            async move { (StatusCode::from_u16(status).expect("a status"), headers, body) }
        };
        let router: Router = Router::new().fallback(handler);
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address").to_string();
        let (env, owner) = Env::production();
        env.tasks.spawn(async move { axum::serve(listener, router).await });
        // The server lives as long as the test's runtime.
        std::mem::forget(owner);
        Self { address, log }
    }

    /// A server that gives the same response to all requests.
    async fn fixed(status: u16, headers: Headers, body: &'static str) -> Self {
        Self::start(move |_| (status, headers, body.to_owned())).await
    }

    fn url(&self) -> String {
        format!("http://{}/{TAINT}", self.address)
    }

    fn received(&self) -> Vec<Received> {
        self.log.lock().expect("lock").clone()
    }
}

/// A receiver named `team`, and the files that it reads.
struct Configured {
    receiver: Receiver,
    _files: Vec<NamedTempFile>,
}

impl Configured {
    /// `files` has the content of each further `..._file` key.
    fn new(kind: &str, url: &str, files: &[(&str, &str)]) -> Self {
        let mut text = format!("cluster_name = 'home'\n[[notify.{kind}]]\nname = 'team'\nallow_insecure = true\n");
        let mut contents = [&[("url", url)][..], files].concat();
        if kind == "slack_bot" {
            text.push_str("channel = '#ops'\n");
            contents.push(("token", "xoxb-T41nt"));
        }
        let mut kept = Vec::new();
        for (key, content) in contents {
            let mut file = NamedTempFile::new().expect("a file");
            file.write_all(content.as_bytes()).expect("written");
            text = format!("{text}{key}_file = '{}'\n", file.path().display());
            kept.push(file);
        }
        Self { receiver: receivers(&Settings::parse(&text, "f").expect("valid")).remove(0), _files: kept }
    }

    async fn post(&self, notification: &Notification) -> Attempt {
        self.receiver.post(notification, now()).await
    }
}

fn now() -> Timestamp {
    Timestamp::from_second(1_796_000_400).expect("a time")
}

fn entry(id: &str, severity: &str) -> OutboxEntry {
    let content = Content { headline: format!("news {id}"), ..Content::default() };
    OutboxEntry {
        id: id.to_owned(),
        kind: "backed-out".to_owned(),
        severity: severity.to_owned(),
        content: Some(content),
        created_at: now().into(),
        ..OutboxEntry::default()
    }
}

fn run_of(node: &str) -> OutboxOwner {
    OutboxOwner { node: Some(node.to_owned()), open: true }
}

/// A critical notification of a run.
fn held(headline: &str, line: &str) -> Notification {
    let content = Content {
        headline: headline.to_owned(),
        needs_action: true,
        lines: vec![line.to_owned()],
        command: "maint show worker2-a".to_owned(),
        node: "worker2".to_owned(),
        explanation: Some(maint_core::api::Explanation {
            cause: "a; b".to_owned(),
            effect: "@c\n".to_owned(),
            remedy: "d".to_owned(),
            evidence: vec!["e".to_owned()],
            ..Default::default()
        }),
        outcome: "NotVerified".to_owned(),
        reason: "KubeletUnreachable".to_owned(),
        ..Content::default()
    };
    let entry = OutboxEntry { text: headline.to_owned(), content: Some(content), ..entry("u.1/0/held", "critical") };
    Notification { record: "worker2-a".to_owned(), owner: run_of("worker2"), ..Notification::standalone(entry) }
}

fn later(retry_after_seconds: Option<i64>, error: &str) -> Attempt {
    Attempt::Retry { retry_after_seconds, error: error.to_owned() }
}

fn refused(error: &str) -> Attempt {
    Attempt::Refused { error: error.to_owned() }
}

//! Tests the HTTP calls of hooks against a loopback server.

use std::sync::Mutex;

use axum::Router;
use http::{HeaderMap, StatusCode, Uri};
use jiff::SignedDuration;
use maint_core::api::v1alpha1::{HookStage, MaintenanceSpec};
use serde_json::Value;

use super::*;
use crate::runtime::Env;

/// Every secret contains this.
const TAINT: &str = "T41nt";
const SIGNING_SECRET: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";

/// A server that responds with the status that the path starts with, and never if that is no status.
struct Fixture {
    env: Env,
    address: String,
    received: Arc<Mutex<Vec<(HeaderMap, String)>>>,
    folder: tempfile::TempDir,
}

impl Fixture {
    async fn start() -> Self {
        let received = Arc::new(Mutex::new(Vec::new()));
        let log = Arc::clone(&received);
        let handler = move |uri: Uri, headers: HeaderMap, body: String| {
            log.lock().expect("lock").push((headers, body));
            async move {
                let code = uri.path().split('/').nth(1).and_then(|code| code.parse::<StatusCode>().ok());
                let Some(code) = code else { return std::future::pending().await };
                (code, [("location", "/200")], TAINT)
            }
        };
        let router: Router = Router::new().fallback(handler);
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address").to_string();
        let (env, owner) = Env::production();
        env.tasks.spawn(async move { axum::serve(listener, router).await });
        // The server lives as long as the test's runtime.
        std::mem::forget(owner);
        Self { env, address, received, folder: tempfile::tempdir().expect("a folder") }
    }

    fn settings(&self, path: &str, allow_insecure: bool) -> Settings {
        let mut keys = vec![format!("[[hooks]]\nname = 'lb'\n[hooks.post.http]\nallow_insecure = {allow_insecure}")];
        let (url, header) = (format!("http://{}/{path}/{TAINT}", self.address), format!("X-Key: {TAINT}"));
        let files = [("url", url.as_str()), ("secret", SIGNING_SECRET), ("headers", header.as_str())];
        for (key, content) in files.into_iter().chain([("auth.bearer_token", TAINT)]) {
            let file = self.folder.path().join(key);
            std::fs::write(&file, content).expect("written");
            keys.push(format!("{key}_file = '{}'", file.display()));
        }
        Settings::parse(&keys.join("\n"), "f").expect("settings")
    }

    /// Submits each attempt as often as several steps would, and returns the last result.
    async fn call(&self, settings: &Settings, ids: &[&str], timeout: SignedDuration) -> Result<(), String> {
        let (wake, clock) = (Arc::new(Notify::new()), &self.env.clock);
        let (calls, guard) = (HookCalls::new(Arc::clone(&wake)), LeaseGuard::for_test(clock, Duration::from_secs(600)));
        let steps = async {
            for id in ids {
                let attempt = attempt(id, clock.now() + timeout);
                calls.submit(settings, &maintenance(), &attempt);
                wake.notified().await;
                calls.submit(settings, &maintenance(), &attempt);
                tokio::task::yield_now().await;
                assert_eq!(calls.response().expect("a response").id, *id);
            }
        };
        tokio::select! {
            () = steps => calls.response().expect("a response").result,
            never = calls.run(&guard, clock) => match never {},
        }
    }

    fn take(&self) -> Vec<(HeaderMap, String)> {
        std::mem::take(&mut *self.received.lock().expect("lock"))
    }
}

fn maintenance() -> Maintenance {
    let spec = MaintenanceSpec { node_name: "n1".into(), scope: "reboot".into(), ..MaintenanceSpec::default() };
    let mut maintenance = Maintenance::new("n1-a", spec);
    maintenance.metadata.uid = Some("u".into());
    maintenance
}

fn attempt(id: &str, deadline: jiff::Timestamp) -> HookAttempt {
    HookAttempt { hook: "lb".into(), stage: HookStage::Post, id: id.into(), result: "verified", deadline }
}

const LONG: SignedDuration = SignedDuration::from_secs(60);

#[tokio::test]
async fn each_attempt_is_sent_once_with_the_same_key_and_a_signature() {
    let fixture = Fixture::start().await;
    assert_eq!(fixture.call(&fixture.settings("204", true), &["a", "b"], LONG).await, Ok(()));
    let received = fixture.take();
    assert_eq!(received.len(), 2);
    for (headers, body) in received {
        assert_eq!(headers["idempotency-key"], "u/lb/post");
        assert_eq!(headers["authorization"], format!("Bearer {TAINT}"));
        assert_eq!(headers["x-key"], TAINT);
        let verifier = standardwebhooks::Webhook::new(SIGNING_SECRET).expect("a secret");
        verifier.verify(body.as_bytes(), &headers).expect("a valid signature");
        let data = json!({"id": "u/lb/post", "cluster": null, "record": "n1-a", "node": "n1", "scope": "reboot",
            "hook": "lb", "step": "post", "result": "verified"});
        assert_eq!(serde_json::from_str::<Value>(&body).ok(), Some(json!({"type": "maint.hook.post", "data": data})));
    }
}

#[tokio::test]
async fn only_a_2xx_response_passes_and_errors_quote_no_secret() {
    let fixture = Fixture::start().await;
    let rows = [
        ("500", true, "HTTP 500 Internal Server Error", 1),
        ("307", true, "HTTP 307 Temporary Redirect, and redirects are not followed", 1),
        ("200", false, "the URL must use https, or http with allow_insecure", 0),
    ];
    for (path, allow_insecure, error, requests) in rows {
        let result = fixture.call(&fixture.settings(path, allow_insecure), &["a"], LONG).await;
        assert_eq!((result, fixture.take().len()), (Err(error.to_owned()), requests));
    }
    let result = fixture.call(&fixture.settings("hang", true), &["a"], SignedDuration::from_millis(100)).await;
    assert_eq!(result, Err("timed out without a response".to_owned()));
    // The server does not speak TLS.
    let settings = fixture.settings("200", true);
    std::fs::write(fixture.folder.path().join("url"), format!("https://{}/{TAINT}", fixture.address)).expect("written");
    let error = fixture.call(&settings, &["a"], LONG).await.expect_err("no TLS");
    assert!(!error.contains(TAINT), "{error}");
}

#[tokio::test]
async fn nothing_is_sent_without_the_lease() {
    let fixture = Fixture::start().await;
    let (calls, clock) = (HookCalls::new(Arc::default()), &fixture.env.clock);
    calls.submit(&fixture.settings("200", true), &maintenance(), &attempt("a", clock.now() + LONG));
    let (guard, mut requested) = (LeaseGuard::for_test(clock, Duration::ZERO), calls.call.subscribe());
    tokio::select! {
        _withdrawn = requested.wait_for(Option::is_none) => {}
        never = calls.run(&guard, clock) => match never {},
    }
    assert_eq!((calls.response(), fixture.take().len()), (None, 0));
}

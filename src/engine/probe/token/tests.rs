//! Tests token handling against a scripted client in simulated time.

use std::sync::Mutex as StdMutex;

use http::Method;

use super::*;
use crate::client::{FailureClass, classify};
use crate::runtime::Clock;
use crate::testing::{client, env, json as result, no_response, status};
use maint_core::text::command::plain;

const PATH: &str = "/api/v1/namespaces/maint/serviceaccounts/maint-probe/token";

/// A scripted response to a TokenRequest.
#[derive(Clone, Copy)]
enum TokenResponse {
    /// A token with this lifetime in seconds.
    Granted(u64),
    Forbidden,
    Hang,
    Malformed,
}

/// Returns an account that gets the scripted responses in order (the last one repeats), and its request counter.
fn account(clock: &Clock, responses: &'static [TokenResponse]) -> (Arc<AccountToken>, Arc<StdMutex<usize>>) {
    let sent = Arc::new(StdMutex::new(0));
    let count = Arc::clone(&sent);
    let api = client(move |request| {
        assert_eq!((request.method(), request.uri().path()), (&Method::POST, PATH));
        let mut count = count.lock().expect("lock");
        let response = responses[(*count).min(responses.len() - 1)];
        *count += 1;
        match response {
            TokenResponse::Granted(seconds) => {
                let token = format!("t{}", *count);
                result(201, &json!({"spec": {"expirationSeconds": seconds}, "status": {"token": token}}))
            }
            TokenResponse::Forbidden => status(403, "Forbidden", "maint may not"),
            TokenResponse::Hang => no_response(),
            TokenResponse::Malformed => result(201, &json!({"status": {}})),
        }
    });
    (Arc::new(AccountToken::new(KubeCalls::new(api, clock.clone()), "maint", "maint-probe")), sent)
}

#[tokio::test(start_paused = true)]
async fn requests_a_token_once_and_renews_it_at_half_life() {
    let (env, _owner) = env();
    let (token, sent) = account(&env.clock, &[TokenResponse::Granted(600)]);
    let many = futures_util::future::join_all((0..50).map(|_| token.bearer())).await;
    assert!(many.iter().all(|bearer| bearer.as_ref().is_ok_and(|bearer| bearer == "Bearer t1")));
    env.clock.sleep(Duration::from_secs(299)).await;
    assert_eq!(token.bearer().await.expect("a token"), "Bearer t1");
    env.clock.sleep(Duration::from_secs(2)).await;
    assert_eq!(token.bearer().await.expect("a token"), "Bearer t2");
    assert_eq!(*sent.lock().expect("lock"), 2);
    assert!(!format!("{token:?}{:?}", token.bearer().await).contains("t2"), "Debug hides the token");
}

#[tokio::test(start_paused = true)]
async fn uses_the_old_token_until_expiry_if_renewal_fails() {
    let (env, _owner) = env();
    let (token, sent) = account(&env.clock, &[TokenResponse::Granted(600), TokenResponse::Forbidden]);
    assert!(token.bearer().await.is_ok());
    env.clock.sleep(Duration::from_secs(400)).await;
    assert_eq!(token.bearer().await.expect("the old one"), "Bearer t1");
    assert_eq!(token.bearer().await.expect("the old one"), "Bearer t1");
    assert_eq!(*sent.lock().expect("lock"), 2, "a failure is not retried immediately");
    env.clock.sleep(Duration::from_secs(171)).await;
    let error = token.bearer().await.expect_err("29 s before its end").to_string();
    assert_eq!(
        plain(&error),
        "cannot act as service account maint/maint-probe: the permission to `impersonate` it is denied; see `maint doctor`"
    );
}

#[tokio::test(start_paused = true)]
async fn reports_token_failures_before_the_readyz_timeout() {
    let rows: [(&str, &'static [TokenResponse], &str); 3] = [
        ("forbidden", &[TokenResponse::Forbidden], "is denied; see `maint doctor`"),
        ("hang", &[TokenResponse::Hang], "no response within 3s"),
        ("malformed", &[TokenResponse::Malformed], "the response has no status.token"),
    ];
    for (row, responses, expected) in rows {
        let (env, _owner) = env();
        let (token, sent) = account(&env.clock, responses);
        let started = env.clock.instant();
        let many = futures_util::future::join_all((0..9).map(|_| token.bearer())).await;
        assert!(env.clock.instant().duration_since(started) < Duration::from_secs(5), "{row}: too late");
        for result in many {
            let error = result.expect_err(row).to_string();
            assert!(plain(&error).ends_with(expected), "{row}: {error}");
        }
        assert_eq!(*sent.lock().expect("lock"), 1, "{row}");
    }
}

#[tokio::test(start_paused = true)]
async fn renews_a_rejected_token_after_a_delay() {
    let (env, _owner) = env();
    let (token, sent) = account(&env.clock, &[TokenResponse::Granted(600)]);
    let server = client(|request| {
        let known = request.headers().get(AUTHORIZATION).is_some_and(|bearer| bearer != "Bearer t1");
        if known { result(200, &json!({})) } else { status(401, "Unauthorized", "Unauthorized") }
    });
    let probing = with_token(server, &token);
    let probe = || async {
        let request = http::Request::get("/readyz").body(Body::empty()).expect("a request");
        probing.send(request).await.expect("an answer").status().as_u16()
    };
    assert_eq!((probe().await, probe().await, *sent.lock().expect("lock")), (401, 401, 1));
    env.clock.sleep(Duration::from_secs(31)).await;
    assert_eq!((probe().await, probe().await, *sent.lock().expect("lock")), (401, 200, 2));
}

#[tokio::test(start_paused = true)]
async fn a_missing_token_is_a_credentials_failure() {
    let (env, _owner) = env();
    let (token, _) = account(&env.clock, &[TokenResponse::Forbidden]);
    let probing = with_token(client(|_| panic!("it was sent")), &token);
    let request = http::Request::get("/readyz").body(Body::empty()).expect("a request");
    let failure = classify(&probing.send(request).await.expect_err("no token"));
    assert_eq!(failure.class, FailureClass::Credentials, "{failure:?}");
    assert!(failure.detail.contains("maint/maint-probe"), "{}", failure.detail);
}

//! Tests the choice between impersonation and a token, against scripted clients in simulated time.

use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::json;

use super::*;
use crate::client::{FailureClass, classify};
use crate::testing::{client, env, json as reply, status};

/// What the roles allow.
#[derive(Default)]
struct Roles {
    impersonate: AtomicBool,
    token: AtomicBool,
    proxy: AtomicBool,
}

impl Roles {
    fn set(&self, impersonate: bool, token: bool, proxy: bool) {
        for (role, is_allowed) in [(&self.impersonate, impersonate), (&self.token, token), (&self.proxy, proxy)] {
            role.store(is_allowed, Ordering::Relaxed);
        }
    }
}

/// A probing client. A request by impersonation gets status 200, and one with a token 202.
fn probing(clock: &Clock) -> (kube::Client, Arc<Roles>) {
    let roles = Arc::new(Roles::default());
    let denial = |kind: &str| reply(403, &json!({"kind": "Status", "details": {"kind": kind}, "code": 403}));
    let of_tokens = Arc::clone(&roles);
    let tokens = client(move |_| match of_tokens.token.load(Ordering::Relaxed) {
        true => reply(201, &json!({"status": {"token": "t"}})),
        false => status(403, "Forbidden", "maint may not"),
    });
    let of_probes = Arc::clone(&roles);
    let impersonated = client(move |_| {
        match (of_probes.impersonate.load(Ordering::Relaxed), of_probes.proxy.load(Ordering::Relaxed)) {
            (false, _) => denial("serviceaccounts"),
            (true, false) => denial("nodes"),
            (true, true) => reply(200, &json!({})),
        }
    });
    let token = Arc::new(AccountToken::new(KubeCalls::new(tokens, clock.clone()), "maint", "maint-probe"));
    (as_account(impersonated, client(|_| reply(202, &json!({}))), &token, &History::new(clock.clone())), roles)
}

async fn probe(client: &kube::Client) -> Result<u16, FailureClass> {
    let response = client.send(Request::get("/readyz").body(Body::empty()).expect("a request")).await;
    response.map(|response| response.status().as_u16()).map_err(|error| classify(&error).class)
}

#[tokio::test(start_paused = true)]
async fn a_token_is_used_only_if_impersonation_is_forbidden() {
    let rows = [
        ((true, true, true), Ok(200)),
        ((true, true, false), Ok(403)),
        ((false, true, true), Ok(202)),
        ((false, false, true), Err(FailureClass::Credentials)),
    ];
    for ((impersonate, token, proxy), expected) in rows {
        let (env, _owner) = env();
        let (client, roles) = probing(&env.clock);
        roles.set(impersonate, token, proxy);
        assert_eq!(probe(&client).await, expected, "{impersonate} {token} {proxy}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_change_of_the_roles_needs_no_restart() {
    let (env, _owner) = env();
    let (client, roles) = probing(&env.clock);
    roles.set(false, true, true);
    assert_eq!(probe(&client).await, Ok(202));
    roles.set(true, false, true);
    assert_eq!(probe(&client).await, Ok(202));
    env.clock.sleep(Duration::from_secs(571)).await;
    assert_eq!(probe(&client).await, Ok(200));
    // At first, this looks like an API server that is starting.
    roles.set(false, true, true);
    let denied = Err(FailureClass::Credentials);
    assert_eq!((probe(&client).await, probe(&client).await), (denied, denied));
    env.clock.sleep(DENIAL_PERIOD).await;
    assert_eq!(probe(&client).await, Ok(202));
}

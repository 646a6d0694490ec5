//! Finds the pod in which the command runs.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::Value;

const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// `namespace/name` of the pod in which the command runs, if any.
pub fn own_pod() -> Option<String> {
    let read = |name: &str| std::fs::read_to_string(format!("{SERVICE_ACCOUNT}/{name}")).ok();
    let namespace = read("namespace")?;
    // The host name is not the pod's with `hostNetwork` or `spec.hostname`, so the token comes first.
    let name = read("token").and_then(|token| pod_of(&token)).or_else(|| std::env::var("HOSTNAME").ok())?;
    Some(format!("{}/{name}", namespace.trim()))
}

/// The name of the pod to which a service account's token is bound.
fn pod_of(token: &str) -> Option<String> {
    let claims = URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?;
    let claims: Value = serde_json::from_slice(&claims).ok()?;
    Some(claims.pointer("/kubernetes.io/pod/name")?.as_str()?.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_bound_token_names_a_pod() {
        let token = |claims: &str| format!("header.{}.signature", URL_SAFE_NO_PAD.encode(claims));
        let bound =
            r#"{"kubernetes.io":{"namespace":"ups","node":{"name":"n1"},"pod":{"name":"nut-x7k2m","uid":"1"}}}"#;
        assert_eq!(pod_of(&token(bound)).as_deref(), Some("nut-x7k2m"));
        assert_eq!(pod_of(&token(r#"{"kubernetes.io/serviceaccount/namespace":"ups"}"#)), None);
        assert_eq!(pod_of("no token"), None);
    }
}

//! Reads alerts from Alertmanager or Prometheus.

use std::time::Duration;

use maint_core::config::HttpAuth;
use maint_core::facts::{Alert, FailureKind, Listed, Observation};
use maint_core::report::silences::is_silenced_by_user;
use serde_json::Value;

use crate::client::Fetch;
use crate::notify::list_silences;
use crate::runtime::Clock;

/// Timeout of the query.
const LIMIT: Duration = Duration::from_secs(10);

/// Queries the configured server, if there is one. `silences_api` is set if the response includes silenced alerts.
pub(super) async fn read(
    fetch: &dyn Fetch,
    clock: &Clock,
    endpoint: Option<(&str, String)>,
    auth: &HttpAuth,
    silences_api: Option<String>,
) -> Listed<Alert> {
    let Some((server, url)) = endpoint else { return Observation::NotQueried };
    let at = clock.now();
    let (kind, why) = match clock.timeout(LIMIT, query(fetch, &url, auth, silences_api)).await {
        Ok(Ok((status, body))) => return Alert::parse_response(server, status, &body, at),
        Ok(Err(why)) => (FailureKind::Transport, why),
        Err(elapsed) => (FailureKind::Timeout, elapsed.to_string()),
    };
    Observation::Failed { kind, detail: format!("cannot query {server}: {why}"), at }
}

/// Removes the alerts that a user silenced. maint's own silences never change a gate's result.
async fn query(
    fetch: &dyn Fetch,
    url: &str,
    auth: &HttpAuth,
    silences_api: Option<String>,
) -> Result<(u16, Vec<u8>), String> {
    let (status, body) = fetch.get_with(url, auth).await?;
    let Some(api) = silences_api else { return Ok((status, body)) };
    let Ok(mut alerts) = serde_json::from_slice::<Vec<Value>>(&body) else { return Ok((status, body)) };
    let silences = list_silences(fetch, &api, auth).await?;
    alerts.retain(|alert| !is_silenced_by_user(alert, &silences));
    Ok((status, Value::Array(alerts).to_string().into_bytes()))
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use maint_core::config::Alerts;

    use super::*;
    use crate::testing::env;

    /// A fake server that always gives the same response, or hangs. It records the requested URLs.
    struct Script(Option<Result<(u16, Vec<u8>), String>>, Mutex<Vec<String>>);

    #[async_trait::async_trait]
    impl Fetch for Script {
        async fn get(&self, url: &str) -> Result<(u16, Vec<u8>), String> {
            self.1.lock().expect("not poisoned").push(url.to_owned());
            match &self.0 {
                Some(response) => response.clone(),
                None => std::future::pending().await,
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn queries_the_configured_server_once_with_a_timeout() {
        let list = || Some(Ok((200, br#"[{"labels":{"alertname":"A"}}]"#.to_vec())));
        let alertmanager = Alerts { alertmanager: "http://a:9093/".to_owned(), ..Alerts::default() };
        let prometheus = Alerts { prometheus: "http://p:9090".to_owned(), ..Alerts::default() };
        let in_a = "http://a:9093/api/v2/alerts?active=true&silenced=false&inhibited=false";
        let in_p = "http://p:9090/api/v1/query?query=ALERTS%7Balertstate%3D%22firing%22%7D";
        let rows = [
            ("not configured", Alerts::default(), list(), vec![], "not asked"),
            ("Alertmanager", alertmanager.clone(), list(), vec![in_a], "known 1"),
            ("Prometheus", prometheus, Some(Ok((503, b"{}".to_vec()))), vec![in_p], "server"),
            ("refuses", alertmanager.clone(), Some(Err("refused".to_owned())), vec![in_a], "transport"),
            ("hangs", alertmanager, None, vec![in_a], "timeout"),
        ];
        for (row, alerts, response, urls, expected) in rows {
            let (env, _owner) = env();
            let script = Script(response, Mutex::default());
            let got = match read(&script, &env.clock, alerts.endpoint(), &alerts.auth, None).await {
                Observation::NotQueried => "not asked".to_owned(),
                Observation::Known { value, .. } => format!("known {}", value.len()),
                Observation::Failed { kind, .. } => kind.to_string(),
                Observation::Absent { .. } => "absent".to_owned(),
            };
            assert_eq!(
                (got.as_str(), script.1.into_inner().expect("not poisoned")),
                (expected, urls.iter().map(ToString::to_string).collect()),
                "{row}"
            );
        }
    }

    /// An Alertmanager with one alert silenced by maint and one silenced by a user.
    struct Silenced;

    #[async_trait::async_trait]
    impl Fetch for Silenced {
        async fn get(&self, url: &str) -> Result<(u16, Vec<u8>), String> {
            let alert = |id: &str| serde_json::json!({"labels": {"alertname": id}, "status": {"silencedBy": [id]}});
            let body = match url.trim_start_matches("http://a/api/v2/") {
                "silences" => {
                    serde_json::json!([{"id": "Own", "createdBy": "maint"}, {"id": "User", "createdBy": "anna"}])
                }
                "alerts?active=true&silenced=true&inhibited=false" => serde_json::json!([alert("Own"), alert("User")]),
                other => return Err(format!("unexpected request {other}")),
            };
            Ok((200, body.to_string().into_bytes()))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn own_silences_do_not_hide_alerts_from_the_gate() {
        let (env, _owner) = env();
        let mut alerts = Alerts { alertmanager: "http://a".to_owned(), ..Alerts::default() };
        alerts.silences.enabled = true;
        let found = read(&Silenced, &env.clock, alerts.endpoint(), &alerts.auth, alerts.silences_api()).await;
        assert_eq!(found.valid().map(Alert::name).collect::<Vec<_>>(), ["Own"]);
    }
}

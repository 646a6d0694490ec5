//! How kured interprets the response to its query. Based on kured's `pkg/blockers` and client_golang's
//! `api/prometheus/v1`, and measured on kured 1.23.0 with client_golang 1.23.2.
//!
//! Decoder error details are approximate. Only the text before them matches kured.

use std::collections::BTreeSet;

use serde_json::Value;

use super::settings::AlertFilter;

/// The result of kured's query.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum QueryResponse {
    /// A complete HTTP response, after redirects.
    Http {
        /// The HTTP status code.
        status: u16,
        /// Body.
        body: String,
    },
    /// The connection was refused.
    Refused,
    /// The connection was closed before the response was complete.
    Closed,
    /// The connection was reset.
    Reset,
    /// The name was not resolved.
    Unresolved,
    /// The connection attempt timed out after 30 seconds.
    Dropped,
    /// The connection was accepted, but the response never completes. The client has no timeout.
    Hang,
}

impl QueryResponse {
    /// Creates an HTTP response.
    pub fn http(status: u16, body: &str) -> Self {
        Self::Http { status, body: body.to_owned() }
    }

    /// The response that allows a reboot.
    pub fn allow() -> Self {
        Self::http(200, r#"{"status":"success","data":{"resultType":"vector","result":[]}}"#)
    }

    /// The response that blocks a reboot with a reason.
    pub fn block(reason: &str) -> Self {
        let sample = serde_json::json!({"metric": {"__name__": "ALERTS", "alertname": reason, "alertstate": "firing"},
            "value": [0, "1"]});
        let body = serde_json::json!({"status": "success", "data": {"resultType": "vector", "result": [sample]}});
        Self::http(200, &body.to_string())
    }
}

/// What kured concludes from a response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// Nothing blocks.
    Go,
    /// Blocked until the next tick. kured logs the text.
    Blocked(String),
    /// kured hangs without logging until the connection breaks.
    Stuck,
}

/// What the HTTP client does with a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientAction {
    /// Evaluate the response.
    Evaluate,
    /// Retry with GET and the form as the query string (client_golang's fallback).
    RetryWithGet,
    /// Follow `Location` with the same method and body (Go's `net/http`).
    Follow,
    /// Follow `Location` with GET and no body.
    FollowWithGet,
}

/// The client's action for the status code of a POST or GET. 403 is final here, although newer clients retry it with
/// GET.
pub const fn client_action(status: u16, by_post: bool) -> ClientAction {
    match status {
        405 | 501 if by_post => ClientAction::RetryWithGet,
        307 | 308 => ClientAction::Follow,
        301..=303 => ClientAction::FollowWithGet,
        _ => ClientAction::Evaluate,
    }
}

/// Evaluates the response to a query sent to `url`, which excludes the path that the client appends.
pub fn evaluate(response: &QueryResponse, url: &str, filter: &AlertFilter) -> Verdict {
    let failed = |why: &str| {
        let text = format!("Post \"{}/api/v1/query\": {why}", url.trim_end_matches('/'));
        Verdict::Blocked(format!("Reboot blocked: prometheus query error: {text}"))
    };
    let address = authority(url);
    match response {
        QueryResponse::Hang => Verdict::Stuck,
        QueryResponse::Refused => failed(&format!("dial tcp {address}: connect: connection refused")),
        QueryResponse::Closed => failed("EOF"),
        QueryResponse::Reset => failed("read: connection reset by peer"),
        QueryResponse::Unresolved => {
            let host = address.split(':').next().unwrap_or_default();
            failed(&format!("dial tcp: lookup {host}: i/o timeout"))
        }
        QueryResponse::Dropped => failed(&format!("dial tcp {address}: i/o timeout")),
        QueryResponse::Http { status, body } => match active_alerts(*status, body, filter) {
            Err(error) => Verdict::Blocked(format!("Reboot blocked: prometheus query error: {error}")),
            Ok(names) if names.is_empty() => Verdict::Go,
            Ok(names) => {
                let mut shown: Vec<&str> = names.iter().take(10).map(String::as_str).collect();
                if names.len() > shown.len() {
                    shown.push("...");
                }
                Verdict::Blocked(format!("Reboot blocked: {} active alerts: [{}]", names.len(), shown.join(" ")))
            }
        },
    }
}

/// Host and port of a URL.
fn authority(url: &str) -> String {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    let host = rest.split('/').next().unwrap_or_default();
    if host.contains(':') { host.to_owned() } else { format!("{host}:80") }
}

/// The sorted, unique names of the blocking alerts.
fn active_alerts(status: u16, body: &str, filter: &AlertFilter) -> Result<BTreeSet<String>, String> {
    let is_api_error = matches!(status, 400 | 422);
    match status {
        200..=299 => {}
        _ if is_api_error => {}
        400..=499 => return Err(format!("client_error: client error: {status}")),
        500..=599 => return Err(format!("server_error: server error: {status}")),
        _ => return Err(format!("bad_response: bad response code {status}")),
    }
    // The body of a 204 is not read at all.
    let envelope = if status == 204 {
        Value::Null
    } else {
        serde_json::from_str(body).map_err(|error| format!("bad_response: {error}"))?
    };
    let text = |name: &str| match envelope.get(name) {
        None | Some(Value::Null) => Ok(""),
        Some(Value::String(text)) => Ok(text.as_str()),
        Some(_) => Err(format!("bad_response: {name}: expects a string")),
    };
    if !envelope.is_object() && !envelope.is_null() {
        return Err("bad_response: expects an object".to_owned());
    }
    let reported_status = text("status")?;
    if reported_status == "error" {
        return Err(format!("{}: {}", text("errorType")?, text("error")?));
    }
    if is_api_error && reported_status == "success" {
        return Err("bad_response: inconsistent body for response code".to_owned());
    }
    vector(envelope.get("data"), filter)
}

fn vector(data: Option<&Value>, filter: &AlertFilter) -> Result<BTreeSet<String>, String> {
    let data = data.ok_or("unexpected end of JSON input")?;
    let kind = data.get("resultType").and_then(Value::as_str).unwrap_or_default();
    let result = data.get("result").unwrap_or(&Value::Null);
    match kind {
        "vector" => {}
        "matrix" | "scalar" | "string" => return Err(format!("unexpected value type {result}")),
        other => return Err(format!("unexpected value type {other:?}")),
    }
    // The real decoder rejects a null or missing result.
    let samples = result.as_array().ok_or("decode vector: expects [")?;
    let mut names = BTreeSet::new();
    for sample in samples {
        let (metric, value) = read_sample(sample)?;
        let state = metric.iter().find(|(name, _)| *name == "alertstate").map_or("", |(_, state)| state);
        let Some((_, name)) = metric.iter().find(|(label, _)| *label == "alertname") else { continue };
        let selected = filter.regexp.as_ref().is_none_or(|regexp| regexp.is_match(name) == filter.match_only);
        if value != 0.0 && selected && (!filter.firing_only || state == "firing") {
            names.insert((*name).to_owned());
        }
    }
    Ok(names)
}

/// The labels and value of a sample. Missing fields get Go's zero value, and a value of zero does not block.
fn read_sample(sample: &Value) -> Result<(Vec<(&str, &str)>, f64), String> {
    let sample = sample.as_object().ok_or("decode sample: expects {")?;
    let mut labels = Vec::new();
    match sample.get("metric") {
        None | Some(Value::Null) => {}
        Some(Value::Object(metric)) => {
            for (name, value) in metric {
                labels.push((name.as_str(), value.as_str().ok_or("decode metric: expects \"")?));
            }
        }
        Some(_) => return Err("decode metric: expects {".to_owned()),
    }
    let value = match sample.get("value") {
        None | Some(Value::Null) => 0.0,
        Some(Value::Array(pair)) => match pair.as_slice() {
            [Value::Number(_), Value::String(text)] => number(text)?,
            _ => return Err("sample value must be a quoted string".to_owned()),
        },
        Some(_) => return Err("decode sample pair: expects [".to_owned()),
    };
    Ok((labels, value))
}

/// Go's `strconv.ParseFloat`, for the number formats that Prometheus writes.
fn number(text: &str) -> Result<f64, String> {
    text.parse().map_err(|_| format!("strconv.ParseFloat: parsing {text:?}: invalid syntax"))
}

//! Webhooks that follow Standard Webhooks 1.0.

use maint_core::config::Settings;
use maint_core::report::delivery::{Attempt, Layout, Origin, attention, fit, inert, layout, verbatim};
use reqwest::StatusCode;
use reqwest::header::{HeaderMap, HeaderName, HeaderValue};
use secrecy::{ExposeSecret, SecretString};
use serde_json::{Value, json};

use super::signature::{sign, webhook_id};
use super::{Context, Provider, Reply, Request, sample, secret_header, template};
use crate::notify::Notification;

/// Maximum text size in bytes. Standard Webhooks recommends bodies below 20 kB.
const TEXT_BYTES: usize = 12_000;

pub(super) struct Webhook;

impl Provider for Webhook {
    fn request(&self, context: &Context<'_>) -> Result<Option<Request>, String> {
        let Context { secrets, notification, origin, layout, .. } = context;
        let from_file = secrets.template.as_ref().map(ExposeSecret::expose_secret);
        let body = match from_file.or(context.settings.template.as_deref()) {
            Some(source) => template::render(source, &variables(notification, origin, layout))?,
            None => event(notification, origin, layout).to_string(),
        };
        let mut request = Request::post(secrets.url.clone(), "application/json", body);
        let (id, timestamp) = (&notification.entry.id, context.now.as_second());
        request.headers.extend(headers(id, timestamp, &request.body, secrets.key.as_ref(), secrets.headers.as_ref())?);
        Ok(Some(request))
    }

    /// The standard retries every failure except 410.
    fn classify(&self, reply: &Reply) -> Attempt {
        match reply.status {
            status if status.is_success() => Attempt::Delivered(None),
            StatusCode::GONE => reply.refuse(None),
            _ => reply.retry(None),
        }
    }
}

/// The headers of the standard, signed if there is a `key`, and the `Name: value` lines of `extra`.
pub(crate) fn headers(
    id: &str,
    timestamp: i64,
    body: &str,
    key: Option<&SecretString>,
    extra: Option<&SecretString>,
) -> Result<HeaderMap, String> {
    let mut headers = parse_headers(extra.map_or("", |lines| lines.expose_secret()))?;
    let id = webhook_id(id);
    let mut standard = vec![("webhook-id", id.clone()), ("webhook-timestamp", timestamp.to_string())];
    if let Some(key) = key {
        let signature = sign(key, &id, timestamp, body.as_bytes()).map_err(|error| error.to_string())?;
        standard.push(("webhook-signature", signature));
    }
    for (name, value) in standard {
        headers.insert(name, HeaderValue::from_str(&value).map_err(|error| error.to_string())?);
    }
    Ok(headers)
}

/// Renders each template of the configuration with a sample notification.
/// Fails for the first template that is invalid or does not produce JSON.
pub fn check_templates(settings: &Settings) -> Result<(), String> {
    let (notification, origin) = (sample(), Origin::from_settings(settings));
    let variables = variables(&notification, &origin, &layout(&notification.entry, false, &origin));
    for receiver in &settings.notify.webhook {
        if let Some(source) = &receiver.template {
            template::render(source, &variables).map_err(|error| format!("receiver `{}`: {error}", receiver.name))?;
        }
    }
    Ok(())
}

fn event(notification: &Notification, origin: &Origin, layout: &Layout) -> Value {
    let entry = &notification.entry;
    let content = entry.content.clone().unwrap_or_default();
    let explanation = content.explanation.unwrap_or_default().map(inert);
    let mut downtime = content.downtime;
    for workload in downtime.iter_mut().flat_map(|downtime| &mut downtime.workloads) {
        // The pod's creator chooses the kind and name of its owner.
        (workload.kind, workload.name) = (inert(&workload.kind), inert(&workload.name));
    }
    json!({
        "type": format!("maint.run.{}", entry.kind.replace('-', "_")),
        "timestamp": entry.created_at,
        "data": {
            "id": entry.id,
            "record": notification.record,
            "node": notification.owner.node.as_deref().unwrap_or_default(),
            "kind": entry.kind,
            "severity": entry.severity,
            "text": fit(&entry.text, TEXT_BYTES, verbatim),
            "cluster": origin.cluster,
            "title": layout.title,
            "outcome": content.outcome,
            "reason": content.reason,
            "needsAction": content.needs_action,
            "reminder": content.reminder,
            "alreadyReported": !content.already_notified.is_empty(),
            "quiet": content.quiet,
            "command": layout.command,
            "attention": attention(entry),
            "headline": inert(&content.headline),
            "cause": explanation.cause,
            "effect": explanation.effect,
            "remedy": explanation.remedy,
            "evidence": explanation.evidence,
            "downtime": downtime,
            "resolves": content.resolves,
        },
    })
}

/// The fields of the event in one object. A template usually feeds a chat, so its `text` is the laid-out message.
fn variables(notification: &Notification, origin: &Origin, layout: &Layout) -> Value {
    let mut event = event(notification, origin, layout);
    let mut variables = event["data"].take();
    variables["type"] = event["type"].take();
    variables["timestamp"] = event["timestamp"].take();
    variables["text"] = json!(layout.text(TEXT_BYTES, verbatim));
    variables["body"] = json!(layout.body(TEXT_BYTES, verbatim));
    variables
}

fn parse_headers(text: &str) -> Result<HeaderMap, String> {
    let mut headers = HeaderMap::new();
    for (index, line) in text.lines().enumerate() {
        if line.trim().is_empty() {
            continue;
        }
        let Some((name, value)) = parse_header(line) else {
            return Err(format!("invalid header on line {}: expected `Name: value`", index + 1));
        };
        headers.append(name, value);
    }
    Ok(headers)
}

fn parse_header(line: &str) -> Option<(HeaderName, HeaderValue)> {
    let (name, value) = line.split_once(':')?;
    Some((name.trim().parse().ok()?, secret_header(value.trim())?))
}

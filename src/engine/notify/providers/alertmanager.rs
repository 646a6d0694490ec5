//! Alertmanager's `POST /api/v2/alerts`. Each request has the current state of the alerts of one outbox.

use maint_core::api::Time;
use maint_core::report::delivery::{AlertState, Attempt, Subscription, alerts, inert, layout, urgency, verbatim};
use serde_json::{Value, json};

use super::{Context, Provider, Reply, Request};
use crate::notify::Renewal;

/// Maximum bytes of the description, which Alertmanager passes on to receivers with limits of their own.
const DESCRIPTION_LIMIT: usize = 3_000;

pub(super) struct Alertmanager;

impl Provider for Alertmanager {
    fn request(&self, context: &Context<'_>) -> Result<Option<Request>, String> {
        let Subscription::Alerts(min) = context.subscription else { return Ok(None) };
        let notification = context.notification;
        let states = alerts(&notification.outbox, min, notification.owner.open, context.now);
        let due = states.iter().filter(|state| {
            notification.renewal.is_none_or(|renewal| state.is_resolved(context.now) == (renewal == Renewal::Resolved))
        });
        let body: Vec<Value> = due.map(|state| alert(state, context)).collect();
        if body.is_empty() {
            return Ok(None);
        }
        Ok(Some(Request::json(context.url("api/v2/alerts"), &Value::Array(body))))
    }

    fn classify(&self, reply: &Reply) -> Attempt {
        match reply.status.as_u16() {
            200..300 if reply.text.starts_with('<') => reply.retry(Some("the response is a web page")),
            200..300 => Attempt::Delivered(None),
            400 | 422 if !reply.json.is_null() => reply.refuse(Some("invalid alert")),
            _ => reply.retry(None),
        }
    }
}

/// The labels identify the alert, so they contain nothing that changes while the problem lasts.
fn alert(state: &AlertState<'_>, context: &Context<'_>) -> Value {
    let entry = state.entry;
    let (laid_out, content) = (layout(entry, false, context.origin), entry.content.clone().unwrap_or_default());
    let explanation = content.explanation.unwrap_or_default().map(inert);
    json!({
        "labels": {
            "alertname": alert_name(&entry.kind),
            "app": "maint",
            "cluster": context.origin.cluster,
            "namespace": context.origin.namespace,
            "node": context.notification.owner.node.as_deref().unwrap_or_default(),
            "record": context.notification.record,
            "severity": urgency(entry),
        },
        "annotations": {
            "summary": laid_out.title,
            "description": laid_out.body(DESCRIPTION_LIMIT, verbatim),
            "outcome": content.outcome,
            "reason": content.reason,
            "cause": explanation.cause,
            "effect": explanation.effect,
            "remedy": explanation.remedy,
        },
        "startsAt": Time::from(state.starts_at),
        "endsAt": Time::from(state.ends_at),
    })
}

/// `backed-out` becomes `MaintBackedOut`.
fn alert_name(kind: &str) -> String {
    let mut name = "Maint".to_owned();
    for word in kind.split('-') {
        let mut characters = word.chars();
        name.extend(characters.next().map(|first| first.to_ascii_uppercase()));
        name.extend(characters);
    }
    name
}

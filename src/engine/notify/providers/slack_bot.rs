//! Slack's `chat.postMessage` and `chat.update`. A message's ID is `channel/ts`.

use maint_core::report::delivery::Attempt;
use reqwest::header::AUTHORIZATION;
use secrecy::ExposeSecret as _;
use serde_json::json;

use super::slack::{message, result_code};
use super::{Context, Provider, Reply, Request, secret_header};

/// The errors that Slack documents as temporary.
const TRANSIENT: [&str; 8] = [
    "ratelimited",
    "rate_limited",
    "request_timeout",
    "service_unavailable",
    "internal_error",
    "fatal_error",
    "team_added_to_org",
    "org_login_required",
];

pub(super) struct SlackBot;

impl Provider for SlackBot {
    fn request(&self, context: &Context<'_>) -> Result<Option<Request>, String> {
        let mut body = message(&context.layout);
        let method = match context.edit.and_then(|id| id.split_once('/')) {
            // An update needs the channel's ID, even if the configuration has its name.
            Some((channel, ts)) => {
                body["channel"] = json!(channel);
                body["ts"] = json!(ts);
                "chat.update"
            }
            None => {
                body["channel"] = json!(context.settings.channel);
                "chat.postMessage"
            }
        };
        let token =
            context.secrets.key.as_ref().and_then(|key| secret_header(&format!("Bearer {}", key.expose_secret())));
        let mut request = Request::post(context.url(method), "application/json; charset=utf-8", body.to_string());
        request.headers.insert(AUTHORIZATION, token.ok_or("invalid token: expected one line")?);
        Ok(Some(request))
    }

    /// Most errors have status 200.
    fn classify(&self, reply: &Reply) -> Attempt {
        if reply.status.is_success() && reply.json["ok"] == true {
            let (Some(channel), Some(ts)) = (reply.json["channel"].as_str(), reply.json["ts"].as_str()) else {
                return Attempt::Delivered(None);
            };
            let id = format!("{channel}/{ts}");
            return Attempt::Delivered(if id.len() <= 64 { Some(id) } else { None });
        }
        match reply.json["error"].as_str().and_then(result_code) {
            Some(code) if reply.status.is_success() && !TRANSIENT.contains(&code) => reply.refuse(Some(code)),
            code => reply.failure(code),
        }
    }

    fn cannot_edit(&self, reply: &Reply) -> bool {
        matches!(self.classify(reply), Attempt::Refused { .. })
    }
}

//! Discord webhooks.

use maint_core::report::delivery::{Attempt, fit, verbatim};
use serde_json::json;

use super::{Context, Provider, Reply, Request};

/// Discord's limit for `content`, in characters.
const CONTENT_LIMIT: usize = 2_000;
/// The share of the title, and of each command.
const LINE_LIMIT: usize = 400;
/// The share of the text before a command, and of the last line.
const ADVICE_LIMIT: usize = 80;
/// The message flag that prevents previews of links.
const SUPPRESS_EMBEDS: u32 = 1 << 2;

pub(super) struct Discord;

impl Provider for Discord {
    fn request(&self, context: &Context<'_>) -> Result<Option<Request>, String> {
        let layout = &context.layout;
        let head = format!("**{}**\n", fit(&layout.title, LINE_LIMIT, escape));
        let commands: String =
            layout.commands().iter().map(|(advice, command)| command_line(advice, command)).collect();
        let tail = format!("{commands}\n{}", fit(&layout.footer, ADVICE_LIMIT, escape));
        let details = fit(&layout.details, CONTENT_LIMIT.saturating_sub(head.len() + tail.len()), escape);
        let body = json!({"content": format!("{head}{details}{tail}"), "allowed_mentions": {"parse": []}, "flags": SUPPRESS_EMBEDS});
        let mut url = context.secrets.url.clone();
        // Without `wait`, Discord reports success even if it does not save the message.
        url.query_pairs_mut().append_pair("wait", "true");
        Ok(Some(Request::json(url, &body)))
    }

    fn classify(&self, reply: &Reply) -> Attempt {
        match reply.status.as_u16() {
            204 => Attempt::Delivered(None),
            200 if reply.json["id"].is_string() => Attempt::Delivered(None),
            200..300 => reply.retry(Some("the response is not a Discord message")),
            // A URL without a version selects API 6, whose `Retry-After` is documented in milliseconds. maint's own
            // backoff is long enough.
            429 => Attempt::Retry { retry_after_seconds: None, error: reply.describe(reply.numeric_code().as_deref()) },
            _ => reply.failure(reply.numeric_code().as_deref()),
        }
    }
}

/// A new line with the advice, and the command as code.
fn command_line(advice: &str, command: &str) -> String {
    let advice = fit(advice, ADVICE_LIMIT, escape);
    let code = fit(&command.replace('`', "'"), LINE_LIMIT, verbatim);
    format!("\n{advice}`{code}`")
}

/// Escapes Discord's Markdown.
fn escape(character: char, text: &mut String) {
    if "\\*_~`|<>[]#".contains(character) {
        text.push('\\');
    }
    text.push(character);
}

//! Slack incoming webhooks. Compatible endpoints ignore the blocks and show the text.

use maint_core::report::delivery::{Attempt, Layout, fit};
use serde_json::{Value, json};

use super::{Context, Provider, Reply, Request};

/// Slack's limits in characters: a header block, a section block, and the text that `chat.update` accepts.
const HEADER_LIMIT: usize = 150;
const SECTION_LIMIT: usize = 3_000;
const TEXT_LIMIT: usize = 4_000;

pub(super) struct Slack;

impl Provider for Slack {
    fn request(&self, context: &Context<'_>) -> Result<Option<Request>, String> {
        Ok(Some(Request::json(context.secrets.url.clone(), &message(&context.layout))))
    }

    fn classify(&self, reply: &Reply) -> Attempt {
        let code = result_code(reply.json["error"].as_str().unwrap_or(&reply.text));
        // Workflow Builder and Rocket.Chat respond with JSON.
        let is_confirmed = reply.text == "ok" || reply.json["ok"] == true || reply.json["success"] == true;
        match reply.status.as_u16() {
            204 => Attempt::Delivered(None),
            200..300 if is_confirmed => Attempt::Delivered(None),
            200..300 if reply.text.starts_with('<') => reply.retry(Some("the response is a web page")),
            // The message may have been posted, so a retry could repeat it for a day.
            200..300 => reply.refuse(code.or(Some("the response is not `ok`"))),
            _ => reply.failure(code),
        }
    }
}

/// Returns the text if it is a plain result code, such as `channel_is_archived`.
pub(super) fn result_code(text: &str) -> Option<&str> {
    let is_plain = text.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_');
    (is_plain && (1..=60).contains(&text.len())).then_some(text)
}

/// A message with blocks, and with the text that the phone's notification shows.
pub(super) fn message(layout: &Layout) -> Value {
    // Slack rejects a block with an empty text.
    let mut blocks = Vec::new();
    if !layout.title.is_empty() {
        blocks.push(json!({"type": "header", "text": plain_text(&layout.title, HEADER_LIMIT)}));
    }
    if !layout.details.is_empty() {
        blocks.push(json!({"type": "section", "text": plain_text(&layout.details, SECTION_LIMIT)}));
    }
    for (advice, command) in layout.commands() {
        blocks.push(command_block(&advice, command));
    }
    if !layout.footer.is_empty() {
        blocks.push(json!({"type": "context", "elements": [plain_text(&layout.footer, HEADER_LIMIT)]}));
    }

    json!({
        "text": layout.text(TEXT_LIMIT, escape), "blocks": blocks,
        "mrkdwn": false, "parse": "none", "unfurl_links": false, "unfurl_media": false,
    })
}

fn plain_text(text: &str, limit: usize) -> Value {
    json!({"type": "plain_text", "text": fit(text, limit, escape), "emoji": false})
}

/// A block with the advice, and the command as code.
fn command_block(advice: &str, command: &str) -> Value {
    let advice = fit(&advice.replace('`', "'"), HEADER_LIMIT, escape);
    let code = fit(&command.replace('`', "'"), SECTION_LIMIT - HEADER_LIMIT - 2, escape);
    json!({"type": "section", "text": {"type": "mrkdwn", "text": format!("{advice}`{code}`"), "verbatim": true}})
}

/// Slack's mentions and links start with `<`.
fn escape(character: char, text: &mut String) {
    match character {
        '&' => text.push_str("&amp;"),
        '<' => text.push_str("&lt;"),
        '>' => text.push_str("&gt;"),
        other => text.push(other),
    }
}

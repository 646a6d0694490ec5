//! Renders the page. The template escapes every value, and the only style sheet is allowed by its hash.

use std::sync::LazyLock;

use axum::http::HeaderValue;
use base64::Engine as _;
use maint_core::text::command;
use maint_core::text::{sanitize, shorten};
use minijinja::value::Serde;
use minijinja::{Environment, HtmlEscape, UndefinedBehavior, Value, escape_formatter};

use super::view::View;
use crate::cli::terminal::cluster_options;

const TEMPLATE: &str = include_str!("page.html");
const STYLE: &str = include_str!("page.css");
/// The longest value. The view limits the number of values, so this limits the size of the page.
const VALUE_CHARS: usize = 700;

/// Renders the view as HTML.
pub fn html(view: &View) -> Result<String, minijinja::Error> {
    let mut environment = Environment::new();
    environment.set_undefined_behavior(UndefinedBehavior::Strict);
    environment.add_global("style", Value::from_safe_string(STYLE.to_owned()));
    environment.add_filter("prose", prose);
    environment.add_filter("advice", advice);
    environment.set_formatter(|output, state, value| match value.as_str() {
        Some(text) if !value.is_safe() => {
            let text = shorten(&sanitize(text), VALUE_CHARS);
            escape_formatter(output, state, &Value::from(command::render(&text, cluster_options()).into_owned()))
        }
        _ => escape_formatter(output, state, value),
    });
    // The name enables escaping.
    environment.render_named_str("page.html", TEMPLATE, Serde(view))
}

/// Escapes a message, and shows each command that it declares as code.
fn prose(message: &str) -> Value {
    with_commands(message, "<code>")
}

/// Like [`prose`], for a message whose commands are meant to be copied.
fn advice(message: &str) -> Value {
    with_commands(message, r#"<code class="command">"#)
}

/// Escapes a message, and puts each of its commands into the element that `code_tag` opens.
fn with_commands(message: &str, code_tag: &'static str) -> Value {
    let message = shorten(&sanitize(message), VALUE_CHARS);
    let (mut html, mut copied) = (String::new(), 0);
    for place in command::places(&message) {
        let (before, command) = (escaped(message.get(copied..place.start)), escaped(message.get(place.clone())));
        html.extend([&before, code_tag, command.trim_matches('`'), "</code>"]);
        copied = place.end;
    }
    Value::from_safe_string(html + &escaped(message.get(copied..)))
}

fn escaped(part: Option<&str>) -> String {
    HtmlEscape(&command::render(part.unwrap_or_default(), cluster_options())).to_string()
}

/// Allows the page's own style sheet and its empty icon, and nothing else.
pub fn content_security_policy() -> HeaderValue {
    static POLICY: LazyLock<HeaderValue> = LazyLock::new(|| {
        let digest = ring::digest::digest(&ring::digest::SHA256, STYLE.as_bytes());
        let hash = base64::engine::general_purpose::STANDARD.encode(digest);
        let policy = format!(
            "default-src 'none'; style-src 'sha256-{hash}'; img-src data:; base-uri 'none'; form-action 'none'; \
             frame-ancestors 'none'"
        );
        HeaderValue::try_from(policy).unwrap_or(HeaderValue::from_static("default-src 'none'"))
    });
    POLICY.clone()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_declared_command_becomes_code() {
        let message = format!("<b> `ls` until {}: <i>", command::Command::verbatim("maint start <x>").code());
        assert_eq!(prose(&message).to_string(), "&lt;b&gt; `ls` until <code>maint start &lt;x&gt;</code>: &lt;i&gt;");
    }
}

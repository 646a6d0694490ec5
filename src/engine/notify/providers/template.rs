//! Renders the body of a webhook from a Jinja template.

use minijinja::value::Serde;
use minijinja::{AutoEscape, Environment, UndefinedBehavior};
use serde::de::IgnoredAny;
use serde_json::Value;

/// The number of instructions that a template may execute.
const FUEL: u64 = 20_000;

/// Each `{{ value }}` is inserted as JSON, so no text can break the body. A template may contain a secret, so errors
/// quote nothing from it.
pub(super) fn render(source: &str, variables: &Value) -> Result<String, String> {
    let mut environment = Environment::new();
    environment.set_auto_escape_callback(|_| AutoEscape::Json);
    environment.set_undefined_behavior(UndefinedBehavior::Strict);
    environment.set_fuel(Some(FUEL));
    let body = environment
        .render_str(source, Serde(variables))
        .map_err(|error| format!("invalid template: {} on line {}", error.kind(), error.line().unwrap_or(1)))?;
    match serde_json::from_str::<IgnoredAny>(&body) {
        Ok(_) => Ok(body),
        Err(error) => Err(format!(
            "invalid template: line {} of its output is not JSON; write {{{{ text }}}} without quotes",
            error.line()
        )),
    }
}

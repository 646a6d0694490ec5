//! `maint explain` for the custom gates in the configuration.

use std::fmt::Write as _;

use maint_core::api::UnknownName;
use maint_core::config::Settings;
use maint_core::config::custom::CustomGate;
use maint_core::gates::custom::REASONS;
use maint_core::text::sanitize;
use serde_json::{Value, json};

use crate::cli::Failure;

/// Describes one gate as text and as a JSON document.
pub(super) fn explain(name: &str, settings: &Settings) -> Result<(String, Value), Failure> {
    let Some(gate) = settings.custom.iter().find(|gate| gate.id.as_str().eq_ignore_ascii_case(name)) else {
        let known = settings.custom.iter().map(|gate| gate.id.as_str().to_owned()).collect();
        let help = UnknownName::new("gate", name, known).nearest.map_or_else(
            || "use --config to specify the file that defines it".to_owned(),
            |nearest| format!("did you mean `{nearest}`?"),
        );
        return Err(Failure::usage(format!("the configuration has no gate `{name}`\n  help: {help}")));
    };
    let moments: Vec<&str> = gate.moments.iter().map(|moment| moment.as_str()).collect();
    let rows = [
        ("checks", Some(summary(gate))),
        ("moments", Some(moments.join(", "))),
        ("timeout", Some(maint_core::text::duration(gate.timeout_seconds))),
        ("policy", Some(gate.policy_in(settings).to_string())),
        ("rbac", rbac_rule(gate).map(|rule| rule.to_string())),
        ("warning", gate.self_dependence(&gate.moments)),
    ];
    let mut text = format!("{}\n", gate.gate());
    for (key, value) in rows.into_iter().filter_map(|(key, value)| Some((key, value?))) {
        let _ = writeln!(text, "  {key:8} {}", sanitize(&value));
    }
    for (index, line) in gate.runbook.trim().lines().enumerate() {
        let _ = writeln!(text, "  {:8} {}", if index == 0 { "runbook" } else { "" }, sanitize(line));
    }
    Ok((text + "  reasons\n" + &reasons(), json!({"kind": "Gate", "gate": describe(gate, settings)})))
}

/// Describes a gate as JSON, with the keys of a built-in gate plus the custom ones.
pub(super) fn describe(gate: &CustomGate, settings: &Settings) -> Value {
    json!({
        "id": gate.id, "doc": summary(gate), "moments": gate.moments, "reads": [], "reasons": REASONS,
        "defaultPolicy": gate.policy, "policy": gate.policy_in(settings), "timeoutSeconds": gate.timeout_seconds,
        "runbook": gate.runbook, "right": rbac_rule(gate), "warning": gate.self_dependence(&gate.moments),
    })
}

/// The custom gates' section of the gate list.
pub(super) fn list(settings: &Settings) -> String {
    let mut text = format!("\nany custom gate\n{}", reasons());
    for gate in &settings.custom {
        let _ = writeln!(text, "\n{} ({})\n  {}", gate.gate(), gate.policy_in(settings), sanitize(&summary(gate)));
    }
    text
}

fn reasons() -> String {
    REASONS.iter().flat_map(|reason| ["    ", reason.as_str(), "\n"]).collect()
}

fn summary(gate: &CustomGate) -> String {
    gate.check().map_or_default(|question| question.to_string().replace('\n', " "))
}

/// The RBAC rule that the gate needs.
fn rbac_rule(gate: &CustomGate) -> Option<Value> {
    let row = gate.cel.as_ref()?.source_spec();
    Some(json!({"apiGroups": [row.group], "resources": [row.resource], "verbs": ["list"]}))
}

//! `maint explain` for the custom gates in the configuration.

use maint_core::api::UnknownName;
use maint_core::config::Settings;
use maint_core::config::custom::CustomGate;
use maint_core::gates::custom::REASONS;
use serde_json::{Value, json};

use super::write_reasons;
use crate::cli::Failure;
use crate::cli::terminal::Text;

/// Describes one gate as text and as a JSON document.
pub(super) fn explain(name: &str, settings: &Settings) -> Result<(Text, Value), Failure> {
    let Some(gate) = settings.custom.iter().find(|gate| gate.id.as_str().eq_ignore_ascii_case(name)) else {
        let known = settings.custom.iter().map(|gate| gate.id.as_str().to_owned()).collect();
        let help = match UnknownName::new("gate", name, known).nearest {
            Some(nearest) => format!("did you mean `{nearest}`?"),
            None => "use --config to specify the file that defines it".to_owned(),
        };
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
    let mut text = Text::from(gate.gate().to_string());
    for (key, value) in rows {
        if let Some(value) = value {
            text.indent(2).line(format!("{key:8} {value}"));
        }
    }
    for (index, line) in gate.runbook.trim().lines().enumerate() {
        text.indent(2).line(format!("{:8} {line}", if index == 0 { "runbook" } else { "" }));
    }
    text.indent(2).line("reasons");
    write_reasons(&mut text, REASONS);
    Ok((text, json!({"kind": "Gate", "gate": describe(gate, settings)})))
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
pub(super) fn list(settings: &Settings) -> Text {
    let mut text = Text::new();
    text.group().line("any custom gate");
    write_reasons(&mut text, REASONS);
    for gate in &settings.custom {
        text.section(format!("{} ({})", gate.gate(), gate.policy_in(settings))).line(summary(gate));
    }
    text
}

fn summary(gate: &CustomGate) -> String {
    gate.check().map_or_default(|question| question.to_string().replace('\n', " "))
}

/// The RBAC rule that the gate needs.
fn rbac_rule(gate: &CustomGate) -> Option<Value> {
    let row = gate.cel.as_ref()?.source_spec();
    Some(json!({"apiGroups": [row.group], "resources": [row.resource], "verbs": ["list"]}))
}

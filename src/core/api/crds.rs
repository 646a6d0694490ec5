//! The CustomResourceDefinitions and their validation rules.

use kube_core::CustomResourceExt;
use serde_json::{Value, json};

use super::v1alpha1::{Maintenance, MaintenanceReport};
use super::{Action, Strategy, Trigger};

/// What to do about missing or outdated CRDs. Applying them with kubectl would make the next Helm command fail.
pub const CRD_REMEDY: &str =
    "install or upgrade maint with its chart or manifests, which include the CRDs (deploy/README.md)";

/// Returns both CRDs, ready to apply.
/// Fails if a generated schema cannot be serialized as JSON.
pub fn crds() -> Result<Vec<Value>, serde_json::Error> {
    let mut maintenance = serde_json::to_value(Maintenance::crd())?;
    let mut report = serde_json::to_value(MaintenanceReport::crd())?;
    if let Some(spec) = maintenance.pointer_mut(SPEC_SCHEMA) {
        spec["x-kubernetes-validations"] = Value::Array(rules());
    }
    if let Some(spec) = report.pointer_mut(SPEC_SCHEMA) {
        spec["x-kubernetes-validations"] = json!([author_rule("accepted")]);
    }
    Ok(vec![maintenance, report])
}

const SPEC_SCHEMA: &str = "/spec/versions/0/schema/openAPIV3Schema/properties/spec";

/// Fields that cannot change after creation.
const IMMUTABLE: &[&str] = &["nodeName", "scope", "action", "trigger"];
/// Optional fields that cannot be added, changed or removed after creation.
const IMMUTABLE_OPTIONAL: &[&str] =
    &["strategy", "startTimeoutSeconds", "bootID", "cause", "requestedBy", "requestedByUsername", "overrides", "roll"];
/// Fields that can be set only once, so that two clients never run the same command.
const WRITE_ONCE: &[&str] = &["claimed", "actionDone", "supersededBy"];
/// Commands that a later one may replace.
const REPLACEABLE: &[&str] = &["approved", "resume", "cancel"];

fn rules() -> Vec<Value> {
    let mut rules = vec![
        rule(
            format!("self.action in {}", cel_list(Action::ALL.iter().map(|action| action.as_str()))),
            "spec.action must be one of: kured, pod, external",
        ),
        rule(
            format!("self.trigger in {}", cel_list(Trigger::ALL.iter().map(|trigger| trigger.as_str()))),
            "spec.trigger must be one of: manual, unattended",
        ),
        rule(
            format!(
                "!has(self.strategy) || self.strategy in {}",
                cel_list(Strategy::ALL.iter().map(|strategy| strategy.as_str()))
            ),
            "spec.strategy must be one of: cordon-only, drain",
        ),
    ];
    for field in IMMUTABLE {
        rules.push(rule(format!("self.{field} == oldSelf.{field}"), &format!("spec.{field} is immutable")));
    }
    for field in IMMUTABLE_OPTIONAL {
        rules.push(rule(unchanged(field), &format!("spec.{field} is immutable")));
    }
    for field in WRITE_ONCE {
        rules.push(rule(
            format!("!has(oldSelf.{field}) || (has(self.{field}) && self.{field} == oldSelf.{field})"),
            &format!("spec.{field} can be set only once"),
        ));
    }
    rules.extend(REPLACEABLE.iter().copied().map(author_rule));
    rules
}

/// A list of strings in CEL, such as `['a', 'b']`.
fn cel_list<'a>(names: impl Iterator<Item = &'a str>) -> String {
    let quoted: Vec<String> = names.map(|name| format!("'{name}'")).collect();
    format!("[{}]", quoted.join(", "))
}

/// A command is identified by its time, and keeps its author.
fn author_rule(field: &str) -> Value {
    let (new, old) = (format!("self.{field}"), format!("oldSelf.{field}"));
    let verified = unchanged(&format!("{field}.verified"));
    rule(
        format!("!has({new}) || !has({old}) || {new}.at != {old}.at || ({new}.by == {old}.by && {verified})"),
        &format!("the author of spec.{field} is immutable; a new command needs a new time"),
    )
}

/// The condition that an optional field was not added, changed or removed.
fn unchanged(field: &str) -> String {
    format!("has(self.{field}) == has(oldSelf.{field}) && (!has(self.{field}) || self.{field} == oldSelf.{field})")
}

fn rule(rule: String, message: &str) -> Value {
    json!({"rule": rule, "message": message})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn crds_have_names_status_and_validation_rules() {
        let crds = crds().expect("schemas");
        let names: Vec<&str> = crds.iter().filter_map(|crd| crd["metadata"]["name"].as_str()).collect();
        assert_eq!(names, ["maintenances.maint.dev", "maintenancereports.maint.dev"]);
        let version = &crds[0]["spec"]["versions"][0];
        assert!(version["subresources"]["status"].is_object());
        assert_eq!(version["selectableFields"][1]["jsonPath"], ".status.phase");
        let spec = crds[0].pointer(SPEC_SCHEMA).expect("a schema");
        assert!(spec["x-kubernetes-validations"].as_array().is_some_and(|rules| rules.len() > 8));
        // Every field that a rule names exists.
        let properties = spec["properties"].as_object().expect("properties");
        for field in IMMUTABLE.iter().chain(IMMUTABLE_OPTIONAL).chain(WRITE_ONCE).chain(REPLACEABLE) {
            assert!(properties.contains_key(*field), "{field}");
        }
    }
}

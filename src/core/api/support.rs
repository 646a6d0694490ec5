//! Finds the fields that the installed CRDs lack. The API server drops them from each write, so no run may start.
//!
//! The schemas are read from the API server's OpenAPI document, because every authenticated user may read that.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use serde_json::Value;

use super::crds;
use crate::text::list;

/// The path of the OpenAPI document of maint's API group.
pub const OPEN_API_PATH: &str = "/openapi/v3/apis/maint.dev/v1alpha1";
/// What precedes the kind in the name of a schema there.
const SCHEMA_PREFIX: &str = "dev.maint.v1alpha1.";
/// The most fields that a message names.
const MAX_NAMED: usize = 3;

/// The kind and the fields of each CRD of this version.
static EXPECTED: LazyLock<Vec<(String, BTreeSet<String>)>> = LazyLock::new(|| {
    let mut expected = Vec::new();
    for crd in crds().unwrap_or_default() {
        let kind = crd["spec"]["names"]["kind"].as_str().unwrap_or_default();
        expected.push((kind.to_owned(), fields_of(kind, &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"])));
    }
    expected
});

/// The fields of this version that the OpenAPI document lacks, such as `Maintenance.status.outbox.id`. Further fields do
/// not matter, so the CRDs of a later release pass.
pub fn missing_fields(document: &Value) -> Vec<String> {
    let mut missing = Vec::new();
    for (kind, expected) in EXPECTED.iter() {
        let found = fields_of(kind, &document["components"]["schemas"][format!("{SCHEMA_PREFIX}{kind}")]);
        missing.extend(expected.difference(&found).cloned());
    }
    missing
}

/// Says that the CRDs lack these fields.
pub fn describe_missing(fields: &[String]) -> String {
    format!("the CRDs are outdated, so the API server drops {}", list(fields, MAX_NAMED))
}

/// The paths of all fields in a schema.
fn fields_of(kind: &str, schema: &Value) -> BTreeSet<String> {
    let (mut fields, mut open) = (BTreeSet::new(), vec![(kind.to_owned(), schema)]);
    while let Some((path, schema)) = open.pop() {
        for key in ["items", "additionalProperties"] {
            open.extend(schema.get(key).map(|element| (path.clone(), element)));
        }
        for (name, property) in schema["properties"].as_object().into_iter().flatten() {
            let field = format!("{path}.{name}");
            fields.insert(field.clone());
            open.push((field, property));
        }
    }
    fields
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// What is missing after a change to the properties of a Maintenance.
    fn missing_after(change: impl FnOnce(&mut Value)) -> Vec<String> {
        let crds = crds().expect("schemas");
        let schema = |index: usize| crds[index]["spec"]["versions"][0]["schema"]["openAPIV3Schema"].clone();
        let mut run = schema(0);
        change(&mut run["properties"]);
        let schemas = json!({"dev.maint.v1alpha1.Maintenance": run, "dev.maint.v1alpha1.MaintenanceReport": schema(1)});
        missing_fields(&json!({"components": {"schemas": schemas}}))
    }

    #[test]
    fn only_a_missing_field_counts() {
        assert_eq!(missing_after(|_| {}), [""; 0]);
        assert_eq!(missing_after(|run| run["spec"]["properties"]["later"] = json!({"type": "string"})), [""; 0]);

        let in_a_list = missing_after(|run| {
            let entry = &mut run["status"]["properties"]["outbox"]["items"]["properties"];
            entry.as_object_mut().expect("fields").remove("lastError");
        });
        assert_eq!(in_a_list, ["Maintenance.status.outbox.lastError"]);
    }

    #[test]
    fn a_document_without_the_schemas_lacks_every_field() {
        let missing = missing_fields(&json!("no document"));
        for field in ["Maintenance.spec.roll.id", "Maintenance.status.phase", "MaintenanceReport.status.check"] {
            assert!(missing.iter().any(|found| found == field), "{field}");
        }
    }
}

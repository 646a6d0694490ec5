//! `maint crds`: prints the CustomResourceDefinitions for `kubectl apply -f -`. Needs no cluster.

use maint_core::api;
use serde_json::json;

use crate::cli::{Common, Exit, Output, terminal};

/// Prints the CRDs as two YAML documents, or as one JSON List.
/// Fails if the output cannot be written.
pub fn run(common: &Common) -> anyhow::Result<Exit> {
    let crds = api::crds()?;
    match common.output {
        Output::Text => {
            let mut text = String::new();
            for crd in &crds {
                text.push_str("---\n");
                text.push_str(&serde_saphyr::to_string(crd)?);
            }
            terminal::document(&text)?;
        }
        // Use a List instead of a maint.dev/v1 document, so that kubectl can apply it.
        Output::Json => terminal::json(&json!({"apiVersion": "v1", "kind": "List", "items": crds}))?,
    }
    Ok(Exit::Success)
}

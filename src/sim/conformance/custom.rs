//! Conformance cases for custom resources with a status subresource, such as Maintenance.

use serde_json::{Value, json};

use super::probe::{Failure, Probe, equal};
use super::{Needs, behaviours};

behaviours!(
    Needs::Definitions,
    [
        custom_create_drops_the_status,
        custom_status_put_ignores_spec_labels_and_annotations,
        custom_put_ignores_the_status,
        custom_generation_follows_the_spec_only,
        custom_status_put_after_a_change_of_the_spec_is_409,
        custom_status_merge_patch_with_a_stale_revision_is_409,
        custom_put_without_revision_is_422,
        custom_strategic_merge_patch_is_415,
        custom_list_items_keep_their_kind,
    ]
);

const ALL: &str = "/apis/conformance.maint.dev/v1/widgets";

/// Ensures that the CRD exists and is served, then creates this case's widget.
async fn create_widget(probe: &Probe) -> Result<(String, super::Reply), Failure> {
    let definition = json!({"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": "widgets.conformance.maint.dev"},
        "spec": {"group": "conformance.maint.dev", "scope": "Cluster",
            "names": {"plural": "widgets", "singular": "widget", "kind": "Widget", "listKind": "WidgetList"},
            "versions": [{"name": "v1", "served": true, "storage": true, "subresources": {"status": {}},
                "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}}}]}});
    let created = probe.post("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", &definition).await?;
    equal("the CRD exists", &matches!(created.code, 201 | 409), &true)?;
    // A new CRD returns a plain-text 404, then 429 while its storage initializes, then 200.
    probe.wait_for(ALL, "/kind", &json!("WidgetList")).await?;
    let path = format!("{ALL}/{}", probe.name);
    // Widgets are cluster-scoped, so an earlier run may have left one behind.
    let left = probe.delete(&path, &json!({})).await?;
    equal("no leftover widget", &matches!(left.code, 200 | 404), &true)?;
    let body = json!({"apiVersion": "conformance.maint.dev/v1", "kind": "Widget", "metadata": {"name": probe.name},
        "spec": {"size": 1}, "status": {"phase": "Given"}});
    let widget = probe.post(ALL, &body).await?.code(201)?;
    Ok((path, widget))
}

async fn custom_create_drops_the_status(probe: &Probe) -> Result<(), Failure> {
    let (path, created) = create_widget(probe).await?;
    created.field("/status", Value::Null)?.field("/metadata/generation", json!(1))?;
    probe.get(&path).await?.code(200)?.field("/status", Value::Null)?;
    Ok(())
}

async fn custom_status_put_ignores_spec_labels_and_annotations(probe: &Probe) -> Result<(), Failure> {
    let (path, created) = create_widget(probe).await?;
    let mut object = created.json;
    object["status"] = json!({"phase": "Cordoning"});
    object["spec"]["size"] = json!(2);
    object["metadata"]["labels"] = json!({"a": "b"});
    object["metadata"]["annotations"] = json!({"a": "b"});
    probe.put(&format!("{path}/status"), &object).await?.code(200)?;
    let after = probe.get(&path).await?.code(200)?.field("/status/phase", json!("Cordoning"))?;
    let after = after.field("/spec/size", json!(1))?.field("/metadata/labels", Value::Null)?;
    after.field("/metadata/annotations", Value::Null)?.field("/metadata/generation", json!(1))?;
    Ok(())
}

async fn custom_put_ignores_the_status(probe: &Probe) -> Result<(), Failure> {
    let (path, created) = create_widget(probe).await?;
    let mut object = created.json;
    object["status"] = json!({"phase": "Sneaked"});
    let revision = object["metadata"]["resourceVersion"].clone();
    let put = probe.put(&path, &object).await?.code(200)?.field("/status", Value::Null)?;
    put.field("/metadata/resourceVersion", revision)?;
    Ok(())
}

async fn custom_generation_follows_the_spec_only(probe: &Probe) -> Result<(), Failure> {
    let (other, _) = create_widget(probe).await?;
    for (path, patch, generation) in [
        (other.clone(), json!({"metadata": {"labels": {"a": "b"}}}), 1),
        (format!("{other}/status"), json!({"status": {"phase": "X"}}), 1),
        (other.clone(), json!({"spec": {"size": 2}}), 2),
        (other.clone(), json!({"spec": {"size": 2}}), 2),
    ] {
        let patched = probe.patch(&path, "merge-patch", &patch).await?.code(200)?;
        patched.field("/metadata/generation", json!(generation))?;
    }
    Ok(())
}

async fn custom_status_put_after_a_change_of_the_spec_is_409(probe: &Probe) -> Result<(), Failure> {
    let (path, created) = create_widget(probe).await?;
    probe.patch(&path, "merge-patch", &json!({"spec": {"size": 2}})).await?.code(200)?;
    let mut object = created.json;
    object["status"] = json!({"phase": "Cordoning"});
    probe.put(&format!("{path}/status"), &object).await?.status(409, "Conflict")?;
    Ok(())
}

async fn custom_status_merge_patch_with_a_stale_revision_is_409(probe: &Probe) -> Result<(), Failure> {
    let (path, created) = create_widget(probe).await?;
    let patch = json!({"metadata": {"resourceVersion": created.revision()}, "status": {"phase": "A"}});
    probe.patch(&format!("{path}/status"), "merge-patch", &patch).await?.code(200)?;
    let patch = json!({"metadata": {"resourceVersion": created.revision()}, "status": {"phase": "B"}});
    probe.patch(&format!("{path}/status"), "merge-patch", &patch).await?.status(409, "Conflict")?;
    Ok(())
}

async fn custom_put_without_revision_is_422(probe: &Probe) -> Result<(), Failure> {
    let (path, created) = create_widget(probe).await?;
    let mut object = created.json;
    if let Some(metadata) = object["metadata"].as_object_mut() {
        metadata.remove("resourceVersion");
    }
    object["spec"]["size"] = json!(2);
    probe.put(&path, &object).await?.status(422, "Invalid")?;
    Ok(())
}

async fn custom_strategic_merge_patch_is_415(probe: &Probe) -> Result<(), Failure> {
    let (path, _) = create_widget(probe).await?;
    probe.patch(&path, "strategic-merge-patch", &json!({"spec": {"size": 2}})).await?.code(415)?;
    Ok(())
}

async fn custom_list_items_keep_their_kind(probe: &Probe) -> Result<(), Failure> {
    create_widget(probe).await?;
    probe.get(ALL).await?.code(200)?.field("/items/0/kind", json!("Widget"))?;
    Ok(())
}

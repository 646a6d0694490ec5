//! Builds the shipped manifests with Flux's command line, which shares that code with kustomize-controller.

use serde_json::{Value, json};

use super::helm::{Objects, objects, run};
use crate::support::{folder, root};
use crate::tidy::{files, relative_path};

const PRUNE: &str = "kustomize.toolkit.fluxcd.io/prune";

/// Builds a path of the repository, or an overlay, as a Kustomization with these further fields.
fn build(path: &str, mut spec: Value) -> Result<Objects, String> {
    spec["sourceRef"] = json!({"kind": "GitRepository", "name": "any"});
    let kustomization = json!({
        "apiVersion": "kustomize.toolkit.fluxcd.io/v1", "kind": "Kustomization",
        "metadata": {"name": "any", "namespace": "flux-system"}, "spec": spec,
    });
    // Flux writes into the directory that it builds, so it gets one of its own.
    let (overlay, directory) = folder(&[("flux.json", &kustomization.to_string())]);
    std::os::unix::fs::symlink(root(), overlay.path().join("maint")).expect("a link");
    let is_component = std::fs::read_to_string(root().join(path).join("kustomization.yaml"))
        .is_ok_and(|text| text.contains("\nkind: Component\n"));
    let path = format!("maint/{path}");
    let content = if is_component {
        json!({"resources": ["maint/deploy/base"], "components": [path]})
    } else {
        json!({"resources": [path]})
    };
    std::fs::write(overlay.path().join("kustomization.yaml"), content.to_string()).expect("written");
    let (path, file) = (format!("--path={directory}"), format!("--kustomization-file={directory}/flux.json"));
    run("flux", &["build", "kustomization", "any", "--dry-run", "--strict-substitute", &path, &file])
        .map(|text| objects(&text))
}

/// Every kustomization, and the example of a HelmRelease.
fn shipped() -> Vec<String> {
    let found = files("deploy", "/kustomization.yaml");
    assert!(found.len() > 10, "found only {found:?}");
    let directories = found.iter().filter_map(|file| file.parent()).map(relative_path);
    directories.chain(["deploy/flux/maint.yaml".to_owned()]).collect()
}

#[test]
#[ignore = "needs flux"]
fn post_build_changes_no_shipped_manifest() {
    for path in shipped() {
        let built = |spec| build(&path, spec).unwrap_or_else(|error| panic!("{path}: {error}"));
        let (plain, substituted) = (built(json!({})), built(json!({"postBuild": {"substitute": {"any": "value"}}})));
        assert!(!plain.is_empty(), "{path}");
        for (key, object) in &plain {
            assert_eq!(&substituted[key], object, "{path}: {key}");
        }
    }
}

/// A replica that outlives a failed rollout needs the ConfigMap of its own revision to start again.
#[test]
#[ignore = "needs flux"]
fn pruning_keeps_the_previous_configuration() {
    for path in ["deploy/base", "tests/fixtures/deploy-overlay"] {
        let built = build(path, json!({})).expect(path);
        assert_eq!(built["ConfigMap/maint/maint-config"]["metadata"]["annotations"][PRUNE], "disabled", "{path}");
    }
}

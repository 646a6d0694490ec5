//! Builds the shipped manifests with Flux's command line, which shares that code with kustomize-controller, and
//! follows the comments in the example of a HelmRelease.

use serde_json::{Value, json};

use super::helm::{Objects, chart, objects, run, settings};
use crate::support::{DUMP, folder, maint, root};
use crate::tidy::{files, read_text, relative_path};

const EXAMPLE: &str = "deploy/flux/maint.yaml";
const RELEASE: &str = "HelmRelease/maint/maint";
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
    directories.chain([EXAMPLE.to_owned()]).collect()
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

/// The example with each block uncommented that follows a line with the word `uncomment`.
fn uncommented_example() -> String {
    let (mut lines, mut is_in_block) = (Vec::new(), false);
    for line in read_text(&root().join(EXAMPLE)).lines() {
        is_in_block &= line.trim_start().starts_with("# ");
        lines.push(if is_in_block { line.replacen("# ", "", 1) } else { line.to_owned() });
        is_in_block |= line.contains("uncomment");
    }
    lines.join("\n")
}

#[test]
#[ignore = "needs helm"]
fn the_example_needs_no_other_object_and_keeps_its_namespace() {
    let example = objects(&read_text(&root().join(EXAMPLE)));
    let keys: Vec<&str> = example.keys().map(String::as_str).collect();
    assert_eq!(keys, ["GitRepository/maint/maint", RELEASE, "Namespace//maint"]);
    assert_eq!(example["Namespace//maint"]["metadata"]["annotations"][PRUNE], "disabled");

    let values = &example[RELEASE]["spec"]["values"];
    assert!(values["existingSecret"].is_null() && values["networkPolicy"].is_null(), "{values}");
    let tag = values["image"]["tag"].as_str().expect("a tag");
    assert!(read_text(&root().join("deploy/image/README.md")).contains(&format!("`{tag}`")), "{tag}");

    let found = chart("maint", values);
    assert_eq!(settings(&found, "maint").windows.len(), 1);
    for key in ["Namespace//maint-actions", "HorizontalPodAutoscaler/kube-system/coredns"] {
        assert!(found.contains_key(key), "{key}");
    }
}

#[test]
#[ignore = "needs helm"]
fn the_example_takes_the_values_of_init_beside_its_optional_parts() {
    let text = uncommented_example();
    let (kept, _) = text.split_once("    # Replace the rest").expect("the place for the values");
    let written = maint(&["init", "--values", "--image", "registry.example/maint:own", "--from", DUMP]).stdout;
    let indented: Vec<String> = written.lines().map(|line| format!("    {line}")).collect();
    let example = objects(&format!("{kept}{}\n", indented.join("\n")));

    let found = chart("maint", &example[RELEASE]["spec"]["values"]);
    assert_eq!(settings(&found, "maint").windows.len(), 1);
    // `chart` sets the repository.
    assert_eq!(found["Deployment/maint/maint"]["spec"]["template"]["spec"]["containers"][0]["image"], "maint:own");
    let egress = &found["NetworkPolicy/maint/maint-egress"]["spec"]["egress"];
    assert_eq!(egress[1], json!({"ports": [{"port": 443}, {"port": 6443}]}));

    let exceptions = &example["Kustomization/maint/maint-kyverno"]["spec"];
    assert_eq!(exceptions["sourceRef"], example[RELEASE]["spec"]["chart"]["spec"]["sourceRef"]);
    assert!(root().join(exceptions["path"].as_str().expect("a path")).join("kustomization.yaml").is_file());
}

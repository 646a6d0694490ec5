//! Checks that the manifests in `deploy/` are valid YAML and that the generated ones are up to date.

use std::path::PathBuf;

use maint_core::setup::rbac::{DeployComponent, manifest};
use serde_json::Value;

use crate::support::{maint, root};
use crate::tidy::{assert_or_bless, files, read_text, relative_path};

/// Every document of a file.
fn documents(path: &std::path::Path) -> Vec<Value> {
    serde_saphyr::from_multiple(&read_text(path)).unwrap_or_else(|error| panic!("{}: {error}", relative_path(path)))
}

fn manifests() -> Vec<PathBuf> {
    let mut found = files("deploy", ".yaml");
    // `tools::helm` checks the chart.
    found.retain(|path| !path.starts_with(root().join("deploy/chart")));
    assert!(found.len() > 10, "found only {} manifests", found.len());
    found
}

#[test]
fn roles_match_the_permission_table() {
    for (part, folder) in [
        (DeployComponent::Base, "base"),
        (DeployComponent::Actions, "actions"),
        (DeployComponent::Canary, "canary"),
        (DeployComponent::Hooks, "hooks"),
        (DeployComponent::Kured, "kured"),
        (DeployComponent::PodLog, "pod-log"),
        (DeployComponent::ProbeToken, "probe-token"),
        (DeployComponent::Surge, "surge"),
    ] {
        assert_or_bless(&root().join(format!("deploy/{folder}/rbac.yaml")), &manifest(part));
        assert_or_bless(&root().join(format!("deploy/chart/generated/rbac-{folder}.yaml")), &manifest(part));
    }
}

#[test]
fn crds_match_the_program() {
    let run = maint(&["crds"]);
    let text = format!("# `maint crds`, kept equal by `MAINT_BLESS=1 cargo test --test it deploy`.\n{}", run.stdout);
    assert_or_bless(&root().join("deploy/base/crds.yaml"), &text);
    assert_or_bless(&root().join("deploy/chart/generated/crds.yaml"), &text);
}

#[test]
fn the_manifests_have_the_version_of_the_program() {
    let version = env!("CARGO_PKG_VERSION");
    let chart = &documents(&root().join("deploy/chart/Chart.yaml"))[0];
    assert_eq!((chart["version"].as_str(), chart["appVersion"].as_str()), (Some(version), Some(version)));
    let deployment = &documents(&root().join("deploy/base/deployment.yaml"))[0];
    assert_eq!(deployment["spec"]["template"]["spec"]["containers"][0]["image"], format!("maint:{version}"));
}

/// kustomize cannot load files outside its directory, so it needs a copy.
#[test]
fn the_configuration_is_the_shipped_one() {
    assert_or_bless(&root().join("deploy/base/maint.toml"), &read_text(&root().join("config/maint.toml")));
}

/// Helm cannot load files outside the chart, so it needs copies.
#[test]
fn the_chart_has_the_rules_and_the_dashboard() {
    for name in ["prometheusrule.yaml", "dashboard.json"] {
        let text = read_text(&root().join("deploy/monitoring").join(name));
        assert_or_bless(&root().join("deploy/chart/generated").join(name), &text);
    }
}

#[test]
fn the_chart_has_the_admission_policies() {
    for name in ["policies.yaml", "policies-usernames.yaml"] {
        let text = read_text(&root().join("deploy/base").join(name));
        assert_or_bless(&root().join("deploy/chart/generated").join(name), &text);
    }
}

/// Without the condition, a policy would deny the writes of every user and controller.
#[test]
fn the_policies_of_the_service_match_only_its_account() {
    let all = documents(&root().join("deploy/base/policies.yaml"));
    let expected = &all[0]["spec"]["matchConditions"];
    assert_eq!(expected[0]["name"], "is-the-service");
    let is_probe = "request.userInfo.?username.orValue('').matches('^system:serviceaccount:[^:]+:maint-probe$')";
    let of_probe = serde_json::json!([{"name": "is-the-probe", "expression": is_probe}]);
    for [policy, binding] in all.as_chunks().0 {
        let (name, spec) = (&policy["metadata"]["name"], &policy["spec"]);
        let expected = if name == "maint-probe" { &of_probe } else { expected };
        assert_eq!((&spec["matchConditions"], spec["failurePolicy"].as_str()), (expected, Some("Fail")), "{name}");
        assert_eq!(&binding["spec"]["policyName"], name);
        // maint takes 422, the default, for a conflict over kured's lock.
        assert!(
            spec["validations"].as_array().expect("a list").iter().all(|rule| rule["reason"] == "Forbidden"),
            "{name}"
        );
    }
}

/// The `spec` of the PrometheusRule, which is also a rule file.
pub fn alert_rules() -> Value {
    documents(&root().join("deploy/monitoring/prometheusrule.yaml"))[0]["spec"].take()
}

#[test]
fn every_alert_has_a_runbook_and_never_blocks_a_run() {
    for rule in alert_rules()["groups"][0]["rules"].as_array().expect("rules") {
        // Gate `alerts` and the silences leave out alerts with this prefix.
        assert!(rule["alert"].as_str().is_some_and(|name| name.starts_with("Maint")), "{rule}");
        // The routes of an AlertmanagerConfig take only alerts of its own namespace.
        assert_eq!(rule["labels"]["namespace"], "maint", "{rule}");
        let command: Vec<&str> = rule["annotations"]["runbook"].as_str().expect("a command").split(' ').collect();
        let run = maint(&command[1..]);
        assert!(run.code == 0 && !run.stdout.is_empty(), "{run}");
    }
}

#[test]
fn every_manifest_parses_and_has_a_kind() {
    for path in manifests() {
        for document in documents(&path) {
            // These configure Helm and kustomize.
            let values = path.ends_with("values.yaml") || path.ends_with("references.yaml");
            assert!(values || document["kind"].is_string(), "{} has a document without kind", relative_path(&path));
        }
    }
}

#[test]
fn no_role_has_a_wildcard_or_reads_secrets() {
    let mut rules = 0;
    for path in manifests() {
        for document in documents(&path) {
            for rule in document["rules"].as_array().into_iter().flatten() {
                rules += 1;
                let text = rule.to_string();
                let failures =
                    ["\"*\"", "secrets", "pods/exec", "pods/attach"].iter().find(|word| text.contains(**word));
                assert!(failures.is_none(), "{} grants {failures:?}: {text}", relative_path(&path));
            }
        }
    }
    assert!(rules > 20, "only {rules} rules");
}

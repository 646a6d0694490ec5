//! Checks maint's pods and the exceptions of `deploy/kyverno` with Kyverno's command line.
//!
//! `MAINT_TEST_KYVERNO_POLICIES` names a checkout of `kyverno/policies`. Without it, only the scope of the exceptions
//! is checked.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use maint_core::api::v1alpha1::{Maintenance, MaintenanceSpec};
use maint_core::config::Settings;
use maint_core::run::{Effect, Preflight};
use serde_json::{Value, json};

use super::helm::{all_switches, chart, objects};
use crate::support::{folder, root};
use crate::tidy::read_text;

const EXCEPTIONS: &str = "deploy/kyverno/exceptions.yaml";
const VALIDATING_EXCEPTIONS: &str = "deploy/kyverno/validating-policies/exceptions.yaml";
const SENTINEL: &str = "/var/run/reboot-required";

/// The name of an object, a policy and one of its rules.
type Violation = (String, String, String);

/// Every pod that the service creates, with its own image and with a configured one.
pub(super) fn pods() -> Vec<Value> {
    let (name, node) = (String::new, || "worker1".to_owned());
    let preflight = |of| Effect::CreatePreflightPod { name: name(), node: node(), of };
    let sentinel = |wanted_on| {
        let (path, mark) = (SENTINEL.to_owned(), "maint 1".to_owned());
        Effect::CreateSentinelPod { name: name(), node: node(), path, mark, wanted_on }
    };
    let effects = [
        Effect::CreateActionPod { name: name(), node: node(), boot_id: "b".to_owned() },
        preflight(Preflight::ActionPod),
        preflight(Preflight::Host),
        sentinel(Some("b".to_owned())),
        sentinel(None),
        preflight(Preflight::Sentinel(SENTINEL.to_owned())),
        Effect::CreateCanaryPod { name: name(), node: node(), mark: "u/1".to_owned() },
        preflight(Preflight::Canary),
        preflight(Preflight::Pull { image: "shop:1".to_owned(), is_always: false }),
    ];
    let (maintenance, mut pods) = (Maintenance::new("run", MaintenanceSpec::default()), Vec::new());
    for image in ["", "busybox:1.37"] {
        let mut settings = Settings { image: Some("maint:1".to_owned()), ..Settings::default() };
        (settings.action.pod.image, settings.kured.sentinel.image) = (image.to_owned(), image.to_owned());
        for effect in &effects {
            let (_, mut pod) = maint_engine::execute::creation(&settings, &maintenance, effect).expect("a pod");
            pod["metadata"]["name"] = json!(format!("{}-{}", container(&pod), pods.len()));
            pods.push(pod);
        }
    }
    pods
}

fn text(value: &Value) -> String {
    value.as_str().expect("text").to_owned()
}

fn container(pod: &Value) -> String {
    text(&pod["spec"]["containers"][0]["name"])
}

/// What the shipped exceptions allow to these pods.
fn excepted(pods: &[Value]) -> BTreeSet<Violation> {
    let mut found = BTreeSet::new();
    for exception in objects(&read_text(&root().join(EXCEPTIONS))).values() {
        let is_covered = |pod: &&Value| exception["spec"]["conditions"]["all"][0]["value"] == container(pod);
        for pod in pods.iter().filter(is_covered) {
            for entry in exception["spec"]["exceptions"].as_array().expect("a list") {
                let violation = |rule| (text(&pod["metadata"]["name"]), text(&entry["policyName"]), text(rule));
                found.extend(entry["ruleNames"].as_array().expect("a list").iter().map(violation));
            }
        }
    }
    found
}

fn documents(objects: &[Value]) -> String {
    objects.iter().map(Value::to_string).collect::<Vec<_>>().join("\n---\n")
}

/// Applies policies to objects, and returns what they refuse.
fn violations(policies: &str, objects: &[Value], flags: &[&str]) -> BTreeSet<Violation> {
    let (_folder, path) = folder(&[("policies.yaml", policies), ("objects.yaml", &documents(objects))]);
    let mut command = Command::new("kyverno");
    command.args(["apply", &format!("{path}/policies.yaml"), "--resource", &format!("{path}/objects.yaml")]);
    command.args(["--policy-report", "--output-format=json"]).args(flags);
    let output = command.env("KUBECONFIG", "/dev/null").current_dir(root()).output().expect("kyverno runs");
    let stdout = String::from_utf8_lossy(&output.stdout);
    let report = stdout.lines().find_map(|line| serde_json::from_str::<Value>(line).ok());
    let report = report.unwrap_or_else(|| panic!("no report: {output:?}"));
    let results = report["results"].as_array().expect("results");
    let refused = results.iter().filter(|result| result["result"] != "pass" && result["result"] != "skip");
    refused
        .map(|result| {
            (
                text(&result["resources"][0]["name"]),
                text(&result["policy"]),
                result["rule"].as_str().unwrap_or_default().to_owned(),
            )
        })
        .collect()
}

#[test]
#[ignore = "needs kyverno"]
fn the_exceptions_cover_only_maints_pods() {
    // One rule that both exceptions name, changed to refuse every pod.
    let rule = json!({"name": "run-as-non-root", "match": {"any": [{"resources": {"kinds": ["Pod"]}}]}, "validate": {"deny": {}}});
    let policy = json!({
        "apiVersion": "kyverno.io/v1", "kind": "ClusterPolicy", "metadata": {"name": "require-run-as-nonroot"},
        "spec": {"rules": [rule]},
    });
    let pods_created =
        json!({"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]});
    let validating = json!({
        "apiVersion": "policies.kyverno.io/v1", "kind": "ValidatingPolicy", "metadata": policy["metadata"],
        "spec": {"matchConstraints": {"resourceRules": [pods_created]}, "validations": [{"expression": "false"}]},
    });
    let changes: [fn(&mut Value); 5] = [
        |pod| pod["metadata"]["namespace"] = json!("shop"),
        |pod| pod["metadata"]["labels"] = json!({}),
        |pod| pod["spec"]["containers"][0]["name"] = json!("other"),
        |pod| pod["spec"]["containers"].as_array_mut().expect("a list").push(json!({"name": "b", "image": "b:1"})),
        |pod| pod["spec"]["initContainers"] = json!([{"name": "b", "image": "b:1"}]),
    ];
    let (mut all, mut expected) = (Vec::new(), BTreeSet::new());
    for pod in pods().into_iter().filter(|pod| pod["metadata"]["namespace"] == "maint-actions") {
        for (index, change) in changes.iter().enumerate() {
            let (mut changed, name) = (pod.clone(), format!("{}-changed-{index}", text(&pod["metadata"]["name"])));
            change(&mut changed);
            changed["metadata"]["name"] = json!(name);
            expected.insert(name);
            all.push(changed);
        }
        all.push(pod);
    }
    for (policy, exceptions) in [(policy, EXCEPTIONS), (validating, VALIDATING_EXCEPTIONS)] {
        let refused = violations(&policy.to_string(), &all, &["--exception", exceptions]);
        assert_eq!(refused.into_iter().map(|(name, ..)| name).collect::<BTreeSet<_>>(), expected, "{exceptions}");
    }
}

/// The baseline and restricted policies in a directory of `kyverno/policies`.
fn pod_security(set: &Path) -> String {
    let mut policies = Vec::new();
    for level in ["baseline", "restricted"] {
        for entry in std::fs::read_dir(set.join(level)).expect("a directory") {
            let entry = entry.expect("an entry");
            let file = entry.path().join(entry.file_name()).with_extension("yaml");
            policies.extend(file.is_file().then(|| read_text(&file)));
        }
    }
    policies.join("\n---\n")
}

#[test]
#[ignore = "needs kyverno and helm"]
fn the_exceptions_are_exactly_what_kyvernos_policies_need() {
    let Some(checkout) = std::env::var_os("MAINT_TEST_KYVERNO_POLICIES").map(PathBuf::from) else {
        eprintln!("skipped: MAINT_TEST_KYVERNO_POLICIES is not set");
        return;
    };
    let pods = pods();
    let mut all = pods.clone();
    all.extend(chart("maint", &all_switches()).into_values().filter(|object| object["spec"]["template"].is_object()));
    let [patterns, cel, validating] =
        ["pod-security", "pod-security-cel", "pod-security-vpol"].map(|set| pod_security(&checkout.join(set)));
    let expected = excepted(&pods);
    assert_eq!(violations(&patterns, &all, &[]), expected);
    // A ValidatingPolicy has no rules.
    let by_policy = expected.iter().map(|(pod, policy, _)| (pod.clone(), policy.clone(), String::new()));
    let mut found = violations(&validating, &all, &[]);
    // This form of the policy admits a pod without a profile, although the Pod Security Standards do not.
    found.extend(by_policy.clone().filter(|(_, policy, _)| policy == "restrict-seccomp-strict"));
    assert_eq!(found, by_policy.collect());
    for (policies, exceptions) in [(patterns, EXCEPTIONS), (cel, EXCEPTIONS), (validating, VALIDATING_EXCEPTIONS)] {
        assert_eq!(violations(&policies, &all, &["--exception", exceptions]), BTreeSet::new(), "{exceptions}");
    }
    for name in ["require-labels", "require-pod-requests-limits"] {
        let policy = read_text(&checkout.join(format!("best-practices/{name}/{name}.yaml")));
        assert_eq!(violations(&policy, &all, &[]), BTreeSet::new(), "{name}");
    }
}

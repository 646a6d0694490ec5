//! The steps for a cluster that takes everything from Git, and for one whose admission policies need exceptions.

use super::ValuesInput;
use super::steps::Step;
use crate::command;
use crate::facts::{Facts, Pod};
use crate::text::command::Command;
use crate::text::quoted;

/// The chart's value for a namespace with a default-deny policy. Its ports are those of HTTPS receivers, and of the API servers
/// of k3s, RKE2 and kubeadm. It names no addresses, because Cilium does not match a node by its address.
const NETWORK_POLICY: [&str; 4] =
    ["networkPolicy:", "  enabled: true", "  egress:", "    - ports: [{port: 443}, {port: 6443}]"];

/// Whether maint is to be installed by Flux, or has been.
pub(super) fn uses_flux(input: &ValuesInput<'_>) -> bool {
    let facts = input.init.facts;
    let releases = &facts.flux_helm_releases;
    if input.installed.is_some() {
        return releases.valid().any(|release| release.0.metadata.name == "maint");
    }

    // Flux's CRDs can outlast its controllers, and a caller may not be allowed to list the releases.
    releases.valid().next().is_some() || facts.target_pods.valid().any(is_helm_controller)
}

fn is_helm_controller(pod: &Pod) -> bool {
    pod.metadata.labels.get("app").is_some_and(|app| app == "helm-controller")
}

/// Installs maint by a commit.
pub(super) fn commit_release(input: &ValuesInput<'_>) -> Step {
    let words = "Copy deploy/flux/maint.yaml into your Git repository, and set the URL and the commit in it. Read the values, \
                 put them under spec.values of its HelmRelease, and commit. Then wait until the release is Ready.";
    Step::new(words, [watch_release(input)])
}

/// The command that shows how the release is doing.
pub(super) fn watch_release(input: &ValuesInput<'_>) -> Command {
    command!("kubectl -n {} get helmrelease maint --watch", quoted(input.init.namespace))
}

/// The steps that let maint's pods start and reach the API servers, if Kyverno runs in the cluster.
pub(super) fn kyverno(input: &ValuesInput<'_>) -> Vec<Step> {
    let facts = input.init.facts;
    if input.installed.is_some() || !has_kyverno(facts) {
        return Vec::new();
    }

    let how = match uses_flux(input) {
        true => "uncomment the Kustomization maint-kyverno in deploy/flux/maint.yaml",
        false => "apply them as runbooks/guide/platforms.md describes",
    };
    let exceptions = format!(
        "Kyverno's policies can refuse the pods that reboot a node. The exceptions for them are in \
         deploy/kyverno/validating-policies, or in deploy/kyverno for policies of kind ClusterPolicy. Enable policy exceptions \
         in Kyverno, and {how}."
    );

    let network = "If Kyverno gives each namespace a default-deny NetworkPolicy, add this to the values, with any other port of \
                   your API servers and notification receivers. Without it, maint cannot reach them.";
    vec![Step::new(&exceptions, []), Step::new(network, NETWORK_POLICY.map(Command::verbatim))]
}

fn has_kyverno(facts: &Facts) -> bool {
    facts.fail_closed_webhooks().any(|webhook| webhook.service.contains("kyverno"))
        || facts.target_pods.valid().any(is_part_of_kyverno)
}

fn is_part_of_kyverno(pod: &Pod) -> bool {
    pod.metadata.labels.get("app.kubernetes.io/part-of").is_some_and(|name| name.contains("kyverno"))
}

//! Decides which Jobs of helm-controller are not worth waiting for. By default, a Job retries a broken chart 1,000 times.

use crate::api::{Moment, SourceId};
use crate::facts::Job;
use crate::gates::support::reading::required;
use crate::gates::{Draft, GateInput};

/// A Job is stuck after this long. Helm's default timeout is five minutes.
const STUCK_SECONDS: i64 = 3600;
/// A Job with a timeout of its own gets that so many times: for the hooks before, the resources and the hooks after.
const TIMEOUTS: i64 = 3;
/// Words in the names of the charts and namespaces of cluster components. A retry can uninstall the chart, so its objects
/// do not always show what it is.
#[rustfmt::skip]
const COMPONENTS: &[&str] = &[
    "calico", "ceph", "cert", "cilium", "cni", "controller", "coredns", "crd", "crds", "csi", "dns", "flannel",
    "gatekeeper", "gateway", "ingress", "istio", "kube", "kured", "kyverno", "linkerd", "longhorn", "metallb", "multus",
    "nfs", "openebs", "operator", "ovn", "provisioner", "rook", "storage", "system", "traefik",
];

/// The hand-over does not look for components again. A Job that is stuck by then was judged at the start.
pub(super) fn unused_at(moment: Moment) -> &'static [SourceId] {
    match moment {
        Moment::Start => &[],
        _ => &[SourceId::DaemonSets, SourceId::ValidatingWebhooks, SourceId::MutatingWebhooks],
    }
}

/// Whether an unfinished Job is stuck, and nothing shows that the cluster depends on its chart. If that cannot be read, the
/// draft becomes unknown.
pub(super) fn is_stuck_application<'a>(draft: &mut Draft<'a>, input: &GateInput<'a>, job: &Job, chart: &str) -> bool {
    let (Some(release), Some(started)) = (&job.release, job.started) else { return false };
    let limit = release.timeout.as_secs().saturating_mul(TIMEOUTS).max(STUCK_SECONDS);
    if input.now.duration_since(started).as_secs() <= limit {
        return false;
    }

    let namespace = release.namespace.as_str();
    let is_component = chart.split('-').chain(namespace.split('-')).any(|word| COMPONENTS.contains(&word));

    let settings = input.settings;
    let configured = [&settings.namespace, &settings.coredns.namespace, &settings.longhorn.namespace];
    let is_configured = configured.into_iter().chain(&settings.trusted_namespaces).any(|name| name == namespace);
    if is_component || release.is_bootstrap || is_configured {
        return false;
    }
    input.moment != Moment::Start || !has_component(draft, input, namespace)
}

/// Whether the namespace has a DaemonSet, or a webhook that other workloads need.
fn has_component<'a>(draft: &mut Draft<'a>, input: &GateInput<'a>, namespace: &str) -> bool {
    let facts = input.facts;
    required(draft, SourceId::DaemonSets, &facts.daemon_sets);
    required(draft, SourceId::ValidatingWebhooks, &facts.validating_webhooks);
    required(draft, SourceId::MutatingWebhooks, &facts.mutating_webhooks);

    facts.daemon_sets.valid().any(|set| set.metadata.namespace == namespace)
        || facts.fail_closed_webhooks().chain(facts.injectors()).any(|webhook| webhook.namespace == namespace)
}

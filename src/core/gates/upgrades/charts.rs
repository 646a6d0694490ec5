//! Decides which Jobs of helm-controller are worth waiting for. By default, a Job retries a broken chart 1,000 times.

use std::collections::BTreeSet;

use crate::api::{Evidence, Finding, GateId, Moment, Reason, SourceId, Subject};
use crate::command;
use crate::config::Settings;
use crate::facts::{Distribution, Job, Observation};
use crate::gates::support::baseline::evidence_of;
use crate::gates::support::listing::read_built_in;
use crate::gates::support::reading::required;
use crate::gates::{Check, GateInput, Problem};
use crate::text::quoted;

/// Name prefixes of helm-controller's Jobs (k3s-io/helm-controller, `pkg/controllers/chart`).
const HELM_NAMES: [&str; 2] = ["helm-install-", "helm-delete-"];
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
        Moment::Settle => {
            &[SourceId::UpgradePlans, SourceId::DaemonSets, SourceId::ValidatingWebhooks, SourceId::MutatingWebhooks]
        }
        _ => &[SourceId::DaemonSets, SourceId::ValidatingWebhooks, SourceId::MutatingWebhooks],
    }
}

pub(crate) fn resembles_helm_job(job: &Job) -> bool {
    job.metadata.labels.contains_key(Job::LABEL_CHART)
        || HELM_NAMES.iter().any(|name| job.metadata.name.starts_with(name))
}

/// The chart of a Helm Job.
pub(super) fn name_of(job: &Job) -> &str {
    if let Some(chart) = job.metadata.labels.get(Job::LABEL_CHART) {
        return chart;
    }
    HELM_NAMES.iter().find_map(|prefix| job.metadata.name.strip_prefix(prefix)).unwrap_or(&job.metadata.name)
}

/// The evidence that a Job is in progress.
pub(super) fn unfinished(job: &Job) -> Evidence {
    let value = format!("neither Complete nor Failed, {} active", job.active);
    Evidence::new(job.metadata.subject("Job"), "status.conditions", value, "Complete or Failed")
}

/// A clause on why a Job of k3s may fail. It fetches a bundled chart from any server, and only those of the same release
/// have the file (k3s#6223).
pub(super) fn version_skew(input: &GateInput<'_>, job: &Job) -> &'static str {
    let servers =
        input.facts.nodes.valid().filter(|node| node.is_control_plane() && node.distribution == Distribution::K3s);
    let versions: BTreeSet<&str> = servers.map(|node| node.kubelet_version.as_str()).collect();
    if versions.len() > 1 && job.metadata.namespace == "kube-system" {
        "; the servers run different versions of k3s, and only an upgraded one has its new charts"
    } else {
        ""
    }
}

/// Checks the charts of the cluster's components after an upgrade or a power-on. A failed upgrade can uninstall the ingress controller, which no
/// other gate would miss, because a deleted workload wants no pods.
pub(super) fn check_system<'a>(mut check: Check<'a>, input: &'a GateInput<'a>) -> Finding {
    if input.run.is_some_and(|run| !run.has_new_kubelet) {
        return check.not_applicable(Reason::NotAsked, "the node runs the same version of Kubernetes as before");
    }
    if matches!(input.facts.jobs, Observation::NotQueried) && input.run.is_none() {
        return check.not_applicable(Reason::NotAsked, "the input does not include Jobs");
    }
    let Some(mut jobs) = read_built_in(&mut check, SourceId::Jobs, &input.facts.jobs).map(|jobs| jobs.items) else {
        return check.finish_early();
    };

    jobs.retain(|job| !job.metadata.is_untrusted && resembles_helm_job(job) && is_of_system(job, input.settings));
    if jobs.is_empty() {
        return check.not_applicable(Reason::NotInstalled, "no Helm Job of k3s or RKE2 installs a cluster component");
    }

    check.extend(jobs.iter().filter_map(|job| problem_after_boot(input, job)));
    // With `failurePolicy: retry`, a Job also completes after a failed upgrade, so it proves nothing about its chart.
    check.finish("no Helm Job of a cluster component is running or has failed")
}

fn problem_after_boot(input: &GateInput<'_>, job: &Job) -> Option<Problem> {
    let (name, chart) = (job.metadata.full_name(), name_of(job));
    let logs = command!("kubectl -n {} logs job/{}", quoted(&job.metadata.namespace), quoted(&job.metadata.name));

    if job.is_in_progress() {
        let evidence = unfinished(job);
        let was_running = evidence_of(input, GateId::Upgrades).any(|then| then.object == evidence.object);
        let message = format!("Job {name} has not finished installing chart {chart}{}", version_skew(input, job));
        let problem = Problem::block(Reason::HelmJobRunning, message, evidence).since(job.started);
        return Some(
            problem.needs(format!("the Job to succeed; if it keeps failing, see: {logs}")).accepted_if(was_running),
        );
    }
    if !job.is_finished() || job.is_complete() {
        return None;
    }

    // A Job that has given up is not retried, so one from before the run must not block for ever.
    let started = input.run.map(|run| run.started_at);
    let (message, evidence) = (
        format!("Job {name} has failed to install chart {chart}"),
        Evidence::new(Subject::new("Job", &name), "status.conditions", "Failed", "Complete"),
    );
    let problem = match started {
        Some(started) if job.started >= started => Problem::block(Reason::HelmJobRunning, message, evidence),
        Some(_) => return None,
        None => Problem::warn(Reason::HelmJobRunning, message, evidence),
    };
    Some(problem.since(job.started).lasting().needs(format!("the chart to be repaired; see: {logs}")))
}

/// Whether the name or the namespace of a Job's chart shows that the cluster depends on it. An unknown one counts.
fn is_of_system(job: &Job, settings: &Settings) -> bool {
    let Some(release) = &job.release else { return true };
    let namespace = release.namespace.as_str();
    let is_component = name_of(job).split('-').chain(namespace.split('-')).any(|word| COMPONENTS.contains(&word));

    let configured = [&settings.namespace, &settings.coredns.namespace, &settings.longhorn.namespace];
    let is_configured = configured.into_iter().chain(&settings.trusted_namespaces).any(|name| name == namespace);
    is_component || release.is_bootstrap || is_configured
}

/// Whether an unfinished Job is stuck, and nothing shows that the cluster depends on its chart. If that cannot be read, the
/// check becomes unknown.
pub(super) fn is_stuck_application<'a>(check: &mut Check<'a>, input: &GateInput<'a>, job: &Job) -> bool {
    let (Some(release), Some(started)) = (&job.release, job.started) else { return false };
    let limit = release.timeout.as_secs().saturating_mul(TIMEOUTS).max(STUCK_SECONDS);
    if input.now.duration_since(started).as_secs() <= limit {
        return false;
    }

    !is_of_system(job, input.settings)
        && (input.moment != Moment::Start || !has_component(check, input, &release.namespace))
}

/// Whether the namespace has a DaemonSet, or a webhook that other workloads need.
fn has_component<'a>(check: &mut Check<'a>, input: &GateInput<'a>, namespace: &str) -> bool {
    let facts = input.facts;
    required(check, SourceId::DaemonSets, &facts.daemon_sets);
    required(check, SourceId::ValidatingWebhooks, &facts.validating_webhooks);
    required(check, SourceId::MutatingWebhooks, &facts.mutating_webhooks);

    facts.daemon_sets.valid().any(|set| set.metadata.namespace == namespace)
        || facts.fail_closed_webhooks().chain(facts.injectors()).any(|webhook| webhook.namespace == namespace)
}

//! What a user should know before confirming a shutdown.

use std::collections::{BTreeMap, BTreeSet};

use crate::config::Settings;
use crate::drain::workload_of;
use crate::facts::{Facts, ImageName, Pod, cnpg};
use crate::text::{duration, list};

/// The most names in one warning.
const MAX_NAMES: usize = 10;
const DNS_PORT: i64 = 53;

/// The last parts of the names of images that can be on the way to the API, to a receiver or to other images: tunnels,
/// the DNS server of a LAN, and registries.
const ON_THE_WAY: [&str; 16] = [
    "cloudflared",
    "tailscale",
    "headscale",
    "netbird",
    "wireguard",
    "wg-easy",
    "teleport",
    "rancher",
    "kube-vip",
    "pihole",
    "adguardhome",
    "blocky",
    "dns-server",
    "registry",
    "harbor-core",
    "zot",
];

/// `stopped` are the pods of all waves.
pub(super) fn of(
    stopped: &[&Pod],
    spared: &BTreeMap<String, &'static str>,
    facts: &Facts,
    settings: &Settings,
) -> Vec<String> {
    let names = |is_named: &dyn Fn(&Pod) -> bool| {
        let name = |pod: &&Pod| {
            format!(
                "{}/{}",
                pod.metadata.namespace,
                workload_of(pod).map_or(pod.metadata.name.as_str(), |(_, name)| name)
            )
        };
        let found: BTreeSet<String> = stopped.iter().filter(|pod| is_named(pod)).map(name).collect();
        (!found.is_empty()).then(|| list(found, MAX_NAMES))
    };

    let cuts_off = names(&|pod| may_cut_off(pod, settings)).map(|names| {
        format!(
            "stopping {names} may cut off this command, notifications or image pulls; if so, add the namespace to \
             [shutdown] spare_namespaces"
        )
    });
    let jobs = names(&|pod| pod.is_controlled_by("Job"))
        .map(|names| format!("the interruption counts as a failure of Job {names}"));
    let has_empty_dir =
        |pod: &Pod| cnpg::cluster_of(pod).is_none() && pod.placement.empty_dirs.iter().any(|one| !one.in_memory);
    let empty_dirs = names(&has_empty_dir).map(|names| format!("the emptyDir volumes of {names} are lost"));

    let mut warnings: Vec<String> = [cuts_off, jobs, empty_dirs].into_iter().flatten().collect();
    if stopped.iter().any(|pod| cnpg::instance_of(pod).is_some()) {
        warnings.extend(of_databases(spared, facts));
    }
    warnings.extend(of_finished_jobs(spared, facts).into_iter().chain(of_runs(facts)));

    let is_down = |node: &&crate::facts::Node| !node.is_ready() && !node.is_ignored(settings);
    let down = list(facts.nodes.valid().filter(is_down).map(|node| &node.metadata.name), MAX_NAMES);
    warnings.extend((!down.is_empty()).then(|| format!("not Ready, and so not waited for after the power-on: {down}")));
    warnings
}

fn may_cut_off(pod: &Pod, settings: &Settings) -> bool {
    let is_on_the_way = |image: &String| {
        let last = ImageName::of(image).repository.rsplit('/').next();
        last.is_some_and(|name| ON_THE_WAY.contains(&name))
    };
    let mut providers = settings.workloads.identity_providers.iter();
    pod.node_content.images.iter().chain(pod.node_content.pulled_images.keys()).any(is_on_the_way)
        || pod.host_ports.contains(&DNS_PORT)
        || providers.any(|provider| provider.selector().matches(&pod.metadata.labels))
}

fn of_databases(spared: &BTreeMap<String, &'static str>, facts: &Facts) -> impl Iterator<Item = String> {
    let longest =
        facts.cnpg_clusters.valid().map(|cluster| cluster.smart_shutdown_seconds).max().filter(|seconds| *seconds > 0);
    let connections = longest.map(|seconds| {
        format!(
            "a connection from outside or from a spared namespace keeps PostgreSQL up for up to {}",
            duration(seconds)
        )
    });

    let is_spared_operator =
        |pod: &&Pod| cnpg::is_operator(&pod.metadata) && spared.contains_key(&pod.metadata.namespace);
    let operator = facts.target_pods.valid().find(is_spared_operator).map(|pod| {
        format!(
            "CloudNativePG's operator keeps running in namespace {}, and may start a failover",
            pod.metadata.namespace
        )
    });
    connections.into_iter().chain(operator)
}

/// maint does not read CronJobs, but their finished Jobs show what the next ones will be.
fn of_finished_jobs(spared: &BTreeMap<String, &'static str>, facts: &Facts) -> Option<String> {
    let bound =
        facts.jobs.valid().filter(|job| job.node_name.is_some() && !spared.contains_key(&job.metadata.namespace));
    let names = list(bound.filter(|job| job.is_finished()).map(|job| job.metadata.full_name()), MAX_NAMES);
    (!names.is_empty()).then(|| {
        format!("a Job with nodeName starts even during a shutdown; if one of these is from a CronJob, suspend that: {names}")
    })
}

fn of_runs(facts: &Facts) -> impl Iterator<Item = String> {
    facts.maintenances.valid().filter(|run| run.in_flight()).map(|run| {
        let (name, node) = (&run.metadata.name, &run.node_name);
        if run.phase.effective().is_committed() {
            format!("run {name} on {node} is committed, and continues after the start")
        } else {
            format!("run {name} on {node} is cancelled first")
        }
    })
}

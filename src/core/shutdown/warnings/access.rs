//! Warns about the pods that the command, the notifications or the image pulls may go through, and about the setting that
//! spares them.

use super::{Warning, name_of};
use crate::config::Settings;
use crate::facts::{Facts, ImageName, Pod};
use crate::shutdown::remaining::has_data;

const DNS_PORT: i64 = 53;
const EFFECT: &str = " may cut off this command, notifications or image pulls";

/// The last parts of the names of images that can be on the way to the API, to a receiver or to other images: tunnels,
/// the DNS server of a LAN, receivers, and registries. cloudflared is left out, because it usually only publishes
/// applications.
const ON_THE_WAY: [&str; 18] = [
    "tailscale",
    "headscale",
    "netbird",
    "wireguard",
    "wg-easy",
    "teleport",
    "rancher",
    "pihole",
    "adguardhome",
    "blocky",
    "dns-server",
    "alertmanager",
    "ntfy",
    "gotify",
    "healthchecks",
    "registry",
    "harbor-core",
    "zot",
];

/// `stopped` are the pods of all waves.
pub(super) fn warnings(stopped: &[&Pod], facts: &Facts, settings: &Settings) -> Vec<Warning> {
    let (sparable, others): (Vec<&Pod>, Vec<&Pod>) =
        stopped.iter().copied().filter(|pod| may_cut_off(pod, settings)).partition(|pod| can_be_spared(pod, facts));
    let cut_off = [
        of_cut_off(sparable, "if so, add the namespace to [shutdown] spare_namespaces"),
        of_cut_off(
            others,
            "the namespace holds data, so the command and the nodes need a way that does not go through it",
        ),
    ];

    let unknown = settings.shutdown.spare_namespaces.iter().filter(|name| !is_known_namespace(name, facts)).cloned();
    let misspelled = Warning::listing("[shutdown] spare_namespaces has entries that match nothing: ", unknown, "");
    cut_off.into_iter().chain([misspelled]).flatten().collect()
}

fn of_cut_off(pods: Vec<&Pod>, advice: &str) -> Option<Warning> {
    Warning::listing("stopping ", pods.into_iter().map(name_of), &format!("{EFFECT}; {advice}"))
}

/// Sparing a namespace with data would keep every shutdown from succeeding.
fn can_be_spared(pod: &Pod, facts: &Facts) -> bool {
    let mut neighbors = facts.target_pods.valid().filter(|other| other.metadata.namespace == pod.metadata.namespace);
    !neighbors.any(has_data)
}

fn is_known_namespace(name: &str, facts: &Facts) -> bool {
    facts.namespaces.named(name).is_some() || facts.target_pods.valid().any(|pod| pod.metadata.namespace == name)
}

fn may_cut_off(pod: &Pod, settings: &Settings) -> bool {
    let mut providers = settings.workloads.identity_providers.iter();
    pod.node_content.all_images().any(|image| is_on_the_way(image))
        || pod.host_ports.contains(&DNS_PORT)
        || providers.any(|provider| provider.selector().matches(&pod.metadata.labels))
}

fn is_on_the_way(image: &str) -> bool {
    let last = ImageName::parse(image).repository.rsplit('/').next();
    last.is_some_and(|name| ON_THE_WAY.contains(&name))
}

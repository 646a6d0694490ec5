//! Checks that a kured pod can resolve the name of maint's Service. Otherwise no query arrives and nothing reboots.

use super::flag::Flag;
use super::flags::Flags;
use super::lint::{ConfigIssue, expected_url, validate_url};
use crate::api::{Reason, Status};
use crate::config::Settings;
use crate::facts::KuredPod;
use crate::text::host_of;

/// Why the pod cannot resolve the host of a `--prometheus-url` that is otherwise correct. A host in `[kured] hosts` or
/// in the pod's `hostAliases` is taken to resolve.
pub fn lint_resolver(pod: &KuredPod, flags: &Flags, settings: &Settings) -> Option<ConfigIssue> {
    let url = flags.text(Flag::PrometheusUrl).ok()?;
    validate_url(&url, pod.node_name.as_deref()?, settings).ok()?;
    let (host, resolver) = (host_of(&url), &pod.resolver);
    if settings.kured.hosts.iter().chain(&resolver.aliases).any(|name| name == host) {
        return None;
    }
    if resolver.is_of_node() {
        // Chart 6.1.0 sets no dnsPolicy, and charts 4.0.4 to 4.7.0 default to hostNetwork.
        let (network, expected) =
            if resolver.host_network { ("hostNetwork and ", "ClusterFirstWithHostNet") } else { ("", "ClusterFirst") };
        let why = format!("with {network}dnsPolicy {}, its pod uses the node's resolver", resolver.policy);
        return Some(unresolvable(host, None, &why, resolver.policy.clone(), expected.to_owned()));
    }
    let (own, domain) = (&pod.metadata.namespace, format!("{}.svc.", settings.namespace));
    let is_searched = *own == settings.namespace || resolver.searches.iter().any(|search| search.starts_with(&domain));
    if host.contains('.') || is_searched {
        return None;
    }
    let why = format!("its pod is in namespace {own}, and the short name works only in {}", settings.namespace);
    Some(unresolvable(host, Some(Flag::PrometheusUrl), &why, url.clone(), expected_url(settings)))
}

fn unresolvable(host: &str, flag: Option<Flag>, why: &str, value: String, expected: String) -> ConfigIssue {
    ConfigIssue {
        status: Status::Block,
        reason: Reason::KuredNotGated,
        description: format!("cannot resolve {host}: {why} (if it can, add {host} to [kured] hosts)"),
        flag,
        value,
        expected,
    }
}

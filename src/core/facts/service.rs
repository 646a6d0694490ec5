//! Services. maint finds the DNS Service by its label.

use std::collections::BTreeMap;

use super::source::{Namespaces, Source, SourceSpec};
use super::{Fields, Malformed, Metadata};
use crate::api::SourceId;
use crate::api::meta::selector::Labels;

/// A Service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Service {
    /// Name, namespace, labels.
    pub metadata: Metadata,
    /// `spec.selector`; empty for a Service without one.
    pub selector: BTreeMap<String, String>,
    /// `spec.clusterIP`; empty if not set.
    pub cluster_ip: String,
    /// `spec.clusterIPs`, falling back to `spec.clusterIP`.
    pub cluster_ips: Vec<String>,
    /// `spec.externalIPs`
    pub external_ips: Vec<String>,
    /// `spec.externalIPs`, and the IP addresses and host names of its load balancer.
    pub external_addresses: Vec<String>,
    /// `spec.ports[].port`
    pub ports: Vec<i64>,
    /// Whether `spec.type` is `ExternalName`. Such a Service is a DNS alias and has no endpoints.
    pub is_external_name: bool,
    /// Whether `spec.type` is `LoadBalancer`, and its status has no address.
    pub awaits_address: bool,
    /// Whether `spec.externalTrafficPolicy` is `Local`, which keeps the address of a client on the nodes with its pods.
    pub has_local_traffic: bool,
}

impl Service {
    /// The source for the Services of webhooks. [`crate::gates::follow_up`] narrows it.
    pub const OF_WEBHOOKS: SourceSpec =
        SourceSpec { id: SourceId::WebhookServices, namespaces: Namespaces::All, ..<Self as Source>::SPEC };
    /// The source for the Services that may serve volumes.
    pub const OF_VOLUMES: SourceSpec = SourceSpec { id: SourceId::VolumeServices, ..Self::OF_WEBHOOKS };
    /// The source for the Services that may select a pod that surges.
    pub const OF_SURGES: SourceSpec = SourceSpec { id: SourceId::SurgeServices, ..Self::OF_WEBHOOKS };

    /// The source for the Services that may be load balancers.
    pub const LOAD_BALANCERS: SourceSpec = SourceSpec { id: SourceId::LoadBalancers, ..Self::OF_WEBHOOKS };

    /// Whether the Service selects the pods in its namespace that have these labels.
    pub fn selects(&self, labels: &Labels) -> bool {
        !self.selector.is_empty() && self.selector.iter().all(|(key, value)| labels.get(key) == Some(value))
    }
}

impl Source for Service {
    const SPEC: SourceSpec = SourceSpec {
        id: SourceId::Services,
        group: "",
        version: "v1",
        kind: "Service",
        resource: "services",
        namespaces: Namespaces::Dns,
        label_selector: None,
        max_age_seconds: 30,
        built_in: true,
    };

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let spec = root.object("spec")?;
        let mut cluster_ips = spec.strings("clusterIPs")?;
        if cluster_ips.is_empty() {
            cluster_ips.extend(spec.optional_str("clusterIP")?.map(str::to_owned));
        }
        let mut ports = Vec::new();
        for port in spec.objects("ports")? {
            ports.extend(port.optional_i64("port")?);
        }
        let ingress = root.object_or_empty("status")?.object_or_empty("loadBalancer")?.objects("ingress")?.len();
        Ok(Self {
            awaits_address: spec.optional_str("type")? == Some("LoadBalancer") && ingress == 0,
            has_local_traffic: spec.optional_str("externalTrafficPolicy")? == Some("Local"),
            metadata: Metadata::decode(root)?,
            selector: spec.string_map("selector")?,
            cluster_ip: spec.optional_str("clusterIP")?.unwrap_or_default().to_owned(),
            cluster_ips,
            external_ips: spec.strings("externalIPs")?,
            external_addresses: external_addresses(root, &spec)?,
            ports,
            is_external_name: spec.optional_str("type")? == Some("ExternalName"),
        })
    }
}

fn external_addresses(root: &Fields<'_>, spec: &Fields<'_>) -> Result<Vec<String>, Malformed> {
    let mut found = spec.strings("externalIPs")?;
    found.extend(spec.optional_str("loadBalancerIP")?.map(str::to_owned));
    if let Some(status) = root.optional_object("status")?
        && let Some(balancer) = status.optional_object("loadBalancer")?
    {
        for ingress in balancer.objects("ingress")? {
            found.extend(
                ingress.optional_str("ip")?.into_iter().chain(ingress.optional_str("hostname")?).map(str::to_owned),
            );
        }
    }
    Ok(found)
}

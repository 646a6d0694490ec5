//! EndpointSlices, which list the endpoints of a Service and their readiness (KEP-752, KEP-1672).

use super::source::{Namespaces, Source, SourceSpec};
use super::{Fields, Malformed, Metadata};
use crate::api::{SourceId, names};

/// An EndpointSlice.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EndpointSlice {
    /// Name, namespace, labels (`kubernetes.io/service-name`).
    pub metadata: Metadata,
    /// `addressType`: IPv4, IPv6 or FQDN. Dual-stack Services have a slice for each.
    pub address_type: String,
    /// `endpoints`; the API writes `null` for none.
    pub endpoints: Vec<Endpoint>,
    /// `ports[].port`
    pub ports: Vec<i64>,
}

/// One endpoint. Absent conditions are resolved as the API defines them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Endpoint {
    /// `addresses`
    pub addresses: Vec<String>,
    /// `nodeName`; none for endpoints that are not pods.
    pub node_name: Option<String>,
    /// `targetRef.uid`, to count a dual-stack pod once.
    pub target_uid: Option<String>,
    /// `targetRef.name`
    pub target_name: Option<String>,
    /// `conditions.ready`; absent means true (API documentation of EndpointConditions).
    pub ready: bool,
    /// `conditions.serving`; absent means the same as `ready`.
    pub serving: bool,
    /// `conditions.terminating`; absent means false.
    pub terminating: bool,
}

impl EndpointSlice {
    /// The source for the slices of webhook Services. [`crate::gates::follow_up`] narrows it.
    pub const OF_WEBHOOKS: SourceSpec =
        SourceSpec { id: SourceId::WebhookEndpoints, namespaces: Namespaces::All, ..<Self as Source>::SPEC };
    /// The source for the slices of Services that may serve volumes.
    pub const OF_VOLUMES: SourceSpec = SourceSpec { id: SourceId::VolumeEndpoints, ..Self::OF_WEBHOOKS };
    /// The source for the slices that may list the replacement of a released pod.
    pub const OF_SURGES: SourceSpec = SourceSpec { id: SourceId::SurgeEndpoints, ..Self::OF_WEBHOOKS };
    /// The source for the slices of CloudNativePG's plugins.
    pub const OF_CNPG_PLUGINS: SourceSpec = SourceSpec { id: SourceId::CnpgPlugins, ..Self::OF_WEBHOOKS };
    /// Selects the slices that Kubernetes does not derive from a Service's selector.
    pub const WITHOUT_SELECTOR: &'static str =
        "endpointslice.kubernetes.io/managed-by!=endpointslice-controller.k8s.io";

    /// Whether the slice lists API servers. A selector on their Service, which anyone who may edit `default` can add,
    /// yields further slices that list pods.
    pub fn lists_api_servers(&self) -> bool {
        let is_of_selector = Self::WITHOUT_SELECTOR
            .split_once("!=")
            .is_some_and(|(label, controller)| self.metadata.labels.get(label).is_some_and(|by| by == controller));
        self.belongs_to("default", "kubernetes") && !is_of_selector
    }

    /// Whether the slice lists endpoints of this Service.
    pub fn belongs_to(&self, namespace: &str, service: &str) -> bool {
        self.metadata.namespace == namespace
            && self.metadata.labels.get(names::LABEL_SERVICE_NAME).is_some_and(|name| name == service)
    }
}

impl Source for EndpointSlice {
    const SPEC: SourceSpec = SourceSpec {
        id: SourceId::EndpointSlices,
        group: "discovery.k8s.io",
        version: "v1",
        kind: "EndpointSlice",
        resource: "endpointslices",
        namespaces: Namespaces::DnsAndDefault,
        label_selector: None,
        max_age_seconds: 30,
        built_in: true,
    };

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let mut ports = Vec::new();
        for port in root.objects("ports")? {
            ports.extend(port.optional_i64("port")?);
        }
        Ok(Self {
            ports,
            metadata: Metadata::decode(root)?,
            address_type: root.optional_str("addressType")?.unwrap_or_default().to_owned(),
            endpoints: root.objects("endpoints")?.iter().map(endpoint).collect::<Result<_, _>>()?,
        })
    }
}

fn endpoint(entry: &Fields<'_>) -> Result<Endpoint, Malformed> {
    let conditions = entry.object_or_empty("conditions")?;
    let target = entry.object_or_empty("targetRef")?;
    let ready = conditions.optional_bool("ready")?.unwrap_or(true);
    Ok(Endpoint {
        addresses: entry.strings("addresses")?,
        node_name: entry.optional_str("nodeName")?.map(str::to_owned),
        target_uid: target.optional_str("uid")?.map(str::to_owned),
        target_name: target.optional_str("name")?.map(str::to_owned),
        ready,
        serving: conditions.optional_bool("serving")?.unwrap_or(ready),
        terminating: conditions.optional_bool("terminating")?.unwrap_or(false),
    })
}

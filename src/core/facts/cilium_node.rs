//! CiliumNodes (`cilium.io/v2`).

use super::source::{Namespaces, Source, SourceSpec};
use super::{Fields, Malformed, Metadata};
use crate::api::SourceId;

/// A Cilium agent's view of its node. It has the node's name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CiliumNode {
    /// Name, deletion.
    pub metadata: Metadata,
    /// `spec.ipam.podCIDRs`: the ranges from which the agent allocates pod addresses. Empty if none is assigned yet or
    /// the IPAM mode has none (`crd` and cloud modes).
    pub pod_cidrs: Vec<String>,
}

impl Source for CiliumNode {
    const SPEC: SourceSpec = SourceSpec {
        id: SourceId::CiliumNodes,
        group: "cilium.io",
        version: "v2",
        kind: "CiliumNode",
        resource: "ciliumnodes",
        namespaces: Namespaces::All,
        label_selector: None,
        max_age_seconds: 30,
        built_in: false,
    };

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let ipam = root.object("spec")?.object("ipam")?;
        Ok(Self { metadata: Metadata::decode(root)?, pod_cidrs: ipam.strings("podCIDRs")? })
    }
}

//! The measured memory of nodes and pods (`metrics.k8s.io/v1beta1`), as `kubectl top` shows it.

use super::resources::parse_quantity;
use super::source::{Namespaces, Source, SourceSpec};
use super::{Fields, Malformed};
use crate::api::SourceId;

/// The memory that a node uses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeMetrics {
    /// The name of the node.
    pub name: String,
    /// `usage.memory`
    pub bytes: u64,
}

impl Source for NodeMetrics {
    const SPEC: SourceSpec = SourceSpec {
        id: SourceId::NodeMetrics,
        group: "metrics.k8s.io",
        version: "v1beta1",
        kind: "NodeMetrics",
        resource: "nodes",
        namespaces: Namespaces::All,
        label_selector: None,
        max_age_seconds: 30,
        built_in: false,
    };

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        Ok(Self { name: root.object("metadata")?.str("name")?.to_owned(), bytes: memory(root)? })
    }
}

/// The memory that a pod uses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PodMetrics {
    /// The namespace of the pod.
    pub namespace: String,
    /// The name of the pod.
    pub name: String,
    /// The sum of `containers[].usage.memory`.
    pub bytes: u64,
}

impl Source for PodMetrics {
    const SPEC: SourceSpec =
        SourceSpec { id: SourceId::PodMetrics, kind: "PodMetrics", resource: "pods", ..NodeMetrics::SPEC };

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let metadata = root.object("metadata")?;
        let (namespace, name) = (metadata.str("namespace")?.to_owned(), metadata.str("name")?.to_owned());

        let mut bytes = 0_u64;
        for container in root.objects("containers")? {
            bytes = bytes.saturating_add(memory(&container)?);
        }
        Ok(Self { namespace, name, bytes })
    }
}

fn memory(of: &Fields<'_>) -> Result<u64, Malformed> {
    let usage = of.object("usage")?;
    let bytes = usage.optional_int_or_string("memory")?.and_then(|text| parse_quantity(&text, 1.0));
    bytes.ok_or_else(|| usage.malformed("memory", "is not a valid quantity"))
}

//! maint's ConfigMaps, which hold the halt and the state persisted between runs, and Cilium's ConfigMap.

use std::collections::BTreeMap;

use super::ended_runs::EndedRuns;
use super::source::{Namespaces, Source, SourceSpec};
use super::{Facts, Fields, Malformed, Metadata};
use crate::api::SourceId;
use crate::config::Settings;

/// A ConfigMap.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigMap {
    /// Name and namespace.
    pub metadata: Metadata,
    /// `data`
    pub data: BTreeMap<String, String>,
    /// The runs among `data`.
    pub(super) ended_runs: EndedRuns,
}

impl Facts {
    /// One of maint's ConfigMaps. A dump can contain those of other namespaces; one without a namespace counts as maint's.
    pub fn config_map(&self, settings: &Settings, name: &str) -> Option<&ConfigMap> {
        let mut named = self.config_maps.valid().filter(|map| map.metadata.name == name);
        named.find(|map| map.metadata.namespace == settings.namespace || map.metadata.namespace.is_empty())
    }
}

impl Source for ConfigMap {
    const SPEC: SourceSpec = SourceSpec {
        id: SourceId::ConfigMaps,
        group: "",
        version: "v1",
        kind: "ConfigMap",
        resource: "configmaps",
        namespaces: Namespaces::Own,
        label_selector: None,
        max_age_seconds: 30,
        built_in: true,
    };

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let data = root.string_map("data")?;
        Ok(Self { metadata: Metadata::decode(root)?, ended_runs: EndedRuns::from_data(&data), data })
    }
}

/// Cilium's settings. A dump lists all ConfigMaps, so any other one is decoded without settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CiliumConfig {
    /// `metadata.namespace`
    pub namespace: String,
    /// `data.ipam`, the IPAM mode.
    pub ipam: Option<String>,
    /// Whether the agents announce the addresses of load balancers on the local network.
    pub has_l2_announcements: bool,
}

impl CiliumConfig {
    /// The name that Cilium's chart gives the ConfigMap.
    pub const NAME: &'static str = "cilium-config";
    /// The key that enables L2 announcements.
    pub const L2_ANNOUNCEMENTS: &'static str = "enable-l2-announcements";
}

impl Source for CiliumConfig {
    const SPEC: SourceSpec = SourceSpec { id: SourceId::CiliumConfig, namespaces: Namespaces::All, ..ConfigMap::SPEC };

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let Metadata { name, namespace, .. } = Metadata::decode(root)?;
        let mut data = if name == Self::NAME { root.string_map("data")? } else { BTreeMap::new() };
        let has_l2_announcements = data.get(Self::L2_ANNOUNCEMENTS).is_some_and(|value| value == "true");
        Ok(Self { namespace, ipam: data.remove("ipam"), has_l2_announcements })
    }
}

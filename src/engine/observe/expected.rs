//! Determines which API servers should exist. This module is pure.
//!
//! The list comes from node labels, the settings and the last known good set. The `kubernetes` EndpointSlice can only
//! add to it, because a stopped server leaves the slice immediately and a killed one stays for 15 seconds.

use maint_core::api::names;
use maint_core::config::Settings;
use maint_core::facts::{ConfigMap, Facts, FailureKind, Item, Node, Observation};
use maint_core::state::parse_api_servers;

/// An API server that should exist.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExpectedServer {
    /// The node name if known, otherwise the name in the settings, otherwise the address.
    pub name: String,
    /// The node it runs on, if known.
    pub node: Option<String>,
    /// The address as `host:port`; `None` if unknown.
    pub address: Option<String>,
    /// The source that lists this server.
    pub origin: Origin,
}

/// The source of an expected API server, in order of precedence.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Origin {
    /// `[control_plane] api_servers` of the settings.
    Settings,
    /// The control-plane label of its node.
    Label,
    /// The last known good set in the ConfigMap `maint-state`.
    KnownGood,
    /// The EndpointSlice of Service `kubernetes`.
    EndpointSlice,
    /// A malformed Node, which may run an API server.
    MalformedNode {
        /// What is wrong with it.
        problem: String,
    },
}

/// Returns the expected API servers, sorted by name.
/// Fails if the nodes or the last known good set could not be read, or if only the EndpointSlice lists a server.
pub fn expected(facts: &Facts, settings: &Settings) -> Result<Vec<ExpectedServer>, (FailureKind, String)> {
    let nodes = match &facts.nodes {
        Observation::Known { value, .. } => value,
        Observation::Failed { kind, detail, .. } => return Err((*kind, format!("cannot read nodes: {detail}"))),
        Observation::Absent { .. } | Observation::NotQueried => {
            return Err((FailureKind::Server, "nodes were not read".to_owned()));
        }
    };
    let mut found = ServerSet { settings, nodes, servers: Vec::new() };
    found.add_settings();
    found.add_labelled();
    found.add_known_good(&facts.config_maps)?;
    if found.servers.iter().all(|server| matches!(server.origin, Origin::MalformedNode { .. })) {
        return Err((
            FailureKind::Partial,
            format!(
                "cannot determine the API servers: no node has the label {}, and [control_plane] api_servers is \
                 empty; for a managed control plane, set its address there and its port in api_server_port",
                names::LABEL_CONTROL_PLANE
            ),
        ));
    }
    found.add_slices(facts);
    let mut servers = found.servers;
    servers.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(servers)
}

/// Returns the columns of the matrix: all nodes that have a name, including malformed ones.
pub(super) fn node_names(facts: &Facts) -> Vec<String> {
    let mut found: Vec<String> = facts.nodes.names().filter(|name| !name.contains(' ')).map(str::to_owned).collect();
    found.sort();
    found
}

struct ServerSet<'a> {
    settings: &'a Settings,
    nodes: &'a [Item<Node>],
    servers: Vec<ExpectedServer>,
}

impl ServerSet<'_> {
    fn valid_nodes(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter_map(|item| match item {
            Item::Valid(node) => Some(node),
            Item::Malformed(_) => None,
        })
    }

    fn has(&self, name: &str, address: &str) -> bool {
        self.servers.iter().any(|server| server.name == name || server.address.as_deref() == Some(address))
    }

    fn at_port(&self, ip: &str) -> String {
        let port = self.settings.control_plane.api_server_port;
        if ip.contains(':') { format!("[{ip}]:{port}") } else { format!("{ip}:{port}") }
    }

    /// Returns the node that has this address. Brackets and a port are optional.
    fn node_of(&self, address: &str) -> Option<String> {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let host = host.trim_start_matches('[').trim_end_matches(']');
        let is_in = |ips: &[String]| ips.iter().any(|ip| ip == host || ip == address);
        // k3s advertises `--node-external-ip`. Nodes behind one NAT may share it, so prefer a control-plane node.
        let external = self.valid_nodes().filter(|node| is_in(&node.external_ips));
        self.valid_nodes()
            .find(|node| is_in(&node.internal_ips))
            .or_else(|| external.min_by_key(|node| !node.is_control_plane()))
            .map(|node| node.metadata.name.clone())
    }

    fn add_settings(&mut self) {
        for (name, address) in &self.settings.control_plane.api_servers {
            let is_node_name = self.valid_nodes().any(|node| node.metadata.name == *name);
            let node = if is_node_name { Some(name.clone()) } else { self.node_of(address) };
            self.servers.push(ExpectedServer {
                name: name.clone(),
                node,
                address: Some(address.clone()),
                origin: Origin::Settings,
            });
        }
    }

    fn add_labelled(&mut self) {
        for item in self.nodes {
            let server = match item {
                Item::Valid(node) if !node.is_control_plane() => continue,
                Item::Valid(node) => ExpectedServer {
                    name: node.metadata.name.clone(),
                    node: Some(node.metadata.name.clone()),
                    address: node.internal_ips.first().map(|ip| self.at_port(ip)),
                    origin: Origin::Label,
                },
                Item::Malformed(malformed) => {
                    let name = malformed.object.short().to_owned();
                    let origin = Origin::MalformedNode { problem: malformed.to_string() };
                    ExpectedServer { node: Some(name.clone()), name, address: None, origin }
                }
            };
            if !self.has(&server.name, server.address.as_deref().unwrap_or_default()) {
                self.servers.push(server);
            }
        }
    }

    fn add_known_good(&mut self, config_maps: &Observation<Vec<Item<ConfigMap>>>) -> Result<(), (FailureKind, String)> {
        let items = match config_maps {
            Observation::Known { value, .. } => value,
            Observation::Failed { kind, detail, .. } => {
                return Err((*kind, format!("cannot read the last known good API servers: {detail}")));
            }
            Observation::Absent { .. } | Observation::NotQueried => return Ok(()),
        };
        let name = names::STATE_CONFIG_MAP;
        let at = format!("ConfigMap {}/{name}", self.settings.namespace);
        for item in items {
            let map = match item {
                Item::Valid(map) if map.metadata.name == name => map,
                Item::Malformed(malformed) if malformed.object.is_named(name) => {
                    return Err((FailureKind::Partial, malformed.to_string()));
                }
                _ => continue,
            };
            let Some(text) = map.data.get(names::STATE_API_SERVERS_KEY) else { continue };
            let known = parse_api_servers(text).map_err(|error| {
                (FailureKind::Partial, format!("{at}: cannot read data.{}: {error}", names::STATE_API_SERVERS_KEY))
            })?;
            for (name, address) in known {
                if !self.has(&name, &address) {
                    let node = self.node_of(&address);
                    self.servers.push(ExpectedServer { name, node, address: Some(address), origin: Origin::KnownGood });
                }
            }
        }
        Ok(())
    }

    fn add_slices(&mut self, facts: &Facts) {
        let slices = facts.endpoint_slices.valid().filter(|slice| slice.lists_api_servers());
        let mut addresses: Vec<String> =
            slices.flat_map(|slice| &slice.endpoints).flat_map(|endpoint| &endpoint.addresses).cloned().collect();
        addresses.sort();
        for ip in addresses {
            let node = self.node_of(&ip);
            let address = self.at_port(&ip);
            // A dual-stack node is checked at one address. Its second address is not another server.
            let name = node.clone().unwrap_or_else(|| address.clone());
            if !self.has(&name, &address) {
                self.servers.push(ExpectedServer { name, node, address: Some(address), origin: Origin::EndpointSlice });
            }
        }
    }
}

#[cfg(test)]
mod tests;

//! The addresses from which network volumes (NFS, SMB, iSCSI) are mounted.

use std::net::IpAddr;

use super::{Fields, Malformed};

/// The `volumeAttributes` in which CSI drivers name a server. No other is read, because some contain credentials.
const CSI_ATTRIBUTES: [&str; 5] = ["server", "source", "targetPortal", "portal", "portals"];
/// The default ports of NFS, SMB and iSCSI.
const DEFAULT_PORTS: [i64; 3] = [2049, 445, 3260];

/// An IP address or a DNS name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Host {
    /// An IP address.
    Ip(IpAddr),
    /// A name in lower case, without a final dot.
    Name(String),
}

impl Host {
    /// Text that is no IP address is a name.
    pub fn from_name(text: &str) -> Self {
        match text.parse() {
            Ok(address) => Self::Ip(address),
            Err(_) => Self::Name(text.trim_end_matches('.').to_ascii_lowercase()),
        }
    }

    /// Whether this is the same name, with or without a domain, such as `nas.lan` for `nas`.
    pub fn is_form_of(&self, name: &str) -> bool {
        let (Self::Name(own), Self::Name(other)) = (self, &Self::from_name(name)) else { return false };
        own == other || adds_domain(own, other) || adds_domain(other, own)
    }

    /// Whether this is the machine that uses the address.
    pub fn is_loopback(&self) -> bool {
        match self {
            Self::Ip(address) => address.is_loopback(),
            Self::Name(name) => name == "localhost",
        }
    }

    /// Whether this is one of the addresses.
    pub fn is_among(&self, addresses: &[String]) -> bool {
        addresses.iter().any(|address| Self::from_name(address) == *self)
    }
}

fn adds_domain(long: &str, short: &str) -> bool {
    long.strip_prefix(short).is_some_and(|rest| rest.starts_with('.'))
}

/// The address of a volume's server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VolumeServer {
    /// The host.
    pub host: Host,
    /// The port, if the address has one.
    port: Option<i64>,
}

impl VolumeServer {
    /// Whether the server could listen on one of these ports.
    pub fn may_use(&self, ports: &[i64]) -> bool {
        match self.port {
            Some(own) => ports.contains(&own),
            None => Self::has_default_port(ports),
        }
    }

    /// Whether one of these ports is the default of a volume protocol.
    fn has_default_port(ports: &[i64]) -> bool {
        ports.iter().any(|port| DEFAULT_PORTS.contains(port))
    }

    /// Reads the `spec` of a PersistentVolume, or an entry of a pod's `volumes`.
    pub(super) fn list(volume: &Fields<'_>) -> Result<Vec<Self>, Malformed> {
        let (mut texts, mut portals) = (Vec::new(), Vec::new());
        if let Some(nfs) = volume.optional_object("nfs")? {
            texts.extend(nfs.optional_str("server")?);
        }
        if let Some(iscsi) = volume.optional_object("iscsi")? {
            texts.extend(iscsi.optional_str("targetPortal")?);
            portals = iscsi.strings("portals")?;
        }
        if let Some(csi) = volume.optional_object("csi")?
            && let Some(attributes) = csi.optional_object("volumeAttributes")?
        {
            for key in CSI_ATTRIBUTES {
                texts.extend(attributes.optional_str(key)?);
            }
        }
        // An attribute can be a list, separated by commas or in JSON.
        let mut found: Vec<Self> =
            texts.into_iter().flat_map(|text| text.split([',', '"'])).filter_map(Self::parse).collect();
        found.extend(portals.iter().filter_map(|portal| Self::parse(portal)));
        Ok(found)
    }

    /// Reads the inline volumes in a pod's `spec`.
    pub(super) fn of_pod(spec: &Fields<'_>) -> Result<Box<[Self]>, Malformed> {
        let mut found = Vec::new();
        for volume in spec.objects("volumes")? {
            found.extend(Self::list(&volume)?);
        }
        Ok(found.into())
    }

    /// Parses `host`, `host:port`, `host:/path`, `//host/share` and `\\host\share`. An IPv6 address can be in brackets.
    fn parse(text: &str) -> Option<Self> {
        let authority = text.trim().split(['/', '\\']).find(|part| !part.is_empty())?;
        let (host, port) = match authority.strip_prefix('[') {
            Some(rest) => rest.split_once(']')?,
            None if authority.parse::<IpAddr>().is_ok() => (authority, ""),
            None => authority.split_once(':').unwrap_or((authority, "")),
        };
        if !host.contains(|letter: char| letter.is_ascii_alphanumeric()) {
            return None;
        }
        Some(Self { host: Host::from_name(host), port: port.trim_start_matches(':').parse().ok() })
    }
}

/// Reads the ports of the node on which a pod's containers listen.
pub(super) fn host_ports(spec: &Fields<'_>) -> Result<Box<[i64]>, Malformed> {
    let key = if spec.optional_bool("hostNetwork")? == Some(true) { "containerPort" } else { "hostPort" };
    let mut found = Vec::new();
    for container in spec.objects("containers")? {
        for port in container.objects("ports")? {
            found.extend(port.optional_i64(key)?);
        }
    }
    Ok(found.into())
}

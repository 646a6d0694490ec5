//! The ports of its node that a pod reserves.

use crate::facts::{Fields, Malformed};

/// The `hostIP` that stands for all addresses, which is also the default.
const ANY_ADDRESS: &str = "0.0.0.0";

/// The `hostPort` entries of a pod's containers. With `hostNetwork`, the API server sets one for each `containerPort`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct HostPorts(Vec<HostPort>);

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct HostPort {
    number: i64,
    protocol: String,
    address: String,
}

impl HostPort {
    fn conflicts_with(&self, other: &Self) -> bool {
        (self.number, &self.protocol) == (other.number, &other.protocol)
            && (self.address == other.address || self.address == ANY_ADDRESS || other.address == ANY_ADDRESS)
    }
}

impl HostPorts {
    /// Reads a pod's `spec`.
    pub(super) fn decode(spec: &Fields<'_>) -> Result<Self, Malformed> {
        let mut found = Vec::new();
        for container in spec.objects("containers")? {
            for port in container.objects("ports")? {
                let Some(number) = port.optional_i64("hostPort")?.filter(|number| *number > 0) else { continue };
                let protocol = port.optional_str("protocol")?.unwrap_or("TCP").to_owned();
                let address = port.optional_str("hostIP")?.unwrap_or(ANY_ADDRESS).to_owned();
                found.push(HostPort { number, protocol, address });
            }
        }
        Ok(Self(found))
    }

    /// Whether a node admits only one of the two pods (`HostPortInfo.CheckConflict` of the scheduler).
    pub fn overlap(&self, other: &Self) -> bool {
        self.0.iter().any(|one| other.0.iter().any(|other| one.conflicts_with(other)))
    }
}

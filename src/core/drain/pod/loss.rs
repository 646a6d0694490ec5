//! What a pod can lose by a move, and how certain that harm is.

use crate::text::list;

/// What a move costs a pod.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Loss {
    /// What it needs on its node.
    Dependencies(NodeDependencies),
    /// The only node that admits it. That node has got the taint with this key since the pod started.
    OnlyNode(String),
    /// These volumes, which are all the writable storage that it has.
    State(Vec<String>),
    /// These volumes, if they may hold nothing of value: a StatefulSet's home directory, the silences of Alertmanager, or one
    /// beside a share or a host path.
    PossibleState(Vec<String>),
    /// These volumes, in which Traefik stores its ACME certificates.
    Certificates(Vec<String>),
    /// These directories, in which it writes below a system's directory.
    SystemData(Vec<String>),
    /// Its admission, because its namespace has since got a Pod Security level that it violates.
    Admission,
    /// The address at which its clients find it.
    Address(NodeAddress),
}

/// How certain the harm of a loss is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::drain) enum Weight {
    /// It may cost nothing. A pod that cannot stay moves, and the plan and the result name the loss.
    Doubtful,
    /// The replacement works, without the data. That blocks the node, unless a night could not avoid it.
    Erases,
    /// The replacement does not work as it should. That blocks the node.
    Breaks,
}

impl Loss {
    pub(in crate::drain) const fn weight(&self) -> Weight {
        match self {
            Self::Dependencies(_) | Self::OnlyNode(_) => Weight::Breaks,
            Self::State(_) => Weight::Erases,
            Self::PossibleState(_)
            | Self::Certificates(_)
            | Self::SystemData(_)
            | Self::Admission
            | Self::Address(_) => Weight::Doubtful,
        }
    }

    /// Whether it remains on the node, so that the pod loses it only on another one.
    pub(in crate::drain) const fn remains_on_node(&self) -> bool {
        match self {
            Self::Dependencies(_) | Self::SystemData(_) | Self::Address(_) => true,
            Self::State(_) | Self::PossibleState(_) | Self::Certificates(_) | Self::OnlyNode(_) | Self::Admission => {
                false
            }
        }
    }
}

impl std::fmt::Display for Loss {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Dependencies(dependencies) => write!(f, "{dependencies}"),
            Self::OnlyNode(taint) => write!(f, "place despite the taint {taint}"),
            Self::State(volumes) | Self::PossibleState(volumes) => write!(f, "emptyDir {}", list(volumes, 3)),
            Self::Certificates(volumes) => write!(f, "emptyDir {} with ACME certificates", list(volumes, 3)),
            Self::SystemData(paths) => write!(f, "host path {}", list(paths, 3)),
            Self::Admission => f.write_str("admission despite its namespace's Pod Security level"),
            Self::Address(address) => write!(f, "address through {address}"),
        }
    }
}

/// How a pod serves at the address of its node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NodeAddress {
    /// `spec.hostNetwork`
    HostNetwork,
    /// A container has this `hostPort`.
    HostPort(i64),
    /// The Service of this name has the node's address in `spec.externalIPs`, and `externalTrafficPolicy: Local`.
    ExternalIp(String),
}

impl std::fmt::Display for NodeAddress {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::HostNetwork => f.write_str("the host network"),
            Self::HostPort(port) => write!(f, "host port {port}"),
            Self::ExternalIp(name) => write!(f, "the external IP of Service {name}"),
        }
    }
}

/// What a pod has on its node, and its replacement would lack on another. The scheduler considers none of it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NodeDependencies {
    /// The host paths in which it has data.
    pub data_paths: Vec<String>,
    /// The paths of the devices that not every node has.
    pub devices: Vec<String>,
    /// The images that no node pulls.
    pub images: Vec<String>,
}

impl NodeDependencies {
    /// Whether the replacement works on any node that admits it.
    pub const fn is_empty(&self) -> bool {
        self.data_paths.is_empty() && self.devices.is_empty() && self.images.is_empty()
    }
}

/// All of them, as in `host path /srv/photos, device /dev/ttyUSB0`.
impl std::fmt::Display for NodeDependencies {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let kinds = [("host path", &self.data_paths), ("device", &self.devices), ("image", &self.images)];
        let all = kinds.into_iter().flat_map(|(kind, names)| names.iter().map(move |name| format!("{kind} {name}")));
        f.write_str(&list(all, usize::MAX))
    }
}

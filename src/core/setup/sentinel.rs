//! Whether anything on the nodes is known to write the file that kured watches. Without that file, kured never asks for
//! a reboot, and the nodes keep their old kernels.
//!
//! A Node shows only the name of its operating system, so a system counts only if it writes the file as it is shipped.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::api::{Action, Trigger};
use crate::config::Settings;
use crate::facts::{Distribution, Facts, Node};
use crate::kured::{SentinelError, container_of, sentinel_of};
use crate::text::list;

/// kured's default, and the file of zypper, both in `/run`.
const REBOOT_REQUIRED: &str = "reboot-required";
const REBOOT_NEEDED: &str = "reboot-needed";

/// The maximum number of nodes, and of systems, that a message names.
const MAX_NAMES: usize = 5;

/// A family of operating systems, by how it shows that it needs a reboot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum System {
    /// Ubuntu and Flatcar.
    LikeUbuntu,
    Debian,
    RedHat,
    Suse,
    /// The variants of SUSE with `transactional-update`.
    SuseMicro,
    Other,
}

/// Parts of `osImage`. The first match applies.
const SYSTEMS: [(&str, System); 17] = [
    ("Ubuntu Core", System::Other),
    ("Ubuntu", System::LikeUbuntu),
    ("Flatcar", System::LikeUbuntu),
    ("Debian", System::Debian),
    ("Raspbian", System::Debian),
    ("Armbian", System::Debian),
    // Fedora's and Red Hat's have no dnf.
    ("CoreOS", System::Other),
    ("Red Hat", System::RedHat),
    ("AlmaLinux", System::RedHat),
    ("Rocky", System::RedHat),
    ("CentOS", System::RedHat),
    ("Fedora", System::RedHat),
    ("Oracle Linux", System::RedHat),
    ("Amazon Linux", System::RedHat),
    ("MicroOS", System::SuseMicro),
    (" Micro ", System::SuseMicro),
    ("SUSE", System::Suse),
];

impl System {
    fn for_node(node: &Node) -> Self {
        SYSTEMS.iter().find(|(name, _)| node.os_image.contains(name)).map_or(Self::Other, |(_, system)| *system)
    }

    /// The file in `/run` that the system writes, once it is set up as its remedy says.
    const fn file(self) -> Option<&'static str> {
        match self {
            Self::LikeUbuntu | Self::Debian | Self::SuseMicro => Some(REBOOT_REQUIRED),
            Self::Suse => Some(REBOOT_NEEDED),
            Self::RedHat | Self::Other => None,
        }
    }

    /// What the system needs before it writes that file.
    const fn setup(self) -> Option<&'static str> {
        match self {
            Self::Debian => Some(
                "install unattended-upgrades on those that lack it, which writes the file (on Raspberry Pi OS, also allow \
                 its origin \"Raspberry Pi Foundation\")",
            ),
            Self::SuseMicro => Some("set REBOOT_METHOD=kured in /etc/transactional-update.conf on those that lack it"),
            Self::LikeUbuntu | Self::RedHat | Self::Suse | Self::Other => None,
        }
    }

    fn writes(self, path: &str) -> bool {
        let name = path.strip_prefix("/var").unwrap_or(path).strip_prefix("/run/");
        name.is_some() && name == self.file()
    }

    fn remedy(self, path: &str) -> String {
        let mut steps = Vec::from_iter(self.setup().map(str::to_owned));
        if let Some(file) = self.file()
            && !self.writes(path)
        {
            steps.push(format!(
                "let --reboot-sentinel (chart: configuration.rebootSentinel) name the node's /var/run/{file}"
            ));
        }

        match self {
            Self::RedHat => "install dnf-utils on the nodes, then set --reboot-sentinel-command (chart: \
                             configuration.rebootSentinelCommand): sh -c \"! needs-restarting --reboothint\""
                .to_owned(),
            _ if steps.is_empty() => "let the job that installs updates create the file".to_owned(),
            _ => steps.join("; then "),
        }
    }
}

/// Whether the node's system writes `/var/run/reboot-required` after an update, once it installs updates by itself.
pub(super) fn writes_reboot_required(node: &Node) -> bool {
    System::for_node(node).file() == Some(REBOOT_REQUIRED)
}

/// What the node's system needs before it writes that file, if it does not as it is shipped.
pub(super) fn setup_of(node: &Node) -> Option<&'static str> {
    System::for_node(node).setup()
}

/// Nodes of one family of systems, on which nothing is known to write kured's sentinel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct UnwrittenSentinel {
    /// The names of the nodes, for a message.
    #[serde(skip)]
    pub nodes: String,
    /// Their `osImage`, for a message.
    #[serde(skip)]
    pub systems: String,
    /// The problem, in one sentence.
    pub message: String,
    /// What makes this system request a reboot.
    pub remedy: String,
}

impl UnwrittenSentinel {
    /// The remedy for any system.
    pub const ALTERNATIVE: &str = "or let maint request reboots by itself, with [requests] max_uptime";

    /// Finds them. A sentinel command and maint's own triggers need no file.
    pub fn find(facts: &Facts, settings: &Settings) -> Vec<Self> {
        if settings.requests.has_trigger_without_file() {
            return Vec::new();
        }

        let mut groups: BTreeMap<(System, String), BTreeMap<&str, &Node>> = BTreeMap::new();
        for pod in facts.kured_pods.valid().filter(|pod| !pod.is_finished()) {
            let Some(node) = pod.node_name.as_deref().and_then(|name| facts.nodes.named(name)) else { continue };
            // A mount would not help on such a system, so a file that lacks one counts too.
            let sentinel = container_of(&pod.containers).map(sentinel_of);
            let Some(Ok(path) | Err(SentinelError::NotMounted(path))) = sentinel else { continue };
            // kured cannot reboot Talos in any case.
            if !node.os_image.is_empty() && node.distribution != Distribution::Talos && !node.is_ignored(settings) {
                groups.entry((System::for_node(node), path)).or_default().insert(&node.metadata.name, node);
            }
        }

        // Whether a system is set up shows only in a request of kured for one of these nodes.
        let of_kured = facts.maintenances.valid().filter(|run| {
            run.action == Action::Kured && run.trigger == Trigger::Unattended && run.request.cause.is_none()
        });
        let requested: BTreeSet<&str> = of_kured.map(|run| run.node_name.as_str()).collect();
        groups.retain(|(system, path), nodes| {
            let is_set_up = system.setup().is_none() || nodes.keys().any(|name| requested.contains(name));
            !(system.writes(path) && is_set_up)
        });

        groups.iter().map(|((system, path), nodes)| Self::new(*system, path, nodes)).collect()
    }

    fn new(system: System, path: &str, nodes: &BTreeMap<&str, &Node>) -> Self {
        let images: BTreeSet<&str> = nodes.values().map(|node| node.os_image.as_str()).collect();
        let (nodes, systems) = (list(nodes.keys(), MAX_NAMES), list(images, MAX_NAMES));
        let message = format!(
            "kured on {nodes} waits for {path}, which {systems} is not known to write by itself, so updates may never \
             lead to a reboot"
        );
        Self { nodes, systems, message, remedy: system.remedy(path) }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::api::SourceId::{KuredPods, Maintenances, Nodes};
    use crate::gates::testing::World;
    use crate::testing::settings;

    const ALMA: &str = "AlmaLinux 9.4 (Seafoam Ocelot)";
    const DEBIAN: &str = "Debian GNU/Linux 13 (trixie)";

    /// A cluster whose nodes have this system, and whose kured has this argument.
    fn cluster(system: &str, argument: &str) -> World {
        let mut world = World::healthy().with_kured();
        for node in world.of(Nodes) {
            node["status"]["nodeInfo"]["osImage"] = json!(system);
        }
        for pod in world.of(KuredPods) {
            pod["spec"]["containers"][0]["args"] = json!([argument]);
            pod["spec"]["containers"][0]["volumeMounts"] = json!([{"name": "run", "mountPath": "/sentinel"}]);
            pod["spec"]["volumes"] = json!([{"name": "run", "hostPath": {"path": "/var/run"}}]);
        }
        world
    }

    fn remedies(world: &mut World, config: &str) -> Vec<String> {
        UnwrittenSentinel::find(&world.case().facts, &settings(config)).into_iter().map(|found| found.remedy).collect()
    }

    const REQUIRED: &str = "--reboot-sentinel=/sentinel/reboot-required";
    const NEEDED: &str = "--reboot-sentinel=/sentinel/reboot-needed";

    #[test]
    fn each_system_has_its_remedy_unless_it_writes_the_watched_file() {
        let rows = [
            ("Ubuntu 24.04.2 LTS", REQUIRED, None),
            ("Ubuntu 24.04.2 LTS", NEEDED, Some("/var/run/reboot-required")),
            ("Flatcar Container Linux by Kinvolk 4152.2.3 (Oklo)", REQUIRED, None),
            (DEBIAN, REQUIRED, Some("unattended-upgrades")),
            (ALMA, REQUIRED, Some("needs-restarting")),
            (ALMA, "--reboot-sentinel=/var/run/reboot-required", Some("needs-restarting")),
            (ALMA, "--reboot-sentinel-command=check", None),
            ("Fedora CoreOS 42.20250705.3.0", REQUIRED, Some("the job that installs updates")),
            ("openSUSE Leap 15.6", REQUIRED, Some("/var/run/reboot-needed")),
            ("openSUSE Leap 15.6", NEEDED, None),
            ("openSUSE MicroOS", REQUIRED, Some("REBOOT_METHOD=kured")),
            ("SUSE Linux Micro 6.1", REQUIRED, Some("REBOOT_METHOD=kured")),
            ("NixOS 25.05 (Warbler)", REQUIRED, Some("the job that installs updates")),
            ("Talos (v1.11.0)", REQUIRED, None),
        ];
        for (system, argument, expected) in rows {
            let found = remedies(&mut cluster(system, argument), "");
            assert_eq!(found.len(), usize::from(expected.is_some()), "{system} {argument}: {found:?}");
            assert!(found.concat().contains(expected.unwrap_or_default()), "{system} {argument}: {found:?}");
        }
    }

    #[test]
    fn a_trigger_needs_no_file_and_a_request_shows_that_debian_is_set_up() {
        assert_eq!(remedies(&mut cluster(ALMA, REQUIRED), "requests.max_uptime = '30d'").len(), 0);
        assert_eq!(
            remedies(&mut cluster(ALMA, REQUIRED), "action.pod.enabled = true\nrequests.action = 'pod'").len(),
            1
        );

        for (system, trigger, expected) in [(DEBIAN, "unattended", 0), (DEBIAN, "manual", 1), (ALMA, "unattended", 1)] {
            let mut world = cluster(system, REQUIRED);
            let spec = json!({"nodeName": "worker2", "action": "kured", "trigger": trigger, "requestedBy": "kured"});
            world.set(Maintenances, &[json!({"metadata": {"name": "r"}, "spec": spec})]);
            assert_eq!(remedies(&mut world, "").len(), expected, "{system} {trigger}");
        }
    }
}

//! The command that loads maint's image on a node. Every hint about it comes from here.

use std::collections::BTreeMap;

use super::{DataDirectory, Distribution, Node, patch_version};
use crate::facts::ImageName;
use crate::text::command::Command;
use crate::text::quoted;

/// The first patch release of each minor version in which k3s and RKE2 watch their directory of images
/// (`pkg/agent/containerd/watcher.go`). All later minor versions do.
const WATCHES_IMAGES: [(u16, u16); 4] = [(29, 13), (30, 9), (31, 5), (32, 1)];
/// The label that `MicroK8s` sets on each of its nodes.
const MICROK8S_LABEL: &str = "microk8s.io/cluster";

impl Node {
    /// Whether the service of k3s or RKE2 must restart after [`Self::load_command`].
    pub fn imports_only_at_start(&self) -> bool {
        let (Some(minor), Some(patch)) = (self.minor_version(), patch_version(&self.kubelet_version)) else {
            return false;
        };
        let first = WATCHES_IMAGES.into_iter().find(|(listed, _)| minor <= *listed);
        matches!(self.distribution, Distribution::K3s | Distribution::Rke2)
            && first.is_some_and(|first| (minor, patch) < first)
    }

    /// Whether there is a [`Self::load_command`]. Each needs containerd: with another runtime, k3s imports nothing. Talos has
    /// no shell.
    pub fn can_load_images(&self) -> bool {
        let runtime = self.runtime_version.as_str();
        self.distribution != Distribution::Talos && (runtime.is_empty() || runtime.starts_with("containerd://"))
    }

    /// Copies the default output of `deploy/image/archive` to this node, and loads it, if it [can](Self::can_load_images).
    pub fn load_command(&self, image: &str) -> Option<Command> {
        self.load_on(&quoted(&self.metadata.name), image).map(Command::verbatim)
    }

    /// The same for several nodes: one loop for all that load the image alike. It stops at the first failure.
    pub fn load_loops(nodes: &[&Self], image: &str) -> Vec<Command> {
        let mut alike: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for node in nodes {
            if let Some(body) = node.load_on("\"$node\"", image) {
                alike.entry(body).or_default().push(quoted(&node.metadata.name));
            }
        }

        let mut loops = Vec::new();
        for (body, names) in alike {
            loops.push(Command::verbatim(format!("(for node in {}; do {body} || exit; done)", names.join(" "))));
        }
        loops
    }

    /// `host` is a word of the shell.
    fn load_on(&self, host: &str, image: &str) -> Option<String> {
        if !self.can_load_images() {
            return None;
        }
        let ImageName { repository, tag, .. } = ImageName::parse(image);
        let copy = format!("{}-{}.tar", repository.rsplit('/').next().unwrap_or(repository), tag.unwrap_or("image"));
        let (file, ssh) = (remote_word(&copy), format!("ssh -t {host} sudo"));
        let install = |dir: &str| format!("{ssh} install -Dm644 {file} {}", remote_word(&format!("{dir}/{copy}")));
        let load = match self.distribution {
            Distribution::K3s => install(&self.images_directory("/var/lib/rancher/k3s")),
            Distribution::Rke2 => install(&self.images_directory("/var/lib/rancher/rke2")),
            Distribution::K0s => install("/var/lib/k0s/images"),
            Distribution::Other | Distribution::Talos => {
                // The containerd of MicroK8s has a socket of its own, and its wrapper sets the namespace.
                let ctr =
                    if self.metadata.labels.contains_key(MICROK8S_LABEL) { "microk8s ctr" } else { "ctr -n k8s.io" };
                let pin = format!("{ssh} {ctr} images label {} io.cri-containerd.pinned=pinned", remote_word(image));
                format!("{ssh} {ctr} images import {file} && {pin}")
            }
        };
        Some(format!("scp target/maint-image.tar {host}:{} && {load}", quoted(&copy)))
    }

    /// Where k3s or RKE2 imports images from. `default` is its default data directory.
    fn images_directory(&self, default: &str) -> String {
        format!("{}/agent/images", self.data_directory.as_deref().map_or(default, DataDirectory::path))
    }
}

/// Quotes an argument of `ssh` twice, because the remote shell parses the words again.
fn remote_word(text: &str) -> String {
    quoted(&quoted(text))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::{node, valid};

    fn node_with(kubelet: &str, runtime: &str, label: &str) -> Node {
        let mut document = node("n1");
        document["status"]["nodeInfo"]["kubeletVersion"] = json!(kubelet);
        document["status"]["nodeInfo"]["containerRuntimeVersion"] = json!(runtime);
        document["metadata"]["labels"][label] = json!("true");
        valid::<Node>(&[document]).named("n1").expect("a node").clone()
    }

    #[test]
    fn the_command_fits_the_runtime() {
        let rows = [
            ("v1.34.4+k3s1", "containerd://2.1.5-k3s1", "other", Some("/agent/images/")),
            ("v1.34.4+k3s1", "docker://28.1.1", "other", None),
            ("v1.34.4", "cri-o://1.34.0", "other", None),
            ("v1.34.4", "containerd://2.1.5", "other", Some("sudo ctr -n k8s.io images import")),
            ("v1.34.4", "containerd://1.7.27", MICROK8S_LABEL, Some("sudo microk8s ctr images import")),
        ];
        for (kubelet, runtime, label, expected) in rows {
            let command = node_with(kubelet, runtime, label).load_on("n1", "maint.invalid/maint:a");
            assert_eq!(command.is_some(), expected.is_some(), "{runtime}: {command:?}");
            assert!(command.unwrap_or_default().contains(expected.unwrap_or_default()), "{runtime} {label}");
        }
    }

    #[test]
    fn each_minor_version_has_its_own_first_release_that_needs_no_restart() {
        let rows = [("28.15", true), ("30.8", true), ("30.9", false), ("32.0", true), ("32.1", false), ("33.0", false)];
        for (version, restarts) in rows {
            assert_eq!(
                node_with(&format!("v1.{version}+k3s1"), "", "other").imports_only_at_start(),
                restarts,
                "{version}"
            );
        }
    }
}

//! The command that loads maint's image on a node. Every hint about it comes from here.

use std::collections::BTreeMap;

use super::{DataDirectory, Distribution, Node, patch_version};
use crate::command::Command;
use crate::facts::ImageName;
use crate::text::{quoted, sanitize};

/// The minor and patch version from which k3s and RKE2 watch their directory of images.
const WATCHES_IMAGES: (u16, u16) = (31, 5);

impl Node {
    /// Whether the service of k3s or RKE2 must restart after [`Self::load_command`].
    pub fn imports_only_at_start(&self) -> bool {
        matches!(self.distribution, Distribution::K3s | Distribution::Rke2)
            && self
                .minor_version()
                .zip(patch_version(&self.kubelet_version))
                .is_some_and(|version| version < WATCHES_IMAGES)
    }

    /// Copies the default output of `deploy/image/archive` to this node, and loads it. `None` for Talos, which cannot.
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
        let ImageName { repository, tag, .. } = ImageName::of(image);
        // The remote shell parses the words again.
        let word = |text: &str| quoted(&quoted(&sanitize(text)));
        let copy = format!("{}-{}.tar", repository.rsplit('/').next().unwrap_or(repository), tag.unwrap_or("image"));
        let (file, ssh) = (word(&copy), format!("ssh -t {host} sudo"));
        let install = |directory: &str| format!("{ssh} install -Dm644 {file} {}", word(&format!("{directory}/{copy}")));
        let in_data_directory = |default: &str| {
            install(&format!("{}/agent/images", self.data_directory.as_deref().map_or(default, DataDirectory::path)))
        };
        let load = match self.distribution {
            Distribution::K3s => in_data_directory("/var/lib/rancher/k3s"),
            Distribution::Rke2 => in_data_directory("/var/lib/rancher/rke2"),
            Distribution::K0s => install("/var/lib/k0s/images"),
            Distribution::Other => format!(
                "{ssh} ctr -n k8s.io images import {file} && {ssh} ctr -n k8s.io images label {} \
                 io.cri-containerd.pinned=pinned",
                word(image)
            ),
            Distribution::Talos => return None,
        };
        Some(format!("scp target/maint-image.tar {host}:{} && {load}", quoted(&copy)))
    }
}

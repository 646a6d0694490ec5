//! The command that loads maint's image on a node. Every hint about it comes from here.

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
        let (node, ImageName { repository, tag, .. }) = (&self.metadata.name, ImageName::of(image));
        // The remote shell parses the words again.
        let word = |text: &str| quoted(&quoted(&sanitize(text)));
        let copy = format!("{}-{}.tar", repository.rsplit('/').next().unwrap_or(repository), tag.unwrap_or("image"));
        let (file, ssh) = (word(&copy), format!("ssh -t {} sudo", quoted(node)));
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
        Some(Command::verbatim(format!("scp target/maint-image.tar {} && {load}", quoted(&format!("{node}:{copy}")))))
    }
}

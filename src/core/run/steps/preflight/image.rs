//! The image of a pod that a run needs on its node: whether the node can get it, and what to do if not.

use crate::config::Settings;
use crate::facts::{Facts, ImageName, Node};
use crate::run::effect::Preflight;

/// The image of one of maint's pods.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PodImage<'a> {
    /// Its full name.
    pub name: &'a str,
    /// The pod, for users.
    pod: &'static str,
    /// How to stop the kubelet from pulling an image that the node has, if it does.
    stop_pulling: Option<&'static str>,
    /// Whether maint's archive can replace a registry.
    is_own: bool,
}

impl<'a> PodImage<'a> {
    /// `None` if the pod has a user's image, or maint's own and these settings do not name it.
    pub fn for_preflight(pod: &Preflight, settings: &'a Settings) -> Option<Self> {
        let (configured, description) = match pod {
            Preflight::ActionPod => (&settings.action.pod.image, "the action pod"),
            Preflight::Sentinel(_) => (&settings.kured.sentinel.image, "the pod for kured's sentinel"),
            Preflight::Canary => (&settings.canary.image, "the canary"),
            Preflight::Host => (settings.image.as_ref()?, "the pod that examines the host"),
            Preflight::Pull { .. } => return None,
        };
        let name = [Some(configured), settings.image.as_ref()].into_iter().flatten().find(|name| !name.is_empty())?;
        // The canary sets its pull policy, and never pulls a local image.
        let is_always_pulled = *pod != Preflight::Canary && ImageName::parse(name).is_latest();
        let stop_pulling = is_always_pulled.then_some("give the image a tag other than `latest`");
        let needs_registry = *pod == Preflight::Canary && settings.canary.always_pull;
        let is_own = settings.image.as_ref() == Some(name) && !needs_registry;
        Some(Self { name, pod: description, stop_pulling, is_own })
    }

    /// Why the pod can start on no node, and the remedy.
    pub fn obstacle(&self) -> Option<(String, &'static str)> {
        let remedy = self.stop_pulling?;
        if !ImageName::parse(self.name).is_local() {
            return None;
        }
        Some((format!("{} always pulls image {}, which no registry can have", self.pod, self.name), remedy))
    }

    /// Whether the node cannot pull the image and seems to lack it. Only the preflight pod proves that it is missing.
    pub fn seems_missing_on(&self, node: &Node, facts: &Facts) -> bool {
        let image = ImageName::parse(self.name);
        image.is_local() && facts.seems_to_lack_image(node, &image)
    }

    /// What to do if a node cannot get the image.
    pub fn remedy(&self, node: &Node) -> String {
        let check = format!("check the name, the registry and the pull secret of image {}", self.name);
        match (ImageName::parse(self.name).is_local(), self.stop_pulling, node.load_command(self.name)) {
            (true, Some(remedy), _) => format!("no registry can have image {}, so {remedy}", self.name),
            (true, None, Some(command)) => format!("load the image's archive: {command}"),
            (true, None, None) => format!(
                "maint has no command to load an archive on {}, so push the image to a registry",
                node.metadata.name
            ),
            (false, None, Some(command)) if self.is_own => format!("{check}, or load its archive: {command}"),
            (false, ..) => check,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::facts::Distribution::{self, K0s, K3s, Other, Rke2, Talos};
    use crate::text::quoted;
    use Preflight::{ActionPod, Canary};

    fn node(distribution: Distribution) -> Node {
        let nodes = crate::testing::valid::<Node>(&[crate::testing::node("n1")]);
        Node { distribution, ..nodes.named("n1").expect("a node").clone() }
    }

    #[test]
    fn the_remedy_fits_the_image_and_the_node() {
        const LOCAL: &str = "maint.invalid/maint:a";
        let on_k3s = "archive: scp target/maint-image.tar n1:maint-a.tar && ssh -t n1 sudo install -Dm644 maint-a.tar \
                      /var/lib/rancher/k3s/agent/images/maint-a.tar";
        let twice = quoted(&quoted("/var/lib/k0s/images/maint-$(a).tar"));
        // The pod, its image, the node, whether the pod can never start, and the end of the remedy.
        let rows = [
            (ActionPod, LOCAL, K3s, false, on_k3s),
            (ActionPod, LOCAL, Rke2, false, " /var/lib/rancher/rke2/agent/images/maint-a.tar"),
            (ActionPod, LOCAL, K0s, false, " /var/lib/k0s/images/maint-a.tar"),
            (ActionPod, LOCAL, Other, false, "label maint.invalid/maint:a io.cri-containerd.pinned=pinned"),
            (ActionPod, LOCAL, Talos, false, "push the image to a registry"),
            (ActionPod, "maint.invalid/maint:$(a)", K0s, false, twice.as_str()),
            (ActionPod, "maint.invalid/maint", K3s, true, "a tag other than `latest`"),
            (ActionPod, "registry.example/maint:a", K3s, false, on_k3s),
            (Canary, LOCAL, K3s, false, on_k3s),
            (Canary, "maint.invalid/maint", K3s, false, ".tar"),
            (Canary, "registry.example/maint:a", K3s, false, "pull secret of image registry.example/maint:a"),
        ];
        for (pod, name, distribution, never_starts, end) in rows {
            let mut settings = Settings { image: Some(name.to_owned()), ..Settings::default() };
            settings.canary.always_pull = true;
            let image = PodImage::for_preflight(&pod, &settings).expect("an image");
            assert_eq!(image.obstacle().is_some(), never_starts, "{pod:?} {name}");
            let remedy = image.remedy(&node(distribution));
            assert!(crate::text::command::plain(&remedy).ends_with(end), "{remedy}");
        }
        let mut settings = Settings::default();
        "busybox:1".clone_into(&mut settings.action.pod.image);
        let remedy = PodImage::for_preflight(&ActionPod, &settings).expect("an image").remedy(&node(K3s));
        assert!(remedy.ends_with("pull secret of image busybox:1"), "{remedy}");
        assert_eq!(PodImage::for_preflight(&Canary, &Settings::default()), None);
    }
}

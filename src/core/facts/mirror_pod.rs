//! Mirror pods, which represent static pods in the API.

use super::source::{Namespaces, Source, SourceSpec};
use super::{Fields, Malformed, OwnerReference, Pod};
use crate::api::SourceId;

/// An entry of a pod list, retained only if it is a mirror pod. The API cannot select mirror pods, so others are
/// dropped while decoding.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MirrorPod(pub Option<Box<Pod>>);

impl MirrorPod {
    /// The namespace and label that kubeadm, RKE2 and Talos give the static pods of the control plane.
    pub const CONTROL_PLANE_SELECTION: (&'static str, &'static str) = ("kube-system", "tier=control-plane");
    /// The source for those pods. [`crate::gates::follow_up`] narrows it.
    pub const CONTROL_PLANE: SourceSpec = SourceSpec { id: SourceId::ControlPlanePods, ..Self::SPEC };
}

impl Source for MirrorPod {
    const SPEC: SourceSpec =
        SourceSpec { id: SourceId::StaticPods, namespaces: Namespaces::All, label_selector: None, ..Pod::SPEC };

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let metadata = root.object("metadata")?;
        let is_owned_by_node =
            OwnerReference::list(&metadata)?.iter().any(|owner| owner.controller && owner.kind == "Node");
        if !is_owned_by_node && !metadata.string_map("annotations")?.contains_key(Pod::MIRROR_ANNOTATION) {
            return Ok(Self(None));
        }
        let pod = Pod::decode(root)?;
        if !pod.is_static() {
            return Ok(Self(None));
        }
        root.object("spec")?.str("nodeName")?;
        Ok(Self(Some(Box::new(pod))))
    }
}

impl Pod {
    /// Whether the pod represents a static pod.
    ///
    /// Anyone who may create pods can set the annotation and the owner of a mirror pod. But a kubelet reports a status
    /// for a pod with that annotation only if it has the static pod (`HandlePodAdditions`), and the annotation cannot
    /// be added later. So a pod outside `kube-system` also needs that status.
    pub fn is_static(&self) -> bool {
        let is_owned_by_node = self.is_controlled_by("Node");
        if [MirrorPod::CONTROL_PLANE_SELECTION.0, ""].contains(&self.metadata.namespace.as_str()) {
            return self.mirror || is_owned_by_node;
        }
        let is_reported = self.started.is_some() || self.conditions.iter().any(|condition| condition.kind == "Ready");
        self.mirror && is_owned_by_node && is_reported
    }
}

//! The tool that applies an object, and so can undo a change that is made in the cluster.

use std::fmt;

use super::{Fields, Malformed};
use crate::api::names::LABELS_FLUX;
use crate::text::sanitize;

/// What applies an object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Manager {
    /// An object of Flux.
    Flux {
        /// `Kustomization` or `HelmRelease`.
        kind: &'static str,
        /// Its name.
        name: String,
    },
    /// An Application of Argo CD.
    ArgoCd,
    /// The Helm release of this name. Only its next upgrade applies the object again.
    Helm(String),
}

impl Manager {
    /// The annotation with which Argo CD tracks an object, unless it uses a label.
    pub const ARGO_ANNOTATION: &'static str = "argocd.argoproj.io/tracking-id";
    /// The annotation that names the Helm release of an object.
    pub const HELM_ANNOTATION: &'static str = "meta.helm.sh/release-name";

    /// Finds it from the labels and annotations of an object.
    pub fn find(label: impl Fn(&str) -> Option<String>, annotation: impl Fn(&str) -> Option<String>) -> Option<Self> {
        for (kind, key) in ["Kustomization", "HelmRelease"].into_iter().zip(LABELS_FLUX) {
            if let Some(name) = label(key) {
                return Some(Self::Flux { kind, name });
            }
        }
        if label("argocd.argoproj.io/instance").is_some() || annotation(Self::ARGO_ANNOTATION).is_some() {
            return Some(Self::ArgoCd);
        }
        annotation(Self::HELM_ANNOTATION).map(Self::Helm)
    }

    /// Reads it from a document.
    pub(super) fn decode(root: &Fields<'_>) -> Result<Option<Box<Self>>, Malformed> {
        let metadata = root.object("metadata")?;
        let (labels, annotations) = (metadata.string_map("labels")?, metadata.string_map("annotations")?);
        Ok(Self::find(|key| labels.get(key).cloned(), |key| annotations.get(key).cloned()).map(Box::new))
    }

    /// Says where to make a `change` of an object so that it lasts.
    pub fn advice(&self, object: &str, change: &str) -> String {
        let place = match self {
            Self::Flux { kind: "HelmRelease", .. } | Self::Helm(_) => "through the chart's values",
            Self::Flux { .. } | Self::ArgoCd => "in Git",
        };
        format!("{self} applies {object}, and can undo the command: {change} {place}")
    }
}

impl fmt::Display for Manager {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Flux { kind, name } => write!(f, "Flux's {kind} {}", sanitize(name)),
            Self::ArgoCd => f.write_str("Argo CD's Application"),
            Self::Helm(release) => write!(f, "Helm release {}", sanitize(release)),
        }
    }
}

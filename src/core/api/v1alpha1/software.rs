//! The software that a node runs, and whether it is newer than another.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::MaintenanceStatus;
use crate::api::POWER_OFF_SCOPE;
use crate::api::host::{is_newer_program, newer_kernel};

/// What a node runs below its pods. An empty field is unknown.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Software {
    /// The label `kubernetes.io/arch`.
    pub architecture: String,
    /// The kernel's release.
    pub kernel: String,
    /// The kubelet's version.
    pub kubelet: String,
    /// The container runtime with its version.
    pub runtime: String,
}

/// A kernel that may have broken a node or its workloads.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SuspectedKernel {
    /// The node.
    pub node: String,
    /// The kernel's release.
    pub kernel: String,
    /// The workload that has failed on it, as `Kind namespace/name`. Empty if the node did not come back.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub workload: String,
}

impl MaintenanceStatus {
    /// The kernel that the run gives cause to suspect. `node` and `scope` are those of the run.
    pub fn suspected_kernel(&self, node: &str, scope: &str) -> Option<SuspectedKernel> {
        if self.failed_on.is_some() || !self.was_not_back || scope == POWER_OFF_SCOPE {
            return self.failed_on.clone();
        }

        // A run that was cancelled while its node was down has not seen it return.
        let (host, record) = (self.host.as_ref()?, self.node.as_ref()?);
        let running = if record.kernel_after.is_empty() { &record.kernel_before } else { &record.kernel_after };
        // The node has not tried a kernel that was installed after the first report.
        let report = host.before.as_ref().or(host.after.as_ref())?;
        let kernel = newer_kernel(running, [report.newer_kernel.as_str()]).map(|_| &report.newer_kernel)?;
        Some(SuspectedKernel { node: node.to_owned(), kernel: kernel.to_owned(), workload: String::new() })
    }

    /// What the node ran at the start of the run. Its workloads are known to work on that.
    pub fn software_before(&self) -> Software {
        let Some(node) = &self.node else { return Software::default() };
        Software {
            architecture: node.architecture.clone(),
            kernel: node.kernel_before.clone(),
            kubelet: node.kubelet_before.clone(),
            runtime: node.runtime_before.clone(),
        }
    }
}

/// A part of a node's software that differs from that of another node, or of an earlier time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Difference {
    /// As in `kernel`.
    pub part: &'static str,
    pub own: String,
    pub other: String,
    /// Whether an update explains it. The other node may then get the same.
    pub is_update: bool,
}

impl Difference {
    fn between(part: &'static str, own: &str, other: &str, is_update: bool) -> Option<Self> {
        if own.is_empty() || other.is_empty() || own == other {
            return None;
        }
        Some(Self { part, own: own.to_owned(), other: other.to_owned(), is_update })
    }
}

impl Software {
    /// Whether it has a newer kernel of the same flavor, a newer kubelet or a newer runtime.
    pub(crate) fn is_newer_than(&self, other: &Self) -> bool {
        self.differences(other).any(|difference| difference.is_update)
    }

    /// What best explains that a pod works only on `other`. An image for another architecture fails on any version.
    pub(crate) fn difference_from(&self, other: &Self) -> Option<Difference> {
        self.differences(other).min_by_key(|difference| (difference.part != "architecture", !difference.is_update))
    }

    fn differences(&self, other: &Self) -> impl Iterator<Item = Difference> {
        // Ubuntu's kernels have the same names on all architectures.
        let architecture = Difference::between("architecture", &self.architecture, &other.architecture, false);
        let is_newer_kernel = architecture.is_none() && newer_kernel(&other.kernel, [self.kernel.as_str()]).is_some();
        let all = [
            architecture,
            Difference::between("kernel", &self.kernel, &other.kernel, is_newer_kernel),
            Difference::between(
                "kubelet",
                &self.kubelet,
                &other.kubelet,
                is_newer_program(&self.kubelet, &other.kubelet),
            ),
            Difference::between(
                "runtime",
                &self.runtime,
                &other.runtime,
                is_newer_program(&self.runtime, &other.runtime),
            ),
        ];
        all.into_iter().flatten()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn software_is_newer_only_after_an_update() {
        type Row = (fn(&mut Software), Option<(&'static str, bool)>, bool);
        let rows: [Row; 12] = [
            (|_| {}, None, false),
            (|new| *new = Software::default(), None, false),
            (|new| new.kernel = "6.8.0-100-generic".into(), Some(("kernel", true)), true),
            (|new| new.kernel = "6.8.0-85-generic".into(), Some(("kernel", false)), false),
            (|new| new.kernel = "6.12.47+rpt-rpi-v8".into(), Some(("kernel", false)), false),
            (|new| new.kubelet = "v1.34.3+k3s2".into(), Some(("kubelet", true)), true),
            (|new| new.kubelet = "v1.33.10+k3s1".into(), Some(("kubelet", false)), false),
            (|new| new.runtime = "containerd://2.1.5-k3s1".into(), Some(("runtime", true)), true),
            (|new| new.runtime = "docker://28.0.1".into(), Some(("runtime", false)), false),
            (
                |new| (new.kernel, new.kubelet) = ("6.8.0-85-generic".into(), "v1.35.0+k3s1".into()),
                Some(("kubelet", true)),
                true,
            ),
            (
                |new| (new.architecture, new.kernel) = ("arm64".into(), "6.8.0-100-generic".into()),
                Some(("architecture", false)),
                false,
            ),
            (
                |new| (new.architecture, new.kubelet) = ("arm64".into(), "v1.35.0+k3s1".into()),
                Some(("architecture", false)),
                true,
            ),
        ];
        let old = Software {
            architecture: "amd64".into(),
            kernel: "6.8.0-90-generic".into(),
            kubelet: "v1.34.3+k3s1".into(),
            runtime: "containerd://1.7.29-k3s1".into(),
        };
        for (change, expected, is_newer) in rows {
            let mut new = old.clone();
            change(&mut new);
            let found = new.difference_from(&old).map(|difference| (difference.part, difference.is_update));
            assert_eq!((found, new.is_newer_than(&old)), (expected, is_newer), "{new:?}");
        }
    }
}

//! The result of the pod that examines a host, for a run and for the monitor.

use jiff::Timestamp;

use crate::api::v1alpha1::{ActionFailure, HostReport};
use crate::facts::{Node, Pod, PodPhase};
use crate::run::actions::failure;
use crate::text::duration;

/// How an examination has ended.
pub(crate) enum Examined {
    Report(Box<HostReport>),
    /// This installation cannot examine this host, whatever its state.
    Impossible(String),
    Failed(String),
}

impl Examined {
    /// How long one examination may take.
    pub(crate) const TIMEOUT_SECONDS: i64 = 120;

    /// `None` while the pod has not ended.
    pub(crate) fn of_pod(pod: &Pod, node: &Node, now: Timestamp) -> Option<Self> {
        if let Some(failure) = failure::of_pod(pod, now) {
            return Some(Self::of_failure(&failure));
        }
        // The report is there a second or two before the phase, for which the kubelet first removes the pod's sandbox.
        let output = pod.diagnosis.as_ref().map_or("", |diagnosis| &diagnosis.output);
        if pod.phase != PodPhase::Succeeded && output.is_empty() {
            return None;
        }

        Some(match serde_json::from_str::<HostReport>(output).map(HostReport::bounded) {
            Err(_) => Self::Failed("its pod ended without a report".to_owned()),
            Ok(report) if !report.unsupported.is_empty() => Self::Impossible(report.unsupported),
            Ok(report) if report.boot_id != node.boot_id => Self::Failed("the report is of another boot".to_owned()),
            Ok(report) => Self::Report(Box::new(report)),
        })
    }

    pub(super) fn of_failure(failure: &ActionFailure) -> Self {
        match failure.exit_code {
            // The codes are those of a container runtime that cannot run the program.
            None | Some(126..=128 | 255) => Self::Failed(format!("its pod could not start: {failure}")),
            Some(_) => Self::Failed(format!("its pod failed with {failure}")),
        }
    }

    /// The result of an examination that has timed out.
    pub(crate) fn late(node: &Node) -> Self {
        let what = if node.is_ready() { "its pod did not finish" } else { "the node did not become Ready" };
        Self::Failed(format!("{what} within {}", duration(Self::TIMEOUT_SECONDS)))
    }
}

//! The errors of a pod that do not pass by themselves.

use jiff::Timestamp;

use super::{Patience, is_failing, keeps_crashing};
use crate::facts::{Cause, Pod, PodPhase};

/// What keeps a pod from working.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fault {
    Image,
    Configuration,
    Crash,
    /// It has been running without being Ready for longer than a slow start takes.
    Unready,
}

impl Fault {
    /// How long a pod is given before its error counts as lasting. The kubelet has tried several times by then.
    pub(crate) const LASTING_SECONDS: i64 = 90;
    /// How long a pod may still crash after what it depends on has returned.
    const RECONNECT_SECONDS: i64 = 30;

    pub(crate) fn find(pod: &Pod, now: Timestamp) -> Option<Self> {
        Self::with_patience(pod, now, Patience::DEFAULT)
    }

    pub(crate) fn with_patience(pod: &Pod, now: Timestamp, patience: Patience) -> Option<Self> {
        let waiting = pod.diagnosis.as_ref().and_then(|diagnosis| Some(diagnosis.waiting.as_ref()?.reason.as_str()));
        match waiting {
            Some(reason) if Cause::is_about_image(reason) => Some(Self::Image),
            Some("CreateContainerConfigError" | "CreateContainerError") => Some(Self::Configuration),
            Some("CrashLoopBackOff") => Some(Self::Crash),
            _ if keeps_crashing(pod, now, patience) => Some(Self::Crash),
            _ if pod.phase == PodPhase::Running && is_failing(pod, now) => Some(Self::Unready),
            _ => None,
        }
    }

    /// The pod's fault, unless the absence of something else explains it. `returned` says when the last thing has returned
    /// that the pod may depend on, and is `None` while one is still away.
    pub(crate) fn own(pod: &Pod, now: Timestamp, returned: impl FnOnce() -> Option<Timestamp>) -> Option<Self> {
        let fault = Self::find(pod, now)?;
        let failed_at = match fault {
            Self::Image | Self::Configuration => return Some(fault),
            Self::Crash => super::Crash::latest_in(pod).map(|crash| crash.at),
            Self::Unready => Some(now),
        };
        let reconnected = crate::api::after(returned()?, Self::RECONNECT_SECONDS);
        failed_at.is_none_or(|failed| failed >= reconnected).then_some(fault)
    }
}

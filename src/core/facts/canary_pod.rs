//! The pods in the canary's namespace, with their phase and termination message.

use super::pod::Messages;
use super::source::{Namespaces, Source, SourceSpec};
use super::{Cause, Diagnosis, Fields, Malformed, Metadata, Pod, PodPhase};
use crate::api::{Lenient, SourceId, names};

/// A pod in the canary's namespace.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CanaryPod {
    /// Name, uid, annotations, deletion.
    pub metadata: Metadata,
    /// `status.phase`
    pub phase: Lenient<PodPhase>,
    /// The container's termination message. Empty until it terminates.
    pub output: String,
    /// The container's exit code, once it has terminated.
    pub exit_code: Option<i64>,
    /// The reasons and messages of the pod and its container, which explain why it is waiting or has ended.
    pub reasons: Vec<String>,
    /// The same by cause, for a pod that pulls an image.
    pub diagnosis: Option<Box<Diagnosis>>,
}

impl CanaryPod {
    /// Why the kubelet did not admit the pod, such as `OutOfpods`. It reports no container of such a pod.
    pub fn refusal(&self) -> Option<&Cause> {
        let diagnosis = self.diagnosis.as_deref()?;
        let has_container = self.exit_code.is_some() || diagnosis.exit.is_some() || diagnosis.waiting.is_some();
        let is_refused = self.phase == PodPhase::Failed && !has_container;
        diagnosis.ended.as_ref().filter(|cause| is_refused && cause.reason != "DeadlineExceeded")
    }
}

impl Source for CanaryPod {
    const SPEC: SourceSpec = SourceSpec {
        id: SourceId::CanaryPods,
        namespaces: Namespaces::These(&[names::CANARY]),
        label_selector: None,
        ..Pod::SPEC
    };

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let status = root.object("status")?;
        let (mut waiting, mut terminated) = (None, None);
        for container in status.objects("containerStatuses")? {
            // Admission webhooks might have injected other containers.
            if container.str("name")? == names::CANARY
                && let Some(state) = container.optional_object("state")?
            {
                (waiting, terminated) = (state.optional_object("waiting")?, state.optional_object("terminated")?);
            }
        }
        // A snapshot passes every pod to this decoder.
        let metadata = Metadata::decode(root)?;
        let own_status = if metadata.namespace == names::CANARY { Some(&status) } else { None };
        let mut reasons = Vec::new();
        for part in own_status.into_iter().chain(&waiting).chain(&terminated) {
            for key in ["reason", "message"] {
                reasons.extend(part.optional_str(key)?.map(str::to_owned));
            }
        }
        let exit_code = terminated.as_ref().map_or(Ok(None), |terminated| terminated.optional_i64("exitCode"))?;
        let output = terminated.map_or(Ok(None), |terminated| terminated.optional_str("message"))?;
        Ok(Self {
            metadata,
            phase: status.optional_str("phase")?.unwrap_or_default().into(),
            output: output.unwrap_or_default().to_owned(),
            exit_code,
            reasons,
            // A pod that pulls has an application's image.
            diagnosis: Diagnosis::decode(&status, Messages::Never)?,
        })
    }
}

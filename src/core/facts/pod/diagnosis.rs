//! What the kubelet reports about a pod that does not run, or that has failed before.
//!
//! What a container has written can hold secrets, and maint's messages reach people who may not read that pod. It is therefore
//! read only from maint's own pods. The runtime's errors can quote a command line, so a message is read only for the reasons
//! that are known to be safe.

use std::fmt;

use jiff::Timestamp;

use crate::api::names;
use crate::facts::{Fields, Malformed, Metadata};

/// Waiting reasons of a container that is starting normally.
const STARTING: &[&str] = &["", "ContainerCreating", "PodInitializing"];
/// The reasons whose messages the kubelet words from names and numbers alone, apart from those about images.
#[rustfmt::skip]
const SAFE_REASONS: [&str; 7] = [
    "CreateContainerConfigError", "DeadlineExceeded", "Evicted", "NodeAffinity", "NodeShutdown", "TaintToleration", "Terminated",
];

/// Which termination messages of a pod are read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::facts) enum Messages {
    Never,
    OfFailures,
    All,
}

impl Messages {
    /// Anyone can set these labels, so only code that has found a pod in maint's namespaces may show its messages.
    pub(in crate::facts) fn for_pod(pod: &Metadata) -> Self {
        let label = |key| pod.labels.get(key).map(String::as_str);
        let (name_label, service) = names::LABEL_OWN_PODS;
        // A hook runs the user's program.
        let is_step = label("app.kubernetes.io/managed-by") == Some("maint") && label("maint.dev/hook").is_none();

        if label("maint.dev/action") == Some("preflight") {
            Self::All
        } else if is_step || label(name_label) == Some(service) {
            Self::OfFailures
        } else {
            Self::Never
        }
    }
}

/// The causes in a pod's status.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Diagnosis {
    /// Why the kubelet rejected or ended the pod, such as `DeadlineExceeded`.
    pub ended: Option<Cause>,
    /// When the last container of such a pod finished, with any exit code.
    pub ended_at: Option<Timestamp>,
    /// Why a container cannot start, such as `ImagePullBackOff`.
    pub waiting: Option<Cause>,
    /// The latest exit of a container with a code other than 0.
    pub exit: Option<Exit>,
    /// The init container that cannot start or keeps failing, if one does.
    pub init_container: Option<String>,
    /// The termination message of a preflight pod that has succeeded. Empty for other pods.
    pub output: String,
}

/// A reason with its message.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Cause {
    /// `reason`
    pub reason: String,
    /// `message`
    pub message: String,
}

/// A container's `terminated` state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Exit {
    /// `exitCode`
    pub code: i64,
    /// The reason, and for a pod of maint the termination message.
    pub cause: Cause,
    /// `finishedAt`
    pub at: Option<Timestamp>,
    /// `startedAt`
    pub started: Option<Timestamp>,
    /// Whether the container is running again.
    pub has_restarted: bool,
}

impl Exit {
    /// Whether the runtime did not observe the exit, because the node went down. It dates such an exit at its own start.
    pub fn is_by_node(&self) -> bool {
        self.cause.reason == "Unknown"
    }

    /// Whether the container has ended on SIGTERM, with which a user or the kubelet stops it.
    pub const fn is_on_request(&self) -> bool {
        self.code == 128 + 15
    }
}

impl Diagnosis {
    /// Reads a pod's `status`. Most pods have nothing to report.
    pub(in crate::facts) fn decode(status: &Fields<'_>, messages: Messages) -> Result<Option<Box<Self>>, Malformed> {
        let cause = Cause::if_safe(status, messages)?;
        let ended = if cause.reason.is_empty() { None } else { Some(cause) };
        let mut found = Self { ended, ..Self::default() };
        for container in status.objects("initContainerStatuses")? {
            found.add_container(&container, messages)?;
            if found.init_container.is_none() && is_failing(&container)? {
                found.init_container = container.optional_str("name")?.map(str::to_owned);
            }
        }

        // The other containers wait for that one, and their exits are older.
        if found.init_container.is_none() {
            for container in status.objects("containerStatuses")? {
                found.add_container(&container, messages)?;
            }
        }
        Ok((found != Self::default()).then(|| Box::new(found)))
    }

    fn add_container(&mut self, container: &Fields<'_>, messages: Messages) -> Result<(), Malformed> {
        let current = container.object_or_empty("state")?;
        self.add(&current, false, messages)?;
        match container.optional_object("lastState")? {
            Some(last) => self.add(&last, current.optional_object("running")?.is_some(), messages),
            None => Ok(()),
        }
    }

    fn add(&mut self, state: &Fields<'_>, has_restarted: bool, messages: Messages) -> Result<(), Malformed> {
        if let Some(waiting) = state.optional_object("waiting")?
            && self.waiting.is_none()
        {
            let cause = Cause::if_safe(&waiting, messages)?;
            if !STARTING.contains(&cause.reason.as_str()) {
                self.waiting = Some(cause);
            }
        }
        if let Some(terminated) = state.optional_object("terminated")? {
            let (code, at) =
                (terminated.optional_i64("exitCode")?.unwrap_or(0), terminated.optional_time("finishedAt")?);
            if self.ended.is_some() {
                self.ended_at = self.ended_at.max(at);
            }
            if code != 0 && self.exit.as_ref().is_none_or(|known| at > known.at) {
                let started = terminated.optional_time("startedAt")?;
                let cause = match messages {
                    Messages::Never => Cause::without_message(&terminated)?,
                    Messages::OfFailures | Messages::All => Cause::decode(&terminated)?,
                };
                self.exit = Some(Exit { code, cause, at, started, has_restarted });
            }
            if code == 0 && messages == Messages::All {
                self.output = Cause::decode(&terminated)?.message;
            }
        }
        Ok(())
    }
}

/// Whether a container cannot start, or has just exited with an error that it has caused itself.
fn is_failing(container: &Fields<'_>) -> Result<bool, Malformed> {
    let state = container.object_or_empty("state")?;
    if let Some(waiting) = state.optional_object("waiting")? {
        return Ok(!STARTING.contains(&waiting.optional_str("reason")?.unwrap_or_default()));
    }
    let Some(exit) = state.optional_object("terminated")? else { return Ok(false) };
    Ok(exit.optional_i64("exitCode")?.is_some_and(|code| code != 0) && exit.optional_str("reason")? != Some("Unknown"))
}

impl Cause {
    /// Whether a container waits with this reason because the kubelet cannot get its image
    /// (`pkg/kubelet/images/types.go`, and the errors of the CRI).
    pub fn is_about_image(reason: &str) -> bool {
        matches!(
            reason,
            "ErrImagePull"
                | "ImagePullBackOff"
                | "ErrImageNeverPull"
                | "InvalidImageName"
                | "RegistryUnavailable"
                | "SignatureValidationFailed"
        )
    }

    fn decode(fields: &Fields<'_>) -> Result<Self, Malformed> {
        let text = |key| Ok(fields.optional_str(key)?.unwrap_or_default().to_owned());
        Ok(Self { reason: text("reason")?, message: text("message")? })
    }

    fn if_safe(fields: &Fields<'_>, messages: Messages) -> Result<Self, Malformed> {
        let reason = fields.optional_str("reason")?.unwrap_or_default();
        // The kubelet rejects a pod with a reason such as `OutOfcpu`.
        let is_safe = Self::is_about_image(reason) || SAFE_REASONS.contains(&reason) || reason.starts_with("OutOf");
        // maint gives its own pods no secret and no hook, but a webhook can add one.
        let is_own = messages != Messages::Never && reason != "PostStartHookError";
        if !is_safe && !is_own {
            return Self::without_message(fields);
        }

        // A registry can redirect to a signed URL.
        let cause = Self::decode(fields)?;
        Ok(Self { message: crate::text::redact_urls(&cause.message), ..cause })
    }

    fn without_message(fields: &Fields<'_>) -> Result<Self, Malformed> {
        Ok(Self { reason: fields.optional_str("reason")?.unwrap_or_default().to_owned(), message: String::new() })
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match crate::text::excerpt(&self.message).as_str() {
            "" => f.write_str(&self.reason),
            message => write!(f, "{} ({message})", self.reason),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::facts::{Item, Pod, Source as _};

    #[test]
    fn what_a_container_has_written_is_read_only_from_a_pod_of_maint_and_is_in_no_reason() {
        let ended = json!({"terminated": {"exitCode": 1, "reason": "Error", "message": "password=hunter2"}});
        let states = [
            ended.clone(),
            json!({"running": {}}),
            json!({"waiting": {"reason": "CrashLoopBackOff"}}),
            json!({"waiting": {"reason": "PostStartHookError", "message": "login hunter2: denied"}}),
        ];
        let owners = [
            (json!({"app": "api"}), false),
            (json!({"app.kubernetes.io/managed-by": "maint", "maint.dev/hook": "flush"}), false),
            (json!({"app.kubernetes.io/managed-by": "maint"}), true),
            (json!({"app.kubernetes.io/name": "maint"}), true),
        ];
        for (labels, is_read) in &owners {
            for list in ["containerStatuses", "initContainerStatuses"] {
                for state in &states {
                    let status =
                        json!({"phase": "Running", list: [{"restartCount": 1, "state": state, "lastState": ended}]});
                    let document = json!({"metadata": {"name": "a", "labels": labels}, "spec": {}, "status": status});
                    let Item::Valid(pod) = Pod::item(&document) else { panic!("a valid pod") };
                    assert_eq!(format!("{pod:?}").contains("hunter2"), *is_read, "{document}");
                    assert!(!pod.not_ready_reason().contains("hunter2"), "{document}");
                }
            }
        }
    }

    #[test]
    fn a_failing_init_container_is_named_and_the_runtime_is_not_quoted() {
        let last = json!({"terminated": {"exitCode": 1, "reason": "Error"}});
        let rows = [
            (json!({"reason": "CrashLoopBackOff"}), "init container copy: CrashLoopBackOff, exit code 1: Error"),
            (
                json!({"reason": "RunContainerError", "message": "exec: login hunter2"}),
                "init container copy: RunContainerError",
            ),
            (
                json!({"reason": "ErrImagePull", "message": "https://store/blob?signature=hunter2"}),
                "init container copy: ErrImagePull (https://store/blob?REDACTED)",
            ),
        ];
        for (waiting, expected) in rows {
            let init = json!([{"name": "copy", "restartCount": 3, "state": {"waiting": waiting}, "lastState": last}]);
            let status = json!({"phase": "Pending", "initContainerStatuses": init});
            let document = json!({"metadata": {"name": "a"}, "spec": {}, "status": status});
            let Item::Valid(pod) = Pod::item(&document) else { panic!("a valid pod") };
            assert_eq!(pod.not_ready_reason(), expected);
        }
    }

    #[test]
    fn an_exit_that_only_records_a_power_cut_is_no_cause() {
        const NOT_STARTED: &str = "its containers have not started; see `kubectl -n home describe pod vault-0`";
        const UNREADY: &str = "Running, but its readiness checks do not pass";
        let cut = json!({"terminated": {"exitCode": 255, "reason": "Unknown"}});
        let crash = json!({"terminated": {"exitCode": 255, "reason": "Error"}});
        let waiting = |reason: &str| json!({"waiting": {"reason": reason}});
        let rows = [
            ("Running", json!({"running": {}}), cut.clone(), UNREADY.to_owned()),
            ("Running", json!({"running": {}}), crash.clone(), format!("{UNREADY}; last exit code 255: Error")),
            ("Running", cut.clone(), json!({}), NOT_STARTED.to_owned()),
            ("Running", waiting("ContainerCreating"), cut.clone(), NOT_STARTED.to_owned()),
            ("Running", waiting("ContainerCreating"), crash, "last exit code 255: Error".to_owned()),
            ("Running", waiting("CrashLoopBackOff"), cut, "CrashLoopBackOff".to_owned()),
            ("Pending", waiting("ContainerCreating"), json!({}), NOT_STARTED.to_owned()),
        ];
        for (phase, state, last, expected) in rows {
            let containers = json!([{"restartCount": 1, "state": state, "lastState": last}]);
            let status = json!({"phase": phase, "containerStatuses": containers});
            let metadata = json!({"name": "vault-0", "namespace": "home"});
            let document = json!({"metadata": metadata, "spec": {"nodeName": "n1"}, "status": status});
            let Item::Valid(pod) = Pod::item(&document) else { panic!("a valid pod") };
            assert_eq!(crate::text::command::plain(&pod.not_ready_reason()), expected, "{document}");
        }
    }
}

//! kured's flags, each with its type, default, first version and Helm chart value.
//!
//! Sources: `cmd/kured/main.go` of each release up to 1.23.0, and `values.yaml` of chart 6.1.0. A flag without a chart
//! value is set under `extraArgs`. The chart sets the DaemonSet's name and namespace itself.

use super::version::Version;

crate::api::names! {
    /// A flag of kured 1.23.0.
    Flag, "kured flag", {
        /// Interval between reboot checks, and between retries.
        ///
        /// Honored, reported: It must [fit the hand-over](../reasons/KuredPeriodTooLong.md).
        Period = "period",
        /// Namespace of the DaemonSet that carries the lock.
        ///
        /// Honored: maint uses the same lock. A [manual lock](../reasons/KuredLockHeld.md) stops every run.
        DsNamespace = "ds-namespace",
        /// Name of the DaemonSet that carries the lock.
        ///
        /// Honored: maint uses the same lock. A [manual lock](../reasons/KuredLockHeld.md) stops every run.
        DsName = "ds-name",
        /// Key of the annotation with the lock.
        ///
        /// Honored: maint uses the same lock. A [manual lock](../reasons/KuredLockHeld.md) stops every run.
        LockAnnotation = "lock-annotation",
        /// The Prometheus to query for alerts before taking the lock. Empty disables the query.
        ///
        /// Replaced: It points at maint. The earlier server goes into
        /// [`[kured] prometheus`](../reasons/KuredAlertActive.md), where `maint init` puts it.
        PrometheusUrl = "prometheus-url",
        /// Regular expression for alert names to ignore.
        ///
        /// Replaced, reported: Every alert blocks that is not in `[kured] ignore_alerts`. A filter that
        /// [hides maint's answer](../reasons/KuredFilterHidesAnswer.md) blocks.
        AlertFilterRegexp = "alert-filter-regexp",
        /// The file whose presence requests a reboot.
        ///
        /// Honored: `maint reboot` creates that file.
        RebootSentinel = "reboot-sentinel",
        /// Slack webhook for notifications. Deprecated.
        ///
        /// Honored: kured sends its own messages, except the one for an uncordon, which it leaves to maint.
        SlackHookUrl = "slack-hook-url",
        /// User name for Slack notifications.
        ///
        /// Honored: kured sends its own messages, except the one for an uncordon, which it leaves to maint.
        SlackUsername = "slack-username",
        /// Selector for pods that block the reboot of their node.
        ///
        /// Honored: A [matching pod](../reasons/KuredBlockingPod.md) keeps an unattended run from starting, with any
        /// action, and is not evicted.
        BlockingPodSelector = "blocking-pod-selector",
        /// Channel for Slack notifications.
        ///
        /// Honored: kured sends its own messages, except the one for an uncordon, which it leaves to maint.
        SlackChannel = "slack-channel",
        /// Days of the reboot window.
        ///
        /// Honored, reported: kured reboots only in its own window, so a run with action `kured`
        /// [needs both](../reasons/KuredWindowTooNarrow.md).
        RebootDays = "reboot-days",
        /// Start of the reboot window.
        ///
        /// Honored, reported: kured reboots only in its own window, so a run with action `kured`
        /// [needs both](../reasons/KuredWindowTooNarrow.md).
        StartTime = "start-time",
        /// End of the reboot window.
        ///
        /// Honored, reported: kured reboots only in its own window, so a run with action `kured`
        /// [needs both](../reasons/KuredWindowTooNarrow.md).
        EndTime = "end-time",
        /// Time zone of the reboot window.
        ///
        /// Honored, reported: kured reboots only in its own window, so a run with action `kured`
        /// [needs both](../reasons/KuredWindowTooNarrow.md).
        TimeZone = "time-zone",
        /// Time after which the lock expires.
        ///
        /// Honored, reported: The lock can expire while its node is down.
        LockTtl = "lock-ttl",
        /// Notification text for a drain.
        ///
        /// Honored: kured sends its own messages, except the one for an uncordon, which it leaves to maint.
        MessageTemplateDrain = "message-template-drain",
        /// Notification text for a reboot.
        ///
        /// Honored: kured sends its own messages, except the one for an uncordon, which it leaves to maint.
        MessageTemplateReboot = "message-template-reboot",
        /// Whether to annotate nodes that need a reboot.
        ///
        /// Honored: kured sets them. It taints only a node that finds the lock taken.
        AnnotateNodes = "annotate-nodes",
        /// Termination grace period for pods, in seconds. A negative value uses each pod's own.
        ///
        /// Honored: A pod gets this time if it is longer than its own, unless a drain rule sets `grace_seconds`.
        DrainGracePeriod = "drain-grace-period",
        /// Drain timeout. 0 means no timeout.
        ///
        /// Replaced, reported: maint's drain ends after `[run] drain_timeout_seconds`. kured's own drain needs a
        /// timeout too.
        DrainTimeout = "drain-timeout",
        /// Whether to reboot even if the drain fails.
        ///
        /// Reported: maint grants no reboot after its own drain has failed, but kured would ignore a failure of its
        /// own.
        ForceReboot = "force-reboot",
        /// How long to keep the lock after the node returns.
        ///
        /// Honored, reported: The run waits for the release.
        LockReleaseDelay = "lock-release-delay",
        /// URL for notifications.
        ///
        /// Honored: kured sends its own messages, except the one for an uncordon, which it leaves to maint.
        NotifyUrl = "notify-url",
        /// Taint for a node that is waiting for the lock.
        ///
        /// Honored: kured sets them. It taints only a node that finds the lock taken.
        PreferNoScheduleTaint = "prefer-no-schedule-taint",
        /// The command that reboots the node.
        ///
        /// Honored: kured uses it to reboot. Action `pod` has `[action.pod] command` instead.
        RebootCommand = "reboot-command",
        /// A command that reports whether a reboot is needed. It replaces the sentinel file.
        ///
        /// Honored, reported: `maint reboot` then needs action `pod`.
        RebootSentinelCommand = "reboot-sentinel-command",
        /// Stop waiting for a pod that has been terminating for this many seconds.
        ///
        /// Replaced: maint waits for a terminating pod until its drain times out.
        SkipWaitForDeleteTimeout = "skip-wait-for-delete-timeout",
        /// Whether to ignore pending alerts.
        ///
        /// Honored: It applies to the alerts of `[kured] prometheus`.
        AlertFiringOnly = "alert-firing-only",
        /// Time between drain and reboot.
        ///
        /// Honored, reported: kured waits after maint's drain, and maint adds that to `return_timeout_seconds`.
        RebootDelay = "reboot-delay",
        /// Log format.
        ///
        /// Honored: It affects only kured's log.
        LogFormat = "log-format",
        /// Name of the node that kured runs on.
        ///
        /// Honored: It must be the node's name.
        NodeId = "node-id",
        /// Node labels to set before the drain.
        ///
        /// Honored: kured sets them after maint's drain. To leave load balancers before it, use
        /// [`[load_balancers]`](../guide/extend.md#run-a-script-before-or-after-a-reboot-hooks).
        PreRebootNodeLabels = "pre-reboot-node-labels",
        /// Node labels to set after the node returns.
        ///
        /// Honored: maint sets them with its uncordon.
        PostRebootNodeLabels = "post-reboot-node-labels",
        /// Notification text for an uncordon.
        ///
        /// Honored: kured sends its own messages, except the one for an uncordon, which it leaves to maint.
        MessageTemplateUncordon = "message-template-uncordon",
        /// Metrics port.
        ///
        /// Honored: maint reads the metric on that port to confirm a request.
        MetricsPort = "metrics-port",
        /// Whether only alerts that match the filter block a reboot.
        ///
        /// Replaced, reported: Every alert blocks that is not in `[kured] ignore_alerts`. A filter that
        /// [hides maint's answer](../reasons/KuredFilterHidesAnswer.md) blocks.
        AlertFilterMatchOnly = "alert-filter-match-only",
        /// Number of nodes that may hold the lock at once.
        ///
        /// Honored: No more runs overlap than it allows.
        Concurrency = "concurrency",
        /// Selector for the pods to drain. Empty selects all.
        ///
        /// Replaced, reported: maint drains all pods, by its [drain rules](../guide/drain.md). A pod can
        /// [stay](../../deploy/kured/README.md#pods-that-stay) only if the selector does not match it.
        DrainPodSelector = "drain-pod-selector",
        /// Metrics listen address.
        ///
        /// Honored: maint reads the metric on that port to confirm a request.
        MetricsHost = "metrics-host",
        /// Time between lock and drain.
        ///
        /// Honored, reported: kured waits after maint's drain, and maint adds that to `return_timeout_seconds`.
        DrainDelay = "drain-delay",
        /// Reboot method: command or signal.
        ///
        /// Honored: kured uses it to reboot. Action `pod` has `[action.pod] command` instead.
        RebootMethod = "reboot-method",
        /// The signal to send for the signal method.
        ///
        /// Honored: kured uses it to reboot. Action `pod` has `[action.pod] command` instead.
        RebootSignal = "reboot-signal",
    }
}

/// The type of a flag.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// `--flag` or `--flag=true`. Never consumes the next argument.
    Bool,
    /// An integer.
    Int,
    /// A duration such as 1h30m.
    Duration,
    /// A string.
    Text,
    /// Comma-separated strings. The flag may be repeated.
    Slice,
    /// One string per occurrence. Cannot be set from the environment since 1.16.2.
    Array,
}

/// The definition of a flag.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Spec {
    /// The type of the value.
    pub kind: Kind,
    /// The default value.
    pub default: &'static str,
    /// The first kured version with this flag.
    pub since: Version,
    /// The Helm chart value, or empty if there is none.
    pub helm: &'static str,
}

const fn spec(kind: Kind, default: &'static str, since: (u32, u32, u32), helm: &'static str) -> Spec {
    Spec { kind, default, since: Version::from_numbers(since.0, since.1, since.2), helm }
}

impl Flag {
    /// The default of `--period`, in seconds.
    pub const PERIOD_SECONDS: i64 = 3_600;

    /// Returns the flag's definition.
    pub const fn spec(self) -> Spec {
        match self {
            Self::Period => spec(Kind::Duration, "1h", (1, 0, 0), "configuration.period"),
            Self::DsNamespace => spec(Kind::Text, "kube-system", (1, 0, 0), ""),
            Self::DsName => spec(Kind::Text, "kured", (1, 0, 0), ""),
            Self::LockAnnotation => {
                spec(Kind::Text, "weave.works/kured-node-lock", (1, 0, 0), "configuration.lockAnnotation")
            }
            Self::PrometheusUrl => spec(Kind::Text, "", (1, 0, 0), "configuration.prometheusUrl"),
            Self::AlertFilterRegexp => spec(Kind::Text, "", (1, 0, 0), "configuration.alertFilterRegexp"),
            Self::RebootSentinel => {
                spec(Kind::Text, "/var/run/reboot-required", (1, 0, 0), "configuration.rebootSentinel")
            }
            Self::SlackHookUrl => spec(Kind::Text, "", (1, 0, 0), "configuration.slackHookUrl"),
            Self::SlackUsername => spec(Kind::Text, "kured", (1, 0, 0), "configuration.slackUsername"),
            Self::BlockingPodSelector => spec(Kind::Array, "", (1, 2, 0), "configuration.blockingPodSelector"),
            Self::SlackChannel => spec(Kind::Text, "", (1, 3, 0), "configuration.slackChannel"),
            Self::RebootDays => spec(Kind::Slice, "su,mo,tu,we,th,fr,sa", (1, 3, 0), "configuration.rebootDays"),
            Self::StartTime => spec(Kind::Text, "0:00", (1, 3, 0), "configuration.startTime"),
            Self::EndTime => spec(Kind::Text, "23:59:59", (1, 3, 0), "configuration.endTime"),
            Self::TimeZone => spec(Kind::Text, "UTC", (1, 3, 0), "configuration.timeZone"),
            Self::LockTtl => spec(Kind::Duration, "0", (1, 5, 1), "configuration.lockTtl"),
            Self::MessageTemplateDrain => {
                spec(Kind::Text, "Draining node %s", (1, 6, 0), "configuration.messageTemplateDrain")
            }
            Self::MessageTemplateReboot => {
                spec(Kind::Text, "Rebooting node %s", (1, 6, 0), "configuration.messageTemplateReboot")
            }
            Self::AnnotateNodes => spec(Kind::Bool, "false", (1, 7, 0), "configuration.annotateNodes"),
            Self::DrainGracePeriod => spec(Kind::Int, "-1", (1, 7, 0), "configuration.drainGracePeriod"),
            Self::DrainTimeout => spec(Kind::Duration, "0", (1, 7, 0), "configuration.drainTimeout"),
            Self::ForceReboot => spec(Kind::Bool, "false", (1, 7, 0), "configuration.forceReboot"),
            Self::LockReleaseDelay => spec(Kind::Duration, "0", (1, 7, 0), "configuration.lockReleaseDelay"),
            Self::NotifyUrl => spec(Kind::Text, "", (1, 7, 0), "configuration.notifyUrl"),
            Self::PreferNoScheduleTaint => spec(Kind::Text, "", (1, 7, 0), "configuration.preferNoScheduleTaint"),
            Self::RebootCommand => spec(Kind::Text, "/bin/systemctl reboot", (1, 7, 0), "configuration.rebootCommand"),
            Self::RebootSentinelCommand => spec(Kind::Text, "", (1, 7, 0), "configuration.rebootSentinelCommand"),
            Self::SkipWaitForDeleteTimeout => spec(Kind::Int, "0", (1, 7, 0), "configuration.skipWaitForDeleteTimeout"),
            Self::AlertFiringOnly => spec(Kind::Bool, "false", (1, 8, 0), "configuration.alertFiringOnly"),
            Self::RebootDelay => spec(Kind::Duration, "0", (1, 8, 0), "configuration.rebootDelay"),
            Self::LogFormat => spec(Kind::Text, "text", (1, 8, 2), "configuration.logFormat"),
            Self::NodeId => spec(Kind::Text, "", (1, 9, 0), ""),
            Self::PreRebootNodeLabels => spec(Kind::Slice, "", (1, 10, 0), "configuration.preRebootNodeLabels"),
            Self::PostRebootNodeLabels => spec(Kind::Slice, "", (1, 10, 0), "configuration.postRebootNodeLabels"),
            Self::MessageTemplateUncordon => spec(
                Kind::Text,
                "Node %s rebooted & uncordoned successfully!",
                (1, 10, 1),
                "configuration.messageTemplateUncordon",
            ),
            Self::MetricsPort => spec(Kind::Int, "8080", (1, 13, 2), "configuration.metricsPort"),
            Self::AlertFilterMatchOnly => spec(Kind::Bool, "false", (1, 14, 0), "configuration.alertFilterMatchOnly"),
            Self::Concurrency => spec(Kind::Int, "1", (1, 14, 0), "configuration.concurrency"),
            Self::DrainPodSelector => spec(Kind::Text, "", (1, 14, 0), "configuration.drainPodSelector"),
            Self::MetricsHost => spec(Kind::Text, "", (1, 14, 0), "configuration.metricsHost"),
            Self::DrainDelay => spec(Kind::Duration, "0", (1, 15, 0), "configuration.drainDelay"),
            Self::RebootMethod => spec(Kind::Text, "command", (1, 15, 0), "configuration.rebootMethod"),
            Self::RebootSignal => spec(Kind::Int, "39", (1, 15, 0), "configuration.rebootSignal"),
        }
    }

    /// The flag's environment variable, such as `KURED_PROMETHEUS_URL`.
    pub fn variable(self) -> String {
        format!("KURED_{}", self.as_str().to_uppercase().replace('-', "_"))
    }

    /// The flag that an environment variable is named after.
    pub(super) fn of_variable(name: &str) -> Option<Self> {
        name.strip_prefix("KURED_")?.to_lowercase().replace('_', "-").parse().ok()
    }

    /// Describes where to set the flag, such as `--period (chart: configuration.period)`.
    pub fn describe(self) -> String {
        match self.spec().helm {
            "" if matches!(self, Self::DsName | Self::DsNamespace | Self::NodeId) => format!("--{self}"),
            "" => format!("--{self} (chart: extraArgs.{self})"),
            helm => format!("--{self} (chart: {helm})"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_variable_and_chart_value() {
        assert_eq!(Flag::PrometheusUrl.variable(), "KURED_PROMETHEUS_URL");
        assert_eq!(Flag::PrometheusUrl.describe(), "--prometheus-url (chart: configuration.prometheusUrl)");
        assert_eq!(Flag::NodeId.describe(), "--node-id");
        assert_eq!(Flag::ALL.len(), 43);
    }

    #[test]
    fn the_chart_spells_a_flag_in_camel_case() {
        for flag in Flag::ALL {
            let Some(value) = flag.spec().helm.strip_prefix("configuration.") else { continue };
            let kebab: String = value
                .chars()
                .flat_map(|c| if c.is_ascii_uppercase() { vec!['-', c.to_ascii_lowercase()] } else { vec![c] })
                .collect();
            assert_eq!(kebab, flag.as_str());
        }
    }
}

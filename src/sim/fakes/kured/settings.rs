//! The kured flags and versions that affect its behavior.

use std::time::Duration;

use regex::Regex;

use super::window::Window;

/// A release of kured, `1.minor.patch`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version {
    /// The minor version.
    pub minor: u32,
    /// The patch version.
    pub patch: u32,
}

impl Version {
    /// The newest release that was measured.
    pub const MEASURED: Self = Self::new(23, 0);

    /// `1.minor.patch`
    pub const fn new(minor: u32, patch: u32) -> Self {
        Self { minor, patch }
    }

    /// Parses a version such as `1.23.0`. Returns `None` unless it is a 1.x release.
    pub fn parse(text: &str) -> Option<Self> {
        let (minor, patch) = text.strip_prefix("1.")?.split_once('.')?;
        Some(Self::new(minor.parse().ok()?, patch.parse().ok()?))
    }

    /// The range that the release belongs to. `None` before 1.10, which is not simulated.
    pub fn range(self) -> Option<Range> {
        match (self.minor, self.patch) {
            (0..=9, _) => None,
            (10..=12, _) => Some(Range::BlockersFirst),
            (13, _) => Some(Range::LockFirst),
            (14 | 15, _) | (16, 0..=1) => Some(Range::FatalLock),
            _ => Some(Range::Current),
        }
    }
}

/// Releases with the same loop.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Range {
    /// 1.10.0 to 1.12.2: blockers, node, annotations, lock. Lock errors are fatal.
    BlockersFirst,
    /// 1.13.0 to 1.13.2: node, annotations, lock, blockers. A blocked node keeps the lock (kured #792).
    LockFirst,
    /// 1.14.0 to 1.16.1: node, annotations, blockers, lock. Lock errors are fatal. With the multi lock, startup ignores
    /// whether the node was already cordoned.
    FatalLock,
    /// 1.16.2 to 1.23.0: the same order, but lock errors are only logged. The release delay applies to every release of
    /// the lock, so it also delays the uncordon after a failed drain (kured #1129).
    Current,
}

/// Selects the alerts that block a reboot.
#[derive(Debug, Clone, Default)]
pub struct AlertFilter {
    /// `--alert-filter-regexp`: matching alerts do not block.
    pub regexp: Option<Regex>,
    /// `--alert-filter-match-only`: only matching alerts block.
    pub match_only: bool,
    /// `--alert-firing-only`: pending alerts do not block.
    pub firing_only: bool,
}

/// kured's flags, with the defaults of 1.23.0. Notifications and `--skip-wait-for-delete-timeout` are not simulated.
#[derive(Debug, Clone)]
pub struct Settings {
    /// The simulated release.
    pub version: Version,
    /// `--ds-namespace`
    pub ds_namespace: String,
    /// `--ds-name`
    pub ds_name: String,
    /// `--lock-annotation`
    pub lock_annotation: String,
    /// `--concurrency` (1.14 and newer): 1 is the single lock.
    pub concurrency: usize,
    /// `--lock-ttl`; zero never expires.
    pub lock_ttl: Duration,
    /// `--lock-release-delay`
    pub lock_release_delay: Duration,
    /// `--drain-delay` (1.15 and newer)
    pub drain_delay: Duration,
    /// `--drain-timeout`; zero waits forever.
    pub drain_timeout: Duration,
    /// `--drain-grace-period` in seconds. A negative value uses the pod's own grace period.
    pub drain_grace: i64,
    /// `--drain-pod-selector` (1.14 and newer)
    pub drain_pod_selector: String,
    /// `--reboot-delay`
    pub reboot_delay: Duration,
    /// `--prefer-no-schedule-taint`; empty is no taint.
    pub taint: String,
    /// `--annotate-nodes`
    pub annotate_nodes: bool,
    /// `--period`
    pub period: Duration,
    /// `--force-reboot`: reboot even if the drain fails.
    pub force_reboot: bool,
    /// `--reboot-days`, `--start-time`, `--end-time`, `--time-zone`
    pub window: Window,
    /// `--prometheus-url`, with the node name already expanded.
    pub prometheus_url: Option<String>,
    /// The three alert flags.
    pub alerts: AlertFilter,
    /// `--blocking-pod-selector`
    pub pod_selectors: Vec<String>,
    /// `--pre-reboot-node-labels`
    pub pre_labels: Vec<(String, String)>,
    /// `--post-reboot-node-labels`
    pub post_labels: Vec<(String, String)>,
    /// The period of the startup phase. kured fixes it at one minute, and only tests shorten it.
    pub startup_period: Duration,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            version: Version::MEASURED,
            ds_namespace: "kube-system".to_owned(),
            ds_name: "kured".to_owned(),
            lock_annotation: "weave.works/kured-node-lock".to_owned(),
            concurrency: 1,
            lock_ttl: Duration::ZERO,
            lock_release_delay: Duration::ZERO,
            drain_delay: Duration::ZERO,
            drain_timeout: Duration::ZERO,
            drain_grace: -1,
            drain_pod_selector: String::new(),
            reboot_delay: Duration::ZERO,
            taint: String::new(),
            annotate_nodes: false,
            period: Duration::from_secs(3600),
            force_reboot: false,
            window: Window::default(),
            prometheus_url: None,
            alerts: AlertFilter::default(),
            pod_selectors: Vec::new(),
            pre_labels: Vec::new(),
            post_labels: Vec::new(),
            startup_period: Duration::from_secs(60),
        }
    }
}

impl Settings {
    /// The range of this version, or the current range for an unsupported version. See [`Self::startup_error`].
    pub fn range(&self) -> Range {
        self.version.range().unwrap_or(Range::Current)
    }

    /// Whether the lock is a list.
    pub const fn is_multi(&self) -> bool {
        self.concurrency > 1
    }

    /// Why this version would not start with these flags.
    pub fn startup_error(&self) -> Option<String> {
        if self.version.range().is_none() {
            return Some(format!("kured 1.{}.{} is not simulated", self.version.minor, self.version.patch));
        }
        let since = [
            (self.concurrency > 1, 14, "concurrency"),
            (self.alerts.match_only, 14, "alert-filter-match-only"),
            (!self.drain_pod_selector.is_empty(), 14, "drain-pod-selector"),
            (!self.drain_delay.is_zero(), 15, "drain-delay"),
        ];
        let unknown = since.iter().find(|(used, minor, _)| *used && self.version.minor < *minor);
        unknown.map(|(_, _, flag)| format!("unknown flag: --{flag}"))
    }

    /// The delay before retrying a refused eviction. 1.22.0 to 1.23.0 leave kubectl's delay unset and retry immediately
    /// (measured on 1.23.0).
    pub const fn eviction_retry(&self) -> Duration {
        if self.version.minor >= 22 { Duration::ZERO } else { Duration::from_secs(5) }
    }
}

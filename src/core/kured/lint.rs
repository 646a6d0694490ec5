//! Checks kured's version and flags for problems. The gate checks one node, and `maint doctor` checks all nodes.

use jiff::Timestamp;

use super::filter::{self, Matches};
use super::flag::Flag;
use super::flags::{ALL_FLAGS, FlagProblem, Flags, Origin};
use super::version::Version;
use super::window::Window;
use super::{LockLocations, find_locks, kured_container};
use crate::api::{Reason, Status};
use crate::config::Settings;
use crate::facts::{Container, DaemonSet, Facts, Observation};
use crate::text::host_of;

/// A problem with a kured's configuration.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ConfigIssue {
    /// Warn, unknown or block.
    pub status: Status,
    /// The reason code.
    pub reason: Reason,
    /// The problem, phrased to follow `kured on worker2`.
    pub description: String,
    /// The flag concerned, or `None` for a problem with the image, the DNS policy or an unknown argument.
    pub flag: Option<Flag>,
    /// The actual value.
    pub value: String,
    /// The expected value.
    pub expected: String,
}

impl ConfigIssue {
    /// The flag or pod field to change.
    pub fn field(&self) -> String {
        match self.flag {
            Some(flag) => format!("--{flag}"),
            None if self.reason == Reason::KuredNotGated => "spec.dnsPolicy".to_owned(),
            None if self.reason == Reason::KuredSettingUnreadable => "an argument".to_owned(),
            None => "image".to_owned(),
        }
    }

    /// What to change in the kured that has these flags.
    pub fn remedy(&self, flags: &Flags, settings: &Settings) -> String {
        let expected = self.expected.as_str();
        match self.flag {
            Some(_) if self.reason == Reason::KuredWindowTooNarrow => {
                let [days, start, end] =
                    [Flag::RebootDays, Flag::StartTime, Flag::EndTime].map(|flag| flags.describe(flag));
                format!("remove {days}, {start} and {end}, or make kured's window wider than maint's")
            }
            Some(flag @ Flag::DrainPodSelector) if self.reason == Reason::KuredDoesNotDrain => {
                let url = flags.describe(Flag::PrometheusUrl);
                format!("remove {}, or set {url}: {}", flags.describe(flag), expected_url(settings))
            }
            Some(flag @ Flag::AlertFilterRegexp) => {
                format!("remove {}", flags.describe(flag))
            }
            Some(flag) if self.reason == Reason::KuredPeriodTooLong => {
                format!("set {}: {}", flags.describe(flag), recommended_period(settings))
            }
            // In `extraArgs`, the chart would render YAML's own 0 and false as a flag without a value.
            Some(flag)
                if flags.needs_extra_args(flag)
                    && flags.origin(flag) == Origin::CommandLine
                    && ["0", "false"].contains(&expected) =>
            {
                format!("set {}: \"{expected}\"", flags.describe(flag))
            }
            Some(flag) => format!("set {}: {expected}", flags.describe(flag)),
            None if self.reason == Reason::KuredNotGated => {
                format!("set {} in the pod template: {expected}", self.field())
            }
            None if self.reason == Reason::KuredSettingUnreadable => {
                format!("remove it from kured's container, or replace it with {expected}")
            }
            None => format!("set the image (chart: image.tag): {expected}"),
        }
    }
}

/// The `--drain-pod-selector` that maint ships. No pod has this label, so kured leaves the drain to maint.
pub const DRAIN_SELECTOR: &str = "maint.dev/drained-by-kured";

/// The oldest supported version.
const OLDEST: Version = Version::from_numbers(1, 10, 0);

/// Checks the flags of the kured on one node.
pub fn lint_flags(flags: &Flags, node: &str, settings: &Settings, now: Timestamp) -> Vec<ConfigIssue> {
    let mut issues = Vec::new();
    check_version(flags, &mut issues);
    check_drain(flags, &mut issues);
    check_gated(flags, node, settings, &mut issues);
    check_period(flags, settings, &mut issues);
    check_risky_flags(flags, &mut issues);
    check_window(flags, settings, now, &mut issues);
    for flag in [Flag::PreRebootNodeLabels, Flag::PostRebootNodeLabels] {
        read(flags.labels(flag), &mut issues);
    }
    read(flags.blocking_selectors(), &mut issues);
    for problem in flags.general_problems.iter().filter(|problem| problem.flag != ALL_FLAGS) {
        issues.push(ConfigIssue { status: Status::Warn, ..unreadable(problem) });
    }
    // Report a problem that affects all flags only once.
    let mut seen = std::collections::BTreeSet::new();
    issues.retain(|issue| {
        let hidden = issue.reason == Reason::KuredSettingUnreadable
            && flags.general_problems.iter().any(|problem| problem.flag == ALL_FLAGS);
        seen.insert((hidden, issue.reason, if hidden { String::new() } else { issue.description.clone() }))
    });
    issues
}

fn unreadable(problem: &FlagProblem) -> ConfigIssue {
    let flag = problem.flag.parse().ok();
    let (value, expected) = if flag.is_none() && problem.flag != ALL_FLAGS {
        (problem.flag.clone(), "a flag that kured knows")
    } else {
        let value = if problem.value.is_empty() { "unknown" } else { &problem.value };
        (value.to_owned(), "a literal value in the container's arguments")
    };

    ConfigIssue {
        status: Status::Unknown,
        reason: Reason::KuredSettingUnreadable,
        description: format!("has an unreadable flag: {problem}"),
        flag,
        value,
        expected: expected.to_owned(),
    }
}

/// Returns the flag's value, or records why it is unreadable.
fn read<T>(value: Result<T, FlagProblem>, issues: &mut Vec<ConfigIssue>) -> Option<T> {
    value.map_err(|problem| issues.push(unreadable(&problem))).ok()
}

fn check_version(flags: &Flags, issues: &mut Vec<ConfigIssue>) {
    let version = match &flags.version {
        Ok(version) => version,
        Err(unknown) => {
            issues.push(ConfigIssue {
                status: Status::Unknown,
                reason: Reason::KuredVersionUnknown,
                description: format!("has an unknown version: {unknown}"),
                flag: None,
                value: unknown.image.clone(),
                expected: "a tag such as 1.23.0".to_owned(),
            });
            return;
        }
    };

    let latest = Version::LATEST_SUPPORTED;
    let (status, reason, description, expected) = if version.locks_before_query() {
        let description = format!(
            "is version {version}, which takes its lock before it queries maint and keeps it when denied (kured#792)"
        );
        (Status::Block, Reason::KuredVersionUnsupported, description, "1.16.2 or newer")
    } else if !version.is_first_generation() || *version < OLDEST {
        let description = format!("is version {version}, which maint does not support");
        (Status::Block, Reason::KuredVersionUnsupported, description, "1.16.2 to 1.23.0")
    } else if (version.major, version.minor) > (latest.major, latest.minor) {
        let description = format!("is version {version}, newer than the latest supported version {latest}");
        (Status::Warn, Reason::KuredSettingRisky, description, "1.16.2 to 1.23.0")
    } else if version.multi_always_uncordons() && flags.int(Flag::Concurrency).is_ok_and(|count| count > 1) {
        let description = format!("is version {version}, which always uncordons its node if --concurrency is above 1");
        (Status::Warn, Reason::KuredSettingRisky, description, "1.16.2 or newer")
    } else {
        return;
    };
    let (value, expected) = (version.to_string(), expected.to_owned());
    issues.push(ConfigIssue { status, reason, description, flag: None, value, expected });
}

/// The `--prometheus-url` that kured should use.
pub(super) fn expected_url(settings: &Settings) -> String {
    format!("http://maint.{}/kured/$(KURED_NODE_ID)", settings.namespace)
}

/// Checks that a `--prometheus-url` points to maint and names this node.
///
/// # Errors
/// Returns a description of what is wrong with the URL.
pub fn validate_url(url: &str, node: &str, settings: &Settings) -> Result<(), String> {
    let (scheme, rest) = url.split_once("://").ok_or("invalid URL")?;
    let (host, path) = (host_of(url), rest.split_once('/').map_or("", |(_, path)| path));
    let namespace = &settings.namespace;
    let own = ["maint".to_owned(), format!("maint.{namespace}"), format!("maint.{namespace}.svc")];
    let in_cluster = own.iter().any(|name| name == host) || host.starts_with(&format!("maint.{namespace}.svc."));
    let configured = settings.kured.hosts.iter().any(|name| name == host);
    match scheme {
        "http" => {}
        "https" if configured => {}
        "https" => return Err(format!("{host} does not serve https, or is not listed in [kured] hosts")),
        _ => return Err("the scheme must be http or https".to_owned()),
    }
    if !in_cluster && !configured {
        return Err(format!("{host} is not maint (if it is, add it to [kured] hosts)"));
    }
    match path.trim_end_matches('/').split_once('/') {
        Some(("kured", name)) if name == node => Ok(()),
        Some(("kured", name)) if name.contains("$(") => {
            Err(format!("{name} was not expanded, because the container does not define that variable"))
        }
        Some(("kured", name)) => Err(format!("it names node {name}, so kured gets the responses for that node")),
        _ => Err("its path is not /kured/$(KURED_NODE_ID)".to_owned()),
    }
}

/// Whether every kured DaemonSet template queries maint. Returns false if kured is not installed or cannot be read.
pub fn is_gated(facts: &Facts, settings: &Settings) -> bool {
    all_urls(facts, |url, node| validate_url(url, node, settings).is_ok())
}

/// Like [`is_gated`], for maint at any address. After a removal, nothing says which namespace it had.
pub fn queries_any_installation(facts: &Facts) -> bool {
    all_urls(facts, |url, node| url.trim_end_matches('/').ends_with(&format!("/kured/{node}")))
}

fn all_urls(facts: &Facts, is_maint: impl Fn(&str, &str) -> bool) -> bool {
    // A placeholder for the node name that the kubelet would substitute.
    const NODE: &str = "a-node";
    if !matches!(find_locks(facts), LockLocations::Found(_)) {
        return false;
    }
    let mut kureds = facts.daemon_sets.valid().filter_map(kured_container);
    kureds.all(|kured| prometheus_url(kured, NODE).is_ok_and(|url| is_maint(&url, NODE)))
}

/// The `--prometheus-url` that the container would have on this node.
fn prometheus_url(kured: &Container, node: &str) -> Result<String, FlagProblem> {
    Flags::from_container(kured, Some(node)).text(Flag::PrometheusUrl)
}

/// Whether any kured may filter alerts by name, so that maint sends its denials as errors, which no filter can drop.
/// Returns true if the flags cannot be read, or if pods may still have the flags of an older template.
pub fn filters_alerts(facts: &Facts) -> bool {
    !matches!(facts.daemon_sets, Observation::Known { .. }) || facts.daemon_sets.valid().any(may_filter_alerts)
}

fn may_filter_alerts(daemon_set: &DaemonSet) -> bool {
    let Some(container) = kured_container(daemon_set) else { return false };
    let flags = Flags::from_container(container, None);
    !daemon_set.is_rolled_out()
        || flags.origin(Flag::AlertFilterRegexp) != Origin::Default
        || !flags.bool(Flag::AlertFilterMatchOnly).is_ok_and(|only| !only)
}

fn check_gated(flags: &Flags, node: &str, settings: &Settings, issues: &mut Vec<ConfigIssue>) {
    if let Some(url) = read(flags.text(Flag::PrometheusUrl), issues) {
        if url.is_empty() {
            let description = "reboots without querying maint: --prometheus-url is not set".to_owned();
            issues.push(not_gated(Flag::PrometheusUrl, description, "not set".to_owned(), expected_url(settings)));
        } else if let Err(why) = validate_url(&url, node, settings) {
            let description = format!("does not query maint correctly at --prometheus-url {url}: {why}");
            issues.push(not_gated(Flag::PrometheusUrl, description, url, expected_url(settings)));
        }
    }
    // kured takes the lock under this name.
    if let Some(name) = read(flags.text(Flag::NodeId), issues)
        && name != node
    {
        let shown = if name.is_empty() { "an empty name".to_owned() } else { name.clone() };
        let description = format!("takes its lock as {shown}: KURED_NODE_ID must be the name of its node");
        issues.push(not_gated(
            Flag::NodeId,
            description,
            shown,
            "fieldRef spec.nodeName in variable KURED_NODE_ID".to_owned(),
        ));
    }
}

fn not_gated(flag: Flag, description: String, value: String, expected: String) -> ConfigIssue {
    ConfigIssue { status: Status::Block, reason: Reason::KuredNotGated, description, flag: Some(flag), value, expected }
}

/// Whether kured leaves the drain to maint, and reboots without it. A URL that is meant for maint and is wrong makes kured wait.
pub(super) fn skips_drain(flags: &Flags) -> bool {
    flags.text(Flag::DrainPodSelector).is_ok_and(|selector| selector == DRAIN_SELECTOR)
        && flags.text(Flag::PrometheusUrl).is_ok_and(|url| !url.contains("/kured/"))
}

fn check_drain(flags: &Flags, issues: &mut Vec<ConfigIssue>) {
    if skips_drain(flags) {
        issues.push(ConfigIssue {
            status: Status::Block,
            reason: Reason::KuredDoesNotDrain,
            description:
                "reboots without any drain: its --drain-pod-selector selects no pod, and it does not query maint"
                    .to_owned(),
            flag: Some(Flag::DrainPodSelector),
            value: DRAIN_SELECTOR.to_owned(),
            expected: "not set, unless kured queries maint".to_owned(),
        });
    }
}

/// Checks the alert filter of a kured pod. It can drop a denial only if [`filters_alerts`] does not know of it.
pub fn lint_alert_filter(flags: &Flags, facts: &Facts) -> Option<ConfigIssue> {
    // Without the flag there is no filter, but an explicitly empty filter matches every name.
    if flags.origin(Flag::AlertFilterRegexp) == Origin::Default {
        return None;
    }
    let issue = filter_issue(flags)?;
    Some(if !filters_alerts(facts) {
        issue
    } else if issue.status == Status::Unknown {
        // kured does not start with an invalid expression, but Go accepts some that maint cannot evaluate.
        ConfigIssue { status: Status::Warn, ..issue }
    } else {
        let description = format!(
            "has --alert-filter-regexp `{}`, which has no effect, because maint sends its denials as errors",
            flags.format_value(Flag::AlertFilterRegexp)
        );
        ConfigIssue { status: Status::Warn, description, ..issue }
    })
}

/// What the filter would do to a denial that is sent as an alert.
fn filter_issue(flags: &Flags) -> Option<ConfigIssue> {
    let (only, expression) = match (flags.bool(Flag::AlertFilterMatchOnly), flags.text(Flag::AlertFilterRegexp)) {
        (Ok(only), Ok(expression)) => (only, expression),
        (Err(problem), _) | (_, Err(problem)) => {
            // `lint_flags` reports a problem that affects all flags.
            let is_general = flags.general_problems.iter().any(|problem| problem.flag == ALL_FLAGS);
            return (!is_general).then(|| unreadable(&problem));
        }
    };
    let prefix = filter::PREFIX.trim_end();
    let (status, description, expected) = match (filter::matches(&expression), only) {
        (Ok(Matches::None), false) | (Ok(Matches::All), true) => return None,
        (Err(why), _) => (
            Status::Unknown,
            format!(
                "has an alert filter that maint cannot evaluate: --alert-filter-regexp `{expression}`: {}",
                why.replace('\n', " ")
            ),
            "no filter",
        ),
        (Ok(_), true) => (
            Status::Block,
            format!(
                "can ignore maint's denials: --alert-filter-match-only counts only alerts that match \
                 `{expression}`, and maint's start with `{prefix}`"
            ),
            "no filter, or one that matches all of maint's alerts: ^maint: ",
        ),
        (Ok(_), false) => (
            Status::Block,
            format!(
                "can ignore maint's denials: --alert-filter-regexp `{expression}` matches names that start with \
                 `{prefix}`"
            ),
            "no filter, or one that cannot match maint's alerts: ^RebootRequired$",
        ),
    };
    Some(ConfigIssue {
        status,
        reason: Reason::KuredFilterHidesAnswer,
        description,
        flag: Some(Flag::AlertFilterRegexp),
        value: expression,
        expected: expected.to_owned(),
    })
}

/// A run needs three queries within the hand-over timeout.
const fn longest_period(settings: &Settings) -> i64 {
    settings.run.handover_timeout_seconds / 3
}

/// The `--period` of `deploy/kured`, unless the hand-over timeout needs a shorter one.
pub(crate) fn recommended_period(settings: &Settings) -> String {
    format!("{}s", longest_period(settings).clamp(1, 10))
}

fn check_period(flags: &Flags, settings: &Settings, issues: &mut Vec<ConfigIssue>) {
    let longest = longest_period(settings);
    if let Some(period) = read(flags.seconds(Flag::Period), issues)
        && period > longest
    {
        issues.push(ConfigIssue {
            status: Status::Block,
            reason: Reason::KuredPeriodTooLong,
            description: format!(
                "queries only every {}, but a run needs three queries within the hand-over timeout of {}",
                flags.format_value(Flag::Period),
                crate::text::duration(settings.run.handover_timeout_seconds)
            ),
            flag: Some(Flag::Period),
            value: flags.format_value(Flag::Period),
            expected: format!("<= {longest}s"),
        });
    }
    // Only check that the flag is readable. Its value is checked together with the lock.
    let _ = read(flags.int(Flag::Concurrency), issues);
}

/// Warns about flags that do not block a run but make it less safe.
fn check_risky_flags(flags: &Flags, issues: &mut Vec<ConfigIssue>) {
    if let Some(ttl) = read(flags.nanoseconds(Flag::LockTtl), issues)
        && ttl > 0
    {
        let description = format!(
            "lets its lock expire after {}, even if its node has not recovered (--lock-ttl)",
            flags.format_value(Flag::LockTtl)
        );
        issues.push(risky(flags, Flag::LockTtl, description, "0"));
    }
    if let Some(timeout) = read(flags.nanoseconds(Flag::DrainTimeout), issues)
        && timeout <= 0
    {
        let description = "has no drain timeout (--drain-timeout 0)".to_owned();
        issues.push(risky(flags, Flag::DrainTimeout, description, "15m"));
    }
    if read(flags.bool(Flag::ForceReboot), issues) == Some(true) {
        let description = "reboots even if its drain fails (--force-reboot)".to_owned();
        issues.push(risky(flags, Flag::ForceReboot, description, "false"));
    }
    if let Some(delay) = read(flags.nanoseconds(Flag::LockReleaseDelay), issues)
        && delay > 0
    {
        let description = format!(
            "keeps its lock for {} after the reboot, and the run waits for it (--lock-release-delay)",
            flags.format_value(Flag::LockReleaseDelay)
        );
        issues.push(risky(flags, Flag::LockReleaseDelay, description, "0"));
    }
    for flag in Flags::DELAYS {
        if read(flags.nanoseconds(flag), issues).is_some_and(|delay| delay > 0) {
            let description = format!(
                "waits {} between its lock and the reboot (--{flag}); maint extends the return timeout by that \
                 time, but no gate can stop the reboot meanwhile",
                flags.format_value(flag)
            );
            issues.push(risky(flags, flag, description, "0"));
        }
    }
}

fn risky(flags: &Flags, flag: Flag, description: String, expected: &str) -> ConfigIssue {
    ConfigIssue {
        status: Status::Warn,
        reason: Reason::KuredSettingRisky,
        description,
        flag: Some(flag),
        value: flags.format_value(flag),
        expected: expected.to_owned(),
    }
}

fn check_window(flags: &Flags, settings: &Settings, now: Timestamp, issues: &mut Vec<ConfigIssue>) {
    let Some(window) = read(Window::from_flags(flags), issues) else { return };
    let mistake = window.midnight_warning().map_or_else(String::new, |mistake| format!(" ({mistake})"));
    let Some(closes) = window.closes_at(now) else {
        let next = window.opens_at(now).map_or_else(|| "never".to_owned(), |at| format!("at {at}"));
        let description = format!("is outside its own window, {}, which opens {next}{mistake}", window.description());
        issues.push(window_issue(&window, Status::Block, description));
        return;
    };
    let needed = settings.run.drain_timeout_seconds + settings.run.handover_timeout_seconds;
    let left = closes.duration_since(now).as_secs();
    if left < needed {
        let description = format!(
            "closes its own window, {}, in {}, but the drain and hand-over may take {}{mistake}",
            window.description(),
            crate::text::duration(left),
            crate::text::duration(needed)
        );
        issues.push(window_issue(&window, Status::Warn, description));
    } else if !mistake.is_empty() {
        issues.push(window_issue(&window, Status::Warn, format!("has a misleading window{mistake}")));
    }
}

fn window_issue(window: &Window, status: Status, description: String) -> ConfigIssue {
    ConfigIssue {
        status,
        reason: Reason::KuredWindowTooNarrow,
        description,
        flag: Some(Flag::StartTime),
        value: window.description().to_owned(),
        expected: "no kured window, or one that covers all of maint's windows".to_owned(),
    }
}

/// Returns the Flux label and the field manager if Flux would remove the lock annotation. At each reconciliation,
/// kustomize-controller removes fields whose manager starts with `kubectl`.
pub fn flux_strips_lock<'a>(daemon_set: &'a crate::facts::DaemonSet, key: &str) -> Option<(&'a str, &'a str)> {
    let label =
        crate::api::names::LABELS_FLUX.into_iter().find(|label| daemon_set.metadata.labels.contains_key(label))?;
    let manager = daemon_set.annotation_managers.get(key)?;
    manager.starts_with("kubectl").then_some((label, manager.as_str()))
}

#[cfg(test)]
mod tests;

//! The flags that connect a kured to maint, in the form in which that kured was installed.

use std::fmt::Write as _;

use serde_json::{Map, Value, json};

use super::kured::NODE;
use super::steps::Step;
use crate::command;
use crate::config::Settings;
use crate::facts::{Container, DaemonSet, Facts, KuredPod, Manager};
use crate::kured::{
    DRAIN_SELECTOR, Flag, FlagKind, FlagOrigin, Flags, append_arguments, kured_container, lint_resolver, patch_command,
    pods_of, recommended_period, validate_url,
};
use crate::setup::rollout;
use crate::text::command::Command;
use crate::text::quoted;

/// The repository of kured's chart.
const CHARTS: &str = "https://kubereboot.github.io/charts";

/// The flags of `deploy/kured`, except the URL, the period and the selector of its drain. `--concurrency` is left alone, because the lock's format
/// depends on it.
const FLAGS: [(Flag, &str); 10] = [
    (Flag::DrainTimeout, "15m"),
    (Flag::ForceReboot, "false"),
    (Flag::LockTtl, "0"),
    (Flag::LockReleaseDelay, "0"),
    (Flag::AnnotateNodes, "true"),
    (Flag::PreferNoScheduleTaint, "weave.works/kured-node-reboot"),
    (Flag::RebootDays, "sun,mon,tue,wed,thu,fri,sat"),
    (Flag::StartTime, "0:00"),
    (Flag::EndTime, "23:59:59"),
    (Flag::TimeZone, "UTC"),
];

/// How the flags get into a kured.
enum Change {
    /// This command sets them in the cluster.
    Run(Command),
    /// The user adds these lines where kured is defined.
    Edit(Vec<String>),
}

/// The steps for each kured that does not query maint yet, or does not leave the drain to it.
pub(super) fn steps(facts: &Facts, settings: &Settings) -> Vec<Step> {
    facts.daemon_sets.valid().filter_map(|set| steps_for(set, facts, settings)).flatten().collect()
}

/// Gives each kured and its pods the flags of those steps, so that a review finds only what the steps do not resolve.
pub fn assume_connected(facts: &mut Facts, settings: &Settings) {
    let sets: Vec<DaemonSet> =
        facts.daemon_sets.valid().filter(|set| kured_container(set).is_some()).cloned().collect();
    for set in &sets {
        let Some(container) = kured_container(set) else { continue };
        let flags = needed(container, settings);
        if flags.is_empty() {
            continue;
        }
        let connected = with_flags(container, &flags);
        let policy = dns_policy(facts, set, &connected, settings);

        let mut containers = set.containers.clone();
        for each in containers.iter_mut().filter(|each| *each == container) {
            each.clone_from(&connected);
        }
        for same in facts.daemon_sets.valid_mut().filter(|each| each.metadata == set.metadata) {
            same.containers.clone_from(&containers);
        }
        for pod in facts.kured_pods.valid_mut().filter(|pod| pod.is_of(set)) {
            pod.containers = containers.clone().into();
            if let Some(policy) = &policy {
                pod.resolver.policy.clone_from(policy);
            }
        }
    }
}

fn is_connected(container: &Container, settings: &Settings) -> bool {
    let url = Flags::from_container(container, Some(NODE)).text(Flag::PrometheusUrl);
    url.is_ok_and(|url| validate_url(&url, NODE, settings).is_ok())
}

/// The flags that the steps set.
fn needed(container: &Container, settings: &Settings) -> Vec<(Flag, String)> {
    let current = Flags::from_container(container, Some(NODE));

    // The selector is set only together with the URL, or after it. Alone, it would let kured reboot undrained nodes.
    let mut flags = if is_connected(container, settings) { Vec::new() } else { missing(container, settings) };
    if current.supports_drain_selector() && current.text(Flag::DrainPodSelector).unwrap_or_default() != DRAIN_SELECTOR {
        flags.push((Flag::DrainPodSelector, DRAIN_SELECTOR.to_owned()));
    }
    flags
}

/// `None` if the DaemonSet is not kured's, or needs no change.
fn steps_for(set: &DaemonSet, facts: &Facts, settings: &Settings) -> Option<Vec<Step>> {
    let container = kured_container(set)?;
    let flags = needed(container, settings);
    if flags.is_empty() {
        return None;
    }

    let release = set.metadata.annotations.get(Manager::HELM_ANNOTATION).map(String::as_str);
    let source = reconciler(facts, set, release);
    let (how, change) = change(set, container, &flags, source.as_deref(), release);
    let (is_run, mut lines) = match change {
        Change::Run(command) => (true, vec![command]),
        Change::Edit(text) => (false, text.iter().map(Command::verbatim).collect()),
    };

    let mut first = String::new();
    if let Some(policy) = dns_policy(facts, set, &with_flags(container, &flags), settings) {
        // kured's chart has no value for it.
        first = format!(" Its pods need dnsPolicy {policy} to resolve maint's Service.");
        let patch = json!({"spec": {"template": {"spec": {"dnsPolicy": policy}}}});
        // A reconciler would undo the patch.
        if source.is_none() {
            lines.insert(0, patch_command(set, "merge", &patch));
        }
    }
    let mut variables: Vec<String> = flags.iter().map(|(flag, _)| flag.variable()).collect();
    variables.retain(|variable| container.env.iter().any(|(name, _)| name == variable));
    if !variables.is_empty() {
        let names = variables.join(", ");
        let _ = write!(first, " Also remove these variables (chart: extraEnvVars), which win over flags: {names}.");
        if source.is_none() && chart_version(set).is_none() {
            let (namespace, name) = (quoted(&set.metadata.namespace), quoted(&set.metadata.name));
            lines.push(command!("kubectl -n {namespace} set env daemonset {name} {}-", variables.join("- ")));
        }
    }

    let selector = Flags::from_container(container, Some(NODE)).text(Flag::DrainPodSelector).unwrap_or_default();
    let sets_selector = flags.iter().any(|(flag, _)| *flag == Flag::DrainPodSelector);
    if sets_selector && !selector.is_empty() {
        let _ =
            write!(first, " This replaces its --drain-pod-selector {selector}; set that again if you remove maint.");
    }

    let name = set.metadata.full_name();
    let text = if is_connected(container, settings) {
        format!(
            "Let kured leave the drain to maint (DaemonSet {name}), so that pods can stay for a reboot.{first}{how}"
        )
    } else {
        format!(
            "Connect kured (DaemonSet {name}). Until then it reboots nodes without asking maint, and afterwards only in \
             mode \"auto\" or \"approve\".{first}{how}"
        )
    };
    let finish = rollout::finish(set);
    Some(if is_run {
        vec![Step::new(&text, lines.into_iter().chain([finish]))]
    } else {
        let words = "Once that change has reached the cluster, let kured's pods be replaced.";
        vec![Step::new(&text, lines), Step::new(words, [finish])]
    })
}

fn argument((flag, value): &(Flag, String)) -> String {
    format!("--{flag}={value}")
}

/// The container after the change. A variable would win over its flag, so it is removed.
fn with_flags(container: &Container, flags: &[(Flag, String)]) -> Container {
    let mut connected = container.clone();
    connected.env.retain(|(name, _)| flags.iter().all(|(flag, _)| flag.variable() != *name));
    connected.args.extend(flags.iter().map(argument));
    connected
}

/// The DNS policy that the pods need for the new URL, if they have another.
fn dns_policy(facts: &Facts, set: &DaemonSet, connected: &Container, settings: &Settings) -> Option<String> {
    let pods: Vec<&KuredPod> = facts.kured_pods.valid().collect();
    let pod = pods_of(set, &pods).find(|pod| pod.node_name.is_some())?;
    let issue = lint_resolver(pod, &Flags::from_container(connected, pod.node_name.as_deref()), settings)?;
    issue.flag.is_none().then_some(issue.expected)
}

/// The flags that would change what this kured does.
fn missing(container: &Container, settings: &Settings) -> Vec<(Flag, String)> {
    let url = (Flag::PrometheusUrl, format!("http://maint.{}.svc/kured/$(KURED_NODE_ID)", settings.namespace));
    let period = (Flag::Period, recommended_period(settings));
    let mut flags: Vec<(Flag, String)> =
        [url, period].into_iter().chain(FLAGS.map(|(flag, value)| (flag, value.to_owned()))).collect();
    let (before, after) = (
        Flags::from_container(container, Some(NODE)),
        Flags::from_container(&with_flags(container, &flags), Some(NODE)),
    );
    flags.retain(|(flag, _)| match *flag {
        Flag::PrometheusUrl => true,
        Flag::RebootDays => before.origin(*flag) != FlagOrigin::Default,
        _ => before.format_value(*flag) != after.format_value(*flag),
    });
    flags
}

/// The values of kured's chart that set the flags, each where it takes effect: `configuration`, `extraArgs` or both.
fn chart_values(container: &Container, flags: &[(Flag, String)]) -> Vec<(&'static str, Value)> {
    let current = Flags::from_container(container, Some(NODE));
    let (extra, own): (Vec<_>, Vec<_>) = flags.iter().partition(|(flag, _)| current.needs_extra_args(*flag));
    let configuration = own.into_iter().map(|(flag, value)| {
        let spec = flag.spec();
        let value = match spec.kind {
            FlagKind::Bool => json!(value == "true"),
            FlagKind::Slice => value.split(',').collect(),
            _ => json!(value),
        };
        (spec.helm.trim_start_matches("configuration.").to_owned(), value)
    });
    let extra_args = extra.into_iter().map(|(flag, value)| (flag.to_string(), json!(value)));
    let parts: [(_, Map<_, _>); 2] = [("configuration", configuration.collect()), ("extraArgs", extra_args.collect())];
    parts.into_iter().filter(|(_, values)| !values.is_empty()).map(|(key, values)| (key, values.into())).collect()
}

/// What would undo a change that is made in the cluster.
fn reconciler(facts: &Facts, set: &DaemonSet, release: Option<&str>) -> Option<String> {
    let (labels, annotations) = (&set.metadata.labels, &set.metadata.annotations);
    let manager = Manager::find(|key| labels.get(key).cloned(), |key| annotations.get(key).cloned());
    if let Some(manager) = manager
        && !matches!(manager, Manager::Helm(_))
    {
        return Some(manager.to_string());
    }

    // The Helm controller of k3s and RKE2 keeps the Job that installed a HelmChart.
    if let Some(release) = release
        && facts.jobs.valid().any(|job| job.metadata.name.strip_prefix("helm-install-") == Some(release))
    {
        return Some(format!("HelmChart {release}"));
    }
    labels.contains_key("objectset.rio.cattle.io/hash").then(|| "its auto-deployed manifest".to_owned())
}

/// The version of kured's chart, if that has rendered the DaemonSet. Its older releases have the short label.
fn chart_version(set: &DaemonSet) -> Option<&str> {
    ["helm.sh/chart", "chart"].into_iter().find_map(|key| set.metadata.labels.get(key))?.strip_prefix("kured-")
}

/// A sentence that says where the flags go, unless a command sets them, and that command or the text to add.
fn change(
    set: &DaemonSet,
    container: &Container,
    flags: &[(Flag, String)],
    source: Option<&str>,
    release: Option<&str>,
) -> (String, Change) {
    // Without a release, another tool has rendered the chart.
    let version = chart_version(set);
    let arguments: Vec<String> = flags.iter().map(argument).collect();
    let values = chart_values(container, flags);
    match (source, version, release) {
        (None, Some(version), Some(release)) => {
            let namespace = set.metadata.annotations.get("meta.helm.sh/release-namespace");
            let namespace = quoted(namespace.unwrap_or(&set.metadata.namespace));
            let (release, version) = (quoted(release), quoted(version));
            let values: Vec<String> = values.iter().map(|(key, value)| quoted(&format!("{key}={value}"))).collect();
            let values = values.join(" --set-json ");
            let command = command!(
                "helm upgrade {release} kured --repo {CHARTS} --version {version} -n {namespace} --reuse-values \
                 --set-json {values}"
            );
            (String::new(), Change::Run(command))
        }
        (source, Some(_), _) => {
            let place = source.map_or_else(|| "of its chart".to_owned(), |source| format!("in {source}"));
            (
                format!(" Merge this into the values {place}:"),
                Change::Edit(values.iter().map(|(key, value)| format!("{key}: {value}")).collect()),
            )
        }
        (Some(source), None, _) => (
            format!(" Append these to the container's arguments in {source}:"),
            Change::Edit(vec![format!("args: {}", json!(arguments))]),
        ),
        (None, None, _) => {
            let command = append_arguments(set, container, &arguments);
            (" Make the same change in your copy of its manifest.".to_owned(), Change::Run(command))
        }
    }
}

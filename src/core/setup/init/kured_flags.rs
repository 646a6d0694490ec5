//! The flags that connect a kured to maint, in the form in which that kured was installed.

use serde_json::{Map, Value, json};

use super::kured::NODE;
use super::steps::{ClusterOptions, Step, word};
use crate::api::names::LABELS_FLUX;
use crate::config::Settings;
use crate::facts::{Container, DaemonSet, Facts};
use crate::kured::{Flag, FlagKind, FlagOrigin, Flags, kured_container, validate_url};

/// The flags of `deploy/kured`, except the URL. `--concurrency` is left alone, because the lock's format depends on it.
const FLAGS: [(Flag, &str); 11] = [
    (Flag::Period, "10s"),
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

/// A step for each kured that does not query maint yet.
pub(super) fn steps(facts: &Facts, settings: &Settings, cluster: &ClusterOptions<'_>) -> Vec<Step> {
    let step = |set: &DaemonSet| {
        let container = kured_container(set)?;
        let url = Flags::of(container, Some(NODE)).text(Flag::PrometheusUrl);
        if url.is_ok_and(|url| validate_url(&url, NODE, settings).is_ok()) {
            return None;
        }
        let (how, line) = change(facts, set, container, &missing(container, &settings.namespace), cluster);
        let text = format!(
            "Connect kured (DaemonSet {}). Until then it reboots nodes without asking maint, and afterwards only in mode \
             \"auto\" or \"approve\".{how}",
            set.metadata.full_name()
        );
        Some(Step::new(&text, &[line]))
    };
    facts.daemon_sets.valid().filter_map(step).collect()
}

fn argument((flag, value): &(Flag, String)) -> String {
    format!("--{flag}={value}")
}

/// The flags that would change what this kured does.
fn missing(container: &Container, namespace: &str) -> Vec<(Flag, String)> {
    let url = (Flag::PrometheusUrl, format!("http://maint.{namespace}.svc/kured/$(KURED_NODE_ID)"));
    let mut flags: Vec<(Flag, String)> =
        [url].into_iter().chain(FLAGS.map(|(flag, value)| (flag, value.to_owned()))).collect();
    let mut connected = container.clone();
    connected.args.extend(flags.iter().map(argument));
    let (before, after) = (Flags::of(container, Some(NODE)), Flags::of(&connected, Some(NODE)));
    flags.retain(|(flag, _)| match *flag {
        Flag::PrometheusUrl => true,
        Flag::RebootDays => before.origin(*flag) != FlagOrigin::Default,
        _ => before.format_value(*flag) != after.format_value(*flag),
    });
    flags
}

/// The flags as the `configuration` of kured's chart.
fn configuration(flags: &[(Flag, String)]) -> Value {
    let entries = flags.iter().map(|(flag, value)| {
        let spec = flag.spec();
        let value = match spec.kind {
            FlagKind::Bool => json!(value == "true"),
            FlagKind::Slice => value.split(',').collect(),
            _ => json!(value),
        };
        (spec.helm.trim_start_matches("configuration.").to_owned(), value)
    });
    Value::Object(entries.collect::<Map<_, _>>())
}

/// What would undo a change that is made in the cluster.
fn reconciler(facts: &Facts, set: &DaemonSet, release: Option<&str>) -> Option<String> {
    let (labels, annotations) = (&set.metadata.labels, &set.metadata.annotations);
    let flux = ["Kustomization", "HelmRelease"].into_iter().zip(LABELS_FLUX).find_map(|(kind, key)| {
        let name = labels.get(key)?;
        Some(format!("Flux's {kind} {name}"))
    });
    let is_argo = labels.contains_key("argocd.argoproj.io/instance")
        || annotations.contains_key("argocd.argoproj.io/tracking-id");
    // The Helm controller of k3s and RKE2 keeps the Job that installed a HelmChart.
    let helm_chart = release.filter(|release| {
        facts.jobs.valid().any(|job| job.metadata.name.strip_prefix("helm-install-") == Some(*release))
    });
    flux.or_else(|| is_argo.then(|| "Argo CD's Application".to_owned()))
        .or_else(|| helm_chart.map(|name| format!("HelmChart {name}")))
        .or_else(|| {
            labels.contains_key("objectset.rio.cattle.io/hash").then(|| "its auto-deployed manifest".to_owned())
        })
}

/// A sentence that says where the flags go, unless a command sets them, and that command or the text to add.
fn change(
    facts: &Facts,
    set: &DaemonSet,
    container: &Container,
    flags: &[(Flag, String)],
    cluster: &ClusterOptions<'_>,
) -> (String, String) {
    // Older releases of the chart have the short labels.
    let label = |keys: [&str; 2]| keys.into_iter().find_map(|key| set.metadata.labels.get(key));
    let version = label(["helm.sh/chart", "chart"]).and_then(|chart| chart.strip_prefix("kured-"));
    let chart = label(["app.kubernetes.io/instance", "release"]).map(String::as_str).zip(version);
    let (namespace, arguments) = (word(&set.metadata.namespace), flags.iter().map(argument).collect::<Vec<_>>());
    match (reconciler(facts, set, chart.map(|(release, _)| release)), chart) {
        (Some(source), Some(_)) => {
            (format!(" Merge this into the values in {source}:"), format!("configuration: {}", configuration(flags)))
        }
        (Some(source), None) => {
            (format!(" Append these to the container's arguments in {source}:"), format!("args: {}", json!(arguments)))
        }
        (None, Some((release, version))) => {
            let (release, version) = (word(release), word(version));
            let values = word(&format!("configuration={}", configuration(flags)));
            let command = format!(
                "helm upgrade {release} kubereboot/kured --version {version} -n {namespace} --reuse-values \
                 --set-json {values}{}",
                cluster.for_helm()
            );
            (String::new(), command)
        }
        (None, None) => {
            // The last occurrence of a flag wins. Appending keeps the others, which may hold secrets, off the screen.
            let index = set.containers.iter().position(|each| each == container).unwrap_or_default();
            let path = format!("/spec/template/spec/containers/{index}/args");
            let patch: Value = if container.args.is_empty() {
                json!([{"op": "add", "path": path, "value": arguments}])
            } else {
                arguments.iter().map(|each| json!({"op": "add", "path": format!("{path}/-"), "value": each})).collect()
            };
            let (name, patch) = (word(&set.metadata.name), word(&patch.to_string()));
            let command = format!(
                "kubectl -n {namespace} patch daemonset {name} --type json -p {patch}{}",
                cluster.for_kubectl()
            );
            (" Also add the flags to your copy of its manifest.".to_owned(), command)
        }
    }
}

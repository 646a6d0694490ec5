//! Proposes the values of the Helm chart for a cluster.

use std::fmt::Write as _;

use super::steps::{Step, add_repair, steps};
use super::{
    Image, InitInput, Obstacle, Prometheus, Proposal, SurgeOffer, comment, dns, monitoring, propose, quoted, triggers,
};
use crate::api::{Reason, Status};
use crate::config::Settings;
use crate::facts::{Deployment, Distribution, Facts, Listed};
use crate::kured::{LockLocation, LockLocations, find_locks};
use crate::preview::obstacles::DNS_SHORTAGES;

/// What the values are derived from.
#[derive(Debug, Clone, Copy)]
pub struct ValuesInput<'a> {
    /// The cluster.
    pub init: InitInput<'a>,
    /// maint's image, if it has been built.
    pub image: Option<&'a Image>,
    /// The Prometheus objects of all namespaces.
    pub prometheuses: &'a Listed<Prometheus>,
    /// The settings of the maint that is already [installed](super::installed), if there is one.
    pub installed: Option<&'a Settings>,
    /// The address of the released chart, which names its own image. `None` for a build from the repository.
    pub chart: Option<&'a str>,
}

impl ValuesInput<'_> {
    pub(super) fn installed_image(&self) -> Option<Image> {
        self.installed?.image.as_ref()?.parse().ok()
    }
}

/// A values file, and what it leaves to the user.
#[derive(Debug, Clone)]
pub struct Values {
    /// The commented YAML.
    pub text: String,
    /// The configuration in it.
    pub config: Proposal,
    /// What the values could not be made to cover.
    pub warnings: Vec<String>,
    /// The warning among those that names the nodes on which the image cannot run.
    pub wrong_architecture: Option<String>,
    /// The remaining steps, in order.
    pub steps: Vec<Step>,
    /// Whether the steps connect each kured that needs it.
    pub connects_kured: bool,
    /// The problems that the values resolve.
    resolved: Vec<Reason>,
}

/// Proposes values with which `maint reboot` works, and nothing starts by itself.
pub fn values(input: &ValuesInput<'_>) -> Values {
    let facts = input.init.facts;
    // Without a name, a released chart has the image of its version.
    let image = match input.image {
        Some(image) => Some(image.clone()),
        None if input.chart.is_some() => None,
        None => input.installed_image(),
    };
    let others =
        input.chart.map_or("deploy/chart/values.yaml".to_owned(), |chart| format!("`helm show values {chart}`"));
    let wrong_architecture = image.as_ref().and_then(|image| image.architecture_warning(facts));
    let mut file = Values {
        text: comment(&format!("The values of maint's chart for this cluster. {others} has the other values.")),
        config: propose(&input.init),
        warnings: wrong_architecture.iter().cloned().collect(),
        wrong_architecture,
        steps: Vec::new(),
        connects_kured: false,
        resolved: Vec::new(),
    };
    let has_action = facts.nodes.valid().any(|node| node.distribution != Distribution::Talos);
    if let Some(image) = &image {
        file.add_image(image);
    }
    file.add_actions(has_action);
    file.add_kured(facts);
    if facts.nodes.valid().count() == 1 {
        file.add("One replica, which tolerates the cordon. Remove this when you add a node.", "singleNode: true");
    } else if let Some(target) = dns::floor_target(facts) {
        file.add_floor(target, dns::has_metrics_server(facts));
    }
    file.add(
        "Steers evicted pods to nodes that have already rebooted, so that they move only once. It lets maint set its \
         own PreferNoSchedule taint on nodes.",
        "steering:\n  enabled: true",
    );
    file.add(
        "Pulls the images of the pods that will be down before their node is drained. It lets maint create \
         unprivileged pods in the namespace maint-canary.",
        "prePull:\n  enabled: true",
    );
    file.add_surge(SurgeOffer::from_input(&input.init, &file.config.settings, input.installed));
    file.add_monitoring(input);
    file.add(
        "Tests DNS on a node before its drain and after each boot. It lets maint create unprivileged pods in the \
         namespace maint-canary.",
        "canary:\n  enabled: true",
    );
    file.add("To get messages in Slack, add the URL of an incoming webhook.", "# secrets:\n#   slack-url: https://...");
    triggers::offer_uptime(&mut file.config, facts);
    file.config.add(
        "The canary uses the image on the node. With a registry, true also tests that the node can pull.",
        "[canary]\nalways_pull = false",
    );
    let indented = file.config.text.lines().map(|line| format!("  {line}").trim_end().to_owned());
    let block = format!("configToml: |\n{}", indented.collect::<Vec<_>>().join("\n"));
    file.add("config/maint.toml describes every key.", &block);
    let needs_trigger = triggers::leaves_nodes_out(facts, &file.config)
        && input.installed.is_none_or(|settings| !settings.requests.has_trigger_without_file());
    file.steps = steps(input, &file, image.as_ref(), needs_trigger);
    file.connects_kured = has_action;
    if input.installed.is_none() && file.config.settings.windows.is_empty() {
        let warning =
            "the values have no valid window, so no node reboots unattended: correct [[windows]], as its comment says";
        file.warnings.push(warning.to_owned());
    }
    file
}

impl Values {
    /// Whether a problem is gone once the values are installed.
    pub fn resolves(&self, obstacle: &Obstacle) -> bool {
        self.resolved.contains(&obstacle.reason)
    }

    /// Adds a step for the obstacles that are left, if one of them blocks.
    pub fn require_repair_of(&mut self, obstacles: &[Obstacle]) {
        if obstacles.iter().any(|obstacle| obstacle.status == Status::Block) {
            add_repair(&mut self.steps);
        }
    }

    pub(super) fn adds_dns_replica(&self) -> bool {
        self.resolved.contains(&Reason::CoreDNSReplicasInsufficient)
    }

    /// Appends a comment and its keys.
    fn add(&mut self, words: &str, keys: &str) {
        let _ = writeln!(self.text, "\n{}{keys}", comment(words));
    }

    fn add_image(&mut self, image: &Image) {
        let Image { repository, tag, digest } = image.clone();
        let mut keys = format!("image:\n  repository: {}\n", quoted(&repository));
        let _ = writeln!(keys, "  tag: {}", quoted(&tag.unwrap_or_default()));
        if let Some(digest) = digest {
            let _ = writeln!(keys, "  digest: {}", quoted(&digest));
        }
        let words = "The name that deploy/image/archive prints. A node that has this image needs no registry.";
        self.add(words, &format!("{keys}  pullPolicy: IfNotPresent"));
    }

    fn add_actions(&mut self, has_action: bool) {
        let words = if has_action {
            "Lets `maint reboot` start a reboot. It lets maint create privileged pods in the namespace maint-actions, \
             which is root access to every node."
        } else {
            "maint's pods cannot reboot Talos, so it gets no permission to create them."
        };
        self.add(words, &format!("actions:\n  enabled: {has_action}"));
    }

    fn add_kured(&mut self, facts: &Facts) {
        let locks = match find_locks(facts) {
            LockLocations::Found(locks) => locks,
            LockLocations::NotInstalled => Vec::new(),
            LockLocations::Unreadable(why) => {
                self.warnings.push(format!("kured is off in the values, because its lock cannot be found: {why}"));
                Vec::new()
            }
        };
        let Some((LockLocation { name, namespace, .. }, others)) = locks.split_first() else {
            return self.add("maint found no lock of kured to take.", "kured:\n  enabled: false");
        };
        self.add(
            "Lets maint take kured's lock, so that they never reboot two nodes at once. It lets maint patch this \
             DaemonSet, which is root access to every node.",
            &format!("kured:\n  enabled: true\n  name: {}\n  namespace: {}", quoted(name), quoted(namespace)),
        );
        self.warnings.extend(
            others
                .iter()
                .filter(|other| (&other.name, &other.namespace) != (name, namespace))
                .map(|other| format!("the chart covers one lock of kured: also let maint patch {}", other.object())),
        );
    }

    fn add_floor(&mut self, target: &Deployment, has_metrics: bool) {
        let (name, namespace) = (quoted(&target.metadata.name), quoted(&target.metadata.namespace));
        self.add(
            "A single DNS replica blocks every reboot. This autoscaler keeps at least two.",
            &format!("corednsFloor:\n  enabled: true\n  namespace: {namespace}\n  deployment: {name}"),
        );
        if !has_metrics {
            self.config.add(
                "Without the metrics server, the autoscaler keeps two DNS replicas but reports that it is inactive. The \
                 other gates still require both replicas. Remove this key if you install the metrics server.",
                "[gates]\ncoredns-hpa = \"warn\"",
            );
        }
        if target.replicas == 1 {
            self.resolved.extend(DNS_SHORTAGES);
        }
    }

    fn add_surge(&mut self, offer: Option<SurgeOffer>) {
        let words = format!(
            "Starts the replacement of a Deployment's only pod before it is evicted, if its own rollout does so too. It \
             lets maint patch pods, which an admission policy limits to moving one label.{}",
            offer.map_or_default(|offer| format!(" With it, {offer}"))
        );
        self.add(&words, "surge:\n  enabled: true");
    }

    fn add_monitoring(&mut self, input: &ValuesInput<'_>) {
        let found = monitoring::find(input.prometheuses, input.init.namespace).unwrap_or_else(|warning| {
            self.warnings.push(warning);
            None
        });
        let Some((name, labels)) = found else {
            return self
                .add("Metrics and alerts, which need the Prometheus Operator.", "monitoring:\n  enabled: false");
        };
        let labels: Vec<String> =
            labels.iter().map(|(key, value)| format!("{}: {}", quoted(key), quoted(value))).collect();
        self.add(
            &format!("Metrics, alerts and a dashboard, with the labels that Prometheus {name} selects."),
            &format!("monitoring:\n  enabled: true\n  labels: {{{}}}", labels.join(", ")),
        );
    }
}

#[cfg(test)]
mod tests;

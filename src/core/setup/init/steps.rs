//! What remains to be done once the values are written.

use serde::Serialize;

use super::{TALOS_REBOOT, ValuesInput, kured_flags};
use crate::config::Settings;
use crate::facts::Distribution;
use crate::text;

/// One thing to do.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Step {
    /// What to do, on one line.
    pub text: String,
    /// The commands to run in the repository's root, or the text to add to a file.
    pub lines: Vec<String>,
}

impl Step {
    pub(super) fn new(words: &str, lines: &[String]) -> Self {
        Self { text: text::sanitize(words), lines: lines.to_vec() }
    }
}

/// The options by which the user chose the cluster. The printed commands must reach the same one.
#[derive(Debug, Clone, Copy, Default)]
pub struct ClusterOptions<'a> {
    /// `--kubeconfig`
    pub kubeconfig: Option<&'a str>,
    /// `--context`
    pub context: Option<&'a str>,
}

impl ClusterOptions<'_> {
    fn arguments(&self, context_option: &str) -> String {
        let options = [("--kubeconfig", self.kubeconfig), (context_option, self.context)];
        let given = options.into_iter().filter_map(|(option, value)| Some(format!(" {option} {}", word(value?))));
        given.collect()
    }

    /// For kubectl and for maint, each with a leading space.
    pub(super) fn for_kubectl(&self) -> String {
        self.arguments("--context")
    }

    pub(super) fn for_helm(&self) -> String {
        self.arguments("--kube-context")
    }
}

/// A text as one word of a shell command, on one line.
pub(super) fn word(value: &str) -> String {
    text::quoted(&text::sanitize(value))
}

pub(super) fn steps(input: &ValuesInput<'_>, settings: &Settings, has_action: bool, needs_trigger: bool) -> Vec<Step> {
    let (facts, cluster) = (input.init.facts, &input.cluster);
    let options = cluster.for_kubectl();
    let has_talos = facts.nodes.valid().any(|node| node.distribution == Distribution::Talos);
    let mut steps = Vec::new();
    match input.image {
        Some(image) if !image.is_loaded() => {}
        _ if has_talos => steps.push(Step::new(
            "Talos cannot load an image from a file. Push it to a registry, as deploy/image/README.md describes, and run \
             this command again with --image NAME.",
            &[],
        )),
        Some(image) => {
            let commands: Vec<String> = facts.nodes.valid().filter_map(|node| node.load_command(&image.to_string())).collect();
            steps.push(Step::new("Load the image on every node. These commands use its name as its SSH host.", &commands));
        }
        None => steps.push(Step::new(
            "Build the image, and run this command again with --image NAME.",
            &["deploy/image/archive".to_owned()],
        )),
    }
    let install = format!(
        "helm upgrade --install maint deploy/chart -n {} --create-namespace -f values.yaml --wait{}",
        word(input.init.namespace),
        cluster.for_helm()
    );
    steps.push(Step::new("Read the values, and install maint.", &[install]));
    if has_talos {
        let words = "Reboot a Talos node with talosctl. Unattended reboots are not supported there.";
        steps.push(Step::new(words, &[TALOS_REBOOT.replacen(" -- ", &format!("{options} -- "), 1)]));
    }
    if has_action {
        steps.push(Step::new("Reboot a node.", &[format!("maint reboot NODE{options}")]));
        steps.extend(kured_flags::steps(facts, settings, cluster));
        let words = format!(
            "For unattended reboots, check the window in the values, set mode = \"auto\"{}, and install again. Then check \
             the installation.",
            if needs_trigger { " and [requests] max_uptime" } else { "" }
        );
        steps.push(Step::new(&words, &[format!("maint doctor{options}")]));
    }
    steps
}

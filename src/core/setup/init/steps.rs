//! What remains to be done once the values are written.

use serde::Serialize;

use super::{Image, Values, ValuesInput, gitops, kured_flags};
use crate::api::Phase;
use crate::config::Mode;
use crate::facts::{Distribution, ImageName, Node};
use crate::scheduling::requests::talos_reboot;
use crate::state::VERSION;
use crate::text::command::Command;
use crate::text::quoted;
use crate::{command, text};

/// The maximum number of nodes that a step names.
const MAX_NODES: usize = 5;

/// One thing to do.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Step {
    /// What to do, on one line.
    pub text: String,
    /// The commands to run beside the values, or the text to add to a file.
    pub lines: Vec<Command>,
    /// The same in fewer commands, for a person. A script reads `lines`.
    #[serde(skip)]
    pub shown: Vec<Command>,
    /// Whether it is the reboot, which every repair must precede.
    #[serde(skip)]
    pub(super) is_first_reboot: bool,
}

impl Step {
    pub(super) fn new(words: &str, lines: impl IntoIterator<Item = Command>) -> Self {
        let lines: Vec<Command> = lines.into_iter().collect();
        Self { text: words.to_owned(), shown: lines.clone(), lines, is_first_reboot: false }
    }
}

/// The steps that the cluster does not show as done. `image` is the one in the values.
pub(super) fn steps(input: &ValuesInput<'_>, file: &Values, image: Option<&Image>, needs_trigger: bool) -> Vec<Step> {
    let facts = input.init.facts;

    let mut steps: Vec<Step> =
        provide_image(input, image).into_iter().chain(gitops::kyverno(input)).chain(install(input, file)).collect();
    if facts.nodes.valid().any(is_talos) {
        let words = "Reboot a Talos node with talosctl. Unattended reboots are not supported there.";
        steps.push(Step::new(words, [talos_reboot("NODE")]));
    }
    if facts.nodes.valid().all(is_talos) {
        return steps;
    }

    // Until kured leaves the drain to maint, a pod that should stay on its node blocks the first reboot.
    steps.extend(kured_flags::steps(facts, input.installed.unwrap_or(&file.config.settings)));
    if input.installed.is_none() || facts.maintenances.valid().all(|run| run.phase != Phase::Succeeded) {
        steps.push(Step { is_first_reboot: true, ..Step::new("Reboot a node.", [command!("maint reboot NODE")]) });
    }

    let words = if input.installed.is_none_or(|settings| settings.mode == Mode::Observe) {
        format!(
            "For unattended reboots, check the window in the values, set mode = \"auto\"{}, and {} the values again. \
             Then check the installation.",
            if needs_trigger { " and [requests] max_uptime" } else { "" },
            if gitops::uses_flux(input) { "commit" } else { "apply" }
        )
    } else {
        "Check the installation.".to_owned()
    };
    steps.push(Step::new(&words, [command!("maint doctor")]));
    steps
}

fn is_talos(node: &Node) -> bool {
    node.distribution == Distribution::Talos
}

/// Adds the step for the problems that would block the first reboot.
pub(super) fn add_repair(steps: &mut Vec<Step>) {
    let at = steps.iter().position(|step| step.is_first_reboot).unwrap_or(steps.len().saturating_sub(1));
    steps
        .insert(at, Step::new("Fix the problems above, until no node is blocked.", [command!("maint check --manual")]));
}

/// Builds or loads the image, unless the nodes can pull it or have it.
fn provide_image(input: &ValuesInput<'_>, image: Option<&Image>) -> Option<Step> {
    let nodes = || input.init.facts.nodes.valid();
    let is_provided = image.map_or(input.chart.is_some() || input.installed.is_some(), |image| !image.is_loaded());
    if is_provided {
        return None;
    }
    if let Some(node) = nodes().find(|node| !node.can_load_images()) {
        let cause = match node.distribution {
            Distribution::Talos => "Talos cannot load an image from a file".to_owned(),
            _ => format!(
                "maint has no command to load an image on {}, which does not use containerd",
                node.metadata.name
            ),
        };
        let words = format!(
            "{cause}. Push it to a registry, as deploy/image/README.md describes, and run this command again with \
             --image NAME."
        );
        return Some(Step::new(&words, []));
    }
    let Some(name) = image.map(Image::to_string) else {
        let words = "Build the image, and run this command again with --image NAME.";
        return Some(Step::new(words, [Command::verbatim("deploy/image/archive")]));
    };

    // A node's list of images may be incomplete. The image of a running installation counts as loaded unless the list
    // says otherwise, and any other only if it is listed.
    let (parts, is_running) = (ImageName::parse(&name), input.installed_image().as_ref() == image);
    let mut lacking: Vec<&Node> = nodes().collect();
    lacking.retain(|node| match &node.local_images {
        Some(_) if is_running => input.init.facts.seems_to_lack_image(node, &parts),
        Some(listed) => listed.size_of(&parts).is_none(),
        None => !is_running,
    });
    if lacking.is_empty() {
        return None;
    }

    let which = if lacking.len() == nodes().count() { "every node" } else { "each node that lacks it" };
    let mut words = format!("Load the image on {which}. This uses its name as its SSH host.");
    let old: Vec<&String> =
        lacking.iter().filter(|node| node.imports_only_at_start()).map(|node| &node.metadata.name).collect();
    if !old.is_empty() {
        words = format!(
            "{words} Then restart the service of k3s or RKE2 on {}, one node at a time: that release imports \
             images only when it starts.",
            text::list(old, MAX_NODES)
        );
    }
    let each = lacking.iter().filter_map(|node| node.load_command(&name));
    Some(Step { shown: Node::load_loops(&lacking, &name), ..Step::new(&words, each) })
}

/// Installs maint, or applies what an existing installation lacks.
fn install(input: &ValuesInput<'_>, file: &Values) -> Option<Step> {
    let has_new_image = input.image.is_some() && input.image != input.installed_image().as_ref();
    let words = match (input.installed.is_some(), has_new_image, file.adds_dns_replica()) {
        (false, ..) => "Read the values, and install maint.",
        (true, true, true) => "Copy the keys image and corednsFloor into your values, and apply them.",
        (true, true, false) => "Copy the key image into your values, and apply them.",
        (true, false, true) => "Copy the key corednsFloor into your values, and apply them.",
        (true, false, false) => return None,
    };

    if gitops::uses_flux(input) {
        if input.installed.is_none() {
            return Some(gitops::commit_release(input));
        }
        return Some(Step::new(&words.replace("apply them", "commit them"), [gitops::watch_release(input)]));
    }

    let chart = input.chart.map_or("deploy/chart".to_owned(), |chart| format!("{} --version {VERSION}", quoted(chart)));
    let namespace = quoted(input.init.namespace);
    let install =
        command!("helm upgrade --install maint {chart} -n {namespace} --create-namespace -f values.yaml --wait");
    Some(Step::new(words, [install]))
}

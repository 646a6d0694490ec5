//! kured's own drain, which follows maint's. It evicts every pod that its `--drain-pod-selector` matches, and without that flag
//! all (`drain` in `cmd/kured/main.go`). So a pod can stay for a reboot only if kured has a selector that leaves it out.

use serde_json::{Value, json};

use super::lint::{DRAIN_SELECTOR, is_gated};
use super::pods::{daemon_sets_for_node, flags_for_node};
use super::{Flag, FlagOrigin, Flags, kured_container};
use crate::api::Fix;
use crate::config::{PodSelection, Settings};
use crate::facts::{Container, DaemonSet, Facts, KuredPod, Observation, Pod};
use crate::text::command::Command;
use crate::text::quoted;
use crate::{code, command};

const FLAG: Flag = Flag::DrainPodSelector;

/// The flag with that selector.
pub fn drain_selector_argument() -> String {
    format!("--{FLAG}={DRAIN_SELECTOR}")
}

impl Flags {
    /// Whether this kured is known to have the flag. An older one does not start with it.
    pub fn supports_drain_selector(&self) -> bool {
        self.version.as_ref().is_ok_and(|version| *version >= FLAG.spec().since)
    }

    /// A selector that is unknown or invalid counts as matching.
    fn drains(&self, pod: &Pod) -> bool {
        let selection = self.text(FLAG).ok().and_then(|text| text.parse::<PodSelection>().ok());
        !self.supports_drain_selector() || selection.is_none_or(|pods| pods.selector().matches(&pod.metadata.labels))
    }
}

/// Whether the kured of the node may evict the pod.
pub fn drain_selects(facts: &Facts, node: &str, pod: &Pod) -> bool {
    crate::mutant!(OverlooksKuredsDrain => return false);
    let pods = &facts.kured_pods;
    if !pods.is_complete() && !matches!(pods, Observation::NotQueried) {
        return true;
    }

    let on_node = pods.valid().filter(|kured| kured.node_name.as_deref() == Some(node) && !kured.is_finished());
    let mut flags: Vec<Flags> = on_node.filter_map(KuredPod::flags).collect();
    // The next pod has the flags of the template. No node is handed over before that pod runs.
    if flags.is_empty() {
        flags = flags_for_node(facts, node);
    }
    flags.is_empty() || flags.iter().any(|flags| flags.drains(pod))
}

/// The command after which kured leaves the pod alone.
///
/// # Errors
/// No single command does that. The text says what is needed.
pub fn selector_remedy(facts: &Facts, node: &str, pod: &Pod, settings: &Settings) -> Result<Fix, String> {
    let argument = drain_selector_argument();
    let mut kureds = daemon_sets_for_node(facts, node).into_iter().filter_map(|set| {
        let container = kured_container(set)?;
        Some((set, container, Flags::from_container(container, Some(node))))
    });
    let Some((set, container, flags)) = kureds.find(|(.., flags)| flags.drains(pod)) else {
        return Err(format!("the pod of kured on {node} to be readable, and to have the --{FLAG} of its DaemonSet"));
    };

    if !flags.supports_drain_selector() {
        return Err(format!("kured {} or newer, with {argument}", FLAG.spec().since));
    }
    if !is_gated(facts, settings) {
        return Err(format!("kured to query maint and to have {argument}, as {} shows", code!("maint init --values")));
    }
    if flags.origin(FLAG) == FlagOrigin::Environment || flags.text(FLAG).is_err() {
        return Err(format!("{} to be {DRAIN_SELECTOR} for kured", flags.describe(FLAG)));
    }

    Ok(Fix {
        purpose: "to leave the drain to maint, so that such pods can stay",
        command: append_arguments(set, container, &[argument]),
        at_source: Some(format!(
            "if Flux, Argo CD or Helm applies DaemonSet {}, set {} to {DRAIN_SELECTOR} there",
            set.metadata.full_name(),
            flags.describe(FLAG)
        )),
    })
}

/// The command that gives kured these arguments. The last occurrence of a flag wins. Appending keeps the others, which may
/// hold secrets, off the screen.
pub fn append_arguments(set: &DaemonSet, container: &Container, arguments: &[String]) -> Command {
    let index = set.containers.iter().position(|each| each == container).unwrap_or_default();
    let path = format!("/spec/template/spec/containers/{index}/args");
    let patch: Value = if container.args.is_empty() {
        json!([{"op": "add", "path": path, "value": arguments}])
    } else {
        arguments.iter().map(|each| json!({"op": "add", "path": format!("{path}/-"), "value": each})).collect()
    };
    patch_command(set, "json", &patch)
}

/// The command that applies a patch of this type to kured's DaemonSet.
pub fn patch_command(set: &DaemonSet, kind: &str, patch: &Value) -> Command {
    let [namespace, name, patch] =
        [&set.metadata.namespace, &set.metadata.name, &patch.to_string()].map(|word| quoted(word));
    command!("kubectl -n {namespace} patch daemonset {name} --type {kind} -p {patch}")
}

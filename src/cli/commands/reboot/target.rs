//! The nodes of a reboot request, and their rows in the report.

use maint_core::api::UnknownName;
use maint_core::api::v1alpha1::{Maintenance, MaintenanceSpec};
use maint_core::command;
use maint_core::config::PodSelection;
use maint_core::facts::{Facts, Item, Node};
use maint_core::preview::StartTime;
use maint_core::scheduling::requests::ActionChoice;

use crate::cli::cluster::node_items;
use crate::cli::output::{RebootResult, RebootRow};
use crate::cli::{Exit, Failure};

/// A node to reboot.
pub(super) struct Target {
    pub(super) node: Node,
    /// Its pending Maintenances.
    pub(super) pending: Vec<Maintenance>,
    pub(super) spec: MaintenanceSpec,
    pub(super) action: ActionChoice,
    /// With `--tonight`: when it can start.
    pub(super) begins: Option<StartTime>,
}

impl Target {
    pub(super) fn row(&self, result: RebootResult, run: Option<&str>, message: impl Into<String>) -> RebootRow {
        RebootRow {
            node: self.spec.node_name.clone(),
            action: self.action.action,
            result,
            run: run.map(str::to_owned),
            cancelled: false,
            verdict: None,
            begins: self.begins.clone(),
            message: message.into(),
        }
    }
}

/// The nodes that are named or selected, each once. Without names and a selector, all nodes.
/// Fails if there are none, or if a name is unknown.
pub fn select_nodes<'a>(
    given: &[String],
    selector: Option<&PodSelection>,
    facts: &'a Facts,
) -> anyhow::Result<Vec<&'a Node>> {
    for item in node_items(facts)? {
        // Its labels are unknown, so it may be one of the selected nodes.
        if let Item::Malformed(malformed) = item
            && is_included(given, malformed.object.short())
        {
            return Err(Failure { exit: Exit::Unknown, text: malformed.to_string() }.into());
        }
    }
    let names = || facts.nodes.valid().map(|node| node.metadata.name.clone());
    if let Some(unknown) = given.iter().find(|named| !names().any(|name| name == **named)) {
        return Err(Failure::usage(UnknownName::new("node", unknown, names().collect()).to_string()).into());
    }
    let nodes: Vec<&Node> = match selector {
        Some(selection) => {
            facts.nodes.valid().filter(|node| selection.selector().matches(&node.metadata.labels)).collect()
        }
        None => facts.nodes.valid().filter(|node| is_included(given, &node.metadata.name)).collect(),
    };
    if nodes.is_empty() {
        return Err(Failure::usage(format!(
            "no node matches\n  hint: {}",
            command!("kubectl get nodes --show-labels")
        ))
        .into());
    }
    Ok(nodes)
}

/// Whether the given names include a node. No names stand for all nodes.
fn is_included(given: &[String], node: &str) -> bool {
    given.is_empty() || given.iter().any(|named| named == node)
}

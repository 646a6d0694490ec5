//! Proposes what requests the unattended reboots where kured does not.

use std::collections::BTreeSet;

use super::Proposal;
use crate::api::host::REBOOT_REQUIRED;
use crate::drain::is_small_cluster;
use crate::facts::{Distribution, Facts, Node};
use crate::kured::{LockLocations, find_locks};
use crate::setup::sentinel::{UnwrittenSentinel, setup_of, writes_reboot_required};

/// The nodes that maint can reboot, if there is no kured.
fn without_kured(facts: &Facts) -> impl Iterator<Item = &Node> {
    let lacks_kured = find_locks(facts) == LockLocations::NotInstalled;
    facts.nodes.valid().filter(move |node| lacks_kured && node.distribution != Distribution::Talos)
}

/// Lets the nodes' own file request their reboots, if their system writes one.
pub(super) fn add_file(file: &mut Proposal, facts: &Facts) {
    if without_kured(facts).any(writes_reboot_required) && is_small_cluster(facts, &file.settings) {
        let mut comment = format!(
            "Without kured, maint looks for {REBOOT_REQUIRED} on the nodes, which an update writes if it needs a reboot. \
             That needs the chart's actions.enabled, or [action.pod]. runbooks/guide/updates.md sets up the updates."
        );
        for setup in without_kured(facts).filter_map(setup_of).collect::<BTreeSet<_>>() {
            comment.extend([" Prepare the nodes: ", setup, "."]);
        }
        file.add(&comment, "[requests]\nreboot_required = true");
    }
}

/// Whether nothing in these settings would request the reboot of some node, for lack of kured.
pub(super) fn leaves_nodes_out(facts: &Facts, file: &Proposal) -> bool {
    without_kured(facts).any(|node| !(file.settings.requests.reboot_required && writes_reboot_required(node)))
}

/// Offers `max_uptime` for the nodes that nothing else would reboot. It must follow [`add_file`], whose table it continues.
pub(super) fn offer_uptime(file: &mut Proposal, facts: &Facts) {
    let (cause, table) = match (leaves_nodes_out(facts, file), file.settings.requests.reboot_required) {
        (true, true) => ("Some nodes do not write that file, so nothing requests their", ""),
        (true, false) => ("Without kured, nothing requests an", "# [requests]\n"),
        _ if UnwrittenSentinel::find(facts, &file.settings).is_empty() => return,
        _ => ("Without kured's sentinel file, nothing requests an", "# [requests]\n"),
    };
    let comment = format!("{cause} unattended reboot. This does, for a node that has been up for so long.");
    file.add(&comment, &format!("{table}# max_uptime = \"30d\""));
}

//! Handles `maint cancel --accept` on a Held run.

use crate::api::{Author, Outcome, Phase};
use crate::facts::Node;
use crate::run::state::Run;
use crate::run::steps::{cordon, hooks, workloads};
use crate::run::transition::{Next, back_out, end};

pub fn accept(run: &mut Run<'_>, node: &Node, by: &Author) -> Next {
    // A hold takes precedence and keeps the cordon, as it does before commit.
    let keep = !run.hold_on(node).is_free();
    cordon::release_node(run, node, keep)?;
    run.acknowledge_cancel();
    // Check the field only. A controller updates the taint later.
    let cordon = if node.unschedulable { "; the node stays cordoned" } else { "" };
    let why = format!("{by} cancelled the run and accepted the node without verification{cordon}");
    if hooks::must_revert(run, Some(node)) || !workloads::awaited(run).is_empty() {
        return back_out(Outcome::AcceptedUnproven, Phase::Cancelled, why);
    }
    end(Phase::Cancelled, Outcome::AcceptedUnproven, why)
}

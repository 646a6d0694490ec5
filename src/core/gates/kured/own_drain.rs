//! Checks the pods that maint leaves running and kured's own drain evicts: maint's pod, and DNS on the only node.
//!
//! kured removes only its own cordon, so nothing would uncordon the node if maint's replacement could not start on it.

use crate::api::{Evidence, Moment, Reason, Subject};
use crate::drain::{Disposition, StayReason, budget_conflict, is_only_node};
use crate::gates::support::drain;
use crate::gates::{Check, GateInput};
use crate::kured::drain_selects;

const REMEDY: &str = "run one replica that tolerates node.kubernetes.io/unschedulable (chart value singleNode=true)";

pub(super) fn check<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>) {
    if input.moment != Moment::Start || !(input.settings.run.allow_self || is_only_node(input.facts)) {
        return;
    }
    let Some(view) = drain::classify_pods(check, input) else { return };
    let left = view.entries.iter().filter(|entry| entry.is_left_running() && !entry.is_kept());
    for entry in left.filter(|entry| drain_selects(input.facts, input.target, entry.pod)) {
        let name = entry.pod.metadata.full_name();
        let object = Subject::new("Pod", &name);
        let is_own = entry.disposition == Disposition::Stays(StayReason::Own);
        if is_own && !entry.pod.placement.tolerates_cordon() {
            let message = format!(
                "kured's drain would evict maint's pod {name}, whose replacement could start on no node, so {} would \
                 stay cordoned; {REMEDY}",
                input.target
            );
            check.block(
                Reason::OwnPodCannotRestart,
                message,
                Evidence::new(object, "tolerates the cordon", "no", "yes"),
            );
        } else if let Some(conflict) = budget_conflict(&view, entry) {
            let (reason, remedy) = if is_own {
                (Reason::OwnPodCannotRestart, REMEDY)
            } else {
                (Reason::DisruptionBudgetPermanent, "let the budget allow all DNS pods to be down, or remove it")
            };
            let message = format!("kured's drain could not evict pod {name}, which {}; {remedy}", conflict.why);
            check.block(reason, message, Evidence::new(object, "eviction", "refused", "allowed"));
        }
    }
}

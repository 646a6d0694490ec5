//! Checks the pace of a pool: its canary node comes first, and every node soaks after its run.

use jiff::Timestamp;

use crate::api::{Evidence, Reason, Subject};
use crate::config::Pool;
use crate::gates::{Check, GateInput, Problem};
use crate::scheduling::fleet::{CanaryNode, Fleet};
use crate::text::{count, list};

pub(super) fn check(input: &GateInput<'_>, check: &mut Check<'_>, fleet: &Fleet<'_>, pool: &Pool, occurrence: &str) {
    let (node, state, until) = match fleet.canary(pool, occurrence, input.now) {
        CanaryNode::Passed | CanaryNode::Next => return check_soak(input, check, fleet, pool),
        CanaryNode::Running(node) => (node, "has not been verified yet".to_owned(), None),
        CanaryNode::Soaking(node, until) => {
            (node, format!("is soaking until {}", input.settings.local_time(until)), Some(until))
        }
        CanaryNode::Down(node) => (node, "is no longer Ready".to_owned(), None),
    };
    // Other gates report the state of the target itself.
    if node != input.target {
        let message = format!("{node}, the canary node of pool {}, {state}", pool.name);
        let evidence = Evidence::new(Subject::node(node), "canary", state, "verified, soaked and Ready");
        block(check, Reason::PoolCanaryPending, message, evidence, until);
    }
}

fn check_soak(input: &GateInput<'_>, check: &mut Check<'_>, fleet: &Fleet<'_>, pool: &Pool) {
    let mut soaking = fleet.soaking(pool, input.now);
    soaking.remove(input.target);
    let Some(&until) = soaking.values().min() else { return };
    if fleet.free_slots(input.target, input.now) > 0 {
        return;
    }
    let message = format!(
        "pool {} has no free slot while it soaks {} ({}); the first soak ends at {until}",
        pool.name,
        count(soaking.len(), "node"),
        list(soaking.keys(), 3)
    );
    let evidence = Evidence::new(Subject::new("pool", &pool.name), "soak_seconds", "soaking", "a free slot");
    block(check, Reason::PoolSoaking, message, evidence, Some(until));
}

fn block(check: &mut Check<'_>, reason: Reason, message: String, evidence: Evidence, until: Option<Timestamp>) {
    check.push(Problem::block(reason, message, evidence).until(until));
}

//! Detects clock skew between maint and the nodes.
//!
//! A kubelet renews its Lease every 10s using the node's clock, so the Lease of a Ready node is never in the future and
//! is rarely older than 40s (`nodeLeaseDurationSeconds`). maint's clock is behind if more than half of the Leases are
//! over 60s in the future, and ahead if all are older than 60s plus 40s. Gate `nodes-ready` detects a wrong clock on a
//! single node.

use std::collections::BTreeSet;

use super::reading::required;
use crate::api::{Evidence, Part, Reason, SourceId, Subject};
use crate::facts::Lease;
use crate::facts::working::MAX_SKEW_SECONDS;
use crate::gates::{Check, GateInput};

/// The maximum age of a healthy node's Lease, in seconds.
const LEASE_SECONDS: i64 = 40;

/// The Ready nodes whose Lease is not of the present by maint's clock. Either its clock is wrong, or it has stopped reporting.
pub(crate) fn uncompared<'a>(input: &GateInput<'a>) -> Vec<&'a str> {
    let current: BTreeSet<&str> = input
        .facts
        .leases
        .valid()
        .filter(|lease| is_current_node_lease(input, lease))
        .map(|lease| lease.metadata.name.as_str())
        .collect();

    let ready = input.facts.nodes.valid().filter(|node| node.is_ready());
    ready.map(|node| node.metadata.name.as_str()).filter(|name| !current.contains(name)).collect()
}

fn is_current_node_lease(input: &GateInput<'_>, lease: &Lease) -> bool {
    let age = lease.renew_time.map(|renewed| input.now.duration_since(renewed).as_secs());
    lease.metadata.namespace == Lease::NODE_NAMESPACE
        && age.is_some_and(|age| (-MAX_SKEW_SECONDS..=MAX_SKEW_SECONDS + LEASE_SECONDS).contains(&age))
}

/// Compares maint's clock with the clocks of the Ready nodes.
pub(crate) fn compare<'a>(input: &GateInput<'a>, check: &mut Check<'a>) {
    let Some(all) = required(check, SourceId::Nodes, &input.facts.nodes) else { return };
    let Some(leases) = required(check, SourceId::Leases, &input.facts.leases) else { return };
    let ready: BTreeSet<&str> =
        all.into_iter().filter(|node| node.is_ready()).map(|node| node.metadata.name.as_str()).collect();
    let mut ages: Vec<(i64, &Lease)> = leases
        .into_iter()
        .filter(|lease| lease.metadata.namespace == Lease::NODE_NAMESPACE)
        .filter(|lease| ready.contains(lease.metadata.name.as_str()))
        .filter_map(|lease| Some((input.now.duration_since(lease.renew_time?).as_secs(), lease)))
        .collect();
    ages.sort_by_key(|(age, lease)| (*age, lease.metadata.name.as_str()));
    let Some((newest, lease)) = ages.first().copied() else {
        let evidence = Evidence::new(Part::NodeLeases, "spec.renewTime", "none", "a renewal time to compare with");
        let message = "cannot check maint's clock: no Ready node is renewing its Lease";
        return check.unknown(Reason::ClockSkew, message, evidence);
    };
    let ahead = ages.iter().filter(|(age, _)| *age < -MAX_SKEW_SECONDS).count();
    let message = if ahead * 2 > ages.len() {
        let all = ages.len();
        format!(
            "maint's clock is behind: the Lease of {ahead} of {} was renewed up to {} in the future",
            crate::text::count(all, "Ready node"),
            crate::text::duration(-newest)
        )
    } else if newest > MAX_SKEW_SECONDS + LEASE_SECONDS {
        let age = crate::text::duration(newest);
        format!("maint's clock is ahead: the newest Lease of a Ready node is {age} old, but kubelets renew every 10s")
    } else {
        return;
    };
    let object = Subject::new("Lease", &format!("{}/{}", Lease::NODE_NAMESPACE, lease.metadata.name));
    let offset = crate::text::duration(newest.abs());
    let seen = if newest < 0 { format!("{offset} in the future") } else { format!("{offset} ago") };
    let wanted = format!("within {} of maint's clock", crate::text::duration(MAX_SKEW_SECONDS));
    check.unknown(Reason::ClockSkew, message, Evidence::new(object, "spec.renewTime", seen, wanted));
}

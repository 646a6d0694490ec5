//! Finds out which nodes run. A node that is off stays Ready for minutes after the control plane has started.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};

use crate::config::Settings;
use crate::facts::{Facts, Lease};
use crate::shutdown::release::has_booted;
use crate::shutdown::waiting::WaitCause;

/// The duration of a kubelet's Lease, which it renews four times in that time.
const LEASE_SECONDS: i64 = 40;

/// What one start has observed of the nodes whose status says Ready, by name.
#[derive(Debug, Clone, Default)]
pub(super) struct Kubelets(BTreeMap<String, Kubelet>);

#[derive(Debug, Clone)]
struct Kubelet {
    boot_id: String,
    ready_for: SignedDuration,
    /// The renewal time of its Lease, until a change shows that the kubelet runs. A change needs no correct clock.
    unconfirmed: Option<Timestamp>,
}

impl Kubelets {
    /// `observed` is the time since the last call.
    pub(super) fn observe(&mut self, observed: SignedDuration, facts: &Facts, settings: &Settings) {
        let leases = facts.leases.valid().filter(|lease| lease.metadata.namespace == Lease::NODE_NAMESPACE);
        let renewals: BTreeMap<&String, Timestamp> =
            leases.filter_map(|lease| Some((&lease.metadata.name, lease.renew_time?))).collect();
        let latest = renewals.values().max();
        let shutdown = facts.shutdown(settings);

        let mut earlier = std::mem::take(&mut self.0);
        for node in facts.nodes.valid().filter(|node| node.is_ready()) {
            let renewed = renewals.get(&node.metadata.name).copied();
            let known = earlier.remove(&node.metadata.name).filter(|known| known.boot_id == node.boot_id);
            let (ready_for, unconfirmed) = match known {
                Some(known) => (known.ready_for + observed, known.unconfirmed.filter(|first| Some(*first) == renewed)),
                None => {
                    // A new boot is proof enough, unless the node has since fallen silent.
                    let is_new_boot = shutdown.document().is_some_and(|shutdown| has_booted(shutdown, node));
                    let is_proven = is_new_boot && is_recent(renewed, latest.copied());
                    (SignedDuration::ZERO, if is_proven { None } else { renewed })
                }
            };
            self.0
                .insert(node.metadata.name.clone(), Kubelet { boot_id: node.boot_id.clone(), ready_for, unconfirmed });
        }
    }

    /// `None` if the node runs.
    pub(super) fn absence(&self, node: &str) -> Option<WaitCause> {
        let Some(kubelet) = self.0.get(node) else { return Some(WaitCause::NodeNotReady) };
        let is_lasting = kubelet.ready_for.as_secs() >= LEASE_SECONDS;
        kubelet.unconfirmed.is_some().then_some(WaitCause::NodeSilent { is_lasting })
    }

    /// For how long the node has been seen Ready in its current boot.
    pub(super) fn ready_seconds(&self, node: &str) -> i64 {
        self.0.get(node).map_or(0, |kubelet| kubelet.ready_for.as_secs())
    }
}

/// Whether a renewal is less than the duration of a Lease behind the latest one of any node.
fn is_recent(renewed: Option<Timestamp>, latest: Option<Timestamp>) -> bool {
    let (Some(renewed), Some(latest)) = (renewed, latest) else { return false };
    latest.duration_since(renewed).as_secs() < LEASE_SECONDS
}

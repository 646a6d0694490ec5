//! Warns about pods that serve a volume to other pods on the node.

#[cfg(test)]
pub(super) mod tests;

use super::impact::read_or_warn;
use crate::api::{Evidence, Reason, SourceId, Strategy};
use crate::drain::{Disposition, DrainView, Operator};
use crate::facts::{FailureKind, Observation};
use crate::gates::{Draft, GateInput};
use crate::text::list;

/// Maximum number of clients that a warning names.
const MAX_CLIENTS: usize = 20;

pub(super) fn report<'a>(draft: &mut Draft<'a>, input: &'a GateInput<'a>, view: &DrainView<'_>) {
    let services = &input.facts.volume_services;
    // A dump may have only some of the Services.
    if matches!(services, Observation::Failed { kind, .. } if *kind != FailureKind::Partial) {
        read_or_warn(draft, input, SourceId::VolumeServices, services);
    }
    let drains = input.strategy == Strategy::Drain;
    // Gate `longhorn-system` reports share managers.
    for server in view.entries.iter().filter(|entry| entry.operator != Some(Operator::Longhorn)) {
        let is_evicted = drains && !matches!(server.disposition, Disposition::Stays(_));
        let outcomes = [
            (false, is_evicted || input.scope.reboots, "the server can stop first, and its clients would then hang"),
            (true, is_evicted, "it is evicted once these clients are gone"),
        ];
        for (leave_first, _, outcome) in outcomes.into_iter().filter(|(_, applies, _)| *applies) {
            let clients = server.clients.iter().filter(|client| (drains && client.leaves_first) == leave_first);
            let clients = list(clients.map(|client| client.pod.metadata.full_name()), MAX_CLIENTS);
            if !clients.is_empty() {
                let name = server.pod.metadata.full_name();
                let message = format!("pod {name} serves a volume to {clients} on {}; {outcome}", input.target);
                let evidence = Evidence::new(format!("Pod {name}"), "volume clients on its node", clients, "none");
                draft.warn(Reason::VolumeServerOnTarget, message, evidence);
            }
        }
    }
}

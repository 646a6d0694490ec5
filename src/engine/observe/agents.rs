//! Lists the pods of kured and of network agents. Their selectors come from DaemonSets, which must be read first.

use std::collections::BTreeSet;

use maint_core::facts::{FailureKind, Item, Listed, Metadata, Observation, PodSelector, Source, SourceSpec};

use super::list::{self, Selected};
use super::shared::{self, Sharing};
use crate::ports::{Reader, items_of, typed};
use crate::runtime::Clock;

/// Lists the pods that match the selectors of their DaemonSets.
pub(super) async fn read<S: Source>(
    reader: &dyn Reader,
    clock: &Clock,
    sharing: Option<&Sharing<'_>>,
    spec: &SourceSpec,
    selectors: Result<Vec<PodSelector>, (FailureKind, String)>,
    metadata: fn(&S) -> &Metadata,
) -> Listed<S> {
    let selected: Vec<Selected> = match selectors {
        Ok(selectors) => selectors.iter().map(|selector| (selector.namespace.clone(), selector.text())).collect(),
        Err((kind, detail)) => return Observation::Failed { kind, detail, at: clock.now() },
    };
    let read = Box::pin(list::read_selected(reader, clock, spec, items_of::<S>, &selected));
    let mut listed = typed(shared::list(sharing, reader, spec, selected.clone(), read).await);
    if let Observation::Known { value, .. } = &mut listed {
        // Two selectors may match the same pod.
        let mut seen = BTreeSet::new();
        value.retain(|item: &Item<S>| match item {
            Item::Valid(pod) => seen.insert((metadata(pod).namespace.clone(), metadata(pod).name.clone())),
            Item::Malformed(_) => true,
        });
    }
    listed
}

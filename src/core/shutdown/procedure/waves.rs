//! Decides when each wave of a shutdown starts.

use jiff::Timestamp;

use crate::api::after;
use crate::facts::Facts;
use crate::shutdown::order::Position;
use crate::shutdown::plan::{Plan, PlannedWave};

/// The latest wave that has started, and the end of its share of the time.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Waves(Option<(Position, Timestamp)>);

impl Waves {
    /// Starts the next wave when the earlier ones have finished, or when the last has used its share of the time. Returns
    /// the waves that have started and still have pods.
    pub(super) fn advance<'p, 'a>(
        &mut self,
        plan: &'p Plan<'a>,
        facts: &Facts,
        now: Timestamp,
        deadline: Timestamp,
    ) -> &'p [PlannedWave<'a>] {
        let (started, later) = self.split(plan);
        if let Some(next) = later.first().map(|wave| wave.position) {
            let is_due = self.0.is_none_or(|(latest, until)| {
                // A storage driver may need the pods beside it in order to detach the volumes of the others.
                let waits_for_volumes = next.is_last && !latest.is_last && is_detaching(facts);
                now >= until || (started.is_empty() && !waits_for_volumes)
            });
            if is_due {
                self.0 = Some((next, after(now, deadline.duration_since(now).as_secs() / shares(later))));
            }
        }
        self.split(plan).0
    }

    fn split<'p, 'a>(&self, plan: &'p Plan<'a>) -> (&'p [PlannedWave<'a>], &'p [PlannedWave<'a>]) {
        let Some((latest, _)) = self.0 else { return (&[], &plan.waves) };
        plan.waves.split_at(plan.waves.partition_point(|wave| wave.position <= latest))
    }
}

/// The first of the waves gets one part in this many of the time that is left. The turns of an ordered set share one part,
/// and the volumes need one too.
fn shares(waves: &[PlannedWave<'_>]) -> i64 {
    let mut stages = waves.chunk_by(|first, second| first.position.without_turn() == second.position.without_turn());
    let turns = stages.next().map_or(1, <[_]>::len);
    i64::try_from((stages.count() + 2).saturating_mul(turns)).unwrap_or(i64::MAX)
}

/// Whether a volume is still attached that no pod uses any longer.
fn is_detaching(facts: &Facts) -> bool {
    let mut attached = facts.volume_attachments.valid().filter_map(|one| one.persistent_volume.as_deref());
    attached.any(|name| !is_in_use(name, facts))
}

fn is_in_use(volume_name: &str, facts: &Facts) -> bool {
    let mut running = facts.target_pods.valid().filter(|pod| pod.node_name.is_some() && !pod.is_finished());
    running.any(|pod| facts.volumes_in_use(pod).any(|volume| volume.name == volume_name))
}

//! Family `gates`: what `maint init` lists, for the cluster as it is now.

use super::{CheckResult, Family, FamilyId, Input};
use crate::api::{Reason, Status};
use crate::code;
use crate::setup::init::Obstacle;
use crate::text::count;

/// The caller reads the sources of the gates, and evaluates them.
pub(super) const FAMILY: Family =
    Family { id: FamilyId::Gates, doc: "what would block reboots every night", reads: &[], check };

fn check(input: &Input<'_>) -> Vec<CheckResult> {
    let Some(review) = input.review.filter(|review| !review.nodes.is_empty()) else {
        return vec![CheckResult::not_applicable("the gates were not evaluated")];
    };
    // That only follows from the state of other nodes, which the families `leftovers` and `health` judge.
    let obstacles: Vec<_> = review.obstacles.iter().filter(|one| one.reason != Reason::TooManyUnavailable).collect();
    if obstacles.is_empty() && review.bypasses.is_empty() {
        return vec![CheckResult::pass(format!(
            "nothing that was checked blocks {} every night",
            count(review.nodes.len(), "node")
        ))];
    }

    let blocks_every_node = review.blocks_every_node();
    let mut results: Vec<CheckResult> = obstacles.into_iter().map(|one| result_of(one, blocks_every_node)).collect();
    for message in &review.bypasses {
        results.push(CheckResult::new(Status::Warn, Some(Reason::UpgradeNotGated), message));
    }
    results
}

fn result_of(obstacle: &Obstacle, blocks_every_node: bool) -> CheckResult {
    // What is unknown or only predicted may pass before the next window, and matters less while some node can reboot.
    let counts = obstacle.is_lasting && (obstacle.status == Status::Block || blocks_every_node);
    let status = if counts { obstacle.status } else { Status::Warn };

    let verb = match obstacle.status {
        Status::Block => "blocks",
        Status::Warn => "after the first reboot, blocks",
        _ if obstacle.is_during_run => "blocks",
        _ => "may block",
    };
    let when = if obstacle.is_during_run { " now, while a run is in progress" } else { "" };
    let message = format!("{verb} {}{when}", obstacle.where_it_blocks());
    CheckResult { remedy: lines(obstacle), ..CheckResult::new(status, Some(obstacle.reason), message) }
}

/// The lines of `maint init`. A dump for the doctor lacks most sources of the gates, so those are abbreviated.
fn lines(obstacle: &Obstacle) -> Vec<String> {
    match obstacle.objects.len() {
        sources @ 2.. if obstacle.reason == Reason::ObservationFailed => {
            vec![obstacle.message.clone(), format!("and {} more, which {} names", sources - 1, code!("maint init"))]
        }
        _ => obstacle.lines(false),
    }
}

//! Takes from a forecast what a request for an approval says. The plan cannot forecast, because it reads only the pods
//! of its own node.

use crate::preview::{Forecast, LeftOutCause};
use crate::run::{ExpectedRun, Turn};

/// What a node can expect if every waiting request is approved. `None` if the forecast does not know its request.
pub fn expected_run(forecast: &Forecast, name: &str) -> Option<ExpectedRun> {
    let node = forecast.node(name).filter(|node| node.need.is_some())?;
    if let Some(blocker) = node.blockers.iter().find(|blocker| !blocker.ends_in_time && !blocker.standing().is_chosen())
    {
        return Some(ExpectedRun::Blocked(Box::new(blocker.finding.clone())));
    }
    let night = forecast.if_allowed.as_ref().unwrap_or(&forecast.night);
    let Some(position) = night.runs.iter().position(|run| run.node == name) else {
        let left = night.left_out.iter().find(|left| left.node == name && left.reason != LeftOutCause::Mode)?;
        return Some(ExpectedRun::LeftOut(left.message.clone()));
    };
    let before = night.runs.iter().take(position).map(|run| run.node.clone()).collect();
    Some(ExpectedRun::Starts(Turn { at: night.runs.get(position)?.starts_at, before }))
}

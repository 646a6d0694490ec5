//! Requests without a Maintenance: those that are held back, and triggers that no action can serve or that outlived a
//! reboot.

use super::{HealthInput, Level, MAX_NAMES, Problem, ProblemKind};
use crate::api::NextStep;
use crate::command;
use crate::scheduling::requests::{HeldBack, due, held_back, spent_triggers, trigger_action};
use crate::text::{list, quoted};

pub(super) fn problems(input: &HealthInput<'_>) -> Vec<Problem> {
    [without_action(input), spent(input), in_backoff(input)].into_iter().flatten().collect()
}

fn in_backoff(input: &HealthInput<'_>) -> Option<Problem> {
    let nodes = held_back(input.facts, input.settings, input.now).into_iter();
    // The forecast names the next attempt, which a window or a failure can delay beyond the end of the backoff.
    let describe = |held: HeldBack| {
        Some(format!("by {}, and held back because run {} did not reboot the node", held.requested_by?, held.last_run))
    };
    let requests: Vec<(String, String)> = nodes.filter_map(|(node, held)| Some((node, describe(held)?))).collect();
    let next = NextStep::optional(
        "If it still needs a reboot, to start one now",
        command!("maint reboot {}", quoted(&requests.first()?.0)),
    );
    let summary = format!(
        "DELAYED {}: the reboot request is held back",
        list(requests.iter().map(|request| &request.0), MAX_NAMES)
    );
    let details = requests.iter().map(|(node, request)| format!("{node}: requested {request}")).collect();
    Some(Problem { details, ..Problem::new(ProblemKind::RequestHeldBack, Level::Warning, summary, next) })
}

fn without_action(input: &HealthInput<'_>) -> Option<Problem> {
    // Unreadable DaemonSets are a problem of their own.
    input.facts.daemon_sets.known()?;
    let due = due(input.facts, input.settings, input.now);
    let triggered = due.iter().filter(|request| request.is_trigger()).map(|request| request.node);
    let (names, causes): (Vec<&str>, Vec<String>) = triggered
        .filter_map(|node| {
            Some((node.metadata.name.as_str(), trigger_action(input.facts, input.settings, node).err()?))
        })
        .unzip();
    let why = causes.into_iter().next()?;
    let next = NextStep::required("Enable an action; see", command!("maint plan {}", quoted(names.first()?)));
    let summary = format!("NO ACTION can reboot {}", list(&names, MAX_NAMES));
    Some(Problem::new(ProblemKind::WaitsForUser, Level::Warning, summary, next).detail(why))
}

fn spent(input: &HealthInput<'_>) -> Option<Problem> {
    // A reporter needs a moment after the boot, and the run lasts longer than that.
    let settled = input.facts.nodes.valid().filter(|node| node.owner().is_none());
    let found: Vec<(&str, String)> = settled
        .filter_map(|node| Some((node.metadata.name.as_str(), spent_triggers(node, input.settings).pop()?.name)))
        .collect();
    let (node, trigger) = found.first()?;
    let summary = format!("STILL SET after a reboot: {}", list(found.iter().map(|(node, _)| node), MAX_NAMES));
    let next = NextStep::optional("Clear it; to see the node", command!("kubectl describe node {}", quoted(node)));
    let detail = format!("{trigger} on {node} requests no other reboot until it is cleared and set again");
    Some(Problem::new(ProblemKind::WaitsForUser, Level::Warning, summary, next).detail(detail))
}

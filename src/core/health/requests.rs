//! Requests without a Maintenance: those that are held back, and triggers that no action can serve, that outlived a
//! reboot, or that cannot be read.

use super::{HealthEntry, HealthInput, Level, MAX_NAMES, ProblemKind};
use crate::api::host::REBOOT_REQUIRED;
use crate::api::{NextStep, RequestCause};
use crate::command;
use crate::gates::host::unread_hosts;
use crate::scheduling::requests::{NodeTrigger, due, held_back, spent_triggers, trigger_action};
use crate::text::command::Command;
use crate::text::{list, quoted};

pub(super) fn problems(input: &HealthInput<'_>) -> Vec<HealthEntry> {
    [without_action(input), spent(input), unread(input), in_backoff(input)].into_iter().flatten().collect()
}

fn in_backoff(input: &HealthInput<'_>) -> Option<HealthEntry> {
    let mut requests: Vec<(String, String)> = Vec::new();
    for (node, held) in held_back(input.facts, input.settings, input.now) {
        let Some(by) = held.requested_by else { continue };
        // The forecast names the next attempt, which a window or a failure can delay beyond the end of the backoff.
        requests.push((node, format!("by {by}, and held back because run {} did not reboot the node", held.last_run)));
    }

    let next = NextStep::optional(
        "If it still needs a reboot, to start one now",
        command!("maint reboot {}", quoted(&requests.first()?.0)),
    );
    let summary = format!(
        "DELAYED {}: the reboot request is held back",
        list(requests.iter().map(|request| &request.0), MAX_NAMES)
    );
    let details = requests.iter().map(|(node, request)| format!("{node}: requested {request}")).collect();
    Some(HealthEntry { details, ..HealthEntry::new(ProblemKind::RequestHeldBack, Level::Warning, summary, next) })
}

fn without_action(input: &HealthInput<'_>) -> Option<HealthEntry> {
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
    Some(HealthEntry::new(ProblemKind::WaitsForUser, Level::Warning, summary, next).detail(why))
}

fn spent(input: &HealthInput<'_>) -> Option<HealthEntry> {
    // A reporter needs a moment after the boot, and the run lasts longer than that.
    let settled = input.facts.nodes.valid().filter(|node| node.owner().is_none());
    let found: Vec<(&str, NodeTrigger)> = settled
        .filter_map(|node| {
            Some((node.metadata.name.as_str(), spent_triggers(input.facts, node, input.settings).pop()?))
        })
        .collect();
    let (node, trigger) = found.first()?;

    let summary = format!("STILL SET after a reboot: {}", list(found.iter().map(|(node, _)| node), MAX_NAMES));
    let (next, detail) = if trigger.cause == RequestCause::RebootRequired {
        let next =
            NextStep::optional(format!("On {node}, run"), Command::verbatim(format!("sudo rm {REBOOT_REQUIRED}")));
        (next, format!("{REBOOT_REQUIRED} on {node} requests no other reboot until it is written again"))
    } else {
        let next = NextStep::optional("Clear it; to see the node", command!("kubectl describe node {}", quoted(node)));
        (next, format!("{} on {node} requests no other reboot until it is cleared and set again", trigger.name))
    };
    Some(HealthEntry::new(ProblemKind::WaitsForUser, Level::Warning, summary, next).detail(detail))
}

fn unread(input: &HealthInput<'_>) -> Option<HealthEntry> {
    let hosts = unread_hosts(input.facts, input.settings);
    if hosts.is_empty() {
        return None;
    }

    let summary = format!("NOT CHECKED on {}: {REBOOT_REQUIRED}", list(hosts.iter().map(|(node, _)| node), MAX_NAMES));
    let next = NextStep::required("No update leads to a reboot there; to find the cause", command!("maint doctor"));

    let details = hosts.iter().take(MAX_NAMES).map(|(node, why)| format!("{node}: {why}")).collect();
    Some(HealthEntry { details, ..HealthEntry::new(ProblemKind::CheckSkipped, Level::Warning, summary, next) })
}

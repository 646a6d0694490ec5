//! The findings of `maint check` for a terminal without `-v`: each fault once, with the nodes that it blocks and its fix.

use std::fmt::Write as _;

use jiff::Timestamp;
use maint_core::api::{Finding, Reason, Status};
use maint_core::preview::obstacles::{DNS_SHORTAGES, Obstacle};
use maint_core::text::command::Command;
use maint_core::text::list;

use super::check::NodeReport;
use super::closed_window;
use super::text::format_age;
use crate::cli::terminal::{Rest, Style, Text};

/// The most objects that a fault describes, and the most warnings with one reason.
const MAX_OBJECTS: usize = 8;
/// The most nodes that a warning names.
const MAX_NODES: usize = 3;

/// Prints what blocks, what is unknown, the warnings, and a closed window.
pub(super) fn write_faults(text: &mut Text, nodes: &[NodeReport], style: Style, now: Timestamp) {
    let mut faults = group(nodes, Status::Block);
    faults.extend(group(nodes, Status::Unknown));
    for fault in &faults {
        write_fault(text, fault, nodes.len() > 1, style, now);
    }

    // The fix for the shortage says what the warning would.
    let lacks_dns = faults.iter().any(|fault| fault.objects.is_empty() && DNS_SHORTAGES.contains(&fault.reason));
    let warnings = warnings(nodes).into_iter().filter(|one| !(lacks_dns && one.reason == Reason::CoreDNSFloorMissing));
    write_warnings(text, &warnings.collect::<Vec<_>>(), nodes.len(), style);

    let mut windows: Vec<String> =
        findings(nodes).filter_map(|(_, finding)| closed_window::line(finding, now)).collect();
    windows.sort();
    windows.dedup();
    for line in windows {
        text.item(style, closed_window::STATUS, line);
    }

    if let Some(first) = faults.first() {
        text.indent(2).line(style.dim(format!("runbook: {}", Command::explain(first.reason))));
    }
}

fn findings(nodes: &[NodeReport]) -> impl Iterator<Item = (&str, &Finding)> {
    nodes.iter().flat_map(|node| node.findings.iter().map(|finding| (node.name.as_str(), finding)))
}

fn group(nodes: &[NodeReport], status: Status) -> Vec<Obstacle> {
    let stopping = findings(nodes).filter(|(_, one)| one.status >= status && one.next_window().is_none());
    let mut stopping: Vec<(&str, &Finding)> = stopping.collect();
    stopping.sort_by_key(|(_, finding)| finding.standing().precedence());

    let mut problems = Vec::new();
    for (node, finding) in stopping {
        for problem in finding.problems_where(|problem| problem.status == status) {
            problems.push((node, problem));
        }
    }
    let mut faults = Obstacle::group(Vec::new(), problems);
    Obstacle::generalize(&mut faults, nodes.len());
    faults
}

fn write_fault(text: &mut Text, fault: &Obstacle, names_nodes: bool, style: Style, now: Timestamp) {
    let mut title = fault.reason.to_string();
    if names_nodes {
        let _ = write!(title, " ({})", fault.where_it_blocks());
    }
    if let Some(since) = fault.since {
        let _ = write!(title, ", for {}", format_age(since, now));
    }
    if let Some(resolution) = &fault.resolution {
        let _ = write!(title, ", {resolution}");
    }

    let mut shown = fault.clone();
    shown.objects.truncate(MAX_OBJECTS);
    text.item(style, fault.status, title).lines(shown.lines(true)).count_rest(
        fault.objects.len(),
        MAX_OBJECTS,
        Rest::Verbose,
    );
}

/// A warning, and the nodes that have it.
struct Warning<'a> {
    reason: Reason,
    message: &'a str,
    nodes: Vec<&'a str>,
}

fn warnings(nodes: &[NodeReport]) -> Vec<Warning<'_>> {
    let mut all: Vec<Warning<'_>> = Vec::new();
    for (node, finding) in findings(nodes) {
        let mut own = Vec::new();
        if finding.status == Status::Warn {
            // Its message only counts its lasting effects, and one can be about data.
            own.push((finding.reason, finding.message.as_str()));
            own.extend(finding.other_effects().map(|effect| (effect.reason, effect.message.as_str())));
        } else {
            own.extend(finding.warnings().map(|warning| (warning.reason, warning.message.as_str())));
        }

        for (reason, message) in own {
            match all.iter_mut().find(|known| known.reason == reason && known.message == message) {
                Some(known) => known.nodes.push(node),
                None => all.push(Warning { reason, message, nodes: vec![node] }),
            }
        }
    }
    all
}

fn write_warnings(text: &mut Text, warnings: &[Warning<'_>], nodes: usize, style: Style) {
    for (index, Warning { reason, message, nodes: own }) in warnings.iter().enumerate() {
        let earlier = warnings[..index].iter().filter(|other| other.reason == *reason).count();
        let place = if own.len() < nodes { format!(" ({})", list(own, MAX_NODES)) } else { String::new() };

        // One node's warnings are all shown.
        if earlier < MAX_OBJECTS || nodes == 1 {
            text.item(style, Status::Warn, format!("{reason}{place}: {message}"));
        } else if earlier == MAX_OBJECTS {
            let more = warnings[index..].iter().filter(|other| other.reason == *reason).count();
            text.item(style, Status::Warn, format!("{reason}: and {more} more (-v shows all)"));
        }
    }
}

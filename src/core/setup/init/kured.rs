//! Carries kured's own window and alert filter over to maint's configuration.

use super::{InitInput, Proposal, quoted};
use crate::config;
use crate::facts::Facts;
use crate::kured::{Flag, FlagOrigin, Flags, Window, kured_container};
use crate::text::redact_urls;

/// Stands for the name of a pod's node in the flags of a pod template.
pub(super) const NODE: &str = "NODE";

/// The flags of each DaemonSet that runs kured.
pub(super) fn all_flags(facts: &Facts) -> impl Iterator<Item = Flags> + '_ {
    facts.daemon_sets.valid().filter_map(kured_container).map(|container| Flags::from_container(container, Some(NODE)))
}

/// Adds the window of the first kured that has one, or else one at night.
pub(super) fn add_window(file: &mut Proposal, input: &InitInput<'_>) {
    let facts = input.facts;
    let found: Vec<Window> =
        all_flags(facts).filter(has_own_window).filter_map(|flags| Window::from_flags(&flags).ok()).collect();
    let Some((first, windows)) = found.first().and_then(|first| Some((first, first.to_windows()?))) else {
        return add_nightly_window(file, input);
    };
    let mut sentences = vec![format!("When maint may start reboots. This is kured's window, {}", first.description())];
    sentences.extend(first.midnight_warning());
    let others = found.iter().filter(|other| other.description() != first.description());
    sentences.extend(others.map(|other| format!("Another kured has the window {}", other.description())));
    let keys: Vec<String> = windows.iter().map(keys_of).collect();
    file.add(&(sentences.join(". ") + "."), &keys.join("\n\n"));
}

fn add_nightly_window(file: &mut Proposal, input: &InitInput<'_>) {
    let (zone, origin) = match (chosen_zone(input.facts), input.zone) {
        (Some(zone), _) => (zone, "The zone is kured's."),
        (None, Some(zone)) => (zone.clone(), "The zone is that of the machine on which `maint init` ran."),
        (None, None) => (config::Zone::UTC, "Set your own zone, such as Europe/Berlin."),
    };
    let keys = format!(
        "[[windows]]\nname = \"nightly\"\ndays = [\"mon-sun\"]\nstart = \"02:00\"\nend = \"05:00\"\nzone = \"{zone}\""
    );
    file.add(&format!("When maint may start reboots. {origin}"), &keys);
}

/// The zone that a kured has in place of its default, UTC. Connecting kured sets that default again.
fn chosen_zone(facts: &Facts) -> Option<config::Zone> {
    let mut zones = all_flags(facts).filter_map(|flags| Window::from_flags(&flags).ok()?.zone());
    zones.find(|zone| zone.to_string() != "UTC")
}

fn has_own_window(flags: &Flags) -> bool {
    [Flag::RebootDays, Flag::StartTime, Flag::EndTime].iter().any(|flag| flags.origin(*flag) != FlagOrigin::Default)
}

fn keys_of(window: &config::Window) -> String {
    let config::Window { name, days, start, end, zone, .. } = window;
    let days: Vec<String> = days.iter().flatten().map(|day| quoted(&day.to_string())).collect();
    let start = start.unwrap_or(config::TimeOfDay::MIDNIGHT);
    let end = end.filter(|end| *end != config::TimeOfDay::MIDNIGHT).map_or("24:00".to_owned(), |end| end.to_string());
    format!(
        "[[windows]]\nname = \"{name}\"\ndays = [{}]\nstart = \"{start}\"\nend = \"{end}\"\nzone = \"{zone}\"",
        days.join(", ")
    )
}

/// Adds the Prometheus that kured queries, because kured will query maint in its place.
pub(super) fn add_alerts(file: &mut Proposal, facts: &Facts) {
    let Some((url, flags)) = all_flags(facts).find_map(|flags| Some((prometheus_url(&flags)?, flags))) else { return };
    let comment = "kured waits for the alerts of this Prometheus. Once kured queries maint instead, maint does.";
    file.add(comment, "[kured]");
    file.set(&format!("prometheus = {}", quoted(&url)));
    let filter = flags.format_value(Flag::AlertFilterRegexp);
    if flags.origin(Flag::AlertFilterRegexp) == FlagOrigin::Default {
        return;
    }
    let expression = flags.text(Flag::AlertFilterRegexp).unwrap_or_default();
    match (flags.bool(Flag::AlertFilterMatchOnly), names_in(&expression)) {
        (Ok(false), Some(NameList { names, is_exact })) => {
            let names: Vec<String> = names.into_iter().map(quoted).collect();
            let comment = if is_exact {
                format!("The exact names of the alerts that do not block, from kured's filter {filter}")
            } else {
                format!(
                    "kured's filter {filter} also matches parts of names, but maint needs exact names. The other alerts \
                     that kured ignores block until you list them."
                )
            };
            file.add(&comment, &format!("ignore_alerts = [{}]", names.join(", ")));
        }
        (only, _) => {
            let effect = if only == Ok(true) { "waits only for" } else { "ignores" };
            let comment = format!(
                "kured {effect} the alerts that match {filter} but maint needs exact names. Every alert blocks until \
                 you list those to ignore."
            );
            file.add(&comment, "ignore_alerts = []");
        }
    }
}

/// The redacted URL that kured queries, unless that is already maint's.
fn prometheus_url(flags: &Flags) -> Option<String> {
    let url = flags.text(Flag::PrometheusUrl).ok().filter(|url| !url.is_empty() && !url.contains("/kured/"))?;
    Some(redact_urls(&url))
}

/// The names that a filter lists.
#[derive(Debug, PartialEq, Eq)]
struct NameList<'a> {
    names: Vec<&'a str>,
    /// Whether each name is anchored at both ends. Otherwise, the filter also matches longer names.
    is_exact: bool,
}

/// Parses an expression that only lists names, such as `^(A|B)$`, `^A$|^B$` or `A|B`.
fn names_in(expression: &str) -> Option<NameList<'_>> {
    fn anchors(text: &str) -> (bool, &str, bool) {
        (text.starts_with('^'), text.trim_start_matches('^').trim_end_matches('$'), text.ends_with('$'))
    }
    let (starts, inner, ends) = anchors(expression);
    let group = inner.strip_prefix("(?:").or(inner.strip_prefix('(')).and_then(|list| list.strip_suffix(')'));
    // Without a group, an outer anchor belongs only to the first or the last name.
    let (all_start, list, all_end) = group.map_or((false, expression, false), |list| (starts, list, ends));
    let mut found = NameList { names: Vec::new(), is_exact: true };
    for (starts, name, ends) in list.split('|').map(anchors) {
        if name.is_empty() || !name.chars().all(|c| c.is_ascii_alphanumeric() || "_-".contains(c)) {
            return None;
        }
        found.names.push(name);
        found.is_exact &= (all_start || starts) && (all_end || ends);
    }
    Some(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_list_of_names_is_converted() {
        let exact = ["^(A|B)$", "^(?:A|B)$", "^A$|^B$", "(^A$|^B$)", "^(A$|B$)"];
        for expression in exact.into_iter().chain(["A|B", "(A|B)", "^A|B$", "^(A|B)", "(A|B)$", "^A$|B"]) {
            let expected = NameList { names: vec!["A", "B"], is_exact: exact.contains(&expression) };
            assert_eq!(names_in(expression), Some(expected), "{expression}");
        }
        for expression in ["", "^Kube.*", "A|", "^(A|B)C$", "(A)|(B)"] {
            assert_eq!(names_in(expression), None, "{expression}");
        }
    }
}

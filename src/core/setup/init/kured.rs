//! Carries kured's own window and alert filter over to maint's configuration.

use super::{Proposal, quoted};
use crate::config;
use crate::facts::Facts;
use crate::kured::{Flag, FlagOrigin, Flags, Window, kured_container};
use crate::text::redact_urls;

/// Stands for the name of a pod's node in the flags of a pod template.
pub(super) const NODE: &str = "NODE";

/// The flags of each DaemonSet that runs kured.
pub(super) fn all_flags(facts: &Facts) -> impl Iterator<Item = Flags> + '_ {
    facts.daemon_sets.valid().filter_map(kured_container).map(|container| Flags::of(container, Some(NODE)))
}

/// Adds the window of the first kured that has one, or else an example.
pub(super) fn add_window(file: &mut Proposal, facts: &Facts) {
    let is_limited = |flags: &Flags| {
        [Flag::RebootDays, Flag::StartTime, Flag::EndTime].iter().any(|flag| flags.origin(*flag) != FlagOrigin::Default)
    };
    let found: Vec<Window> = all_flags(facts).filter(is_limited).filter_map(|flags| Window::of(&flags).ok()).collect();
    let Some((first, windows)) = found.first().and_then(|first| Some((first, first.to_windows()?))) else {
        let zone = all_flags(facts).find_map(|flags| Window::of(&flags).ok()?.zone());
        let keys = format!(
            "[[windows]]\nname = \"nightly\"\ndays = [\"mon-sun\"]\nstart = \"02:00\"\nend = \"05:00\"\nzone = \"{}\"",
            zone.unwrap_or(config::Zone::UTC)
        );
        return file.add("When maint may start reboots. This is an example: choose your own times and zone.", &keys);
    };
    let mut sentences = vec![format!("When maint may start reboots. This is kured's window, {}", first.description())];
    sentences.extend(first.midnight_warning());
    let others = found.iter().filter(|other| other.description() != first.description());
    sentences.extend(others.map(|other| format!("Another kured has the window {}", other.description())));
    let keys: Vec<String> = windows.iter().map(keys_of).collect();
    file.add(&(sentences.join(". ") + "."), &keys.join("\n\n"));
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
    let prometheus = |flags: Flags| {
        let url = flags.text(Flag::PrometheusUrl).ok().filter(|url| !url.is_empty() && !url.contains("/kured/"))?;
        Some((redact_urls(&url), flags))
    };
    let Some((url, flags)) = all_flags(facts).find_map(prometheus) else { return };
    let comment = "kured waits for the alerts of this Prometheus. Once kured queries maint instead, maint does.";
    file.add(comment, "[kured]");
    file.set(&format!("prometheus = {}", quoted(&url)));
    let filter = flags.format_value(Flag::AlertFilterRegexp);
    if flags.origin(Flag::AlertFilterRegexp) == FlagOrigin::Default {
        return;
    }
    let ignored = flags.text(Flag::AlertFilterRegexp).ok().and_then(|filter| names_in(&filter));
    match (flags.bool(Flag::AlertFilterMatchOnly), ignored) {
        (Ok(false), Some(names)) => {
            let names: Vec<String> = names.iter().map(|name| quoted(name)).collect();
            let comment = format!("The exact names of the alerts that do not block, from kured's filter {filter}");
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

/// The names in an expression that only lists names, such as `^(A|B)$` or `^A$|^B$`.
fn names_in(expression: &str) -> Option<Vec<String>> {
    fn unanchored(text: &str) -> &str {
        text.trim_start_matches('^').trim_end_matches('$')
    }
    let list = unanchored(expression);
    let list = list.strip_prefix('(').and_then(|list| list.strip_suffix(')')).unwrap_or(list);
    let name = |part: &str| {
        let name = unanchored(part);
        (!name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "_-".contains(c)))
            .then(|| name.to_owned())
    };
    list.trim_start_matches("?:").split('|').map(name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_list_of_names_is_converted() {
        for expression in ["^(A|B)$", "^(?:A|B)$", "^A$|^B$", "A|B"] {
            assert_eq!(names_in(expression), Some(vec!["A".to_owned(), "B".to_owned()]), "{expression}");
        }
        for expression in ["", "^Kube.*", "A|", "^(A|B)C$", "(A)|(B)"] {
            assert_eq!(names_in(expression), None, "{expression}");
        }
    }
}

//! The first line of a notification: the cluster, whether to get up, and what happened.

use super::{needs_action, urgency};
use crate::api::v1alpha1::OutboxEntry;
use crate::api::{Attention, MessageKind, Outcome, Property, Reason};
use crate::config::Severity;
use crate::text::{about, shorten, shorten_name};

/// Maximum characters of the first line. A phone's lock screen shows about two rows of 40.
pub const TITLE_CHARACTERS: usize = 80;
/// Maximum characters of the cluster's name, and of any other name in a line that is too long.
const NAME_CHARACTERS: usize = 20;

/// How soon the entry needs the user.
pub fn attention(entry: &OutboxEntry) -> Attention {
    let content = entry.content.as_ref();
    let is_outage = content.is_some_and(|content| {
        content.outcome == Outcome::OtherNodeUnavailable.as_str()
            || content.reason.parse().is_ok_and(|reason: Reason| reason.has(Property::Outage))
    });
    let derived = match entry.kind.parse() {
        _ if urgency(entry) == Severity::Critical => Attention::Now,
        // Release 0.1.0 stored only the severity.
        _ if content.is_none() && !needs_action(entry) && urgency(entry) == Severity::Warning => Attention::Tomorrow,
        _ if !needs_action(entry) => Attention::Never,
        Ok(MessageKind::Go | MessageKind::PostCheck) => Attention::Now,
        Ok(MessageKind::Approval | MessageKind::Forecast) => Attention::BeforeWindow,
        _ if is_outage => Attention::Now,
        _ => Attention::Tomorrow,
    };
    content.and_then(|content| content.attention.known()).unwrap_or(derived)
}

/// The first line, and whether it has the entire headline. `attention` is `None` if a newer notification replaces this
/// one. Whether to get up comes before the headline, so it is never cut.
/// With `is_known`, the receiver was called earlier.
pub(super) fn title(
    cluster: &str,
    node: &str,
    headline: &str,
    attention: Option<Attention>,
    is_known: bool,
) -> (String, bool) {
    let message = match (attention, about(node, headline)) {
        (Some(Attention::Now), Some(rest)) => format!("{node} needs you: {rest}"),
        (Some(Attention::Now), None) => format!("needs you now: {headline}"),
        (Some(Attention::BeforeWindow), _) => format!("act before the window: {headline}"),
        (Some(Attention::Tomorrow), _) => format!("tomorrow is soon enough: {headline}"),
        (Some(Attention::Never), _) if is_known => format!("already reported: {headline}"),
        (Some(Attention::Never), _) => format!("no action needed: {headline}"),
        (None, _) => format!("outdated: {headline}"),
    };
    let cluster = shorten_name(cluster, NAME_CHARACTERS);
    let full = format!("{cluster}: {message}");
    if full.chars().count() <= TITLE_CHARACTERS {
        return (full, true);
    }
    let words: Vec<String> = message.split(' ').map(|word| shorten_name(word, NAME_CHARACTERS)).collect();
    (shorten(&format!("{cluster}: {}", words.join(" ")), TITLE_CHARACTERS), false)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::v1alpha1::Content;
    use crate::config::Zone;
    use crate::report::delivery::{Origin, layout};

    fn entry(kind: &str, severity: &str, content: Option<Content>) -> OutboxEntry {
        OutboxEntry { kind: kind.to_owned(), severity: severity.to_owned(), content, ..OutboxEntry::default() }
    }

    #[test]
    fn only_an_impaired_cluster_or_a_waiting_run_needs_the_user_now() {
        let needs = |outcome: &str, reason: &str| {
            Some(Content { needs_action: true, outcome: outcome.into(), reason: reason.into(), ..Content::default() })
        };
        let stored = Content { needs_action: true, attention: Attention::Now.into(), ..Content::default() };
        let rows = [
            ("held", "critical", needs("", ""), Attention::Now),
            ("held", "warning", needs("NodeOnHold", ""), Attention::Tomorrow),
            ("go", "info", needs("", ""), Attention::Now),
            ("approval", "warning", needs("", ""), Attention::BeforeWindow),
            ("forecast", "warning", needs("", ""), Attention::BeforeWindow),
            ("post-check", "warning", needs("", ""), Attention::Now),
            ("backed-out", "warning", needs("DrainDeadline", ""), Attention::Tomorrow),
            ("backed-out", "warning", needs("OtherNodeUnavailable", ""), Attention::Now),
            ("backed-out", "warning", needs("HandoverTimeout", "LonghornVolumeFaulted"), Attention::Now),
            ("report", "warning", Some(stored), Attention::Now),
            ("halt", "warning", Some(Content::default()), Attention::Never),
            ("held", "critical", None, Attention::Now),
            ("go", "info", None, Attention::Now),
            ("backed-out", "warning", None, Attention::Tomorrow),
            ("finished", "info", None, Attention::Never),
        ];
        for (kind, severity, content, expected) in rows {
            assert_eq!(attention(&entry(kind, severity, content)), expected, "{kind} {severity}");
        }
    }

    #[test]
    fn every_first_line_fits_a_lock_screen_and_says_whether_to_get_up() {
        let long = format!("ip-10-0-0-1.{}.internal-7", "eu-central-1.".repeat(17));
        for (kind, name) in MessageKind::ALL.iter().flat_map(|kind| [(kind, "n1"), (kind, long.as_str())]) {
            let origin = Origin { cluster: name.to_owned(), namespace: String::new(), zone: Zone::UTC };
            for (severity, needs_action) in [("info", false), ("warning", false), ("warning", true), ("critical", true)]
            {
                let headline = format!("{name} rebooted, but API server {name} cannot reach it");
                let content = Content { headline, needs_action, node: name.to_owned(), ..Content::default() };
                let entry = entry(kind.as_str(), severity, Some(content.clone()));
                let laid_out = layout(&entry, false, &origin);
                let (title, verdict) = (
                    &laid_out.title,
                    match attention(&entry) {
                        Attention::Now => " needs you: it rebooted",
                        Attention::BeforeWindow => ": act before the window: ",
                        Attention::Tomorrow => ": tomorrow is soon enough: ",
                        Attention::Never => ": no action needed: ",
                    },
                );
                assert!(title.chars().count() <= TITLE_CHARACTERS && title.contains(verdict), "{kind}: {title}");
                assert_eq!(title.contains("no action needed"), !needs_action, "{kind}: {title}");
                if name == long {
                    assert!(title.matches("ip-10-0-0…internal-7").count() >= 2, "{title}");
                    assert_eq!(laid_out.details, content.headline, "nothing is lost");
                }
            }
        }
    }
}

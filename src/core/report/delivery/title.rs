//! The first line of a notification: the cluster, and what has failed or happened. The last line says whether to get up.

use super::{needs_action, urgency};
use crate::api::v1alpha1::{Content, OutboxEntry, ShortForm};
use crate::api::{Attention, MessageKind, Outcome, Property, Reason};
use crate::config::Severity;
use crate::text::{shorten, shorten_name};

use super::inert;
use crate::messages::is_reminder;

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
        _ if !needs_action(entry) => Attention::Never,
        Ok(MessageKind::Go | MessageKind::PostCheck) => Attention::Now,
        Ok(MessageKind::Approval | MessageKind::Forecast) => Attention::BeforeWindow,
        _ if is_outage => Attention::Now,
        _ => Attention::Tomorrow,
    };
    content.and_then(|content| content.attention.known()).unwrap_or(derived)
}

/// The sentence that says how soon the user is needed, if at all.
pub(super) const fn urgency_sentence(attention: Attention) -> Option<&'static str> {
    match attention {
        Attention::Now => Some("This needs you now."),
        Attention::BeforeWindow => Some("Act before the window."),
        Attention::Tomorrow => Some("Tomorrow is soon enough."),
        Attention::Never => None,
    }
}

/// The first line of a message.
pub(super) struct Title {
    pub text: String,
    /// Whether it has the cluster's name. The failing object matters more.
    pub has_cluster: bool,
}

impl Title {
    /// `is_outdated` is whether a newer notification replaces this one. What does not fit is left out clause by clause, so
    /// only a subject with very long names is cut.
    pub(super) fn for_entry(entry: &OutboxEntry, content: &Content, cluster: &str, is_outdated: bool) -> Self {
        let of_headline = ShortForm::of_headline(content);
        let ShortForm { subject, clauses, .. } = content.short.as_deref().unwrap_or(&of_headline);

        let start = format!("{}{}", label(entry, is_outdated), inert(subject));
        let with_cluster = format!("{}: {start}", shorten_name(&inert(cluster), NAME_CHARACTERS));
        let has_cluster = fits(&with_cluster);
        let mut text = if has_cluster { with_cluster } else { start };

        if !fits(&text) {
            let words: Vec<String> = text.split(' ').map(|word| shorten_name(word, NAME_CHARACTERS)).collect();
            return Self { text: shorten(&words.join(" "), TITLE_CHARACTERS), has_cluster };
        }
        for clause in clauses {
            let longer = format!("{text}{}", inert(clause));
            if fits(&longer) {
                text = longer;
            }
        }
        Self { text, has_cluster }
    }
}

fn fits(title: &str) -> bool {
    title.chars().count() <= TITLE_CHARACTERS
}

/// What comes before the subject. Only the notification's author can know that no action is needed.
fn label(entry: &OutboxEntry, is_outdated: bool) -> &'static str {
    let content = entry.content.as_ref();
    match attention(entry) {
        _ if is_outdated => "outdated: ",
        Attention::Never if content.is_some_and(|content| !content.already_notified.is_empty()) => "already reported: ",
        Attention::Never if content.is_some_and(|content| content.attention == Attention::Never) => {
            "no action needed: "
        }
        _ if is_reminder(entry) => "reminder: ",
        _ => "",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::migration::tests::decoded;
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
            assert_eq!(attention(&decoded(&[entry(kind, severity, content)])[0]), expected, "{kind} {severity}");
        }
    }

    fn title_of(cluster: &str, content: Content) -> String {
        let origin = Origin { cluster: cluster.to_owned(), namespace: String::new(), zone: Zone::UTC };
        layout(&entry("held", "warning", Some(content)), false, &origin).title
    }

    #[test]
    fn a_first_line_keeps_its_subject_and_the_clauses_that_fit() {
        let long = format!("ip-10-0-0-1.{}.internal-7", "eu-central-1.".repeat(17));
        let rows = [
            ("home", "jellyfin", false, "home: jellyfin has crashed since worker1 rebooted, so reboots wait"),
            ("home", "jellyfin", true, "home: reminder: jellyfin has crashed since worker1 rebooted, so reboots wait"),
            (
                "home",
                "kube-prometheus-stack-grafana",
                true,
                "home: reminder: kube-prometheus-stack-grafana has crashed since worker1 rebooted",
            ),
            ("a-long-cluster-name", &"a".repeat(56), true, &format!("reminder: {} has crashed", "a".repeat(56))),
            ("home", &long, false, "ip-10-0-0…internal-7 has crashed"),
        ];
        for (cluster, name, reminder, expected) in rows {
            let short = ShortForm::new(format!("{name} has crashed"))
                .clause(" since worker1 rebooted")
                .clause(", so reboots wait");
            let content = Content { short: Some(Box::new(short)), needs_action: true, reminder, ..Content::default() };
            assert_eq!(title_of(cluster, content), expected);
        }
    }

    #[test]
    fn no_action_is_needed_only_if_the_notification_says_so() {
        let halted = Content { headline: "maintenance is halted".to_owned(), ..Content::default() };
        assert_eq!(title_of("home", halted), "home: maintenance is halted");

        let fine =
            Content { headline: "n1 is verified".to_owned(), attention: Attention::Never.into(), ..Content::default() };
        assert_eq!(title_of("home", fine), "home: no action needed: n1 is verified");
    }
}

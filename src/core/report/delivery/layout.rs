//! Lays out a notification: what happened, the details, the commands, whether to act, and the time.

use super::title::{Title, attention, urgency_sentence};
use crate::api::stored_text::{lines_before_advice, without_reminder};
use crate::api::v1alpha1::OutboxEntry;
use crate::config::{Settings, Zone};
use crate::text::sanitize;

/// The cluster's name unless one is configured. It is also kubeadm's default.
const DEFAULT_CLUSTER: &str = "kubernetes";
/// The bytes of the details that fit the smallest message of any receiver.
const UNCUT_BYTES: usize = 1_200;
const LATE: &str = "This notification is late, and a newer one replaces it.";
/// A zero-width space. It keeps chat clients from recognizing a mention or a link.
const BREAK: char = '\u{200b}';

/// Where notifications come from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Origin {
    /// The cluster's name.
    pub cluster: String,
    /// maint's namespace.
    pub namespace: String,
    /// The time zone of the first window, or UTC.
    pub zone: Zone,
}

impl Origin {
    /// The origin of a service with these settings.
    pub fn from_settings(settings: &Settings) -> Self {
        let name = settings.cluster_name.as_deref().filter(|name| !name.trim().is_empty());
        let zone = settings.display_zone();
        Self { cluster: name.unwrap_or(DEFAULT_CLUSTER).to_owned(), namespace: settings.namespace.clone(), zone }
    }
}

/// The parts of a message, as plain text without control characters, mentions or links.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Layout {
    /// The cluster, and what has failed or happened.
    pub title: String,
    /// One statement per line.
    pub details: String,
    /// The command that helps, or empty.
    pub command: String,
    /// In the short form of an alert, the commands, each with what it is for.
    pub steps: Vec<(String, String)>,
    /// How soon the user is needed, and when the notification was queued.
    pub footer: String,
}

/// Appends a character in a receiver's markup.
pub type Escape = fn(char, &mut String);

/// The [`Escape`] of plain text.
pub fn verbatim(character: char, text: &mut String) {
    text.push(character);
}

/// Lays out an entry. `resolved` is whether its problem ended before the delivery.
pub fn layout(entry: &OutboxEntry, resolved: bool, origin: &Origin) -> Layout {
    let content = entry.content.clone().unwrap_or_default();
    let (headline, command) = (content.headline.as_str(), content.command.as_str());
    let mut lines: Vec<&str> = content.lines.iter().map(String::as_str).collect();
    if resolved {
        lines.truncate(lines_before_advice(&content));
    }
    let title = Title::for_entry(entry, &content, &origin.cluster, resolved);
    if !title.text.contains(&inert(without_reminder(headline))) {
        lines.insert(0, headline);
    }
    if resolved {
        lines.insert(0, LATE);
    }
    let details: Vec<String> = lines.into_iter().map(inert).collect();

    let mut footer = Vec::new();
    if !resolved && let Some(sentence) = urgency_sentence(attention(entry)) {
        footer.push(sentence.to_owned());
    }
    if !title.has_cluster {
        footer.push(format!("{},", inert(&origin.cluster)));
    }
    if let Some(at) = entry.created_at.instant() {
        footer.push(at.to_zoned(origin.zone.rules().clone()).strftime("%Y-%m-%d %H:%M %Z").to_string());
    }

    Layout {
        title: title.text,
        details: details.join("\n"),
        command: if resolved { String::new() } else { inert(command) },
        steps: Vec::new(),
        footer: footer.join(" "),
    }
}

/// Like [`layout`], but an alert has its short form. The evidence is in its record.
pub(super) fn for_chat(entry: &OutboxEntry, resolved: bool, origin: &Origin) -> Layout {
    let full = layout(entry, resolved, origin);
    let Some(short) = entry.content.as_ref().and_then(|content| content.short.as_deref()) else { return full };
    if resolved {
        return Layout { details: LATE.to_owned(), ..full };
    }

    Layout {
        details: short.lines.iter().map(|line| inert(line)).collect::<Vec<_>>().join("\n"),
        command: String::new(),
        steps: short.steps.iter().map(|step| (inert(&step.advice), inert(&step.command))).collect(),
        ..full
    }
}

impl Layout {
    /// The commands to show after the details, each with the text that leads to it. One is left out if the beginning of
    /// the details, which is never cut, quotes it.
    pub fn commands(&self) -> Vec<(String, &str)> {
        let at = self.details.find(&format!("`{}`", self.command));
        let is_quoted = !self.details.ends_with(':') && at.is_some_and(|at| at + self.command.len() < UNCUT_BYTES);

        let mut commands: Vec<(String, &str)> =
            self.steps.iter().map(|(advice, command)| (format!("{advice}:  "), command.as_str())).collect();
        if !is_quoted && !self.command.is_empty() {
            commands.push((String::new(), &self.command));
        }
        commands
    }

    /// Everything after the title in at most `bytes`. The details are cut first.
    pub fn body(&self, bytes: usize, escape: Escape) -> String {
        let commands: Vec<String> = self.commands().into_iter().map(|(advice, command)| advice + command).collect();
        let (commands, footer) = (fit(&commands.join("\n"), bytes / 2, escape), fit(&self.footer, bytes / 4, escape));
        let details = fit(&self.details, bytes.saturating_sub(commands.len() + footer.len() + 2), escape);
        [details, commands, footer].into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("\n")
    }

    /// The entire message in at most `bytes`.
    pub fn text(&self, bytes: usize, escape: Escape) -> String {
        let title = fit(&self.title, bytes / 3, escape);
        format!("{title}\n{}", self.body(bytes.saturating_sub(title.len() + 1), escape))
    }
}

/// Escapes a text and cuts it to at most `bytes`, never inside an escape sequence. A cut is marked.
pub fn fit(text: &str, bytes: usize, escape: Escape) -> String {
    let (mut escaped, mut cut) = (String::new(), 0);
    for character in text.chars() {
        escape(character, &mut escaped);
        if escaped.len() > bytes {
            escaped.truncate(cut);
            escaped.push('…');
            break;
        }
        if escaped.len() + '…'.len_utf8() <= bytes {
            cut = escaped.len();
        }
    }
    escaped
}

/// Escapes control characters, and breaks `@name`, `scheme://`, `www.` and `[text](target)`.
pub fn inert(text: &str) -> String {
    let mut inert = String::new();
    for character in sanitize(text).chars() {
        let is_link = match character {
            '/' => inert.ends_with(":/"),
            '(' | ':' => inert.ends_with(']'),
            '.' => inert.get(inert.len().saturating_sub(3)..).is_some_and(|end| end.eq_ignore_ascii_case("www")),
            _ => false,
        };
        if is_link || inert.ends_with('@') {
            inert.push(BREAK);
        }
        inert.push(character);
    }
    inert
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::migration::tests::decoded;
    use crate::api::v1alpha1::Content;

    fn origin() -> Origin {
        Origin {
            cluster: "home".to_owned(),
            namespace: "ops".to_owned(),
            zone: "Europe/Berlin".parse().expect("a zone"),
        }
    }

    fn held(headline: &str, line: &str) -> OutboxEntry {
        let content = Content {
            headline: headline.to_owned(),
            needs_action: true,
            node: "n1".to_owned(),
            lines: vec![line.to_owned()],
            command: "maint show n1-a".to_owned(),
            ..Content::default()
        };
        OutboxEntry {
            severity: "critical".to_owned(),
            content: Some(content),
            created_at: "2026-11-30T01:04:00Z".into(),
            ..OutboxEntry::default()
        }
    }

    #[test]
    fn a_message_has_the_verdict_the_action_the_command_and_the_time() {
        let entry = held("n1 did not come back", "NotReady for 15m");
        let text = |entry: &OutboxEntry, resolved| layout(entry, resolved, &origin()).text(1_000, verbatim);
        assert_eq!(
            text(&entry, false),
            "home: n1 did not come back\nNotReady for 15m\nmaint show n1-a\nThis needs you now. 2026-11-30 02:04 CET"
        );
        let late = text(&entry, true);
        assert!(
            late.starts_with("home: outdated: n1 ")
                && late.contains("a newer one replaces it")
                && !late.contains("maint show"),
            "{late}"
        );
        let quoting = text(&held("n1 is held", "Details: `maint show n1-a`"), false);
        assert_eq!(quoting.matches("maint show").count(), 1, "{quoting}");
        let released = OutboxEntry { content: None, text: "n1 is HELD\n- a cause".to_owned(), ..entry };
        let released = decoded(&[released]).remove(0);
        assert_eq!(text(&released, false), "home: n1 is HELD\n- a cause\nThis needs you now. 2026-11-30 02:04 CET");
        assert_eq!(
            Origin::from_settings(&Settings::default()),
            Origin { cluster: "kubernetes".to_owned(), namespace: "maint".to_owned(), zone: Zone::UTC }
        );
    }

    #[test]
    fn a_long_message_keeps_its_command_and_time() {
        let headline = "ä ".repeat(100);
        let laid_out = layout(&held(&headline, &"ü".repeat(5_000)), false, &origin());
        assert!(laid_out.title.chars().count() <= 80 && laid_out.title.ends_with("ä…"), "{}", laid_out.title);
        let text = laid_out.text(1_000, verbatim);
        assert!(text.len() <= 1_000 && text.contains(&headline), "{text}");
        assert!(text.ends_with("ü…\nmaint show n1-a\nThis needs you now. home, 2026-11-30 02:04 CET"), "{text}");
        assert_eq!(fit("abc", 7, |character, text| text.extend(['\\', character, ';'])), "\\a;…");
    }

    #[test]
    fn text_from_the_cluster_cannot_mention_link_or_add_lines() {
        let hostile = "@channel https://evil.example WWW.evil.example [a](b)\nNo action needed.";
        let text = layout(&held(hostile, hostile), false, &origin()).text(1_000, verbatim);
        for part in ["@channel", "://", "WWW.", "](", "\nNo action"] {
            assert!(!text.contains(part), "{part}: {text}");
        }
    }
}

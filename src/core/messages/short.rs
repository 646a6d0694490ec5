//! Writes the short form of an alert, and keeps it within the size of a phone's notification.

use super::Notification;
use crate::api::stored_text::{lines_before_advice, statements};
use crate::api::v1alpha1::{Content, Remedy, ShortForm};
use crate::text::command::{Command, plain};
use crate::text::{redact_urls, sanitize, shorten, uppercase_first};

/// The characters of the lines and of the advice before each command. With the first line and the last, that makes 400.
const BODY_CHARACTERS: usize = 250;
/// The characters of one line, so that a long cause leaves room for the remedy.
const LINE_CHARACTERS: usize = 160;
/// A line is left out rather than cut to less than this.
const LEAST_CHARACTERS: usize = 60;
/// How many lines are worth cutting. A later one is left out.
const LEADING_LINES: usize = 2;
const ADVICE_CHARACTERS: usize = 70;
/// A longer command is left to the details, because a part of it would do something else.
const COMMAND_CHARACTERS: usize = 400;
const MAX_STEPS: usize = 3;
const MAX_FAILURES: usize = 50;
/// A longer remark in parentheses is a raw error.
const REMARK_CHARACTERS: usize = 40;
/// The characters that a subject may have, beside the default name of the cluster and the mark of a reminder.
pub(crate) const SUBJECT_CHARACTERS: usize = 58;

/// A problem that an alert names beside its subject.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct OtherProblem {
    /// As in evidence, or empty. The list of failures may have a better description of it.
    pub object: String,
    pub subject: String,
}

impl ShortForm {
    pub(crate) fn new(subject: impl Into<String>) -> Self {
        Self { subject: subject.into(), ..Self::default() }
    }

    /// Continues the subject. The clause begins with its separator.
    pub(crate) fn clause(mut self, clause: impl Into<String>) -> Self {
        self.clauses.push(clause.into());
        self
    }

    pub(crate) fn line(self, line: impl Into<String>) -> Self {
        self.lines([line.into()])
    }

    /// Adds lines, the most important first.
    pub(crate) fn lines(mut self, lines: impl IntoIterator<Item = String>) -> Self {
        self.lines.extend(lines.into_iter().filter(|line| !line.is_empty()));
        self
    }

    pub(crate) fn step(mut self, advice: &str, command: &Command) -> Self {
        if self.steps.iter().all(|step| step.command != command.line()) {
            self.steps.push(Remedy { advice: advice.to_owned(), command: command.line().to_owned() });
        }
        self
    }

    /// The first statement of a headline is the subject, and the others are clauses.
    pub(crate) fn of_headline(content: &Content) -> Self {
        let mut parts = statements(content);
        let subject = Self::new(parts.next().unwrap_or_default());
        parts.fold(subject, |short, part| short.clause(format!("; {part}")))
    }

    /// The short form of a notification whose headline and first lines suit a phone.
    pub(crate) fn from_content(content: &Content) -> Self {
        let mut short = Self::of_headline(content);
        let (lines, advice) = content.lines.split_at(lines_before_advice(content));
        // The first line of a reminder is only its age.
        let lines = lines.iter().skip(content.reminder.into()).cloned();
        short = match &content.explanation {
            Some(explanation) => short.line(&explanation.cause).line(&explanation.remedy),
            None => short.lines(lines),
        };

        if content.command.is_empty() {
            return short;
        }
        let advice = advice.first().map_or("Details", |advice| advice.trim_end_matches(':'));
        short.steps.push(Remedy { advice: advice.to_owned(), command: content.command.clone() });
        short
    }

    /// Sanitizes every part, and leaves out what does not fit.
    pub(super) fn bounded(mut self) -> Self {
        self.subject = shorten(&clean(&self.subject), super::MAX_LINE_CHARS);
        self.clauses = self.clauses.iter().map(|clause| shorten(&clean(clause), super::MAX_LINE_CHARS)).collect();
        self.failures.truncate(MAX_FAILURES);

        self.steps.retain(|step| step.command.chars().count() <= COMMAND_CHARACTERS);
        self.steps.truncate(MAX_STEPS);
        let mut room = BODY_CHARACTERS;
        for step in &mut self.steps {
            step.advice = uppercase_first(&clean(&shorten(&step.advice, ADVICE_CHARACTERS)));
            step.command = plain(&sanitize(&step.command)).into_owned();
            room = room.saturating_sub(step.advice.chars().count() + 1);
        }

        for line in std::mem::take(&mut self.lines) {
            // Commands lose their marks last, so that none is cut.
            let line = without_raw_errors(&redact_urls(&sanitize(&line)));
            let Some(line) = fitted(&line, room, self.lines.len() < LEADING_LINES) else { continue };

            let line = plain(&line).into_owned();
            room = room.saturating_sub(prose_characters(&line) + 1);
            self.lines.push(line);
        }
        self
    }
}

impl Notification {
    /// Sets what a chat shows if the notification needs the user.
    pub(crate) fn short(mut self, short: ShortForm) -> Self {
        self.content.short = Some(Box::new(short));
        self
    }

    /// Takes the short form in order to change it.
    pub(crate) fn take_short(&mut self) -> ShortForm {
        match self.content.short.take() {
            Some(short) => *short,
            None => ShortForm::from_content(&self.content),
        }
    }
}

/// The text sanitized, with its URLs redacted, and without the marks of commands.
fn clean(text: &str) -> String {
    plain(&redact_urls(&sanitize(text))).into_owned()
}

/// The characters outside backticks.
fn prose_characters(line: &str) -> usize {
    line.split('`').step_by(2).map(|part| part.chars().count()).sum()
}

/// The line in at most `room` characters. One with a command is never cut.
fn fitted(line: &str, room: usize, may_cut: bool) -> Option<String> {
    if line.contains('`') {
        return (prose_characters(line) <= room).then(|| line.to_owned());
    }
    let limit = room.min(LINE_CHARACTERS);
    (line.chars().count() <= limit || (may_cut && room >= LEAST_CHARACTERS)).then(|| shorten(line, limit))
}

/// Removes the long remarks in parentheses, in which messages quote the errors of other programs.
fn without_raw_errors(line: &str) -> String {
    let (mut kept, mut remark, mut depth) = (String::new(), String::new(), 0_usize);
    for character in line.chars() {
        depth += usize::from(character == '(');
        if depth == 0 { &mut kept } else { &mut remark }.push(character);

        if character == ')' && depth > 0 {
            depth -= 1;
        }
        if depth == 0 && remark.chars().count() > REMARK_CHARACTERS && !remark.contains('`') {
            kept.truncate(kept.trim_end().len());
            remark.clear();
        } else if depth == 0 {
            kept.push_str(&std::mem::take(&mut remark));
        }
    }
    kept + &remark
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::text::few;
    use crate::{code, command};

    #[test]
    fn raw_errors_are_left_out() {
        let rows = [
            ("it waits (1/2 Ready) for a node", "it waits (1/2 Ready) for a node"),
            ("ImagePullBackOff (failed to resolve (twice) the reference of the image): gone", "ImagePullBackOff: gone"),
            ("a ) b (c", "a ) b (c"),
        ];
        for (line, expected) in rows {
            assert_eq!(without_raw_errors(line), expected);
        }
    }

    #[test]
    fn a_long_cause_is_cut_and_a_command_never() {
        let remedy = format!("run {}", code!("maint reboot {}", "n".repeat(300)));
        let short = ShortForm::new("n1 is down")
            .lines(["word ".repeat(200), remedy, "other ".repeat(200), "last".to_owned()])
            .step("too long", &command!("maint show {}", "n".repeat(500)))
            .step("details", &command!("maint status"))
            .bounded();

        let [cause, remedy, other] = &short.lines[..] else { panic!("{short:?}") };
        assert!(cause.ends_with("word…") && other == "last", "{short:?}");
        assert_eq!(*remedy, format!("run `maint reboot {}`", "n".repeat(300)));
        assert_eq!(short.steps, [Remedy { advice: "Details".to_owned(), command: "maint status".to_owned() }]);
        assert!(short.lines.iter().map(|line| prose_characters(line)).sum::<usize>() <= BODY_CHARACTERS);
    }

    #[test]
    fn a_subject_counts_the_names_that_do_not_fit() {
        assert_eq!(few(&["n1", "n2", "n3"]), "n1, n2, n3");
        assert_eq!(few(&["raspberry-pi-one", "raspberry-pi-two"]), "raspberry-pi-one and 1 more");
    }
}

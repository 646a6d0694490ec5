//! A problem in separate parts, for people.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::text::{redact_urls, shorten};

/// Maximum characters of a headline, of a piece of evidence, and of any other part.
const HEADLINE_CHARS: usize = 200;
const EVIDENCE_CHARS: usize = 240;
const PART_CHARS: usize = 380;
/// Maximum pieces of evidence. The finding has all of them.
const MAX_EVIDENCE: usize = 3;

/// A problem in separate parts, as plain text without a final period. Its wording can change between releases.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Explanation {
    /// What is wrong, in a few words.
    pub headline: String,
    /// What maint found.
    pub cause: String,
    /// What it means for the node and for other runs.
    pub effect: String,
    /// What resolves it.
    pub remedy: String,
    /// The first few observations that support it.
    pub evidence: Vec<String>,
}

impl Explanation {
    /// Limits the size, and removes the credentials from URLs. Apply it before the value is stored or sent.
    #[must_use]
    pub fn bounded(self) -> Self {
        let limit = |text: &str, chars| shorten(&redact_urls(text), chars);
        Self {
            headline: limit(&self.headline, HEADLINE_CHARS),
            cause: limit(&self.cause, PART_CHARS),
            effect: limit(&self.effect, PART_CHARS),
            remedy: limit(&self.remedy, PART_CHARS),
            evidence: self.evidence.iter().take(MAX_EVIDENCE).map(|line| limit(line, EVIDENCE_CHARS)).collect(),
        }
    }

    /// Changes the text of every part.
    #[must_use]
    pub fn map(&self, change: impl Fn(&str) -> String) -> Self {
        Self {
            headline: change(&self.headline),
            cause: change(&self.cause),
            effect: change(&self.effect),
            remedy: change(&self.remedy),
            evidence: self.evidence.iter().map(|line| change(line)).collect(),
        }
    }

    /// The lines below the headline, the same in the terminal, on the page and in notifications: `Cause:`, `Effect:`,
    /// `Fix:` and the first `Evidence:`. They are not sanitized.
    pub fn lines(&self) -> Vec<String> {
        let parts = [("Cause:", &self.cause), ("Effect:", &self.effect), ("Fix:", &self.remedy)];
        let mut lines = Vec::new();
        for (label, text) in parts {
            if !text.is_empty() {
                let period = if text.ends_with(['.', '…', '?', '!']) { "" } else { "." };
                lines.push(format!("{label} {text}{period}"));
            }
        }
        if let Some(first) = self.evidence.first() {
            lines.push(format!("Evidence: {first}"));
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_part_is_one_line_whatever_its_punctuation() {
        let explanation = Explanation {
            cause: "a; b".into(),
            remedy: "do it.".into(),
            evidence: vec!["first".into(), "second".into()],
            ..Explanation::default()
        };
        assert_eq!(explanation.lines(), ["Cause: a; b.", "Fix: do it.", "Evidence: first"]);
    }

    #[test]
    fn a_bounded_explanation_is_small_and_has_no_credentials() {
        let text = format!("https://me:hunter2@host/?token=hunter2 {}", "x".repeat(9_000));
        let huge = Explanation {
            headline: text.clone(),
            cause: text.clone(),
            effect: text.clone(),
            remedy: text.clone(),
            evidence: vec![text; 50],
        };
        let stored = serde_json::to_string(&huge.bounded()).expect("JSON");
        assert!(stored.len() < 2_200 && !stored.contains("hunter2"), "{stored}");
    }
}

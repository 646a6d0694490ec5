//! Validation rules for `[drain]`.

use super::{Violations, is_dns_label, path};
use crate::config::{DrainRule, Settings, Then};

/// One day, in seconds.
const MAX_GRACE_SECONDS: i64 = 86_400;

/// Applies `problem` to every drain rule and reports the results under `key`.
fn check_rules<'s>(s: &'s Settings, key: &str, problem: impl Fn(usize, &'s DrainRule) -> Option<String>) -> Violations {
    let rules = s.drain.rules.iter().enumerate();
    rules
        .filter_map(|(index, rule)| Some((path(&["drain", "rules", &index.to_string(), key]), problem(index, rule)?)))
        .collect()
}

fn changes_eviction(rule: &DrainRule) -> bool {
    rule.order != 0 || rule.grace_seconds.is_some() || rule.force
}

pub(super) fn selections(s: &Settings) -> Violations {
    let mut violations = check_rules(s, "namespaces", |_, rule| {
        let invalid = rule.namespaces.iter().find(|name| !is_dns_label(name))?;
        Some(format!("contains `{invalid}`, which is not a valid namespace"))
    });
    violations.extend(check_rules(s, "name", |_, rule| {
        let only_surges = rule.surge && rule.keep_last_replica && !changes_eviction(rule);
        if only_surges || !rule.namespaces.is_empty() || !rule.pods.is_empty() {
            return None;
        }
        let name = &rule.name;
        Some(format!("is `{name}`, a rule that selects every pod because it has neither `namespaces` nor `pods`"))
    }));
    violations
}

pub(super) fn grace_periods(s: &Settings) -> Violations {
    check_rules(s, "grace_seconds", |_, rule| {
        let seconds = rule.grace_seconds?;
        if (1..=MAX_GRACE_SECONDS).contains(&seconds) {
            return None;
        }
        Some(format!("is {seconds}, expected 1 to {MAX_GRACE_SECONDS}"))
    })
}

pub(super) fn without_effect(s: &Settings) -> Violations {
    check_rules(s, "then", |_, rule| {
        let keys = match (changes_eviction(rule), rule.surge) {
            (true, _) => "`order`, `grace_seconds` and `force` have",
            (false, true) => "`surge` has",
            (false, false) => return None,
        };
        rule.then.filter(|then| *then != Then::Evict).map(|then| format!("is {then}, so {keys} no effect"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drain_rules_are_checked_at_their_boundaries() {
        let valid = "pods = \"app=a\"";
        let rows: &[(&str, String, Option<&str>)] = &[
            ("valid", valid.to_owned(), None),
            ("surge for every pod", "surge = true".to_owned(), None),
            ("surge and more for every pod", "surge = true\nforce = true".to_owned(), Some("f:2:8: ")),
            ("surge without an eviction", format!("{valid}\nthen = \"skip\"\nsurge = true"), Some("f:4:8: ")),
            ("by namespace", "namespaces = [\"a\"]".to_owned(), None),
            ("every pod", String::new(), Some("f:2:8: `drain.rules[0].name` is `r`, a rule that selects every pod")),
            (
                "no namespace",
                "namespaces = [\"A\"]".to_owned(),
                Some("f:3:14: `drain.rules[0].namespaces` contains `A`"),
            ),
            (
                "no selection",
                "namespaces = [\"a\"]\npods = \"app in\"".to_owned(),
                Some("f:4:8: `app in` has an invalid label key"),
            ),
            ("no such treatment", format!("{valid}\nthen = \"leave\""), Some("f:4:8: ")),
            ("grace", format!("{valid}\ngrace_seconds = 1"), None),
            ("no grace", format!("{valid}\ngrace_seconds = 0"), Some("f:4:17: `drain.rules[0].grace_seconds` is 0")),
            ("a day", format!("{valid}\ngrace_seconds = 86400"), None),
            (
                "more",
                format!("{valid}\ngrace_seconds = 86401"),
                Some("f:4:17: `drain.rules[0].grace_seconds` is 86401"),
            ),
            ("skip", format!("{valid}\nthen = \"skip\""), None),
            (
                "skip in order",
                format!("{valid}\nthen = \"skip\"\norder = 1"),
                Some("f:4:8: `drain.rules[0].then` is skip, so `order`"),
            ),
            ("skip with kured", format!("{valid}\nthen = \"skip\"\n[kured]\nhosts = [\"maint.example.org\"]"), None),
            (
                "wait with kured",
                format!("{valid}\nthen = \"wait-for-completion\"\n[kured]\nhosts = [\"maint.example.org\"]"),
                None,
            ),
            ("a key too many", format!("{valid}\norders = 1"), Some("f:4:1: unknown key `orders`")),
            (
                "one name twice",
                format!("{valid}\n[[drain.rules]]\nname = \"r\"\n{valid}"),
                Some("f:5:8: `drain.rules[1].name` is `r`, which another rule already uses"),
            ),
        ];
        for (row, text, expected) in rows {
            let got = Settings::parse(&format!("[[drain.rules]]\nname = \"r\"\n{text}"), "f");
            let first = got.map_err(|errors| errors.lines().join("\n")).err();
            match expected {
                None => assert_eq!(first, None, "{row}"),
                Some(expected) => {
                    assert!(first.as_ref().is_some_and(|message| message.starts_with(expected)), "{row}: {first:?}");
                }
            }
        }
    }
}

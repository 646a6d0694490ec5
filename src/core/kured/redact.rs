//! Removes secrets from kured's container, and keeps the flags that maint evaluates.

use super::command_line::CommandLine;
use super::flag::{Flag, Kind};
use super::zone;
use crate::facts::Container;
use crate::text::REDACTED;

/// The flags that no gate reads and that may contain a secret.
const PRIVATE: [Flag; 8] = [
    Flag::NotifyUrl,
    Flag::SlackHookUrl,
    Flag::SlackChannel,
    Flag::SlackUsername,
    Flag::MessageTemplateDrain,
    Flag::MessageTemplateReboot,
    Flag::MessageTemplateUncordon,
    Flag::RebootCommand,
];

/// Returns a container with the same variables and flags, in which only the known flags that are not `PRIVATE` keep
/// their values. References to literal variables are expanded, so no other variable needs its value, except
/// that of the time zone.
pub fn redacted(container: &Container) -> Container {
    let external: Vec<String> =
        container.env.iter().filter(|(_, value)| value.is_none()).map(|(name, _)| format!("$({name})")).collect();
    // A variable from `valueFrom` expands to a reference to itself.
    let mut literal = container.clone();
    for (name, value) in &mut literal.env {
        value.get_or_insert_with(|| format!("$$({name})"));
    }
    let line = CommandLine::from_container(&literal, None);

    let mut env = Vec::new();
    for ((name, written), (_, expanded)) in container.env.iter().zip(&line.variables) {
        let value = written.as_ref().and(expanded.as_deref());
        env.push((name.clone(), value.map(|text| redacted_value(flag_of_variable(name), text, &external))));
    }
    let args = redacted_args(&line, &external);
    Container { command: line.program.iter().cloned().collect(), args, env, ..container.clone() }
}

/// The flag whose value a variable affects.
fn flag_of_variable(name: &str) -> Option<Flag> {
    match Flag::ALL.iter().copied().find(|flag| flag.variable() == name) {
        None if name == zone::VARIABLE => Some(Flag::TimeZone),
        flag => flag,
    }
}

fn redacted_args(line: &CommandLine, external: &[String]) -> Vec<String> {
    let mut args = Vec::new();
    let mut awaits_value = None;
    for text in line.args.iter().filter_map(|(_, expanded)| expanded.as_deref()) {
        if awaits_value.is_some() || !text.starts_with('-') {
            args.push(redacted_value(awaits_value.take(), text, external));
            continue;
        }

        let (name, rest) =
            text.split_at(text.find(|c: char| !c.is_ascii_alphanumeric() && c != '-').unwrap_or(text.len()));
        let flag: Option<Flag> = name.strip_prefix("--").and_then(|name| name.parse().ok());
        awaits_value = flag.filter(|flag| rest.is_empty() && flag.spec().kind != Kind::Bool);
        args.push(match rest.strip_prefix('=') {
            Some(value) => format!("{name}={}", redacted_value(flag, value, external)),
            None => format!("{name}{}", redacted_value(None, rest, external)),
        });
    }
    args
}

/// `external` has the references to the variables from `valueFrom`.
fn redacted_value(flag: Option<Flag>, text: &str, external: &[String]) -> String {
    if text.is_empty() || flag.is_some_and(|flag| !PRIVATE.contains(&flag)) {
        return text.to_owned();
    }
    // A value that depends on `valueFrom` must stay unknown.
    let references = external.iter().map(String::as_str).filter(|reference| text.contains(reference));
    [REDACTED].into_iter().chain(references).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kured::Flags;

    #[test]
    fn removes_secrets_and_keeps_the_meaning_of_other_flags() {
        let env = [
            ("KURED_NODE_ID", None),
            ("FROM_SECRET", None),
            ("HOST", Some("maint.maint")),
            ("TOKEN", Some("hunter2")),
            ("KURED_SLACK_HOOK_URL", Some("https://slack.example/hunter2")),
            ("KURED_PERIOD", Some("1m")),
            ("TZ", Some("Asia/Tokyo")),
        ];
        let rows: &[&[&str]] = &[
            &["--prometheus-url=http://$(HOST):8080/kured/$(KURED_NODE_ID)", "--notify-url=slack://$(TOKEN)"],
            &["--notify-url", "slack://hunter2", "--annotate-nodes", "hunter2", "--start-time", "2am"],
            &["--notify-url slack://hunter2", "-notify-url=hunter2", "--new-flag=hunter2", "--other", "hunter2"],
            &["--reboot-command=/bin/sh -c 'curl hunter2; reboot'", "--alert-filter-regexp=^(A|B)$"],
            &["--lock-ttl=$(FROM_SECRET)"],
            &["hunter2 $(FROM_SECRET)"],
        ];
        for args in rows {
            let container = Container {
                image: "kured:1.23.0".to_owned(),
                command: vec!["/usr/bin/kured".to_owned(), "--concurrency=2".to_owned()],
                args: args.iter().map(|arg| (*arg).to_owned()).collect(),
                env: env.iter().map(|(name, value)| ((*name).to_owned(), value.map(str::to_owned))).collect(),
                node_name_env: vec!["KURED_NODE_ID".to_owned()],
                ..Container::default()
            };
            let saved = redacted(&container);
            assert!(!format!("{saved:?}").contains("hunter2"), "{saved:?}");
            let (before, after) =
                (Flags::from_container(&container, Some("n1")), Flags::from_container(&saved, Some("n1")));
            assert_eq!(before.problems().len(), after.problems().len(), "{saved:?}");
            assert_eq!(before.local_zone, after.local_zone);
            for flag in Flag::ALL.iter().copied().filter(|flag| !PRIVATE.contains(flag)) {
                assert_eq!(before.format_value(flag), after.format_value(flag), "{flag} of {saved:?}");
            }
        }
    }
}

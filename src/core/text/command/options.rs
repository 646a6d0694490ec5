//! The options by which the user chose the cluster. Without them, a pasted command would reach the kubeconfig's
//! current context, which may be another cluster, or use other settings.

use std::borrow::Cow;

use super::escape_marks;
use crate::text::{quoted, sanitize};

/// The options that every suggested command must repeat.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ClusterOptions {
    /// The context of the kubeconfig.
    pub context: Option<String>,
    /// The path of the kubeconfig.
    pub kubeconfig: Option<String>,
    /// The URL of the API server.
    pub server: Option<String>,
    /// The namespace that maint runs in.
    pub namespace: Option<String>,
    /// The path of maint's configuration file.
    pub config: Option<String>,
}

impl ClusterOptions {
    /// The options that were given, by the names that this program has for them.
    fn of(&self, program: &str) -> Vec<(&'static str, &str)> {
        let names: &[&str] = match program {
            "maint" => &["--context", "--kubeconfig", "--server", "--namespace", "--config"],
            "kubectl" => &["--context", "--kubeconfig", "--server"],
            "helm" => &["--kube-context", "--kubeconfig", "--kube-apiserver"],
            _ => &[],
        };
        let values = [&self.context, &self.kubeconfig, &self.server, &self.namespace, &self.config];
        names.iter().zip(values).filter_map(|(name, value)| Some((*name, value.as_deref()?))).collect()
    }

    /// Adds the options to each command of a shell line, unless it has its own. They go directly after the program,
    /// where they are valid whatever follows.
    pub(super) fn add_to<'a>(&self, line: &'a str) -> Cow<'a, str> {
        if *self == Self::default() {
            return Cow::Borrowed(line);
        }

        let mut result: Vec<Cow<'_, str>> = Vec::new();
        for command in words(line).split_inclusive(|word| ends_command(word)) {
            let Some((program, arguments)) = command.split_first() else { continue };
            let missing = self.of(program).into_iter().filter(|(name, _)| !has_option(arguments, name));

            result.push((*program).into());
            result.extend(missing.map(|(name, value)| format!("{name} {}", word(value)).into()));
            result.extend(arguments.iter().copied().map(Cow::Borrowed));
        }
        Cow::Owned(result.join(" "))
    }
}

/// What follows `--` belongs to another program.
fn has_option(arguments: &[&str], name: &str) -> bool {
    arguments.iter().take_while(|word| **word != "--").any(|word| *word == name)
}

fn word(value: &str) -> String {
    quoted(&sanitize(&escape_marks(value)))
}

/// Whether the next word of a shell line is a program.
fn ends_command(word: &str) -> bool {
    matches!(word, "&&" | "||" | "|") || word.ends_with(';')
}

/// Splits a shell line at the spaces outside quotes. The words keep their quotes.
pub(super) fn words(line: &str) -> Vec<&str> {
    let mut quote = None;
    let mut is_escaped = false;
    line.split(|character| {
        let is_literal = std::mem::take(&mut is_escaped);
        match (quote, character) {
            _ if is_literal => {}
            (None, ' ') => return true,
            (None | Some('"'), '\\') => is_escaped = true,
            (None, '\'' | '"') => quote = Some(character),
            (Some(open), _) if open == character => quote = None,
            _ => {}
        }
        false
    })
    .collect()
}

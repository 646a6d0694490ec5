//! Adds the options by which the user chose the cluster to the commands that a text suggests. Without them, a pasted
//! command would reach the kubeconfig's current context, which may be another cluster, or use other settings.

use std::borrow::Cow;
use std::path::Path;
use std::sync::OnceLock;

use maint_core::text::{quoted, sanitize};

use super::wrap::{command_length, plain};
use crate::cli::subcommands::is_subcommand;
use crate::cli::{CONFIG_VARIABLE, Command, Common};

/// The options of this process.
static OPTIONS: OnceLock<ClusterOptions> = OnceLock::new();

/// What can precede a command on its line.
const LEADS: [&str; 11] = ["  ", ": ", "; ", "`", "$ ", "&& ", "| ", "see ", "run ", "with ", " or "];
/// What can also precede a command of maint, which is then recognized by its subcommand.
const OWN_LEADS: [&str; 3] = ["(", "what ", "use "];
/// The first arguments of the kubectl commands that maint suggests. Anything else is a sentence, or a user's text.
const KUBECTL_ARGUMENTS: [&str; 13] = [
    "-n",
    "annotate",
    "apply",
    "auth",
    "cluster-info",
    "delete",
    "describe",
    "get",
    "label",
    "patch",
    "taint",
    "uncordon",
    "version",
];
/// The subcommands whose result is the same for every cluster.
const WITHOUT_CLUSTER: [&str; 7] = ["explain", "crds", "demo", "sim", "completion", "version", "help"];

/// The options by which the user chose the cluster, maint's installation and the settings.
#[derive(Debug, Default)]
struct ClusterOptions {
    context: Option<String>,
    kubeconfig: Option<String>,
    server: Option<String>,
    namespace: Option<String>,
    config: Option<String>,
}

/// Records the options for the later output of a subcommand.
pub(in crate::cli) fn use_cluster_options(common: &Common, subcommand: &Command) {
    let options = match subcommand {
        // The runbooks are the same for every cluster.
        Command::Explain(_) => return,
        // Its next steps are about the settings that it proposes.
        Command::Init(_) => ClusterOptions { config: None, ..ClusterOptions::of(common) },
        _ => ClusterOptions::of(common),
    };
    if !options.of_maint().is_empty() {
        OPTIONS.get_or_init(|| options);
    }
}

impl Common {
    /// The cluster and configuration options as arguments for another subcommand, each with a leading space.
    pub(in crate::cli) fn arguments(&self) -> String {
        ClusterOptions::of(self).of_maint().into_iter().map(argument).collect()
    }
}

fn argument((name, value): (&str, &str)) -> String {
    format!(" {name} {}", quoted(&sanitize(value)))
}

/// The text with the options of this process in its commands.
pub(super) fn with_cluster_options(text: &str) -> Cow<'_, str> {
    OPTIONS.get().map_or(Cow::Borrowed(text), |options| Cow::Owned(options.add_to(text)))
}

impl ClusterOptions {
    fn of(common: &Common) -> Self {
        Self {
            context: common.context.clone(),
            kubeconfig: common.kubeconfig.as_ref().map(|path| path.display().to_string()),
            // Without the scheme, kubectl uses HTTP.
            server: common.server.as_ref().map(|server| format!("https://{}", server.trim_start_matches("https://"))),
            namespace: common.namespace.clone(),
            config: common
                .config
                .as_deref()
                .filter(|path| is_needed_again(path))
                .map(|path| path.display().to_string()),
        }
    }

    /// The names and values of the options that kubectl has too.
    fn of_kubectl(&self) -> Vec<(&'static str, &str)> {
        given([("--context", &self.context), ("--kubeconfig", &self.kubeconfig), ("--server", &self.server)]).collect()
    }

    fn of_maint(&self) -> Vec<(&'static str, &str)> {
        let own = [("--namespace", &self.namespace), ("--config", &self.config)];
        self.of_kubectl().into_iter().chain(given(own)).collect()
    }

    fn add_to(&self, text: &str) -> String {
        text.split_inclusive('\n').map(|line| self.add_to_line(line)).collect()
    }

    /// The options go directly after the program, where they are valid wherever the command ends.
    fn add_to_line(&self, line: &str) -> String {
        let programs = [("maint", self.of_maint()), ("kubectl", self.of_kubectl())];
        let mut result = String::with_capacity(line.len());
        for (at, character) in line.char_indices() {
            let (before, after) = line.split_at(at);
            for (program, options) in programs.iter().filter(|_| character == ' ') {
                let Some(lead) = before.strip_suffix(program) else { continue };
                let arguments = arguments(after);
                if reaches_cluster(&plain(lead), program, &arguments) {
                    let missing = options.iter().filter(|(name, _)| !arguments.split(' ').any(|word| word == *name));
                    result.extend(missing.copied().map(argument));
                }
            }
            result.push(character);
        }
        result
    }
}

/// Whether the next command needs `--config` to read this file, and can read it. A pipe can be read only once.
fn is_needed_again(config: &Path) -> bool {
    let is_in_environment = std::env::var_os(CONFIG_VARIABLE).is_some_and(|variable| variable == config);
    let is_descriptor = ["/dev/stdin", "/dev/fd", "/proc"].iter().any(|start| config.starts_with(start));
    config.is_file() && !is_descriptor && !is_in_environment
}

/// The options that have a value.
fn given<'a>(
    options: impl IntoIterator<Item = (&'static str, &'a Option<String>)>,
) -> impl Iterator<Item = (&'static str, &'a str)> {
    options.into_iter().filter_map(|(name, value)| Some((name, value.as_deref()?)))
}

/// The arguments of the command whose program precedes this text.
fn arguments(after_program: &str) -> String {
    let text = plain(after_program);
    let text = text.trim();
    let command = text.get(..command_length(text)).unwrap_or(text);
    command.split('`').next().unwrap_or(command).to_owned()
}

/// Whether the name of a program starts a command that reaches a cluster, and is not a word of a sentence.
fn reaches_cluster(lead: &str, program: &str, arguments: &str) -> bool {
    let follows = |leads: &[&str]| leads.iter().any(|end| lead.ends_with(end));
    let starts = lead.trim().is_empty() || follows(&LEADS);
    let subcommand = arguments.split(|c: char| !c.is_ascii_lowercase() && c != '-').next().unwrap_or_default();
    if program == "kubectl" {
        return starts && KUBECTL_ARGUMENTS.contains(&subcommand);
    }
    // "maint serve" is a noun, and so is "maint run" without its command.
    let is_complete = subcommand != "serve" && (subcommand != "run" || arguments.contains(" -- "));
    let needs_cluster = !WITHOUT_CLUSTER.contains(&subcommand) && !arguments.contains(" --from ");
    (starts || follows(&OWN_LEADS)) && is_subcommand(subcommand) && is_complete && needs_cluster
}

#[cfg(test)]
mod tests {
    use super::*;

    fn context(name: &str) -> ClusterOptions {
        ClusterOptions { context: Some(name.to_owned()), ..ClusterOptions::default() }
    }

    /// `@` marks the places of the option.
    #[test]
    fn commands_get_the_options_and_sentences_do_not() {
        let rows = [
            "maint@ status\n  To approve it: maint@ approve n1\n",
            "see: maint@ show n1-a; continue: maint@ release n1 && kubectl@ uncordon n1",
            "release it with `maint@ lock release --holder old`, then run maint@ resume n1-a",
            "n1-a is Draining (maint@ show n1-a)",
            "this scope does not reboot; use maint@ run n1 --scope reboot -- COMMAND",
            "on hold: anna: kubectl drain hangs here; helm upgrade first",
            "run kubectl config use-context NAME; without a cluster: maint check --from PATH",
            "fix what maint@ show n1-a reports, or maint@ hold n1 --reason TEXT",
            "next  \u{1b}[1mmaint@ doctor\u{1b}[0m",
            "maint crds | kubectl@ apply -f -",
            "kubectl@ -n maint exec deploy/maint -- /maint doctor",
            "kubectl@ -n maint get pods; maint check n1 --context prod",
            "maint:n1: maint run n1-a holds the lock, and lets maint reboot the node",
            "the file is truncated (kubectl writes the kind last); maint is not installed",
            "next: maint explain NodeNotBack",
            "`maint serve` refuses these settings",
        ];
        for row in rows {
            assert_eq!(context("prod").add_to(&row.replace('@', "")), row.replace('@', " --context prod"));
        }
    }

    #[test]
    fn a_file_that_cannot_be_read_again_is_not_suggested() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        assert!(is_needed_again(file.path()));
        for once in ["/dev/stdin", "/dev/fd/0", "/proc/self/status", "/dev/null"] {
            assert!(!is_needed_again(Path::new(once)), "{once}");
        }
    }

    #[test]
    fn each_program_gets_its_own_options_as_words() {
        let options = ClusterOptions {
            kubeconfig: Some("/a b".to_owned()),
            server: Some("https://n2:6443".to_owned()),
            namespace: Some("ops".to_owned()),
            config: Some("m.toml".to_owned()),
            ..context("`id`")
        };
        let shared = "--context '`id`' --kubeconfig '/a b' --server https://n2:6443";
        let expected = format!("maint {shared} --namespace ops --config m.toml status\nkubectl {shared} get nodes");
        assert_eq!(options.add_to("maint status\nkubectl get nodes"), expected);
    }
}

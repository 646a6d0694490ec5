//! The options by which the user chose the cluster, which every command that this process suggests repeats.

use std::path::Path;
use std::sync::OnceLock;

use maint_core::text::command::ClusterOptions;

use crate::cli::{CONFIG_VARIABLE, Command, Common};

/// The options of this process. They are global, so that no output can omit them.
static OPTIONS: OnceLock<ClusterOptions> = OnceLock::new();

/// Records the options for the later output of a subcommand.
pub(in crate::cli) fn use_cluster_options(common: &Common, subcommand: &Command) {
    let config = match subcommand {
        // The runbooks are the same for every cluster. The service's readers are on other machines than its files.
        Command::Explain(_) | Command::Serve(_) => return,
        // Its next steps are about the settings that it proposes.
        Command::Init(_) => None,
        _ => common.config.as_deref().filter(|path| is_needed_again(path)),
    };
    let name = |path: &Path| path.display().to_string();

    OPTIONS.get_or_init(|| ClusterOptions {
        context: common.context.clone(),
        kubeconfig: common.kubeconfig.as_deref().map(name),
        // Without the scheme, kubectl uses HTTP.
        server: common.server.as_deref().and_then(maint_engine::client::url_of),
        namespace: common.namespace.clone(),
        config: config.map(name),
    });
}

/// The options of this process.
pub fn cluster_options() -> &'static ClusterOptions {
    static NONE: OnceLock<ClusterOptions> = OnceLock::new();
    OPTIONS.get().unwrap_or_else(|| NONE.get_or_init(ClusterOptions::default))
}

/// Whether the next command needs `--config` to read this file, and can read it. A pipe can be read only once.
fn is_needed_again(config: &Path) -> bool {
    let is_in_environment = std::env::var_os(CONFIG_VARIABLE).is_some_and(|variable| variable == config);
    let is_descriptor = ["/dev/stdin", "/dev/fd", "/proc"].iter().any(|start| config.starts_with(start));
    config.is_file() && !is_descriptor && !is_in_environment
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_cannot_be_read_again_is_not_suggested() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        assert!(is_needed_again(file.path()));
        for once in ["/dev/stdin", "/dev/fd/0", "/proc/self/status", "/dev/null"] {
            assert!(!is_needed_again(Path::new(once)), "{once}");
        }
    }
}

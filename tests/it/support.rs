//! Runs the built binary in a clean environment and captures its output.

use std::ffi::OsStr;
use std::fmt;
use std::path::PathBuf;
use std::process::Command;

pub use crate::repository::root;
use crate::repository::{file_name, files};

/// The exit code and output of one invocation.
pub struct Run {
    pub code: i32,
    pub stdout: String,
    /// Without the line that says which settings were used.
    pub stderr: String,
    /// The rest of that line, or nothing.
    pub settings: String,
    line: String,
}

/// Runs maint in the root of the tree with a UTF-8 locale and nothing else in its environment.
pub fn maint(arguments: &[impl AsRef<OsStr>]) -> Run {
    maint_with(arguments, &[("LANG", "C.UTF-8")])
}

/// Runs maint with exactly this environment.
pub fn maint_with(arguments: &[impl AsRef<OsStr>], environment: &[(&str, &str)]) -> Run {
    let output = Command::new(env!("CARGO_BIN_EXE_maint"))
        .args(arguments)
        .env_clear()
        // `maint init` writes the machine's zone.
        .env("TZ", "UTC")
        .envs(environment.iter().copied())
        .current_dir(root())
        .output()
        .expect("the binary runs");
    let line = arguments.iter().map(|argument| argument.as_ref().to_string_lossy()).collect::<Vec<_>>().join(" ");
    let stderr = String::from_utf8(output.stderr).expect("UTF-8");
    let (settings, stderr): (String, String) =
        stderr.split_inclusive('\n').partition(|line| line.starts_with("settings: "));
    Run {
        code: output.status.code().expect("not killed"),
        stdout: String::from_utf8(output.stdout).expect("UTF-8"),
        stderr,
        settings: settings.trim_start_matches("settings: ").trim_end().to_owned(),
        line,
    }
}

/// Creates a temporary directory with these files and also returns its path as a string.
pub fn folder(files: &[(&str, &str)]) -> (tempfile::TempDir, String) {
    let folder = tempfile::tempdir().expect("a folder");
    for (name, text) in files {
        std::fs::write(folder.path().join(name), text).expect("written");
    }
    let path = folder.path().display().to_string();
    (folder, path)
}

/// Creates a temporary copy of the shipped dump for editing.
pub fn copied_dump() -> (tempfile::TempDir, PathBuf) {
    let folder = tempfile::tempdir().expect("a folder");
    for file in files(DUMP, "") {
        std::fs::copy(&file, folder.path().join(file_name(&file))).expect("copied");
    }
    let path = folder.path().to_owned();
    (folder, path)
}

/// The shipped dump.
pub const DUMP: &str = "tests/fixtures/three-node-k3s";

impl Run {
    /// Replaces a temporary path with `DUMP` to make the output stable.
    pub fn without(mut self, path: &str) -> Self {
        for text in [&mut self.stdout, &mut self.stderr, &mut self.settings, &mut self.line] {
            *text = text.replace(path, "DUMP");
        }
        self
    }
}

impl fmt::Display for Run {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "$ maint {}\nexit {}\n--- stdout\n{}--- stderr\n{}", self.line, self.code, self.stdout, self.stderr)
    }
}

/// Compares a run with its snapshot `tests/it/snapshots/NAME.snap`.
macro_rules! assert_run {
    ($name:literal, $run:expr) => {
        insta::with_settings!({prepend_module_to_snapshot => false, omit_expression => true}, {
            insta::assert_snapshot!($name, $run.to_string());
        });
    };
}
pub(crate) use assert_run;

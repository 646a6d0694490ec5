//! Errors in a dump, and where they are.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// An error in a dump, with its location and a remedy.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub struct DumpError {
    /// The file or directory.
    pub path: PathBuf,
    /// The 1-based line number, if known.
    pub line: Option<usize>,
    /// What is wrong.
    pub problem: String,
    /// How to fix it.
    pub help: String,
}

impl DumpError {
    pub(super) fn new(path: &Path, line: Option<usize>, problem: impl Into<String>, help: impl Into<String>) -> Self {
        Self { path: path.to_owned(), line, problem: problem.into(), help: help.into() }
    }

    /// `file:line: problem`
    pub(super) fn summary(&self) -> String {
        let line = self.line.map_or_default(|line| format!(":{line}"));
        format!("{}{line}: {}", self.path.display(), self.problem)
    }
}

impl fmt::Display for DumpError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}\n  help: {}", self.summary(), self.help)
    }
}

/// The file and line of a document.
#[derive(Debug, Clone)]
pub struct Location {
    /// The file.
    pub file: Arc<Path>,
    /// The 1-based line.
    pub line: usize,
}

impl Location {
    pub(super) fn error(&self, problem: impl Into<String>, help: impl Into<String>) -> DumpError {
        DumpError::new(&self.file, Some(self.line), problem, help)
    }
}

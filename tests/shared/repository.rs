//! Lists the files of the repository. Tests use this list instead of reading directories, because a checkout also has
//! its user's own files. A new file is listed after `git add`.

#![allow(dead_code, reason = "each crate uses a part")]

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

/// The entries of the root, without those whose name begins with a dot.
pub const TOP_LEVEL: [&str; 9] =
    ["Cargo.lock", "Cargo.toml", "LICENSE", "README.md", "config", "deploy", "runbooks", "src", "tests"];

/// The root of the tree.
pub fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// All files under a directory of the repository whose paths have this suffix, in order.
pub fn files(below: &str, suffix: &str) -> Vec<PathBuf> {
    static ALL: LazyLock<Vec<PathBuf>> = LazyLock::new(|| list(root()));

    let below = root().join(below);
    ALL.iter().filter(|path| path.starts_with(&below) && path.to_string_lossy().ends_with(suffix)).cloned().collect()
}

/// The last part of a path.
pub fn file_name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

/// The files that Git tracks in a tree. If Git cannot tell, as in a source archive or in a checkout of another owner,
/// they are all files in the entries of [`TOP_LEVEL`].
pub fn list(tree: &Path) -> Vec<PathBuf> {
    let mut found = tracked(tree).unwrap_or_else(|| TOP_LEVEL.iter().flat_map(|name| walk(tree.join(name))).collect());
    found.sort();
    // During a merge, Git lists a file once for each side.
    found.dedup();
    found
}

/// The files that Git tracks in a tree and that exist, if the tree is a checkout that Git can read.
pub fn tracked(tree: &Path) -> Option<Vec<PathBuf>> {
    let output = Command::new("git").args(["ls-files", "-z"]).current_dir(tree).output().ok()?;
    let names = String::from_utf8(output.stdout).ok()?;

    // The list is empty if Git has failed, or if an archive was unpacked inside another repository.
    let paths = names.split_terminator('\0').map(|name| tree.join(name));
    (output.status.success() && !names.is_empty()).then(|| paths.filter(|path| path.is_file()).collect())
}

/// The file at a path, or the files below it, without hidden ones and without build directories.
fn walk(path: PathBuf) -> Vec<PathBuf> {
    let Ok(entries) = path.read_dir() else { return Vec::from_iter(path.is_file().then_some(path)) };
    let is_source = |name: &str| !name.starts_with('.') && name != "target";
    let sources = entries.flatten().filter(|entry| is_source(&entry.file_name().to_string_lossy()));
    sources.flat_map(|entry| walk(entry.path())).collect()
}

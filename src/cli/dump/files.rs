//! Lists the files of a dump, within limits.

use std::fs;
use std::path::{Path, PathBuf};

use super::DumpError;
use crate::cli::text_file::is_stdin;

/// Limits for reading a dump. They allow for Kubernetes' own limits of 5,000 nodes and 150,000 pods.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// The maximum size of all files that are read, in bytes. `kubectl get pods -o json` prints about 20 kB per pod.
    pub bytes: u64,
    /// The maximum total number of files and directories. `kubectl cluster-info dump` writes two per pod.
    pub files: usize,
    /// The maximum directory depth. This also stops symlink loops.
    pub depth: usize,
    /// The maximum number of objects.
    pub objects: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self { bytes: 8 * 1024 * 1024 * 1024, files: 1_000_000, depth: 16, objects: 2_000_000 }
    }
}

/// Returns `path` if it is a file or stdin, or all files below it, sorted and without dot files.
pub fn list(path: &Path, limits: Limits) -> Result<Vec<PathBuf>, DumpError> {
    if is_stdin(path) {
        return Ok(vec![path.to_owned()]);
    }
    let metadata = fs::metadata(path).map_err(|error| {
        DumpError::new(
            path,
            None,
            error.to_string(),
            "specify a file or directory with the output of `kubectl get KIND -A -o yaml`",
        )
    })?;
    if !metadata.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let mut found = Vec::new();
    walk(path, 0, limits, &mut 0, &mut found)?;
    if found.is_empty() {
        return Err(DumpError::new(
            path,
            None,
            "directory contains no files",
            "save the output of `kubectl get KIND -A -o yaml` in it, one file per kind",
        ));
    }
    found.sort();
    Ok(found)
}

fn walk(
    folder: &Path,
    depth: usize,
    limits: Limits,
    seen: &mut usize,
    found: &mut Vec<PathBuf>,
) -> Result<(), DumpError> {
    let unreadable =
        |error: std::io::Error| DumpError::new(folder, None, error.to_string(), "make the directory readable");
    if depth > limits.depth {
        let problem = format!("directories are nested more than {} deep", limits.depth);
        return Err(DumpError::new(
            folder,
            None,
            problem,
            "specify the dump's own directory, and check for symlink loops",
        ));
    }
    for entry in fs::read_dir(folder).map_err(unreadable)? {
        let entry = entry.map_err(unreadable)?;
        if entry.file_name().as_encoded_bytes().starts_with(b".") {
            continue;
        }
        let path = entry.path();
        // Follow symlinks, because a mounted ConfigMap consists of them.
        if path.is_dir() {
            walk(&path, depth + 1, limits, seen, found)?;
        } else {
            found.push(path);
        }
        *seen += 1;
        if *seen > limits.files {
            let problem = format!("more than {} files", limits.files);
            return Err(DumpError::new(folder, None, problem, "specify a directory that contains only the dump"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sorted_recursive_and_without_dot_files() {
        let folder = tempfile::tempdir().expect("a folder");
        for name in ["b.yaml", "a/z.json", ".hidden", ".git/config", "a/.DS_Store"] {
            let path = folder.path().join(name);
            fs::create_dir_all(path.parent().expect("a parent")).expect("made");
            fs::write(path, "x").expect("written");
        }
        let found = list(folder.path(), Limits::default()).expect("files");
        let names: Vec<_> = found.iter().map(|path| path.strip_prefix(folder.path()).expect("inside")).collect();
        assert_eq!(names, [Path::new("a/z.json"), Path::new("b.yaml")]);
    }

    #[test]
    fn errors_name_the_exceeded_limit() {
        let folder = tempfile::tempdir().expect("a folder");
        for name in ["a", "b", "c"] {
            fs::write(folder.path().join(name), "12345").expect("written");
        }
        let limits = Limits { files: 2, ..Limits::default() };
        assert!(list(folder.path(), limits).expect_err("too many").to_string().contains("more than 2 files"));
        std::os::unix::fs::symlink(folder.path(), folder.path().join("loop")).expect("linked");
        let error = list(folder.path(), Limits { depth: 3, ..Limits::default() }).expect_err("a loop").to_string();
        assert!(error.contains("more than 3 deep"), "{error}");
    }
}

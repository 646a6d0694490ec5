//! Lists and reads the files of a dump, within limits.

use std::fs;
use std::path::{Path, PathBuf};

use super::DumpError;

/// Limits for reading a dump. Input that exceeds them is unlikely to be a dump.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// The maximum file size in bytes. `kubectl get nodes -o json` for 5,000 nodes is about 100 MB.
    pub file_bytes: u64,
    /// The maximum total number of files.
    pub files: usize,
    /// The maximum directory depth. This also stops symlink loops.
    pub depth: usize,
    /// The maximum number of objects of the kinds that maint reads.
    pub objects: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self { file_bytes: 512 * 1024 * 1024, files: 10_000, depth: 16, objects: 2_000_000 }
    }
}

/// Returns `path` if it is a file, or all files below it, sorted and without dot files.
pub fn list(path: &Path, limits: Limits) -> Result<Vec<PathBuf>, DumpError> {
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
    walk(path, 0, limits, &mut found)?;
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

fn walk(folder: &Path, depth: usize, limits: Limits, found: &mut Vec<PathBuf>) -> Result<(), DumpError> {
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
        let metadata = fs::metadata(&path)
            .map_err(|error| DumpError::new(&path, None, error.to_string(), "remove it or make it readable"))?;
        if metadata.is_dir() {
            walk(&path, depth + 1, limits, found)?;
        } else {
            found.push(path);
        }
        if found.len() > limits.files {
            let problem = format!("more than {} files", limits.files);
            return Err(DumpError::new(folder, None, problem, "specify a directory that contains only the dump"));
        }
    }
    Ok(())
}

/// Reads a file, within the size limit.
pub fn read(path: &Path, limits: Limits) -> Result<Vec<u8>, DumpError> {
    let unreadable = |error: std::io::Error| DumpError::new(path, None, error.to_string(), "make the file readable");
    let metadata = fs::metadata(path).map_err(unreadable)?;
    if !metadata.is_file() {
        return Err(DumpError::new(path, None, "not a regular file", "save the output of kubectl to a file first"));
    }
    if metadata.len() > limits.file_bytes {
        let problem = format!("file has {} bytes, the limit is {}", metadata.len(), limits.file_bytes);
        return Err(DumpError::new(path, None, problem, "split it into one file per kind"));
    }
    fs::read(path).map_err(unreadable)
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
        let limits = Limits { files: 2, file_bytes: 4, ..Limits::default() };
        assert!(list(folder.path(), limits).expect_err("too many").to_string().contains("more than 2 files"));
        let error = read(&folder.path().join("a"), limits).expect_err("too big").to_string();
        assert!(error.contains("has 5 bytes, the limit is 4"), "{error}");
        std::os::unix::fs::symlink(folder.path(), folder.path().join("loop")).expect("linked");
        let error = list(folder.path(), Limits { depth: 3, ..Limits::default() }).expect_err("a loop").to_string();
        assert!(error.contains("more than 3 deep"), "{error}");
    }
}

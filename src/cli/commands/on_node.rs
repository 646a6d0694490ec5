//! `maint on-node`: what the sentinel, action and preflight pods run in maint's own image, which has no shell.
//!
//! The inputs are the environment variables that the scripts for other images read. Outside of such a pod, every
//! subcommand refuses to run.

mod host;

use std::fs;
use std::io::{ErrorKind, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};
use clap::Subcommand;
use maint_core::api::names::{ENV_DIRECTORIES, ENV_ON_NODE};
use maint_core::api::v1alpha1::HostReport;
use maint_core::const_code;
use nix::unistd::{AccessFlags, access};

use crate::cli::{Exit, Failure, terminal};

const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";
/// The kubelet copies this file into the status of the pod.
const TERMINATION_LOG: &str = "/dev/termination-log";

/// Subcommands of `on-node`.
#[derive(Debug, Subcommand)]
pub enum OnNode {
    /// Create $FILE with the content $MARK, if the boot ID is $EXPECTED_BOOT_ID
    CreateSentinel,
    /// Remove $FILE, if its content is $MARK
    RemoveSentinel,
    /// Check that $FILE can be created
    CheckSentinel,
    /// Run a command in the node's namespaces, if the boot ID is $EXPECTED_BOOT_ID
    RunCommand {
        /// The program and its arguments
        #[arg(last = true, required = true)]
        command: Vec<String>,
    },
    /// Check that the node has a command, without running it
    CheckCommand {
        /// The program and its arguments
        #[arg(last = true, required = true)]
        command: Vec<String>,
    },
    /// Report the node's shutdown inhibitors, package locks, mounts, systemd units and kernels
    ExamineHost,
}

/// The pod's view of its node. Tests replace each part.
struct Host<'a> {
    /// Reads an environment variable; empty if it is not set.
    variable: &'a dyn Fn(&str) -> String,
    /// The file with the boot ID.
    boot_id: &'a Path,
    /// The file for the pod's result.
    result: &'a Path,
    /// Moves the calling thread into the node's namespaces.
    enter: &'a dyn Fn() -> anyhow::Result<()>,
    /// Replaces this process with a program. It returns only on failure.
    exec: &'a dyn Fn(&str, &[String]) -> std::io::Error,
    /// Reads the state of the node, given the search path for its programs.
    examine: &'a dyn Fn(&str) -> anyhow::Result<HostReport>,
}

impl OnNode {
    /// Runs the subcommand.
    pub fn run(&self) -> anyhow::Result<Exit> {
        let result = self.run_on(&Host {
            variable: &|name| std::env::var(name).unwrap_or_default(),
            boot_id: Path::new(BOOT_ID),
            result: Path::new(TERMINATION_LOG),
            enter: &enter_node,
            examine: &|search_path| {
                let directories = std::env::var(ENV_DIRECTORIES).unwrap_or_default();
                host::examine(|program| is_installed(program, search_path), &directories)
            },
            exec: &|program, arguments| Command::new(program).args(arguments).exec(),
        })?;
        terminal::stdout(result)?;
        Ok(Exit::Success)
    }

    fn run_on(&self, host: &Host<'_>) -> anyhow::Result<String> {
        if (host.variable)(ENV_ON_NODE) != "true" {
            let text = concat!(
                "only the pods that maint creates run this subcommand\n  hint: use ",
                const_code!("maint reboot NODE")
            );
            return Err(Failure::usage(text).into());
        }
        if matches!(self, Self::CreateSentinel | Self::RunCommand { .. }) {
            let expected = (host.variable)("EXPECTED_BOOT_ID");
            let current = fs::read_to_string(host.boot_id).context("cannot read the boot ID")?;
            if expected.is_empty() || current.trim() != expected {
                return Ok(format!("boot {} is not {expected}: nothing to do", current.trim()));
            }
        }
        let (file, mark) = ((host.variable)("FILE"), (host.variable)("MARK"));
        match self {
            Self::CreateSentinel => create(&file, &mark).with_context(|| format!("cannot create {file}")),
            Self::RemoveSentinel => remove(&file, &mark).with_context(|| format!("cannot remove {file}")),
            Self::CheckSentinel => {
                let directory = Path::new(&file).parent().context("FILE is not set")?;
                access(directory, AccessFlags::W_OK).context("the sentinel's directory is not writable")?;
                Ok("the sentinel's directory is writable".to_owned())
            }
            Self::RunCommand { command } | Self::CheckCommand { command } => {
                let (program, arguments) = command.split_first().context("the command is empty")?;
                (host.enter)().context("cannot enter the node's namespaces")?;
                ensure!(is_installed(program, &(host.variable)("PATH")), "{program} was not found on the node");
                if matches!(self, Self::RunCommand { .. }) {
                    return Err((host.exec)(program, arguments)).with_context(|| format!("cannot run {program}"));
                }
                Ok(format!("the node has {program}"))
            }
            Self::ExamineHost => report(host),
        }
    }
}

fn report(host: &Host<'_>) -> anyhow::Result<String> {
    // Both paths belong to the pod.
    let boot_id = fs::read_to_string(host.boot_id).context("cannot read the boot ID")?.trim().to_owned();
    let mut result = fs::OpenOptions::new().write(true).open(host.result).context("cannot open the termination log")?;
    let report = match (host.enter)() {
        Ok(()) => (host.examine)(&(host.variable)("PATH"))?,
        Err(error) => HostReport { unsupported: format!("cannot enter it: {error:#}"), ..HostReport::default() },
    };
    let json = HostReport { boot_id, ..report }.bounded().to_json();
    result.write_all(json.as_bytes()).context("cannot write the termination log")?;
    Ok(json)
}

fn create(file: &str, mark: &str) -> std::io::Result<String> {
    match fs::File::create_new(file) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(format!("{file} exists: left unchanged")),
        created => created?.write_all(format!("{mark}\n").as_bytes()).map(|()| format!("created {file}")),
    }
}

fn remove(file: &str, mark: &str) -> std::io::Result<String> {
    let content = match fs::read(file) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(format!("{file} does not exist")),
        content => content?,
    };
    // Package managers create the file empty.
    if mark.is_empty() || content.trim_ascii_end() != mark.as_bytes() {
        return Ok(format!("{file} belongs to another program: left unchanged"));
    }
    fs::remove_file(file).map(|()| format!("removed {file}"))
}

/// Searches for a program as `execvp` does.
fn is_installed(program: &str, search_path: &str) -> bool {
    if program.contains('/') {
        return is_executable(Path::new(program));
    }
    std::env::split_paths(search_path).any(|directory| is_executable(&directory.join(program)))
}

fn is_executable(path: &Path) -> bool {
    path.metadata().is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0)
}

/// Joins the namespaces of PID 1. With `hostPID`, the pod is already in its PID namespace.
#[cfg(target_os = "linux")]
fn enter_node() -> anyhow::Result<()> {
    use nix::sched::{CloneFlags, setns, unshare};

    // A thread can change its mount namespace only if it shares its root directory with no other thread.
    unshare(CloneFlags::CLONE_FS)?;
    // The mount namespace is last, because it replaces /proc.
    for name in ["ipc", "uts", "net", "mnt"] {
        let path = format!("/proc/1/ns/{name}");
        let namespace = fs::File::open(&path).with_context(|| path.clone())?;
        setns(namespace, CloneFlags::empty()).context(path)?;
    }
    Ok(())
}

#[cfg(not(target_os = "linux"))]
fn enter_node() -> anyhow::Result<()> {
    anyhow::bail!("this is not Linux")
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;

    /// Runs a subcommand on a fake node in `directory`, whose boot ID is `boot-1`. Returns the calls that would have
    /// reached the node, followed by the result. `changed` overrides variables.
    fn run(directory: &Path, subcommand: &OnNode, changed: &[(&str, &str)]) -> String {
        let (root, boot_id) = (directory.display().to_string(), directory.join("boot_id"));
        fs::write(&boot_id, "boot-1\n").expect("written");
        let file = format!("{root}/file");
        let defaults = [
            (ENV_ON_NODE, "true"),
            ("EXPECTED_BOOT_ID", "boot-1"),
            ("MARK", "maint u-1"),
            ("FILE", file.as_str()),
            ("PATH", root.as_str()),
        ];
        let calls = RefCell::new(String::new());
        let result = subcommand.run_on(&Host {
            variable: &|name| {
                let found = changed.iter().chain(&defaults).find(|(key, _)| *key == name);
                found.map_or_default(|(_, value)| (*value).to_owned())
            },
            boot_id: &boot_id,
            result: &directory.join("result"),
            examine: &|_| Ok(HostReport { kernel: "6.1".to_owned(), ..HostReport::default() }),
            enter: &|| {
                calls.borrow_mut().push_str("enter; ");
                Ok(())
            },
            exec: &|program, arguments| {
                calls.borrow_mut().push_str(&["exec ", program, " ", &arguments.join(" "), "; "].concat());
                std::io::Error::other("fake")
            },
        });
        let result = result.unwrap_or_else(|error| format!("error: {error}"));
        (calls.into_inner() + &result).replace(&format!("{root}/"), "")
    }

    #[test]
    fn the_command_runs_only_in_a_pod_and_on_the_expected_boot() {
        let directory = tempfile::tempdir().expect("a directory");
        let (program, path) = (directory.path().join("fake"), directory.path());
        fs::write(&program, "").expect("written");
        let command = vec!["fake".to_owned(), "now".to_owned()];
        let (act, check) = (OnNode::RunCommand { command: command.clone() }, OnNode::CheckCommand { command });
        assert_eq!(run(path, &check, &[]), "enter; error: fake was not found on the node");
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).expect("executable");
        assert_eq!(run(path, &check, &[("EXPECTED_BOOT_ID", "")]), "enter; the node has fake");
        assert_eq!(run(path, &act, &[]), "enter; exec fake now; error: cannot run fake");
        assert_eq!(run(path, &act, &[("EXPECTED_BOOT_ID", "boot-0")]), "boot boot-1 is not boot-0: nothing to do");
        assert_eq!(run(path, &act, &[("EXPECTED_BOOT_ID", "")]), "boot boot-1 is not : nothing to do");
        for subcommand in [act, check, OnNode::CreateSentinel, OnNode::RemoveSentinel, OnNode::CheckSentinel] {
            assert!(run(path, &subcommand, &[(ENV_ON_NODE, "")]).starts_with("error: only the pods"), "{subcommand:?}");
        }
    }

    #[test]
    fn the_report_of_the_host_is_the_termination_message() {
        let directory = tempfile::tempdir().expect("a directory");
        let (result, path) = (directory.path().join("result"), directory.path());
        assert_eq!(run(path, &OnNode::ExamineHost, &[]), "error: cannot open the termination log");
        fs::write(&result, "").expect("written");
        assert!(run(path, &OnNode::ExamineHost, &[(ENV_ON_NODE, "")]).starts_with("error: only the pods"));
        let report = r#"{"bootId":"boot-1","kernel":"6.1"}"#;
        assert_eq!(run(path, &OnNode::ExamineHost, &[]), format!("enter; {report}"));
        assert_eq!(fs::read_to_string(&result).expect("the file"), report);
    }

    #[test]
    fn a_foreign_sentinel_stays_unchanged() {
        let directory = tempfile::tempdir().expect("a directory");
        let (file, path) = (directory.path().join("file"), directory.path());
        let (create, remove, check) = (OnNode::CreateSentinel, OnNode::RemoveSentinel, OnNode::CheckSentinel);
        assert_eq!(run(path, &check, &[]), "the sentinel's directory is writable");
        assert!(run(path, &create, &[("EXPECTED_BOOT_ID", "boot-0")]).ends_with("nothing to do") && !file.exists());
        assert_eq!(run(path, &create, &[]), "created file");
        assert_eq!(fs::read_to_string(&file).expect("the file"), "maint u-1\n");
        assert_eq!(run(path, &remove, &[]), "removed file");
        assert_eq!(run(path, &remove, &[]), "file does not exist");
        let missing = path.join("missing/file").display().to_string();
        assert_eq!(run(path, &create, &[("FILE", &missing)]), "error: cannot create missing/file");
        assert_eq!(run(path, &check, &[("FILE", &missing)]), "error: the sentinel's directory is not writable");
        for (content, mark) in [("*** System restart required ***\n", "maint u-1"), ("", "")] {
            fs::write(&file, content).expect("written");
            assert_eq!(run(path, &create, &[]), "file exists: left unchanged");
            assert_eq!(run(path, &remove, &[("MARK", mark)]), "file belongs to another program: left unchanged");
            assert_eq!(fs::read_to_string(&file).expect("the file"), content);
        }
    }
}

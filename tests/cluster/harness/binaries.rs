//! The programs that the cluster runs: this workspace's, and those that `tests/cluster/programs` provides.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};

/// The root of the repository.
pub const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// Where the programs are.
#[derive(Clone)]
pub struct Binaries {
    provided: PathBuf,
    built: PathBuf,
}

impl Binaries {
    /// Builds or installs what is missing or out of date.
    pub fn prepare() -> Result<Self> {
        let provided = provide(&["etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubectl"])?;
        Ok(Self { provided, built: build_workspace()? })
    }

    /// kwok, which only the long cases and the benchmarks need.
    pub fn kwok() -> Result<PathBuf> {
        Ok(provide(&["kwok"])?.join("kwok"))
    }

    /// A program of `tests/cluster/programs` that only some cases need.
    pub fn tool(name: &str) -> Result<PathBuf> {
        Ok(provide(&[name])?.join(name))
    }

    pub fn etcd(&self) -> PathBuf {
        self.provided.join("etcd")
    }

    /// `kube-apiserver`, `kube-controller-manager`, `kube-scheduler` or `kubectl`.
    pub fn kubernetes(&self, program: &str) -> PathBuf {
        self.provided.join(program)
    }

    /// `maint` or `fake-kured`. `MAINT_TEST_BINARY` replaces the workspace's maint.
    pub fn built(&self, program: &str) -> PathBuf {
        let given = std::env::var_os("MAINT_TEST_BINARY").filter(|_| program == "maint");
        given.map_or_else(|| self.built.join(program), PathBuf::from)
    }
}

fn provide(programs: &[&str]) -> Result<PathBuf> {
    let script = Path::new(ROOT).join("tests/cluster/programs");
    // A case's thread is in the hub, which cannot download anything. The main thread has the machine's network.
    let network = format!("--net=/proc/{}/ns/net", std::process::id());
    let output = Command::new("nsenter").arg(network).arg(script).args(programs).stderr(Stdio::inherit()).output()?;
    ensure!(output.status.success(), "tests/cluster/programs failed; its messages are above");
    Ok(String::from_utf8(output.stdout)?.trim_end().into())
}

/// Cargo does not build another package's binaries for a test, so a stale `maint` would be tested without this.
fn build_workspace() -> Result<PathBuf> {
    let folder = profile_folder()?;
    let mut cargo = Command::new(env!("CARGO"));
    cargo.current_dir(ROOT).args(["build", "--workspace", "--exclude", "maint-nights"]);
    cargo.args(folder.ends_with("release").then_some("--release"));
    // Some build scripts watch the variables that Cargo set for this process, and would run again.
    for (name, _) in std::env::vars_os() {
        if ["CARGO_PKG_", "CARGO_MANIFEST_"].iter().any(|prefix| name.to_string_lossy().starts_with(prefix)) {
            cargo.env_remove(name);
        }
    }
    ensure!(cargo.status()?.success(), "cargo build failed; its messages are above");
    Ok(folder)
}

/// The output directory of this program's profile, such as `target/debug`.
pub fn profile_folder() -> Result<PathBuf> {
    let own = std::env::current_exe()?;
    let folder = own.ancestors().find(|folder| folder.ends_with("debug") || folder.ends_with("release"));
    Ok(folder.context("this program is not in a build directory")?.to_path_buf())
}

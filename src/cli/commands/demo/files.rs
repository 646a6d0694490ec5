//! The files needed to access the demo cluster from another terminal.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use maint_core::config::Settings;
use maint_sim::demo::listeners::Listeners;
use tempfile::TempDir;

/// A temporary directory with a kubeconfig, its CA certificate and the service's configuration. It is deleted on drop.
pub struct Files {
    folder: TempDir,
}

impl Files {
    /// Writes the files.
    /// Fails if they cannot be written.
    pub fn write(listener: &Listeners, settings: &Settings) -> anyhow::Result<Self> {
        let folder = tempfile::Builder::new()
            .prefix("maint-demo-")
            .tempdir()
            .context("cannot create a directory for the kubeconfig")?;
        let files = Self { folder };
        let authority = files.path("ca.crt");
        write_file(&authority, listener.authority())?;
        write_file(&files.kubeconfig(), &listener.kubeconfig(&authority.display().to_string()))?;
        write_file(&files.config(), &settings.to_toml()?)?;
        Ok(files)
    }

    /// The path of the kubeconfig.
    pub fn kubeconfig(&self) -> PathBuf {
        self.path("kubeconfig")
    }

    /// The path of the service's configuration file.
    pub fn config(&self) -> PathBuf {
        self.path("maint.toml")
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }
}

fn write_file(path: &Path, text: &str) -> anyhow::Result<()> {
    std::fs::write(path, text).with_context(|| format!("cannot write {}", path.display()))
}

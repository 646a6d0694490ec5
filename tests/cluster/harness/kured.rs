//! Installs kured's objects on the test cluster and supervises one fake kured process per node, as a kubelet would.
//!
//! Each process runs in its node's network namespace with the local API server's address, a service account token and a
//! sentinel file. The reboot command only creates a file. One second later the supervisor kills the process and takes
//! the node down.

use std::fs;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context as _, Result};
use maint_sim::fakes::kured::objects::{Form, NAME, access};
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio::task::AbortHandle;

use super::client::Client;
use super::net::{NODES, address};
use super::process::{Process, Spec};
use super::wait::{self, Limit};
use super::{Cluster, node_index, node_name};

/// Where kured is installed.
pub const NAMESPACE: &str = "kube-system";
/// kured's user in the audit log.
pub const USER: &str = "system:serviceaccount:kube-system:kured";
/// kured's DaemonSet, which holds the lock.
pub const DAEMONSET: &str = "/apis/apps/v1/namespaces/kube-system/daemonsets/kured";
/// The annotation with the lock.
pub const LOCK: &str = "weave.works/kured-node-lock";

/// The delay between the reboot command and the node going down.
const SHUTDOWN_DELAY: Duration = Duration::from_secs(1);
/// The delay between the kubelet's port opening and kured starting.
const START_DELAY: Duration = Duration::from_secs(1);
/// The delay before an exited process is restarted.
const RESTART_DELAY: Duration = Duration::from_secs(5);
/// How often the process and its reboot file are polled.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The time for the DaemonSet's pods to become ready.
const PODS: Limit = Limit::seconds("kured-pods", 60);

/// The kured processes of a cluster, killed on drop.
pub struct Kureds {
    nodes: Vec<Arc<Node>>,
    tasks: Vec<AbortHandle>,
}

/// The kured of one node.
struct Node {
    cluster: Arc<Cluster>,
    index: usize,
    folder: PathBuf,
    flags: Vec<String>,
    process: Mutex<Option<Process>>,
    starts: AtomicU64,
    /// Whether restarts are suspended.
    suspended: AtomicBool,
    down_seconds: u64,
}

impl Kureds {
    /// Creates the account, RBAC and credentials for an existing DaemonSet. The processes get the DaemonSet's flags
    /// followed by `flags`, in which `{node}` is replaced by the node's name. Starts nothing.
    pub async fn from_daemonset(cluster: &Arc<Cluster>, flags: &[&str], down_seconds: u64) -> Result<Self> {
        let client = cluster.any_client().await?;
        for (path, object) in access(Form::Manifest, NAMESPACE) {
            client.ensure(&path, &object).await?;
        }
        let object = client.get(DAEMONSET).await?;
        let container = &object["spec"]["template"]["spec"]["containers"][0];
        let strings = |key: &str| container[key].as_array().cloned().unwrap_or_default();
        let mut all: Vec<String> = strings("command").into_iter().skip(1).chain(strings("args")).map(flag_of).collect();
        all.extend(flags.iter().map(|flag| (*flag).to_string()));
        let mut nodes = Vec::new();
        for index in 1..=NODES {
            let folder = cluster.folder().join(format!("kured-{index}"));
            fs::create_dir_all(&folder)?;
            fs::write(folder.join("token"), token(&client).await?)?;
            fs::copy(cluster.pki.file("ca.crt"), folder.join("ca.crt"))?;
            let mut node = Node {
                cluster: cluster.clone(),
                index,
                flags: all.iter().map(|flag| flag.replace("{node}", &node_name(index))).collect(),
                folder,
                process: Mutex::default(),
                starts: AtomicU64::new(0),
                suspended: AtomicBool::new(false),
                down_seconds,
            };
            node.clear_markers();
            node.write_reboot_command()?;
            nodes.push(Arc::new(node));
        }
        Ok(Self { nodes, tasks: Vec::new() })
    }

    /// Starts and supervises one process per node. Must be called inside the hub.
    pub fn start(&mut self) -> Result<()> {
        for node in &self.nodes {
            // Discard the log of an earlier case.
            let log = node.cluster.run.log(&node.name());
            if log.exists() {
                fs::remove_file(&log).with_context(|| format!("cannot remove {}", log.display()))?;
            }
            node.start()?;
            let node = Arc::clone(node);
            let task = tokio::spawn(async move {
                if let Err(error) = node.supervise().await {
                    eprintln!("cluster: kured of {} is no longer supervised: {error:#}", node_name(node.index));
                }
            });
            self.tasks.push(task.abort_handle());
        }
        Ok(())
    }

    /// Waits until all pods of the DaemonSet are ready.
    pub async fn wait_pods(&self, client: &Client) -> Result<()> {
        wait::until(PODS, "kured's pods", || async {
            Ok((client.get(DAEMONSET).await?["status"]["numberReady"] == NODES).then_some(()))
        })
        .await
    }

    fn node(&self, name: &str) -> Result<&Arc<Node>> {
        Ok(&self.nodes[node_index(name)? - 1])
    }

    /// Creates or removes a node's sentinel file.
    pub fn set_reboot_required(&self, name: &str, required: bool) -> Result<()> {
        let path = self.node(name)?.sentinel();
        let done = if required { fs::write(&path, "") } else { fs::remove_file(&path) };
        done.with_context(|| format!("cannot change {}", path.display()))
    }

    /// Makes a node's reboot command fail.
    pub fn break_reboot(&self, name: &str) -> Result<()> {
        fs::write(self.node(name)?.folder.join("reboot"), "#!/bin/sh\nexit 1\n")?;
        Ok(())
    }

    /// Makes a node's reboot command succeed without any effect.
    pub fn ignore_reboot(&self, name: &str) -> Result<()> {
        fs::write(self.node(name)?.folder.join("reboot"), "#!/bin/sh\nexit 0\n")?;
        Ok(())
    }

    /// Restores a node's reboot command.
    pub fn restore_reboot(&self, name: &str) -> Result<()> {
        self.node(name)?.write_reboot_command()
    }

    /// Kills a node's kured and suspends restarts, or resumes restarts.
    pub fn set_suspended(&self, name: &str, suspended: bool) -> Result<()> {
        let node = self.node(name)?;
        node.suspended.store(suspended, Ordering::Relaxed);
        if suspended {
            node.kill();
        }
        Ok(())
    }

    /// Sends SIGKILL. The process is restarted 5 s later.
    pub fn kill(&self, name: &str) -> Result<()> {
        self.node(name)?.kill();
        Ok(())
    }

    /// How often a node's kured has been started.
    pub fn start_count(&self, name: &str) -> Result<u64> {
        Ok(self.node(name)?.starts.load(Ordering::Relaxed))
    }

    /// The combined log of a node's kured processes.
    pub fn log(&self, name: &str) -> Result<String> {
        let node = self.node(name)?;
        Ok(fs::read_to_string(node.cluster.run.log(&node.name())).unwrap_or_default())
    }
}

impl Drop for Kureds {
    fn drop(&mut self) {
        for task in &self.tasks {
            task.abort();
        }
        for node in &self.nodes {
            node.kill();
        }
    }
}

/// Converts a flag from the manifest. There is no kubelet to expand the node name variable.
fn flag_of(value: Value) -> String {
    value.as_str().unwrap_or_default().replace("$(KURED_NODE_ID)", "{node}")
}

async fn token(client: &Client) -> Result<String> {
    let path = format!("/api/v1/namespaces/{NAMESPACE}/serviceaccounts/{NAME}/token");
    let request = json!({ "apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest",
        "spec": { "expirationSeconds": 86400 } });
    let response = client.create(&path, &request).await?;
    response["status"]["token"].as_str().map(str::to_string).context("no token in the response")
}

/// Deletes kured's DaemonSet, account and RBAC.
pub async fn remove(client: &Client) -> Result<()> {
    client.delete(DAEMONSET, Some(&json!({ "propagationPolicy": "Background" }))).await?;
    for (path, _) in access(Form::Manifest, NAMESPACE) {
        client.delete(&format!("{path}/{NAME}"), None).await?;
    }
    Ok(())
}

impl Node {
    fn name(&self) -> String {
        format!("kured-{}", self.index)
    }

    fn sentinel(&self) -> PathBuf {
        self.folder.join("reboot-required")
    }

    fn reboot_marker(&self) -> PathBuf {
        self.folder.join("reboot-asked")
    }

    /// Removes the sentinel and the reboot marker of an earlier case.
    fn clear_markers(&mut self) {
        for path in [self.sentinel(), self.reboot_marker()] {
            fs::remove_file(path).ok();
        }
    }

    fn write_reboot_command(&self) -> Result<()> {
        use std::os::unix::fs::PermissionsExt as _;
        let path = self.folder.join("reboot");
        fs::write(&path, format!("#!/bin/sh\n: > {}\n", self.reboot_marker().display()))?;
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755))?;
        Ok(())
    }

    /// Starts the process with a clean environment.
    fn start(&self) -> Result<()> {
        let path = std::env::var("PATH").unwrap_or_default();
        let mut arguments = vec!["-i".to_string(), format!("PATH={path}")];
        arguments.push(format!("KUBERNETES_SERVICE_HOST={}", address(self.index)));
        arguments.push("KUBERNETES_SERVICE_PORT=6443".to_string());
        arguments.push(format!("KURED_NODE_ID={}", node_name(self.index)));
        arguments.push(self.cluster.binaries.built("fake-kured").display().to_string());
        // The last occurrence of a flag wins, so the paths below keep the process inside the test directory.
        arguments.extend(self.flags.iter().cloned());
        arguments.push(format!("--credentials={}", self.folder.display()));
        arguments.push(format!("--reboot-sentinel={}", self.sentinel().display()));
        arguments.push(format!("--reboot-command={}", self.folder.join("reboot").display()));
        let spec = Spec {
            name: self.name(),
            namespace: self.cluster.network.path(&format!("n{}", self.index)),
            hostname: None,
            program: "env".into(),
            arguments,
        };
        let process = Process::spawn(&spec, &self.cluster.run)?;
        self.starts.fetch_add(1, Ordering::Relaxed);
        *self.lock() = Some(process);
        Ok(())
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Option<Process>> {
        self.process.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn kill(&self) {
        if let Some(mut process) = self.lock().take() {
            process.kill();
        }
    }

    fn has_ended(&self) -> bool {
        self.lock().as_mut().is_none_or(|process| process.exited().is_some())
    }

    fn is_up(&self) -> bool {
        self.cluster.kubelets[self.index - 1].is_up()
    }

    async fn supervise(&self) -> Result<()> {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            if !self.is_up() {
                // The case took the node down.
                self.kill();
                fs::remove_file(self.sentinel()).ok();
                self.restart_after_boot().await?;
            } else if self.reboot_marker().exists() {
                tokio::time::sleep(SHUTDOWN_DELAY).await;
                self.kill();
                fs::remove_file(self.reboot_marker())?;
                // A real sentinel's directory does not survive a reboot.
                fs::remove_file(self.sentinel()).ok();
                self.cluster.reboot(&node_name(self.index), self.down_seconds).await?;
                self.restart_after_boot().await?;
            } else if self.has_ended() && !self.suspended.load(Ordering::Relaxed) {
                tokio::time::sleep(RESTART_DELAY).await;
                if self.is_up() {
                    self.start()?;
                }
            }
        }
    }

    /// Waits for the kubelet's port, then starts the next process.
    async fn restart_after_boot(&self) -> Result<()> {
        while TcpStream::connect((address(self.index), 10250)).await.is_err() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        tokio::time::sleep(START_DELAY).await;
        self.start()
    }
}

//! Runs `maint serve` on the test cluster. Replicas can be started, stopped, killed and frozen by name. Each has its
//! own service account, so that the audit log distinguishes them.

use std::collections::BTreeMap;
use std::fs;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;

use anyhow::{Context, Result, anyhow, bail, ensure};
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use super::audit::Log;
use super::client::WatchEvents;
use super::net::{HUB, NODES};
use super::process::{Process, Spec};
use super::wait::{self, Limit};
use super::webhooks::Webhooks;
use super::{Cluster, maint_settings as settings, objects};

/// maint's own namespace.
pub const NAMESPACE: &str = "maint";
/// The API path of Maintenances.
pub const MAINTENANCES: &str = "/apis/maint.dev/v1alpha1/maintenances";
/// The API path of MaintenanceReports.
pub const REPORTS: &str = "/apis/maint.dev/v1alpha1/maintenancereports";
/// The leader's Lease.
pub const LEASE: &str = "/apis/coordination.k8s.io/v1/namespaces/maint/leases/maint";
/// Two replicas, as in a real installation.
pub const REPLICAS: [&str; 2] = ["maint-a", "maint-b"];
/// The replicas' listen addresses in the hub.
pub const ADDRESSES: [SocketAddr; 2] =
    [SocketAddr::new(IpAddr::V4(HUB), 18_080), SocketAddr::new(IpAddr::V4(HUB), 18_081)];

/// Long enough for a subcommand that watches a run to its end.
const SUBCOMMAND: Limit = Limit::seconds("subcommand", 150);
/// Long enough for a Lease to expire and be acquired.
const REPLICA: Limit = Limit::seconds("replica-leads", 45);

/// maint on the cluster: its CRDs, accounts, settings and replicas. The replicas are killed on drop.
pub struct Maint {
    cluster: Arc<Cluster>,
    pub webhooks: Webhooks,
    config: PathBuf,
    /// The configuration without its top-level keys.
    tables: String,
    /// The default `monitor` setting, used unless the top-level keys set it.
    monitor: &'static str,
    kubeconfigs: BTreeMap<String, PathBuf>,
    replicas: BTreeMap<String, Process>,
    /// Flags of every replica.
    flags: Vec<String>,
}

impl Maint {
    /// Installs the CRDs, namespace, accounts and settings. `run` overrides keys of the `[run]` table.
    pub async fn install(cluster: &Arc<Cluster>, run: &[(&str, u64)]) -> Result<Self> {
        Self::install_with(cluster, run, "").await
    }

    /// Like `install`, with additional top-level settings.
    pub async fn install_with(cluster: &Arc<Cluster>, run: &[(&str, u64)], top: &str) -> Result<Self> {
        let mut maint = Self::settings(cluster, run, top, settings::NO_MONITOR).await?;
        maint.objects().await?;
        Ok(maint)
    }

    /// Writes only the settings, for a cluster on which `deploy/` was applied. Both replicas use the manifests' service
    /// account and probe account.
    pub async fn from_manifests(cluster: &Arc<Cluster>) -> Result<Self> {
        Self::from_manifests_with(cluster, "").await
    }

    /// Like `from_manifests`, with additional top-level settings.
    pub async fn from_manifests_with(cluster: &Arc<Cluster>, top: &str) -> Result<Self> {
        let mut maint = Self::settings(cluster, &[], top, settings::MONITOR).await?;
        for name in REPLICAS {
            maint.kubeconfigs.insert(name.to_string(), cluster.kubeconfig_for(NAMESPACE, "maint").await?);
        }
        maint.flags = ["--probe-account", "maint-probe"].map(String::from).to_vec();
        Ok(maint)
    }

    async fn settings(cluster: &Arc<Cluster>, run: &[(&str, u64)], top: &str, monitor: &'static str) -> Result<Self> {
        let webhooks = Webhooks::start().await?;
        let folder = cluster.folder().join("maint");
        fs::create_dir_all(&folder)?;
        let text = settings::tables(&folder, &webhooks, run)?;
        let config = folder.join("maint.toml");
        let maint = Self {
            cluster: cluster.clone(),
            webhooks,
            config,
            tables: text,
            monitor,
            kubeconfigs: BTreeMap::new(),
            replicas: BTreeMap::new(),
            flags: Vec::new(),
        };
        maint.write_settings(top)?;
        Ok(maint)
    }

    /// Rewrites the configuration with these top-level settings. Replicas read it at startup.
    pub fn write_settings(&self, top: &str) -> Result<()> {
        let monitor = if top.contains("monitor =") { "" } else { self.monitor };
        let text = format!("namespace = \"{NAMESPACE}\"\n{monitor}\n{top}\n{}", self.tables);
        fs::write(&self.config, text).with_context(|| format!("cannot write {}", self.config.display()))
    }

    /// Rewrites the configuration without its last table, the unreachable receiver.
    pub fn drop_dead_receiver(&mut self, top: &str) -> Result<()> {
        self.tables.truncate(self.tables.rfind("[[notify.webhook]]\nname = \"dead\"").context("no dead receiver")?);
        self.write_settings(top)
    }

    /// Changes a key of the `[run]` table and rewrites the configuration.
    pub fn set_run(&mut self, key: &str, seconds: u64, top: &str) -> Result<()> {
        let of_key = |line: &&str| line.split(" = ").next() == Some(key);
        let line = self.tables.lines().find(of_key).with_context(|| format!("no {key} in {}", self.tables))?;
        self.tables = self.tables.replace(line, &format!("{key} = {seconds}"));
        self.write_settings(top)
    }

    /// Installs maint and starts both replicas on the given API servers. The first becomes the leader.
    pub async fn up(cluster: &Arc<Cluster>, run: &[(&str, u64)], servers: [usize; 2]) -> Result<Self> {
        let mut maint = Self::install(cluster, run).await?;
        maint.start(REPLICAS[0], servers[0])?;
        maint.wait_leader(REPLICAS[0]).await?;
        maint.start(REPLICAS[1], servers[1])?;
        Ok(maint)
    }

    /// Creates an unheld Lease, which a replica acquires immediately. Without one, the first leader waits for a full
    /// Lease duration.
    pub async fn offer_lease(&self) -> Result<()> {
        let lease = json!({ "apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": { "name": "maint" },
            "spec": { "holderIdentity": "", "leaseDurationSeconds": 1, "leaseTransitions": 0 } });
        self.cluster.any_client().await?.ensure(LEASE.trim_end_matches("/maint"), &lease).await
    }

    async fn objects(&mut self) -> Result<()> {
        let client = self.cluster.any_client().await?;
        for crd in maint_core::api::crds()? {
            objects::create_crd(&client, &crd).await?;
        }
        wait_served(&self.cluster).await?;
        let namespace = json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": NAMESPACE } });
        client.ensure("/api/v1/namespaces", &namespace).await?;
        self.offer_lease().await?;
        let mut subjects = Vec::new();
        for name in REPLICAS {
            let account = json!({ "apiVersion": "v1", "kind": "ServiceAccount", "metadata": { "name": name } });
            client.ensure(&format!("/api/v1/namespaces/{NAMESPACE}/serviceaccounts"), &account).await?;
            subjects.push(json!({ "kind": "ServiceAccount", "name": name, "namespace": NAMESPACE }));
            self.kubeconfigs.insert(name.to_string(), self.cluster.kubeconfig_for(NAMESPACE, name).await?);
        }
        let binding = json!({
            "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRoleBinding", "metadata": { "name": "maint-replicas" },
            "roleRef": { "apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin" },
            "subjects": subjects,
        });
        client.ensure("/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", &binding).await
    }
}

/// Replica control.
impl Maint {
    /// Starts a replica that uses API server `server`. Its log file is appended to.
    pub fn start(&mut self, name: &str, server: usize) -> Result<()> {
        let index = REPLICAS.iter().position(|replica| *replica == name).context("no such replica")?;
        let kubeconfig = self.kubeconfigs.get(name).context("it has no kubeconfig")?;
        let mut arguments: Vec<String> = ["-v", "serve", "--listen"].map(String::from).to_vec();
        arguments.push(ADDRESSES[index].to_string());
        for (flag, value) in [
            ("--pod-name", name.to_string()),
            ("--kubeconfig", kubeconfig.display().to_string()),
            ("--context", format!("server-{server}")),
            ("--config", self.config.display().to_string()),
        ] {
            arguments.extend([flag.to_string(), value]);
        }
        arguments.extend(self.flags.iter().cloned());
        let spec = Spec {
            name: name.to_string(),
            namespace: self.cluster.hub_path(),
            hostname: None,
            program: self.cluster.maint_binary(),
            arguments,
        };
        self.replicas.insert(name.to_string(), Process::spawn(&spec, &self.cluster.run)?);
        Ok(())
    }

    /// Puts a link between API server 1 and a replica that has not started yet.
    pub async fn slow_link(&mut self, name: &str) -> Result<super::slow_link::SlowLink> {
        super::slow_link::SlowLink::insert(self.kubeconfigs.get_mut(name).context("it has no kubeconfig")?).await
    }

    /// Sends SIGTERM, then SIGKILL if needed.
    pub fn stop(&mut self, name: &str) {
        if let Some(mut process) = self.replicas.remove(name) {
            process.stop();
        }
    }

    /// SIGKILL.
    pub fn kill(&mut self, name: &str) {
        if let Some(mut process) = self.replicas.remove(name) {
            process.kill();
        }
    }

    /// Kills the leader and clears its Lease, to avoid waiting for the expiry. Returns its name and term.
    pub async fn kill_leader(&mut self) -> Result<(String, i64)> {
        let (leader, term) = self.leader().await?.context("no leader")?;
        self.kill(&leader);
        self.free_lease().await?;
        Ok((leader, term))
    }

    /// Spares the next leader the wait for the Lease of one that was killed.
    pub async fn free_lease(&self) -> Result<()> {
        let free = json!({ "spec": { "holderIdentity": null } });
        self.cluster.any_client().await?.merge(LEASE, &free).await.map(drop)
    }

    /// Watches the Maintenances, because some phases are shorter than the interval of a poll.
    pub async fn watch_runs(&self) -> Result<WatchEvents> {
        self.cluster.client(1).await?.watch(&format!("{MAINTENANCES}?watch=true")).await
    }

    /// Kills the leader as soon as the watch shows a run in this phase, and checks that the run is still in it. Returns
    /// the leader and its term.
    pub async fn kill_leader_in(&mut self, phase: &str, runs: &mut WatchEvents, limit: Limit) -> Result<(String, i64)> {
        let name =
            tokio::time::timeout(limit.duration, next_in_phase(runs, phase)).await.context(phase.to_owned())??;
        for replica in REPLICAS {
            self.freeze(replica, true);
        }
        let (leader, term) = self.leader().await?.context("no leader")?;
        self.kill(&leader);
        let run = self.get_run(&name).await?;
        self.freeze(Self::other(&leader), false);
        ensure!(run["status"]["phase"] == phase, "killed too late for {phase}: {}", describe_run(&run));
        Ok((leader, term))
    }

    /// Freezes or resumes a replica.
    pub fn freeze(&self, name: &str, frozen: bool) {
        if let Some(process) = self.replicas.get(name) {
            process.signal(if frozen { Signal::SIGSTOP } else { Signal::SIGCONT });
        }
    }

    /// The process id of a replica that was started.
    pub fn id(&self, name: &str) -> Option<u32> {
        self.replicas.get(name).map(Process::id)
    }

    /// Whether a replica has exited.
    pub fn has_exited(&mut self, name: &str) -> bool {
        self.replicas.get_mut(name).is_none_or(|process| process.exited().is_some())
    }

    /// The user of a replica in the audit log.
    pub fn user(name: &str) -> String {
        format!("system:serviceaccount:{NAMESPACE}:{name}")
    }

    /// The other replica.
    pub fn other(name: &str) -> &'static str {
        if name == REPLICAS[0] { REPLICAS[1] } else { REPLICAS[0] }
    }

    /// The API requests of both replicas since a mark.
    pub fn log_since(&self, mark: &str) -> Result<Log> {
        let log = self.cluster.audit_since(mark)?;
        let users = REPLICAS.map(Self::user);
        Ok(Log(log.0.into_iter().filter(|entry| users.contains(&entry.user)).collect()))
    }

    /// The name and term of the Lease holder.
    pub async fn leader(&self) -> Result<Option<(String, i64)>> {
        let Some(lease) = self.cluster.any_client().await?.find(LEASE).await? else { return Ok(None) };
        let holder = lease["spec"]["holderIdentity"].as_str().and_then(|holder| holder.split_once('_'));
        let term = lease["spec"]["leaseTransitions"].as_i64().unwrap_or(0);
        Ok(holder.map(|(name, _)| (name.to_string(), term)))
    }

    /// Waits until a replica leads.
    pub async fn wait_leader(&self, name: &str) -> Result<i64> {
        wait::until(REPLICA, format!("{name} to lead"), || async {
            match self.leader().await? {
                Some((holder, term)) if holder == name => Ok(Some(term)),
                other => Err(anyhow!("{other:?}")),
            }
        })
        .await
    }
}

/// The name of the next Maintenance that the watch shows in this phase.
async fn next_in_phase(runs: &mut WatchEvents, phase: &str) -> Result<String> {
    while let Some(event) = runs.next().await? {
        if event["object"]["status"]["phase"] == phase {
            return Ok(event["object"]["metadata"]["name"].as_str().context("no name")?.to_owned());
        }
    }
    bail!("the watch ended before phase {phase}")
}

/// The CLI.
impl Maint {
    /// Builds a maint command that uses API server `server`.
    pub fn command(&self, server: usize, args: &[&str]) -> Result<Command> {
        self.command_as(&self.cluster.kubeconfig_path(), server, args)
    }

    /// Like `command`, with the given kubeconfig.
    pub fn command_as(&self, kubeconfig: &Path, server: usize, args: &[&str]) -> Result<Command> {
        let mut command = Command::new(self.cluster.maint_binary());
        // Without these, maint has no cache directory.
        command.env_remove("HOME").env_remove("XDG_CACHE_HOME");
        command.arg("--kubeconfig").arg(kubeconfig).arg("--context").arg(format!("server-{server}"));
        command.arg("--config").arg(&self.config).args(args).stdin(Stdio::null());
        Ok(command)
    }

    /// The command with these arguments as the output of `cli` suggests it.
    pub fn suggested(&self, server: usize, args: &str) -> String {
        let kubeconfig = self.cluster.kubeconfig_path();
        let (kubeconfig, config) = (kubeconfig.display(), self.config.display());
        format!("maint --context server-{server} --kubeconfig {kubeconfig} --config {config} {args}")
    }

    /// Runs a subcommand, checks its exit code, and returns its stdout and stderr.
    pub async fn cli(&self, server: usize, args: &[&str], code: i32) -> Result<String> {
        self.cli_as(&self.cluster.kubeconfig_path(), server, args, code).await
    }

    /// Like `cli`, with the given kubeconfig.
    pub async fn cli_as(&self, kubeconfig: &Path, server: usize, args: &[&str], code: i32) -> Result<String> {
        let output = self.cluster.run_in_hub(self.command_as(kubeconfig, server, args)?, SUBCOMMAND).await?;
        let text = [output.stdout, output.stderr].map(|text| String::from_utf8_lossy(&text).into_owned()).join("");
        ensure!(
            output.status.code() == Some(code),
            "maint {args:?} ended with {}, expected {code}: {text}",
            output.status
        );
        Ok(text)
    }

    /// Waits until exactly one Maintenance exists and returns its name.
    pub async fn only_run(&self) -> Result<String> {
        wait::until(wait::SHORT, "a Maintenance", || async {
            let maintenances = self.cluster.any_client().await?.list(MAINTENANCES).await?;
            ensure!(maintenances.len() == 1, "expected 1 Maintenance, found {}", maintenances.len());
            Ok(maintenances[0]["metadata"]["name"].as_str().map(String::from))
        })
        .await
    }
}

/// Maintenance objects.
impl Maint {
    /// Creates a manual Maintenance. `spec` overrides its fields.
    pub async fn create_run(&self, name: &str, node: &str, scope: &str, action: &str, spec: Value) -> Result<()> {
        let mut body = json!({
            "apiVersion": "maint.dev/v1alpha1", "kind": "Maintenance", "metadata": { "name": name },
            "spec": { "nodeName": node, "scope": scope, "action": action, "trigger": "manual",
                "requestedBy": "a case", "reason": "to see what happens" },
        });
        for (key, value) in spec.as_object().into_iter().flatten() {
            body["spec"][key] = value.clone();
        }
        self.cluster.any_client().await?.create(MAINTENANCES, &body).await.map(drop)
    }

    /// Gets a Maintenance.
    pub async fn get_run(&self, name: &str) -> Result<Value> {
        self.cluster.any_client().await?.get(&format!("{MAINTENANCES}/{name}")).await
    }

    /// Waits until a run reaches a phase. Fails early if it ends in another.
    pub async fn wait_phase(&self, name: &str, phase: &str, limit: Limit) -> Result<Value> {
        let is_finished = |maintenance: &Value| {
            matches!(maintenance["status"]["phase"].as_str(), Some("Succeeded" | "Failed" | "Cancelled"))
        };
        let reached = |maintenance: &Value| maintenance["status"]["phase"] == phase;
        let maintenance =
            self.wait_run(name, phase, limit, |maintenance| reached(maintenance) || is_finished(maintenance)).await?;
        ensure!(reached(&maintenance), "expected phase {phase}: {}", describe_run(&maintenance));
        Ok(maintenance)
    }

    /// Waits for a condition on a Maintenance. A timeout error includes its status.
    pub async fn wait_run(
        &self,
        name: &str,
        what: &str,
        limit: Limit,
        condition: impl Fn(&Value) -> bool,
    ) -> Result<Value> {
        wait::until(limit, format!("{what} of Maintenance {name}"), || async {
            let maintenance = self.get_run(name).await?;
            if condition(&maintenance) { Ok(Some(maintenance)) } else { Err(anyhow!("{}", describe_run(&maintenance))) }
        })
        .await
    }

    /// Waits until both receivers have a run's notifications, and checks their kinds and order.
    pub async fn wait_notified(&self, name: &str, kinds: &[&str]) -> Result<()> {
        wait::until(wait::SHORT, format!("the notifications {kinds:?} of {name}"), || async {
            let (json, texts) = (self.webhooks.kinds(name), self.webhooks.texts());
            ensure!(json == kinds && texts.len() >= kinds.len(), "JSON {json:?}, Slack {texts:?}");
            Ok(Some(()))
        })
        .await
    }
}

/// Waits until each API server serves maint's kinds. Each initializes their storage independently.
pub async fn wait_served(cluster: &Cluster) -> Result<()> {
    for i in 1..=NODES {
        let server = cluster.client(i).await?;
        for path in [MAINTENANCES, REPORTS] {
            wait::until(wait::CONTROLLERS, format!("{path} at API server {i}"), || async {
                server.get(path).await.map(Some)
            })
            .await?;
        }
    }
    Ok(())
}

/// Formats a run's phase, message, timeline and findings.
pub fn describe_run(maintenance: &Value) -> String {
    let status = &maintenance["status"];
    let text = |value: &Value| value.as_str().unwrap_or("").to_string();
    let mut lines = vec![format!(
        "{} {} {}: {}",
        text(&maintenance["metadata"]["name"]),
        text(&status["phase"]),
        text(&status["outcome"]),
        text(&status["message"])
    )];
    for entry in status["timeline"].as_array().into_iter().flatten() {
        lines.push(format!("  {} {:<12} {}", text(&entry["at"]), text(&entry["phase"]), text(&entry["message"])));
    }
    for finding in status["findings"].as_array().into_iter().flatten() {
        lines.push(format!(
            "  finding {} {} {}: {}",
            text(&finding["gate"]),
            text(&finding["status"]),
            text(&finding["reason"]),
            text(&finding["message"])
        ));
    }
    lines.join("\n")
}

//! Shared by the subcommands that work with a cluster: the connection, Maintenance lookups and error messages.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::anyhow;
use kube::api::GetParams;
use maint_core::api::v1alpha1::{Maintenance, MaintenanceReport};
use maint_core::api::{CRD_REMEDY, Phase, SourceId, UnknownName, names};
use maint_core::config::Settings;
use maint_core::facts::{Facts, FailureKind, Fields, Item, Lease, Node, Observation, Source as _};
use maint_core::jiff::Timestamp;
use maint_core::setup::rbac::{Account, RuleTarget, permissions};
use maint_core::state::installation::Installation;
use maint_core::{code, command, const_code};
use maint_engine::client::{Exchange, REJECTED_CREDENTIALS_REMEDY, api, send_with_retries};
use maint_engine::controller::{KubeMaintenances, KubeWatches, MaintenanceChanges, MaintenanceStore as _};
use maint_engine::execute::{KubeReports, ReportList, WriteError};
use maint_engine::observe::{History, KubeReader, Observer, was_unauthorized};
use maint_engine::ports::{Observe as _, Wanted};
use maint_engine::probe::ProbeServers;
use maint_engine::request::{Requests, Shutdowns, Stops};
use maint_engine::runtime::{Clock, Rng};

use super::live::observe_when_ready;
use super::{Common, Exit, Failure, terminal};

/// How many of the newest runs are searched for a node's latest run, or for a similar name.
const MAX_SEARCHED: usize = 500;
/// The timeout for reading the leader's Lease.
const LEASE_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum size of the Lease in bytes.
const LEASE_BYTES: usize = 256 * 1024;
/// The hint for an API server that responds with errors.
const UNHEALTHY_SERVER_HINT: &str =
    concat!("check the API server with ", const_code!("kubectl get --raw '/readyz?verbose'"), ", then try again");
const MAX_NAMES_IN_ERROR: usize = 10;

/// An RBAC permission that a call needs, for the error that reports it as missing.
#[derive(Debug, Clone, Copy)]
pub struct Permission {
    /// `create`, `patch` ...
    pub verb: &'static str,
    /// `maintenances.maint.dev`, `nodes` ...
    pub resource: &'static str,
}

impl Permission {
    /// Read Maintenances.
    pub const READ: Self = Self { verb: "list", resource: "maintenances.maint.dev" };
    /// Request a run.
    pub const CREATE: Self = Self { verb: "create", resource: "maintenances.maint.dev" };
    /// Send a command to a run.
    pub const COMMAND: Self = Self { verb: "patch", resource: "maintenances.maint.dev" };
    /// Halt maintenance.
    pub const HALT: Self = Self { verb: "patch", resource: "configmaps" };
    /// Put a node on hold.
    pub const HOLD: Self = Self { verb: "patch", resource: "nodes" };
    /// Read reports.
    pub const REPORTS: Self = Self { verb: "list", resource: "maintenancereports.maint.dev" };
    /// Accept a post-check.
    pub const ACCEPT: Self = Self { verb: "patch", resource: "maintenancereports.maint.dev" };
    /// Remove a holder from kured's lock.
    pub const LOCK: Self = Self { verb: "patch", resource: "daemonsets.apps" };
    /// Read kured's DaemonSet.
    pub const DAEMON_SETS: Self = Self { verb: "list", resource: "daemonsets.apps" };
    /// End a shutdown.
    pub const START: Self =
        Self { verb: "delete", resource: "validatingadmissionpolicybindings.admissionregistration.k8s.io" };
    /// Read nodes.
    pub const NODES: Self = Self { verb: "list", resource: "nodes" };

    /// The user roles that grant this permission.
    fn roles(self) -> Vec<&'static str> {
        let user_roles = Account::ALL.iter().copied().filter(|account| !account.is_service_account());
        user_roles.filter(|account| self.is_granted_to(*account)).map(Account::name).collect()
    }

    fn is_granted_to(self, account: Account) -> bool {
        permissions().iter().any(|grant| {
            let RuleTarget::Resource { group, resource: kind, .. } = grant.target else { return false };
            let name = if group.is_empty() { kind.to_owned() } else { format!("{kind}.{group}") };
            grant.account == account && name == self.resource && grant.verbs.contains(&self.verb)
        })
    }
}

/// A connection to a cluster.
pub struct Session {
    /// The settings of [`Session::installation`].
    pub settings: Settings,
    /// maint's installation, the leader's version and where the settings come from.
    pub installation: Installation,
    /// The clock.
    pub clock: Clock,
    /// Generates name suffixes.
    pub rng: Rng,
    /// Sends operator writes.
    pub requests: Requests,
    /// Reads Maintenances.
    pub maintenances: KubeMaintenances,
    client: kube::Client,
    observer: Observer,
}

impl Session {
    /// Connects to the cluster.
    /// Fails if the configuration is invalid or the cluster is unreachable. The message ends with a hint.
    pub async fn open(common: &Common) -> anyhow::Result<Self> {
        let connection = common.connection().await?;
        let (installation, servers) = (connection.installation.clone(), connection.probe_servers());
        Ok(Self::new(installation, connection.clock.clone(), Rng::from_os(), servers, connection.client.clone()))
    }

    /// Like [`Session::open`], for a subcommand that writes.
    /// Also fails if the user named a namespace other than the installation's.
    pub async fn open_for_writes(common: &Common) -> anyhow::Result<Self> {
        let session = Self::open(common).await?;
        match session.installation.wrong_namespace() {
            None => Ok(session),
            Some(why) => Err(Failure::usage(format!(
                "{why}; nothing was changed\n  hint: omit -n, or correct `namespace` in the configuration file"
            ))
            .into()),
        }
    }

    /// Creates a session from a connected client.
    pub fn new(
        installation: Installation,
        clock: Clock,
        rng: Rng,
        servers: impl Into<ProbeServers>,
        client: kube::Client,
    ) -> Self {
        let settings = installation.settings.clone();
        let reader = KubeReader::new(client.clone(), clock.clone());
        Self {
            rng,
            requests: Requests::new(client.clone(), clock.clone(), settings.namespace.clone()),
            maintenances: KubeMaintenances::new(client.clone(), clock.clone()),
            observer: Observer::new(reader, servers.into(), Arc::new(settings.clone()), clock.clone())
                .with_results(installation.query_results()),
            settings,
            installation,
            clock,
            client,
        }
    }

    /// Uses a history that outlives the session.
    #[must_use]
    pub fn with_history(self, history: Arc<History>) -> Self {
        Self { observer: self.observer.with_history(history), ..self }
    }

    /// What the session remembers of a long history.
    pub fn history(&self) -> &History {
        self.observer.history()
    }

    /// Stops runs.
    pub const fn stops(&self) -> Stops<'_> {
        Stops { requests: &self.requests, maintenances: &self.maintenances }
    }

    /// Shuts the cluster down and starts it.
    pub const fn shutdowns(&self) -> Shutdowns<'_> {
        Shutdowns { stops: self.stops(), observe: &self.observer, settings: &self.settings }
    }

    /// Watches one Maintenance.
    pub fn changes_of(&self, name: &str) -> MaintenanceChanges {
        KubeWatches::new(self.client.clone()).changes_of(name)
    }

    /// The current time, truncated to seconds as in a Maintenance.
    pub fn now(&self) -> Timestamp {
        let now = self.clock.now();
        Timestamp::from_second(now.as_second()).unwrap_or(now)
    }

    /// Describes the cluster, for messages.
    pub fn source(&self) -> String {
        self.observer.source()
    }

    /// The cluster's name, if it has one, and its source.
    pub fn cluster(&self) -> String {
        let name = self.settings.cluster_name.as_ref().map_or_default(|name| format!("{name}, "));
        format!("{name}{}", self.source())
    }

    /// The settings with which the leader acts, if it has published them, and otherwise the session's.
    pub fn leader_settings(&self) -> &Settings {
        self.installation.published.as_ref().map_or(&self.settings, |published| &published.settings)
    }

    /// The node of the leader's pod, if the Lease and the facts' own pods show it.
    pub async fn leader_node(&self, facts: &Facts) -> Option<String> {
        facts.leader_node(self.lease().await.known()?, &self.settings, self.now()).map(str::to_owned)
    }

    /// Reads the current state of the given sources.
    pub async fn facts(&self, sources: &[SourceId]) -> Facts {
        self.observer
            .observe(&Wanted { sources: sources.iter().copied().collect(), target: None, all_paths: false })
            .await
    }

    /// Reads the sources for a preview of a node. If `waits`, also waits for a probe that is not ready yet.
    pub async fn facts_about(&self, node: &str, sources: BTreeSet<SourceId>, waits: bool) -> Facts {
        let wanted = Wanted { sources, target: Some(node.to_owned()), all_paths: false };
        if waits {
            observe_when_ready(&self.observer, &self.clock, &wanted).await
        } else {
            Box::pin(self.observer.observe(&wanted)).await
        }
    }

    /// Reads one node.
    /// Fails if the node does not exist (a usage error that suggests the nearest name), is malformed, or cannot be
    /// read.
    pub async fn node(&self, name: &str) -> anyhow::Result<Node> {
        let facts = self.facts(&[SourceId::Nodes]).await;
        let mut known = Vec::new();
        for item in node_items(&facts)? {
            match item {
                Item::Valid(node) if node.metadata.name == name => return Ok(node.clone()),
                Item::Malformed(malformed) if malformed.object.is_named(name) => {
                    return Err(Failure { exit: Exit::Unknown, text: malformed.to_string() }.into());
                }
                Item::Valid(node) => known.push(node.metadata.name.clone()),
                Item::Malformed(_) => {}
            }
        }
        Err(Failure::usage(UnknownName::new("node", name, known).to_string()).into())
    }

    /// Reads the leader's Lease. The result is `Absent` if it does not exist.
    pub async fn lease(&self) -> Observation<Lease> {
        let at = self.clock.now();
        let failed = |kind, detail| Observation::Failed { kind, detail, at };
        let request =
            api::of_source(&Lease::SPEC, Some(&self.settings.namespace)).get(names::LEASE, &GetParams::default());
        let exchange = send_with_retries(&self.client, &self.clock, request, &[], LEASE_TIMEOUT, LEASE_BYTES).await;
        let (code, body) = match exchange {
            Exchange::Complete { head, body, truncated: false } => (head.status.as_u16(), body),
            Exchange::Complete { .. } => {
                return failed(FailureKind::Server, "the Lease is larger than 256 KiB".to_owned());
            }
            Exchange::Interrupted { failure, .. } | Exchange::Failed(failure) => {
                return failed(FailureKind::Transport, failure.detail);
            }
            Exchange::TimedOut(limit) => {
                return failed(FailureKind::Timeout, format!("no response within {}s", limit.as_secs()));
            }
        };
        let document: serde_json::Value = match serde_json::from_slice(&body) {
            Ok(document) => document,
            Err(error) => return failed(FailureKind::Server, format!("HTTP {code}: {error}")),
        };
        let message = || document.get("message").and_then(serde_json::Value::as_str).unwrap_or("no message").to_owned();
        match code {
            200 => match Fields::root("Lease", &document).and_then(|root| Lease::decode(&root)) {
                Ok(value) => Observation::Known { value, at },
                Err(malformed) => failed(FailureKind::Server, malformed.to_string()),
            },
            // Only a Status means that the Lease is absent. Any other 404 does not come from an API server.
            404 if document.get("kind").and_then(serde_json::Value::as_str) == Some("Status") => {
                Observation::Absent { at }
            }
            401 | 403 => failed(FailureKind::Forbidden, message()),
            _ => failed(FailureKind::Server, format!("HTTP {code}: {}", message())),
        }
    }

    /// Lists the unfinished Maintenances.
    /// Fails if they cannot be read. If the CRDs are missing, the message shows how to install them.
    pub async fn unfinished(&self) -> anyhow::Result<Vec<Maintenance>> {
        self.maintenances.unfinished().await.map_err(|error| explain(error, Permission::READ))
    }

    /// Lists the newest Maintenances, optionally of one node.
    ///
    /// # Errors
    /// See [`Session::unfinished`].
    pub async fn newest(&self, node: Option<&str>, limit: usize) -> anyhow::Result<Newest> {
        let selector = node.filter(|node| is_plain_name(node)).map(|node| format!("spec.nodeName={node}"));
        let (mut runs, mut left_out) = (Vec::<Maintenance>::new(), 0);
        let listed = self
            .maintenances
            .visit(selector.as_deref(), &mut |page: Vec<Maintenance>| {
                runs.extend(page.into_iter().filter(|run| node.is_none_or(|node| run.spec.node_name == node)));
                runs.sort_by(|one, other| (other.created(), one.name()).cmp(&(one.created(), other.name())));
                left_out += runs.len().saturating_sub(limit);
                runs.truncate(limit);
            })
            .await;
        Ok(Newest { runs, left_out, malformed: listed.map_err(|error| explain(error, Permission::READ))? })
    }

    /// Lists the reports. Of a long list, only the current and the wanted ones are kept.
    ///
    /// # Errors
    /// See [`Session::unfinished`].
    pub async fn reports(&self, is_wanted: &(dyn Fn(&MaintenanceReport) -> bool + Sync)) -> anyhow::Result<ReportList> {
        let reports = KubeReports::new(self.client.clone(), self.clock.clone());
        reports.read(is_wanted).await.map_err(|error| explain(error, Permission::REPORTS))
    }

    /// Lists a node's unfinished Maintenances.
    ///
    /// # Errors
    /// See [`Session::unfinished`].
    pub async fn active_of(&self, node: &str) -> anyhow::Result<Vec<Maintenance>> {
        let mut maintenances = self.unfinished().await?;
        maintenances.retain(|maintenance| maintenance.spec.node_name == node && !maintenance.phase().is_terminal());
        Ok(maintenances)
    }

    /// Reads a Maintenance by its name or its node's. A node stands for its run in flight, otherwise for its pending
    /// request, otherwise for its latest run.
    /// Fails if it does not exist (a usage error that suggests the nearest name) or cannot be read.
    pub async fn maintenance(&self, name: &str) -> anyhow::Result<Maintenance> {
        if let Some(run) = self.maintenances.get(name).await.map_err(|error| explain(error, Permission::READ))? {
            return Ok(run);
        }
        // A missing CRD also returns 404. Listing distinguishes the two cases.
        let mut maintenances = self.active_of(name).await?;
        maintenances.sort_by_key(|run| std::cmp::Reverse(run.created()));
        if maintenances.is_empty() {
            maintenances = self.newest(Some(name), MAX_SEARCHED).await?.runs;
        }
        if let Some(run) = maintenances.iter().min_by_key(|run| precedence(run)) {
            return Ok(run.clone());
        }
        if self.node(name).await.is_ok() {
            return Err(
                Failure::usage(format!("node {name} has no runs\n  hint: {}", command!("maint history"))).into()
            );
        }
        let maintenances = self.newest(None, MAX_SEARCHED).await?.runs;
        let mut unknown = UnknownName::new(
            "run",
            name,
            maintenances.iter().map(|maintenance| maintenance.name().to_owned()).collect(),
        );
        unknown.known.truncate(MAX_NAMES_IN_ERROR);
        if unknown.known.is_empty() {
            return Err(Failure::usage(format!("unknown run `{name}`; there are no runs")).into());
        }
        Err(Failure::usage(unknown.to_string()).into())
    }

    /// Like [`Self::maintenance`], but a node's run that keeps other nodes waiting comes before a later request.
    pub async fn run_to_accept(&self, name: &str) -> anyhow::Result<Maintenance> {
        let run = self.maintenance(name).await?;
        if run.name() == name || run.phase().is_in_flight() || !run.unrecovered().is_empty() {
            return Ok(run);
        }

        let mut runs = self.newest(Some(name), MAX_SEARCHED).await?.runs;
        let position = runs.iter().position(|earlier| !earlier.unrecovered().is_empty());
        let position = position.or_else(|| runs.iter().position(Maintenance::has_unaccepted_kernel));
        Ok(position.map_or(run, |position| runs.swap_remove(position)))
    }

    /// The node's latest run, if that has failed and this request has followed it.
    ///
    /// # Errors
    /// See [`Session::unfinished`].
    pub async fn failed_before(&self, request: &Maintenance) -> anyhow::Result<Option<Maintenance>> {
        let runs = self.newest(Some(&request.spec.node_name), MAX_SEARCHED).await?.runs;
        let latest = runs.into_iter().find(|run| matches!(run.phase(), Phase::Failed | Phase::Succeeded));
        Ok(latest.filter(|run| run.phase() == Phase::Failed))
    }
}

/// The sort key of the runs for which a node's name can stand. The lowest is chosen.
fn precedence(run: &Maintenance) -> (bool, bool, bool) {
    let phase = run.phase();
    (!phase.is_in_flight(), phase.is_terminal(), run.spec.superseded_by.is_some())
}

/// Whether a text can be a node's name. Any other text would change a field selector.
fn is_plain_name(name: &str) -> bool {
    name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-".contains(&byte))
}

/// The result of [`Session::newest`].
pub struct Newest {
    /// The Maintenances, newest first.
    pub runs: Vec<Maintenance>,
    /// The number of older ones.
    pub left_out: usize,
    /// The errors for those that cannot be parsed.
    pub malformed: Vec<String>,
}

/// The nodes of the facts.
/// Fails if they could not be read.
pub fn node_items(facts: &Facts) -> anyhow::Result<&[Item<Node>]> {
    match &facts.nodes {
        Observation::Known { value, .. } => Ok(value),
        Observation::Failed { kind: FailureKind::Forbidden, detail, .. } => Err(forbidden(Permission::NODES, detail)),
        Observation::Failed { kind, detail, .. } => {
            let text = format!("cannot list nodes ({kind}): {detail}\n  hint: {UNHEALTHY_SERVER_HINT}");
            Err(Failure { exit: Exit::Unknown, text }.into())
        }
        _ => Err(anyhow!("cannot list nodes")),
    }
}

/// `worker2-x7k2m (Draining)`
pub fn name_and_phase(maintenance: &Maintenance) -> String {
    format!("{} ({})", maintenance.name(), maintenance.phase())
}

/// Turns a failed call into an error message with a hint. Callers handle missing objects, so `NotFound` here means that
/// the CRD is missing.
pub fn explain(error: WriteError, permission: Permission) -> anyhow::Error {
    match error {
        WriteError::NotFound(_) => {
            anyhow!("maint's CRDs are not installed in this cluster\n  hint: {CRD_REMEDY}")
        }
        WriteError::Unauthorized(detail) => unauthorized(&detail),
        WriteError::Forbidden(detail) => forbidden(permission, &detail),
        WriteError::Conflict(detail) => {
            let text = format!(
                "conflict with another write: {detail}\n  hint: check {}, then try again",
                code!("maint status")
            );
            Failure { exit: Exit::Conflict, text }.into()
        }
        error @ (WriteError::TimedOut { .. } | WriteError::Transport(_)) => {
            anyhow!("{error}\n  hint: check with {} whether the request took effect", code!("maint status"))
        }
        error @ WriteError::Malformed { .. } => {
            anyhow!(
                "{error}\n  hint: inspect it with {}, and use a maint version at least as new as the leader's",
                code!("kubectl get {}", permission.resource)
            )
        }
        error @ (WriteError::NotRead(_) | WriteError::Server(_)) => anyhow!("{error}\n  hint: {UNHEALTHY_SERVER_HINT}"),
        error => anyhow!("{error}"),
    }
}

fn unauthorized(detail: &str) -> anyhow::Error {
    anyhow!("the API server rejected your credentials: {detail}\n  hint: {REJECTED_CREDENTIALS_REMEDY}")
}

/// The error for a missing permission. It names the maint roles that grant it.
pub fn forbidden(permission: Permission, detail: &str) -> anyhow::Error {
    let Permission { verb, resource } = permission;
    if was_unauthorized(detail) {
        return unauthorized(detail);
    }
    let hint = match permission.roles().as_slice() {
        [] => "no maint role grants it to users, because it allows root access to every node; ask a cluster \
             administrator"
            .to_owned(),
        roles => format!("it is granted by {} (see runbooks/guide/security.md)", roles.join(" or ")),
    };
    anyhow!(
        "you do not have permission to {verb} {resource}: {detail}\n  hint: {hint}; check with {}",
        code!("kubectl auth can-i {verb} {resource}")
    )
}

/// Warns about objects that were skipped because they are malformed, so that they are not mistaken for absent.
pub fn warn_skipped(malformed: &[String]) -> std::io::Result<()> {
    malformed.iter().try_for_each(|why| terminal::stderr(format!("warning: skipped a malformed object: {why}")))
}

/// The error for a command that conflicts with the current state (exit code 6).
pub fn conflict(text: impl Into<String>) -> anyhow::Error {
    Failure { exit: Exit::Conflict, text: text.into() }.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_name_the_roles_that_grant_a_permission() {
        let all = vec!["maint-viewer", "maint-checker", "maint-operator"];
        let operator = vec!["maint-operator"];
        let rows = [
            (Permission::READ, &all),
            (Permission::REPORTS, &all),
            (Permission::NODES, &all),
            (Permission::DAEMON_SETS, &all),
            (Permission::CREATE, &operator),
            (Permission::COMMAND, &operator),
            (Permission::HALT, &operator),
            (Permission::HOLD, &operator),
            (Permission::LOCK, &vec![]),
        ];
        for (permission, expected) in rows {
            assert_eq!(&permission.roles(), expected, "{permission:?}");
        }
        let text = forbidden(Permission::LOCK, "no").to_string();
        assert!(text.contains("no maint role grants it to users"), "{text}");
        let text = forbidden(Permission::READ, "HTTP 401: Unauthorized").to_string();
        assert!(text.starts_with("the API server rejected your credentials: "), "{text}");
        assert!(text.ends_with(REJECTED_CREDENTIALS_REMEDY), "{text}");
    }

    #[test]
    fn errors_have_a_hint_and_an_exit_code() {
        let limit = Duration::from_secs(8);
        let rows: [(&str, WriteError, Option<Exit>, &str); 8] = [
            ("expired", WriteError::Unauthorized("u".into()), None, "rejected your credentials: u\n"),
            ("an odd name", WriteError::Forbidden("user Unauthorized".into()), None, "do not have permission"),
            ("malformed", WriteError::Malformed { name: "a".into(), problem: "p".into() }, None, "p\n  hint: inspect"),
            ("no CRD", WriteError::NotFound("n".into()), None, CRD_REMEDY),
            ("forbidden", WriteError::Forbidden("d".into()), None, "permission to create maintenances.maint.dev: d\n"),
            ("conflict", WriteError::Conflict("c".into()), Some(Exit::Conflict), "conflict with another write: c\n"),
            ("late", WriteError::TimedOut { limit }, None, "no response within 8s; the write may have been applied\n"),
            ("refused", WriteError::Invalid("i".into()), None, "the API server rejected the request: i"),
        ];
        for (row, error, exit, expected) in rows {
            let error = explain(error, Permission::CREATE);
            assert!(error.to_string().contains(expected), "{row}: {error}");
            assert_eq!(error.downcast_ref::<Failure>().map(|failure| failure.exit), exit, "{row}");
        }
    }
}

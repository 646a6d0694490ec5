//! The shared part of `maint reboot` and `maint run`: validates the arguments, asks for confirmation and creates the
//! Maintenance.

use std::io::IsTerminal as _;

use anyhow::anyhow;
use clap::Args;
use maint_core::api::v1alpha1::{Maintenance, MaintenanceSpec, Override};
use maint_core::api::{
    Action, CRD_REMEDY, Document as _, GateId, LastQuery, POWER_OFF_SCOPE, Phase, Strategy, Trigger, Verdict,
    describe_missing, names,
};
use maint_core::config::{Scope, Settings};
use maint_core::facts::Node;
use maint_core::jiff::{SignedDuration, Timestamp};
use maint_core::preview;
use maint_core::scheduling::requests::ActionChoice;
use maint_core::text::command::Command;
use maint_core::text::duration;
use maint_core::{code, command};
use maint_engine::execute::WriteError;

use super::author::Requester;
use super::cluster::{Permission, Session, conflict, explain, name_and_phase};
use super::commands::check::unread_sources;
use super::live::ConnectError;
use super::output::{self, Clock, Origin, PlanHeader, PlanReport};
use super::terminal::{Line, Style, Text};
use super::{Common, Exit, Failure, terminal, time};

/// The number of random characters at the end of a Maintenance name.
const SUFFIX_LENGTH: usize = 5;
/// How much of the node name goes into a Maintenance name. With the `maint-` prefix and the random suffix, the action
/// pod's name must fit the 253 characters of a DNS subdomain.
const MAX_NODE_NAME_LENGTH: usize = 240;
/// How many random names to try. Repeated collisions are not a coincidence.
const NAME_ATTEMPTS: usize = 3;

/// The arguments that describe a manual run.
#[derive(Debug, Args)]
pub struct RequestArgs {
    /// Reason for the maintenance, stored with the run
    #[arg(long, value_name = "TEXT", default_value = "")]
    reason: String,
    /// Use a stronger strategy than the scope requires (drain)
    #[arg(long, value_name = "NAME")]
    strategy: Option<Strategy>,
    /// Cancel the run if it has not started within this time, such as 30m [default: run.start_timeout_seconds]
    #[arg(long, visible_alias = "start-timeout", value_name = "DURATION", value_parser = time::parse_duration)]
    wait: Option<SignedDuration>,
    /// Override a gate and record the reason (repeatable)
    #[arg(long = "override", value_name = "GATE=REASON")]
    overrides: Vec<String>,
    /// Skip the confirmation prompt (required without a terminal)
    #[arg(short, long)]
    pub yes: bool,
    /// Show the verdict and what would be down like `maint plan`, and request nothing
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    who: Requester,
}

impl RequestArgs {
    /// Builds the spec without its author, and validates what needs no cluster. If `action` is `None`, the caller
    /// chooses one later.
    ///
    /// # Errors
    /// A usage error for an unknown or non-overridable gate, a strategy weaker than the scope's, or no way to confirm.
    pub fn build_spec(
        &self,
        node: &str,
        settings: &Settings,
        scope: &Scope,
        action: Option<Action>,
        waits: bool,
    ) -> Result<MaintenanceSpec, Failure> {
        self.who.name()?;
        if self.strategy == Some(Strategy::CordonOnly) && scope.strategy == Strategy::Drain {
            return Err(Failure::usage(format!(
                "scope `{}` requires a drain; --strategy cannot be weaker than the scope's strategy",
                scope.name
            )));
        }
        let overrides = self.overrides.iter().map(|text| parse_override(text, settings)).collect::<Result<_, _>>()?;
        if !self.yes && !self.dry_run && !can_prompt() {
            return Err(Failure::usage("cannot ask for confirmation without a terminal; use --yes to confirm"));
        }
        let timeout = self.wait.map_or(settings.run.start_timeout_seconds, |wait| wait.as_secs());
        Ok(MaintenanceSpec {
            node_name: node.to_owned(),
            scope: scope.name.clone(),
            action: action.map_or_default(Into::into),
            trigger: Trigger::Manual.into(),
            reason: self.reason.clone(),
            strategy: self.strategy.map(Into::into),
            command_waits: waits,
            start_timeout_seconds: Some(timeout),
            overrides,
            ..MaintenanceSpec::default()
        })
    }

    /// Records the caller as the author of the request and of its overrides.
    /// Fails if `--as` is empty.
    pub async fn set_author(&self, session: &Session, spec: &mut MaintenanceSpec) -> Result<(), Failure> {
        spec.set_author(&session.author(self.who.name()?).await);
        Ok(())
    }

    /// Refuses a new run if the service would ignore a part of the request, or the API server would drop one. The leader
    /// checks all fields of the CRDs again before a start, so it also decides if their schema cannot be read here.
    /// Fails with exit code 3.
    pub async fn require_support(&self, session: &Session) -> Result<(), Failure> {
        if self.dry_run {
            return Ok(());
        }

        // A leader of another release needs other fields in the status than this version does.
        let mut missing = session.requests.missing_fields().await.known().cloned().unwrap_or_default();
        missing.retain(|field| field.starts_with("Maintenance.spec."));
        let why = match &session.installation.published {
            Some(leader) if leader.is_outdated => {
                format!("the service is outdated (version {})", leader.version)
            }
            _ if !missing.is_empty() => describe_missing(&missing),
            _ => return Ok(()),
        };
        // An error may have several lines, so the version must not start one.
        let why = Line::from(why);
        let text = format!("nothing was requested, because {}\n  hint: {CRD_REMEDY}", why.as_str());
        Err(Failure { exit: Exit::Blocked, text })
    }

    /// Takes the start timeout from a request that is blocked for good, so that the leader ends it at once, as it would after
    /// the timeout. The leader still decides: if nothing blocks by then, the run starts.
    pub fn skip_futile_wait(&self, spec: &mut MaintenanceSpec, plan: &PlanReport) {
        if self.wait.is_none() && plan.is_blocked_for_good() {
            spec.start_timeout_seconds = Some(0);
        }
    }

    /// Shows what the run would do and asks the user to confirm. With `--dry-run`, returns the exit code instead.
    /// If the command `watches` the run, it does not wait for what cannot resolve.
    /// Fails if the user declines.
    pub async fn confirm_request(
        &self,
        session: &Session,
        common: &Common,
        (spec, watches): (&mut MaintenanceSpec, bool),
        scope: &Scope,
        action: ActionChoice,
        pending: &[Maintenance],
    ) -> anyhow::Result<Option<Exit>> {
        let planned = Planned { spec, scope, action: action.clone(), at: None };
        let mut report = Box::pin(planned.report(session, &session.settings, self.dry_run)).await;
        if self.dry_run {
            common.print(&report, output::plan)?;
            for maintenance in pending {
                terminal::stderr(format!("the request would replace {}", describe_replaced(maintenance)))?;
            }
            return Ok(Some(report.verdict.into()));
        }

        report.is_confirmation = true;
        let timeout = spec.start_timeout_seconds;
        if watches {
            self.skip_futile_wait(spec, &report);
        }

        if self.yes {
            let mut text = output::plan_warnings(&report, stderr_style(common));
            // A command that watches the run says this itself.
            if !watches && report.verdict == Verdict::Blocked {
                text.append(why_blocked(&report, false));
            }
            // A script may have closed stderr, which must not keep the run from being requested.
            let _ = terminal::stderr(text);
            return Ok(None);
        }
        let mut plan = output::short_plan(&report, stderr_style(common));
        plan.append(why_blocked(&report, spec.start_timeout_seconds != timeout));
        let prompt = prompt(&session.cluster(), spec, scope, pending, plan);
        confirm(prompt, &spec.node_name, "the name does not match the node; no run was requested")?;

        // The user may have removed the cause while the prompt was open, and its repair can take a moment.
        if spec.start_timeout_seconds != timeout {
            spec.start_timeout_seconds = timeout;
            let again =
                Box::pin(Planned { spec, scope, action, at: None }.report(session, &session.settings, false)).await;
            self.skip_futile_wait(spec, &again);
        }
        Ok(None)
    }
}

/// A request that a command is about to make.
pub struct Planned<'a> {
    /// Its spec.
    pub spec: &'a MaintenanceSpec,
    /// Its scope.
    pub scope: &'a Scope,
    /// Its action.
    pub action: ActionChoice,
    /// The start of a request that waits for a window.
    pub at: Option<Timestamp>,
}

impl Planned<'_> {
    /// Reads the cluster, and plans the run. Only a dry run waits for the probes of the kubelets.
    pub async fn report(self, session: &Session, settings: &Settings, is_dry_run: bool) -> PlanReport {
        let Self { spec, scope, action, at } = self;
        let facts = session.facts_about(&spec.node_name, preview::sources(settings), is_dry_run).await;
        let now = session.clock.now();

        let input =
            preview::Input { facts: &facts, settings, leader: None, scope: None, manual: at.is_none(), now, at };
        let origin = Origin { kind: "live", name: session.source(), clock: Clock::Machine };
        let head = PlanHeader::new(now, now, at, origin, &unread_sources(&facts));
        let preview = preview::request(&input, spec, scope, action);

        let mut report = PlanReport::new(head, preview, "", settings.expected_duration_seconds);
        report.is_dry_run = is_dry_run;
        report
    }
}

/// The style of a plan that is part of a prompt.
pub fn stderr_style(common: &Common) -> Style {
    Style { color: common.colors_stderr(), ..common.style() }
}

/// Reads the node and its pending Maintenances.
/// Fails if the node does not exist, or one of its runs is in progress.
pub async fn load_target(session: &Session, name: &str) -> anyhow::Result<(Node, Vec<Maintenance>)> {
    let node = session.node(name).await?;
    let active = session.active_of(name).await?;
    match active.iter().find(|maintenance| maintenance.phase() != Phase::Pending) {
        Some(running) => Err(in_progress(running)),
        None => Ok((node, active)),
    }
}

/// The error for a node that has a run in progress.
pub fn in_progress(running: &Maintenance) -> anyhow::Error {
    let (node, name) = (&running.spec.node_name, running.name());
    conflict(format!(
        "a run on {node} is in progress: {}\n  hint: {}",
        name_and_phase(running),
        command!("maint show {name}")
    ))
}

/// Supersedes the node's pending Maintenances and creates the new one. Carries over kured's last query.
/// Fails if the API server rejects a write.
pub async fn create(
    session: &Session,
    spec: &MaintenanceSpec,
    node: &Node,
    pending: &[Maintenance],
) -> anyhow::Result<Maintenance> {
    let query = last_kured_query(spec, node, pending);
    for _ in 0..NAME_ATTEMPTS {
        let name = maintenance_name(&spec.node_name, &session.rng.suffix(SUFFIX_LENGTH));
        supersede(session, pending, &name).await?;
        let mut maintenance = Maintenance::new(&name, spec.clone());
        // A request is for one boot.
        let boot_id = spec.boot_id.as_ref().unwrap_or(&node.boot_id);
        maintenance.spec.boot_id = if boot_id.is_empty() { None } else { Some(boot_id.clone()) };
        maintenance.metadata.annotations =
            query.map(|query| [(names::ANNOTATION_LAST_QUERY.to_owned(), query.to_owned())].into());
        match session.requests.create(&maintenance).await {
            Ok(maintenance) => return Ok(maintenance),
            // The name is taken and nothing was written. Try another name.
            Err(WriteError::Conflict(_)) => {}
            Err(error @ (WriteError::TimedOut { .. } | WriteError::Transport(_))) => {
                return Err(anyhow!(
                    "{error}\n  hint: check with {} whether the run was created; {} cancels it",
                    code!("maint show {name}"),
                    code!("maint cancel {name}")
                ));
            }
            Err(error) => return Err(explain(error, Permission::CREATE)),
        }
    }
    Err(conflict(format!("{NAME_ATTEMPTS} generated names in a row were already taken; try again")))
}

/// Opens a session and validates the arguments against its settings. If the cluster is not even configured, invalid
/// arguments are reported first.
pub async fn open_and_validate<T>(
    common: &Common,
    validate: impl Fn(&Settings) -> Result<T, Failure>,
) -> anyhow::Result<(Session, T)> {
    let session = match Session::open_for_writes(common).await {
        Ok(session) => session,
        Err(error) => {
            if error.downcast_ref::<ConnectError>().is_some_and(|error| !error.cause.is_transient()) {
                validate(&common.settings()?)?;
            }
            return Err(error);
        }
    };
    let validated = validate(&session.settings)?;
    Ok((session, validated))
}

/// For action `kured`, returns kured's last query for the node's current boot from a pending request. If kured is
/// already querying, a manual run needs no sentinel file.
fn last_kured_query<'a>(spec: &MaintenanceSpec, node: &Node, pending: &'a [Maintenance]) -> Option<&'a str> {
    if spec.action != Action::Kured {
        return None;
    }
    pending.iter().filter(|maintenance| is_kured_request(maintenance, node)).find_map(kured_query_annotation)
}

/// Whether the Maintenance is kured's reboot request for the node's current boot.
pub fn is_kured_request(maintenance: &Maintenance, node: &Node) -> bool {
    maintenance.spec.action == Action::Kured
        && maintenance.spec.trigger == Trigger::Unattended
        && maintenance.spec.boot_id.as_deref() == Some(node.boot_id.as_str())
        && kured_query_annotation(maintenance).is_some()
}

fn kured_query_annotation(maintenance: &Maintenance) -> Option<&str> {
    let text = maintenance.metadata.annotations.as_ref()?.get(names::ANNOTATION_LAST_QUERY)?;
    LastQuery::parse(text).is_ok_and(|query| query.is_confirmed()).then_some(text)
}

/// Marks the node's pending Maintenances as superseded by `name`.
async fn supersede(session: &Session, active: &[Maintenance], name: &str) -> anyhow::Result<()> {
    for pending in active.iter().filter(|maintenance| maintenance.spec.superseded_by.is_none()) {
        let old = pending.name().to_owned();
        match session.requests.supersede(&old, name).await {
            Ok(()) => terminal::stderr(format!("{name} replaces the pending run {old}{}", effect_on_roll(pending)))?,
            // It was deleted, or already superseded by an earlier attempt or another client.
            Err(WriteError::NotFound(_) | WriteError::Invalid(_)) => {}
            Err(error) => return Err(explain(error, Permission::COMMAND)),
        }
    }
    Ok(())
}

/// Names a request that a new one replaces, and what else that ends.
pub fn describe_replaced(pending: &Maintenance) -> String {
    format!("{}{}", name_and_phase(pending), effect_on_roll(pending))
}

fn effect_on_roll(replaced: &Maintenance) -> &'static str {
    match &replaced.spec.roll {
        Some(roll) if roll.position < roll.size => ", which stops the later nodes of its rolling reboot",
        _ => "",
    }
}

fn maintenance_name(node: &str, suffix: &str) -> String {
    let cut: String = node.chars().take(MAX_NODE_NAME_LENGTH).collect();
    format!("{}-{suffix}", cut.trim_end_matches(['-', '.']))
}

/// Parses `GATE=REASON`.
fn parse_override(text: &str, settings: &Settings) -> Result<Override, Failure> {
    let (gate, reason) = text.split_once('=').unwrap_or((text, ""));
    let id: GateId =
        gate.parse().map_err(|unknown: maint_core::api::UnknownName| Failure::usage(unknown.to_string()))?;
    // If no custom gates are configured, this may not be the service's configuration, so the name cannot be checked.
    let custom: Vec<String> = settings.custom.iter().map(|gate| gate.id.as_str().to_owned()).collect();
    if matches!(id, GateId::Custom(_)) && !custom.is_empty() && !custom.iter().any(|known| known == gate) {
        return Err(Failure::usage(maint_core::api::UnknownName::new("gate", gate, custom).to_string()));
    }
    if id.protection() == maint_core::api::Protection::Always {
        return Err(Failure::usage(format!(
            "gate {id} cannot be overridden: it protects halts, holds, quorum or the limit on unavailable nodes\n  \
             hint: run {} or {} for details",
            code!("maint check NODE --manual"),
            Command::explain(id).code()
        )));
    }
    if reason.trim().is_empty() {
        return Err(Failure::usage(format!("--override {id} needs a reason: --override '{id}=REASON'")));
    }
    Ok(Override { gate: id.as_str().to_owned(), reason: reason.trim().to_owned(), ..Override::default() })
}

fn can_prompt() -> bool {
    std::io::stdin().is_terminal() && std::io::stderr().is_terminal()
}

/// Shows the prompt and reads the answer.
/// Fails with `mismatch` if it is not the `expected` one.
pub fn confirm(prompt: Text, expected: &str, mismatch: &str) -> anyhow::Result<()> {
    terminal::stderr(prompt)?;
    let mut response = String::new();
    if std::io::stdin().read_line(&mut response)? == 0 {
        terminal::stderr("")?;
    }
    if response.trim() == expected {
        return Ok(());
    }
    Err(Failure::usage(mismatch).into())
}

/// The lines before the prompt of a request that cannot start now. A long plan hides its first line.
pub fn why_blocked(plan: &PlanReport, ends_at_once: bool) -> Text {
    let then = match ends_at_once {
        true => "Waiting does not help, so the request ends at once unless you fix that first.",
        false => "The request waits for that to end.",
    };
    let mut text = Text::new();
    if plan.verdict != Verdict::Clear {
        text.group().line(format!("{} {}", plan.node, plan.message)).line(then);
    }
    text
}

fn prompt(cluster: &str, spec: &MaintenanceSpec, scope: &Scope, pending: &[Maintenance], plan: Text) -> Text {
    let strategy = spec.strategy.clone().unwrap_or(scope.strategy.into());
    let reboot_note = match (scope.name.as_str(), scope.reboots) {
        (POWER_OFF_SCOPE, true) => "maint switches nothing off; the boot ID must change",
        (_, true) => "its boot ID must change",
        (_, false) => "no reboot",
    };
    let mut lines = vec![
        format!("cluster   {cluster}"),
        format!("node      {}", spec.node_name),
        format!("scope     {} ({reboot_note})", spec.scope),
        format!("strategy  {strategy}"),
        format!("action    {}", spec.action),
    ];
    if let Some(seconds) = spec.start_timeout_seconds.filter(|seconds| *seconds > 0) {
        lines.push(format!("timeout   waits up to {} for the gates", duration(seconds)));
    }
    for gate_override in &spec.overrides {
        lines.push(format!("override  {}: {}", gate_override.gate, gate_override.reason));
    }
    for maintenance in pending {
        lines.push(format!("replaces  {}", describe_replaced(maintenance)));
    }

    let mut text = Text::from("Maintenance request:");
    text.indent(2).lines(lines);
    text.blank();
    text.paragraph(plan);
    text.question("Type the node name to confirm:");
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_overrides() {
        let settings =
            Settings::parse("custom = [{ id = 'custom-ups', http.url = 'http://a' }]", "f").expect("settings");
        let rows: [(&str, Result<&str, &str>); 11] = [
            ("custom-ups=on mains", Ok("on mains")),
            ("custom-usp=x", Err("unknown gate `custom-usp`, did you mean `custom-ups`?")),
            ("longhorn-volumes=backup is fresh", Ok("backup is fresh")),
            ("kubelet-reachability=a=b", Ok("a=b")),
            ("longhorn-volume=x", Err("unknown gate `longhorn-volume`, did you mean `longhorn-volumes`?")),
            ("longhorn-volumes", Err("--override longhorn-volumes needs a reason")),
            ("longhorn-volumes= ", Err("--override longhorn-volumes needs a reason")),
            ("target=a reboot may fix it", Ok("a reboot may fix it")),
            ("control=x", Err("gate control cannot be overridden")),
            ("exclusive=x", Err("gate exclusive cannot be overridden")),
            ("control-plane=x", Err("gate control-plane cannot be overridden")),
        ];
        for (text, expected) in rows {
            match (parse_override(text, &settings), expected) {
                (Ok(gate_override), Ok(reason)) => {
                    assert_eq!(gate_override.reason, reason, "{text}");
                }
                (Err(error), Err(expected)) => assert!(error.text.starts_with(expected), "{text}: {error}"),
                (got, _) => panic!("{text}: {got:?}"),
            }
        }
    }

    #[test]
    fn generates_valid_object_names() {
        let long = "a".repeat(253);
        let rows = [("worker2", "worker2-x7k2m"), ("a.b", "a.b-x7k2m")];
        for (node, expected) in rows {
            assert_eq!(maintenance_name(node, "x7k2m"), expected);
        }
        assert!(format!("maint-{}", maintenance_name(&long, "x7k2m")).len() <= 253);
        assert_eq!(maintenance_name(&format!("{}.{long}", "a".repeat(239)), "x"), format!("{}-x", "a".repeat(239)));
    }

    #[test]
    fn replacing_a_request_of_a_roll_says_what_stops() {
        for (position, stops) in [(2, true), (3, false)] {
            let roll = Some(maint_core::api::v1alpha1::Roll { id: "r".into(), position, size: 3 });
            let old = Maintenance::new("old", MaintenanceSpec { roll, ..MaintenanceSpec::default() });
            assert_eq!(describe_replaced(&old).contains("stops the later nodes"), stops);
        }
    }

    #[test]
    fn the_prompt_shows_the_request() {
        let spec = MaintenanceSpec {
            node_name: "worker2".into(),
            scope: "reboot".into(),
            action: "pod".into(),
            start_timeout_seconds: Some(600),
            ..MaintenanceSpec::default()
        };
        let scope = Scope { name: "reboot".into(), strategy: Strategy::Drain, reboots: true };
        let old = Maintenance::new("worker2-old", MaintenanceSpec::default());
        let expected = "\
Maintenance request:
  cluster   home
  node      worker2
  scope     reboot (its boot ID must change)
  strategy  drain
  action    pod
  timeout   waits up to 10m for the gates
  replaces  worker2-old (Pending)

worker2 CLEAR

Type the node name to confirm: ";
        assert_eq!(prompt("home", &spec, &scope, &[old], "worker2 CLEAR".into()), expected);

        let power_off = Scope { name: POWER_OFF_SCOPE.into(), ..scope };
        assert!(prompt("home", &spec, &power_off, &[], Text::new()).contains("(maint switches nothing off; "));
    }
}

//! `maint reboot` for several nodes, or for a window: selects and orders the nodes, and asks for one confirmation.

use maint_core::api::v1alpha1::{Maintenance, MaintenanceSpec, Roll};
use maint_core::api::{Phase, SourceId};
use maint_core::config::Scope;
use maint_core::scheduling::roll::sort_for_roll;
use maint_core::text::count;

use super::target::{Target, select_nodes};
use super::{Reboot, roll, tonight};
use crate::cli::action::choose_action;
use crate::cli::cluster::Session;
use crate::cli::interrupt::Interrupts;
use crate::cli::output::{self, PlanReport, RebootReport, RebootResult, RebootRow};
use crate::cli::request::{Planned, confirm, describe_replaced, in_progress, stderr_style, why_blocked};
use crate::cli::terminal::Text;
use crate::cli::{Common, Exit, terminal};

/// What the order, the actions and the start times depend on.
const SOURCES: &[SourceId] = &[
    SourceId::Nodes,
    SourceId::DaemonSets,
    SourceId::OwnPods,
    SourceId::Maintenances,
    SourceId::Leases,
    SourceId::ConfigMaps,
];

/// Runs the subcommand. Nothing is requested unless every node has an action and no run in progress.
pub(super) async fn run(
    args: &Reboot,
    session: &Session,
    common: &Common,
    spec: &MaintenanceSpec,
    scope: &Scope,
    interrupts: impl FnOnce() -> std::io::Result<Interrupts>,
) -> anyhow::Result<Exit> {
    let facts = session.facts(SOURCES).await;
    let mut nodes = select_nodes(&args.nodes, args.selector.as_ref(), &facts)?;
    let leader = session.leader_node(&facts).await;
    sort_for_roll(&mut nodes, session.leader_settings(), leader.as_deref());
    let active = session.unfinished().await?;
    let mut named = args.action_for(scope);
    if args.tonight {
        named = named.or(session.leader_settings().requests.action);
    }
    let mut targets = Vec::with_capacity(nodes.len());
    let size = i64::try_from(nodes.len())?;
    for (position, node) in (1..).zip(nodes) {
        let name = &node.metadata.name;
        let of_node = active
            .iter()
            .filter(|maintenance| maintenance.spec.node_name == *name && !maintenance.phase().is_terminal());
        let pending: Vec<Maintenance> = of_node.cloned().collect();
        if let Some(running) = pending.iter().find(|maintenance| maintenance.phase() != Phase::Pending) {
            return Err(in_progress(running));
        }
        let action = Box::pin(choose_action(session, Some(&facts), scope, named, node, &pending)).await?;
        let chosen = action.action.map_or_default(Into::into);
        // The plans depend on the size of the roll. It gets its ID when it is requested.
        let roll = if args.tonight { None } else { Some(Roll { id: String::new(), position, size }) };
        let spec = MaintenanceSpec { node_name: name.clone(), action: chosen, roll, ..spec.clone() };
        let mut target = Target { node: node.clone(), pending, spec, action, begins: None };
        if args.tonight {
            tonight::prepare(session, &facts, scope, &mut target)?;
        }
        targets.push(target);
    }
    if args.tonight {
        Box::pin(tonight::forecast(session, leader.as_deref(), &mut targets)).await;
    }
    drop(facts);
    if args.request.dry_run {
        let (report, warnings) = Box::pin(dry_run(session, common, scope, &targets)).await;
        common.print(&report, output::reboot)?;
        let _ = terminal::stderr(warnings);
        return Ok(report.verdict().map_or(Exit::Success, Exit::from));
    }
    let mut warnings = Box::pin(warnings(session, common, scope, &targets)).await;
    if !args.tonight
        && !args.detach
        && let Some(first) = targets.first_mut()
    {
        // Only the first node's state is known now. The others can change until their turn.
        let (plan, timeout) = (Box::pin(plan(session, scope, first, false)).await, first.spec.start_timeout_seconds);
        args.request.skip_futile_wait(&mut first.spec, &plan);
        warnings.append(why_blocked(&plan, first.spec.start_timeout_seconds != timeout));
    }
    if args.request.yes {
        // A script may have closed stderr, which must not keep the runs from being requested.
        let _ = terminal::stderr(warnings);
    } else {
        let (expected, what) = match targets.as_slice() {
            [other] => (other.spec.node_name.clone(), "the node name"),
            all => (all.len().to_string(), "the number of nodes"),
        };
        confirm(
            prompt(&session.cluster(), spec, &targets, warnings, what),
            &expected,
            "the answer does not match; no run was requested",
        )?;
    }
    if args.tonight {
        return Box::pin(tonight::queue(session, common, &targets)).await;
    }
    // Install the handlers only now, so that Ctrl-C at the prompt exits.
    Box::pin(roll::run(session, common, &targets, args.detach, interrupts()?)).await
}

/// Evaluates each node on its own. With `--tonight`, windows, halts and holds are evaluated at its start time.
/// Also returns the warnings that a confirmation would show.
async fn dry_run(session: &Session, common: &Common, scope: &Scope, targets: &[Target]) -> (RebootReport, Text) {
    let (mut rows, mut warnings) = (Vec::with_capacity(targets.len()), Text::new());
    for target in targets {
        let plan = Box::pin(plan(session, scope, target, true)).await;
        warnings.append(output::plan_warnings(&plan, stderr_style(common)));
        let starts = target.begins.as_ref().map_or_default(|begins| format!("; starts {}", begins.message));
        let row = target.row(RebootResult::Planned, None, format!("{}{starts}", plan.message));
        rows.push(RebootRow { verdict: Some(plan.verdict), ..row });
    }
    (RebootReport::new(rows, session.now()), warnings)
}

async fn plan(session: &Session, scope: &Scope, target: &Target, is_dry_run: bool) -> PlanReport {
    let at = target.begins.as_ref().and_then(|begins| begins.at.or(begins.opens));
    let planned = Planned { spec: &target.spec, scope, action: target.action.clone(), at };
    planned.report(session, session.leader_settings(), is_dry_run).await
}

/// The warnings of each node's short plan.
async fn warnings(session: &Session, common: &Common, scope: &Scope, targets: &[Target]) -> Text {
    let mut text = Text::new();
    for target in targets {
        let plan = Box::pin(plan(session, scope, target, false)).await;
        text.append(output::plan_warnings(&plan, stderr_style(common)));
    }
    text
}

fn prompt(cluster: &str, spec: &MaintenanceSpec, targets: &[Target], warnings: Text, what: &str) -> Text {
    let mut lines = vec![format!("cluster   {cluster}"), format!("scope     {}", spec.scope)];
    lines.push(match targets.first().and_then(|target| target.begins.as_ref()) {
        Some(begins) => format!("starts    {}", begins.message),
        None => "starts    now, one node after another; a run that fails or is held ends the rest".to_owned(),
    });
    lines.extend(spec.overrides.iter().map(|entry| format!("override  {}: {}", entry.gate, entry.reason)));
    for target in targets {
        let replaced =
            target.pending.iter().map(|maintenance| format!(", replaces {}", describe_replaced(maintenance)));
        let (node, action) = (&target.spec.node_name, &target.spec.action);
        lines.push(format!("node      {node}, action {action}{}", replaced.collect::<String>()));
    }

    let mut text = Text::from(format!("Reboot of {}:", count(targets.len(), "node")));
    text.indent(2).lines(lines);
    text.blank();
    text.paragraph(warnings);
    text.question(format!("Type {what} to confirm:"));
    text
}

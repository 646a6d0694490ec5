//! `maint reboot --tonight`: queues unattended requests, which the leader starts in a window.

use std::collections::BTreeMap;
use std::time::Duration;

use maint_core::api::v1alpha1::{Maintenance, MaintenanceSpec};
use maint_core::api::{RequestCause, SourceId, Trigger};
use maint_core::config::{Mode, Scope};
use maint_core::facts::Facts;
use maint_core::jiff::SignedDuration;
use maint_core::preview::{self, NodeForecast};
use maint_core::{command, const_code};

use super::target::Target;
use crate::cli::cluster::Session;
use crate::cli::output::{self, RebootReport, RebootResult};
use crate::cli::request::create;
use crate::cli::{Common, Exit, Failure, terminal};

/// Makes the request unattended and for the node's current boot, and finds its start time.
/// Fails with exit code 3 if it could never start.
pub(super) fn prepare(session: &Session, facts: &Facts, scope: &Scope, target: &mut Target) -> anyhow::Result<()> {
    let name = &target.node.metadata.name;
    if target.node.boot_id.is_empty() {
        return Err(never_starts(name, "the node reports no boot ID", "check its kubelet"));
    }
    target.spec = MaintenanceSpec {
        trigger: Trigger::Unattended.into(),
        cause: Some(RequestCause::User.into()),
        boot_id: Some(target.node.boot_id.clone()),
        start_timeout_seconds: None,
        ..target.spec.clone()
    };
    if session.installation.published.is_none() && !session.installation.is_configured() {
        let hint = concat!("check the service with ", const_code!("maint status"), ", or pass its file with --config");
        let text = format!("nothing was requested, because the leader's windows and mode are unknown\n  hint: {hint}");
        return Err(Failure { exit: Exit::Unknown, text }.into());
    }
    let (settings, now) = (session.leader_settings(), session.clock.now());
    if settings.mode == Mode::Observe {
        return Err(never_starts(name, "the mode is observe", "set a window, and the mode to auto or approve"));
    }
    let input = preview::Input { facts, settings, leader: None, scope: None, manual: false, now, at: None };
    let begins = preview::request(&input, &target.spec, scope, target.action.clone()).begins;
    if let Some(why) = &begins.why_never {
        return Err(never_starts(name, why, concat!("see ", const_code!("maint windows"))));
    }
    target.begins = Some(begins);
    Ok(())
}

/// The error for a request that would wait forever.
fn never_starts(name: &str, why: &str, hint: &str) -> anyhow::Error {
    let text = format!(
        "nothing was requested, because a reboot of {name} would never start: {why}\n  hint: {hint}; to reboot now, \
         omit --tonight"
    );
    Failure { exit: Exit::Blocked, text }.into()
}

/// Corrects the start times by the forecast of the window with these requests in its queue.
pub(super) async fn forecast(session: &Session, leader: Option<&str>, targets: &mut [Target]) {
    let settings = session.leader_settings();
    let sources: Vec<SourceId> = preview::sources(settings).into_iter().collect();
    let mut facts = session.facts(&sources).await;
    let now = session.clock.now();
    for (target, position) in targets.iter().zip(0..).filter(|(target, _)| same_request(target).is_none()) {
        let created = now.saturating_add(SignedDuration::from_secs(position)).unwrap_or(now);
        preview::assume_request(&mut facts, &target.spec, created);
    }
    let forecast = preview::forecast(&mut facts, settings, leader, now);
    let nodes: BTreeMap<&str, &NodeForecast> = forecast.nodes.iter().map(|node| (node.node.as_str(), node)).collect();
    for target in targets {
        if let Some(begins) = &mut target.begins
            && let Some(node) = nodes.get(target.spec.node_name.as_str())
        {
            *begins = node.start_time(begins, &forecast.time_zone());
        }
    }
}

fn same_request(target: &Target) -> Option<&Maintenance> {
    target.pending.iter().find(|pending| {
        let mut spec = MaintenanceSpec { approved: None, ..pending.spec.clone() };
        // The service repeats a request without the username.
        if spec.requested_by_username.is_none() {
            spec.requested_by_username.clone_from(&target.spec.requested_by_username);
        }
        spec == target.spec
    })
}

/// Creates the requests. A node that already has the same one keeps it, and its place in the queue.
pub(super) async fn queue(session: &Session, common: &Common, targets: &[Target]) -> anyhow::Result<Exit> {
    let mut rows: Vec<_> = targets.iter().map(|target| target.row(RebootResult::NotRequested, None, "")).collect();
    let mut result = Ok(Exit::Success);
    let mut previous = "";
    for (target, row) in targets.iter().zip(&mut rows) {
        // The queue orders the requests of one second by name.
        if std::mem::replace(&mut previous, &target.spec.node_name) > target.spec.node_name.as_str() {
            session.clock.sleep(Duration::from_secs(1)).await;
        }
        let created = match same_request(target) {
            Some(maintenance) => Ok(maintenance.clone()),
            None => create(session, &target.spec, &target.node, &target.pending).await,
        };
        let maintenance = match created {
            Ok(maintenance) => maintenance,
            Err(error) => {
                *row = target.row(RebootResult::Stopped, None, "the request failed");
                result = Err(error);
                break;
            }
        };
        let starts = target.begins.as_ref().map_or_default(|begins| format!("starts {}", begins.message));
        *row = target.row(RebootResult::Queued, Some(maintenance.name()), starts);
    }
    common.print(&RebootReport::new(rows, session.now()), output::reboot)?;
    terminal::stderr(format!("see: {}; cancel: {}", command!("maint plan"), command!("maint cancel NODE")))?;
    result
}

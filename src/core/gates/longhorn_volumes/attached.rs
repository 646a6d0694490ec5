//! Checks an attached volume: its engine, operations in progress, robustness and replicas.

use jiff::Timestamp;

use super::view::{ReplicaState, VolumeState, format_locations};
use super::volume::on_deleted_nodes;
use super::{detached, local};
use crate::api::stored_text::add_missing;
use crate::api::{Evidence, Fix, Lenient, Moment, Reason, Remediation, SelfResolving, Status, Strategy, Subject};
use crate::command;
use crate::facts::TriState;
use crate::facts::longhorn::{Engine, ProcessState, Replica, Robustness};
use crate::gates::Problem;
use crate::gates::support::longhorn_settings::DrainPolicy;
use crate::gates::support::storage::NodeIndex;
use crate::mutant;

pub(super) fn check(view: &VolumeState<'_, '_>, problems: &mut Vec<Problem>) {
    let before = problems.len();
    problems.extend(engine_count(view));
    let replicas = view.replica_states();
    if let Some(engine) = view.engine() {
        problems.extend(check_engine(view, engine));
    }
    problems.extend(rebuilding(view, replicas.as_deref().unwrap_or_default()));
    let rebuilds = problems[before..].iter().any(|problem| problem.reason == Reason::LonghornVolumeRebuilding);
    let robustness = robustness(view, replicas.as_deref(), rebuilds);
    let modes = unknown_modes(view);
    let reported = rebuilds || robustness.is_some() || modes.is_some();
    problems.extend(robustness);
    if problems[before..].iter().all(|problem| problem.reason != Reason::LonghornVolumeRobustnessUnknown) {
        problems.extend(modes);
    }
    let (Some(mut replicas), Some(nodes)) = (replicas, view.cluster.nodes.as_ref()) else { return };
    record_missing(view, &replicas, &mut problems[before..]);
    mutant!(TakesTheLastCopy => for state in &mut replicas { state.on_target = false; });
    let gone = on_deleted_nodes(view, nodes, &replicas, Reason::LonghornVolumeDegraded);
    let reported = reported || gone.is_some();
    problems.extend(gone);
    let only_here = !replicas.is_empty() && replicas.iter().all(|state| state.on_target && state.healthy);
    if only_here
        && view.moment() != Moment::Settle
        && let Some(excuse) = local::excuse(view)
    {
        let what = format!("has its only replica on {} and goes offline with it; {excuse}", view.target());
        problems.extend(detached::only_on_target(view, Reason::LonghornLastReplicaOnTarget, &what));
        return;
    }
    if only_here && let Some(what) = local::waits_for_node(view) {
        let problem = detached::only_on_target(view, Reason::LonghornLastReplicaOnTarget, &what);
        // If Longhorn's policy or the configuration forbids that, the remedy is a second replica, as for any volume.
        if problem.as_ref().is_none_or(|problem| problem.status == Status::Warn) {
            problems.extend(problem);
            return;
        }
    }
    problems.extend(last_on_target(view, nodes, &replicas));
    // Skip the count if robustness, a rebuild or a deleted node already explains the problem.
    if !reported && !view.volume.standby {
        problems.extend(too_few_replicas(view, &replicas));
    }
}

/// A volume stays degraded or rebuilding when it loses another replica. Only the count shows that it has become worse.
fn record_missing(view: &VolumeState<'_, '_>, replicas: &[ReplicaState<'_>], problems: &mut [Problem]) {
    let wanted = usize::try_from(view.volume.number_of_replicas).unwrap_or_default();
    let missing = wanted.saturating_sub(replicas.iter().filter(|state| state.healthy).count());
    for problem in problems {
        if matches!(problem.reason, Reason::LonghornVolumeDegraded | Reason::LonghornVolumeRebuilding)
            && let Some(evidence) = problem.evidence.first_mut()
        {
            add_missing(evidence, missing);
        }
    }
}

/// An attached volume has one engine, or two while it migrates. Without an engine, the state of its replicas is
/// unknown.
fn engine_count(view: &VolumeState<'_, '_>) -> Option<Problem> {
    let (engines, complete) = view.engines()?;
    let evidence = |value: String| view.evidence("engines", value, "1");
    match engines {
        [engine] if engine.metadata.deletion_timestamp.is_none() => None,
        [] if !complete => None,
        [] | [_] => {
            let what = "is attached but has no engine, so the state of its replicas is unknown";
            let evidence = vec![evidence("0".to_owned())];
            Some(view.problem(Status::Unknown, Reason::LonghornVolumeRobustnessUnknown, what, evidence))
        }
        more => {
            let what = format!("has {} engines: it is being migrated or switched over", more.len());
            Some(view.block(Reason::LonghornVolumeMigrating, &what, evidence(more.len().to_string())))
        }
    }
}

/// Without modes, nothing shows that the replicas are in use, whatever the robustness is.
fn unknown_modes(view: &VolumeState<'_, '_>) -> Option<Problem> {
    view.engine().filter(|engine| !engine.reports_modes())?;
    let evidence = view.evidence("engine status.replicaModeMap", "not set", "a mode for each replica");
    let what = "is attached, but its engine has not reported the state of its replicas";
    Some(view.block(Reason::LonghornVolumeRobustnessUnknown, what, evidence))
}

/// Checks the engine's state and any restore or expansion.
fn check_engine(view: &VolumeState<'_, '_>, engine: &Engine) -> Vec<Problem> {
    let mut found = Vec::new();
    match &engine.current_state {
        Lenient::Known(ProcessState::Running) => {}
        state if state.is_empty() => {
            found.push(unreported(view, engine, "status.currentState", "has an engine that has not reported yet"));
        }
        state => {
            let evidence = view.evidence("engine status.currentState", state.as_str(), "running");
            let what = format!("is attached, but its engine is in state {state}");
            found.push(view.block(Reason::LonghornVolumeRobustnessUnknown, &what, evidence));
        }
    }
    if let Some(address) = engine.restoring.first() {
        let evidence = view.evidence("engine status.restoreStatus", format!("restoring at {address}"), "not restoring");
        found.push(view.block(Reason::LonghornVolumeRestoring, "is being restored from a backup", evidence));
    }
    let size = view.volume.size;
    match (engine.is_expanding, engine.current_size) {
        (Some(true), _) => {
            let evidence = view.evidence("engine status.isExpanding", "true", "false");
            found.push(view.block(Reason::LonghornVolumeExpanding, "is being expanded", evidence));
        }
        (_, Some(current)) if current != size => {
            let evidence = view.evidence("engine status.currentSize", current.to_string(), &size.to_string());
            let what = format!("is being expanded: its engine has {current} of {size} bytes");
            found.push(view.block(Reason::LonghornVolumeExpanding, &what, evidence));
        }
        (Some(false), Some(_)) => {}
        (None, _) => {
            found.push(unreported(
                view,
                engine,
                "status.isExpanding",
                "has an engine that does not report whether it is expanding",
            ));
        }
        (_, None) => {
            found.push(unreported(view, engine, "status.currentSize", "has an engine that does not report its size"));
        }
    }
    found
}

/// The unknown for a field that the engine has not set.
fn unreported(view: &VolumeState<'_, '_>, engine: &Engine, field: &str, what: &str) -> Problem {
    let evidence = Evidence::new(Subject::new("Engine", &engine.metadata.full_name()), field, "not set", "a value");
    view.problem(Status::Unknown, Reason::ObservationMalformed, what, vec![evidence])
}

/// Reports replicas that are being rebuilt: in mode WO, known to the engine by address but without a mode (Longhorn's
/// own definition), scheduled but not yet used, or about to be evicted. Handover ignores replicas on the target.
fn rebuilding(view: &VolumeState<'_, '_>, replicas: &[ReplicaState<'_>]) -> Vec<Problem> {
    let at_handover = view.moment() == Moment::Handover;
    let is_ignored = |name: &str| at_handover && is_on_target(replicas, name);
    let mut found = Vec::new();
    let mut seen: Vec<&str> = Vec::new();
    for engine in view.engines().map_or(&[][..], |(engines, _)| engines) {
        for (name, mode) in engine.replica_modes.entries() {
            match mode {
                "WO" if !is_ignored(name) => {
                    seen.push(name);
                    found.push(rebuild_problem(view, engine, name, "WO"));
                }
                "WO" | "RW" | "ERR" => {}
                other => found.push(unknown_mode(view, name, other)),
            }
        }
        for (name, _) in engine.replica_addresses.entries() {
            if engine.reports_modes() && engine.replica_modes.get(name).is_none() && !is_ignored(name) {
                seen.push(name);
                found.push(rebuild_problem(view, engine, name, "not seen by the engine"));
            }
        }
        // A rebuild that neither map shows yet.
        for rebuild in engine.rebuilds.iter().filter(|rebuild| rebuild.is_rebuilding) {
            let owner = engine.replica_addresses.entries().find(|(_, address)| *address == rebuild.address);
            let name = owner.map_or(rebuild.address.as_str(), |(name, _)| name);
            if !seen.contains(&name) && !is_ignored(name) {
                seen.push(name);
                found.push(rebuild_problem(view, engine, name, "isRebuilding"));
            }
        }
    }
    for state in replicas.iter().filter(|state| !(at_handover && state.on_target)) {
        let name = state.object.metadata.name.as_str();
        if state.is_unused() && !state.object.node.is_empty() && !seen.contains(&name) {
            let what =
                format!("has a replica that is not rebuilt yet: {}", format_locations(view, std::iter::once(state)));
            let evidence = view.evidence(format!("{name} healthyAt"), "not set", "a time");
            found.push(view.block(Reason::LonghornVolumeRebuilding, &what, evidence));
        } else if state.object.eviction_requested {
            found.push(pending_eviction(view, state));
        }
    }
    found
}

fn is_on_target(replicas: &[ReplicaState<'_>], name: &str) -> bool {
    replicas.iter().any(|state| state.on_target && state.object.metadata.name == name)
}

/// Reports a replica whose eviction was requested, which is about to start a rebuild.
pub(super) fn pending_eviction(view: &VolumeState<'_, '_>, state: &ReplicaState<'_>) -> Problem {
    let what = format!("has a replica that is marked for eviction: {}", format_locations(view, std::iter::once(state)));
    let evidence = view.evidence(format!("{} evictionRequested", state.object.metadata.name), "true", "false");
    // Whether the replica has anywhere to go is for gate `longhorn-system` to say.
    view.block(Reason::LonghornVolumeRebuilding, &what, evidence)
        .with_outlook(Remediation::default_for(Reason::LonghornEvicting))
}

fn rebuild_problem(view: &VolumeState<'_, '_>, engine: &Engine, name: &str, seen_as: &str) -> Problem {
    let address = engine.replica_addresses.get(name).unwrap_or(name);
    let progress = engine.rebuilds.iter().find(|rebuild| rebuild.is_rebuilding && rebuild.address == address);
    let at = progress.and_then(|rebuild| rebuild.progress).map_or_default(|percent| format!(" at {percent}%"));
    let mut what = format!("is rebuilding replica {}{at}", view.short_name(name));
    if let Some(disabled) = rebuild_disabled(view) {
        what = format!("{what}; {disabled}");
    }
    let evidence = view.evidence(format!("rebuild of {name}"), seen_as, "RW");
    let since = degraded_since(view);
    let remediation = remediation_for(view, Reason::LonghornVolumeRebuilding);
    Problem { since, outlook: remediation, ..view.block(Reason::LonghornVolumeRebuilding, &what, evidence) }
}

fn degraded_since(view: &VolumeState<'_, '_>) -> Option<Timestamp> {
    if view.volume.robustness == Robustness::Degraded { view.volume.last_degraded_at } else { None }
}

fn unknown_mode(view: &VolumeState<'_, '_>, name: &str, mode: &str) -> Problem {
    let what = format!("has replica {} in unknown mode `{mode}`", view.short_name(name));
    let evidence = vec![view.evidence(format!("replicaModeMap of {name}"), mode, "RW")];
    view.problem(Status::Unknown, Reason::ObservationMalformed, &what, evidence)
}

/// Checks the robustness that Longhorn reports. At handover, a volume may be degraded by its replica on the target,
/// because the other replicas are counted separately. Robustness is meaningless for a disaster recovery volume.
fn robustness(view: &VolumeState<'_, '_>, replicas: Option<&[ReplicaState<'_>]>, rebuilds: bool) -> Option<Problem> {
    let volume = view.volume;
    if volume.standby {
        return None;
    }
    let evidence = view.evidence("status.robustness", volume.robustness.as_str(), "healthy");
    match volume.robustness.known()? {
        Robustness::Faulted => {
            Some(view.block(Reason::LonghornVolumeFaulted, "is faulted: it has no usable replica", evidence))
        }
        Robustness::Unknown => {
            let what = "is attached, and its robustness is unknown";
            Some(view.block(Reason::LonghornVolumeRobustnessUnknown, what, evidence))
        }
        Robustness::Degraded if !rebuilds => {
            let lost = replicas.is_some_and(|replicas| replicas.iter().any(|state| state.on_target && !state.healthy));
            if view.moment() == Moment::Handover && lost {
                return None;
            }
            let what =
                format!("is degraded{}: {}", healthy_count_suffix(view, replicas), degraded_cause(view, replicas));
            let block = view.block(Reason::LonghornVolumeDegraded, &what, evidence);
            let is_full = replicas.is_some_and(|replicas| has_no_room(view, replicas));
            let mut outlook = remediation_for(view, block.reason);
            if is_full && rebuild_disabled(view).is_none() {
                "a node with disk space for another replica, or a lower numberOfReplicas"
                    .clone_into(&mut outlook.needs);
            }
            Some(Problem { since: volume.last_degraded_at, outlook, ..block }.lasting_if(is_full))
        }
        _ => None,
    }
}

/// Whether Longhorn can place no replica although all nodes are available, and has no failed one to reuse.
fn has_no_room(view: &VolumeState<'_, '_>, replicas: &[ReplicaState<'_>]) -> bool {
    view.volume.condition("Scheduled").is_some_and(|scheduled| scheduled.status == TriState::False)
        && view.has_all_nodes()
        && !replicas.iter().any(|state| is_reusable(view, state.object))
}

fn healthy_count_suffix(view: &VolumeState<'_, '_>, replicas: Option<&[ReplicaState<'_>]>) -> String {
    let Some(replicas) = replicas else { return String::new() };
    let healthy = replicas.iter().filter(|state| state.healthy).count();
    format!(" ({healthy} of {} healthy)", crate::text::count(view.volume.number_of_replicas, "replica"))
}

/// Explains why a degraded volume is not rebuilding, so the user knows whether waiting helps.
fn degraded_cause(view: &VolumeState<'_, '_>, replicas: Option<&[ReplicaState<'_>]>) -> String {
    let mut because = Vec::new();
    because.extend(rebuild_disabled(view));
    let scheduled = view.volume.condition("Scheduled").filter(|scheduled| scheduled.status != TriState::True);
    if let Some(scheduled) = scheduled {
        let message = scheduled.message.trim_end_matches('.');
        let message = if message.is_empty() { String::new() } else { format!(": {message}") };
        because.push(format!("a replica cannot be scheduled ({}{message})", scheduled.reason));
    }
    let reusable = replicas.into_iter().flatten().find(|state| is_reusable(view, state.object));
    because.extend(reusable.map(|state| replenishment(view, state)));
    if because.is_empty() {
        because.push("no rebuild is in progress".to_owned());
    }
    because.join("; ")
}

/// Whether Longhorn waits for a failed replica (`RequireNewReplica` in longhorn-manager).
fn is_reusable(view: &VolumeState<'_, '_>, replica: &Replica) -> bool {
    replica.failed_at.is_some()
        && !replica.node.is_empty()
        && !replica.disk.is_empty()
        && !replica.eviction_requested
        && replica.rebuild_retries < Replica::MAX_REBUILD_RETRIES
        && view.cluster.settings.reuse_disabled_by(&view.volume.data_engine) == Ok(None)
}

/// While a failed replica is reusable, Longhorn creates no replacement until `replica-replenishment-wait-interval` plus
/// one second after `lastDegradedAt`.
fn replenishment(view: &VolumeState<'_, '_>, state: &ReplicaState<'_>) -> String {
    let node = &state.object.node;
    let waits =
        format!("Longhorn is waiting for {} on {node} to recover", view.short_name(&state.object.metadata.name));
    match wait_ends(view) {
        Err(why) => format!("{waits}; the end of the wait is unknown ({why})"),
        Ok(Some(until)) if until > view.cluster.input.now => format!("{waits}; it will be replaced at {until}"),
        Ok(Some(until)) => format!("{waits}; its replacement was due at {until}"),
        Ok(None) => waits,
    }
}

/// When the replenishment wait of a degraded volume ends. `None` if the time is out of range.
fn wait_ends(view: &VolumeState<'_, '_>) -> Result<Option<Timestamp>, String> {
    let interval =
        view.cluster.settings.number("replica-replenishment-wait-interval", &view.volume.data_engine, 600)?;
    let degraded_at = view.volume.last_degraded_at.ok_or_else(|| "no lastDegradedAt".to_owned())?;
    Ok(degraded_at.checked_add(jiff::SignedDuration::from_secs(interval.saturating_add(1))).ok())
}

/// When a degraded volume stops waiting for a failed replica. `None` if it is not waiting for one.
pub(super) fn replenishment_end(view: &VolumeState<'_, '_>) -> Option<Timestamp> {
    let replicas = view.replica_states()?;
    let waits = replicas.iter().any(|state| is_reusable(view, state.object));
    if waits && rebuild_disabled(view).is_none() { wait_ends(view).ok().flatten() } else { None }
}

/// The remediation for a volume that is missing a replica.
pub(super) fn remediation_for(view: &VolumeState<'_, '_>, reason: Reason) -> Remediation {
    if rebuild_disabled(view).is_some() {
        let needs = "concurrent-replica-rebuild-per-node-limit above 0".to_owned();
        return Remediation { needs, heals: SelfResolving::No, wait_ends: None };
    }
    let wait_ends = match replenishment_end(view) {
        Some(end) if reason == Reason::LonghornVolumeDegraded && end > view.cluster.input.now => Some(end),
        _ => None,
    };
    Remediation { wait_ends, ..Remediation::default_for(reason) }
}

fn rebuild_disabled(view: &VolumeState<'_, '_>) -> Option<String> {
    let name = "concurrent-replica-rebuild-per-node-limit";
    let limit = view.cluster.settings.number(name, &view.volume.data_engine, 5);
    (limit == Ok(0)).then(|| format!("rebuilding is disabled ({name} = 0), so the volume cannot recover by itself"))
}

/// Reports a volume whose data would go offline with the target. This does not apply at settle.
fn last_on_target(view: &VolumeState<'_, '_>, nodes: &NodeIndex<'_>, replicas: &[ReplicaState<'_>]) -> Option<Problem> {
    let at_handover = view.moment() == Moment::Handover;
    if view.moment() == Moment::Settle {
        return None;
    }
    // At handover, the drain has stopped the replicas on the target. They still count although they are no longer
    // healthy.
    let here: Vec<&ReplicaState<'_>> = replicas
        .iter()
        .filter(|state| state.on_target && (state.healthy || (at_handover && !state.is_unused())))
        .collect();
    let others: Vec<&ReplicaState<'_>> = replicas.iter().filter(|state| state.healthy && !state.on_target).collect();
    let first = here.first()?;
    let target = view.target();
    let replica = view.short_name(&first.object.metadata.name);
    let evidence = view.evidence(format!("healthy replicas outside {target}"), others.len().to_string(), ">= 1");
    if others.is_empty() {
        let at = if view.volume.current_node.is_empty() { "a node" } else { &view.volume.current_node };
        let what = format!("is attached to {at}, and its only healthy replica is {replica} on {target}");
        let problem = view.block(Reason::LonghornLastReplicaOnTarget, &what, evidence);
        return Some(match second_replica(view) {
            Some(fix) => problem.needs(format!("a second replica: {}", fix.command)).fixed_by(fix),
            None => problem,
        });
    }
    let will_drain = view.moment() == Moment::Start && view.cluster.input.strategy == Strategy::Drain;
    if !will_drain || others.iter().any(|state| nodes.is_schedulable(&state.object.node)) {
        return None;
    }
    check_drain_policy(view, Reason::LonghornLastReplicaOnTarget, &others, |policy| {
        matches!(policy, DrainPolicy::BlockIfLast | DrainPolicy::AllowIfStopped)
    })
}

/// The remedy for a volume that requests one replica, and can have another.
fn second_replica(view: &VolumeState<'_, '_>) -> Option<Fix> {
    let (volume, facts) = (view.volume, view.cluster.input.facts);
    let can_grow = volume.number_of_replicas == 1 && !volume.is_strict_local() && !crate::drain::is_only_node(facts);
    if !can_grow {
        return None;
    }
    let [namespace, name] = [&*volume.metadata.namespace, &*volume.metadata.name].map(crate::text::quoted);
    let patch = r#"{"spec":{"numberOfReplicas":2}}"#;
    Some(Fix {
        purpose: "to add a second replica, which needs as much space on another node",
        command: command!("kubectl -n {namespace} patch volumes.longhorn.io {name} --type merge -p '{patch}'"),
        at_source: Some("for new volumes, set parameters.numberOfReplicas in their StorageClass".to_owned()),
    })
}

/// The remedy for a volume whose only replica is stopped when the drain ends. Its data returns with the node.
fn allow_stopped_replicas(view: &VolumeState<'_, '_>) -> Fix {
    let (namespace, policy) = (crate::text::quoted(&view.volume.metadata.namespace), "allow-if-replica-is-stopped");
    let patch = serde_json::json!({"value": policy});
    Fix {
        purpose: "to let Longhorn drain a node with the last replica of a detached volume, which is lost if the node never returns",
        command: command!(
            "kubectl -n {namespace} patch settings.longhorn.io node-drain-policy --type merge -p '{patch}'"
        ),
        at_source: Some(format!("if Longhorn's chart sets defaultSettings.nodeDrainPolicy, set it to {policy} too")),
    }
}

/// Longhorn allows a drain only if each replica on the node has a healthy peer on a schedulable node (longhorn#5910),
/// unless its drain policy differs.
pub(super) fn check_drain_policy(
    view: &VolumeState<'_, '_>,
    reason: Reason,
    others: &[&ReplicaState<'_>],
    refuses: impl Fn(DrainPolicy) -> bool,
) -> Option<Problem> {
    let target = view.target();
    let location = if others.is_empty() {
        format!("its only healthy replica is on {target}")
    } else {
        format!("its other healthy replicas are on cordoned nodes ({})", format_locations(view, others.iter().copied()))
    };
    match view.cluster.settings.drain_policy() {
        Ok((policy, policy_name)) if refuses(policy) => {
            let what = format!("would block the drain of {target}: {location}, and node-drain-policy is {policy_name}");
            let evidence =
                vec![view.evidence(format!("healthy replicas outside {target} on schedulable nodes"), "0", ">= 1")];
            let mut problem = view.problem(Status::Block, reason, &what, evidence);
            if crate::drain::is_only_node(view.cluster.input.facts) {
                // The drain detaches the volume, which stops its replica.
                problem.outlook.needs = "Longhorn's node-drain-policy set to allow-if-replica-is-stopped".to_owned();
            }
            let is_stopped = others.is_empty() && policy == DrainPolicy::BlockIfLast;
            Some(if is_stopped { problem.fixed_by(allow_stopped_replicas(view)) } else { problem })
        }
        Ok(_) => None,
        Err(why) => {
            let what = format!("may block the drain of {target}: {location}; {why}");
            let evidence =
                vec![Evidence::new(Subject::new("Setting", "node-drain-policy"), "value", why, "a known policy")];
            Some(view.problem(Status::Unknown, reason, &what, evidence))
        }
    }
}

/// Reports too few healthy replicas. Robustness is not enough, because it lags and ignores node readiness.
fn too_few_replicas(view: &VolumeState<'_, '_>, replicas: &[ReplicaState<'_>]) -> Option<Problem> {
    let wanted = usize::try_from(view.volume.number_of_replicas).unwrap_or(usize::MAX);
    let at_handover = view.moment() == Moment::Handover;
    let healthy = replicas.iter().filter(|state| state.healthy && !(at_handover && state.on_target)).count();
    let here = if at_handover { replicas.iter().filter(|state| state.on_target).count() } else { 0 };
    // A failed replica on another node is a harmless leftover only if enough healthy replicas exist without it.
    let failed: Vec<&ReplicaState<'_>> = replicas
        .iter()
        .filter(|state| !(at_handover && state.on_target))
        .filter(|state| !state.healthy && !state.object.node.is_empty())
        .collect();
    let least = wanted.saturating_sub(here).max(1);
    // The same holds for one that the target's single replica outlived, because the count then relied on that replica.
    let own = if here == 1 { replicas.iter().find(|state| state.on_target) } else { None };
    if healthy >= wanted
        || (healthy >= least && failed.iter().all(|state| own.is_some_and(|own| has_outlived(own, state))))
    {
        return None;
    }
    let outside = if at_handover { format!(" outside {}", view.target()) } else { String::new() };
    let names = if failed.is_empty() {
        String::new()
    } else {
        format!(", not healthy: {}", format_locations(view, failed.into_iter()))
    };
    let wanted = if at_handover { least } else { wanted };
    let expected = crate::text::count(wanted, "replica");
    let what = format!("has {healthy} of {expected} healthy{outside}{names}");
    let evidence = view.evidence(format!("healthy copies{outside}"), healthy.to_string(), &wanted.to_string());
    let block = view.block(Reason::LonghornVolumeDegraded, &what, evidence);
    Some(Problem { since: degraded_since(view), ..block })
}

/// Whether `other` has failed, and `own` is still healthy or failed later.
fn has_outlived(own: &ReplicaState<'_>, other: &ReplicaState<'_>) -> bool {
    let Some(failed_at) = &other.object.failed_at else { return false };
    own.healthy || own.object.failed_at.as_ref().is_some_and(|at| at > failed_at)
}

//! Checks what a CloudNativePG cluster that calls itself healthy can still lack: the standbys that its commits wait
//! for, a working WAL archive, and standbys that follow the primary.

use crate::api::{Evidence, Moment, Reason, Status, Strategy, Subject, after};
use crate::code;
use crate::drain::{DownUntil, commits_wait_until, has_successor};
use crate::facts::cnpg::Database;
use crate::gates::{Check, GateInput, Problem};
use crate::text::{list, plural, quoted};

const SYNCHRONOUS: &str = "spec.postgresql.synchronous";
const ARCHIVING: &str = "status.conditions[ContinuousArchiving]";
const TIMELINES: &str = "status.instancesReportedState";

/// The fields of this module's evidence. The operator keeps managing a cluster with these problems.
pub(super) const FIELDS: [&str; 3] = [SYNCHRONOUS, ARCHIVING, TIMELINES];

/// How long after a promotion a standby may report the earlier timeline. It does so until its next restartpoint, which
/// follows within five minutes by default.
const RESTARTPOINT_SECONDS: i64 = 1800;

/// `object` names the cluster in evidence. `has_primary` is whether its primary may be on the target.
pub(super) fn check(
    check: &mut Check<'_>,
    input: &GateInput<'_>,
    database: &Database<'_>,
    object: &Subject,
    has_primary: bool,
) {
    let is_start = input.moment == Moment::Start;
    let evicts = input.strategy == Strategy::Drain;
    let switches_over =
        is_start && has_primary && has_successor(database, input.target, input.facts, input.settings, evicts);

    if input.moment != Moment::Handover {
        check.extend(failing_archive(database, object, switches_over));
    }
    if is_start {
        check.extend(waiting_commits(input, database, object));
    }
    if switches_over {
        check.extend(earlier_timeline(input, database, object));
    }
}

/// A former primary rejoins only after it has archived its WAL (`ArchiveAllReadyWALs` before `pg_rewind`).
fn failing_archive(database: &Database<'_>, object: &Subject, switches_over: bool) -> Option<Problem> {
    let (cluster, failure) = (database.cluster, database.cluster.archiving_failure()?);
    let (status, effect) = if switches_over {
        (Status::Block, format!("{} could not rejoin after the switchover", cluster.current_primary))
    } else {
        (Status::Warn, "its primary could not rejoin after a switchover".to_owned())
    };
    // The message can quote the archive's URL and credentials.
    let (namespace, own) = (quoted(&cluster.metadata.namespace), quoted(&cluster.metadata.name));
    let see = code!("kubectl -n {namespace} describe clusters.postgresql.cnpg.io {own}");
    let (name, cause) = (cluster.metadata.full_name(), &failure.reason);
    let message = format!("PostgreSQL cluster {name} cannot archive its WAL ({cause}), so {effect}; see {see}");

    let evidence = Evidence::new(object, ARCHIVING, "False", "True");
    Some(Problem::new(status, Reason::DatabaseArchivingFails, message, evidence).since(failure.last_transition))
}

fn waiting_commits(input: &GateInput<'_>, database: &Database<'_>, object: &Subject) -> Option<Problem> {
    let (cluster, target) = (database.cluster, input.target);
    let evicts = input.strategy == Strategy::Drain;
    let time = match commits_wait_until(database, target, input.facts, evicts, input.scope.reboots)? {
        DownUntil::Replaced => format!("until its instance on {target} has moved"),
        _ => format!("while {target} is down"),
    };
    let message = format!(
        "PostgreSQL cluster {} completes no commit {time}, because it requires {} synchronous {}; add an instance, or \
         set dataDurability: preferred",
        cluster.metadata.full_name(),
        cluster.required_standbys,
        plural(cluster.required_standbys, "standby", "standbys")
    );

    let evidence = Evidence::new(object, SYNCHRONOUS, "required", "a spare standby");
    Some(
        Problem::warn(Reason::DatabaseGoesDown, message, evidence)
            .needs("another instance, or dataDurability: preferred"),
    )
}

/// The operator does not switch over to a standby without a WAL receiver, which the API does not show.
fn earlier_timeline(input: &GateInput<'_>, database: &Database<'_>, object: &Subject) -> Option<Problem> {
    let cluster = database.cluster;
    let is_recent = cluster.current_since.is_some_and(|since| input.now < after(since, RESTARTPOINT_SECONDS));
    let names = database.standbys().filter(|pod| pod.is_ready()).map(|pod| &pod.metadata.name);
    let behind = list(names.filter(|name| cluster.on_earlier_timeline.contains(name)), 3);
    if is_recent || behind.is_empty() {
        return None;
    }

    let message = format!(
        "PostgreSQL cluster {} has a standby on an earlier timeline than its primary ({behind}), so the switchover may not \
         happen",
        cluster.metadata.full_name()
    );
    let evidence = Evidence::new(object, TIMELINES, behind, "all on the timeline of the primary");
    Some(Problem::warn(Reason::DatabaseStandbyDiverged, message, evidence))
}

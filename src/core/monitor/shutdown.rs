//! Lets pods start after a shutdown, and sees to it that the cluster never stays stopped unnoticed.
//!
//! Each poll finds the [`Phase`]. Some polls return the pods to their nodes, one removes the policy, a later one finds it gone
//! and stores the end, and the next closes the report and starts the post-check. So the removal of the policy by a user has the
//! same effect, and a new leader can continue anywhere.

mod notices;
mod watch;

use jiff::Timestamp;

use self::watch::{RELEASE_SECONDS, Watch};
use super::Input;
use super::reports::{self, Update};
use crate::api::{CheckStatus, ReportKind, Shutdown, Time, Verdict, after};
use crate::facts::{Observation, Restriction, ShutdownPolicy};
use crate::messages::shutdown::{MAX_NAMES, Stopped, waited_for};
use crate::shutdown::{Binding, Start, StartStep, release};
use crate::text::list;

/// For how long the service tries to remove the policy before it tells the user.
const LIFT_SECONDS: i64 = 60;

/// Where an active shutdown stands.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Phase {
    /// No node has booted, in the seconds that this leader has observed.
    AwaitingPowerOff { seconds: i64 },
    /// Some nodes have booted, but others still run as before. The user may be about to switch those off, so there is no
    /// deadline. `is_long` if it has lasted much longer than the status of a node that is off takes to say so.
    AwaitingOtherNodes { is_long: bool },
    /// No node runs as before, and this is not back yet.
    AwaitingCluster { awaited: String },
    /// Pods are returned to their nodes, or wait for them. `without` is what the deadline has ended the
    /// wait for.
    Starting { without: Option<String> },
}

/// What one poll does about the shutdown.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Effects {
    pub report: Option<Update>,
    /// The shutdown whose start must be stored.
    pub starting: Option<Timestamp>,
    /// The pods to return to their nodes.
    pub bindings: Vec<Binding>,
    /// The shutdown whose policy must admit all pods but those that match this pattern.
    pub release: Option<(Timestamp, String)>,
    /// The policy to remove.
    pub lift: Option<ShutdownPolicy>,
    /// The shutdown whose end must be stored.
    pub ended: Option<Timestamp>,
    /// Whether pods are about to start, so that the next poll should come soon.
    pub has_booted: bool,
}

/// What this leader knows of the active shutdown.
#[derive(Debug, Clone, Default)]
pub(super) struct Memory {
    /// The start time of that shutdown.
    since: Option<Timestamp>,
    watch: Watch,
    starting: Option<Starting>,
}

impl Memory {
    /// Whether this leader performs the start.
    pub(super) const fn is_starting(&self) -> bool {
        self.starting.is_some()
    }
}

/// The start that this leader performs.
#[derive(Debug, Clone, Default)]
struct Starting {
    start: Start,
    /// When it first tried to remove the policy.
    lifting_since: Option<Timestamp>,
}

/// Whether a shutdown has ended that no post-check has followed yet.
pub(super) fn has_just_ended(input: &Input<'_>) -> bool {
    input.facts.config_maps.is_complete()
        && !input.facts.shutdown(input.settings).is_set()
        && reports::open(input.reports, ReportKind::Shutdown).is_some()
}

pub(super) fn step(input: &Input<'_>, memory: &mut Memory) -> Effects {
    let stored = input.facts.shutdown(input.settings);
    let since = stored.active().map(|shutdown| shutdown.since);
    if input.facts.config_maps.known().is_some() && since != memory.since {
        *memory = Memory { since, ..Memory::default() };
    }

    match stored {
        Restriction::Active(shutdown) if input.facts.nodes.known().is_some() => active(input, &shutdown, memory),
        Restriction::Unreadable { error, .. } => {
            let mut update = Update::begin(input, ReportKind::Shutdown, None);
            update.status.verdict = Verdict::Unknown.to_string();
            update.status.message = format!("the shutdown {error}");
            let cause = update.status.message.clone();
            notices::of_stop(input, Stopped::UnreadableRecord(&cause), &mut update);
            Effects { report: Some(update), ..Effects::default() }
        }
        ended if has_just_ended(input) => {
            Effects { report: Some(close(input, ended.document())), ..Effects::default() }
        }
        _ => Effects::default(),
    }
}

/// The cause in `check` is what a forced start does without. It stays from the first poll of that phase.
fn phase(input: &Input<'_>, shutdown: &Shutdown, memory: &mut Memory, check: &mut CheckStatus) -> Phase {
    // Once a pod may have started, waiting protects nothing.
    if shutdown.is_starting || memory.is_starting() {
        let without = if check.cause.is_empty() { None } else { Some(check.cause.clone()) };
        return Phase::Starting { without };
    }

    let phase = memory.watch.observe(input, shutdown, check);
    crate::mutant!(StartsAtFirstBoot if !matches!(phase, Phase::AwaitingPowerOff { .. }) => return Phase::Starting { without: None });
    check.cause = match &phase {
        Phase::Starting { without: Some(awaited) } => awaited.clone(),
        _ => String::new(),
    };
    phase
}

fn active(input: &Input<'_>, shutdown: &Shutdown, memory: &mut Memory) -> Effects {
    let Input { facts, settings, .. } = *input;
    let mut update = Update::begin(input, ReportKind::Shutdown, Some(shutdown.since));
    let check = &mut update.check;
    let phase = phase(input, shutdown, memory, check);
    let failure = memory.watch.failure(shutdown, check);
    let deadline = check.deadline.as_ref().and_then(Time::instant);

    let is_starting = matches!(phase, Phase::Starting { .. });
    if matches!(facts.shutdown_policy, Observation::Absent { .. }) && (shutdown.has_policy || is_starting) {
        return Effects { ended: Some(shutdown.since), report: Some(update), has_booted: true, ..Effects::default() };
    }

    update.status.verdict = Verdict::Blocked.to_string();
    update.status.message = shutdown.describe();
    let has_booted = !matches!(phase, Phase::AwaitingPowerOff { .. } | Phase::AwaitingOtherNodes { is_long: true });
    match phase {
        Phase::AwaitingPowerOff { seconds } => match failure {
            Some(failure) => notices::of_failure(input, shutdown, &failure, &mut update),
            None => notices::while_stopped(input, shutdown, seconds, &mut update),
        },
        Phase::AwaitingOtherNodes { is_long } => {
            let nodes = list(release::nodes_in_old_boot(shutdown, facts, settings), MAX_NAMES);
            update.status.message = format!("{}; waiting for a new boot of {nodes}", shutdown.describe());
            if is_long {
                notices::of_stop(input, Stopped::StillRunning(shutdown, &nodes), &mut update);
            } else if let Some(failure) = failure {
                // The node of a run can reboot while the command runs.
                notices::of_failure(input, shutdown, &failure, &mut update);
            }
        }
        Phase::AwaitingCluster { awaited } => {
            let until = deadline.map_or_default(|deadline| format!(", until about {deadline:.0}"));
            update.status.message.extend(["; waiting for ", &awaited, &until]);
        }
        Phase::Starting { without } => {
            return start(input, shutdown, without.as_deref(), memory.starting.get_or_insert_default(), update);
        }
    }
    Effects { report: Some(update), has_booted, ..Effects::default() }
}

/// Returns the pods to their nodes, and then removes the policy. It stays for the pods that wait.
fn start(
    input: &Input<'_>,
    shutdown: &Shutdown,
    without: Option<&str>,
    starting: &mut Starting,
    mut update: Update,
) -> Effects {
    let Input { facts, settings, now, .. } = *input;
    let step = starting.start.step(facts, settings, now);
    let waiting = &starting.start.waiting;

    let lack = waiting.describe().join("; ");
    let state =
        if lack.is_empty() { String::new() } else { format!(", except those that wait for their nodes ({lack})") };
    update.status.message.extend(["; letting the applications start", &state]);
    if let Some(awaited) = without
        && step != StartStep::Wait
    {
        notices::of_forced_start(input, shutdown, awaited, &mut update);
    }

    let mut effects = Effects { has_booted: true, ..Effects::default() };
    match step {
        StartStep::Bind(bindings) => effects.bindings = bindings,
        StartStep::Wait => {}
        StartStep::Hold => {
            notices::of_waiting_pods(input, waiting, &mut update);
            (effects.release, effects.has_booted) =
                (Some((facts.since_of_policy(shutdown.since), waiting.pattern())), false);
        }
        StartStep::Unreadable(source) => {
            notices::of_stop(input, Stopped::Unreadable(&source), &mut update);
            effects.has_booted = false;
        }
        StartStep::Lift => {
            if now >= after(*starting.lifting_since.get_or_insert(now), LIFT_SECONDS) {
                notices::of_stop(input, Stopped::PolicyRemains, &mut update);
            }
            // A later shutdown may have taken the policy over since the facts were read.
            effects.lift = facts.shutdown_policy.known().filter(|policy| policy.since <= Some(shutdown.since)).cloned();
        }
    }

    if !shutdown.is_starting && effects.lift.is_none() {
        effects.starting = Some(shutdown.since);
    }
    Effects { report: Some(update), ..effects }
}

fn close(input: &Input<'_>, shutdown: Option<&Shutdown>) -> Update {
    let mut update = Update::begin(input, ReportKind::Shutdown, None);
    let check = &mut update.check;
    let cause = std::mem::take(&mut check.cause);
    let without = if cause.is_empty() { None } else { Some(cause.as_str()) };
    (check.deadline, check.waited_seconds, check.boots) = (None, 0, Vec::new());

    update.status.verdict = Verdict::Clear.to_string();
    update.status.message = "the shutdown has ended, and applications may start".to_owned();
    if let Some(awaited) = without {
        update.status.message.extend(["; ", &waited_for(awaited, RELEASE_SECONDS)]);
    }
    notices::of_end(input, shutdown, without, &mut update);
    update
}

//! Before the cordon, pulls the images of the pods that will be down onto the nodes where they will start again
//! (`runbooks/decisions/0038-pre-pull.md`).
//!
//! A request pulls when its turn has come. After a failure it waits in the queue like any blocked one, so that the other
//! nodes go first, and repeats only the failed pull. An attempt is stored before its pod is created, and has its own pod
//! name. The pod is deleted at its first error, because the kubelet would keep asking the registry.
//!
//! A pull whose pod is refused does not block. The run goes without it, and says so.

mod attempt;

use std::collections::BTreeSet;
use std::ops::ControlFlow::Continue;

use jiff::Timestamp;

use crate::api::v1alpha1::{MaintenanceStatus, PrePullStatus, PullState, PullStatus};
use crate::api::{Finding, GateId, Moment, Phase, Status, Time, after};
use crate::drain::{MAX_PULLING_NODES, NeededPull};
use crate::facts::{CanaryPod, Metadata, Source as _};
use crate::gates::pulls;
use crate::mutant;
use crate::run::effect::{Effect, PodRole, Preflight};
use crate::run::state::{FAST_POLL_SECONDS, OwnPod, POLL_SECONDS, Run};
use crate::run::transition::Flow;
use crate::text::{count, list};

/// How long the pulls that follow each other may take together. The other requests wait meanwhile.
pub const PULL_SECONDS: i64 = 1200;
/// The most pulls at once. A node has one at a time, because its kubelet serializes them by default.
const MAX_PARALLEL: usize = 3;
/// The most pulls of a request, and the longest name of an image. Both keep the status small.
const MAX_PULLS: usize = 100;
const MAX_NAME_BYTES: usize = 512;
/// How long a successful pull counts. A tag can be deleted later, and the kubelet removes images that no pod uses.
const VALID_SECONDS: i64 = 1800;
/// How long after its retry was due a failure is forgotten, as when the window has closed.
const FORGET_SECONDS: i64 = 3600;
/// The most images that a message names.
const MAX_NAMED: usize = 3;
/// The name of this check, if a run goes without it.
const CHECK: &str = "pre-pull";

/// What the pulls mean for a request in this step.
struct Assessment {
    /// The finding about the failed pulls that are still needed, if any.
    finding: Option<Finding>,
    /// Every needed pull, with its state.
    pulls: Vec<PullStatus>,
    /// The needed pulls that exceed the limits.
    left_out: usize,
}

/// An override of the gate also skips the pulls, so that a user need not wait for one that hangs.
fn is_enabled(run: &Run<'_>) -> bool {
    run.input.settings.pre_pulls() && !run.overrides(GateId::Workloads)
}

fn stored(status: &MaintenanceStatus) -> &[PullStatus] {
    status.pre_pull.as_ref().map_or(&[], |state| &state.pulls)
}

/// Whether a time has come. One that is missing or invalid has.
fn has_come(time: Option<&Time>, seconds: i64, now: Timestamp) -> bool {
    time.and_then(Time::instant).is_none_or(|time| now >= after(time, seconds))
}

/// Whether a pull has started and has no result yet.
pub fn is_in_progress(status: &MaintenanceStatus) -> bool {
    status.phase == Phase::Pending && stored(status).iter().any(PullStatus::is_in_progress)
}

/// Stores the results of the pulls that have ended, and forgets those that are too old.
pub fn observe(run: &mut Run<'_>) {
    if run.status.phase != Phase::Pending {
        return;
    }
    let Some(mut state) = run.status.pre_pull.clone() else { return };
    let now = run.input.now;

    let is_late = has_come(state.started_at.as_ref(), PULL_SECONDS, now);
    for pull in &mut state.pulls {
        if let Some(result) = pull.attempt.and_then(|number| attempt::result(run, &pod_name(run, number), is_late)) {
            attempt::store(pull, result, now);
        }
    }

    if !state.pulls.iter().any(PullStatus::is_in_progress) {
        state.pulls.retain(|pull| match pull.has_failed() {
            true => !has_come(pull.retry_at.as_ref(), FORGET_SECONDS, now),
            false => !has_come(pull.ended_at.as_ref(), VALID_SECONDS, now),
        });
    }
    run.status.pre_pull = Some(state);
}

/// `None` if the pods of the node are unknown.
fn assess(run: &Run<'_>) -> Option<Assessment> {
    let known = stored(&run.status);
    run.with_gate_input(Moment::Start, |input| {
        let mut needed = pulls::needed(input)?;
        // A node lists an image once it has pulled it, which must not bring the turn of one more node.
        needed.retain(|pull| known.iter().any(|known| pull.is(known)) || count_tried(pull, known) < MAX_PULLING_NODES);

        let all = needed.len();
        needed.retain(|pull| pull.image.len() <= MAX_NAME_BYTES);
        needed.truncate(MAX_PULLS);

        let finding = pulls::check(input, &needed, known);
        let finding = if finding.status == Status::Pass { None } else { Some(finding) };
        let pulls = needed.iter().map(|pull| {
            known.iter().find(|known| pull.is(known)).cloned().unwrap_or_else(|| PullStatus {
                image: pull.image.to_owned(),
                node: pull.node.to_owned(),
                always: pull.is_always,
                ..PullStatus::default()
            })
        });
        Some(Assessment { finding, pulls: pulls.collect(), left_out: all - needed.len() })
    })
}

/// The number of nodes that pull the same image in the same way, or have done so.
fn count_tried(pull: &NeededPull<'_>, known: &[PullStatus]) -> usize {
    let same = known.iter().filter(|known| known.image == pull.image && known.always == pull.is_always);
    same.filter(|known| matches!(known.state(), PullState::Pulling | PullState::Pulled)).count()
}

/// The failed pulls that keep the request waiting. Repeats those that are due, on one node for each image. The other
/// gates must pass, so that nothing is pulled while the request could not start anyway.
pub fn known_blocker(run: &mut Run<'_>) -> Option<Finding> {
    if !is_enabled(run) || !stored(&run.status).iter().any(PullStatus::has_failed) {
        return None;
    }
    let Assessment { finding, pulls, .. } = assess(run)?;
    let finding = finding.filter(Finding::blocks)?;

    let (now, mut due) = (run.input.now, pulls.clone());
    due.retain(PullStatus::has_failed);
    due.dedup_by(|one, earlier| one.image == earlier.image);
    due.retain(|pull| pull.state() == PullState::Failed && has_come(pull.retry_at.as_ref(), 0, now));
    start(run, &pulls, &due);
    Some(finding)
}

/// Continues once every needed image is pulled, or its failure does not block. [`known_blocker`] must have found nothing.
pub fn require_images(run: &mut Run<'_>) -> Flow {
    mutant!(SkipsPrePull => return Continue(()));
    if !is_enabled(run) {
        return Continue(());
    }
    let Some(Assessment { pulls, .. }) = assess(run) else { return Continue(()) };

    // A failure that does not block is not waited for, even while it is being repeated.
    let mut open = pulls.clone();
    open.retain(|pull| matches!(pull.state(), PullState::Waiting | PullState::Pulling));
    start(run, &pulls, &open);
    if open.is_empty() {
        return Continue(());
    }

    let mut images: Vec<&str> = open.iter().map(|pull| pull.image.as_str()).collect();
    images.dedup();
    run.status.set_wait(&format!("pulling {} before the cordon", list(images, MAX_NAMED)));
    run.wait(POLL_SECONDS)
}

/// Starts as many of the `due` pulls as the limits allow, and creates the pods of all that are in progress.
fn start(run: &mut Run<'_>, needed: &[PullStatus], due: &[PullStatus]) {
    if due.is_empty() && run.status.pre_pull.is_none() {
        return;
    }
    let mut state: Box<PrePullStatus> = run.status.pre_pull.take().unwrap_or_default();
    let was_in_progress = run.input.maintenance.status.as_ref().is_some_and(is_in_progress);

    // A failure keeps its pause while its node is briefly no destination.
    let has_room = state.pulls.len() < MAX_PULLS;
    state.pulls.retain(|pull| {
        let is_needed = needed.iter().any(|needed| needed.key() == pull.key());
        is_needed || (has_room && !pull.is_in_progress())
    });

    for pull in due {
        let busy: Vec<&PullStatus> = state.pulls.iter().filter(|other| other.is_in_progress()).collect();
        if busy.len() >= MAX_PARALLEL || busy.iter().any(|other| other.node == pull.node) {
            continue;
        }
        if busy.is_empty() && !was_in_progress {
            state.started_at = Some(Time::from(run.input.now));
        }
        state.attempts = state.attempts.saturating_add(1);
        state.pulls.retain(|other| other.key() != pull.key());
        state.pulls.push(PullStatus { attempt: Some(state.attempts), ..pull.clone() });
    }

    // A step without a rejected request ends the leader's back-off, which would grow with each further refusal.
    let pauses = state.pulls.iter().any(|pull| was_just_refused(pull, run.input.now));
    if pauses {
        run.requeue_in(1);
    }
    for pull in &state.pulls {
        if let Some(name) = pull.attempt.map(|number| pod_name(run, number))
            && !pauses
            && matches!(run.unprivileged_pod(&name), OwnPod::Missing)
        {
            let of = Preflight::Pull { image: pull.image.clone(), is_always: pull.always };
            run.emit(Effect::CreatePreflightPod { name, node: pull.node.clone(), of });
        }
    }
    run.status.pre_pull = Some(state);
}

fn was_just_refused(pull: &PullStatus, now: Timestamp) -> bool {
    !pull.refusal.is_empty() && !has_come(pull.ended_at.as_ref(), 1, now)
}

/// Runs when the request starts: warns of the images that it goes without.
pub fn warn(run: &mut Run<'_>) {
    if !is_enabled(run) {
        return;
    }
    let Some(Assessment { finding, pulls, left_out }) = assess(run) else {
        return run.skip_check(CHECK, "no image was pulled before the cordon: the pods of the node could not be read");
    };

    if let Some(finding) = finding {
        run.warn(finding.message);
    }
    warn_of_refusals(run, &pulls);
    let without_space = run.with_gate_input(Moment::Start, pulls::without_space);
    if !without_space.is_empty() {
        let images = list(without_space, MAX_NAMED);
        run.skip_check(CHECK, format!("disk pressure kept the nodes from pulling {images}"));
    }
    if left_out > 0 {
        run.skip_check(CHECK, format!("{} did not fit the limits, and were left out", count(left_out, "pull")));
    }
}

fn warn_of_refusals(run: &mut Run<'_>, pulls: &[PullStatus]) {
    let (refused, tried): (Vec<_>, Vec<_>) = pulls.iter().partition(|pull| pull.state() == PullState::Refused);
    let (on_full_nodes, others): (Vec<_>, Vec<_>) = refused.into_iter().partition(|pull| pull.refusal.is_empty());

    // A full node would not get the replacement either, so a pull on another one is enough.
    let mut untried: BTreeSet<&String> = on_full_nodes.iter().map(|pull| &pull.image).collect();
    untried.retain(|image| tried.iter().chain(&others).all(|pull| pull.image != **image));
    if !untried.is_empty() {
        run.skip_check(CHECK, format!("no node had room for a pod to pull {}", list(untried, MAX_NAMED)));
    }

    if let Some(first) = others.first() {
        let images: BTreeSet<&String> = others.iter().map(|pull| &pull.image).collect();
        let images = list(images, MAX_NAMED);
        run.skip_check(
            CHECK,
            format!("the pull of {images} was not checked, because its pod was refused: {}", first.refusal),
        );
    }
}

fn pod_name(run: &Run<'_>, attempt: i64) -> String {
    format!("maint-{}-pull-{attempt}-preflight", run.name())
}

/// The attempt of a pod, if it is one of this run's pulls.
fn attempt_of(run: &Run<'_>, pod: &Metadata) -> Option<i64> {
    let number = pod.name.strip_suffix("-preflight")?.rsplit_once('-')?.1.parse().ok()?;
    (pod.name == pod_name(run, number)).then_some(number)
}

/// Deletes the pods whose result is stored, and polls the others.
pub fn clean_up(run: &mut Run<'_>) {
    if !run.status.phase.effective().is_terminal() && run.halt().is_free() {
        delete_pods(run);
    }

    // Most pulls take seconds, and each step of a request evaluates all gates.
    if is_in_progress(&run.status) {
        let started = run.status.pre_pull.as_ref().and_then(|state| state.started_at.as_ref()?.instant());
        let elapsed = started.map_or(0, |started| run.input.now.duration_since(started).as_secs());
        run.requeue_in((elapsed / 4).clamp(FAST_POLL_SECONDS, POLL_SECONDS));
    }
}

/// Deletes the pods of all pulls that are not in progress. False if the pods could not be read.
pub fn delete_pods(run: &mut Run<'_>) -> bool {
    if run.status.pre_pull.is_none() {
        return true;
    }
    let pods = &run.input.facts.canary_pods;
    for pod in pods.valid() {
        let Some(number) = attempt_of(run, &pod.metadata) else { continue };
        if !is_in_progress(&run.status) || !stored(&run.status).iter().any(|pull| pull.attempt == Some(number)) {
            run.delete_pod(PodRole::Preflight, &pod.metadata);
        }
    }
    run.current(pods, CanaryPod::SPEC.max_age_seconds).is_some()
}

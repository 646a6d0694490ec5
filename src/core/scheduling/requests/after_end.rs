//! What becomes of a node's need for a reboot when a run ends without one. Commands and notifications both say it.

use jiff::Timestamp;

use super::{triggers_of, unserved};
use crate::api::names::ANNOTATION_LAST_QUERY;
use crate::api::{Action, Document as _, LastQuery, Outcome, Phase, Trigger, action_of_scope, reboot_command};
use crate::command;
use crate::config::{Mode, Settings};
use crate::facts::{Facts, MaintenanceSummary, Node, Restriction};
use crate::kured::backoff::{Attempt, Backoff};
use crate::scheduling::start::Starts;
use crate::scheduling::windows::WindowState;
use crate::scheduling::{failures, fleet};
use crate::text::quoted;

/// What requests the reboot of a node again.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Requester {
    Kured,
    /// A trigger of this name.
    Trigger(String),
    /// A user, with the Maintenance of this name.
    User(String),
}

/// What follows the end of a run that did not reboot its node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AfterEnd {
    node: String,
    is_cancelled: bool,
    requesters: Vec<Requester>,
    /// When the next run can start.
    next_attempt: String,
    ended: Option<EndedRequest>,
}

/// A user's earlier request that ends with the run.
#[derive(Debug, Clone, PartialEq, Eq)]
struct EndedRequest {
    name: String,
    scope: String,
}

impl EndedRequest {
    /// Says how to make the request again. `node` is a shell word.
    fn sentence(&self, node: &str) -> String {
        let Self { name, scope } = self;
        let request = reboot_command(node, scope, None);
        // A scope that leaves the action to the user cannot run unattended.
        let (verb, command) =
            if action_of_scope(scope).is_some() { ("request", request) } else { ("queue", request.with(" --tonight")) };
        format!("the earlier request {name} has ended too; to {verb} it again: {command}")
    }
}

impl AfterEnd {
    /// For the run `name`, which the facts may still show as unfinished. `is_cancelled` is whether a user cancelled it,
    /// and `ends_as` is its final phase.
    /// `None` if the facts lack the run or its node, or the node has rebooted.
    pub fn predict(
        facts: &Facts,
        settings: &Settings,
        name: &str,
        is_cancelled: bool,
        ends_as: Phase,
        now: Timestamp,
    ) -> Option<Self> {
        let mut own = facts.maintenances.valid().find(|run| run.metadata.name == name)?.clone();
        own.request.is_cancelled |= is_cancelled;
        if !own.is_finished() {
            (own.phase, own.step_started) = (ends_as.into(), Some(now));
        }
        let node = facts.nodes.named(&own.node_name)?;
        if Attempt::from(&own).boot_id.is_some_and(|boot| boot != node.boot_id) {
            return None;
        }
        let mut runs = runs_of(facts, node);
        runs.retain(|run| run.metadata.name != name);
        runs.extend(facts.deleted_runs(settings).into_iter().flatten().filter(|run| run.node_name == own.node_name));
        let stood = unserved(node, &runs);
        runs.push(&own);
        let stands = unserved(node, &runs);
        let mut requesters = Vec::new();
        if is_requested_by_kured(node, &runs) {
            requesters.push(Requester::Kured);
        }
        if let Some(name) = stands {
            requesters.push(Requester::User(name.to_owned()));
        }
        if let Some(trigger) = triggers_of(facts, node, settings, now).into_iter().next() {
            requesters.push(Requester::Trigger(trigger.name));
        }
        let ended = runs.iter().find(|run| stands.is_none() && stood == Some(run.metadata.name.as_str()));
        Some(Self {
            node: own.node_name.clone(),
            is_cancelled: own.request.is_cancelled,
            requesters,
            next_attempt: describe_next_attempt(&Starts { facts, settings, ending: Some(&own), now }, node),
            ended: ended.map(|run| EndedRequest { name: run.metadata.name.clone(), scope: run.scope.clone() }),
        })
    }

    /// The name of a user's earlier request that ends with the run.
    pub fn ended_request(&self) -> Option<&str> {
        self.ended.as_ref().map(|request| request.name.as_str())
    }

    /// One sentence for each request that ends or returns. After a cancel, the last says how to keep the node up.
    pub fn sentences(&self) -> Vec<String> {
        let (node, word) = (&self.node, quoted(&self.node));
        let ended = self.ended.iter().map(|request| request.sentence(&word));
        let returns = self.requesters.iter().map(|requester| match requester {
            Requester::Kured => format!("kured will ask again if {node} still needs a reboot"),
            Requester::Trigger(name) => format!("the request returns while its trigger applies ({name})"),
            Requester::User(name) => format!("the request {name} returns"),
        });
        let mut sentences: Vec<String> = ended.chain(returns).collect();
        if self.requesters.is_empty() {
            return sentences;
        }
        sentences.push(self.next_attempt.clone());
        if self.is_cancelled {
            let skip = command!("maint skip {word}");
            sentences.push(format!("to keep {node} up until the next window has closed: {skip}"));
        }
        sentences
    }
}

/// Says when the next unattended run on a node can start.
pub fn describe_next_attempt(starts: &Starts<'_>, node: &Node) -> String {
    let Starts { facts, settings, ending, now } = *starts;
    let name = &node.metadata.name;
    if settings.mode == Mode::Observe {
        return "no run starts automatically in mode observe".to_owned();
    }
    if matches!(facts.halt(settings, now), Ok(Restriction::Active(halt)) if halt.until.is_none()) {
        return "no run starts while maint is halted".to_owned();
    }
    if matches!(node.hold(now), Restriction::Active(hold) if hold.until.is_none()) {
        return format!("no run starts while {name} is on hold");
    }

    let earlier = facts.runs_with_deleted(settings).filter(|run| ending.is_none_or(|own| own.metadata != run.metadata));
    let mut runs: Vec<_> = earlier.chain(ending).collect();
    runs.retain(|run| run.node_name == *name && run.is_finished());
    let backoff = Backoff::for_node(node, runs.iter().copied(), now).map(|backoff| (backoff.until, String::new()));
    let is_blocked = match fleet::schedule_of(facts, settings, name).state(now) {
        WindowState::Open(open) => runs.iter().any(|run| failures::was_cancelled_in(run, &open.occurrence.id())),
        WindowState::Closed(_) => false,
    };

    let start = starts.of_node(name, now, is_blocked, backoff);
    match start.at {
        Some(at) if at <= now => "the next attempt can start at once".to_owned(),
        Some(at) => format!("the next attempt is not before {}", settings.local_time(at)),
        None => format!("no run starts automatically: {}", start.why_never.unwrap_or_default()),
    }
}

/// The finished Maintenance of a user's request that will return, if the node has one. Cancelling it ends the request.
pub fn returning_request<'a>(facts: &'a Facts, node: &str) -> Option<&'a str> {
    let node = facts.nodes.named(node)?;
    let runs = runs_of(facts, node);
    if runs.iter().all(|run| run.is_finished()) { unserved(node, &runs) } else { None }
}

fn runs_of<'a>(facts: &'a Facts, node: &Node) -> Vec<&'a MaintenanceSummary> {
    facts.maintenances.valid().filter(|run| run.node_name == node.metadata.name).collect()
}

/// Whether kured has asked to end this boot, and has not fallen silent since. After the start of a run, its queries may
/// be caused by maint's own sentinel.
pub(crate) fn is_requested_by_kured(node: &Node, runs: &[&MaintenanceSummary]) -> bool {
    let latest = runs.iter().filter(|run| shows_request_of_kured(run, node)).max_by_key(|run| run.created);
    latest.is_some_and(|run| run.phase != Phase::Succeeded && run.outcome != Outcome::WishWithdrawn)
}

fn shows_request_of_kured(run: &MaintenanceSummary, node: &Node) -> bool {
    let is_its_own = run.trigger == Trigger::Unattended && run.request.cause.is_none();
    let query = run.metadata.annotations.get(ANNOTATION_LAST_QUERY);
    let has_asked =
        !run.started && query.is_some_and(|text| LastQuery::parse(text).is_ok_and(|query| query.is_confirmed()));
    run.action == Action::Kured && run.request.boot_id == node.boot_id && (is_its_own || has_asked)
}

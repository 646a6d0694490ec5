//! Explains a finding, or a run that is held or has failed. A gate can give its own text. Otherwise the parts come from
//! the message and the catalog, so a record without an explanation gets one too.

#[cfg(test)]
mod tests;

use jiff::Timestamp;

use super::v1alpha1::{Explanation, FindingStatus, Maintenance, MaintenanceSpec, MaintenanceStatus};
use super::{
    Evidence, Finding, GateId, NextStep, Outcome, Phase, Reason, Remediation, SelfResolving, Status, Time, next_steps,
};
use crate::text::quoted;
use crate::{code, const_code};

impl Finding {
    /// The headline, cause, effect, remedy and evidence. Only the cause is set if there is no problem.
    pub fn explain(&self) -> Explanation {
        let general = general(self.status, Some(self.reason), &self.message, self.outlook.clone(), &self.evidence);
        with_own(general, self.explanation.as_deref())
    }

    /// What maint found, without the advice and the raw errors that the message can contain.
    pub fn cause(&self) -> &str {
        self.explanation.as_ref().map_or(&self.message, |own| &own.cause)
    }
}

impl FindingStatus {
    /// See [`Finding::explain`]. A status that this version does not know counts as unknown.
    pub fn explain(&self) -> Explanation {
        let outlook = self.outlook.as_ref().and_then(|stored| {
            Some(Remediation { needs: stored.needs.clone(), heals: stored.heals.parse().ok()?, wait_ends: None })
        });
        let evidence: Vec<Evidence> = self.evidence.iter().map(Evidence::from).collect();
        let status = self.status.get().unwrap_or(Status::Unknown);
        let mut general = general(status, self.reason.known(), &self.message, outlook, &evidence);
        if general.headline.is_empty() && status >= Status::Warn {
            general.headline = format!("gate {} reports {}", self.gate, self.reason);
        }
        with_own(general, self.explanation.as_ref())
    }

    /// See [`Finding::cause`].
    pub fn cause(&self) -> &str {
        self.explanation.as_ref().map_or(&self.message, |own| &own.cause)
    }
}

fn general(
    status: Status,
    reason: Option<Reason>,
    message: &str,
    outlook: Option<Remediation>,
    evidence: &[Evidence],
) -> Explanation {
    let effect = match status {
        Status::Pass | Status::NotApplicable => return Explanation { cause: message.into(), ..Explanation::default() },
        Status::Warn => "this does not block a run",
        Status::Unknown => "maint cannot tell whether it is safe, so a run cannot start or continue",
        Status::Block => "a run cannot start or continue",
    };
    let outlook = outlook.or_else(|| reason.map(Remediation::default_for));
    let heals = outlook.as_ref().is_some_and(|outlook| outlook.heals == SelfResolving::Yes);
    Explanation {
        headline: reason.map_or_default(Reason::headline),
        cause: message.to_owned(),
        effect: if heals { format!("{effect}. It resolves by itself") } else { effect.to_owned() },
        remedy: outlook.map_or_default(|outlook| format!("this needs {}", outlook.needs)),
        evidence: evidence.iter().map(ToString::to_string).collect(),
    }
}

/// The gate's own parts replace the general ones. The effect depends on the status, which a policy can still change.
fn with_own(general: Explanation, own: Option<&Explanation>) -> Explanation {
    match own {
        Some(own) => Explanation { effect: general.effect, ..own.clone() }.bounded(),
        None => general.bounded(),
    }
}

/// What only the leader knows about a run. The default is for a record without an explanation.
#[derive(Debug, Clone, Default)]
pub(crate) struct Circumstances {
    /// Whether the node is cordoned, if that is known.
    pub(crate) is_cordoned: Option<bool>,
    /// Whether a held run continues when its cause ends.
    pub(crate) continues: bool,
    /// Further effects, each a sentence without its period.
    pub(crate) effects: Vec<String>,
}

impl Maintenance {
    /// Why the run is held, has failed or could not start. `None` for any other run.
    pub fn explain(&self) -> Option<Explanation> {
        let status = self.status.as_ref()?;
        let derived = explain_run(self.name(), &self.spec, status, &Circumstances::default())?;
        let cause = status.held_because().unwrap_or(&status.message);
        let mut explanation = match (status.explanation.clone(), later_cause(status)) {
            // The stored explanation is as old as the last notification.
            (Some(stored), Some(_)) => Explanation { effect: stored.effect, ..derived },
            // The workloads that a finished run has left down may be back or accepted by now.
            (Some(stored), None) if self.phase().is_terminal() => Explanation { remedy: derived.remedy, ..stored },
            (Some(stored), None) => stored,
            (None, later) => Explanation { cause: later.unwrap_or_else(|| cause.into()), ..derived },
        };
        if cause != status.message {
            // A halt or a command has changed the message since.
            explanation.effect = format!("{}. Latest status: {}", explanation.effect, status.message);
        }
        Some(explanation.bounded())
    }

    /// Whether the run has failed without leaving a workload down, and its node may try again.
    pub fn is_past_failure(&self, now: Timestamp) -> bool {
        /// A manual run has no window, so it counts for as long as its user may take to see it.
        const MANUAL_SECONDS: i64 = 3_600;

        let Some(status) = &self.status else { return false };
        if self.phase() != Phase::Failed {
            return false;
        }

        let ended = status.step_started_at.as_ref().and_then(Time::instant);
        let may_try_again = match status.window.as_ref().and_then(|window| window.ends_at.instant()) {
            Some(closes) => now >= closes,
            None => ended.is_some_and(|ended| now.duration_since(ended).as_secs() > MANUAL_SECONDS),
        };
        may_try_again && status.unrecovered.is_empty()
    }
}

impl MaintenanceStatus {
    /// Why the run ended without its action, in a few words.
    pub(crate) fn failure(&self) -> String {
        let outcome = self.outcome.known();
        failure(outcome, cause_of(self, outcome).as_ref()).to_owned()
    }

    /// The message with which a held run entered that phase.
    pub(crate) fn held_because(&self) -> Option<&str> {
        if self.phase != Phase::Held {
            return None;
        }

        let at = self.held_at.as_ref()?;
        let entry = self.timeline.iter().find(|entry| entry.phase == Phase::Held && entry.at == *at)?;
        Some(&entry.message)
    }
}

/// Explains the run `name`, if it is held, has failed or could not start. The headline starts with the node's name.
pub(crate) fn explain_run(
    name: &str,
    spec: &MaintenanceSpec,
    status: &MaintenanceStatus,
    circumstances: &Circumstances,
) -> Option<Explanation> {
    let (node, outcome) = (spec.node_name.as_str(), status.outcome.known());
    let is_held = match status.phase.get() {
        Ok(Phase::Held) => true,
        Ok(Phase::Failed) => false,
        Ok(Phase::Cancelled) if outcome == Some(Outcome::StartTimeout) => false,
        _ => return None,
    };
    let finding = cause_of(status, outcome);
    let step = next_steps(name, spec, status).into_iter().next();
    let headline = match (&finding, is_held) {
        (_, false) if is_reboot_missed(status) => format!("{node} did not reboot: {}", status.failure()),
        (_, false) => format!("{node} was not maintained: {}", status.failure()),
        (Some(finding), true) => {
            // `n1 rebooted, but API server n2 cannot reach it`
            let but = finding.headline.strip_suffix(&format!(" {node}")).map(|start| format!("{start} it"));
            format!("{node} {}, but {}", done(status), but.as_ref().unwrap_or(&finding.headline))
        }
        (None, true) => format!("{node} {}", hold(outcome, status)),
    };
    let remedy = if is_held {
        remedy_of_hold(name, node, status, finding.as_ref(), circumstances)
    } else if let (Some(finding), Some(retry)) = (&finding, &step)
        && !finding.remedy.is_empty()
        && retry.required
    {
        Some(format!("{}. Then retry: {}", finding.remedy, retry.command.code()))
    } else {
        None
    };
    let explanation = Explanation {
        headline,
        cause: later_cause(status).unwrap_or_else(|| status.message.clone()),
        effect: effect(node, status, is_held, circumstances),
        remedy: remedy.or_else(|| step.as_ref().map(NextStep::as_remedy)).unwrap_or_default(),
        evidence: finding.map_or_default(|finding| finding.evidence),
    };
    Some(explanation.bounded())
}

/// What to fix, and how the held run `name` then continues. `None` if no fix is known.
fn remedy_of_hold(
    name: &str,
    node: &str,
    status: &MaintenanceStatus,
    finding: Option<&Explanation>,
    circumstances: &Circumstances,
) -> Option<String> {
    let fix = match finding {
        _ if status.outcome == Outcome::NodeNotBack => format!("check the console and power of {node}"),
        Some(finding) if !finding.remedy.is_empty() => finding.remedy.clone(),
        _ => return None,
    };

    let resume = code!("maint resume {}", quoted(name));
    // A canary is repeated only on request, which its remedy says.
    if matches!(status.outcome.reason(), Some(Reason::CanaryFailed | Reason::CanaryTimedOut)) {
        Some(fix.replace(const_code!("maint resume"), &resume))
    } else if circumstances.continues {
        Some(format!("{fix}. maint then continues by itself"))
    } else {
        Some(format!("{fix}. If the run is still held after that, run {resume}"))
    }
}

/// The cause of a hold whose message is out of date. The message names the workload that was down then, and another one
/// can keep the run held after that.
fn later_cause(status: &MaintenanceStatus) -> Option<String> {
    let is_of_workloads = |gate: &str| gate == GateId::Workloads.as_str();
    if status.phase != Phase::Held || !status.stopping_gate().is_some_and(|by| is_of_workloads(&by.gate)) {
        return None;
    }

    let first = status.held_because().unwrap_or(&status.message);
    match status.findings.iter().find(|finding| finding.blocks() && is_of_workloads(&finding.gate)) {
        Some(current) if first.contains(current.cause()) => None,
        Some(current) => Some(current.cause().to_owned()),
        None => Some(format!("when the run was held: {first}")),
    }
}

/// The finding that stopped the run. Other outcomes have their own cause, whatever the gates report meanwhile.
fn cause_of(status: &MaintenanceStatus, outcome: Option<Outcome>) -> Option<Explanation> {
    let mut blocking = status.findings.iter().filter(|finding| finding.blocks());
    let named = match (status.stopping_gate(), outcome) {
        (Some(by), _) => blocking.find(|finding| finding.gate == by.gate && finding.reason.as_str() == by.reason),
        (None, None) => blocking.find(|finding| finding.reason.as_str() == status.outcome.as_str()),
        (None, Some(_)) => return None,
    };
    let of_catalog = |reason| general(Status::Block, Some(reason), "", None, &[]);
    named.map(FindingStatus::explain).or_else(|| status.outcome.reason().map(of_catalog))
}

/// What the run has achieved when a gate holds it.
fn done(status: &MaintenanceStatus) -> &'static str {
    let has_rebooted = status
        .node
        .as_ref()
        .is_some_and(|node| ![node.boot_id_before.as_str(), ""].contains(&node.boot_id_after.as_str()));
    if has_rebooted { "rebooted" } else { "is back" }
}

/// Whether the run was to reboot its node, and ended in its drain. Other failures can follow an unexpected reboot.
fn is_reboot_missed(status: &MaintenanceStatus) -> bool {
    status.reboots && status.outcome == Outcome::DrainDeadline
}

/// Why a run is held, as the predicate of a sentence about its node.
fn hold(outcome: Option<Outcome>, status: &MaintenanceStatus) -> String {
    match outcome {
        Some(Outcome::NodeNotBack) => "did not come back".to_owned(),
        Some(Outcome::NodeDidNotReboot) => "did not reboot".to_owned(),
        Some(Outcome::ActionFailed) => "is held, because the action failed".to_owned(),
        Some(Outcome::PostHookFailed) => "is held, because a post-hook failed".to_owned(),
        Some(Outcome::NodeOnHold) => "is verified, but on hold".to_owned(),
        Some(Outcome::NotSettled) => format!("{}, but the cluster did not recover", done(status)),
        Some(Outcome::NotVerified) => format!("{}, but could not be verified", done(status)),
        _ => "is held".to_owned(),
    }
}

/// Why a run ended without its action.
fn failure(outcome: Option<Outcome>, finding: Option<&Explanation>) -> &str {
    match (outcome, finding) {
        (Some(Outcome::OtherNodeUnavailable), _) => "another node is unavailable",
        (_, Some(finding)) => &finding.headline,
        (Some(Outcome::CordonRemoved), _) => "its cordon was removed",
        (Some(Outcome::NodeReplaced), _) => "it was deleted or replaced",
        (Some(Outcome::DrainDeadline), _) => "its drain timed out",
        (Some(Outcome::EvictionsRefused), _) => "evictions are refused",
        (Some(Outcome::HandoverTimeout), _) => "the hand-over timed out",
        (Some(Outcome::WindowClosed), _) => "the window closed",
        (Some(Outcome::StartTimeout), _) => "it could not start in time",
        (Some(Outcome::ReplacementCrashed), _) => "an application crashes after its move",
        (Some(Outcome::KuredDrainFailed), _) => "kured's drain failed",
        (Some(Outcome::ActionNotStarted), _) => "the action did not start",
        (Some(Outcome::ActionFailed | Outcome::NodeDidNotReboot), _) => "the action failed",
        (Some(Outcome::PreHookFailed), _) => "a pre-hook failed",
        _ => "the run failed",
    }
}

fn effect(node: &str, status: &MaintenanceStatus, is_held: bool, circumstances: &Circumstances) -> String {
    // A post-hook can hold a run after its rollback.
    let stored = (is_held && status.held_from.is_none()).then_some(status.cordon_off_at.is_none());
    let state = match circumstances.is_cordoned.or(stored) {
        _ if is_held && status.cordon_off_at.is_some() => format!("{node} is not cordoned by maint"),
        Some(false) if is_held => format!("{node} is not cordoned by maint"),
        Some(true) => format!("{node} stays cordoned"),
        Some(false) => format!("{node} is schedulable"),
        None if is_held => format!("the run of {node} has not ended"),
        None if status.node.is_none() => format!("maint did not change {node}"),
        None => format!("the run of {node} has ended"),
    };

    let mut sentences = vec![state.as_str()];
    if is_held {
        sentences.push("No other node reboots until this is resolved");
    } else if status.window.is_some() && status.phase == Phase::Failed {
        sentences.push("This failure ends the unattended runs of its window");
    }
    sentences.extend(circumstances.effects.iter().map(String::as_str));
    sentences.join(". ")
}

//! Records what kept an unattended request from starting in a window. After the window has closed, the findings no
//! longer show that, and the window's report needs it.

use crate::api::v1alpha1::{FindingStatus, WaitStatus};
use crate::api::{GateId, Reason, Status, Time};
use crate::config::Mode;
use crate::run::state::Run;
use crate::scheduling::windows::Open;

/// Stores the main blocking finding, or else `why`. The last cause before the latest start is the one that stays.
pub fn record(run: &mut Run<'_>, open: &Open, why: &str) {
    let occurrence = open.occurrence.id();
    let known = run.status.waited.as_ref().filter(|known| known.occurrence == occurrence);
    if known.is_some_and(|known| is_final(run, open, known)) {
        return;
    }
    // A step that could not evaluate the gates can leave the findings from before the window.
    let is_stale = run.status.findings.iter().any(|finding| finding.reason == Reason::OutsideWindow);
    let cause =
        run.status.findings.iter().filter(|finding| finding.blocks() && !is_stale).min_by_key(|finding| rank(finding));
    let mut new = WaitStatus { occurrence, ends_at: Time::from(open.ends_at), ..WaitStatus::default() };
    match cause {
        Some(finding) => {
            (new.gate, new.reason, new.message) =
                (finding.gate.clone(), finding.reason.to_string(), finding.cause().to_owned());
            new.object = finding.evidence.first().map_or_default(|evidence| evidence.object.clone());
            new.needs_action = needs_action(finding);
        }
        None => why.clone_into(&mut new.message),
    }
    run.status.waited = Some(new);
}

/// Whether the stored cause stays for the rest of the window. One that was found under other settings does not.
fn is_final(run: &Run<'_>, open: &Open, known: &WaitStatus) -> bool {
    if known.reason == Reason::ObserveMode.as_str() {
        // A request that only the mode blocked would have started at that moment.
        return run.input.settings.mode == Mode::Observe;
    }
    let is_approval_over =
        known.reason == Reason::ApprovalRequired.as_str() && run.input.settings.mode != Mode::Approve;
    run.input.now > open.latest_start && known.ends_at.instant() == Some(open.ends_at) && !is_approval_over
}

fn needs_action(finding: &FindingStatus) -> bool {
    finding.standing().is_lasting() && !finding.standing().is_mode()
}

/// Orders causes before their consequences. A held node, for example, also fails the checks of paths and volumes.
fn rank(finding: &FindingStatus) -> u8 {
    match (finding.gate.parse(), finding.reason.get()) {
        (_, Ok(Reason::ObserveMode)) => 7,
        _ if finding.status != Status::Block => 6,
        // An approval lapses when the window is used up, which is then the cause.
        (_, Ok(Reason::ApprovalRequired)) => 4,
        // A replica on another node takes the Lease as soon as it is Ready.
        (_, Ok(Reason::LeaderOnTarget)) if !needs_action(finding) => 5,
        (Ok(GateId::Control), _) => 0,
        (_, Ok(Reason::WindowStopped)) => 1,
        _ if needs_action(finding) => 2,
        (Ok(GateId::Window), _) => 3,
        (Ok(GateId::Exclusive), _) => 4,
        _ => 5,
    }
}

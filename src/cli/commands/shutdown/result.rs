//! The result of `maint shutdown`.

use maint_core::code;
use maint_core::shutdown::{Ending, Procedure};
use maint_core::text::list;
use maint_engine::request::Outcome;

use crate::cli::Exit;

/// The most objects that the text of a result names.
const MAX_NAMES: usize = 20;

/// The exit code, the result for JSON and the lines of text. There is no outcome after an interruption.
pub(super) fn describe(
    outcome: Option<&Outcome>,
    procedure: &Procedure,
    has_service: bool,
    is_withdrawn: bool,
) -> (Exit, &'static str, Vec<String>) {
    let start = code!("maint start");
    let not_safe = |why: &str, details: Vec<String>| {
        let next = match procedure.has_begun() {
            true => format!("run {} again, or {start} to let the applications start", code!("maint shutdown")),
            false => "this command has changed nothing".to_owned(),
        };
        let missing = Vec::from_iter(procedure.lacks_grant.then(missing_right));
        [vec![format!("NOT STOPPED: {why}; a power-off now may lose data")], details, missing, vec![next]].concat()
    };
    let unfinished = || {
        let names = (!procedure.unfinished.is_empty())
            .then(|| format!("still running or attached: {}", list(&procedure.unfinished, MAX_NAMES)));
        names.into_iter().chain([format!("last step: {}", procedure.progress)]).collect::<Vec<_>>()
    };

    match outcome {
        Some(Outcome::Ended(Ending::Stopped)) => {
            let stopped = "STOPPED: the nodes can be switched off in any order".to_owned();
            let switch_off =
                "maint switches nothing off: shut each operating system down now, so that it flushes its disks"
                    .to_owned();
            (Exit::Success, "stopped", vec![stopped, switch_off, after_power_on(has_service, procedure)])
        }
        Some(Outcome::Ended(Ending::Incomplete(remaining))) => {
            let details = remaining.iter().take(MAX_NAMES).map(ToString::to_string).collect();
            (Exit::Blocked, "incomplete", not_safe("maint cannot stop everything that holds data", details))
        }
        Some(Outcome::Ended(Ending::Unknown(unread))) => {
            (Exit::Unknown, "unknown", not_safe("not everything could be read", vec![unread.to_string()]))
        }
        Some(Outcome::Ended(Ending::Lifted | Ending::Starting)) => (
            Exit::Conflict,
            "lifted",
            vec!["NOT STOPPED: the shutdown was ended meanwhile, and the applications may start".to_owned()],
        ),
        Some(Outcome::Ended(Ending::Replaced)) => (
            Exit::Conflict,
            "replaced",
            vec![format!("NOT STOPPED: another {} has taken over; wait for its result", code!("maint shutdown"))],
        ),
        Some(Outcome::TimedOut(error)) => {
            let details = unfinished().into_iter().chain(error.iter().map(|error| format!("last error: {error}")));
            (Exit::TimedOut, "timed-out", not_safe("the deadline has passed", details.collect()))
        }
        Some(Outcome::Refused(error)) => {
            let state = match is_withdrawn {
                true => "no pod was stopped".to_owned(),
                false => format!("if {} shows a shutdown, {start} ends it", code!("maint status")),
            };
            let needs =
                "it needs Kubernetes 1.30, maint's namespace, and the rights of a cluster administrator".to_owned();
            (Exit::Error, "refused", vec![format!("NOT STOPPED: {error}"), needs, state])
        }
        None => (Exit::Interrupted, "interrupted", not_safe("interrupted", unfinished())),
    }
}

/// Who starts the applications, and where.
fn after_power_on(has_service: bool, procedure: &Procedure) -> String {
    let start = code!("maint start");
    if !has_service {
        format!("no service was found that can start the applications; after the power-on, run {start}")
    } else if procedure.lacks_grant {
        missing_right()
    } else {
        format!(
            "after the power-on, the service lets the applications start on their recorded nodes; {start} does that at once"
        )
    }
}

fn missing_right() -> String {
    format!(
        "warning: the service could not be given the right to return all pods to their nodes, so some will wait \
         for you; run {} again as a user who may create ClusterRoles and RoleBindings",
        code!("maint shutdown")
    )
}

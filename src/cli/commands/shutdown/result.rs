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
            (Exit::Blocked, "incomplete", not_safe(procedure, "maint cannot stop everything that holds data", details))
        }
        Some(Outcome::Ended(Ending::Unknown(unread))) => {
            (Exit::Unknown, "unknown", not_safe(procedure, "not everything could be read", vec![unread.to_string()]))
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
            let details =
                unfinished(procedure).into_iter().chain(error.iter().map(|error| format!("last error: {error}")));
            (Exit::TimedOut, "timed-out", not_safe(procedure, "the deadline has passed", details.collect()))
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
        None => (Exit::Interrupted, "interrupted", not_safe(procedure, "interrupted", unfinished(procedure))),
    }
}

/// The lines for a shutdown after which a power-off is not safe.
fn not_safe(procedure: &Procedure, why: &str, details: Vec<String>) -> Vec<String> {
    let mut lines = vec![format!("NOT STOPPED: {why}; a power-off now may lose data")];
    lines.extend(details);
    if procedure.lacks_grant {
        lines.push(missing_right());
    }
    if procedure.has_begun() {
        let (shutdown, start) = (code!("maint shutdown"), code!("maint start"));
        lines.push(format!("run {shutdown} again, or {start} to let the applications start"));
    } else {
        lines.push("this command has changed nothing".to_owned());
    }
    lines
}

/// What is still running, and the last step.
fn unfinished(procedure: &Procedure) -> Vec<String> {
    let mut lines = Vec::new();
    if !procedure.unfinished.is_empty() {
        lines.push(format!("still running or attached: {}", list(&procedure.unfinished, MAX_NAMES)));
    }
    lines.push(format!("last step: {}", procedure.progress));
    lines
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

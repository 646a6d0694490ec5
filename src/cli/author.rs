//! The user's name, and the commands that carry it.

use clap::Args;
use maint_core::api::v1alpha1::{Maintenance, OperatorCommand};
use maint_core::api::{Author, Time};
use maint_core::jiff::SignedDuration;

use super::cluster::Session;
use super::{Failure, terminal};

/// The user who issues a command.
#[derive(Debug, Clone, Args)]
pub struct Requester {
    /// Name to record beside your Kubernetes username [default: that username]
    #[arg(long = "as", value_name = "NAME")]
    person: Option<String>,
}

impl Requester {
    /// The value of `--as`, for [`Session::author`].
    /// Fails if it is empty.
    pub fn name(&self) -> Result<Option<&str>, Failure> {
        match self.person.as_deref().map(str::trim) {
            Some("") => Err(Failure::usage("--as must not be empty")),
            name => Ok(name),
        }
    }
}

/// `USER@host`
fn local_name() -> String {
    let user = variable("USER").or_else(|| variable("LOGNAME")).unwrap_or_else(|| "unknown".to_owned());
    host().map_or(user.clone(), |host| format!("{user}@{host}"))
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().map(|value| value.trim().to_owned()).filter(|value| !value.is_empty())
}

fn host() -> Option<String> {
    let name = variable("HOSTNAME").or_else(|| std::fs::read_to_string("/proc/sys/kernel/hostname").ok())?;
    let name = name.trim();
    if name.is_empty() { None } else { Some(name.to_owned()) }
}

/// Warns that a write goes ahead without the user's Kubernetes name.
pub fn warn_unverified(why: &str) {
    // The write matters more than a failure to print.
    let _ = terminal::stderr(format!("warning: your name is recorded as self-reported: {why}"));
}

impl Session {
    /// The caller, with the `given` name or else the API server's. Without the latter, the author is not verified.
    pub async fn author(&self, given: Option<&str>) -> Author {
        let username = Box::pin(self.requests.username()).await;
        let username =
            username.inspect_err(|error| warn_unverified(&format!("cannot read your username: {error}"))).ok();
        Author { by: given.or(username.as_deref()).map_or_else(local_name, str::to_owned), username }
    }

    /// Builds an operator command. It is never dated before the start of the current phase, because the leader ignores
    /// older commands and the local clock may be behind the leader's. Nor does it have the time of another author's
    /// command, because the CRD would refuse it as an edit of that one.
    pub fn command(&self, author: &Author, maintenance: &Maintenance) -> OperatorCommand {
        let started =
            maintenance.status.as_ref().and_then(|status| status.step_started_at.as_ref()).and_then(Time::instant);
        let now = self.now();
        let mut at = started.map_or(now, |started| started.max(now));
        let spec = &maintenance.spec;
        let earlier = [&spec.approved, &spec.resume, &spec.cancel].into_iter().flatten();
        let others =
            earlier.filter(|command| command.by != author.by || command.verified != author.verified(&command.at));
        let mut taken: Vec<_> = others.filter_map(|command| command.at.instant()).collect();
        taken.sort_unstable();
        for time in taken {
            if time == at {
                at = at.checked_add(SignedDuration::from_secs(1)).unwrap_or(at);
            }
        }
        OperatorCommand::new(author, at.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_requester_name_is_never_empty() {
        let rows = [(Some(" anna "), Some(Some("anna"))), (Some(" "), None), (None, Some(None))];
        for (given, expected) in rows {
            let who = Requester { person: given.map(str::to_owned) };
            assert_eq!(who.name().ok(), expected, "{given:?}");
        }
        assert!(!local_name().is_empty());
    }
}

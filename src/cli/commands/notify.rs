//! `maint notify test`: has the leader send a notification to every receiver.

use std::time::Duration;

use clap::{Args, Subcommand};
use maint_core::api::{Author, SourceId, Time, names};
use maint_core::code;
use maint_core::jiff::SignedDuration;
use maint_core::state::receivers::{ReceiverKeys, TestRequest, TestResult};
use serde_json::json;

use crate::cli::author::Requester;
use crate::cli::cluster::{Permission, Session, explain};
use crate::cli::time::parse_duration;
use crate::cli::{Common, Exit, Failure, output, terminal};

/// Shown below `maint notify test --help`.
const HELP: &str = "\
Examples:
  maint notify test  send a test notification to every receiver

The leader sends it within about a minute, regardless of min_severity. Exits with 0 if every receiver accepted it, 1 if
one did not or none is configured, and 7 if the leader did not respond.";

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Subcommands of `notify`.
#[derive(Debug, Subcommand)]
pub enum Notify {
    /// Have the service send a notification to every receiver, and show each result
    Test(Test),
}

/// Arguments of `notify test`.
#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub struct Test {
    /// How long to wait for the leader
    #[arg(long, value_name = "DURATION", default_value = "2m", value_parser = parse_duration)]
    timeout: SignedDuration,
    #[command(flatten)]
    who: Requester,
}

impl Notify {
    /// Runs the subcommand.
    /// Fails if the request is rejected, the leader does not respond, or it has no receiver.
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        let Self::Test(test) = self;
        let given = test.who.name()?;
        let session = Session::open_for_writes(common).await?;
        let Author { by, username } = session.author(given).await;
        let request = TestRequest { id: session.rng.suffix(12), by, username, at: Time::from(session.now()) };
        let written = session.requests.set_control(names::NOTIFY_TEST_KEY, Some(&json!(request))).await;
        written.map_err(|error| explain(error, Permission::HALT))?;
        terminal::stderr("waiting for the leader, which checks for this request once a minute")?;
        let waiting = session.clock.timeout(test.timeout.unsigned_abs(), result_of(&session, &request));
        let Ok(result) = Box::pin(waiting).await else {
            let text = format!(
                "the leader did not respond within {}; it may still send the notification\n  hint: check with {} that \
                 a leader is running and is not older than this maint",
                maint_core::text::duration(test.timeout.as_secs()),
                code!("maint status")
            );
            return Err(Failure { exit: Exit::TimedOut, text }.into());
        };
        let delivered =
            !result.receivers.is_empty() && result.receivers.iter().all(|receiver| receiver.error.is_none());
        let fields = json!({"delivered": delivered, "receivers": result.receivers});
        common.print_result(output::notify_test(&result, common.style()), "NotifyTest", fields)?;
        if result.receivers.is_empty() {
            anyhow::bail!("the leader has no receiver\n  hint: add one; see runbooks/guide/notifications.md");
        }
        Ok(if delivered { Exit::Success } else { Exit::Error })
    }
}

/// Polls until the leader has stored the result. The caller sets a limit.
async fn result_of(session: &Session, request: &TestRequest) -> TestResult {
    loop {
        session.clock.sleep(POLL_INTERVAL).await;
        let keys = ReceiverKeys::from_facts(&session.facts(&[SourceId::ConfigMaps]).await, &session.settings);
        if let Some(result) = keys.and_then(|keys| keys.result)
            && result.id == request.id
        {
            return result;
        }
    }
}

//! `maint post-check`: after power-on, wait until the cluster is whole, prove it, name what is not. Changes nothing.

use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use maint_core::api::Verdict;
use maint_core::config::Settings;
use maint_core::facts::Facts;
use maint_core::jiff::SignedDuration;
use maint_core::post_check::{Next, PostCheck as Answer, PostCheckInput, Wait, examine, sources};
use maint_core::report::length;
use maint_core::text::sanitize;
use maint_engine::client::{ClientError, install_crypto_provider};
use maint_engine::observe::LiveObserver;
use maint_engine::ports::Wanted;
use maint_engine::runtime::{Clock, Instant};

use crate::cli::input::{Input, machine_clock};
use crate::cli::interrupt::Interrupts;
use crate::cli::live::{ConnectError, observe_when_ready};
use crate::cli::output::{self, Clock as ClockOrigin, Origin, PostCheckReport, WaitSummary};
use crate::cli::{Common, Exit, Failure, Format, terminal, time};

/// Shown below `maint post-check --help`.
pub const HELP: &str = "\
Examples:
  maint post-check                               wait up to ten minutes, and say what is not whole
  maint post-check --timeout 0s                  look once
  maint post-check --nodes worker2,worker3       of the workers only these; control-plane nodes always
  maint post-check -o markdown > post-check.md   for a ticket
  maint post-check --from DUMP                   judge a saved cluster

It looks at: nodes, API servers, etcd voters, every path from API servers to kubelets, DaemonSets, CoreDNS, Longhorn,
attachments, databases, cordons with their owner, clocks. It needs a kubeconfig and no running service, tries the
kubeconfig's server first and then every API server that it knows, tells on stderr what it waits for, and restarts,
uncordons and writes nothing.

It ends with 0 if all is whole and stayed so, 3 if something is broken when the time is over, 4 if something could not be
judged and nothing is broken, 7 if no API server answered, or it was not whole for long enough.";

/// Time between two looks.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// What it waits for is told again after so long, where it stays the same.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(30);
/// How long it waits where nobody says.
const DEFAULT_TIMEOUT: &str = "10m";

/// Arguments of `post-check`.
#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub struct PostCheck {
    /// Nodes that must be there and are judged, besides control-plane nodes; else all
    #[arg(long, value_name = "A,B", value_delimiter = ',')]
    nodes: Vec<String>,
    /// How long to wait at most, such as 10m; 0s looks once
    #[arg(long, value_name = "DURATION", default_value = DEFAULT_TIMEOUT, value_parser = parse_duration_or_zero, conflicts_with = "from")]
    timeout: Duration,
    /// How long it must be whole without a break; else run.settle_for_seconds
    #[arg(long, value_name = "DURATION", value_parser = parse_duration_or_zero, conflicts_with = "from")]
    settle: Option<Duration>,
    #[command(flatten)]
    input: Input,
}

/// A duration, or none at all.
fn parse_duration_or_zero(text: &str) -> Result<Duration, String> {
    if matches!(text.trim(), "0" | "0s") {
        return Ok(Duration::ZERO);
    }
    time::parse_duration(text).map(SignedDuration::unsigned_abs)
}

impl PostCheck {
    /// Runs it.
    ///
    /// # Errors
    /// If there is no cluster or dump to look at, or no API server answers in time.
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        let settings = common.settings()?;
        if !self.input.is_live() {
            let gathered = self.input.gather(common, &settings, sources(&settings), None).await?;
            let check_input = self.check_input(&gathered.facts, &settings, true, gathered.now);
            let waited = WaitSummary { settled: true, ..WaitSummary::default() };
            let report = PostCheckReport::new(
                examine(&check_input),
                gathered.origin,
                self.nodes.clone(),
                waited,
                gathered.now,
                machine_clock(),
            );
            print(&report, common)?;
            return Ok(report.verdict.into());
        }
        install_crypto_provider();
        let clock = Clock::real();
        let settle = self.settle.unwrap_or(Duration::from_secs(settings.run.settle_for_seconds.max(0).unsigned_abs()));
        // Within its period a probe only repeats itself, which shows nothing to have stayed so.
        let settle = if settle.is_zero() { settle } else { settle + settings.matrix.period() };
        let known = settings.control_plane.api_servers.values().cloned().collect();
        let started = clock.instant();
        let mut watch = Watch {
            args: self,
            common,
            settings: Arc::new(settings),
            started,
            clock,
            known,
            connection: None,
            last_progress: None,
            last: None,
        };
        watch.run(Wait::new(self.timeout, settle), Interrupts::listen()?).await
    }

    fn check_input<'a>(
        &'a self,
        facts: &'a Facts,
        settings: &'a Settings,
        is_dump: bool,
        now: maint_core::jiff::Timestamp,
    ) -> PostCheckInput<'a> {
        PostCheckInput { facts, settings, nodes: &self.nodes, is_dump, now }
    }
}

/// The way to the cluster that answers.
struct Connection {
    observer: LiveObserver,
    /// An API server's own address; none is the kubeconfig's server.
    address: Option<String>,
}

/// One look: what was seen, or why nobody answered.
type PollResult = Result<Sample, Vec<String>>;

struct Sample {
    result: Answer,
    origin: Origin,
    now: maint_core::jiff::Timestamp,
}

struct Watch<'a> {
    args: &'a PostCheck,
    common: &'a Common,
    settings: Arc<Settings>,
    clock: Clock,
    started: Instant,
    /// Addresses of API servers that are known: from the settings, and from the cluster once it answered.
    known: Vec<String>,
    connection: Option<Connection>,
    /// What was told last, and when.
    last_progress: Option<(String, Duration)>,
    /// The last look that was answered, and when it was.
    last: Option<(Sample, Duration)>,
}

impl Watch<'_> {
    async fn run(&mut self, mut wait: Wait, mut interrupts: Interrupts) -> anyhow::Result<Exit> {
        loop {
            let poll = tokio::select! {
                biased;
                () = interrupts.next() => return self.interrupted(&wait),
                poll = self.poll() => poll?,
            };
            let elapsed = self.elapsed();
            let errors = poll.as_ref().err().cloned();
            let next = wait.observe(poll.as_ref().ok().map(|sample| sample.result.verdict), elapsed);
            match next {
                Next::Again => self.print_progress(&poll, &wait, elapsed)?,
                Next::Done | Next::TimedOut => {}
            }
            if let Ok(sample) = poll {
                self.last = Some((sample, elapsed));
            }
            match (next, errors) {
                (Next::Again, _) => {}
                (_, Some(reasons)) => return Err(self.no_api_server(&reasons).into()),
                (next, None) => return self.conclude(&wait, next == Next::Done),
            }
            tokio::select! {
                biased;
                () = interrupts.next() => return self.interrupted(&wait),
                () = self.clock.sleep(POLL_INTERVAL.min(wait.timeout.saturating_sub(self.elapsed()))) => {}
            }
        }
    }

    fn elapsed(&self) -> Duration {
        self.clock.instant().duration_since(self.started)
    }

    /// One look, through the way that answered last, or through any that answers.
    async fn poll(&mut self) -> anyhow::Result<PollResult> {
        let connection = match self.connection.take() {
            Some(connection) => connection,
            None => match self.connect().await? {
                Ok(connection) => connection,
                Err(reasons) => return Ok(Err(reasons)),
            },
        };
        let sources = sources(&self.settings);
        let facts =
            observe_when_ready(&connection.observer, &self.clock, &Wanted { sources, target: None, all_paths: true })
                .await;
        if let Some(reason) = Answer::connection_error(&facts) {
            // The way is given up: the next look tries them all.
            let server = connection.address.unwrap_or_else(|| connection.observer.source());
            return Ok(Err(vec![format!("{server}: {reason}")]));
        }
        let addresses = facts.api_servers.known().into_iter().flatten().map(|server| server.address.clone());
        for address in addresses.filter(|address| !address.is_empty()) {
            if !self.known.contains(&address) {
                self.known.push(address);
            }
        }
        let now = self.clock.now();
        let result = examine(&self.args.check_input(&facts, &self.settings, false, now));
        let name = match &connection.address {
            Some(address) => {
                format!("API server {address}, since the server of {} does not answer", connection.observer.source())
            }
            None => connection.observer.source(),
        };
        self.connection = Some(connection);
        Ok(Ok(Sample { result, origin: Origin { kind: "live", name, clock: ClockOrigin::Machine }, now }))
    }

    /// The kubeconfig's server, else the first API server that is known and answers.
    async fn connect(&self) -> anyhow::Result<Result<Connection, Vec<String>>> {
        let options = self.common.access();
        let mut reasons = Vec::new();
        let mut failed = |error: ClientError| -> Result<(), ConnectError> {
            if !error.is_transient() {
                return Err(ConnectError { cause: error });
            }
            reasons.push(error.to_string());
            Ok(())
        };
        match LiveObserver::connect(&options, Arc::clone(&self.settings), self.clock.clone()).await {
            Ok(observer) => return Ok(Ok(Connection { observer, address: None })),
            Err(error) => failed(error)?,
        }
        for address in &self.known {
            match LiveObserver::connect_at(&options, address, Arc::clone(&self.settings), self.clock.clone()).await {
                Ok(observer) => return Ok(Ok(Connection { observer, address: Some(address.clone()) })),
                Err(error) => failed(error)?,
            }
        }
        Ok(Err(reasons))
    }

    /// Says on stderr what it waits for, when that changes, and now and then.
    fn print_progress(&mut self, poll: &PollResult, wait: &Wait, elapsed: Duration) -> std::io::Result<()> {
        let what = match poll {
            Ok(sample) => sample
                .result
                .summary()
                .unwrap_or_else(|| format!("nothing: all is whole, and must stay so for {} s", wait.settle.as_secs())),
            Err(reasons) => format!("an API server that answers: {}", reasons.join("; ")),
        };
        let again = self
            .last_progress
            .as_ref()
            .is_none_or(|(last, at)| *last != what || elapsed.saturating_sub(*at) >= PROGRESS_INTERVAL);
        if again {
            let seconds = i64::try_from(elapsed.as_secs()).unwrap_or(i64::MAX);
            terminal::stderr(&format!("{} waits for {}\n", length(seconds), sanitize(&what)))?;
            self.last_progress = Some((what, elapsed));
        }
        Ok(())
    }

    /// The answer of the last look.
    fn conclude(&mut self, wait: &Wait, settled: bool) -> anyhow::Result<Exit> {
        let Some(report) = self.report(wait, settled) else { return Ok(Exit::TimedOut) };
        print(&report, self.common)?;
        Ok(match report.verdict {
            Verdict::Clear if !settled => Exit::TimedOut,
            verdict => verdict.into(),
        })
    }

    fn report(&mut self, wait: &Wait, settled: bool) -> Option<PostCheckReport> {
        let (Sample { result, origin, now }, at) = self.last.take()?;
        let waited = WaitSummary {
            seconds: self.elapsed().as_secs(),
            settle_seconds: wait.settle.as_secs(),
            clear_seconds: wait.clear_since().map(|since| at.saturating_sub(since).as_secs()),
            settled,
        };
        Some(PostCheckReport::new(result, origin, self.args.nodes.clone(), waited, now, machine_clock()))
    }

    fn interrupted(&mut self, wait: &Wait) -> anyhow::Result<Exit> {
        terminal::stderr("interrupted; the last look follows, where there was one\n")?;
        if let Some(report) = self.report(wait, false) {
            print(&report, self.common)?;
        }
        Ok(Exit::Interrupted)
    }

    /// The time is over, and the last look was not answered.
    fn no_api_server(&self, reasons: &[String]) -> Failure {
        let before = self.last.as_ref().map_or_else(String::new, |(sample, at)| {
            let ago = self.elapsed().saturating_sub(*at).as_secs();
            let what = sample.result.summary().unwrap_or_else(|| "all was whole".to_owned());
            format!("; the last answer was {ago} s ago: {what}")
        });
        let text = format!(
            "no API server answers ({} s): {}{before}\n  what helps: look at k3s or the kube-apiserver on a control-plane node; other addresses to try go into [control_plane] api_servers",
            self.elapsed().as_secs(),
            reasons.join("; "),
        );
        Failure { exit: Exit::TimedOut, text }
    }
}

fn print(report: &PostCheckReport, common: &Common) -> anyhow::Result<()> {
    match common.format {
        Format::Text => Ok(terminal::stdout(&output::post_check(report, common.style()))?),
        Format::Markdown => Ok(terminal::stdout(&output::post_check_markdown(report))?),
        Format::Json => terminal::json(report),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_a_zero_duration() {
        let rows =
            [("0s", Some(0)), ("0", Some(0)), ("90s", Some(90)), ("10m", Some(600)), ("-5m", None), ("soon", None)];
        for (text, seconds) in rows {
            assert_eq!(parse_duration_or_zero(text).ok().map(|duration| duration.as_secs()), seconds, "{text}");
        }
    }
}

//! `maint post-check`: waits for the cluster to become healthy after a power-on and reports what is not. Read-only.

use std::time::Duration;

use clap::Args;
use maint_core::api::Verdict;
use maint_core::config::Settings;
use maint_core::facts::Facts;
use maint_core::jiff::SignedDuration;
use maint_core::post_check::{Next, PostCheck as Checked, PostCheckInput, Wait, examine, sources};
use maint_core::state::installation::{Ambiguous, UnknownSettings};
use maint_core::text::duration;
use maint_engine::observe::Observer;
use maint_engine::ports::Wanted;
use maint_engine::runtime::{Clock, Instant};

use crate::cli::connection::Connection;
use crate::cli::input::Input;
use crate::cli::interrupt::Interrupts;
use crate::cli::live::{ConnectError, observe_when_ready};
use crate::cli::output::{self, Clock as ClockOrigin, Origin, PostCheckReport, WaitSummary};
use crate::cli::time::machine_clock;
use crate::cli::{Common, Exit, Failure, Format, terminal, time};

/// Shown below `maint post-check --help`.
pub const HELP: &str = "\
Examples:
  maint post-check                               wait up to ten minutes, then report what is unhealthy
  maint post-check --timeout 0s                  check once
  maint post-check --nodes worker2,worker3       check only these workers and the control-plane nodes
  maint post-check -o markdown > post-check.md   write a report for a ticket
  maint post-check --from DUMP                   check a dump

Checks nodes, API servers, etcd voters, every path from an API server to a kubelet, workloads, devices, CoreDNS,
Longhorn, volume attachments, databases, cordons and their owners, and clocks. It needs only a kubeconfig, and
falls back to the other known API servers if the kubeconfig's server is down. If maint is installed, it also waits for
its settings, and for the service's checks of the hosts and the pod network. Progress goes to stderr. It never restarts,
uncordons or writes anything.

Exits with 0 if the cluster stayed healthy for the settle time, 3 if something is broken at the timeout, 4 if nothing is
broken but something could not be checked, and 7 if no API server responded or the settle time was not reached.";

const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// How often an unchanged progress message is repeated.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(30);
const DEFAULT_TIMEOUT: &str = "10m";

/// Arguments of `post-check`.
#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub struct PostCheck {
    /// Nodes to require and check in addition to the control-plane nodes [default: all nodes]
    #[arg(long, value_name = "A,B", value_delimiter = ',')]
    nodes: Vec<String>,
    /// The same as --nodes
    #[arg(value_name = "NODE", conflicts_with = "nodes")]
    names: Vec<String>,
    /// Maximum time to wait, such as 10m; 0s checks once
    #[arg(long, value_name = "DURATION", default_value = DEFAULT_TIMEOUT, value_parser = parse_duration_or_zero, conflicts_with = "from")]
    timeout: Duration,
    /// How long the cluster must stay healthy [default: run.settle_for_seconds]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration_or_zero, conflicts_with = "from")]
    settle: Option<Duration>,
    #[command(flatten)]
    input: Input,
}

/// Parses a duration that may be zero.
fn parse_duration_or_zero(text: &str) -> Result<Duration, String> {
    if matches!(text.trim(), "0" | "0s") {
        return Ok(Duration::ZERO);
    }
    time::parse_duration(text).map(SignedDuration::unsigned_abs)
}

impl PostCheck {
    /// Runs the subcommand.
    /// Fails if the cluster or the dump cannot be read, or no API server responds in time.
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        if !self.input.is_live() {
            let settings = self.input.settings(common).await?;
            let gathered = self.input.gather(common, &settings, sources(&settings), None).await?;
            // A snapshot has the results of the probes, like a live cluster.
            let lacks_probes = gathered.facts.api_servers.at().is_none();
            let check_input = self.check_input(&gathered.facts, &settings, lacks_probes, gathered.now);
            let waited = WaitSummary { settled: true, ..WaitSummary::default() };
            let report = PostCheckReport::new(
                examine(&check_input),
                gathered.origin,
                self.nodes().to_vec(),
                waited,
                gathered.now,
                machine_clock(),
            );
            print(&report, common)?;
            return Ok(report.verdict.into());
        }
        let clock = Clock::real();
        let started = clock.instant();
        let mut watch = Watch {
            args: self,
            common,
            settings: common.settings()?,
            is_configured: false,
            started,
            clock,
            known: Vec::new(),
            observer: None,
            last_progress: None,
            last: None,
        };
        watch.run(Wait::new(self.timeout, Duration::ZERO), Interrupts::listen()?).await
    }

    fn nodes(&self) -> &[String] {
        if self.nodes.is_empty() { &self.names } else { &self.nodes }
    }

    /// How long the cluster must stay healthy.
    fn settle(&self, settings: &Settings) -> Duration {
        let settle = self.settle.unwrap_or(Duration::from_secs(settings.run.settle_for_seconds.max(0).unsigned_abs()));
        // A probe repeats its cached result within its period, so add one period to get a second result.
        if settle.is_zero() { settle } else { settle + settings.matrix.period() }
    }

    fn check_input<'a>(
        &'a self,
        facts: &'a Facts,
        settings: &'a Settings,
        is_dump: bool,
        now: maint_core::jiff::Timestamp,
    ) -> PostCheckInput<'a> {
        PostCheckInput { facts, settings, nodes: self.nodes(), is_dump, now }
    }
}

/// The result of one poll.
type PollResult = Result<Sample, Missing>;

/// What a poll lacked to check anything.
#[derive(Clone)]
enum Missing {
    /// No API server responded. Holds the errors.
    ApiServer(String),
    Settings(UnknownSettings),
}

struct Sample {
    result: Checked,
    origin: Origin,
    now: maint_core::jiff::Timestamp,
}

struct Watch<'a> {
    args: &'a PostCheck,
    common: &'a Common,
    /// The local settings, until a connection finds the leader's.
    settings: Settings,
    /// Whether a connection has found other settings than the defaults.
    is_configured: bool,
    clock: Clock,
    started: Instant,
    /// The known API server addresses, from earlier connections and polls.
    known: Vec<String>,
    /// Reads through the last working connection.
    observer: Option<Observer>,
    /// The last progress message and when it was printed.
    last_progress: Option<(String, Duration)>,
    /// The last successful poll and its time.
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
            wait.settle = self.args.settle(&self.settings);
            let elapsed = self.elapsed();
            let missing = poll.as_ref().err().cloned();
            let next = wait.observe(poll.as_ref().ok().map(|sample| sample.result.verdict), elapsed);
            match next {
                Next::Again => self.print_progress(&poll, &wait, elapsed)?,
                Next::Done | Next::TimedOut => {}
            }
            if let Ok(sample) = poll {
                self.last = Some((sample, elapsed));
            }
            match (next, missing) {
                (Next::Again, _) => {}
                (_, Some(Missing::ApiServer(errors))) => return Err(self.no_api_server(&errors).into()),
                (_, Some(Missing::Settings(unknown))) => return Err(self.no_settings(&unknown).into()),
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

    /// Opens a connection and adopts its settings. Fails only if waiting cannot help.
    async fn connect(&mut self) -> anyhow::Result<Result<Observer, Missing>> {
        let connection = match Box::pin(Connection::open(self.common, &self.known)).await {
            Ok(connection) => connection,
            Err(error) => {
                if let Some(Ambiguous::Unverified { why, .. }) = error.downcast_ref::<Ambiguous>() {
                    return Ok(Err(unread_settings(why)));
                }
                return match error.downcast_ref::<ConnectError>() {
                    Some(ConnectError { cause }) if cause.is_transient() => {
                        Ok(Err(Missing::ApiServer(cause.to_string())))
                    }
                    _ => Err(error),
                };
            }
        };
        self.known.clone_from(&connection.servers);
        if let Some(unknown) = &connection.unknown_settings {
            return Ok(Err(Missing::Settings(unknown.clone())));
        }

        // An API server that has just restarted can forbid what it allowed before, until it has loaded the roles.
        let installation = &connection.installation;
        if self.is_configured && !installation.is_configured() {
            return Ok(Err(unread_settings("the API server no longer returns them")));
        }
        self.common.announce(installation)?;
        (self.settings, self.is_configured) = (installation.settings.clone(), installation.is_configured());
        Ok(Ok(connection.observer(&self.settings)))
    }

    /// Checks the cluster once, through the last working connection or a new one.
    async fn poll(&mut self) -> anyhow::Result<PollResult> {
        let observer = match self.observer.take() {
            Some(observer) => observer,
            None => match self.connect().await? {
                Ok(observer) => observer,
                Err(missing) => return Ok(Err(missing)),
            },
        };
        let wanted = Wanted { sources: sources(&self.settings), target: None, all_paths: true };
        let facts = observe_when_ready(&observer, &self.clock, &wanted).await;
        let name = observer.source();
        if let Some(reason) = Checked::connection_error(&facts) {
            // Drop the connection, so that the next poll tries all addresses.
            return Ok(Err(Missing::ApiServer(format!("{name}: {reason}"))));
        }
        let addresses = facts.api_servers.known().into_iter().flatten().map(|server| server.address.clone());
        for address in addresses.filter(|address| !address.is_empty()) {
            if !self.known.contains(&address) {
                self.known.push(address);
            }
        }
        let now = self.clock.now();
        let result = examine(&self.args.check_input(&facts, &self.settings, false, now));
        self.observer = Some(observer);
        Ok(Ok(Sample { result, origin: Origin { kind: "live", name, clock: ClockOrigin::Machine }, now }))
    }

    /// Prints what maint is waiting for when it changes, and periodically otherwise.
    fn print_progress(&mut self, poll: &PollResult, wait: &Wait, elapsed: Duration) -> std::io::Result<()> {
        let what = match poll {
            Ok(sample) => sample.result.summary().unwrap_or_else(|| {
                format!("the cluster to stay healthy for {}", maint_core::text::duration(wait.settle.as_secs()))
            }),
            Err(Missing::ApiServer(errors)) => format!("an API server to respond: {errors}"),
            Err(Missing::Settings(unknown)) => format!("maint's settings: {unknown}"),
        };
        let again = self
            .last_progress
            .as_ref()
            .is_none_or(|(last, at)| *last != what || elapsed.saturating_sub(*at) >= PROGRESS_INTERVAL);
        if again {
            let seconds = i64::try_from(elapsed.as_secs()).unwrap_or(i64::MAX);
            terminal::stderr(format!("{} waiting for {what}", duration(seconds)))?;
            self.last_progress = Some((what, elapsed));
        }
        Ok(())
    }

    /// Prints the report of the last poll and returns the exit code.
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
        Some(PostCheckReport::new(result, origin, self.args.nodes().to_vec(), waited, now, machine_clock()))
    }

    fn interrupted(&mut self, wait: &Wait) -> anyhow::Result<Exit> {
        terminal::stderr("interrupted; showing the last result, if any")?;
        if let Some(report) = self.report(wait, false) {
            print(&report, self.common)?;
        }
        Ok(Exit::Interrupted)
    }

    /// The error for a timeout at which the settings are unknown.
    fn no_settings(&self, unknown: &UnknownSettings) -> Failure {
        let waited = duration(self.elapsed().as_secs());
        let text = format!("no result after {waited}: {}\n  hint: {}", unknown.describe(), UnknownSettings::REMEDY);
        Failure { exit: Exit::Unknown, text }
    }

    /// The error for a timeout at which no API server responds.
    fn no_api_server(&self, errors: &str) -> Failure {
        let before = match &self.last {
            Some((sample, at)) => {
                let ago = self.elapsed().saturating_sub(*at).as_secs();
                let what = sample.result.summary().unwrap_or_else(|| "the cluster was healthy".to_owned());
                format!("; the last response was {} ago: {what}", maint_core::text::duration(ago))
            }
            None => String::new(),
        };
        let text = format!(
            "no API server responds after {}: {errors}{before}\n  hint: check k3s or kube-apiserver on a control-plane node; \
             list other addresses to try in [control_plane] api_servers",
            maint_core::text::duration(self.elapsed().as_secs()),
        );
        Failure { exit: Exit::TimedOut, text }
    }
}

fn unread_settings(why: &str) -> Missing {
    Missing::Settings(UnknownSettings::Unread(why.to_owned()))
}

fn print(report: &PostCheckReport, common: &Common) -> anyhow::Result<()> {
    match common.format {
        Format::Text => Ok(terminal::stdout(output::post_check(report, common.style()))?),
        Format::Markdown => Ok(terminal::document(&output::post_check_markdown(report))?),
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

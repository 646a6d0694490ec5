//! The command line: parses the arguments, runs a subcommand and returns an exit code. Data goes to stdout and
//! diagnostics go to stderr.

mod action;
mod author;
mod claim;
mod cluster;
mod commands;
mod confirmation;
mod connection;
mod dump;
mod exit;
mod expiry;
mod explain;
mod follow;
mod forecast;
mod health;
mod help;
mod input;
mod interrupt;
mod live;
mod logging;
mod output;
mod own_pod;
mod page;
mod request;
mod stops;
mod subcommands;
mod terminal;
#[cfg(test)]
mod tests;
mod text_file;
mod time;
mod watch;

use std::path::PathBuf;

use clap::{Args, CommandFactory as _, FromArgMatches as _, Parser, Subcommand, ValueEnum};
use maint_core::config::Settings;
use maint_engine::client::{AccessOptions, ProbeIdentity};

use commands::{
    canary, check, config, crds, demo, doctor, halt, history, hold, lock, matrix, operator, plan, post_check, reboot,
    report, run, serve, show, status, windows,
};
pub use exit::{Exit, Failure};

/// Makes unattended reboots of Kubernetes nodes safe
#[derive(Debug, Parser)]
#[command(name = "maint", version, max_term_width = 120)]
struct Cli {
    #[command(flatten)]
    common: Common,
    #[command(subcommand)]
    verb: Command,
}

/// The environment variable that stands for `--config`.
const CONFIG_VARIABLE: &str = "MAINT_CONFIG";

/// The options that all subcommands share.
#[derive(Debug, Args)]
#[expect(clippy::struct_excessive_bools, reason = "the options are independent")]
pub struct Common {
    /// Name of the kubeconfig context to use
    #[arg(long, global = true, value_name = "NAME", help_heading = "Common options")]
    pub context: Option<String>,
    /// Path to the kubeconfig file
    #[arg(long, global = true, value_name = "PATH", help_heading = "Common options")]
    pub kubeconfig: Option<PathBuf>,
    /// API server to use in place of the kubeconfig's [default: that one, or another of the cluster if it is down]
    #[arg(long, global = true, value_name = "HOST:PORT", help_heading = "Common options")]
    pub server: Option<String>,
    /// Namespace that maint runs in [default: found in the cluster]
    #[arg(short, long, global = true, value_name = "NAME", help_heading = "Common options")]
    pub namespace: Option<String>,
    /// Probe the matrix as this service account in maint's namespace: by impersonation, or else with short-lived tokens
    #[arg(
        long,
        global = true,
        value_name = "NAME",
        env = "MAINT_PROBE_ACCOUNT",
        help_heading = "Common options",
        hide_short_help = true
    )]
    pub probe_account: Option<String>,
    /// Probe the matrix with the token in this file
    #[arg(
        long,
        global = true,
        value_name = "PATH",
        env = "MAINT_PROBE_TOKEN_FILE",
        help_heading = "Common options",
        hide_short_help = true,
        conflicts_with = "probe_account"
    )]
    pub probe_token_file: Option<PathBuf>,
    /// Path to a configuration file [default: the settings that the leader publishes]
    #[arg(long, global = true, value_name = "PATH", env = CONFIG_VARIABLE, help_heading = "Common options")]
    pub config: Option<PathBuf>,
    /// Output format
    #[arg(
        id = "output",
        short = 'o',
        long = "output",
        global = true,
        value_enum,
        default_value_t = Format::Text,
        value_name = "OUTPUT",
        help_heading = "Common options"
    )]
    format: Format,
    /// `format`, reduced to the formats that every subcommand supports. Set by [`Cli::checked`].
    #[arg(skip = Output::Text)]
    pub output: Output,
    /// When to use colors
    #[arg(long, global = true, value_enum, default_value_t = Color::Auto, value_name = "WHEN", help_heading = "Common options")]
    pub color: Color,
    /// Print OK, WARN, BLOCK and UNK instead of symbols
    #[arg(long, global = true, help_heading = "Common options")]
    pub ascii: bool,
    /// Show all details, and log more to stderr (-v for info, -vv for debug)
    #[arg(short, long, global = true, action = clap::ArgAction::Count, help_heading = "Common options")]
    pub verbose: u8,
    /// Whether the subcommand writes to maint's namespace, which must then be certain. Set by [`Cli::checked`].
    #[arg(skip)]
    writes_to_namespace: bool,
    /// Whether the subcommand waits for the first leader of a new installation. Set by [`Cli::checked`].
    #[arg(skip)]
    awaits_first_leader: bool,
    /// Whether the subcommand fails while the cluster's settings are unknown. Set by [`Cli::checked`].
    #[arg(skip)]
    needs_settings: bool,
    /// Whether times are shown in the zone of the windows. Set by [`Cli::checked`].
    #[arg(skip)]
    shows_local_times: bool,
    #[arg(skip)]
    connection: tokio::sync::OnceCell<connection::Connection>,
}

/// The values of `--output`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Format {
    /// Human-readable text
    Text,
    /// One JSON document with apiVersion maint.dev/v1
    Json,
    /// Markdown for a ticket or chat (post-check only)
    Markdown,
}

/// The output formats that every subcommand supports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Output {
    /// Human-readable text.
    Text,
    /// JSON.
    Json,
}

/// When to use colors.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Color {
    /// On a terminal, unless NO_COLOR is set or TERM is dumb
    Auto,
    /// Always
    Always,
    /// Never
    Never,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Check whether one node or all nodes can be maintained now (read-only)
    Check(check::Check),
    /// Show the steps and timing of a node's maintenance, or which node is next (read-only)
    Plan(plan::Plan),
    /// Check maint's installation, configuration and health, and kured's setup (read-only)
    Doctor(doctor::Doctor),
    /// Show kured's lock or remove a holder from it
    #[command(subcommand)]
    Lock(lock::Lock),
    /// Check that every API server can open a new connection to every kubelet (read-only)
    Matrix(matrix::Matrix),
    /// Wait for the cluster to become healthy after a power-on, and report what is not (read-only)
    PostCheck(post_check::PostCheck),
    /// Run the service, which elects a leader and carries out the runs
    Serve(serve::Serve),
    /// Send DNS queries over UDP and TCP and count the losses, as the canary pod does (read-only)
    Canary(canary::Canary),
    /// Reboot nodes now and watch until they are verified, or queue them for a window
    Reboot(reboot::Reboot),
    /// Cordon or drain a node, run a command once, then verify the node
    Run(run::Run),
    /// Approve requests for their next window, in mode approve
    Approve(commands::approve::Approve),
    /// Report that you have finished an external action on a node
    Done(operator::Done),
    /// Resume a Held run and verify the node again
    Resume(operator::Resume),
    /// Cancel runs and requests
    Cancel(operator::Cancel),
    /// Show which nodes reboot tonight, and whether anything needs you
    Status(watch::Watch),
    /// Show the details and timeline of a run
    Show(show::Show),
    /// List recent runs, newest first
    History(history::History),
    /// Show the report of a window, or of the service's post-check or sweep
    Report(report::Report),
    /// Show whether a maintenance window is open, and when the next one opens
    Windows(windows::Windows),
    /// Pause all maintenance
    Halt(halt::Halt),
    /// Resume maintenance after a halt
    Unhalt(author::Requester),
    /// Stop all applications and databases, so that the nodes can be switched off
    Shutdown(commands::shutdown::Shutdown),
    /// End a shutdown now, so that the applications start
    Start(commands::shutdown::Start),
    /// Show or reset the circuit breaker, which stops unattended runs after failures
    #[command(subcommand)]
    Breaker(commands::breaker::Breaker),
    /// Keep a node from rebooting in its next window
    Skip(commands::skip::Skip),
    /// Exclude a node from maintenance
    Hold(hold::Hold),
    /// Remove the hold from a node
    Release(hold::Release),
    /// Print the CustomResourceDefinitions for `kubectl apply -f -`
    Crds,
    /// Explain a reason, outcome, phase or gate, or list them all
    Explain(explain::Explain),
    /// Suggest a configuration for a cluster, and list what would block its reboots (read-only)
    Init(commands::init::Init),
    /// Save what the gates read, without secrets, for --from (read-only)
    #[command(after_help = commands::snapshot::HELP)]
    Snapshot,
    /// Validate or show the configuration
    #[command(subcommand)]
    Config(config::Config),
    /// Test the receivers of notifications
    #[command(subcommand)]
    Notify(commands::notify::Notify),
    /// Watch one night of maintenance on a simulated cluster (needs no cluster)
    Demo(demo::Demo),
    /// Print the completion script for a shell
    Completion(commands::completion::Completion),
    /// Print the version
    Version,
    /// Act on the node, as the sentinel and action pods do
    #[command(subcommand, hide = true)]
    OnNode(commands::on_node::OnNode),
    /// End all runs, as the chart does before it is uninstalled
    #[command(hide = true)]
    PreDelete(commands::pre_delete::PreDelete),
}

/// Parses this process's arguments and runs the subcommand.
pub async fn run() -> Exit {
    terminal::init(Color::Auto, false);
    let parsed = help::matches().and_then(|matches| Cli::from_arg_matches(&matches));
    let cli = match parsed.and_then(Cli::checked) {
        Ok(cli) => cli,
        Err(error) => return help::report(&error),
    };
    terminal::init(cli.common.color, cli.common.verbose > 0);
    terminal::use_cluster_options(&cli.common, &cli.verb);
    let profile = match cli.verb {
        Command::Serve(_) => logging::LogProfile::Service,
        Command::Demo(_) => logging::LogProfile::Demo,
        _ => logging::LogProfile::Command,
    };
    logging::init(cli.common.verbose, profile);
    let done = match profile {
        logging::LogProfile::Command => terminal::with_progress(Box::pin(dispatch(&cli))).await,
        _ => Box::pin(dispatch(&cli)).await,
    };

    // A closed pipe, as in `maint history | head`, is no failure, unless a script would take that for finished work.
    let reports_work = matches!(
        cli.verb,
        Command::Reboot(_) | Command::Run(_) | Command::Resume(_) | Command::Shutdown(_) | Command::PostCheck(_)
    );
    match done {
        Ok(exit) => exit,
        Err(error) if exit::is_closed_pipe(&error) && !reports_work => Exit::Success,
        Err(error) => exit::report_error(&error),
    }
}

async fn dispatch(cli: &Cli) -> anyhow::Result<Exit> {
    match &cli.verb {
        Command::Check(check) => check.run(&cli.common).await,
        Command::Plan(plan) => Box::pin(plan.run(&cli.common)).await,
        Command::Doctor(doctor) => Box::pin(doctor.run(&cli.common)).await,
        Command::Lock(lock) => Box::pin(lock.run(&cli.common)).await,
        Command::Matrix(matrix) => Box::pin(matrix.run(&cli.common)).await,
        Command::PostCheck(check) => Box::pin(check.run(&cli.common)).await,
        Command::Serve(serve) => Box::pin(serve.run(&cli.common)).await,
        Command::Canary(canary) => canary.run(&cli.common).await,
        Command::Reboot(reboot) => Box::pin(reboot.run(&cli.common)).await,
        Command::Run(run) => Box::pin(run.run(&cli.common)).await,
        Command::Approve(approve) => Box::pin(approve.run(&cli.common)).await,
        Command::Done(done) => Box::pin(done.run(&cli.common)).await,
        Command::Resume(resume) => Box::pin(resume.run(&cli.common)).await,
        Command::Cancel(cancel) => Box::pin(cancel.run(&cli.common)).await,
        Command::Status(watch) => Box::pin(watch.run(&cli.common, status::run)).await,
        Command::Show(show) => Box::pin(show.run(&cli.common)).await,
        Command::History(history) => history.run(&cli.common).await,
        Command::Report(report) => Box::pin(report.run(&cli.common)).await,
        Command::Windows(windows) => windows.run(&cli.common).await,
        Command::Halt(halt) => Box::pin(halt.run(&cli.common)).await,
        Command::Unhalt(who) => Box::pin(halt::unhalt(who, &cli.common)).await,
        Command::Shutdown(shutdown) => Box::pin(shutdown.run(&cli.common)).await,
        Command::Start(start) => Box::pin(start.run(&cli.common)).await,
        Command::Breaker(breaker) => Box::pin(breaker.run(&cli.common)).await,
        Command::Skip(skip) => Box::pin(skip.run(&cli.common)).await,
        Command::Hold(hold) => Box::pin(hold.run(&cli.common)).await,
        Command::Release(release) => Box::pin(release.run(&cli.common)).await,
        Command::Crds => crds::run(&cli.common),
        Command::Explain(explain) => explain.run(&cli.common).await,
        Command::Init(init) => Box::pin(init.run(&cli.common)).await,
        Command::Snapshot => Box::pin(commands::snapshot::run(&cli.common)).await,
        Command::Config(config) => config.run(&cli.common).await,
        Command::Notify(notify) => Box::pin(notify.run(&cli.common)).await,
        Command::Demo(demo) => demo.run(&cli.common).await,
        Command::Completion(completion) => completion.run(),
        Command::Version => commands::version::run(&cli.common),
        Command::OnNode(on_node) => on_node.run(),
        Command::PreDelete(hook) => Box::pin(hook.run(&cli.common)).await,
    }
}

impl Cli {
    /// Validates what clap cannot.
    /// Fails if the subcommand does not support the output format.
    fn checked(mut self) -> Result<Self, clap::Error> {
        if self.common.format == Format::Markdown && !matches!(self.verb, Command::PostCheck(_)) {
            let text = "-o markdown is supported only by post-check; use text or json";
            return Err(Self::command().error(clap::error::ErrorKind::InvalidValue, text));
        }
        self.common.output = if self.common.format == Format::Json { Output::Json } else { Output::Text };
        self.common.writes_to_namespace = matches!(
            self.verb,
            Command::Halt(_)
                | Command::Unhalt(_)
                | Command::Start(_)
                | Command::Breaker(commands::breaker::Breaker::Reset(_))
                | Command::Notify(_)
                | Command::PreDelete(_)
        );
        // Without settings, `post-check` keeps waiting, and `doctor` and the plan of a shutdown report that as a finding.
        let requests_run = matches!(self.verb, Command::Reboot(_) | Command::Run(_));
        self.common.needs_settings = requests_run || matches!(self.verb, Command::Check(_) | Command::Plan(_));
        let uses_settings = self.common.needs_settings || matches!(self.verb, Command::Doctor(_));
        self.common.awaits_first_leader = requests_run || (uses_settings && self.common.config.is_none());
        // The status page of these two also has JSON.
        let has_page = matches!(self.verb, Command::Serve(_) | Command::Demo(_));
        self.common.shows_local_times = self.common.format == Format::Text && !has_page;
        Ok(self)
    }
}

impl Common {
    /// The options for connecting to the cluster.
    fn access(&self) -> AccessOptions {
        let probe = match (&self.probe_account, &self.probe_token_file) {
            (Some(account), _) => ProbeIdentity::Account(account.clone()),
            (None, Some(path)) => ProbeIdentity::TokenFile(path.clone()),
            (None, None) => ProbeIdentity::Own,
        };
        let (context, kubeconfig) = (self.context.clone(), self.kubeconfig.clone());
        AccessOptions { context, kubeconfig, server: self.server.clone(), probe, api_servers: Vec::new() }
    }

    /// The local settings: the file or the defaults, with `--namespace` applied. A subcommand that reads a cluster or a
    /// dump uses `Session::settings` or `Input::settings` instead, which find the leader's.
    /// Fails if the file cannot be read or is invalid. The message lists all errors.
    fn settings(&self) -> anyhow::Result<Settings> {
        let mut settings = match &self.config {
            None => Settings::default(),
            Some(path) => config::read(path, self)?,
        };
        if let Some(namespace) = &self.namespace {
            settings.namespace.clone_from(namespace);
        }
        Ok(settings)
    }
}

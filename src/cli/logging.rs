//! Logging to stderr. The service writes JSON lines unless stderr is a terminal. Other subcommands always write text.

use std::io::IsTerminal as _;

use tracing_subscriber::EnvFilter;

/// Selects the log format and the default level.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogProfile {
    /// An ordinary subcommand.
    Command,
    /// The service.
    Service,
    /// The demo, which shows the service's warnings in its own output.
    Demo,
}

/// Initializes logging. Only the service logs at info by default. `-v` enables info and `-vv` enables debug.
pub fn init(verbose: u8, profile: LogProfile) {
    // The demo's first `-v` selects its own log.
    let verbose = verbose.saturating_sub(u8::from(profile == LogProfile::Demo));
    let level = match verbose {
        0 if profile == LogProfile::Demo => "error",
        0 if profile == LogProfile::Service => "warn,maint=info",
        0 => "warn",
        1 => "info",
        _ => "debug",
    };
    // tokio-cron-scheduler is noisy at info. The client builder logs certificate chains and headers at debug.
    let filter = EnvFilter::new(format!("{level},kube_client::client::builder=off,tokio_cron_scheduler=warn"));
    let builder = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(|| super::terminal::Log)
        .with_ansi(false)
        // Otherwise a failed log write (full disk) is reported on stderr, which panics if that fails too.
        .log_internal_errors(false);
    // Initializing twice, as tests do, has no effect.
    let _ = match (profile == LogProfile::Service, std::io::stderr().is_terminal()) {
        (true, true) => builder.try_init(),
        (true, false) => builder.json().try_init(),
        (false, _) => builder.without_time().with_target(false).try_init(),
    };
}

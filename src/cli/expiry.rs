//! The end of a hold or a halt: its options, and a warning if it does not cover the next window.

use clap::Args;
use maint_core::command;
use maint_core::config::{Mode, Settings};
use maint_core::facts::{Facts, Node};
use maint_core::jiff::{SignedDuration, Timestamp};
use maint_core::preview::{PERIOD_SOURCES, period_of_node, period_of_pool};
use maint_core::scheduling::windows::local;
use maint_core::text::quoted;

use super::cluster::Session;
use super::terminal::Text;
use super::time::{Until, parse_duration};
use super::{Failure, terminal};

/// The options that end a hold or a halt.
#[derive(Debug, Args)]
pub struct Expiry {
    /// How long it lasts, such as 12h or 2d [default: until you remove it]
    #[arg(long = "for", value_name = "DURATION", value_parser = parse_duration, conflicts_with = "until")]
    duration: Option<SignedDuration>,
    /// When it expires: a time such as 2026-12-05T08:00:00Z, a last day in the windows' zone, or a duration
    #[arg(long, value_name = "WHEN")]
    until: Option<Until>,
}

impl Expiry {
    /// The end; `None` if there is none.
    /// Fails if it is not in the future.
    pub fn instant(&self, now: Timestamp, settings: &Settings) -> Result<Option<Timestamp>, Failure> {
        let until = self.duration.map(Until::For).or(self.until);
        until.map(|until| until.instant(now, settings.zone())).transpose().map_err(Failure::usage)
    }
}

/// Prints the warning of [`early_end`], if there is one.
pub async fn warn_of_early_end(
    session: &Session,
    node: Option<&Node>,
    until: Option<Timestamp>,
) -> std::io::Result<()> {
    if until.is_none() {
        return Ok(());
    }
    let facts = Box::pin(session.facts(PERIOD_SOURCES)).await;
    let warning = early_end(&facts, session.leader_settings(), node, until, session.now());
    warning.map_or(Ok(()), terminal::stderr)
}

/// A warning if an unattended run can start in the next window once the hold of `node` has ended, or without a node,
/// the halt. Each pool has its own next window, and the warning names the last of them.
fn early_end(
    facts: &Facts,
    settings: &Settings,
    node: Option<&Node>,
    until: Option<Timestamp>,
    now: Timestamp,
) -> Option<Text> {
    if settings.mode == Mode::Observe {
        return None;
    }
    let until = until?;
    let periods = match node {
        Some(node) => vec![period_of_node(facts, settings, node, now)],
        None => settings.pools_and_rest().map(|pool| period_of_pool(facts, settings, pool, now)).collect(),
    };
    let periods = periods.into_iter().flatten();
    let period = periods.filter(|period| period.has_time_at(until)).max_by_key(|period| period.ends_at)?;
    let ends_at = period.ends_at?;
    let (window, zone) = (&period.occurrence.window, &period.occurrence.zone);
    let when = if until <= period.occurrence.starts_at {
        format!("before window {window} opens {}", local(period.occurrence.starts_at, zone))
    } else {
        format!("before window {window} closes {}", local(ends_at, zone))
    };
    let (what, who, command) = match node.map(|node| node.metadata.name.as_str()) {
        Some(name) => ("hold", name, command!("maint skip {}", quoted(name))),
        None => ("halt", "nodes", command!("maint halt --until {ends_at}")),
    };
    let ends = local(until, zone);
    Some(Text::from([
        format!("warning: the {what} ends {ends}, {when}, so {who} can still reboot in that window"),
        format!("  hint: to cover the window: {command}"),
    ]))
}

#[cfg(test)]
mod tests {
    use maint_core::text::command::plain;

    use super::*;

    #[test]
    fn a_halt_must_cover_the_next_window_of_every_pool() {
        let config = "mode = 'auto'
windows = [
  { name = 'early', days = ['tue'], start = '02:00', duration = '3h', zone = 'UTC' },
  { name = 'late', days = ['sun'], start = '02:00', duration = '3h', zone = 'UTC' },
]
pools = [{ name = 'storage', selector = 'role=storage', windows = ['late'] }]";
        let settings = Settings::parse(config, "f").expect("settings");
        let at = |day: &str| format!("2026-{day}T12:00:00Z").parse::<Timestamp>().expect("a time");
        let warning = |until: &str| early_end(&Facts::default(), &settings, None, Some(at(until)), at("11-29"));
        for until in ["11-30", "12-02"] {
            let text = warning(until).expect("a warning");
            assert!(
                text.contains("window late") && plain(&text).ends_with(" --until 2026-12-06T05:00:00Z\n"),
                "{text}"
            );
        }
        assert_eq!(warning("12-06"), None);
    }

    #[test]
    fn warns_if_a_run_can_still_start_in_the_next_window() {
        let window = "windows = [{ name = 'night', days = ['sun'], start = '02:00', duration = '3h', zone = 'UTC' }]";
        let at = |time: &str| format!("2026-{time}:00Z").parse::<Timestamp>().expect("a time");
        let rows = [
            ("auto", Some("12-01T00:00"), Some("before window night opens Sun 2026-12-06 02:00 UTC")),
            ("approve", Some("12-06T03:00"), Some("before window night closes Sun 2026-12-06 05:00 UTC")),
            ("auto", Some("12-06T04:59"), None),
            ("auto", None, None),
            ("observe", Some("12-01T00:00"), None),
        ];
        for (mode, until, expected) in rows {
            let settings = Settings::parse(&format!("mode = '{mode}'\n{window}"), "f").expect("settings");
            match (early_end(&Facts::default(), &settings, None, until.map(at), at("11-30T12:00")), expected) {
                (Some(warning), Some(part)) => {
                    assert!(
                        warning.contains(part) && plain(&warning).ends_with(" --until 2026-12-06T05:00:00Z\n"),
                        "{warning}"
                    );
                }
                (warning, _) => assert_eq!(warning.as_deref(), expected, "{mode} {until:?}"),
            }
        }
    }
}

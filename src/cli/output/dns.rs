//! Formats a run's DNS statistics for its details and for the window report.

use maint_core::api::v1alpha1::{DnsEvent, DnsStatus};

use crate::cli::terminal::local_time;

/// All statistics in one line.
pub(super) fn summary(dns: &DnsStatus) -> String {
    let unwatched = match dns.unwatched_seconds {
        0 => String::new(),
        seconds => format!(
            "; not observed for {}, so a short outage may have been missed",
            maint_core::text::duration(seconds)
        ),
    };
    format!("{dns}, {} change{}{unwatched}", dns.changes, if dns.changes == 1 { "" } else { "s" })
}

/// The statistics, followed by the events.
pub(super) fn lines(dns: &DnsStatus) -> Vec<String> {
    let mut lines: Vec<String> = dns.events.iter().map(event_line).collect();
    if dns.events_left_out > 0 {
        lines.insert(DnsStatus::EVENTS_AT_EACH_END.min(lines.len()), format!("and {} more", dns.events_left_out));
    }
    lines.extend(dns.counted_until.iter().map(|until| format!("{}  end of measurement", local_time::event(until))));
    std::iter::once(summary(dns)).chain(lines).collect()
}

fn event_line(event: &DnsEvent) -> String {
    match event.ready {
        None => format!("{}  unknown", local_time::event(&event.at)),
        Some(0) => format!("{}  NONE ready", local_time::event(&event.at)),
        Some(ready) => format!("{}  {ready} ready", local_time::event(&event.at)),
    }
}

//! Parses what systemd and the kernel say about a host.

use anyhow::Context as _;
use maint_core::api::host::is_storage_unit;
use maint_core::api::v1alpha1::HostReport;

/// Sorts the lines of `systemctl list-units` by state. A list that is too long loses its end, so the units that matter
/// most come first.
pub(super) fn units(output: &str, report: &mut HostReport) {
    let mut rows: Vec<Vec<&str>> = output.lines().map(|line| line.split_whitespace().collect()).collect();
    rows.sort_by_key(|row| row.first().map(|unit| (!is_storage_unit(unit), !unit.ends_with(".service"))));
    for row in rows {
        // The fifth word is the pending job, or the start of the description.
        let list = match row.as_slice() {
            [_, _, "failed", ..] | [_, _, _, "auto-restart" | "auto-restart-queued", ..] => &mut report.failed,
            [_, _, "active" | "reloading" | "refreshing", ..] => &mut report.active,
            [_, _, "activating", ..] | [_, _, _, _, "start", ..] => &mut report.starting,
            _ => continue,
        };
        list.extend(row.first().map(|unit| (*unit).to_owned()));
    }
}

/// The blocking shutdown inhibitors in the response to `ListInhibitors`. The kubelet's own has the mode `delay`.
pub(super) fn inhibitors(output: &str) -> anyhow::Result<Vec<String>> {
    let mut blocking = Vec::new();
    for inhibitor in inhibitor_fields(output)?.chunks(6) {
        if let [what, who, why, mode, _user, pid] = inhibitor
            && mode == "block"
            && what.split(':').any(|what| what == "shutdown")
        {
            blocking.push(format!("{} (PID {pid}): {}", unescaped(who), unescaped(why)));
        }
    }
    Ok(blocking)
}

/// Whether the kubelet delays a shutdown, which it does only if its graceful node shutdown is on.
pub(super) fn has_kubelet_inhibitor(output: &str) -> anyhow::Result<bool> {
    Ok(inhibitor_fields(output)?.chunks(6).any(is_kubelet_delay))
}

fn is_kubelet_delay(inhibitor: &[String]) -> bool {
    matches!(inhibitor, [_, who, _, mode, ..] if who == "kubelet" && mode == "delay")
}

/// The six fields of each inhibitor.
fn inhibitor_fields(output: &str) -> anyhow::Result<Vec<String>> {
    let words = shlex::split(output).context("cannot parse the list of inhibitors")?;
    match words.as_slice() {
        [signature, _count, fields @ ..] if signature == "a(ssssuu)" && fields.len() % 6 == 0 => Ok(fields.to_vec()),
        _ => anyhow::bail!("the list of inhibitors has an unknown form"),
    }
}

/// Decodes octal escapes such as `\040`.
pub(super) fn unescaped(text: &str) -> String {
    let mut parts = text.split('\\');
    let mut bytes = parts.next().unwrap_or_default().as_bytes().to_vec();
    for part in parts {
        let escape = part.split_at_checked(3).and_then(|(code, rest)| Some((u8::from_str_radix(code, 8).ok()?, rest)));
        let (byte, rest) = escape.unwrap_or((b'\\', part));
        bytes.push(byte);
        bytes.extend(rest.as_bytes());
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_are_sorted_by_state_with_storage_first() {
        let output = "\
            apt-daily.timer   loaded    active     waiting            Daily apt download activities\n\
            cron.service      loaded    active     running            Regular background program processing daemon\n\
            extra.service     loaded    failed     failed             extra.service\n\
            gone.service      not-found inactive   dead               gone.service\n\
            iscsid.socket     loaded    active     listening          Open-iSCSI iscsid Socket\n\
            k3s.service       loaded    activating start        start Lightweight Kubernetes\n\
            loop.service      loaded    activating auto-restart       loop.service\n\
            rpcbind.service   loaded    inactive   dead         start RPC bind portmap service\n";
        let mut report = HostReport::default();
        units(output, &mut report);
        assert_eq!(report.active, ["iscsid.socket", "cron.service", "apt-daily.timer"]);
        assert_eq!(report.starting, ["rpcbind.service", "k3s.service"]);
        assert_eq!(report.failed, ["extra.service", "loop.service"]);
    }

    #[test]
    fn only_an_inhibitor_that_blocks_a_shutdown_counts() {
        let output = concat!(
            r#"a(ssssuu) 3 "shutdown" "kubelet" "Kubelet needs time to handle node shutdown" "delay" 0 412 "#,
            r#""sleep:idle" "player" "" "block" 1000 77 "sleep:shutdown" "backup" "a \"full\" caf\303\251" "block" 0 9"#,
            "\n"
        );
        assert_eq!(inhibitors(output).unwrap(), [r#"backup (PID 9): a "full" café"#]);
        assert_eq!(inhibitors("a(ssssuu) 0\n").unwrap(), [""; 0]);
        assert!(has_kubelet_inhibitor(output).unwrap());
        assert!(!has_kubelet_inhibitor(&output.replace("kubelet", "NetworkManager")).unwrap());
        for invalid in ["", "a(ssssuu) 1 \"shutdown\"", "a(ssssuu) 1 \"shut"] {
            assert!(inhibitors(invalid).is_err(), "{invalid}");
        }
    }
}

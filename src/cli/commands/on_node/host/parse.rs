//! Parses what systemd and the kernel say about a host.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Context as _;
use maint_core::api::v1alpha1::HostReport;
use maint_core::host::is_storage_unit;

/// The file systems and the directories whose mounts hold no lasting data. A snap has another path in each revision.
const VOLATILE: [&str; 3] = ["squashfs", "tmpfs", "rpc_pipefs"];
const VIRTUAL: [&str; 3] = ["/proc/", "/sys/", "/dev/"];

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
    let words = shlex::split(output).context("cannot parse the list of inhibitors")?;
    let fields = match words.as_slice() {
        [signature, _count, fields @ ..] if signature == "a(ssssuu)" && fields.len() % 6 == 0 => fields,
        _ => anyhow::bail!("the list of inhibitors has an unknown form"),
    };
    let blocking = |inhibitor: &[String]| match inhibitor {
        [what, who, why, mode, _user, pid] if mode == "block" && what.split(':').any(|what| what == "shutdown") => {
            Some(format!("{} (PID {pid}): {}", unescaped(who), unescaped(why)))
        }
        _ => None,
    };
    Ok(fields.chunks(6).filter_map(blocking).collect())
}

/// The mount points in fstab.
pub(super) fn fstab(text: &str) -> impl Iterator<Item = String> {
    let entries = text.lines().filter(|line| !line.trim_start().starts_with('#'));
    entries.filter_map(|line| line.split_whitespace().nth(1)).filter(|point| point.starts_with('/')).map(unescaped)
}

/// The mount point of a unit file. One that systemd has generated from fstab is skipped, because it outlasts its entry.
pub(super) fn mount_unit(text: &str) -> Option<String> {
    let value = |key: &str| text.lines().rev().find_map(|line| line.trim().strip_prefix(key)?.trim().strip_prefix('='));
    let point = value("Where").filter(|_| value("SourcePath") != Some("/etc/fstab"))?.trim();
    Some(if point == "/" { point } else { point.trim_end_matches('/') }.to_owned())
}

/// Adds the configured paths that `mountinfo` lists. No write gets beneath an automount, so it counts as mounted and
/// writable whether or not it is in use.
pub(super) fn mounts(mountinfo: &str, configured: &BTreeSet<String>, report: &mut HostReport) {
    let (mut is_read_only, mut automounts) = (BTreeMap::new(), BTreeSet::new());
    for (mount, file_system) in mountinfo.lines().filter_map(|line| line.split_once(" - ")) {
        let [mount, file_system] = [mount, file_system].map(|part| part.split(' ').collect::<Vec<_>>());
        let ([_, _, _, _, point, options, ..], [kind, _, shared_options, ..]) = (&mount[..], &file_system[..]) else {
            continue;
        };
        let point = unescaped(point);
        if configured.contains(&point)
            && !VOLATILE.contains(kind)
            && !VIRTUAL.iter().any(|root| point.starts_with(root))
        {
            let mut all = options.split(',').chain(shared_options.split(','));
            automounts.extend((*kind == "autofs").then(|| point.clone()));
            let read_only = !automounts.contains(&point) && all.any(|option| matches!(option, "ro" | "emergency_ro"));
            // A later mount hides an earlier one.
            is_read_only.insert(point, read_only);
        }
    }
    report.read_only = is_read_only.iter().filter(|(_, read_only)| **read_only).map(|(path, _)| path.clone()).collect();
    report.mounts = is_read_only.into_keys().collect();
}

/// Decodes octal escapes such as `\040`.
fn unescaped(text: &str) -> String {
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
        for invalid in ["", "a(ssssuu) 1 \"shutdown\"", "a(ssssuu) 1 \"shut"] {
            assert!(inhibitors(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn only_configured_mounts_with_data_count() {
        let table =
            "# /dev/a /old ext4\n/dev/b / ext4\n/dev/c none swap\nnas:/x /mnt/my\\040files nfs\nproc /proc/x proc";
        let files = [
            "[Mount]\nWhere = /data/\n",
            "[Mount]\nWhere=/snap/core/1\n",
            "[Unit]\nSourcePath=/etc/fstab\n[Mount]\nWhere=/old\n",
        ];
        let configured = fstab(table).chain(files.into_iter().filter_map(mount_unit)).collect();
        let mountinfo = "\
            1 0 8:1 / / rw,relatime shared:1 - ext4 /dev/b rw,errors=remount-ro\n\
            2 1 8:2 / /old rw - ext4 /dev/a rw\n\
            3 1 0:3 / /mnt/my\\040files rw - autofs systemd-1 rw\n\
            4 3 0:4 / /mnt/my\\040files ro - nfs4 nas:/x rw\n\
            5 1 8:3 / /data rw - ext4 /dev/d rw,emergency_ro\n\
            6 1 7:0 / /snap/core/1 ro - squashfs /dev/loop0 ro\n\
            7 1 0:5 / /proc/x rw - proc proc rw\n\
            8 1 0:6 / /var/lib/kubelet/pods/a rw - tmpfs tmpfs rw\n";
        let mut report = HostReport::default();
        mounts(mountinfo, &configured, &mut report);
        assert_eq!(report.mounts, ["/", "/data", "/mnt/my files"]);
        assert_eq!(report.read_only, ["/data"]);
    }
}

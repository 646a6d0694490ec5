//! Finds the flags that kured's chart may have rendered from `extraArgs`.
//!
//! `templates/daemonset.yaml` of chart 6.1.0 renders the DaemonSet's name and namespace, then `configuration`, and last
//! `extraArgs`, sorted by key. The last occurrence of a flag wins, so `configuration` cannot change such a flag.

use std::collections::BTreeSet;

use super::flag::Flag;

/// `None` if the chart has not rendered these arguments. A flag that may be from either place counts, because a change
/// under `extraArgs` takes effect in both cases.
pub(super) fn extra_args(args: &[String]) -> Option<BTreeSet<Flag>> {
    let keys: Vec<&str> = args.iter().map(|arg| arg.split('=').next().unwrap_or(arg).trim_start_matches('-')).collect();
    let keys = keys.strip_prefix(&[Flag::DsName.as_str(), Flag::DsNamespace.as_str()])?;
    // `configuration` has a default for this flag, so the flags up to it are its own.
    let own = keys.iter().position(|key| *key == Flag::RebootCommand.as_str());
    let rest = keys.get(own.map_or(0, |index| index + 1)..)?;
    let sorted = rest.chunk_by(|key, next| key < next).last().unwrap_or_default();
    Some(sorted.iter().filter_map(|key| key.parse().ok()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn extra_args_are_the_sorted_end() {
        let rows = [
            ("period=1h reboot-command=a", ""),
            ("period=1h reboot-command=a lock-ttl=1h period=1m", "lock-ttl period"),
            ("reboot-command=a time-zone=CET annotate-nodes=true force-reboot", "annotate-nodes force-reboot"),
            ("reboot-command=a reboot-command=b", "reboot-command"),
            ("metrics-port=1 lock-ttl=1h period=1m", "lock-ttl period"),
        ];
        for (rendered, expected) in rows {
            let line = format!("ds-name=kured ds-namespace=a {rendered}");
            let args: Vec<String> = line.split(' ').map(|arg| format!("--{arg}")).collect();
            let expected = expected.split_whitespace().map(|key| key.parse().expect("a flag")).collect();
            assert_eq!(extra_args(&args), Some(expected), "{rendered}");
        }
        assert_eq!(extra_args(&["--period=1h".to_owned()]), None);
    }
}

//! Validation rules for configuration values, each with a help text.

mod blackouts;
mod canary;
mod custom;
mod drain;
mod hooks;
mod kured;
mod matrix;
mod notify;
mod pools;
mod requests;
mod windows;
mod workloads;

use std::collections::BTreeSet;

use super::Settings;
use crate::api::names::is_dns_label;
use crate::api::{GateId, Moment, Policy};

/// Rule violations: the path of each invalid value and its problem.
type Violations = Vec<(Vec<String>, String)>;

/// A validation rule.
pub(super) struct Rule {
    /// The help text shown with a violation.
    pub help: &'static str,
    /// Returns the violations.
    pub check: fn(&Settings) -> Violations,
}

/// Two renewal intervals of a kubelet's Lease, in seconds.
const MIN_LEASE_AGE: i64 = 20;
/// The longest interval between EtcdIsVoter heartbeats from k3s, in seconds.
const MIN_HEARTBEAT_AGE: i64 = 300;

/// Bounds of `expected_duration_seconds`: one minute to one day.
const MIN_EXPECTED_DURATION: i64 = 60;
const MAX_EXPECTED_DURATION: i64 = 86_400;

/// Each concurrent eviction holds a connection. A node rarely has more pods than this.
const MAX_PARALLEL_EVICTIONS: i64 = 256;

/// One week, in seconds.
const MAX_TIMEOUT: i64 = 604_800;

/// All rules.
pub(super) const RULES: &[Rule] = &[
    Rule {
        help: "with 0, no run could start; use `maint halt` to stop all runs",
        check: |s| at_least(&["limits", "max_unavailable"], s.limits.max_unavailable.into(), 1),
    },
    Rule {
        help: "each pool needs a unique kebab-case name",
        check: |s| unique_names(&["pools"], "pool", &s.pools, |pool| &pool.name),
    },
    Rule {
        help: "a node belongs to the first pool that selects it; put the narrower pool first",
        check: pools::selectors,
    },
    Rule { help: "use the names under [[windows]], or remove the key to use all windows", check: pools::windows },
    Rule { help: "use a number of nodes; `max_unavailable` also takes a share, such as \"10%\"", check: pools::limits },
    Rule { help: "the value is in seconds; 0 disables the soak", check: pools::soak },
    Rule {
        help: "use a node label such as topology.kubernetes.io/zone, or \"\" to ignore zones",
        check: pools::zone_labels,
    },
    Rule {
        help: "a kubelet renews its Lease every 10s, so healthy nodes would appear stale with a limit below two \
             renewals",
        check: |s| {
            at_least(&["limits", "node_lease_max_age_seconds"], s.limits.node_lease_max_age_seconds, MIN_LEASE_AGE)
        },
    },
    Rule {
        help: "DNS needs a ready replica at all times; to skip this check, turn the gate off",
        check: |s| {
            let mut violations = at_least(&["coredns", "min_replicas"], s.coredns.min_replicas.into(), 1);
            violations.extend(at_least(&["coredns", "min_nodes"], s.coredns.min_nodes.into(), 1));
            violations
        },
    },
    Rule {
        help: "`coredns.min_nodes` cannot exceed `coredns.min_replicas`",
        check: |s| {
            let (nodes, replicas) = (s.coredns.min_nodes, s.coredns.min_replicas);
            if nodes <= replicas {
                return Vec::new();
            }
            vec![(path(&["coredns", "min_nodes"]), format!("is {nodes}, expected at most {replicas}"))]
        },
    },
    Rule {
        help: "the values are in seconds; to disable monitoring, set `post_check = false` and `sweep_seconds = 0`",
        check: |s| {
            let times = [
                ("post_check_timeout_seconds", s.monitor.post_check_timeout_seconds, 1),
                ("look_seconds", s.monitor.look_seconds, 1),
                ("sweep_seconds", s.monitor.sweep_seconds, 0),
                ("reminder_seconds", s.monitor.reminder_seconds, 0),
                ("dns_seconds", s.monitor.dns_seconds, 0),
            ];
            times.into_iter().flat_map(|(key, value, min)| within(&["monitor", key], value, min, MAX_TIMEOUT)).collect()
        },
    },
    Rule {
        help: "the breaker stores each run that it counts; 0 disables it",
        check: |s| {
            let (runs, max) = (s.breaker.max_failed_runs, super::BreakerSettings::MAX_FAILED_RUNS);
            if runs <= max {
                return Vec::new();
            }
            vec![(path(&["breaker", "max_failed_runs"]), format!("is {runs}, expected at most {max}"))]
        },
    },
    Rule {
        help: "notifications and reports need the records of the last days; 0 keeps all",
        check: |s| {
            let (days, min) = (s.retention.days, super::Retention::MIN_DAYS);
            if !(1..min).contains(&days) {
                return Vec::new();
            }
            vec![(path(&["retention", "days"]), format!("is {days}, expected 0 or at least {min}"))]
        },
    },
    Rule {
        help: "with 0, every attach and detach in progress would count as stuck",
        check: |s| {
            let mut violations =
                at_least(&["longhorn", "transition_stuck_seconds"], s.longhorn.transition_stuck_seconds, 1);
            violations.extend(at_least(&["attachments", "stuck_seconds"], s.attachments.stuck_seconds, 1));
            violations
        },
    },
    Rule {
        help: "k3s can take 300s between heartbeats, so healthy members would appear stale with a lower limit",
        check: |s| {
            let seconds = s.control_plane.etcd_heartbeat_max_age_seconds;
            at_least(&["control_plane", "etcd_heartbeat_max_age_seconds"], seconds, MIN_HEARTBEAT_AGE)
        },
    },
    Rule {
        help: "etcd runs either inside or outside the cluster; remove one of the two settings",
        check: |s| {
            if !s.control_plane.external_datastore || s.control_plane.etcd_members.is_empty() {
                return Vec::new();
            }
            let problem = "is true, but `etcd_members` is not empty".to_owned();
            vec![(path(&["control_plane", "external_datastore"]), problem)]
        },
    },
    Rule {
        help: "maint queries each API server at its own address, such as `name = \"10.0.0.1:6443\"`",
        check: |s| {
            let mut violations =
                at_least(&["control_plane", "api_server_port"], s.control_plane.api_server_port.into(), 1);
            for (name, address) in &s.control_plane.api_servers {
                if !is_address(address) {
                    let problem = format!("is `{address}`, expected host:port without a scheme");
                    violations.push((path(&["control_plane", "api_servers", name]), problem));
                }
            }
            violations
        },
    },
    Rule {
        help: "a namespace has up to 63 characters from a-z, 0-9 and `-`, and starts and ends with a letter or digit",
        check: |s| {
            [
                (path(&["namespace"]), &s.namespace),
                (path(&["coredns", "namespace"]), &s.coredns.namespace),
                (path(&["longhorn", "namespace"]), &s.longhorn.namespace),
                (path(&["matrix", "pod_log_namespace"]), &s.matrix.pod_log_namespace),
                (path(&["action", "pod", "namespace"]), &s.action.pod.namespace),
                (path(&["kured", "sentinel", "namespace"]), &s.kured.sentinel.namespace),
            ]
            .into_iter()
            .chain(s.shutdown.spare_namespaces.iter().map(|name| (path(&["shutdown", "spare_namespaces"]), name)))
            .chain(s.trusted_namespaces.iter().map(|name| (path(&["trusted_namespaces"]), name)))
            .filter(|(_, name)| !is_dns_label(name))
            .map(|(path, name)| (path, format!("is `{name}`, which is not a valid namespace")))
            .collect()
        },
    },
    Rule {
        help: "use start, handover, verify or settle; to disable a gate, turn it off under [gates]",
        check: |s| {
            let mut violations = moments("gitops", &s.gitops.moments);
            violations.extend(moments("alerts", &s.alerts.moments));
            violations
        },
    },
    Rule {
        help: "use a URL without credentials, such as http://alertmanager.monitoring:9093",
        check: |s| {
            let mut violations = Violations::new();
            for (key, url) in [("alertmanager", &s.alerts.alertmanager), ("prometheus", &s.alerts.prometheus)] {
                if let Some(problem) = kured::url_problem(url) {
                    violations.push((path(&["alerts", key]), problem));
                }
            }
            violations
        },
    },
    Rule {
        help: "set `alertmanager` or `prometheus` under [alerts]",
        check: |s| match s.gates.get(&GateId::Alerts) {
            Some(policy) if *policy != Policy::Off && s.alerts.endpoint().is_none() => {
                vec![(path(&["gates", "alerts"]), format!("is {policy}, but no alert source is configured"))]
            }
            _ => Vec::new(),
        },
    },
    Rule {
        help: "use a kebab-case scope name, as in `--scope disk-swap`",
        check: |s| {
            s.scopes
                .keys()
                .filter(|name| !is_dns_label(name))
                .map(|name| (path(&["scopes", name]), "is not a kebab-case name".to_owned()))
                .collect()
        },
    },
    Rule {
        help: "halts, holds, the limit of unavailable nodes and the window for unattended runs cannot be \
             disabled; for a window that is always open, set `cron = \"@daily\"` and `end = \"24:00\"`",
        check: |s| {
            [GateId::Control, GateId::Window, GateId::Exclusive]
                .into_iter()
                .filter_map(|gate| Some((gate, *s.gates.get(&gate)?)))
                .filter(|(_, policy)| *policy != Policy::Require)
                .map(|(gate, policy)| (path(&["gates", gate.as_str()]), format!("is {policy}, expected require")))
                .collect()
        },
    },
    Rule {
        help: "a timeout must be between one second and one week",
        check: |s| {
            let run = &s.run;
            [
                ("start_timeout_seconds", run.start_timeout_seconds),
                ("drain_timeout_seconds", run.drain_timeout_seconds),
                ("handover_timeout_seconds", run.handover_timeout_seconds),
                ("return_timeout_seconds", run.return_timeout_seconds),
                ("verify_timeout_seconds", run.verify_timeout_seconds),
                ("settle_timeout_seconds", run.settle_timeout_seconds),
            ]
            .into_iter()
            .flat_map(|(key, value)| within(&["run", key], value, 1, MAX_TIMEOUT))
            .collect()
        },
    },
    Rule {
        help: "verification needs at least one passing sweep, and intervals cannot be negative",
        check: |s| {
            let mut violations = at_least(&["run", "sweeps"], s.run.sweeps, 1);
            violations.extend(at_least(&["run", "sweep_interval_seconds"], s.run.sweep_interval_seconds, 0));
            violations.extend(at_least(&["run", "settle_for_seconds"], s.run.settle_for_seconds, 0));
            violations
        },
    },
    Rule {
        help: "with 0, no node could be drained; more than 32 use extra connections and are no faster",
        check: |s| {
            let parallel = i64::try_from(s.run.parallel_evictions).unwrap_or(i64::MAX);
            within(&["run", "parallel_evictions"], parallel, 1, MAX_PARALLEL_EVICTIONS)
        },
    },
    Rule {
        help: "the period must exceed the 90s for which an API server keeps an idle connection, and be short \
             enough for results to stay current",
        check: matrix::period,
    },
    Rule {
        help: "each `pod-log` sweep waits for one period, and a new leader waits for one more",
        check: matrix::deadlines,
    },
    Rule {
        help: "each rule needs a unique kebab-case name, which `maint plan` and reports show",
        check: |s| unique_names(&["drain", "rules"], "rule", &s.drain.rules, |rule| &rule.name),
    },
    Rule {
        help: "select pods with `namespaces = [\"batch\"]`, `pods = \"app=web,tier!=db\"`, or both",
        check: drain::selections,
    },
    Rule { help: "see runbooks/operations/custom-gates.md in the maint repository for all keys", check: custom::gates },
    Rule { help: "the canary needs a DNS name, and limits that allow it to both pass and fail", check: canary::keys },
    Rule { help: "see runbooks/guide/schedule.md in the maint repository for the triggers", check: requests::keys },
    Rule { help: "config/maint.toml lists the keys of a hook", check: hooks::hooks },
    Rule { help: "the drain starts this many seconds after the node is excluded", check: hooks::load_balancers },
    Rule {
        help: "a database needs a namespace, a label selector and at least one instance",
        check: workloads::databases,
    },
    Rule {
        help: "name the object as the finding does, such as `Volume longhorn-system/pvc-1`, and say why it is exempt",
        check: workloads::exemptions,
    },
    Rule {
        help: "an empty selector would treat every pod as an identity provider",
        check: workloads::identity_providers,
    },
    Rule { help: "a grace period must be between one second and one day", check: drain::grace_periods },
    Rule { help: "these keys apply only to pods that are evicted", check: drain::without_effect },
    Rule {
        help: "a `go` must outlast the gate check that issues it, which takes up to 10s",
        check: |s| at_least(&["run", "go_seconds"], s.run.go_seconds, 10),
    },
    Rule {
        help: "an unattended run starts only if its window has this much time left; use `maint halt` to stop all runs",
        check: |s| {
            let seconds = s.expected_duration_seconds;
            within(&["expected_duration_seconds"], seconds, MIN_EXPECTED_DURATION, MAX_EXPECTED_DURATION)
        },
    },
    Rule {
        help: "with 0, no unattended run could start; use `mode = \"observe\"` instead",
        check: |s| at_least(&["max_nodes_per_window"], s.max_nodes_per_window.into(), 1),
    },
    Rule {
        help: "each window needs a unique kebab-case name, which identifies its occurrences and reports",
        check: |s| unique_names(&["windows"], "window", &s.windows, |window| &window.name),
    },
    Rule {
        help: "a window opens on days at a time (`days = [\"fri\"]`, `start = \"22:00\"`) or by a cron expression \
             (`cron = \"0 22 * * FRI\"`)",
        check: windows::starts,
    },
    Rule { help: "list at least one day, such as `days = [\"fri\", \"sat\"]`", check: windows::days },
    Rule {
        help: "a window closes after a duration (`duration = \"6h\"`) or at a time of day (`end = \"04:00\"`)",
        check: windows::ends,
    },
    Rule { help: "a window must last between one minute and one week", check: windows::durations },
    Rule {
        help: "no run could start in this window; extend it, or lower `expected_duration_seconds`",
        check: windows::total_duration,
    },
    Rule {
        help: "each blackout needs a unique kebab-case name, such as `year-end`",
        check: |s| unique_names(&["blackouts"], "blackout", &s.blackouts, |blackout| &blackout.name),
    },
    Rule {
        help: "`from` is the first day and `to` the last; without years, a blackout repeats and may cross New Year",
        check: blackouts::ends,
    },
    Rule {
        help: "give only the host of kured's --prometheus-url, without scheme, port or path, such as \
             `maint.example.org`",
        check: kured::hosts,
    },
    Rule {
        help: "use `http://host:port` or https, optionally with a path; do not put credentials in this file",
        check: kured::prometheus,
    },
    Rule { help: "runbooks/guide/notifications.md lists the keys of each kind of receiver", check: notify::receivers },
    Rule { help: "a request has one Authorization header", check: notify::credentials },
    Rule {
        help: "silences need `alertmanager` under [alerts], and labels that name the node, such as `node`",
        check: notify::silences,
    },
    Rule {
        help: "the leader needs time for several renewal attempts, and must step down before another replica can \
             take over",
        check: |s| {
            let election = &s.election;
            let mut violations = at_least(&["election", "retry_seconds"], election.retry_seconds.into(), 1);
            let (deadline, retry) = (election.renew_deadline_seconds, election.retry_seconds);
            violations.extend(at_least(&["election", "renew_deadline_seconds"], deadline.into(), i64::from(retry) * 2));
            let lease = election.lease_seconds;
            violations.extend(at_least(&["election", "lease_seconds"], lease.into(), i64::from(deadline) + 1));
            violations
        },
    },
];

fn path(parts: &[&str]) -> Vec<String> {
    parts.iter().map(|part| (*part).to_owned()).collect()
}

/// Rejects an empty list of moments, and moments at which the gate cannot be evaluated.
fn moments(section: &str, moments: &[Moment]) -> Violations {
    if moments.is_empty() {
        return vec![(path(&[section, "moments"]), "is empty, so the gate would never be evaluated".to_owned())];
    }
    let invalid = moments.iter().enumerate().filter(|(_, moment)| **moment == Moment::Cordoned);
    invalid
        .map(|(index, moment)| {
            (path(&[section, "moments", &index.to_string()]), format!("is {moment}, which this gate does not support"))
        })
        .collect()
}

fn at_least(parts: &[&str], value: i64, min: i64) -> Violations {
    if value < min { vec![(path(parts), format!("is {value}, expected at least {min}"))] } else { Vec::new() }
}

fn within(parts: &[&str], value: i64, min: i64, max: i64) -> Violations {
    if (min..=max).contains(&value) {
        Vec::new()
    } else {
        vec![(path(parts), format!("is {value}, expected {min} to {max}"))]
    }
}

/// Checks that the entries of a list have kebab-case names, and that no two have the same.
fn unique_names<T>(list: &[&str], noun: &str, entries: &[T], name_of: fn(&T) -> &str) -> Violations {
    let mut seen = BTreeSet::new();
    let found = entries.iter().map(name_of).enumerate().filter_map(|(index, name)| {
        let problem = if !is_dns_label(name) {
            "is not a kebab-case name of up to 63 characters".to_owned()
        } else if !seen.insert(name) {
            format!("another {noun} already uses")
        } else {
            return None;
        };
        Some(([path(list), path(&[&index.to_string(), "name"])].concat(), format!("is `{name}`, which {problem}")))
    });
    found.collect()
}

fn is_address(address: &str) -> bool {
    address.rsplit_once(':').is_some_and(|(host, port)| {
        let bare_v6 = host.contains(':') && !(host.starts_with('[') && host.ends_with(']'));
        !host.is_empty() && !host.contains('/') && !bare_v6 && port.parse::<u16>().is_ok_and(|port| port > 0)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults_are_valid() {
        for rule in RULES {
            assert_eq!((rule.check)(&Settings::default()), Violations::new(), "{}", rule.help);
        }
    }

    #[test]
    fn rules_are_checked_at_their_boundaries() {
        let rows: &[(&str, Option<&str>)] = &[
            ("limits.max_unavailable = 1", None),
            ("limits.max_unavailable = 0", Some("`limits.max_unavailable` is 0, expected at least 1")),
            ("limits.node_lease_max_age_seconds = 20", None),
            (
                "limits.node_lease_max_age_seconds = 19",
                Some("`limits.node_lease_max_age_seconds` is 19, expected at least 20"),
            ),
            ("coredns = { min_replicas = 1, min_nodes = 1 }", None),
            ("coredns = { min_replicas = 2, min_nodes = 0 }", Some("`coredns.min_nodes` is 0, expected at least 1")),
            ("coredns = { min_replicas = 2, min_nodes = 3 }", Some("`coredns.min_nodes` is 3, expected at most 2")),
            ("coredns.min_replicas = 1", Some("`coredns.min_nodes` is 2, expected at most 1")),
            (
                "longhorn.transition_stuck_seconds = 0",
                Some("`longhorn.transition_stuck_seconds` is 0, expected at least 1"),
            ),
            ("attachments.stuck_seconds = 0", Some("`attachments.stuck_seconds` is 0, expected at least 1")),
            ("control_plane.etcd_heartbeat_max_age_seconds = 300", None),
            (
                "control_plane.etcd_heartbeat_max_age_seconds = 299",
                Some("`control_plane.etcd_heartbeat_max_age_seconds` is 299, expected at least 300"),
            ),
            (
                "control_plane = { external_datastore = true, etcd_members = ['a'] }",
                Some("`control_plane.external_datastore` is true, but `etcd_members` is not empty"),
            ),
            ("control_plane.api_server_port = 0", Some("`control_plane.api_server_port` is 0, expected at least 1")),
            ("control_plane.api_servers = { a = \"10.0.0.1:6443\", b = \"[fd00::1]:6443\" }", None),
            (
                "control_plane.api_servers.a = \"https://a:6443\"",
                Some("`control_plane.api_servers.a` is `https://a:6443`, expected host:port without a scheme"),
            ),
            (
                "control_plane.api_servers.a = \"fd00::1\"",
                Some("`control_plane.api_servers.a` is `fd00::1`, expected host:port without a scheme"),
            ),
            (
                "control_plane.api_servers.a = \"10.0.0.1\"",
                Some("`control_plane.api_servers.a` is `10.0.0.1`, expected host:port without a scheme"),
            ),
            ("gitops.moments = [\"start\", \"settle\"]", None),
            (
                "alerts.moments = [\"cordoned\"]",
                Some("`alerts.moments[0]` is cordoned, which this gate does not support"),
            ),
            ("databases = [{ namespace = 'a', pods = 'b', instances = 1 }]", None),
            (
                "databases = [{ namespace = '', pods = 'b', instances = 1 }]",
                Some("`databases[0].namespace` is not a valid namespace"),
            ),
            ("databases = [{ namespace = 'a', pods = '', instances = 1 }]", Some("`databases[0].pods` is empty")),
            ("databases = [{ namespace = 'a', pods = 'b', instances = 0 }]", Some("`databases[0].instances` is 0")),
            ("exemptions = [{ object = 'Pod a/b', reason = 'a test' }]", None),
            ("exemptions = [{ object = 'Pod a/b', reason = ' ' }]", Some("`exemptions[0].reason` gives no reason")),
            ("workloads.identity_providers = ['']", Some("`workloads.identity_providers[0]` is empty")),
            ("gates.alerts = \"off\"", None),
            ("gates.alerts = \"warn\"", Some("`gates.alerts` is warn, but no alert source is configured")),
            ("alerts.prometheus = \"http://p:9090\"\ngates.alerts = \"require\"", None),
            (
                "alerts.alertmanager = \"a:9093\"",
                Some("`alerts.alertmanager` is `a:9093`, expected http:// or https:// before the host"),
            ),
            ("gitops.moments = []", Some("`gitops.moments` is empty, so the gate would never be evaluated")),
            (
                "gitops.moments = [\"start\", \"cordoned\"]",
                Some("`gitops.moments[1]` is cordoned, which this gate does not support"),
            ),
            (
                "trusted_namespaces = ['infra', '*']",
                Some("`trusted_namespaces` is `*`, which is not a valid namespace"),
            ),
            ("namespace = \"\"", Some("`namespace` is ``, which is not a valid namespace")),
            (
                "longhorn.namespace = \"Longhorn\"",
                Some("`longhorn.namespace` is `Longhorn`, which is not a valid namespace"),
            ),
            ("run.parallel_evictions = 256", None),
            ("run.parallel_evictions = 0", Some("`run.parallel_evictions` is 0, expected 1 to 256")),
            ("run.parallel_evictions = 257", Some("`run.parallel_evictions` is 257, expected 1 to 256")),
            ("gates.exclusive = \"require\"", None),
            ("gates.exclusive = \"warn\"", Some("`gates.exclusive` is warn, expected require")),
            ("gates.window = \"off\"", Some("`gates.window` is off, expected require")),
            ("expected_duration_seconds = 59", Some("`expected_duration_seconds` is 59, expected 60 to 86400")),
            ("expected_duration_seconds = 60", None),
            ("expected_duration_seconds = 86400", None),
            ("expected_duration_seconds = 86401", Some("`expected_duration_seconds` is 86401, expected 60 to 86400")),
            ("max_nodes_per_window = 0", Some("`max_nodes_per_window` is 0, expected at least 1")),
            ("scopes.disk-swap = { strategy = \"drain\", reboots = false }", None),
            ("scopes.Disk = { strategy = \"drain\", reboots = false }", Some("`scopes.Disk` is not a kebab-case name")),
        ];
        for (text, expected) in rows {
            let got = Settings::parse(text, "f").map_err(|errors| errors.errors[0].message.clone());
            assert_eq!(got.as_ref().err().map(String::as_str), *expected, "{text}");
        }
    }
}

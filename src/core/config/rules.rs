//! What values must hold beyond their type, each with the reason why.

mod canary;
mod custom;
mod drain;
mod kured;
mod matrix;
mod windows;
mod workloads;

use super::Settings;
use crate::api::{GateId, Moment, Policy};

/// A broken rule: the path of the value and what is wrong with it.
type Violations = Vec<(Vec<String>, String)>;

/// One rule over the settings.
pub(super) struct Rule {
    /// Why it must hold: shown as help.
    pub help: &'static str,
    /// Where it does not.
    pub check: fn(&Settings) -> Violations,
}

/// Two renewals of a kubelet's Lease, in seconds.
const MIN_LEASE_AGE: i64 = 20;
/// How often k3s writes the EtcdIsVoter heartbeat at least, in seconds.
const MIN_HEARTBEAT_AGE: i64 = 300;

/// What one node may be expected to take, in seconds: a minute to a day.
const MIN_EXPECTED_DURATION: i64 = 60;
const MAX_EXPECTED_DURATION: i64 = 86_400;

/// Evictions at a time: each holds a connection, and 32 are no faster than 16 (measured).
const MAX_PARALLEL_EVICTIONS: i64 = 32;

/// The longest wait of a run, in seconds: a week.
const MAX_TIMEOUT: i64 = 604_800;

/// All rules.
pub(super) const RULES: &[Rule] = &[
    Rule {
        help: "with 0 no run could ever start; `maint halt` stops everything",
        check: |s| at_least(&["limits", "max_unavailable"], s.limits.max_unavailable.into(), 1),
    },
    Rule {
        help: "a kubelet renews its Lease every 10 s: below two renewals healthy nodes would look dead",
        check: |s| {
            at_least(&["limits", "node_lease_max_age_seconds"], s.limits.node_lease_max_age_seconds, MIN_LEASE_AGE)
        },
    },
    Rule {
        help: "DNS needs a ready replica at every moment; switch the gate off instead if DNS does not matter",
        check: |s| {
            let mut violations = at_least(&["coredns", "min_replicas"], s.coredns.min_replicas.into(), 1);
            violations.extend(at_least(&["coredns", "min_nodes"], s.coredns.min_nodes.into(), 1));
            violations
        },
    },
    Rule {
        help: "replicas on that many nodes need at least as many replicas (`coredns.min_replicas`)",
        check: |s| {
            let (nodes, replicas) = (s.coredns.min_nodes, s.coredns.min_replicas);
            let problem = || (path(&["coredns", "min_nodes"]), format!("is {nodes}, wanted at most {replicas}"));
            if nodes > replicas { vec![problem()] } else { Vec::new() }
        },
    },
    Rule {
        help: "these are seconds; `post_check = false` and `sweep_seconds = 0` switch off",
        check: |s| {
            let times = [
                ("post_check_timeout_seconds", s.monitor.post_check_timeout_seconds, 1),
                ("look_seconds", s.monitor.look_seconds, 1),
                ("sweep_seconds", s.monitor.sweep_seconds, 0),
            ];
            let invalid = times.into_iter().filter(|(_, value, min)| !(*min..=MAX_TIMEOUT).contains(value));
            invalid
                .map(|(key, value, min)| {
                    (path(&["monitor", key]), format!("is {value}, wanted {min} to {MAX_TIMEOUT}"))
                })
                .collect()
        },
    },
    Rule {
        help: "every attach and detach takes a moment; a limit of 0 would call each of them stuck",
        check: |s| {
            let mut violations =
                at_least(&["longhorn", "transition_stuck_seconds"], s.longhorn.transition_stuck_seconds, 1);
            violations.extend(at_least(&["attachments", "stuck_seconds"], s.attachments.stuck_seconds, 1));
            violations
        },
    },
    Rule {
        help: "k3s writes the heartbeat every 300 s at least: below that healthy members would look dead",
        check: |s| {
            let seconds = s.control_plane.etcd_heartbeat_max_age_seconds;
            at_least(&["control_plane", "etcd_heartbeat_max_age_seconds"], seconds, MIN_HEARTBEAT_AGE)
        },
    },
    Rule {
        help: "etcd runs either on nodes of this cluster or outside of it: remove one of the two settings",
        check: |s| {
            let both = s.control_plane.external_datastore && !s.control_plane.etcd_members.is_empty();
            let problem =
                (path(&["control_plane", "external_datastore"]), "is true, but `etcd_members` names nodes".to_owned());
            both.then_some(problem).into_iter().collect()
        },
    },
    Rule {
        help: "an API server is asked at its own address: `name = \"10.0.0.1:6443\"`",
        check: |s| {
            let mut violations =
                at_least(&["control_plane", "api_server_port"], s.control_plane.api_server_port.into(), 1);
            for (name, address) in &s.control_plane.api_servers {
                if !is_address(address) {
                    let problem = format!("is `{address}`, wanted host:port without a scheme");
                    violations.push((path(&["control_plane", "api_servers", name]), problem));
                }
            }
            violations
        },
    },
    Rule {
        help: "a namespace is up to 63 of a-z, 0-9 and `-`, and begins and ends with a letter or digit",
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
            .filter(|(_, name)| !is_dns_label(name))
            .map(|(path, name)| (path, format!("is `{name}`, which is no namespace")))
            .collect()
        },
    },
    Rule {
        help: "it is asked at start, handover, verify or settle; to switch a gate off say so under [gates]",
        check: |s| {
            let mut violations = moments("gitops", &s.gitops.moments);
            violations.extend(moments("alerts", &s.alerts.moments));
            violations
        },
    },
    Rule {
        help: "a URL such as http://alertmanager.monitoring:9093, and no secret in it",
        check: |s| {
            let urls = [("alertmanager", &s.alerts.alertmanager), ("prometheus", &s.alerts.prometheus)];
            let problem = |(key, url): (&str, &String)| Some((path(&["alerts", key]), kured::url_problem(url)?));
            urls.into_iter().filter_map(problem).collect()
        },
    },
    Rule {
        help: "say whom to ask: `alertmanager` or `prometheus` under [alerts]",
        check: |s| {
            let policy = s.gates.get(&GateId::Alerts).filter(|policy| **policy != Policy::Off);
            let unconfigured = policy.filter(|_| s.alerts.endpoint().is_none());
            let problem = |policy: &Policy| (path(&["gates", "alerts"]), format!("is {policy}, and nobody is asked"));
            unconfigured.map(problem).into_iter().collect()
        },
    },
    Rule {
        help: "a scope's name is kebab-case, as in `--scope disk-swap`",
        check: |s| {
            s.scopes
                .keys()
                .filter(|name| !is_dns_label(name))
                .map(|name| (path(&["scopes", name]), "is no kebab-case name".to_owned()))
                .collect()
        },
    },
    Rule {
        help: "halt, hold, the limit of unavailable nodes and, for unattended runs, the window cannot be switched off; a \
              window of every day with `duration = \"24h\"` is always open",
        check: |s| {
            [GateId::Control, GateId::Window, GateId::Exclusive]
                .into_iter()
                .filter_map(|gate| Some((gate, *s.gates.get(&gate)?)))
                .filter(|(_, policy)| *policy != Policy::Require)
                .map(|(gate, policy)| (path(&["gates", gate.as_str()]), format!("is {policy}, wanted require")))
                .collect()
        },
    },
    Rule {
        help: "a wait of 0 would end before it began, and one of more than a week is none that anybody waits for",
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
            .filter(|(_, value)| !(1..=MAX_TIMEOUT).contains(value))
            .map(|(key, value)| (path(&["run", key]), format!("is {value}, wanted 1 to {MAX_TIMEOUT}")))
            .collect()
        },
    },
    Rule {
        help: "without a green sweep nothing is proven",
        check: |s| {
            let mut violations = at_least(&["run", "sweeps"], s.run.sweeps, 1);
            violations.extend(at_least(&["run", "sweep_interval_seconds"], s.run.sweep_interval_seconds, 0));
            violations.extend(at_least(&["run", "settle_for_seconds"], s.run.settle_for_seconds, 0));
            violations
        },
    },
    Rule {
        help: "with 0 evictions at a time no node could ever be drained; more than 32 gain nothing and hold as many \
              connections",
        check: |s| {
            let parallel = i64::try_from(s.run.parallel_evictions).unwrap_or(i64::MAX);
            let problem = || {
                (path(&["run", "parallel_evictions"]), format!("is {parallel}, wanted 1 to {MAX_PARALLEL_EVICTIONS}"))
            };
            if (1..=MAX_PARALLEL_EVICTIONS).contains(&parallel) { Vec::new() } else { vec![problem()] }
        },
    },
    Rule {
        help: "an API server keeps an unused connection for 90 s; an old answer proves little",
        check: matrix::period,
    },
    Rule {
        help: "each sweep of that probe waits for its period, and a new leader once more",
        check: matrix::deadlines,
    },
    Rule { help: "a rule's name is kebab-case and its own: `maint plan` and reports name it", check: drain::names },
    Rule {
        help: "a rule says which pods it is for: `namespaces = [\"batch\"]`, `pods = \"app=web,tier!=db\"`, or both",
        check: drain::selections,
    },
    Rule { help: "runbooks/operations/custom-gates.md of the project explains every key", check: custom::gates },
    Rule { help: "the canary runs maint's own image, and must be able both to pass and to fail", check: canary::keys },
    Rule { help: "a database is at least one pod in one namespace, known by its labels", check: workloads::databases },
    Rule { help: "without labels every pod would be taken for one", check: workloads::identity_providers },
    Rule { help: "a pod needs a second to end, and no drain waits for longer than a day", check: drain::grace_periods },
    Rule { help: "what is not evicted has no order and no time to end", check: drain::without_effect },
    Rule {
        help: "kured drains what it reboots, with force; take the rule out, or let maint act by `[action.pod]`",
        check: drain::skip_with_kured,
    },
    Rule {
        help: "a `go` must outlive the look that gave it, which takes up to 10 s",
        check: |s| at_least(&["run", "go_seconds"], s.run.go_seconds, 10),
    },
    Rule {
        help: "an unattended run starts only where a window has that much room left; `maint halt` stops everything",
        check: |s| {
            let seconds = s.expected_duration_seconds;
            if (MIN_EXPECTED_DURATION..=MAX_EXPECTED_DURATION).contains(&seconds) {
                return Vec::new();
            }
            let problem = format!("is {seconds}, wanted {MIN_EXPECTED_DURATION} to {MAX_EXPECTED_DURATION}");
            vec![(path(&["expected_duration_seconds"]), problem)]
        },
    },
    Rule {
        help: "with 0 no unattended run could ever start; that is `mode = \"observe\"`",
        check: |s| at_least(&["max_nodes_per_window"], s.max_nodes_per_window.into(), 1),
    },
    Rule {
        help: "a window's name is kebab-case and its own: openings and reports are called after it",
        check: windows::names,
    },
    Rule { help: "a window opens on at least one day, such as `days = [\"fri\", \"sat\"]`", check: windows::days },
    Rule {
        help: "a window closes after a time that passes (`duration = \"6h\"`) or by the clock (`end = \"04:00\"`)",
        check: windows::ends,
    },
    Rule {
        help: "a window is open for a minute at least and a week at most; after that the same day comes again",
        check: windows::durations,
    },
    Rule {
        help: "no run would ever start in it: give the window more room, or lower `expected_duration_seconds`",
        check: windows::total_duration,
    },
    Rule {
        help: "the pod needs an image, and only you can say whom you trust with your nodes",
        check: |s| {
            let missing = s.action.pod.enabled && s.action.pod.image.is_empty();
            let problem = || (path(&["action", "pod", "image"]), "is empty while action `pod` is enabled".to_owned());
            if missing { vec![problem()] } else { Vec::new() }
        },
    },
    Rule {
        help: "only the host of kured's --prometheus-url is compared, whatever its scheme, port and path: `maint.example.org`",
        check: kured::hosts,
    },
    Rule {
        help: "a Prometheus is `http://host:port` or https, perhaps with a path; secrets do not belong into this file",
        check: kured::prometheus,
    },
    Rule {
        help: "each receiver has a name of its own, and its URL in one file or environment variable",
        check: |s| match s.notify.check() {
            Ok(()) => Vec::new(),
            Err(error) => vec![(path(&["notify"]), error.to_string())],
        },
    },
    Rule {
        help: "the leader must stop before another replica may start, and try several times before that",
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

/// Moments at which a gate whose moments are configured is never asked, or none at all.
fn moments(section: &str, moments: &[Moment]) -> Violations {
    if moments.is_empty() {
        return vec![(path(&[section, "moments"]), "is empty, so it would never be asked".to_owned())];
    }
    let invalid = moments.iter().enumerate().filter(|(_, moment)| **moment == Moment::Cordoned);
    invalid
        .map(|(index, moment)| {
            (path(&[section, "moments", &index.to_string()]), format!("is {moment}, at which it is not asked"))
        })
        .collect()
}

fn at_least(parts: &[&str], value: i64, min: i64) -> Violations {
    if value < min { vec![(path(parts), format!("is {value}, wanted at least {min}"))] } else { Vec::new() }
}

fn is_dns_label(name: &str) -> bool {
    let ends = |c: Option<char>| c.is_some_and(|c| c.is_ascii_lowercase() || c.is_ascii_digit());
    (1..=63).contains(&name.len())
        && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-')
        && ends(name.chars().next())
        && ends(name.chars().last())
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
            ("limits.max_unavailable = 0", Some("`limits.max_unavailable` is 0, wanted at least 1")),
            ("limits.node_lease_max_age_seconds = 20", None),
            (
                "limits.node_lease_max_age_seconds = 19",
                Some("`limits.node_lease_max_age_seconds` is 19, wanted at least 20"),
            ),
            ("coredns = { min_replicas = 1, min_nodes = 1 }", None),
            ("coredns = { min_replicas = 2, min_nodes = 0 }", Some("`coredns.min_nodes` is 0, wanted at least 1")),
            ("coredns = { min_replicas = 2, min_nodes = 3 }", Some("`coredns.min_nodes` is 3, wanted at most 2")),
            ("coredns.min_replicas = 1", Some("`coredns.min_nodes` is 2, wanted at most 1")),
            (
                "longhorn.transition_stuck_seconds = 0",
                Some("`longhorn.transition_stuck_seconds` is 0, wanted at least 1"),
            ),
            ("attachments.stuck_seconds = 0", Some("`attachments.stuck_seconds` is 0, wanted at least 1")),
            ("control_plane.etcd_heartbeat_max_age_seconds = 300", None),
            (
                "control_plane.etcd_heartbeat_max_age_seconds = 299",
                Some("`control_plane.etcd_heartbeat_max_age_seconds` is 299, wanted at least 300"),
            ),
            (
                "control_plane = { external_datastore = true, etcd_members = ['a'] }",
                Some("`control_plane.external_datastore` is true, but `etcd_members` names nodes"),
            ),
            ("control_plane.api_server_port = 0", Some("`control_plane.api_server_port` is 0, wanted at least 1")),
            ("control_plane.api_servers = { a = \"10.0.0.1:6443\", b = \"[fd00::1]:6443\" }", None),
            (
                "control_plane.api_servers.a = \"https://a:6443\"",
                Some("`control_plane.api_servers.a` is `https://a:6443`, wanted host:port without a scheme"),
            ),
            (
                "control_plane.api_servers.a = \"fd00::1\"",
                Some("`control_plane.api_servers.a` is `fd00::1`, wanted host:port without a scheme"),
            ),
            (
                "control_plane.api_servers.a = \"10.0.0.1\"",
                Some("`control_plane.api_servers.a` is `10.0.0.1`, wanted host:port without a scheme"),
            ),
            ("gitops.moments = [\"start\", \"settle\"]", None),
            ("alerts.moments = [\"cordoned\"]", Some("`alerts.moments[0]` is cordoned, at which it is not asked")),
            ("databases = [{ namespace = 'a', pods = 'b', instances = 1 }]", None),
            (
                "databases = [{ namespace = '', pods = 'b', instances = 1 }]",
                Some("`databases[0].namespace` is no namespace"),
            ),
            ("databases = [{ namespace = 'a', pods = '', instances = 1 }]", Some("`databases[0].pods` is empty")),
            ("databases = [{ namespace = 'a', pods = 'b', instances = 0 }]", Some("`databases[0].instances` is 0")),
            ("workloads.identity_providers = ['']", Some("`workloads.identity_providers[0]` is empty")),
            ("gates.alerts = \"off\"", None),
            ("gates.alerts = \"warn\"", Some("`gates.alerts` is warn, and nobody is asked")),
            ("alerts.prometheus = \"http://p:9090\"\ngates.alerts = \"require\"", None),
            (
                "alerts.alertmanager = \"a:9093\"",
                Some("`alerts.alertmanager` is `a:9093`, wanted http:// or https:// before the host"),
            ),
            ("gitops.moments = []", Some("`gitops.moments` is empty, so it would never be asked")),
            (
                "gitops.moments = [\"start\", \"cordoned\"]",
                Some("`gitops.moments[1]` is cordoned, at which it is not asked"),
            ),
            ("namespace = \"\"", Some("`namespace` is ``, which is no namespace")),
            ("longhorn.namespace = \"Longhorn\"", Some("`longhorn.namespace` is `Longhorn`, which is no namespace")),
            ("run.parallel_evictions = 32", None),
            ("run.parallel_evictions = 0", Some("`run.parallel_evictions` is 0, wanted 1 to 32")),
            ("run.parallel_evictions = 33", Some("`run.parallel_evictions` is 33, wanted 1 to 32")),
            ("gates.exclusive = \"require\"", None),
            ("gates.exclusive = \"warn\"", Some("`gates.exclusive` is warn, wanted require")),
            ("gates.window = \"off\"", Some("`gates.window` is off, wanted require")),
            ("expected_duration_seconds = 59", Some("`expected_duration_seconds` is 59, wanted 60 to 86400")),
            ("expected_duration_seconds = 60", None),
            ("expected_duration_seconds = 86400", None),
            ("expected_duration_seconds = 86401", Some("`expected_duration_seconds` is 86401, wanted 60 to 86400")),
            ("max_nodes_per_window = 0", Some("`max_nodes_per_window` is 0, wanted at least 1")),
            ("scopes.disk-swap = { strategy = \"drain\", reboots = false }", None),
            ("scopes.Disk = { strategy = \"drain\", reboots = false }", Some("`scopes.Disk` is no kebab-case name")),
        ];
        for (text, expected) in rows {
            let got = Settings::parse(text, "f").map_err(|errors| errors.errors[0].message.clone());
            assert_eq!(got.as_ref().err().map(String::as_str), *expected, "{text}");
        }
    }
}

//! Proposes a configuration or the chart's values for a cluster, and finds what would block its runs every night.

mod dns;
mod gitops;
mod image;
mod kured;
mod kured_flags;
mod monitoring;
mod obstacles;
mod steps;
mod surge;
mod triggers;
mod values;

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::net::SocketAddr;

use jiff::Timestamp;

use crate::api::{Finding, GateId, Moment, SourceId, Trigger, after, names};
use crate::config::{Scope, Settings, Zone};
use crate::drain::SURGE_READS;
use crate::facts::{Distribution, Facts, Node, Pod, longhorn, spec_of};
use crate::gates::{self, GateInput};
use crate::scheduling::requests::talos_reboot;
use crate::state::trust;
use crate::text;

pub use crate::preview::obstacles::{BlockingObject, Obstacle};
pub use image::{Image, InvalidImage};
pub use kured_flags::assume_connected;
pub use monitoring::Prometheus;
pub use obstacles::{Review, review};
pub use steps::Step;
pub use surge::{SurgeOffer, with_surge};
pub use values::{Values, ValuesInput, values};

/// The width of the comments.
const COLUMNS: usize = 80;
const DAY_SECONDS: i64 = 86_400;

/// What a proposal is derived from.
#[derive(Debug, Clone, Copy)]
pub struct InitInput<'a> {
    /// The [`sources`], read with the settings of [`with_surge`].
    pub facts: &'a Facts,
    /// maint's namespace.
    pub namespace: &'a str,
    /// The kubeconfig context, if known.
    pub context: Option<&'a str>,
    /// The time zone of the user's machine, if it has a name.
    pub zone: Option<&'a Zone>,
    /// The current time.
    pub now: Timestamp,
}

/// A configuration file.
#[derive(Debug, Clone)]
pub struct Proposal {
    /// The commented TOML. It is always valid.
    pub text: String,
    /// The settings that it contains.
    pub settings: Settings,
}

/// The lists that the gates read before a run, and those for a [`SurgeOffer`]. Probes are left out, because they say
/// nothing about the configuration.
pub fn sources() -> BTreeSet<SourceId> {
    sources_with(&Settings::default())
}

/// The same for the gates that these settings enable.
pub fn sources_with(settings: &Settings) -> BTreeSet<SourceId> {
    let read = gates::sources_of(Moment::Start, settings);
    read.into_iter()
        .filter(|id| spec_of(*id).is_some())
        .chain([SourceId::Deployments, SourceId::FluxHelmReleases])
        .chain(SURGE_READS)
        .collect()
}

/// The settings that a leader has published, provided that maint still runs in this cluster.
pub fn installed<'a>(input: &InitInput<'_>, published: Option<&'a Settings>) -> Option<&'a Settings> {
    let settings = published?;
    input.facts.target_pods.valid().any(|pod| is_replica(pod, input.namespace)).then_some(settings)
}

/// Whether the pod is a replica of maint in this namespace that has not ended.
fn is_replica(pod: &Pod, namespace: &str) -> bool {
    pod.is_own(namespace) && !pod.is_finished() && !pod.is_terminating()
}

/// Proposes a configuration in mode `observe`.
pub fn propose(input: &InitInput<'_>) -> Proposal {
    let nodes: Vec<&Node> = input.facts.nodes.valid().collect();
    let mut file = Proposal { text: String::new(), settings: Settings::default() };
    let servers: Vec<&Node> = nodes.iter().copied().filter(|node| node.is_server(&file.settings)).collect();
    let (distribution, size) = (distribution(input.facts, &servers), text::count(nodes.len(), "node"));
    let title = format!(
        "maint's configuration for {distribution} with {size} ({} in the control plane). Keys that are not set here \
         have their defaults.",
        servers.len()
    );
    file.add(&title, "");
    if nodes.iter().any(|node| node.distribution == Distribution::Talos) {
        file.add("Neither maint nor kured can reboot Talos, so unattended reboots are not supported there. Use:", "");
        let _ = writeln!(file.text, "#   {}", talos_reboot("NODE").line());
    }
    match input.context.and_then(cluster_name) {
        Some(name) => {
            file.add("The name of the cluster in notifications.", &format!("cluster_name = {}", quoted(name)));
        }
        None => file.add("The name of the cluster in notifications.", "# cluster_name = \"home\""),
    }
    if input.namespace != file.settings.namespace {
        file.add("The namespace that maint runs in.", &format!("namespace = {}", quoted(input.namespace)));
    }
    let proven: Vec<String> =
        trust::proven_namespaces(input.facts, &file.settings).iter().map(|name| quoted(name)).collect();
    if !proven.is_empty() {
        file.add(
            "The namespaces of kured or the network plugin. Only administrators may control them.",
            &format!("trusted_namespaces = [{}]", proven.join(", ")),
        );
    }
    file.add(
        "In mode \"observe\", maint only reports what it would have done. Set \"auto\" to let it start reboots inside \
         the windows, or \"approve\" to confirm each one first.",
        "mode = \"observe\"",
    );
    file.add(
        "The number of nodes that may be rebooted in one window, one after another. With one, maint has until the next \
         window to notice that a new kernel breaks an application.",
        &format!("max_nodes_per_window = {}", nodes_per_window(input)),
    );
    kured::add_window(&mut file, input);
    kured::add_alerts(&mut file, input.facts);
    if let Some(server) = servers.first() {
        add_control_plane(&mut file, input, server, &servers);
    }
    add_microk8s_servers(&mut file, &servers);
    add_components(&mut file, input.facts, nodes.len());
    if nodes.iter().any(|node| node.os_image.starts_with("Alpine")) {
        let comment = "Alpine has no systemctl. This command also reboots a node with systemd.";
        file.add(comment, "[action.pod]\ncommand = [\"reboot\"]");
    }
    let down = obstacles::workers_down(input.facts, &file.settings);
    if !down.is_empty() {
        let comment = "A node that is down blocks all others. Set this key for the workers that are off on purpose.";
        file.add(comment, &format!("# [limits]\n# {}", obstacles::ignore_key(&down)));
    }
    file.add("Finished runs and reports are deleted after this time. 0 keeps them.", "[retention]\ndays = 90");
    file.add(
        "Where maint sends notifications. The file holds a Slack webhook URL. The chart adds this receiver by itself \
         if its values have secrets.slack-url.",
        "# [[notify.slack]]\n# name = \"ops\"\n# url_file = \"/etc/maint/secrets/slack-url\"",
    );
    let why = super::heartbeat::why_needed(input.facts, &file.settings).unwrap_or(super::heartbeat::WHY_USEFUL);
    file.add(
        &format!("{why}. A service such as Healthchecks alerts you if this call is missing after a window."),
        "# [[notify.heartbeat]]\n# name = \"heartbeat\"\n# url_file = \"/etc/maint/secrets/heartbeat-url\"",
    );
    triggers::add_file(&mut file, input.facts);
    file
}

/// The lowest limit with which no request becomes overdue, even if all nodes need a reboot at once.
fn nodes_per_window(input: &InitInput<'_>) -> usize {
    let mut scratch = Proposal { text: String::new(), settings: Settings::default() };
    kured::add_window(&mut scratch, input);
    let settings = &scratch.settings;

    // kured's window may become two, on either side of midnight, which count as one.
    let first: Vec<String> = settings.windows.iter().take(1).map(|window| window.name.clone()).collect();
    let (schedule, days) = (settings.schedule().only(&first), i64::from(settings.monitor.overdue_days));
    let starts = schedule.upcoming(input.now).map(|window| window.starts_at).filter(|at| *at > input.now);
    let windows = starts.take_while(|at| *at <= after(input.now, days * DAY_SECONDS)).count();

    input.facts.nodes.valid().count().div_ceil(windows.max(1)).max(1)
}

impl Proposal {
    /// Appends a comment and its keys.
    fn add(&mut self, words: &str, keys: &str) {
        if !self.text.is_empty() {
            self.text.push('\n');
        }
        self.text.push_str(&comment(words));
        self.set(keys);
    }

    /// Appends keys. If they would make the file invalid, they are commented out, with the error.
    fn set(&mut self, keys: &str) {
        let prefix = match Settings::parse(&format!("{}{keys}", self.text), "") {
            Ok(settings) => {
                self.settings = settings;
                ""
            }
            Err(invalid) => {
                let problem = invalid.errors.first().map_or("", |error| &error.message);
                self.text.push_str(&comment(&format!("Correct this before you use it: {problem}.")));
                "# "
            }
        };
        for line in keys.lines() {
            let _ = writeln!(self.text, "{prefix}{line}");
        }
    }
}

/// A wrapped comment for TOML or YAML.
fn comment(words: &str) -> String {
    let (mut lines, mut line) = (String::new(), "#".to_owned());
    for word in text::sanitize(words).split_whitespace() {
        if line.len() > 1 && line.len() + word.len() >= COLUMNS {
            let _ = writeln!(lines, "{line}");
            line.truncate(1);
        }
        line.extend([" ", word]);
    }
    format!("{lines}{line}\n")
}

/// A TOML or YAML string on one line. JSON's escapes are valid in both.
fn quoted(text: &str) -> String {
    serde_json::Value::from(text::sanitize(text)).to_string()
}

/// The cluster's part of a context name such as `admin@home` or `arn:aws:eks:...:cluster/home`, unless it is the name
/// that k3s or kubeadm gives to every cluster.
fn cluster_name(context: &str) -> Option<&str> {
    context.rsplit(['@', '/']).next().filter(|name| !["", "default", "kubernetes"].contains(name))
}

fn distribution(facts: &Facts, servers: &[&Node]) -> &'static str {
    match servers.first().copied().or_else(|| facts.nodes.valid().next()) {
        Some(node) if node.distribution == Distribution::K3s => "k3s",
        Some(node) if node.distribution == Distribution::Talos => "Talos",
        Some(node) if is_rke2(node) => "RKE2",
        Some(node) if node.is_microk8s_server() => "MicroK8s",
        Some(node) if node.has_voter_condition() => "k3s or RKE2",
        _ if servers.is_empty() => "a managed cluster",
        _ if facts.control_plane_pods.valid().any(|pod| pod.0.is_some()) => "kubeadm",
        _ => "Kubernetes",
    }
}

fn is_rke2(node: &Node) -> bool {
    node.metadata.labels.get("node.kubernetes.io/instance-type").is_some_and(|label| label == "rke2")
}

/// Allows the loss of quorum only where it is unavoidable, never because a member is down.
fn add_control_plane(file: &mut Proposal, input: &InitInput<'_>, server: &Node, servers: &[&Node]) {
    let [mut with_quorum_loss, mut with_external_datastore] = [Settings::default(), Settings::default()];
    with_quorum_loss.control_plane.allow_quorum_loss = true;
    with_external_datastore.control_plane.external_datastore = true;

    // A key matters here if it changes what the gate finds.
    let by_default = control_plane_finding(input, server, &Settings::default());
    let has_no_members = by_default != control_plane_finding(input, server, &with_external_datastore);
    if servers.len() <= 2 && by_default != control_plane_finding(input, server, &with_quorum_loss) {
        let comment = format!(
            "With {}, etcd has no quorum while a server reboots, so the API and maint are down until it returns. \
             Without this key, maint never reboots a server. Remove it once there are three.",
            text::count(servers.len(), "server")
        );
        file.add(&comment, "[control_plane]\nallow_quorum_loss = true");
    } else if has_no_members && server.distribution == Distribution::K3s {
        let comment = "No k3s server runs etcd, so the datastore is an external database.";
        file.add(comment, "[control_plane]\nexternal_datastore = true");
    } else if has_no_members {
        let members: Vec<String> = servers.iter().map(|node| quoted(&node.metadata.name)).collect();
        file.add(
            "maint found no etcd member, so it cannot check quorum. Set one of these keys.",
            &format!("[control_plane]\n# etcd_members = [{}]\n# external_datastore = true", members.join(", ")),
        );
    }
}

/// What gate `control-plane` finds for a manual reboot of the server.
fn control_plane_finding(input: &InitInput<'_>, server: &Node, settings: &Settings) -> Option<Finding> {
    let scope = Scope::find(settings, Scope::DEFAULT).ok()?;
    gates::spec_of(GateId::ControlPlane)?.evaluate(&GateInput {
        facts: input.facts,
        settings,
        target: &server.metadata.name,
        scope: &scope,
        strategy: scope.strategy,
        moment: Moment::Start,
        trigger: Trigger::Manual,
        action: None,
        run: None,
        now: input.now,
    })
}

/// Lists the API servers of `MicroK8s`, which maint cannot find by the role label.
fn add_microk8s_servers(file: &mut Proposal, servers: &[&Node]) {
    let mut keys = String::new();
    for node in servers.iter().filter(|node| node.is_microk8s_server()) {
        if let Some(ip) = node.internal_ips.first().and_then(|ip| ip.parse().ok()) {
            let _ = writeln!(keys, "{} = \"{}\"", quoted(&node.metadata.name), SocketAddr::new(ip, 16_443));
        }
    }
    if !keys.is_empty() {
        file.add("The API servers of MicroK8s.", &format!("[control_plane.api_servers]\n{keys}"));
    }
}

/// Adds the namespaces of DNS and Longhorn if they are not the usual ones, and the keys for a single node.
fn add_components(file: &mut Proposal, facts: &Facts, nodes: usize) {
    let dns = dns_key(facts, &file.settings);
    if nodes == 1 {
        let keys = format!("[coredns]\nmin_replicas = 1\nmin_nodes = 1\n{}", dns.unwrap_or_default());
        file.add("With one node, DNS is down during a reboot.", &keys);
        file.add("With one node, maint drains the node that it runs on.", "[run]\nallow_self = true");
    } else if let Some(key) = dns {
        file.add("The namespace of the cluster's DNS.", &format!("[coredns]\n{key}"));
    }
    if let Some(key) = elsewhere(longhorn::namespaces(&facts.daemon_sets), &file.settings.longhorn.namespace) {
        file.add("The namespace of Longhorn.", &format!("[longhorn]\n{key}"));
    }
}

/// The `namespace` key for DNS, if it is not in its usual namespace. The key makes a namespace trusted, and any tenant
/// can label a pod, so an untrusted one is left for the administrator to enter.
fn dns_key(facts: &Facts, settings: &Settings) -> Option<String> {
    let (label, value) = names::LABEL_DNS;
    let pods =
        facts.target_pods.valid().filter(|pod| pod.metadata.labels.get(label).is_some_and(|label| label == value));
    let (trusted, others): (Vec<&String>, Vec<&String>) =
        pods.map(|pod| &pod.metadata.namespace).partition(|namespace| trust::is_trusted_by_name(namespace, settings));
    if trusted.is_empty() && !others.is_empty() {
        let hint =
            "# No trusted namespace has DNS pods. Only administrators may control this one.\n# namespace = \"NAME\"";
        return Some(hint.to_owned());
    }
    elsewhere(trusted.into_iter(), &settings.coredns.namespace)
}

/// The `namespace` key for a component that was found, but not in its usual namespace.
fn elsewhere<'a>(found: impl Iterator<Item = &'a String>, usual: &str) -> Option<String> {
    let found: BTreeSet<&str> = found.map(String::as_str).collect();
    if found.contains(usual) {
        return None;
    }
    found.first().map(|name| format!("namespace = {}", quoted(name)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gates::testing::{World, dns_pod};

    #[test]
    fn proposes_only_a_trusted_namespace_for_dns() {
        // The namespaces of the labelled pods, the resulting setting, and whether the file asks for it.
        let rows: [(&[&str], &str, bool); 4] = [
            (&["a-team"], "kube-system", true),
            (&["a-team", "kube-system"], "kube-system", false),
            (&["a-team", "cattle-system"], "cattle-system", false),
            (&[], "kube-system", false),
        ];
        for (namespaces, expected, asks) in rows {
            let mut world = World::healthy();
            for namespace in namespaces {
                let mut pod = dns_pod("dns", "worker1");
                pod["metadata"]["namespace"] = (*namespace).into();
                world.of(SourceId::TargetPods).push(pod);
            }
            let (facts, now) = (world.case().facts, crate::testing::now());
            let Proposal { text, settings } =
                propose(&InitInput { facts: &facts, namespace: "maint", context: None, zone: None, now });
            assert_eq!(settings.coredns.namespace, expected, "{text}");
            assert_eq!((text.contains("a-team"), text.contains("# namespace = ")), (false, asks), "{text}");
        }
    }

    #[test]
    fn proposes_a_heartbeat_for_every_cluster() {
        for nodes in [1, 2] {
            let mut world = World::healthy();
            world.of(SourceId::Nodes).truncate(nodes);
            let (facts, now) = (world.case().facts, crate::testing::now());
            let text = propose(&InitInput { facts: &facts, namespace: "maint", context: None, zone: None, now }).text;
            assert!(text.contains("# [[notify.heartbeat]]"), "{text}");
        }
    }

    fn proposal(world: &mut World) -> Proposal {
        let (facts, now) = (world.case().facts, crate::testing::now());
        propose(&InitInput { facts: &facts, namespace: "maint", context: None, zone: None, now })
    }

    #[test]
    fn the_window_has_the_zone_of_the_machine_unless_kured_names_one() {
        let berlin: Zone = "Europe/Berlin".parse().expect("a zone");
        let rows = [
            (None, Some(&berlin), "Europe/Berlin"),
            (None, None, "UTC"),
            (Some("--period=1h"), Some(&berlin), "Europe/Berlin"),
            (Some("--time-zone=Asia/Tokyo"), Some(&berlin), "Asia/Tokyo"),
            // kured's hours mean UTC.
            (Some("--start-time=3"), Some(&berlin), "UTC"),
        ];
        for (flag, zone, expected) in rows {
            let mut world = World::healthy();
            if let Some(flag) = flag {
                world = world.with_kured();
                world.named(SourceId::DaemonSets, "kured")["spec"]["template"]["spec"]["containers"][0]["args"] =
                    serde_json::json!([flag]);
            }
            let (facts, now) = (world.case().facts, crate::testing::now());
            let settings = propose(&InitInput { facts: &facts, namespace: "maint", context: None, zone, now }).settings;
            assert_eq!(settings.zone().map(ToString::to_string).as_deref(), Some(expected), "{flag:?}");
        }
    }

    #[test]
    fn the_limit_lets_every_node_reboot_before_it_is_overdue() {
        // The number of nodes, the days of kured's window, and the limit.
        let rows = [(3, "", 1), (7, "", 1), (8, "", 2), (3, "sun", 3), (5, "sat,sun", 3)];
        for (nodes, days, expected) in rows {
            let mut world = World::healthy().with_kured();
            let others = (3..nodes).map(|index| crate::gates::testing::node(&format!("n{index}")));
            world.of(SourceId::Nodes).extend(others);
            if !days.is_empty() {
                world.named(SourceId::DaemonSets, "kured")["spec"]["template"]["spec"]["containers"][0]["args"] =
                    serde_json::json!([format!("--reboot-days={days}")]);
            }
            assert_eq!(proposal(&mut world).settings.max_nodes_per_window, expected, "{nodes} {days}");
        }
    }

    #[test]
    fn the_file_is_a_trigger_only_without_kured_and_on_a_system_that_writes_it() {
        let rows = [
            ("Ubuntu 24.04.2 LTS", false, true),
            ("Debian GNU/Linux 13", false, true),
            ("Ubuntu 24.04.2 LTS", true, false),
            ("AlmaLinux 9.4", false, false),
        ];
        for (system, has_kured, expected) in rows {
            let mut world = if has_kured { World::healthy().with_kured() } else { World::healthy() };
            for node in world.of(SourceId::Nodes) {
                node["status"]["nodeInfo"]["osImage"] = system.into();
            }
            assert_eq!(proposal(&mut world).settings.requests.reboot_required, expected, "{system} {has_kured}");
        }
    }

    #[test]
    fn one_node_with_alpine_changes_the_reboot_command() {
        for (system, expected) in [("Alpine Linux v3.22", "reboot"), ("NixOS 25.05 (Warbler)", "systemctl reboot")] {
            let mut world = World::healthy();
            world.named(SourceId::Nodes, "worker2")["status"]["nodeInfo"]["osImage"] = system.into();
            assert_eq!(proposal(&mut world).settings.action.pod.command.join(" "), expected);
        }
    }

    #[test]
    fn names_the_cluster_after_its_context() {
        let rows = [
            ("home", Some("home")),
            ("admin@prod", Some("prod")),
            ("arn:aws:eks:eu-west-1:1:cluster/shop", Some("shop")),
            ("default", None),
            ("kubernetes-admin@kubernetes", None),
        ];
        for (context, expected) in rows {
            assert_eq!(cluster_name(context), expected);
        }
    }

    #[test]
    fn text_from_the_cluster_cannot_add_keys() {
        let mut file = Proposal { text: String::new(), settings: Settings::default() };
        file.add("a\nmode = 'auto'", &format!("cluster_name = {}", quoted("a\"\nmode = 'auto'\u{7f}")));
        file.add("invalid", "max_nodes_per_window = 0");
        let parsed = Settings::parse(&file.text, "f").expect("valid");
        assert_eq!(Settings { cluster_name: None, ..parsed }, Settings::default(), "{}", file.text);
        assert!(file.text.ends_with("\n# max_nodes_per_window = 0\n"), "{}", file.text);
    }
}

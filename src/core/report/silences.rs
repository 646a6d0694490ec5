//! Decides which Alertmanager silences a run has. Alertmanager stores them, so a new leader needs no other state.
//!
//! The replicas of Alertmanager share their silences, so `[alerts] alertmanager` needs only the Service. A silence
//! covers the alerts whose `node` or `instance` label (`node_labels`) is the node's name or one of its internal or
//! external IP addresses at the start, with or without a port. An address that another node also has, as behind NAT, is
//! left out. A silence lasts ten minutes and is renewed. maint lifts it when the run ends, is held or has lasted four
//! hours. It never covers maint's own alerts, and gate `alerts` still counts the alerts that it covers.

use std::net::IpAddr;

use jiff::Timestamp;
use serde::Deserialize;
use serde_json::{Value, json};

use super::delivery::Origin;
use crate::api::v1alpha1::{Maintenance, MaintenanceStatus};
use crate::api::{Phase, Time, after};
use crate::config::Settings;

/// Seconds until a silence ends unless it is renewed.
pub const LIFETIME_SECONDS: i64 = 600;
/// Seconds after the start of a run at which its silences are lifted, even if it is still going on.
const MAX_SECONDS: i64 = 4 * 3_600;
/// `createdBy` of maint's silences.
const AUTHOR: &str = "maint";

/// A silence as `GET /api/v2/silences` lists it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Silence {
    id: String,
    created_by: String,
    comment: String,
    starts_at: String,
    status: SilenceStatus,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Deserialize)]
#[serde(default)]
struct SilenceStatus {
    state: String,
}

/// A request to Alertmanager.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// Create or renew a silence with this body.
    Post(Value),
    /// Expire the silence with this ID.
    Expire(String),
}

/// The node whose alerts are silenced.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Target {
    /// Its name.
    pub name: String,
    /// The addresses that only this node had at the start of the run.
    pub addresses: Vec<IpAddr>,
}

impl Target {
    /// The node of a run.
    pub fn from_run(maintenance: &Maintenance) -> Self {
        let node = maintenance.status.as_ref().and_then(|status| status.node.as_ref());
        let stored = node
            .into_iter()
            .flat_map(|node| node.addresses_before.iter().filter(|address| !node.shared_addresses.contains(address)));
        let addresses = stored.filter_map(|address| address.parse().ok()).collect();
        Self { name: maintenance.spec.node_name.clone(), addresses }
    }

    /// A regular expression for the name and each address, with or without a port. Alertmanager anchors it.
    fn pattern(&self) -> String {
        const PORT: &str = "(:[0-9]+)?";
        let addresses = self.addresses.iter().map(|address| match address {
            IpAddr::V4(address) => format!("{address}{PORT}"),
            // Without brackets, what looks like a port is part of another address.
            IpAddr::V6(address) => format!(r"{address}|\[{address}\]{PORT}"),
        });
        let hosts: Vec<String> = [format!("{}{PORT}", self.name)].into_iter().chain(addresses).collect();
        // A dot is the only character of a node name or an address that is special in a regular expression.
        hosts.join("|").replace('.', r"\.")
    }
}

/// Whether the run's node is silenced. A held run needs the user, who must see its alerts.
pub fn is_wanted(maintenance: &Maintenance, now: Timestamp) -> bool {
    let started = maintenance.status.as_ref().and_then(MaintenanceStatus::started_at);
    maintenance.phase().is_in_flight()
        && maintenance.phase() != Phase::Held
        && started.is_some_and(|at| now < after(at, MAX_SECONDS))
}

/// The requests that silence `node` for the run, or lift the run's silences if it is `None`.
pub fn changes(
    maintenance: &str,
    node: Option<&Target>,
    existing: &[Silence],
    settings: &Settings,
    now: Timestamp,
) -> Vec<Change> {
    let prefix = format!("{}: maint show {maintenance} ", Origin::from_settings(settings).cluster);
    let of_run = existing.iter().filter(|silence| silence.created_by == AUTHOR && silence.comment.starts_with(&prefix));
    let mut own: Vec<&Silence> = of_run.filter(|silence| silence.status.state != "expired").collect();
    let mut changes = Vec::new();
    for label in &settings.alerts.silences.node_labels {
        let Some(node) = node else { break };
        let comment = format!("{prefix}({label})");
        let known = own.iter().position(|silence| silence.comment == comment).map(|index| own.remove(index));
        let mut body = json!({
            "matchers": matchers(label, node, settings),
            // Alertmanager moves a past start to its own time, and keeps the ID only if the start is unchanged.
            "startsAt": known.map_or_else(|| Time::from(after(now, -60)).to_string(), |known| known.starts_at.clone()),
            "endsAt": Time::from(after(now, LIFETIME_SECONDS)),
            "createdBy": AUTHOR,
            "comment": comment,
        });
        if let Some(known) = known {
            body["id"] = json!(known.id);
        }
        changes.push(Change::Post(body));
    }
    changes.extend(own.into_iter().map(|silence| Change::Expire(silence.id.clone())));
    changes
}

/// Matches the node's alerts, except those that [`Alert::is_own`](crate::facts::Alert::is_own) counts as maint's.
fn matchers(label: &str, node: &Target, settings: &Settings) -> Vec<Value> {
    let mut matchers = vec![
        matcher(label, &node.pattern(), true, true),
        matcher("alertname", "[Mm]aint([^a-z].*)?", true, false),
        matcher("app", "maint", false, false),
    ];
    matchers.extend(settings.alerts.silences.matchers.iter().map(|(name, value)| matcher(name, value, false, true)));
    matchers
}

fn matcher(name: &str, value: &str, is_regex: bool, is_equal: bool) -> Value {
    json!({"name": name, "value": value, "isRegex": is_regex, "isEqual": is_equal})
}

/// Whether a silence that maint did not create covers this alert of `GET /api/v2/alerts`.
pub fn is_silenced_by_user(alert: &Value, silences: &[Silence]) -> bool {
    let ids = alert.pointer("/status/silencedBy").and_then(Value::as_array).into_iter().flatten();
    ids.filter_map(Value::as_str)
        .any(|id| silences.iter().any(|silence| silence.id == id && silence.created_by != AUTHOR))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::v1alpha1::{MaintenanceSpec, MaintenanceStatus, NodeStatus};

    fn now() -> Timestamp {
        "2026-11-30T05:00:00Z".parse().expect("a time")
    }

    fn silence(id: &str, author: &str, comment: &str, state: &str) -> Silence {
        let silence =
            json!({"id": id, "createdBy": author, "comment": comment, "startsAt": "s", "status": {"state": state}});
        serde_json::from_value(silence).expect("a silence")
    }

    #[test]
    fn a_run_is_silenced_while_it_progresses_and_for_a_limited_time() {
        let rows = [
            ("Pending", "04:00", false),
            ("Draining", "04:00", true),
            ("Settling", "01:01", true),
            ("Draining", "01:00", false),
            ("Held", "04:00", false),
            ("Succeeded", "04:00", false),
        ];
        for (phase, started, expected) in rows {
            let timeline = json!([
                {"at": "2026-11-20T00:00:00Z", "phase": "Pending", "message": ""},
                {"at": format!("2026-11-30T{started}:00Z"), "phase": "Cordoning", "message": ""},
            ]);
            let timeline = serde_json::from_value(timeline).expect("a timeline");
            let mut maintenance = Maintenance::new("a", MaintenanceSpec::default());
            maintenance.status =
                Some(MaintenanceStatus { phase: phase.into(), timeline, ..MaintenanceStatus::default() });
            assert_eq!(is_wanted(&maintenance, now()), expected, "{phase} since {started}");
        }
    }

    #[test]
    fn the_pattern_has_the_name_and_the_valid_addresses() {
        let spec = MaintenanceSpec { node_name: "n1".into(), ..MaintenanceSpec::default() };
        let addresses_before = ["10.0.0.2", ".*", "FD00:0::2"].map(str::to_owned).into();
        let node = Some(NodeStatus { addresses_before, ..NodeStatus::default() });
        let mut maintenance = Maintenance::new("a", spec);
        maintenance.status = Some(MaintenanceStatus { node, ..MaintenanceStatus::default() });
        let expected = r"n1(:[0-9]+)?|10\.0\.0\.2(:[0-9]+)?|fd00::2|\[fd00::2\](:[0-9]+)?";
        assert_eq!(Target::from_run(&maintenance).pattern(), expected);
    }

    #[test]
    fn an_address_of_several_nodes_is_not_silenced() {
        let node = |name: &str, internal: &str| {
            let addresses =
                json!([{"type": "InternalIP", "address": internal}, {"type": "ExternalIP", "address": "192.0.2.1"}]);
            json!({"metadata": {"name": name}, "spec": {}, "status": {"nodeInfo": {"bootID": "b"}, "addresses": addresses}})
        };
        let nodes = crate::testing::known::<crate::facts::Node>(&[node("n1", "10.0.0.1"), node("n2", "10.0.0.2")]);
        let own = nodes.named("n1").expect("a node");
        let (addresses_before, shared_addresses) = (own.addresses(), nodes.shared_addresses(own));
        let node = Some(NodeStatus { addresses_before, shared_addresses, ..NodeStatus::default() });
        let mut maintenance = Maintenance::new("a", MaintenanceSpec::default());
        maintenance.status = Some(MaintenanceStatus { node, ..MaintenanceStatus::default() });
        assert_eq!(Target::from_run(&maintenance).addresses, [IpAddr::from([10, 0, 0, 1])]);
    }

    #[test]
    fn only_the_silences_of_the_run_are_renewed_and_lifted() {
        let existing = [
            silence("own", "maint", "kubernetes: maint show a (node)", "active"),
            silence("expired", "maint", "kubernetes: maint show a (instance)", "expired"),
            silence("other run", "maint", "kubernetes: maint show ab (node)", "active"),
            silence("other cluster", "maint", "shop: maint show a (node)", "active"),
            silence("user", "anna", "kubernetes: maint show a (node)", "active"),
        ];
        let settings = Settings::default();
        assert_eq!(changes("a", None, &existing, &settings, now()), [Change::Expire("own".to_owned())]);
        let target = Target { name: "n1.lan".to_owned(), addresses: Vec::new() };
        let found = changes("a", Some(&target), &existing, &settings, now());
        let [Change::Post(renewed), Change::Post(created)] = found.as_slice() else { panic!("{found:?}") };
        assert_eq!((&renewed["id"], &renewed["startsAt"]), (&json!("own"), &json!("s")));
        assert_eq!((created.get("id"), &created["endsAt"]), (None, &json!("2026-11-30T05:10:00Z")));
        assert_eq!(created["matchers"][0]["value"], r"n1\.lan(:[0-9]+)?");
        let by_user = |ids: &[&str]| is_silenced_by_user(&json!({"status": {"silencedBy": ids}}), &existing);
        assert_eq!(
            [by_user(&[]), by_user(&["own"]), by_user(&["new"]), by_user(&["own", "user"])],
            [false, false, false, true]
        );
    }
}

//! The invariant on API outages. It judges the API servers, the nodes and the receiver, and reads no status.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use jiff::{SignedDuration, Timestamp};

use super::views::{self, changes};
use super::{History, Rules, Violation};
use crate::apiserver::object;
use crate::truth::SentNotification;

/// The time for a replica's requests to time out, and for its notification to be sent.
const MARGIN: SignedDuration = SignedDuration::from_secs(40);

/// `outage-notified`: if no API server responds for longer than the return timeout, while a node that maint has
/// cordoned is down, a critical notification names that node, and another one follows the outage. Only an interruption
/// of the replica that last advanced the run excuses either.
pub fn outage_notified(rules: &Rules, history: &History) -> Vec<Violation> {
    let Some(end) = history.steps.last().map(|step| step.at) else { return Vec::new() };
    let nodes = views::all(&history.initial, "", "nodes").map(|(_, node)| node);
    let servers = nodes.filter(|node| views::label(node, "node-role.kubernetes.io/control-plane").is_some());
    let servers: Vec<&str> = servers.map(object::name).collect();
    let outages = history.truth.periods(end, |network| servers.iter().all(|server| !network.responds(server)));
    let mut found = Vec::new();
    for outage in outages.into_iter().filter(|_| !servers.is_empty()) {
        let (since, back) = (*outage.start(), *outage.end());
        let due = since + rules.return_timeout + MARGIN;
        if back < due {
            continue;
        }
        for (node, (leader, wrote)) in leaders_of_cordoned(rules, history, since) {
            let is_alive = |until: Timestamp| {
                let mut all = history.truth.interruptions.iter();
                until <= end && !all.any(|(name, at)| *name == leader && (wrote..=until).contains(at))
            };
            let is_sent = |period: RangeInclusive<Timestamp>, is_critical: bool| {
                let is_about =
                    |sent: &&SentNotification| sent.headline.contains(&node) && sent.headline.contains("API");
                let mut about = history.truth.attempts.iter().filter(is_about);
                about.any(|sent| sent.is_critical == is_critical && period.contains(&sent.at))
            };
            let is_down = !history.truth.was_ever(&(due..=due), |network| !network.kubelets_down.contains(&node));
            let what = if is_down && is_alive(due) && !is_sent(since..=due, true) {
                "was not notified"
            } else if is_down && is_alive(back + MARGIN * 2) && !is_sent(back..=back + MARGIN * 2, false) {
                "ended without a notification"
            } else {
                continue;
            };
            found.push(history.at_end("outage-notified", format!("the API outage with {node} since {since} {what}")));
        }
    }
    found
}

/// For each node that maint had cordoned at this time: the replica that last wrote the status of its run, and when.
fn leaders_of_cordoned(rules: &Rules, history: &History, at: Timestamp) -> BTreeMap<String, (String, Timestamp)> {
    let (mut leaders, mut is_cordoned) = (BTreeMap::new(), BTreeMap::new());
    for step in history.steps.iter().take_while(|step| step.at <= at) {
        for node in changes(step, "", "nodes").filter_map(|change| change.after.as_deref()) {
            is_cordoned.insert(object::name(node), views::is_cordoned(node) && views::owner(node).is_some());
        }
        for change in changes(step, "maint.dev", "maintenances").filter(|_| rules.is_by_maint(step)) {
            let Some((before, after)) = change.before.as_deref().zip(change.after.as_deref()) else { continue };
            if before.get("status") != after.get("status") {
                leaders.insert(views::node_of(after).to_owned(), (step.client.clone(), step.at));
            }
        }
    }
    leaders.retain(|node, _| is_cordoned.get(node.as_str()) == Some(&true));
    leaders
}

#[cfg(test)]
pub(super) mod tests {
    use super::super::testing::{HistoryBuilder, Row};
    use crate::truth::{Network, SentNotification, ServerFailure};

    /// n1 goes down with the API for this long. `sent` has the second and the severity of each notification.
    fn outage(history: &mut HistoryBuilder, seconds: i64, sent: &[(i64, bool)], killed: Option<i64>) {
        history.start("n1");
        history.wait(1);
        history.with_truth(|truth, now| {
            let after = |seconds| now + jiff::SignedDuration::from_secs(seconds);
            let servers = ["n1", "n2", "n3"].map(|name| (name.to_owned(), ServerFailure::Unreachable)).into();
            let down = Network { servers, kubelets_down: ["n1".to_owned()].into(), ..Network::default() };
            truth.record_network(now, down);
            truth.record_network(after(seconds), Network::default());
            truth.interruptions.extend(killed.map(|second| ("maint-1".to_owned(), after(second))));
            truth.attempts.extend(sent.iter().map(|&(second, is_critical)| SentNotification {
                at: after(second),
                is_critical,
                headline: "n1: the API".to_owned(),
            }));
        });
        history.wait(seconds + 100);
        history.uncordon("n1");
    }

    pub const OUTAGE_NOTIFIED: &[Row] = &[
        ("back in time", false, |history| outage(history, 1200, &[], None)),
        ("notified twice", false, |history| outage(history, 2000, &[(1210, true), (2005, false)], None)),
        ("silent", true, |history| outage(history, 2000, &[], None)),
        ("notified too late", true, |history| outage(history, 2000, &[(1500, true), (2005, false)], None)),
        ("silent at the end", true, |history| outage(history, 2000, &[(1210, true)], None)),
        ("the leader was killed", false, |history| outage(history, 2000, &[], Some(100))),
        ("killed only after the deadline", true, |history| outage(history, 2000, &[], Some(1500))),
    ];
}

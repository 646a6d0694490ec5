//! Checks the health of the etcd members, and whether they keep quorum without the target.

mod members;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use crate::api::{Evidence, Moment, Part, Reason, Status, Subject};
use crate::facts::{Lease, Node, Pod, TriState};
use crate::gates::support::listing::Listing;
use crate::gates::support::{flight, nodes};
use crate::gates::{Check, GateInput, Problem};
use crate::mutant;
use members::{Member, Signal};

/// The condition that the etcd leader writes on member nodes at least every 5 minutes (k3s 1.26.11 and later).
const FIELD: &str = "status.conditions[EtcdIsVoter]";
/// The evidence field of a lost quorum.
pub(crate) const REMAINING_VOTERS: &str = "healthy voters without the target";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Health {
    Healthy,
    Unknown,
    Unhealthy,
}

/// Runs the etcd checks of the moment and returns the pass message. Returns `None` for a managed control plane.
pub(crate) fn check<'a>(
    check: &mut Check<'a>,
    input: &'a GateInput<'a>,
    nodes: &Listing<'a, Node>,
    leases: &Listing<'a, Lease>,
) -> Option<String> {
    mutant!(IgnoresQuorum => return None);
    let Some(members) = members::find(check, input, nodes) else { return Some(String::new()) };
    if members.is_empty() {
        return members::explain_absence(check, input, nodes);
    }
    let target = members.iter().find(|member| member.node.metadata.name == input.target);
    match input.moment {
        Moment::Verify => Some(verify(check, input, target, leases)),
        Moment::Settle => {
            for member in &members {
                check_member(check, input, member, leases);
            }
            warn_if_even(check, &members);
            Some(format!("{} healthy", crate::text::count(members.len(), "etcd voter")))
        }
        Moment::Start | Moment::Cordoned | Moment::Handover => {
            Some(check_quorum(check, input, &members, leases, nodes.complete))
        }
    }
}

fn check_quorum<'a>(
    check: &mut Check<'a>,
    input: &'a GateInput<'a>,
    members: &[Member<'a>],
    leases: &Listing<'a, Lease>,
    complete: bool,
) -> String {
    let target = members.iter().find(|member| member.node.metadata.name == input.target);
    let nodes: Vec<&Node> = members.iter().map(|member| member.node).collect();
    let away = flight::nodes_in_flight(check, input, &nodes).unwrap_or_default();
    let others: Vec<&Member<'_>> = members.iter().filter(|member| member.node.metadata.name != input.target).collect();
    let states: Vec<Health> = others
        .iter()
        .map(|member| {
            if target.is_some() && check_in_flight(check, member.node, &away) {
                Health::Unhealthy
            } else {
                check_member(check, input, member, leases)
            }
        })
        .collect();
    if let Some(target) = target {
        warn_if_target_not_voter(check, target.node);
    }
    if !complete {
        // The number of voters is unknown, which the check already reports.
        return String::new();
    }
    warn_if_even(check, members);
    if target.is_none() {
        return format!("{} healthy", crate::text::count(others.len(), "etcd voter"));
    }
    let healthy = states.iter().filter(|state| **state == Health::Healthy).count();
    let uncertain = states.iter().filter(|state| **state == Health::Unknown).count();
    let (all, wanted) = (members.len(), members.len() / 2 + 1);
    let voters = crate::text::count(all, "etcd voter");
    let notified = format!("{healthy} of {voters} healthy without {}, quorum is {wanted}", input.target);
    // The check already has an unknown for each member of unknown health.
    if healthy + uncertain < wanted {
        let evidence = Evidence::new(Part::Etcd, REMAINING_VOTERS, healthy.to_string(), format!(">= {wanted}"));
        let problem = if input.settings.control_plane.allow_quorum_loss {
            let message = format!("{notified}: the API is unavailable while it is down (allowed by allow_quorum_loss)");
            Problem::warn(Reason::EtcdQuorumAtRisk, message, evidence)
        } else {
            Problem::block(Reason::EtcdQuorumAtRisk, &notified, evidence)
        };
        let needs = "three etcd voters to keep the quorum, or allow_quorum_loss to accept its loss";
        check.push(if all == wanted { problem.needs_more_nodes(needs) } else { problem });
    }
    notified
}

/// Blocks if the member is under maintenance. Members go down one at a time, regardless of the limits (k3s#2281).
fn check_in_flight(check: &mut Check<'_>, member: &Node, away: &BTreeSet<&str>) -> bool {
    let name = member.metadata.name.as_str();
    let found = away.contains(name);
    mutant!(StartsTwo => let found = false);
    if found {
        let evidence = Evidence::new(Subject::node(name), "maintenance", "in flight", "none on an etcd member");
        check.block(
            Reason::EtcdQuorumAtRisk,
            format!("etcd member {name} is under maintenance by another run"),
            evidence,
        );
    }
    found
}

/// Checks one member and reports its problems.
fn check_member(
    check: &mut Check<'_>,
    input: &GateInput<'_>,
    member: &Member<'_>,
    leases: &Listing<'_, Lease>,
) -> Health {
    let name = &member.node.metadata.name;
    let object = Subject::node(name);
    if let Some((why, since, evidence)) = nodes::not_ready(member.node) {
        check.push(Problem::block(Reason::EtcdQuorumAtRisk, format!("etcd member: {why}"), evidence).since(since));
        return Health::Unhealthy;
    }
    if !nodes::lease_is_fresh(input, &leases.items, name) {
        let age = nodes::lease_age_seconds(input, &leases.items, name);
        let value = age.map_or_else(|| "never".to_owned(), |age| format!("{} ago", crate::text::duration(age)));
        let message = match nodes::lease_problem(input, member.node, nodes::lease_of(&leases.items, name)) {
            Some(Problem { reason: Reason::NodeClockBehind, message, .. }) => format!("etcd member: {message}"),
            _ => format!("etcd member {name} is not renewing its Lease (last renewal: {value})"),
        };
        let limit = crate::text::duration(input.settings.limits.node_lease_max_age_seconds);
        check.block(
            Reason::EtcdQuorumAtRisk,
            message,
            Evidence::new(object, "Lease renewTime", value, format!("<= {limit}")),
        );
        return Health::Unhealthy;
    }
    match member.signal {
        Signal::Condition => condition_health(check, input, member.node),
        Signal::StaticPod(pod) => pod_health(check, name, pod),
        Signal::NodeOnly => Health::Healthy,
    }
}

fn pod_health(check: &mut Check<'_>, node: &str, pod: Option<&Pod>) -> Health {
    let (problem, value) = match pod {
        Some(pod) if pod.is_ready() => return Health::Healthy,
        Some(pod) => {
            (format!("pod {} is not Ready: {}", pod.metadata.full_name(), pod.not_ready_reason()), "not Ready")
        }
        None => ("its static pod is missing".to_owned(), "missing"),
    };
    let message = format!("etcd member {node} does not count toward quorum: {problem}");
    check.block(Reason::EtcdQuorumAtRisk, message, Evidence::new(Subject::node(node), "etcd pod", value, "Ready"));
    Health::Unhealthy
}

fn condition_health(check: &mut Check<'_>, input: &GateInput<'_>, member: &Node) -> Health {
    let name = &member.metadata.name;
    let object = Subject::node(name);
    let Some(voter) = member.condition(Node::VOTER_CONDITION) else {
        check.unknown(
            Reason::EtcdMemberNotVoter,
            format!(
                "etcd member {name} has no EtcdIsVoter condition (k3s and RKE2 write it since 1.26.11, 1.27.8, \
                 1.28.4)"
            ),
            Evidence::new(object, FIELD, "missing", "True"),
        );
        return Health::Unknown;
    };
    if voter.status != TriState::True {
        let unhealthy = voter.status == TriState::False;
        let value = format!("{} ({})", voter.status.as_str(), voter.reason);
        let message = format!("etcd member {name} is not a voter: EtcdIsVoter is {value}");
        let status = if unhealthy { Status::Block } else { Status::Unknown };
        let evidence = vec![Evidence::new(object, FIELD, value, "True")];
        check.push(Problem::new(status, Reason::EtcdMemberNotVoter, message, evidence).since(voter.last_transition));
        return if unhealthy { Health::Unhealthy } else { Health::Unknown };
    }
    let limit = input.settings.control_plane.etcd_heartbeat_max_age_seconds;
    let age = voter.last_heartbeat.map(|heartbeat| input.now.duration_since(heartbeat).as_secs());
    let (status, value) = match age {
        Some(age) if age <= limit => return Health::Healthy,
        Some(age) => (Status::Block, format!("{} ago", crate::text::duration(age))),
        None => (Status::Unknown, "missing".to_owned()),
    };
    let limit = crate::text::duration(limit);
    let message = format!("etcd member {name} has no recent EtcdIsVoter heartbeat (last: {value}, limit {limit})");
    let evidence =
        Evidence::new(object, "status.conditions[EtcdIsVoter].lastHeartbeatTime", value, format!("<= {limit}"));
    check.push(Problem::new(status, Reason::EtcdHeartbeatStale, message, evidence).since(voter.last_heartbeat));
    if status == Status::Block { Health::Unhealthy } else { Health::Unknown }
}

/// Warns if the target is not a voter. That must not block the maintenance that may fix it.
fn warn_if_target_not_voter(check: &mut Check<'_>, target: &Node) {
    let Some(voter) = target.condition(Node::VOTER_CONDITION).filter(|voter| voter.status != TriState::True) else {
        return;
    };
    let (name, value) = (&target.metadata.name, format!("{} ({})", voter.status.as_str(), voter.reason));
    let message = format!("the target {name} is not an etcd voter: EtcdIsVoter is {value}");
    check.warn(Reason::EtcdMemberNotVoter, message, Evidence::new(Subject::node(name), FIELD, value, "True"));
}

fn warn_if_even(check: &mut Check<'_>, members: &[Member<'_>]) {
    let count = members.len();
    if count.is_multiple_of(2) {
        let message = format!("{count} etcd voters tolerate no more failures than {} would", count - 1);
        check.warn(
            Reason::EtcdVotersEven,
            message,
            Evidence::new(Part::Etcd, "voters", count.to_string(), "an odd number"),
        );
    }
}

/// Checks the target's member after its return. `EtcdIsVoter` cannot show that it has rejoined: k3s asks the leader's own member
/// for the status of every other (`getETCDStatus` in `pkg/etcd/etcd.go`), so the condition stays True while one is down. The
/// `/readyz` of the target's API server shows it instead, because that server uses only the local member.
fn verify(
    check: &mut Check<'_>,
    input: &GateInput<'_>,
    target: Option<&Member<'_>>,
    leases: &Listing<'_, Lease>,
) -> String {
    let Some(target) = target else { return format!("{} is not an etcd member", input.target) };
    let name = &target.node.metadata.name;
    if check_member(check, input, target, leases) != Health::Healthy {
        return String::new();
    }

    if target.node.is_control_plane() || matches!(target.signal, Signal::StaticPod(_)) {
        return format!("etcd member {name} is back");
    }
    let message =
        format!("node {name} is Ready, but runs no API server through which its etcd member could be verified");
    let evidence = Evidence::new(Subject::node(name), "etcd member", "not verified", "verified");
    check.push(Problem::warn(Reason::EtcdMembersUnknown, message, evidence).needs("a custom gate that checks etcd"));
    String::new()
}

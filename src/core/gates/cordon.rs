//! Whose cordon a node has, and what the user should do about it. `check`, `status`, `doctor` and `post-check` show this.

use std::fmt;

use jiff::Timestamp;

use crate::api::names::ANNOTATION_OWNER;
use crate::api::{Phase, Remediation, SelfResolving};
use crate::facts::stop::Stop;
use crate::facts::{Facts, MaintenanceSummary, Node};
use crate::kured::{NodeLock, NodeLocks};
use crate::text::command::Command;
use crate::text::quoted;
use crate::{code, command};

/// Who set a cordon. A run owns it only if the owner annotation names the run *and* maint's field manager owns the field.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CordonOwner<'a> {
    /// A run in flight.
    Run(&'a MaintenanceSummary),
    /// A run that has ended.
    EndedRun(&'a MaintenanceSummary),
    /// A run whose Maintenance no longer exists, by its UID.
    DeletedRun(String),
    /// A run that cannot be identified, because the annotation or the Maintenances cannot be read.
    UnknownRun,
    /// A run that has released the node and kept the cordon, as it does for a hold.
    Maint,
    /// kured.
    Kured,
    /// Another field manager, or `None` if `managedFields` names none.
    Other(Option<&'a str>),
    /// The node has only the taint of a cordon.
    Taint,
}

/// What the user should do about a cordon.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CordonRemedy<'a> {
    /// This run is at work on the node.
    FollowRun(&'a MaintenanceSummary),
    /// A run may be at work on the node.
    CheckRuns,
    /// kured is rebooting the node.
    WaitForKured,
    /// kured may be rebooting the node.
    CheckLock,
    /// A user has put the node on hold, and decides when it is used again.
    KeepHold,
    /// Nothing will remove the cordon.
    Uncordon,
}

/// The cordon of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cordon<'a> {
    /// Who set it.
    pub owner: CordonOwner<'a>,
    /// What to do about it.
    pub remedy: CordonRemedy<'a>,
}

impl<'a> Cordon<'a> {
    /// Classifies the cordon of a node. `None` if it has none.
    pub fn on_node(node: &'a Node, facts: &'a Facts, locks: &NodeLocks, now: Timestamp) -> Option<Self> {
        let (owner, name) = (CordonOwner::on_node(node, facts)?, &node.metadata.name);
        let active = facts.maintenances.valid().find(|run| run.in_flight() && run.node_name == *name);
        let remedy = match (&owner, active, locks.of_node(name)) {
            (&CordonOwner::Run(run), ..) | (_, Some(run), _) => CordonRemedy::FollowRun(run),
            (CordonOwner::UnknownRun, ..) if !facts.maintenances.is_complete_or_absent() => CordonRemedy::CheckRuns,
            (.., NodeLock::Held(_)) => CordonRemedy::WaitForKured,
            (.., NodeLock::Unreadable) => CordonRemedy::CheckLock,
            _ if Stop::hold_of_cordon(node, now).is_set() => CordonRemedy::KeepHold,
            (.., NodeLock::Expired | NodeLock::Free) => CordonRemedy::Uncordon,
        };
        Some(Self { owner, remedy })
    }

    /// How the cordon ends, if that may need no user. A run and kured remove only their own.
    pub(super) fn outlook(&self) -> Option<Remediation> {
        let (needs, heals) = match (&self.owner, self.remedy) {
            (CordonOwner::Run(run), _) if run.phase != Phase::Held => ("that run to end", SelfResolving::Yes),
            (CordonOwner::Kured, CordonRemedy::WaitForKured) => ("kured to finish the reboot", SelfResolving::Perhaps),
            _ => return None,
        };
        Some(Remediation { needs: needs.to_owned(), heals, wait_ends: None })
    }

    /// A sentence about the owner and the remedy.
    pub fn describe(&self, node: &str) -> String {
        format!("node {node} is {}: {}", self.owner, self.remedy.advice(node))
    }
}

impl<'a> CordonOwner<'a> {
    /// The owner of the node's cordon. `None` if it has none.
    pub fn on_node(node: &'a Node, facts: &'a Facts) -> Option<Self> {
        if !node.unschedulable {
            return node.is_cordoned().then_some(Self::Taint);
        }
        Some(match node.owner() {
            _ if node.is_cordoned_by_kured() => Self::Kured,
            _ if !node.is_cordoned_by_maint() => Self::Other(node.unschedulable_manager.as_deref()),
            Some(owner) => Self::of_run(owner.maintenance, facts),
            None if node.metadata.annotations.contains_key(ANNOTATION_OWNER) => Self::UnknownRun,
            None => Self::Maint,
        })
    }

    fn of_run(uid: String, facts: &'a Facts) -> Self {
        match facts.maintenances.valid().find(|run| run.metadata.uid == uid) {
            Some(run) if run.in_flight() => Self::Run(run),
            Some(run) => Self::EndedRun(run),
            None if facts.maintenances.is_complete_or_absent() => Self::DeletedRun(uid),
            None => Self::UnknownRun,
        }
    }

    /// Whether a run has left the cordon behind.
    pub const fn is_left_by_run(&self) -> bool {
        matches!(self, Self::EndedRun(_) | Self::DeletedRun(_) | Self::Maint)
    }
}

impl fmt::Display for CordonOwner<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Run(run) => write!(f, "cordoned by maint run {} ({})", run.metadata.name, run.phase),
            Self::EndedRun(run) => {
                write!(f, "still cordoned by maint run {}, which has ended ({})", run.metadata.name, run.phase)
            }
            Self::DeletedRun(uid) => write!(f, "cordoned by maint for a Maintenance that no longer exists (uid {uid})"),
            Self::UnknownRun => f.write_str("cordoned by maint for an unknown run"),
            Self::Maint => f.write_str("cordoned by maint, left by a finished run"),
            Self::Kured => f.write_str("cordoned by kured"),
            Self::Other(Some(manager)) => write!(f, "cordoned by {manager}"),
            Self::Other(None) => f.write_str("cordoned by an unknown client (no entry in managedFields)"),
            Self::Taint => write!(f, "cordoned by taint {} only", Node::UNSCHEDULABLE_TAINT),
        }
    }
}

impl CordonRemedy<'_> {
    /// The command to run.
    pub fn command(self, node: &str) -> Command {
        let node = quoted(node);
        match self {
            Self::FollowRun(run) => command!("maint show {}", quoted(&run.metadata.name)),
            Self::CheckRuns => command!("maint status"),
            Self::WaitForKured | Self::CheckLock => command!("maint lock show"),
            Self::KeepHold => command!("maint release {node} && kubectl uncordon {node}"),
            Self::Uncordon => command!("kubectl uncordon {node}"),
        }
    }

    /// The command, with the reason for it.
    pub fn advice(self, node: &str) -> String {
        let command = self.command(node);
        match self {
            Self::FollowRun(_) => format!("{} shows its progress", command.code()),
            Self::CheckRuns => format!("{} shows whether that run is active", command.code()),
            Self::WaitForKured => {
                format!("kured holds its lock to reboot it, so wait until kured is done (see {command})")
            }
            Self::CheckLock => format!("kured may be rebooting it, because its lock cannot be read (see {command})"),
            Self::KeepHold => format!("it is on hold; when it may be used again, run {command}"),
            Self::Uncordon => format!(
                "it accepts no pods and its storage cannot recover; run {command}, or {} to keep it cordoned",
                code!("maint hold {} --reason TEXT", quoted(node))
            ),
        }
    }
}
